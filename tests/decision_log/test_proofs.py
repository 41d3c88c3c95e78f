"""The webhook logs reviewers' signatures, and `log verify` checks them."""

import hashlib
import json
import os
import shlex
import shutil
import subprocess
import sys
from datetime import timedelta
from pathlib import Path

import pytest

from countersign.__main__ import main
from countersign.api.names import ANNOTATION_REASON
from countersign.api.types import Change, Target
from countersign.decision.passkeys import WebUiConfig
from countersign.decision_log.proofs.writer import build_proof
from countersign.decision_log.record import ChainHead
from countersign.kube.clock import SystemClock
from countersign.kube.times import render_time_microseconds
from countersign.signatures.ssh_key import parse_public_key
from tests.docs.pages import load_page
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.objects import (
    build_approval,
    build_change_request,
    build_user_info,
    get_software_key,
)
from tests.support.proofs import (
    FORMS,
    approve_and_delete,
    log_again,
    read_records,
    sign_requests,
    submit,
    verify_with_new_hashes,
)
from tests.support.replicas import KIRO_USER, WebhookScenario, get_change_request_name
from tests.support.stored_log import LoggingProcess, open_stored_log
from tests.webhook._workloads import build_scale_request, create_object

BOBS_KEY = parse_public_key(get_software_key("bob").public_key).fingerprint
WEB_UI = WebUiConfig("countersign.example.com", "page", timedelta(days=90))
PAGE = load_page("docs/operations/prove-an-approval.md")


@pytest.fixture
def story():
    story = WebhookScenario()
    story.main.state._store._web_ui = WEB_UI  # Passkeys count only for its host.
    return story


@pytest.fixture(params=FORMS)
def verify(request, tmp_path):
    return lambda records: verify_with_new_hashes(records, request.param, tmp_path)


def request_deletions(story, count):
    """Opens change requests for PVCs with the longest names, in a namespace with the longest."""
    namespace = "n" * 63
    story.add_namespace(namespace)
    opener = story.add_replica(max_open_requests=200)
    names = []
    for number in range(count):
        name = hashlib.shake_128(bytes([number])).hexdigest(127)[:253]
        story.world.create("persistentvolumeclaims", name, namespace=namespace, spec={})
        deletion = story.world.build_deletion_request(
            KIRO_USER, "persistentvolumeclaims", name, namespace=namespace
        )
        names.append(get_change_request_name(opener.ask(deletion)))
    return names


def submit_all(story, specs):
    for spec in specs:
        answer = submit(story, spec)
        assert answer.allowed, answer.message
    return read_records(story.main)[-len(specs) :]


def list_logged_lines(records):
    return [line for each in records if "proof" in each for line in each["proof"]["list"]["lines"]]


# --- The record


def test_record_of_an_approval_has_the_statement_the_signature_and_the_key(story):
    vote, deletion = approve_and_delete(story)
    [request] = story.world.list_objects("changerequests")
    [approval] = story.world.list_objects("approvals")
    assert vote["proof"] == {
        "statement": request["spec"]["statement"],
        "signature": approval["spec"]["signature"],
        "key": BOBS_KEY,
    }
    assert "proof" not in deletion


def test_dry_runs_and_denied_approvals_have_no_proof_and_are_no_votes(story, verify):
    request = get_change_request_name(story.delete())
    assert story.sign(request, dry_run=True).allowed
    assert not story.sign(request, "alice").allowed
    records = read_records(story.main)
    assert not any("proof" in record for record in records)
    assert "votes" not in verify(records)[1]


@pytest.mark.parametrize(
    "fields",
    [
        {"operation": "UPDATE"},
        {"operation": "CREATE", "target": Target("", "v1", "pods/exec", "web", "payments")},
        {"change": Change("sha256:1", "sha256:2", ('metadata.labels.ttl: absent -> "1s"',))},
        {"target": Target("kube-countersign.dev", "v1alpha1", "reviewers", "carol")},
    ],
    ids=["update", "access", "deletion by another tool", "deletion of our own kind"],
)
def test_statement_that_can_quote_contents_is_not_logged(fields):
    request = build_change_request(**fields)
    assert build_proof(build_approval(request, "bob"), request).fields == {"key": BOBS_KEY}


def test_white_space_in_a_signature_cannot_push_its_proof_out(story):
    [spec] = sign_requests(story, request_deletions(story, 1))
    padded = spec["signature"].replace("\n", "\r\n" + " " * 2600)
    [record] = submit_all(story, [{**spec, "signature": padded}])
    assert record["proof"]["signature"] == spec["signature"]


def test_proof_is_left_out_rather_than_make_a_line_too_long(story):
    [spec] = sign_requests(story, request_deletions(story, 1))
    for length in range(1900, 2450, 10):  # Each of these characters takes six in the log.
        extra = {"authentication.kubernetes.io/pod-name": ("é" * length,)}
        assert submit(story, spec, creator=build_user_info("bob@example.com", **extra)).allowed
    lengths = [len(line) for line in story.main.log.lines if '"proof"' in line]
    assert 15_000 < max(lengths) <= 16_000
    assert "proof" not in read_records(story.main)[-1]


@pytest.mark.parametrize("count", [1, 100])
def test_reason_and_comment_get_only_the_space_that_the_proof_leaves(story, count):
    names = request_deletions(story, count)
    longest = {ANNOTATION_REASON: "😀" * 500}  # Each of these takes twelve characters in the log.
    story.world.update(
        "changerequests", names[0], lambda old: old["metadata"].update(annotations=longest)
    )
    spec = sign_requests(story, names)[0]
    plain, crowded = story.main, story.add_replica()
    assert submit(story, spec, at=plain).allowed
    assert submit(story, {**spec, "comment": "😀" * 1000}, at=crowded).allowed
    [first, second] = (read_records(replica)[-1] for replica in (plain, crowded))
    assert (first["proof"], "unsigned" in second) == (second["proof"], False)
    assert ("unsigned" in first, "statement" in first["proof"]) == (count == 1, True)
    assert max(map(len, [*plain.log.lines, *crowded.log.lines])) <= 16_000


def test_two_replicas_log_and_store_a_list_of_100_long_names_once_each(story, tmp_path):
    specs = sign_requests(story, request_deletions(story, 100))
    replicas = [story.main, story.add_replica()]
    for number, spec in enumerate(specs):
        for _ in range(2):  # The API server may ask twice.
            assert submit(story, spec, at=replicas[number % 2]).allowed
    for letter, replica in zip("ab", replicas, strict=True):
        assert list_logged_lines(read_records(replica)) == sorted(specs[0]["statements"])
        process = LoggingProcess(story.world, letter * 253, letter * 16, size_mib=16)
        log_again(process, read_records(replica))
        assert 15_000 < max(map(len, process.lines)) <= 16_000
    stored = open_stored_log(story.world)
    assert len(list(stored.all.read_lines())) == len(read_records(*replicas))
    reserved = [json.loads(line) for line in stored.reserved.read_lines()]
    for form in FORMS:
        status, output = verify_with_new_hashes(reserved[::-1], form, tmp_path)
        assert (status, "Signed votes: 100 of 100." in output) == (0, True), output


def test_lines_of_a_record_that_was_not_written_go_into_the_next(story):
    specs = sign_requests(story, request_deletions(story, 2))
    story.main.log.broken = True
    assert not submit(story, specs[0]).allowed
    story.main.log.broken = False
    assert len(list_logged_lines(submit_all(story, specs[:1]))) == 2


# --- log verify


def test_each_request_reviewer_and_verdict_counts_once(story, verify):
    vote, deletion = approve_and_delete(story)
    counted = {key: vote[key] for key in ("changeRequest", "reviewers", "verdict")}
    assert story.sign(vote["changeRequest"], verdict="Reject").allowed
    rejection = read_records(story.main)[-1]
    status, output = verify([vote, vote, {**counted, "reason": "Counted"}, deletion, rejection])
    assert status == 0
    cluster = story.main.state.snapshot().cluster
    assert output.splitlines()[-3:] == [
        "Signed votes: 2 of 2. Check that these keys are the reviewers' own:",
        f"  bob: 2 signed with {BOBS_KEY}",
        f"Signed for the cluster {cluster.name}, whose namespace kube-system has the UID {cluster.uid}.",
    ]


def test_one_key_under_two_names_gets_a_warning(story, verify):
    vote, _ = approve_and_delete(story)
    status, output = verify([vote, {**vote, "reviewers": ["carol"]}])
    assert (status, "Warning: bob and carol signed with the same key" in output) == (0, True)


@pytest.mark.parametrize("damage", ["gap", "changed record", "cut off"])
def test_broken_chain_hides_no_signature(story, tmp_path, capsys, damage):
    approve_and_delete(story)
    start, denial, vote, deletion = story.main.log.lines
    logs = {
        "gap": [start, vote, deletion],
        "changed record": [start, denial.replace("Pending", "Rejected"), vote, deletion],
        "cut off": [start, denial, vote],
    }
    (tmp_path / "log").write_text("\n".join(logs[damage]))
    (tmp_path / "witness").write_text(f'"kube-countersign.dev/log": "{story.main.log.position}"')
    assert main(["log", "verify", f"{tmp_path}/log", "--against", f"{tmp_path}/witness"]) == 1
    output = capsys.readouterr()
    assert f"bob: 1 signed with {BOBS_KEY}" in output.out
    assert "verified" not in output.out
    assert "Verification failed" in output.err


def test_confirmation_beside_an_approval_is_signed(story, verify):
    key = SoftwareAuthenticator()
    story.add_reviewer("dave", confirmingKeys=[{"name": "token", "publicKey": key.public_key}])
    people = {"protectFrom": "People", "peopleConfirm": True, "approvals": {"required": 2}}
    story.update_spec("protectedenvironments", "default", **people)
    dave = build_user_info("dave@example.com")
    request = get_change_request_name(story.delete(by=dave))
    assert story.sign(request).allowed
    assert story.sign(request, "dave", verdict="Confirm", key=key).allowed
    assert story.delete(by=dave).reason == "Confirmed"
    records = read_records(story.main)
    assert "Signed votes: 2 of 2." in verify(records)[1]
    records[-1]["target"]["uid"] = "another"
    assert verify(records)[0] == 1


def test_vote_with_only_a_key_is_unproven(story, verify):
    create_object(story, "deployments", by=None, spec={"replicas": 3})
    request = get_change_request_name(story.main.ask(build_scale_request(story, "deployments", 0)))
    assert story.sign(request).allowed
    status, output = verify(read_records(story.main))
    assert (status, output.splitlines()[-1]) == (0, f"  bob: Approve {request}")
    assert BOBS_KEY not in output


def test_votes_without_their_list_are_unproven_and_twenty_are_named(story, verify):
    records = submit_all(story, sign_requests(story, request_deletions(story, 23)))
    status, output = verify(records[1:])
    assert (status, output.count("bob: Approve")) == (0, 20)
    assert "Unproven votes: 22 of 22." in output
    assert output.endswith("  and 2 more\n")


@pytest.mark.parametrize("reason", ["Approved", "CoveredByNamespace"])
def test_unproven_votes_that_allowed_a_deletion_come_first_and_are_all_named(story, verify, reason):
    _, deletion = approve_and_delete(story)
    del deletion["time"]  # Each copy gets its own, by which the stored log is sorted.
    scale = {**deletion, "operation": "UPDATE"}
    records = [
        *({**scale, "changeRequest": f"scale-{number}"} for number in range(21)),
        *(
            {**deletion, "reason": reason, "changeRequest": f"delete-{number}"}
            for number in range(21)
        ),
        {**deletion, "dryRun": True, "changeRequest": "dry"},
    ]
    _, _, named = verify(records)[1].partition("those cover:\n")
    assert named.splitlines() == [
        *(f"  bob: Approve delete-{number}, which allowed a deletion" for number in range(21)),
        *(f"  bob: Approve scale-{number}" for number in range(20)),
        "  and 2 more",
    ]


def test_reviewer_who_was_written_into_a_deletion_is_unproven_and_stays_on_one_line(story, verify):
    vote, deletion = approve_and_delete(story)
    status, output = verify([vote, {**deletion, "reviewers": ["bob", "carol\nSigned"]}])
    assert status == 0
    assert output.splitlines()[-1].startswith("  carol Signed: Approve ")


@pytest.mark.parametrize(
    ("fields", "status"),
    [({}, 1), ({"operation": "UPDATE"}, 0), ({"reason": "CoveredByNamespace"}, 0)],
)
def test_only_an_approved_deletion_must_have_the_signed_uid(story, verify, fields, status):
    vote, deletion = approve_and_delete(story)
    assert verify([{**deletion, "target": {"uid": "another"}, **fields}, vote])[0] == status


@pytest.mark.parametrize("field", ["group", "resource", "namespace", "name"])
def test_approved_deletion_must_name_the_signed_object(story, verify, field):
    story.world.create("services", "web", namespace="payments", spec={})
    asked = story.world.build_deletion_request(KIRO_USER, "services", "web", namespace="payments")
    assert story.sign(get_change_request_name(story.main.ask(asked))).allowed
    assert story.main.ask(asked).allowed
    vote, deletion = read_records(story.main)[-2:]
    assert verify([vote, deletion])[0] == 0
    status, output = verify([vote, {**deletion, "target": {**deletion["target"], field: "other"}}])
    assert (status, "is for another object" in output) == (1, True)


@pytest.mark.parametrize("field", ["statement", "signature", "key", "list"])
def test_proof_with_an_odd_value_fails_beside_an_intact_copy(story, verify, field):
    vote, _ = approve_and_delete(story)
    for value in (None, 1, [], {}, "", "\ud800", "x\nround: []", "x\nround: " + "[" * 5000):
        status, output = verify([vote, {**vote, "proof": {**vote["proof"], field: value}}])
        assert (status, " is invalid: " in output) == (1, True), output


@pytest.mark.parametrize(
    ("old", "new", "fault"),
    [
        ("required: 1", "required: 2", "its statement is not in the signed list"),
        ('"lines": [', '"lines": ["more", ', "its list has the wrong number of lines"),
        ('"count": 2', '"count": []', "its list has the wrong number of lines"),
        ('"count": 2, "lines": [', '"count": 3, "lines": ["é", ', "does not match the text"),
        ('"Approve"', '"Reject"', "was not made for reject-list@"),
    ],
)
def test_changed_proof_of_a_list_fails(story, verify, old, new, fault):
    first, _ = submit_all(story, sign_requests(story, request_deletions(story, 2)))
    status, output = verify([json.loads(json.dumps(first).replace(old, new))])
    assert (status, fault in output) == (1, True), output


@pytest.mark.parametrize("spelling", ['"reason": "Approved"', r'"reason":"\u0041pproved"'])
def test_raw_line_cannot_hide_a_deletion_by_its_spelling(story, tmp_path, capsys, spelling):
    _, deletion = approve_and_delete(story)
    *lines, last = story.main.log.lines
    body = last.rpartition(',"hash"')[0].replace('"reason":"Approved"', spelling)
    body = body.replace(deletion["target"]["uid"], "another")
    digest = hashlib.sha256(f"{body}}}".encode()).hexdigest()
    (tmp_path / "log").write_text("\n".join([*lines, f'{body},"hash":"{digest}"}}']))
    assert main(["log", "verify", str(tmp_path / "log")]) == 1
    assert "is for another object" in capsys.readouterr().err


# --- The manual

needs_jq = pytest.mark.skipif(not shutil.which("jq"), reason="jq is not installed")


def build_recipe(request, *, is_list=False):
    variables, extract, single, listed = PAGE.section("Without Countersign").blocks("sh")
    recipe = variables.text.replace("delete-namespace-payments-3f9a1c2e", request)
    return recipe + extract.text + (listed if is_list else single).text


def run_as_auditor(script, folder, log, keys):
    (folder / "decisions.log").write_text(log)
    (folder / "bob.pub").write_text(keys)
    env = {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    return subprocess.run(
        ["sh", "-c", script], cwd=folder, env=env, capture_output=True, text=True, check=False
    )


@needs_jq
@pytest.mark.parametrize(("count", "passkey"), [(1, False), (1, True), (2, True), (70, False)])
def test_manual_proves_an_approval_for_its_key_and_text_alone(story, tmp_path, count, passkey):
    key = SoftwareAuthenticator("ecdsa", WEB_UI.host) if passkey else get_software_key("bob")
    story.update_spec("reviewers", "bob", keys=[{"name": "main", "publicKey": key.public_key}])
    names = request_deletions(story, count)
    submit_all(story, sign_requests(story, names, sign=key.sign_in_browser if passkey else None))
    log = "\n".join(["a line from stderr", *story.main.log.lines, ""])
    recipe = build_recipe(names[-1], is_list=count > 1)

    def run(script, log, key):
        return run_as_auditor(script, tmp_path, log, f"{key.public_key}\n")

    ran = run(recipe, log, key)
    assert (ran.returncode, '.dev" signature for bob' in ran.stdout) == (0, True), ran.stderr
    assert run(recipe, log, get_software_key("carol")).returncode
    assert run(recipe, log.replace("required: 1", "required: 2"), key).returncode
    [command] = PAGE.section("Check the keys").blocks("sh")
    output = run(f'kubectl() {{ "$@"; }}; {command.text}', log, key).stdout
    assert f"bob: {count} signed with {parse_public_key(key.public_key).fingerprint}" in output


@needs_jq
@pytest.mark.parametrize(
    ("flaw", "passes"),
    [
        ("", True),
        ("own work", False),
        ("unproven", False),
        ("unreadable", False),
        ("stopped", False),
    ],
)
def test_manuals_nightly_job_passes_only_on_a_current_log_of_signed_deletions(
    story, tmp_path, flaw, passes
):
    vote, deletion = approve_and_delete(story)
    records = {
        "own work": [vote, deletion, {**deletion, "reason": "OwnWork"}],
        "unproven": [deletion],
    }.get(flaw, [vote, deletion])
    age = timedelta(hours=26 if flaw == "stopped" else 24)
    time = render_time_microseconds(SystemClock().now() - age)
    head, lines = ChainHead("webhook-a", "p1"), []
    for record in records:
        del record["hash"]
        line, head = head.append({**record, "time": time})
        lines.append(line)
    if flaw == "unreadable":
        (tmp_path / "decisions.log.1.gz").write_bytes(b"\x1f\x8b")
    [job] = PAGE.section("Check every night").blocks("sh")
    script = f'kubectl() {{ "$@"; }}; {job.text}'
    ran = run_as_auditor(f"bash -c {shlex.quote(script)}", tmp_path, "\n".join(lines), "")
    assert (ran.returncode == 0) is passes, ran.stderr


@needs_jq
@pytest.mark.parametrize("export", ["vector", "eks", "gke"])
def test_manual_reads_its_own_exports_and_every_key_of_a_file(story, tmp_path, export):
    vote, _ = approve_and_delete(story)
    story.main.log.append({"target": {"name": json.dumps({**vote, "proof": {"signature": "x"}})}})
    lines = story.main.log.lines[::-1]  # An agent's imitation of the vote, in a name, comes first.
    events = [{"message": json.dumps({"stream": "stdout", "log": line})} for line in lines]
    exports = {
        "vector": "".join(lines),  # Its files do not end with a line feed.
        "eks": json.dumps({"events": events}, indent=4),
        "gke": json.dumps([{"jsonPayload": json.loads(line)} for line in lines], indent=2),
    }
    retired, current = (get_software_key(name).public_key for name in ("carol", "bob"))
    keys = f"# retired\r\n{retired}\r\n\r\n{current}"
    ran = run_as_auditor(build_recipe(vote["changeRequest"]), tmp_path, exports[export], keys)
    assert (ran.returncode, ran.stderr) == (0, "")


@needs_jq
def test_manual_prints_no_escapes_of_a_forged_statement(story, tmp_path):
    vote, _ = approve_and_delete(story)
    log = json.dumps({**vote, "proof": {**vote["proof"], "statement": "\x1b[2Jforged"}})
    ran = run_as_auditor(build_recipe(vote["changeRequest"]), tmp_path, log, "")
    assert ran.stdout.startswith("^[[2Jforged")
