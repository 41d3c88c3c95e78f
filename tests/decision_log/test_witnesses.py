"""Tests for witnesses: references to log records, stored outside the log, that reveal a truncated
log or a rewritten hash chain.
"""

import json

import pytest

from countersign.decision_log.record import ChainHead, verify_log
from countersign.decision_log.witnesses import (
    find_checkpoints_contradicting_log,
    parse_external_log_checkpoints,
)

KEY = "kube-countersign.dev/log"


def build_log(count=5, process="p1", word="kiro"):
    """Returns the log lines of one process, and a witness for each line."""
    link = ChainHead("webhook-a", process)
    lines = []
    witnesses = []
    for number in range(count):
        line, link = link.append({"user": word, "n": number})
        lines.append(line)
        witnesses += parse_external_log_checkpoints([json.dumps({KEY: link.position})])
    return lines, witnesses


def check_witnesses(lines, *witnesses, whole=True):
    result = verify_log(lines)
    assert not result.faults, "what the chain shows by itself is another test's"
    return list(find_checkpoints_contradicting_log(witnesses, result.chains, is_complete_log=whole))


def test_complete_log_matches_all_record_hashes_stored_outside_it():
    lines, witnesses = build_log()
    assert len(witnesses) == 5
    assert check_witnesses(lines, *witnesses) == []


def test_externally_stored_record_hash_reveals_a_truncated_log():
    lines, witnesses = build_log()
    assert check_witnesses(lines[:3], *witnesses[:4]) == [
        "Line 1 of the witnesses names record 3 of webhook-a/p1, but the last record of that process is 2: the end of the log is missing."
    ]


def test_externally_stored_record_hash_reveals_a_rewritten_hash_chain():
    """Anyone who can write the log can write a whole new chain that passes verification on its own."""
    _, witnesses = build_log()
    forged, _ = build_log(word="alice")
    (sentence,) = check_witnesses(forged, witnesses[3])
    assert sentence.endswith("the log has another record 3: the hash chain was rewritten.")


def test_externally_stored_record_hash_reveals_that_all_records_of_a_process_are_missing():
    lines, _ = build_log()
    _, others = build_log(process="p2")
    (sentence,) = check_witnesses(lines, others[4])
    assert "names record 4 of webhook-a/p2, but the log has no record of that process." in sentence


def test_rotated_log_may_lack_older_externally_referenced_records_but_not_newer_ones():
    lines, witnesses = build_log()
    _, others = build_log(process="p2")
    assert check_witnesses(lines[2:], *witnesses, *others, whole=False) == []
    [sentence] = check_witnesses(lines[2:], witnesses[1])
    assert (
        "the first record of that process is 2. If the log was rotated, add --rotated." in sentence
    )
    assert len(check_witnesses(lines[2:4], *witnesses, whole=False)) == 1, (
        "the end may not be missing"
    )


@pytest.mark.parametrize(
    ("text", "found"),
    [
        # The output of `kubectl get -o json`.
        (json.dumps({"annotations": {KEY: "w/p:7:" + "a" * 64}}, indent=4), 1),
        # The API server's audit log.
        (
            json.dumps(
                {"annotations": {f"agents-0.{KEY}": "w/p:7:" + "a" * 64}}, separators=(",", ":")
            ),
            1,
        ),
        # Text that an agent wrote itself.
        (json.dumps({"kube-countersign.dev/reason": f'"{KEY}": "w/p:7:{"a" * 64}"'}), 0),
    ],
)
def test_log_record_hashes_are_parsed_from_kubectl_output_and_audit_logs(text, found):
    assert [
        (each.chain, each.seq) for each in parse_external_log_checkpoints(text.splitlines())
    ] == [("w/p", 7)] * found
