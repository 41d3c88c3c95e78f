"""Debian 12 has Python 3.11.2, where a possessive quantifier repeats only an atomic group correctly."""

import re

from tests.controlplane.paths import ROOT


def list_possessive_groups(line):
    """Yields the line from the start of each group that a possessive quantifier follows."""
    starts = []
    for token in re.finditer(r"\\.|\(|\)(?:[*+?]\+)?", line):
        if token[0] == "(":
            starts.append(token.start())
        elif token[0].startswith(")") and starts:
            start = starts.pop()
            if token[0].endswith("+") and line[start + 1] != ")":  # `()*+` is a part of ASCII.
                yield line[start:]


def test_every_possessive_group_is_atomic():
    groups = []
    for file in (ROOT / "controller").rglob("*.py"):
        for line in file.read_text().splitlines():
            groups += list_possessive_groups(line)
    assert groups
    assert [group for group in groups if not group.startswith("(?>")] == []
