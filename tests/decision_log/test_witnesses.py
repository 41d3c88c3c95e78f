"""Tests for witnesses: references to log records, stored outside the log, that reveal a truncated
log or a rewritten hash chain.
"""

import json

from countersign.decision_log.record import ChainHead
from countersign.decision_log.verification import verify_log
from countersign.decision_log.witness_formats import extract_witnesses
from countersign.decision_log.witnesses import find_witnesses_contradicting_log

KEY = "kube-countersign.dev/log"


def build_log(count=5, process="p1", word="kiro"):
    """Returns the log lines of one process, and a witness for each line."""
    link = ChainHead("webhook-a", process)
    lines = []
    witnesses = []
    for number in range(count):
        line, link = link.append({"user": word, "n": number})
        lines.append(line)
        witnesses += extract_witnesses([json.dumps({KEY: link.position})])
    return lines, witnesses


def check_witnesses(lines, *witnesses, whole=True):
    result = verify_log(lines)
    assert not result.faults, "what the chain shows by itself is another test's"
    return list(find_witnesses_contradicting_log(witnesses, result.chains, is_complete_log=whole))


def test_complete_log_matches_all_record_hashes_stored_outside_it():
    lines, witnesses = build_log()
    assert len(witnesses) == 5
    assert check_witnesses(lines, *witnesses) == []


def test_externally_stored_record_hash_reveals_a_truncated_log():
    lines, witnesses = build_log()
    assert check_witnesses(lines[:3], *witnesses[:4]) == [
        f"The witness webhook-a/p1:3:{witnesses[3].hash} names record 3, but the last record of that process is 2: the end of the log is missing."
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
    assert sentence.startswith("The witness webhook-a/p2:4:")
    assert "names record 4, but the log has no record of that process." in sentence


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
