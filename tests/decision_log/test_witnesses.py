"""Witnesses outside of a log show that its end was cut off, or that its chain was made anew."""

import json

import pytest

from countersign.decision_log.record import Link, verify
from countersign.decision_log.witnesses import lost, witnesses_in

KEY = "kube-countersign.dev/log"


def log(count=5, process="p1", word="kiro"):
    """The lines of one process, and a witness of each."""
    link = Link("webhook-a", process)
    lines = []
    witnesses = []
    for number in range(count):
        line, link = link.append({"user": word, "n": number})
        lines.append(line)
        witnesses += witnesses_in([json.dumps({KEY: link.position})])
    return lines, witnesses


def said(lines, *witnesses, whole=True):
    result = verify(lines)
    assert not result.faults, "what the chain shows by itself is another test's"
    return list(lost(witnesses, result.chains, whole=whole))


def test_a_whole_log_holds_whatever_was_seen_of_it():
    lines, witnesses = log()
    assert len(witnesses) == 5
    assert said(lines, *witnesses) == []


def test_an_end_that_was_cut_off():
    lines, witnesses = log()
    assert said(lines[:3], *witnesses[:4]) == [
        "Line 1 of the witnesses names record 3 of webhook-a/p1, but the last record of that process is 2: the end of the log is missing."
    ]


def test_a_chain_that_was_made_anew():
    """Whoever can write the log can write a whole chain that verifies by itself."""
    _, witnesses = log()
    forged, _ = log(word="alice")
    (sentence,) = said(forged, witnesses[3])
    assert sentence.endswith("the log has another record 3: the hash chain was rewritten.")


def test_a_process_that_is_missing_as_a_whole():
    lines, _ = log()
    _, others = log(process="p2")
    (sentence,) = said(lines, others[4])
    assert "names record 4 of webhook-a/p2, but the log has no record of that process." in sentence


def test_a_rotated_log_may_lack_what_is_older():
    lines, witnesses = log()
    _, others = log(process="p2")
    assert said(lines[2:], *witnesses, *others, whole=False) == []
    [sentence] = said(lines[2:], witnesses[1])
    assert (
        "the first record of that process is 2. If the log was rotated, add --rotated." in sentence
    )
    assert len(said(lines[2:4], *witnesses, whole=False)) == 1, "the end may not be missing"


@pytest.mark.parametrize(
    ("text", "found"),
    [
        # kubectl get -o json.
        (json.dumps({"annotations": {KEY: "w/p:7:" + "a" * 64}}, indent=4), 1),
        # The API server's audit log.
        (
            json.dumps(
                {"annotations": {f"agents-0.{KEY}": "w/p:7:" + "a" * 64}}, separators=(",", ":")
            ),
            1,
        ),
        # An agent's own words.
        (json.dumps({"kube-countersign.dev/reason": f'"{KEY}": "w/p:7:{"a" * 64}"'}), 0),
    ],
)
def test_where_witnesses_are_found(text, found):
    assert [(each.chain, each.seq) for each in witnesses_in(text.splitlines())] == [
        ("w/p", 7)
    ] * found
