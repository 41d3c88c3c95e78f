"""Tests for the decision log's hash chain: `verify` detects any single later change to a record,
and names that record.
"""

import contextlib
import json
from dataclasses import replace
from datetime import UTC, datetime

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from countersign.__main__ import main
from countersign.decision.request import Operation, UserInfo
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.decision_log.collector_formats import NoRecordError
from countersign.decision_log.record import (
    ChainHead,
    build_decision_record,
    build_process_start_record,
)
from countersign.decision_log.verification import verify_log
from tests.support.world import InMemoryCluster

NOW = datetime(2026, 11, 22, 1, 2, 3, 4567, tzinfo=UTC)
AGENT = UserInfo(
    username="system:serviceaccount:agents:kiro",
    groups=frozenset({"system:authenticated"}),
    extra={
        "authentication.kubernetes.io/pod-name": ("kiro-0",),
        "authentication.kubernetes.io/node-name": ("node-7",),
        "authentication.kubernetes.io/credential-id": ("JTI=1",),
    },
)


def build_request(user=AGENT, **changes):
    old = {"metadata": {"name": "payments", "uid": "6b1f"}}
    asked = InMemoryCluster().build_admission_request(
        user, Operation.DELETE, "namespaces", "payments", namespace="payments", old=old
    )
    return replace(asked, **{"uid": "r1", **changes})


REFUSAL = AdmissionAnswer(
    allowed=False,
    reason=Reason.PENDING,
    log_fields={
        "agents": ["kiro"],
        "sponsors": ["alice"],
        "reviewers": [],
        "environments": ["default"],
        "changeRequest": "delete-x",
        "approvals": [],
    },
)


def test_record_contains_the_requesters_full_identity():
    assert build_decision_record(build_request(), REFUSAL, now=NOW, milliseconds=1.23456) == {
        "time": "2026-11-22T01:02:03.004567Z",
        "uid": "r1",
        "user": "system:serviceaccount:agents:kiro",
        "serviceAccount": "agents/kiro",
        "pod": "kiro-0",
        "node": "node-7",
        "credential": "JTI=1",
        "agents": ["kiro"],
        "sponsors": ["alice"],
        "reviewers": [],
        "operation": "DELETE",
        "target": {
            "group": "",
            "version": "v1",
            "resource": "namespaces",
            "namespace": "payments",
            "name": "payments",
            "uid": "6b1f",
        },
        "decision": "Refuse",
        "reason": "Pending",
        "environments": ["default"],
        "changeRequest": "delete-x",
        "approvals": [],
        "dryRun": False,
        "milliseconds": 1.235,
    }


def test_log_record_omits_service_account_for_humans_and_takes_target_name_from_the_object():
    record = build_decision_record(
        build_request(UserInfo("alice"), name="", subresource="status"),
        AdmissionAnswer(allowed=True, reason=Reason.NOT_HELD),
        now=NOW,
        milliseconds=0,
    )
    assert "serviceAccount" not in record
    assert "pod" not in record
    assert record["decision"] == "Allow"
    assert record["target"] == {
        "group": "",
        "version": "v1",
        "resource": "namespaces/status",
        "namespace": "payments",
        "name": "payments",
        "uid": "6b1f",
    }


def test_extra_record_fields_cannot_overwrite_user_or_decision():
    answer = AdmissionAnswer(
        allowed=False, reason=Reason.PENDING, log_fields={"user": "somebody", "decision": "Allow"}
    )
    record = build_decision_record(build_request(), answer, now=NOW, milliseconds=0)
    assert (record["user"], record["decision"]) == (AGENT.username, "Refuse")


def build_log(count, *, replica="webhook-a", process="p1"):
    """Returns the log lines of one process: its start record, then `count` decisions."""
    line, link = ChainHead(replica, process).append(
        build_process_start_record(now=NOW, version="0.1.0")
    )
    lines = [line]
    for number in range(count):
        line, link = link.append(
            build_decision_record(
                build_request(uid=f"r{number}"), REFUSAL, now=NOW, milliseconds=number / 7
            )
        )
        lines.append(line)
    return lines


def find_faults(lines):
    """Returns the verification errors in the order of the records."""
    return [fault for _, fault in sorted(verify_log(lines).faults.items())]


def test_log_begins_with_a_process_start_record():
    first = json.loads(build_log(0)[0])
    assert (first["seq"], first["prev"], first["replica"], first["process"]) == (
        0,
        "",
        "webhook-a",
        "p1",
    )
    assert first["start"] == {"version": "0.1.0"}


def test_unmodified_log_passes_verification():
    result = verify_log(build_log(5))
    assert (result.faults, result.records, result.repeated) == ({}, 6, 0)
    assert list(result.chains) == [P1]
    assert (result.chains[P1].first_seq, result.chains[P1].last_seq) == (0, 5)


def test_verifying_an_empty_log_raises_an_error_that_it_has_no_records():
    with pytest.raises(NoRecordError, match="It is empty"):
        verify_log(["", "  \n"])


def change_fields(line, **members):
    return json.dumps({**json.loads(line), **members})


def change_fields_and_rehash(line, **members):
    record = {**json.loads(line), **members}
    link = ChainHead(
        record.pop("replica"), record.pop("process"), record.pop("seq"), record.pop("prev")
    )
    record.pop("hash")
    return link.append(record)[0]


P1 = "webhook-a/p1"
FAR = "f" * 64
CHANGED = "was changed: its content does not have the hash that it states."
TABLE = {
    "changed": (
        lambda x: [x[0], x[1], change_fields(x[2], decision="Allow"), x[3]],
        [f"Record 2 of {P1} {CHANGED}"],
    ),
    "changed and hashed again": (
        lambda x: [x[0], x[1], change_fields_and_rehash(x[2], decision="Allow"), x[3]],
        [
            f"Record 3 of {P1} breaks the hash chain with the record before or after it: one of them was changed or replaced."
        ],
    ),
    "changed and hashed again, newest first": (
        lambda x: [x[3], change_fields_and_rehash(x[2], decision="Allow"), x[1], x[0]],
        [
            f"Record 2 of {P1} breaks the hash chain with the record before or after it: one of them was changed or replaced."
        ],
    ),
    "changed and hashed again, beside the true one": (
        lambda x: [*x, change_fields_and_rehash(x[2], decision="Allow")],
        [
            f"Record 2 of {P1} is in the log twice, with different content: one of the two was forged."
        ],
    ),
    "a member added": (
        lambda x: [x[0], change_fields(x[1], note="ok"), *x[2:]],
        [f"Record 1 of {P1} {CHANGED}"],
    ),
    "a member twice": (
        lambda x: [x[0], '{"decision":"Allow",' + x[1][1:], *x[2:]],
        [
            "A record has a duplicate JSON key, so parsers could read it differently.",
            f"Record 1 of {P1} is missing.",
        ],
    ),
    "a member of a member twice, and hashed again": (
        lambda x: [*x[:3], x[3].replace('"target":{', '"target":{"name":"other",')],
        ["A record has a duplicate JSON key, so parsers could read it differently."],
    ),
    "a member twice, in a record without nested objects": (
        lambda x: [*x, '{"seq":9,"seq":4,"prev":"","hash":""}'],
        ["A record has a duplicate JSON key, so parsers could read it differently."],
    ),
    "a member twice, and so in each nested object": (
        lambda x: [*x, '{"seq":9,"seq":4,"prev":"","hash":"","target":{"name":"a","name":"b"}}'],
        ["A record has a duplicate JSON key, so parsers could read it differently."],
    ),
    "its hash changed": (
        lambda x: [x[0], change_fields(x[1], hash=FAR), *x[2:]],
        [f"Record 1 of {P1} {CHANGED}", f"Record 1 of {P1} is missing."],
    ),
    "its number changed by a fraction": (
        lambda x: [x[0], x[1], change_fields(x[2], seq=2.5), x[3]],
        ["A record lacks 'seq'.", "Record 2 of"],
    ),
    "its number changed": (
        lambda x: [x[0], x[1], change_fields(x[2], seq=9), x[3]],
        [f"Record 9 of {P1} {CHANGED}"],
    ),
    "moved to another replica": (
        lambda x: [x[0], change_fields(x[1], replica="b"), *x[2:]],
        [f"Record 1 of b/p1 {CHANGED}"],
    ),
    "one missing": (lambda x: [x[0], x[2], x[3]], [f"Record 1 of {P1} is missing."]),
    "two missing": (lambda x: [x[0], x[3]], [f"Records 1 to 2 of {P1} are missing."]),
    "missing in two places, newest first": (
        lambda x: [x[5], x[3], x[1], x[0]],
        [f"Record 4 of {P1} is missing.", f"Record 2 of {P1} is missing."],
    ),
    "another begins": (
        lambda x: [*x, change_fields_and_rehash(x[0], time="later")],
        [f"Record 0 of {P1} is in the log twice, with different content"],
    ),
    "a beginning that continues something": (
        lambda x: [change_fields_and_rehash(x[0], prev=FAR)],
        [f"Record 0 of {P1} breaks the hash chain"],
    ),
    "torn": (lambda x: [x[0], x[1][:99], *x[1:]], ["A record is incomplete: "]),
    "its beginning torn off": (
        lambda x: [x[0], x[1][1:], *x[2:]],
        ["A record is incomplete: ", f"Record 1 of {P1} is missing."],
    ),
    "a boolean for a number": (
        lambda x: [change_fields(x[0], seq=False), *x[1:]],
        ["A record lacks 'seq'."],
    ),
    "deep nonsense": (
        lambda x: [*x, '{"a":' * 100_000],
        ["A record is incomplete: it is nested too deeply."],
    ),
}


@pytest.mark.parametrize("what", TABLE)
def test_verify_detects_tampering_and_names_the_record(what):
    tamper, expected = TABLE[what]
    found = find_faults(tamper(build_log(5)[: 4 if "two places" not in what else 6]))
    assert len(found) == len(expected), found
    for sentence, words in zip(found, expected, strict=True):
        assert sentence.startswith(words)


@pytest.mark.parametrize(
    "lines",
    [
        build_log(5)[::-1],
        [build_log(5)[number] for number in (3, 0, 5, 1, 4, 2)],
        ['{"level":"info"}', *build_log(5)],
        ["1: {}", "[x]", "{", *build_log(5)],
    ],
    ids=["newest first", "mixed", "foreign JSON", "other text"],
)
def test_verify_tolerates_reordered_lines_and_unrelated_text(lines):
    result = verify_log(lines)
    assert (result.faults, result.records) == ({}, 6)


def test_rotated_log_may_start_mid_chain_but_may_not_have_gaps():
    lines = build_log(5)
    result = verify_log(lines[2:])
    assert (result.faults, result.chains[P1].first_seq, result.chains[P1].last_seq) == ({}, 2, 5)
    assert find_faults([*lines[2:3], *lines[4:]]) == [f"Record 3 of {P1} is missing."]


def test_repeated_records_are_counted_once_and_pass_verification():
    result = verify_log([*build_log(5), *build_log(5)[2:4]])
    assert (result.faults, result.records, result.repeated) == ({}, 6, 2)


def test_repeated_record_with_a_fault_is_reported_and_counted_once():
    lines = build_log(5)
    changed = lines[2].replace('{"', '{"added":1,"', 1)
    forged, _ = ChainHead(*P1.split("/"), seq=3).append({"user": "mallory"})
    result = verify_log([*lines, changed, forged, changed, forged])
    assert (list(result.faults), result.records, result.repeated) == ([7, 8], 8, 2)


def test_each_replica_and_each_restart_has_its_own_hash_chain():
    a, b, again = (
        build_log(3),
        build_log(3, replica="webhook-b", process="p2"),
        build_log(2, process="p3"),
    )
    mixed = [a[0], b[0], b[1], a[1], a[2], b[2], a[3], again[0], b[3], again[1], again[2]]
    assert find_faults(mixed) == []
    assert set(verify_log(mixed).chains) == {P1, "webhook-b/p2", "webhook-a/p3"}
    del mixed[3]
    assert find_faults(mixed) == [f"Record 1 of {P1} is missing."]


LOGS = st.integers(1, 6).map(build_log)


@given(LOGS, st.data())
def test_verify_detects_any_changed_value(lines, data):
    number = data.draw(st.integers(0, len(lines) - 1))
    record = json.loads(lines[number])
    name = data.draw(st.sampled_from(sorted(record)))
    value = data.draw(
        st.none()
        | st.booleans()
        | st.integers()
        | st.text(max_size=5)
        | st.lists(st.text(max_size=3), max_size=2)
    )
    assume(value != record[name] or isinstance(value, bool) != isinstance(record[name], bool))
    lines[number] = json.dumps({**record, name: value})
    assert find_faults(lines)


@pytest.mark.parametrize("number", [0, 1])
def test_verify_detects_any_renamed_field(number):
    for name in json.loads(build_log(1)[number]):
        lines = build_log(1)
        lines[number] = lines[number].replace(f'"{name}":', f'"x{name}":', 1)
        assert find_faults(lines), name


@given(LOGS, st.data())
def test_verify_detects_any_changed_character(lines, data):
    """The exception is a change that leaves the parsed JSON the same."""
    number = data.draw(st.integers(0, len(lines) - 1))
    line = lines[number]
    position = data.draw(st.integers(0, len(line) - 1))
    changed = (
        line[:position]
        + data.draw(st.characters(min_codepoint=32, max_codepoint=126))
        + line[position + 1 :]
    )
    with contextlib.suppress(ValueError):
        assume(json.loads(changed) != json.loads(line))
    lines[number] = changed
    assert find_faults(lines)


@given(LOGS, st.data())
def test_verify_detects_any_missing_line_except_the_first_and_last(lines, data):
    assume(len(lines) > 2)
    number = data.draw(st.integers(1, len(lines) - 2))
    del lines[number]
    assert find_faults(data.draw(st.permutations(lines))) == [
        f"Record {number} of {P1} is missing."
    ]


def test_log_with_both_spellings_of_a_bad_signature_is_verified_and_shown(tmp_path, capsys):
    """b1e2c373 wrote `InvalidSshSignatureError`, and versions before and after it the other word."""
    head = ChainHead("webhook-0", "p1")
    lines = []
    for fault in ("InvalidSshSignatureError", "SignatureRefused"):
        fields = {"changeRequest": "delete-x", "verdict": "Approve", "fault": fault}
        answer = AdmissionAnswer(allowed=False, reason=Reason.INVALID, log_fields=fields)
        record = build_decision_record(build_request(), answer, now=NOW, milliseconds=1)
        line, head = head.append(record)
        lines.append(line + "\n")
    log = tmp_path / "decisions.log"
    log.write_text("".join(lines))
    assert main(["log", "verify", str(log)]) == 0
    capsys.readouterr()
    assert main(["log", "show", str(log)]) == 0
    assert capsys.readouterr().out.count("delete-x") == 2


@pytest.mark.parametrize("end", ["0}", '"0', "00"])
@pytest.mark.parametrize("number", [0, 1])
def test_verify_detects_a_changed_end_of_a_line(number, end):
    lines = build_log(1)
    lines[number] = lines[number][:-2] + end
    assert find_faults(lines)
