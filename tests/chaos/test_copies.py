"""How `make chaos` judges what `undo` has restored, which needs no cluster."""

import pytest

from tests.chaos.copies import Period, UndoResult

DELETED = {f"at-{second}": Period(second + 0.1, second + 0.2) for second in range(40)}
BY_AGENTS = {"first", "second", "third"}
ALL = DELETED.keys() | BY_AGENTS
GAPS = """Deletions from 1970-01-01 00:00:10 UTC to
  1970-01-01 00:00:20 UTC may have no
  copy: a crash.
Deletions from 1970-01-01 00:00:15 UTC to 1970-01-01 00:00:25 UTC may have no copy: a stall.
"""


@pytest.mark.parametrize(
    ("lost", "status", "output", "gentle", "complaint"),
    [
        ([], 0, "", True, ""),
        (["at-10", "at-24"], 1, GAPS, False, ""),
        (["at-9", "at-25"], 1, GAPS, False, "2 Secrets are lost"),
        (["at-10"], 0, "", False, "1 Secrets are lost"),
        (["at-10"], 0, GAPS, False, "exited with 0"),
        (["second"], 0, "", False, "1 objects that agents deleted are lost"),
        (["second", "at-10"], 1, GAPS, False, "1 objects that agents deleted are lost"),
        ([], 1, "", False, "exited with 1"),
        ([], 1, GAPS, True, "planned maintenance"),
    ],
)
def test_only_a_persons_deletion_may_be_lost_in_a_gap(lost, status, output, gentle, complaint):
    result = UndoResult(DELETED, BY_AGENTS, ALL - set(lost), status, output)
    found = result.list_violations(gentle=gentle)
    assert len(found) == bool(complaint)
    assert complaint in "".join(found)


def test_a_fault_in_which_agents_deleted_nothing_proves_nothing():
    [complaint] = UndoResult(DELETED, set(), ALL, 0, "").list_violations(gentle=False)
    assert "too few" in complaint


def test_overlapping_gaps_count_once():
    result = UndoResult(DELETED, BY_AGENTS, ALL - {"at-3", "at-17", "third"}, 1, GAPS)
    assert list(result.summarize().values()) == ["40 / 38 / 1 (15 s of gaps)", "3 / 2"]
