"""`countersign log deletions`. test_log_stored.py has the total of the stored log."""

import json
from datetime import timedelta

import pytest

from countersign.__main__ import main
from countersign.decision_log.record import ChainHead
from countersign.kube.clock import SystemClock
from countersign.kube.times import render_time_microseconds
from tests.support.proofs import (
    FORMS,
    approve_and_delete,
    read_records,
    verify_with_new_hashes,
)
from tests.support.replicas import KIRO_USER, WebhookScenario, get_change_request_name
from tests.webhook._workloads import build_scale_request, create_object

CLAUDE = "system:serviceaccount:agents:claude"
OWN_WORK = {
    "time": "2026-11-22T21:00:00.000001Z",
    "kind": "Agent",
    "agents": ["claude"],
    "user": CLAUDE,
    "operation": "DELETE",
    "decision": "Allow",
    "reason": "OwnWork",
    "target": {
        "group": "apps",
        "resource": "deployments",
        "namespace": "shop",
        "name": "web",
        "uid": "1",
    },
}


@pytest.fixture
def story():
    return WebhookScenario()


@pytest.fixture(params=FORMS)
def list_rows(request, tmp_path):
    """Returns the status, and the last two cells of each row."""

    def run(records):
        status, output = verify_with_new_hashes(records, request.param, tmp_path, ["deletions"])
        table = output.partition("\n\n")[0] if output.startswith("TIME") else ""
        rows = [line.split("   ") for line in table.splitlines()[1:]]
        return status, [[cell.strip() for cell in row if cell.strip()][2:] for row in rows]

    return run


@pytest.fixture
def run(tmp_path, capsys):
    """Chains the records into a file, and returns the status, stdout and stderr."""

    def run(records, flags="", *, lost=None):
        head, lines = ChainHead("webhook-a", "p1"), []
        for record in records:
            line, head = head.append({key: value for key, value in record.items() if key != "hash"})
            if record is not lost:
                lines.append(line)
        (tmp_path / "log").write_text("\n".join(lines))
        return main(["log", "deletions", f"{tmp_path}/log", *flags.split()]), *capsys.readouterr()

    return run


def with_target(record, **fields):
    return {**record, "target": {**record["target"], **fields}}


def build_config_change(operation, resource, **fields):
    target = {"group": "kube-countersign.dev", "resource": resource, "name": "kiro"}
    person = {"kind": "Human", "agents": [], "user": "alice", "reason": "NotHeld"}
    return {**OWN_WORK, **person, "operation": operation, "target": target, **fields}


def test_table_is_sorted_and_ends_with_the_total_and_the_verification(story, run):
    vote, signed = approve_and_delete(story)
    vote["time"] = signed["time"] = "2026-11-22T20:00:00Z"
    unproven = with_target({**OWN_WORK, "reason": "Approved", "reviewers": ["bob"]}, uid="2")
    unproven |= {"time": "2026-11-22T22:30:00+02:00", "agents": [], "user": "sa:claude"}
    status, out, err = run([OWN_WORK, unproven, signed, vote])
    assert (status, err) == (0, "")
    assert out.splitlines()[:6] == [
        "TIME                  AGENT       DELETED               APPROVAL",
        "2026-11-22 20:00:00   kiro        namespace payments    signed: bob",
        "2026-11-22 20:30:00   sa:claude   deployment shop/web   unproven: bob",
        "2026-11-22 21:00:00   claude      deployment shop/web   none: own work",
        "",
        "From 2026-11-22 20:00:00 UTC to 2026-11-22 21:00:00 UTC, 3 deletions of protected objects were allowed: 1 signed, 1 unproven, 1 without approval.",
    ]
    assert "ended protection" not in out
    assert "4 records of 1 process verified" in out
    assert f"bob: 1 signed with {vote['proof']['key']}" in out


@pytest.mark.parametrize(
    ("fields", "approval"),
    [
        ({"reason": "WouldRefuse"}, "none: Audit mode"),
        ({"reason": "NotHeld"}, "none: no environment protects it"),
        ({"reason": "Approved"}, "unproven: the record names no reviewer"),
        ({"reason": "HasAccess"}, None),
        ({"reason": "NotGuarded"}, None),
        ({"decision": None, "attempted": True}, None),
        ({"decision": "Refuse"}, None),
        ({"dryRun": True}, None),
        ({"kind": "Human"}, None),
        ({"operation": "UPDATE"}, None),
    ],
)
def test_only_an_agents_allowed_deletion_has_a_row(list_rows, fields, approval):
    rows = [["deployment shop/web", approval]] if approval else []
    assert list_rows([{**OWN_WORK, **fields}]) == (0, rows)


def list_json_rows(run, records, flags=""):
    return [json.loads(line) for line in run(records, f"-o json {flags}")[1].splitlines()]


@pytest.mark.parametrize(
    "difference",
    [{"user": "other"}, {"agents": ["kiro"]}, {"reason": "WouldRefuse"}, {"changeRequest": "r"}],
    ids=str,
)
def test_no_record_hides_a_different_one_of_its_object(run, difference):
    later = {**OWN_WORK, "time": "2026-11-22T21:00:01Z", **difference}
    for records in ([OWN_WORK, later], [later, OWN_WORK]):
        assert [row["time"] for row in list_json_rows(run, records)] == [
            OWN_WORK["time"],
            later["time"],
        ]


@pytest.mark.parametrize(
    ("flags", "day"), [("", 24), ("--since 2026-11-23", 24), ("--until 2026-11-23", 22)]
)
def test_repeated_request_is_one_row_with_its_latest_time_in_the_period(run, flags, day):
    later = with_target({**OWN_WORK, "time": "2026-11-24T00:00:00Z"}, version="v2")
    for records in ([OWN_WORK, later], [later, OWN_WORK]):
        [row] = list_json_rows(run, records, flags)
        assert row["time"].startswith(f"2026-11-{day}")


def test_deletion_of_a_terminating_object_is_only_counted(story, run):
    story.sign(get_change_request_name(story.delete()))
    assert story.delete().allowed
    terminating = {"deletionTimestamp": OWN_WORK["time"]}
    story.world.update("namespaces", "payments", lambda old: old["metadata"].update(terminating))
    assert story.delete().allowed
    vote, first, again = read_records(story.main)[-3:]
    assert ("terminating" in first, again["terminating"]) == (False, True)
    note = "Not listed: 1 deletion of an object that was already terminating."

    out = run([again, again])[1]
    assert (note in out, "0 deletions" in out, "namespace payments" in out) == (True, True, False)
    assert len(list_json_rows(run, [vote, first, again])) == 1
    assert "Not listed" not in run([again], "-n shop")[1]


def test_table_names_the_person_behind_an_agent_and_the_group_of_an_unknown_kind(run):
    deletion = with_target(OWN_WORK, group="rds.example.com", resource="instances")
    out = run([{**deletion, "user": "frank@example.com"}])[1]
    assert "claude (frank@example.com)   instances.rds.example.com shop/web" in out


@pytest.fixture
def signed_by_two(story):
    """The records of Bob's and Carol's approvals, and of the deletion that needed both."""
    story.update_spec("protectedenvironments", "default", approvals={"required": 2})
    request = get_change_request_name(story.delete())
    for reviewer in ("bob", "carol"):
        assert story.sign(request, by=reviewer).allowed
    assert story.delete().allowed
    return read_records(story.main)[-3:]


@pytest.mark.parametrize(
    ("change", "signed_by", "unproven"),
    [
        ({}, ["bob", "carol"], []),
        ({"user": "another-session", "agents": ["added", "kiro"]}, ["bob", "carol"], []),
        ({"reviewers": ["bob"]}, [], ["bob"]),
        ({"reviewers": ["bob", "bob"]}, [], ["bob", "bob"]),
        ({"reviewers": ["bob", "dave"]}, [], ["bob", "dave"]),
        ({"agents": ["claude"]}, [], ["bob", "carol"]),
        ({"agents": []}, [], ["bob", "carol"]),
    ],
    ids=str,
)
def test_signed_needs_the_statements_agent_and_quorum(
    run, signed_by_two, change, signed_by, unproven
):
    *votes, deletion = signed_by_two
    [row] = list_json_rows(run, [*votes, {**deletion, **change}])
    assert (row["signedBy"], row["unproven"]) == (signed_by, unproven)


def with_texts(vote, second, reason, comment):
    unsigned = {"requesterReason": reason, "reviewerComment": comment}
    return {**vote, "time": f"2026-11-22T20:00:0{second}Z", "unsigned": unsigned}


def test_row_has_the_request_the_last_reason_and_each_approvers_first_comment(run, signed_by_two):
    bobs, carols, deletion = signed_by_two
    records = [
        with_texts(bobs, 1, "OPS-1", "checked\nthe backup"),
        with_texts(carols, 2, "OPS-2", ""),
        with_texts(bobs, 3, "replayed", "replayed"),
        with_texts({**bobs, "changeRequest": "other"}, 0, "other", "other"),
        with_texts({**bobs, "verdict": "Reject"}, 0, "rejected", "rejected"),
        with_texts({**bobs, "reviewers": ["dave"]}, 4, "not counted", "not counted"),
        deletion,
    ]
    for ordered in (records, records[::-1]):
        [row] = list_json_rows(run, ordered)
        assert row["changeRequest"] == deletion["changeRequest"]
        assert row["requesterReason"] == "OPS-2"
        assert row["reviewerComments"] == {"bob": "checked\nthe backup", "carol": ""}


def test_row_without_an_approval_has_no_reason_and_no_comments(run):
    [row] = list_json_rows(run, [OWN_WORK])
    assert (row["requesterReason"], row["reviewerComments"]) == ("", {})


def test_one_proof_under_two_names_is_no_quorum(run, signed_by_two):
    bobs, _, deletion = signed_by_two
    [row] = list_json_rows(run, [bobs, {**bobs, "reviewers": ["carol"]}, deletion])
    assert (row["signedBy"], row["unproven"]) == ([], ["bob", "carol"])


@pytest.mark.parametrize(
    "forgery",
    [
        {"sponsors": ["dave"]},
        {"sponsors": []},
        {"sponsors": ["bob"]},
        {"cluster": {"name": "staging", "uid": "other"}},
        {"cluster": None},
    ],
    ids=str,
)
def test_signed_row_has_the_sponsors_and_the_cluster_of_the_signed_text(story, run, forgery):
    vote, deletion = approve_and_delete(story)
    [row] = list_json_rows(run, [vote, {**deletion, **forgery}])
    assert (row["signedBy"], row["sponsors"]) == (["bob"], ["alice"])
    assert row["cluster"] == deletion["cluster"]


@pytest.mark.parametrize("name", ["alice", "Alice"])
@pytest.mark.parametrize("sponsors", [["alice"], ["dave"]], ids=str)
def test_sponsor_of_the_signed_text_is_no_signer(story, run, name, sponsors):
    vote, deletion = approve_and_delete(story)
    forged = {"reviewers": [name], "sponsors": sponsors}
    [row] = list_json_rows(run, [{**vote, **forged}, {**deletion, **forged}])
    assert (row["signedBy"], row["unproven"]) == ([], [name])


def test_sponsor_does_not_complete_a_quorum(run, signed_by_two):
    bobs, carols, deletion = signed_by_two
    records = [
        bobs,
        {**carols, "reviewers": ["alice"]},
        {**deletion, "reviewers": ["bob", "alice"]},
    ]
    [row] = list_json_rows(run, records)
    assert (row["signedBy"], row["unproven"]) == ([], ["bob", "alice"])


def test_table_names_the_cluster_only_if_the_log_has_several(run):
    old = with_target(OWN_WORK, uid="2")
    prod = {**OWN_WORK, "cluster": {"name": "prod", "uid": "11111111-a"}}
    rebuilt = build_config_change(
        "DELETE", "agentidentities", cluster={"name": "prod", "uid": "22222222-a"}
    )
    assert "CLUSTER" not in run([old, prod])[1]
    out = run([old, prod, rebuilt])[1]
    assert out.splitlines()[:3] == [
        "TIME                  CLUSTER              AGENT    DELETED               APPROVAL",
        "2026-11-22 21:00:00   an unknown cluster   claude   deployment shop/web   none: own work",
        "2026-11-22 21:00:00   prod (11111111)      claude   deployment shop/web   none: own work",
    ]
    assert "alice removed agentidentity kiro in prod (22222222)" in out
    assert [row["cluster"] for row in list_json_rows(run, [old, prod])] == [None, prod["cluster"]]


def test_each_reviewer_needs_a_proof(story, list_rows):
    vote, deletion = approve_and_delete(story)
    rows = list_rows([vote, {**deletion, "reviewers": ["bob", "carol"]}])
    assert rows == (0, [["namespace payments", "unproven: carol"]])


def test_rejection_proves_no_deletion(story, list_rows):
    _, deletion = approve_and_delete(story)
    assert story.sign(deletion["changeRequest"], verdict="Reject").allowed
    rejection = read_records(story.main)[-1]
    assert list_rows([rejection, deletion]) == (0, [["namespace payments", "unproven: bob"]])


def test_signature_for_another_object_is_unproven_and_fails(story, list_rows):
    vote, deletion = approve_and_delete(story)
    forged = with_target(deletion, name="production")
    assert list_rows([vote, forged]) == (1, [["namespace production", "unproven: bob"]])


def test_signed_scale_to_zero_proves_no_deletion(story, list_rows):
    """The log has no such statement, but a forger can copy it from the change request."""
    create_object(story, "deployments", by=None, spec={"replicas": 3})
    request = get_change_request_name(story.main.ask(build_scale_request(story, "deployments", 0)))
    assert story.sign(request).allowed
    vote = read_records(story.main)[-1]
    spec = story.world.get("changerequests", request)["spec"]
    [approval] = story.world.list_objects("approvals")
    vote["proof"] |= {"statement": spec["statement"], "signature": approval["spec"]["signature"]}
    claimed = {"reason": "Approved", "changeRequest": request, "reviewers": ["bob"]}
    _, [[_, shown]] = list_rows([vote, {**OWN_WORK, **claimed, "target": spec["target"]}])
    assert shown == "unproven: bob"


def test_object_in_an_approved_namespace_is_signed_for_that_namespace_alone(story, list_rows):
    story.world.create("services", "web", namespace="payments", spec={})
    story.sign(get_change_request_name(story.delete()))
    asked = story.world.build_deletion_request(KIRO_USER, "services", "web", namespace="payments")
    assert story.main.ask(asked).allowed
    vote, covered = read_records(story.main)[-2:]
    assert list_rows([vote, covered, with_target(covered, namespace="production")])[1] == [
        ["service payments/web", "signed for namespace payments: bob"],
        ["service production/web", "unproven: bob"],
    ]


def test_signed_object_covers_no_namespace_of_its_name(story, list_rows):
    story.world.create("services", "shop", namespace="payments", spec={})
    asked = story.world.build_deletion_request(KIRO_USER, "services", "shop", namespace="payments")
    request = get_change_request_name(story.main.ask(asked))
    assert story.sign(request).allowed
    claimed = {"reason": "CoveredByNamespace", "changeRequest": request, "reviewers": ["bob"]}
    _, rows = list_rows([read_records(story.main)[-1], {**OWN_WORK, **claimed}])
    assert rows == [["deployment shop/web", "unproven: bob"]]


@pytest.mark.parametrize(
    "flags", ["--agent kiro", "-n payments", "--change-request payments", "--since 1h"]
)
def test_filter_chooses_rows_and_hides_no_proof(story, run, flags):
    vote, deletion = approve_and_delete(story)
    now = SystemClock().now()
    long_ago = render_time_microseconds(now - timedelta(hours=2))
    deletion["time"] = render_time_microseconds(now)
    others = [{**record, "time": long_ago} for record in (vote, OWN_WORK)]
    status, out, err = run([*others, deletion], f"-o json {flags}")
    copied = ("time", "cluster", "user", "agents", "sponsors", "target", "reason", "changeRequest")
    texts = {"requesterReason": "", "reviewerComments": {"bob": ""}}
    assert (status, json.loads(out)) == (
        0,
        {"signedBy": ["bob"], "unproven": [], **texts, **{key: deletion[key] for key in copied}},
    )
    assert "1 deletion of a protected object was allowed: 1 signed" in err


def test_unregistered_agent_is_found_by_its_username(run):
    assert CLAUDE in run([{**OWN_WORK, "agents": []}], f"--agent {CLAUDE}")[1]


def test_unreadable_time_hides_no_row(run):
    assert "yesterday (?)" in run([{**OWN_WORK, "time": "yesterday"}], "--since 1h")[1]


def test_gap_fails_and_hides_no_row(story, run):
    vote, deletion = approve_and_delete(story)
    status, out, err = run([vote, OWN_WORK, deletion], lost=OWN_WORK)
    assert (status, "signed: bob" in out, "is missing" in err) == (1, True, True)


def test_witness_detects_that_the_last_deletion_was_cut_off(run, tmp_path):
    (tmp_path / "witness").write_text(f'"kube-countersign.dev/log": "webhook-a/p1:1:{"a" * 64}"')
    status, _, err = run([OWN_WORK], f"--against {tmp_path}/witness")
    assert (status, "the end of the log is missing" in err) == (1, True)


def test_changes_that_can_end_protection_are_listed_once_whatever_the_filter(run):
    records = [
        build_config_change("DELETE", "protectedenvironments", time="2026-11-23T00:00:00Z"),
        build_config_change("UPDATE", "protectedenvironments"),
        build_config_change("UPDATE", "agentidentities"),
        build_config_change("DELETE", "agentidentities"),
        build_config_change("DELETE", "agentidentities"),
        build_config_change("DELETE", "agentidentities", user="bob", decision="Refuse"),
        build_config_change("DELETE", "agentidentities", user="bob", dryRun=True),
        build_config_change("CREATE", "agentidentities"),
        build_config_change("DELETE", "reviewers"),
    ]
    _, _, listed = run(records, "-n shop --since 1s")[1].partition("ended protection:\n")
    assert listed.partition("\n\n")[0].splitlines() == [
        "  2026-11-22 21:00:00  alice changed protectedenvironment kiro",
        "  2026-11-22 21:00:00  alice changed agentidentity kiro",
        "  2026-11-22 21:00:00  alice removed agentidentity kiro",
        "  2026-11-23 00:00:00  alice removed protectedenvironment kiro",
    ]


def test_change_that_cannot_have_hidden_a_deletion_is_not_listed(run):
    change = build_config_change("UPDATE", "protectedenvironments")
    assert "ended protection" in run([{**change, "weakens": True}], "--until 2026-11-22")[1]
    assert "ended protection" not in run([{**change, "weakens": False}])[1]
    assert "ended protection" not in run([{**change, "weakens": True}], "--until 2026-11-21")[1]


@pytest.mark.parametrize("field", [*OWN_WORK, "cluster", "reviewers", "sponsors", "changeRequest"])
def test_odd_value_in_a_record_stops_nothing(run, field):
    other = with_target(OWN_WORK, name="other")
    for value in (None, 1, [[]], {"a": {}}, "\ud800"):
        status, out, _ = run([{**OWN_WORK, "reason": "Approved", field: value}, other])
        assert (status, "shop/other" in out) == (0, True)
