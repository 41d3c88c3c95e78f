"""What the label `protected` says of a namespace, and which entries of the webhook configuration go
by it.
"""

import pytest

from countersign.api import protection_levels
from countersign.api.types import Mode, ProtectFrom
from tests.support.objects import environment, namespace

AGENTS, PEOPLE, EVERYONE = ProtectFrom
ENFORCE, AUDIT = Mode.ENFORCE, Mode.AUDIT


@pytest.mark.parametrize(
    ("environments", "people", "machines"),
    [
        ((), None, None),
        (((AGENTS, ENFORCE),), None, None),
        (((PEOPLE, ENFORCE),), ENFORCE, None),
        (((EVERYONE, ENFORCE), (PEOPLE, AUDIT)), ENFORCE, ENFORCE),
        (((AGENTS, ENFORCE), (PEOPLE, AUDIT)), AUDIT, None),
        (((EVERYONE, AUDIT),), AUDIT, AUDIT),
        (((PEOPLE, ENFORCE), (EVERYONE, AUDIT)), ENFORCE, AUDIT),
    ],
)
def test_who_is_held_back_in_a_namespace(environments, people, machines):
    """By exactly one entry: one that fails closed, or one that passes without an answer."""
    covering = [
        environment(f"e{index}", level, mode=mode)
        for index, (level, mode) in enumerate(environments)
    ]
    value = protection_levels.level_of(namespace("shop"), covering)
    for held_by, expected in (((PEOPLE, EVERYONE), people), ((EVERYONE,), machines)):
        assert (value in protection_levels.enforced(held_by)) is (expected is ENFORCE)
        assert (value in protection_levels.on_trial(held_by)) is (expected is AUDIT)


def test_an_environment_that_covers_others_says_nothing_of_this_one():
    assert (
        protection_levels.level_of(
            namespace("shop"), [environment("e", EVERYONE, exclude=("shop",))]
        )
        is None
    )
