"""How `make chaos` judges what `undo` has restored, which needs no cluster."""

import pytest

from tests.chaos.copies import Period, UndoResult

DELETED = {f"at-{second}": Period(second + 0.1, second + 0.2) for second in range(40)}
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
        ([], 1, "", False, "exited with 1"),
        ([], 1, GAPS, True, "planned maintenance"),
    ],
)
def test_a_secret_returns_or_lies_in_a_named_gap(lost, status, output, gentle, complaint):
    result = UndoResult(DELETED, DELETED.keys() - lost, status, output)
    found = result.list_violations(gentle=gentle)
    assert len(found) == bool(complaint)
    assert complaint in "".join(found)


def test_overlapping_gaps_count_once():
    result = UndoResult(DELETED, DELETED.keys() - {"at-3", "at-17"}, 1, GAPS)
    assert result.summarize() == "40 / 38 / 1 (15 s of gaps)"
