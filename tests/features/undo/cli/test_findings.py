"""How `undo` prints its findings."""

import io

import pytest

from countersign.cli.console.terminal import Terminal
from countersign.features.undo.cli.report.findings import print_findings
from countersign.features.undo.cli.verify.verdict import FindingReason, UndoFinding

NAME = "web\nFORGED"


@pytest.mark.parametrize(("count", "line_count"), [(1, 2), (2, 5)])
def test_line_feed_in_a_name_starts_no_line(count, line_count):
    """One finding shares a line with its remedy. Several are followed by it once."""
    finding = UndoFinding(FindingReason.ALSO_MEANT, NAME, NAME, NAME, more_lines=(NAME,))
    out = io.StringIO()
    print_findings(Terminal(out), [finding] * count)
    lines = out.getvalue().splitlines()
    assert [line[:3] for line in lines] == ["web"] * line_count
