"""Tests backward compatibility: offered.json lists everything that is public, and the current
code must still have it. `make generate` records additions.
"""

import pytest

from tests.compatibility.offered import (
    Limits,
    Offered,
    collect_public_interface,
    extend_record,
    find_breaking_changes,
    load_recorded_interface,
)

WHAT_TO_DO = """Main offered this, and people rely on it (docs/reference/compatibility.md):

  {}

Keep it working, unless users gain from the break, or the manual does not show it. Then delete its line from offered.json,
and give the upgrade step in CHANGELOG.md.
A value keeps its spelling. If you only renamed an enum's class, rename it before the colon in offered.json."""


@pytest.fixture(scope="module")
def interface() -> Offered:
    return collect_public_interface()


def test_public_interface_of_earlier_releases_is_still_supported(interface: Offered) -> None:
    lost = find_breaking_changes(load_recorded_interface(), interface)
    assert not lost, WHAT_TO_DO.format("\n  ".join(lost))


def test_every_new_value_is_recorded(interface: Offered) -> None:
    """A value that is released without being recorded could be renamed unnoticed."""
    recorded = load_recorded_interface()
    new = [
        f"{kind}: {name}"
        for kind, things in interface.items()
        for name in things
        if name not in recorded.get(kind, {})
    ]
    assert not new, "Run `make generate`."


def test_generating_keeps_what_is_gone_or_narrower_and_adds_what_is_new() -> None:
    before: Offered = {"values": {"Old": {}, "x": {"maxItems": 64}}, "gone": {"y": {}}}
    now: Offered = {"values": {"New": {}, "x": {"maxItems": 16}}}
    assert extend_record(before, now) == {
        "values": {"New": {}, "Old": {}, "x": {"maxItems": 64}},
        "gone": {"y": {}},
    }


def test_compatibility_baseline_covers_every_category_of_the_public_interface(
    interface: Offered,
) -> None:
    """Otherwise an extractor that finds nothing would check nothing."""
    assert {
        kind: bool(things) for kind, things in load_recorded_interface().items()
    } == dict.fromkeys(interface, True)


@pytest.mark.parametrize(
    ("before", "now", "fault"),
    [
        ({"maxItems": 64}, {"maxItems": 16}, "has maxItems 16, and had 64"),
        ({}, {"maxLength": 9}, "has maxLength 9, and had none"),
        ({"minimum": 1}, {"minimum": 2}, "has minimum 2, and had 1"),
        ({"type": "string"}, {"type": "integer"}, "is integer, and was string"),
        ({"enum": ["a", "b"]}, {"enum": ["a"]}, "takes ['a'], and took ['a', 'b']"),
        ({}, {"enum": ["a"]}, "takes ['a'], and took anything"),
        ({"required": ["a"]}, {"required": ["a", "b"]}, "requires b"),
        (
            {"maxItems": 16, "enum": ["a"], "required": ["a"]},
            {"maxItems": 64, "enum": ["a", "b"]},
            "",
        ),
        ({"type": "object"}, {}, ""),
        ({"type": "string"}, {"type": ["string", "number"]}, ""),
    ],
)
def test_stricter_constraint_is_reported_as_a_breaking_change_but_a_looser_one_is_not(
    before: Limits, now: Limits, fault: str
) -> None:
    assert find_breaking_changes({"values": {"x": before}}, {"values": {"x": now, "new": {}}}) == (
        [f"values: x {fault}"] if fault else []
    )


def test_removed_command_is_reported_as_a_breaking_change() -> None:
    assert find_breaking_changes(
        {"commands": {"list": {}, "posture": {}}}, {"commands": {"list": {}}}
    ) == ["commands: posture"]
