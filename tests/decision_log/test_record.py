"""The decision log's chain: whatever single thing is done to a record afterwards, `verify` finds it
and names the record.
"""

import contextlib
import json
from dataclasses import replace
from datetime import UTC, datetime

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from countersign.decision.request import Operation, UserInfo
from countersign.decision.response import Answer, Reason
from countersign.decision_log.collector_formats import NoRecordError
from countersign.decision_log.record import Link, decision, start, verify
from tests.support.world import World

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


def request(user=AGENT, **changes):
    old = {"metadata": {"name": "payments", "uid": "6b1f"}}
    asked = World().review(
        user, Operation.DELETE, "namespaces", "payments", namespace="payments", old=old
    )
    return replace(asked, **{"uid": "r1", **changes})


REFUSAL = Answer(
    allowed=False,
    reason=Reason.PENDING,
    chain={
        "agents": ["kiro"],
        "sponsors": ["alice"],
        "reviewers": [],
        "environments": ["default"],
        "changeRequest": "delete-x",
        "approvals": [],
    },
)


def test_a_record_has_the_whole_chain_of_who():
    assert decision(request(), REFUSAL, now=NOW, milliseconds=1.23456) == {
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


def test_a_person_has_no_account_and_an_object_of_a_collection_its_own_name():
    record = decision(
        request(UserInfo("alice"), name="", subresource="status"),
        Answer(allowed=True, reason=Reason.NOT_HELD),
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


def test_what_the_chain_adds_cannot_overwrite_who_asked_and_what_was_answered():
    answer = Answer(
        allowed=False, reason=Reason.PENDING, chain={"user": "somebody", "decision": "Allow"}
    )
    record = decision(request(), answer, now=NOW, milliseconds=0)
    assert (record["user"], record["decision"]) == (AGENT.username, "Refuse")


def log(count, *, replica="webhook-a", process="p1"):
    """The lines of one process: its start, then `count` decisions."""
    line, link = Link(replica, process).append(start(now=NOW, version="0.1.0"))
    lines = [line]
    for number in range(count):
        line, link = link.append(
            decision(request(uid=f"r{number}"), REFUSAL, now=NOW, milliseconds=number / 7)
        )
        lines.append(line)
    return lines


def faults(lines):
    """In the order of the records."""
    return [fault for _, fault in sorted(verify(lines).faults.items())]


def test_a_log_begins_with_the_start_of_its_process():
    first = json.loads(log(0)[0])
    assert (first["seq"], first["prev"], first["replica"], first["process"]) == (
        0,
        "",
        "webhook-a",
        "p1",
    )
    assert first["start"] == {"version": "0.1.0"}


def test_an_untouched_log_has_no_fault():
    result = verify(log(5))
    assert (result.faults, result.records, result.repeated) == ({}, 6, 0)
    assert list(result.chains) == [P1]
    assert (result.chains[P1].first, result.chains[P1].last) == (0, 5)


def test_an_empty_log_has_no_records():
    with pytest.raises(NoRecordError, match="It is empty"):
        verify(["", "  \n"])


def change(line, **members):
    return json.dumps({**json.loads(line), **members})


def rehashed(line, **members):
    record = {**json.loads(line), **members}
    link = Link(record.pop("replica"), record.pop("process"), record.pop("seq"), record.pop("prev"))
    record.pop("hash")
    return link.append(record)[0]


P1 = "webhook-a/p1"
FAR = "f" * 64
CHANGED = "was changed: its content does not have the hash that it states."
TABLE = {
    "changed": (
        lambda x: [x[0], x[1], change(x[2], decision="Allow"), x[3]],
        [f"Record 2 of {P1} {CHANGED}"],
    ),
    "changed and hashed again": (
        lambda x: [x[0], x[1], rehashed(x[2], decision="Allow"), x[3]],
        [
            f"Record 3 of {P1} breaks the hash chain with the record before or after it: one of them was changed or replaced."
        ],
    ),
    "changed and hashed again, newest first": (
        lambda x: [x[3], rehashed(x[2], decision="Allow"), x[1], x[0]],
        [
            f"Record 2 of {P1} breaks the hash chain with the record before or after it: one of them was changed or replaced."
        ],
    ),
    "changed and hashed again, beside the true one": (
        lambda x: [*x, rehashed(x[2], decision="Allow")],
        [
            f"Record 2 of {P1} is in the log twice, with different content: one of the two was forged."
        ],
    ),
    "a member added": (
        lambda x: [x[0], change(x[1], note="ok"), *x[2:]],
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
    "its hash changed": (
        lambda x: [x[0], change(x[1], hash=FAR), *x[2:]],
        [f"Record 1 of {P1} {CHANGED}", f"Record 1 of {P1} is missing."],
    ),
    "its number changed by a fraction": (
        lambda x: [x[0], x[1], change(x[2], seq=2.5), x[3]],
        ["A record lacks 'seq'.", "Record 2 of"],
    ),
    "its number changed": (
        lambda x: [x[0], x[1], change(x[2], seq=9), x[3]],
        [f"Record 9 of {P1} {CHANGED}"],
    ),
    "moved to another replica": (
        lambda x: [x[0], change(x[1], replica="b"), *x[2:]],
        [f"Record 1 of b/p1 {CHANGED}"],
    ),
    "one missing": (lambda x: [x[0], x[2], x[3]], [f"Record 1 of {P1} is missing."]),
    "two missing": (lambda x: [x[0], x[3]], [f"Records 1 to 2 of {P1} are missing."]),
    "missing in two places, newest first": (
        lambda x: [x[5], x[3], x[1], x[0]],
        [f"Record 4 of {P1} is missing.", f"Record 2 of {P1} is missing."],
    ),
    "another begins": (
        lambda x: [*x, rehashed(x[0], time="later")],
        [f"Record 0 of {P1} is in the log twice, with different content"],
    ),
    "a beginning that continues something": (
        lambda x: [rehashed(x[0], prev=FAR)],
        [f"Record 0 of {P1} breaks the hash chain"],
    ),
    "torn": (lambda x: [x[0], x[1][:99], *x[1:]], ["A record is incomplete: "]),
    "its beginning torn off": (
        lambda x: [x[0], x[1][1:], *x[2:]],
        ["A record is incomplete: ", f"Record 1 of {P1} is missing."],
    ),
    "a boolean for a number": (
        lambda x: [change(x[0], seq=False), *x[1:]],
        ["A record lacks 'seq'."],
    ),
    "deep nonsense": (
        lambda x: [*x, '{"a":' * 100_000],
        ["A record is incomplete: it is nested too deeply."],
    ),
}


@pytest.mark.parametrize("what", TABLE)
def test_a_fault_is_found_and_its_record_is_named(what):
    tamper, expected = TABLE[what]
    found = faults(tamper(log(5)[: 4 if "two places" not in what else 6]))
    assert len(found) == len(expected), found
    for sentence, words in zip(found, expected, strict=True):
        assert sentence.startswith(words)


@pytest.mark.parametrize(
    "lines",
    [
        log(5)[::-1],
        [log(5)[number] for number in (3, 0, 5, 1, 4, 2)],
        ['{"level":"info"}', *log(5)],
        ["1: {}", "[x]", "{", *log(5)],
    ],
    ids=["newest first", "mixed", "foreign JSON", "other text"],
)
def test_the_order_of_lines_and_other_text_are_no_fault(lines):
    result = verify(lines)
    assert (result.faults, result.records) == ({}, 6)


def test_a_rotated_log_may_begin_in_the_middle_but_has_no_gap():
    lines = log(5)
    result = verify(lines[2:])
    assert (result.faults, result.chains[P1].first, result.chains[P1].last) == ({}, 2, 5)
    assert faults([*lines[2:3], *lines[4:]]) == [f"Record 3 of {P1} is missing."]


def test_what_a_collector_delivers_again_is_counted_and_no_fault():
    result = verify([*log(5), *log(5)[2:4]])
    assert (result.faults, result.records, result.repeated) == ({}, 8, 2)


def test_interleaved_replicas_and_a_restart_of_one_are_chains_of_their_own():
    a, b, again = log(3), log(3, replica="webhook-b", process="p2"), log(2, process="p3")
    mixed = [a[0], b[0], b[1], a[1], a[2], b[2], a[3], again[0], b[3], again[1], again[2]]
    assert faults(mixed) == []
    assert set(verify(mixed).chains) == {P1, "webhook-b/p2", "webhook-a/p3"}
    del mixed[3]
    assert faults(mixed) == [f"Record 1 of {P1} is missing."]


LOGS = st.integers(1, 6).map(log)


@given(LOGS, st.data())
def test_any_changed_value_is_found(lines, data):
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
    assert faults(lines)


@pytest.mark.parametrize("number", [0, 1])
def test_any_renamed_member_is_found(number):
    for name in json.loads(log(1)[number]):
        lines = log(1)
        lines[number] = lines[number].replace(f'"{name}":', f'"x{name}":', 1)
        assert faults(lines), name


@given(LOGS, st.data())
def test_any_changed_character_is_found(lines, data):
    """Unless it changes nothing of what the JSON says."""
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
    assert faults(lines)


@given(LOGS, st.data())
def test_any_missing_line_is_found_but_the_first_and_the_last(lines, data):
    assume(len(lines) > 2)
    number = data.draw(st.integers(1, len(lines) - 2))
    del lines[number]
    assert faults(data.draw(st.permutations(lines))) == [f"Record {number} of {P1} is missing."]
