"""Nothing that people rely on goes: offered.json has all that was ever offered, and today's code
still has it. What is new passes.
"""

import pytest

from tests.compatibility.offered import Limits, gone, noted, offered

WHAT_TO_DO = """Main offered this, and people rely on it (docs/upgrade.md):

  {}

Keep it working. If it does nothing any more, go on accepting it, and say so in one sentence: a chart value goes into
charts/countersign/files/without-effect.yaml, a field keeps its place in the schema, an option keeps its name."""


def test_what_was_offered_is_still_there() -> None:
    lost = gone(noted(), offered())
    assert not lost, WHAT_TO_DO.format("\n  ".join(lost))


def test_every_kind_of_thing_is_noted() -> None:
    """Else a reader that finds nothing would hold nothing."""
    assert {kind: bool(things) for kind, things in noted().items()} == dict.fromkeys(
        offered(), True
    )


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
def test_what_takes_less_is_named_and_what_takes_more_is_not(
    before: Limits, now: Limits, fault: str
) -> None:
    assert gone({"values": {"x": before}}, {"values": {"x": now, "new": {}}}) == (
        [f"values: x {fault}"] if fault else []
    )


def test_what_is_gone_is_named() -> None:
    assert gone({"commands": {"list": {}, "posture": {}}}, {"commands": {"list": {}}}) == [
        "commands: posture"
    ]
