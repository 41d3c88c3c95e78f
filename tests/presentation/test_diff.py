"""The signed lines of a change, split for coloured display."""

import pytest

from countersign.presentation.diff import DiffEntry, split_diff_line
from countersign.signatures.change_lines import format_change_lines


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ({"a": 1}, {"a": 2}, ("spec.a", "1", "2")),
        ({"a": 1}, {"a": 1, "b": [True]}, ("spec.b", "", "[true]")),
        ({"a": 1, "b": "x"}, {"a": 1}, ("spec.b", '"x"', "")),
        ({"a": 'x" -> "y'}, {"a": "absent"}, ("spec.a", r'"x\" -> \"y"', '"absent"')),
        ({"k: 1 -> 2": 3}, {"k: 1 -> 2": 4}, ('spec."k: 1 -> 2"', "3", "4")),
    ],
)
def test_change_line_is_split_correctly_whatever_its_key_or_value_contains(old, new, expected):
    [line] = format_change_lines({"spec": old}, {"spec": new})
    assert split_diff_line(line) == expected


def test_diff_of_a_long_list_shows_each_item_as_added_or_removed():
    lines = format_change_lines({"spec": {"a": ["x" * 150]}}, {"spec": {"a": ["y" * 150]}})
    assert [(bool(each.removed), bool(each.added)) for each in map(split_diff_line, lines)] == [
        (False, True),
        (True, False),
    ]


@pytest.mark.parametrize(
    "line",
    ["and 7 more lines", 'spec.a: "xx... -> "y" (cut, 0123abcd)', "spec.a: added [1], removed [2]"],
)
def test_diff_line_in_an_unknown_format_is_shown_unsplit(line):
    assert split_diff_line(line) == DiffEntry(line)
