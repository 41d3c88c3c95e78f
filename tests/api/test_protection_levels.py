"""The values of a namespace's `protected` label, and which webhook entries select on them."""

import pytest

from countersign.api import protection_levels
from countersign.api.types import Mode, ProtectFrom
from tests.support.objects import build_environment, build_namespace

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
def test_protected_label_encodes_who_requires_approval_and_in_which_mode(
    environments, people, machines
):
    """Exactly one webhook entry applies: either one that fails closed or one that fails open."""
    covering = [
        build_environment(f"e{index}", level, mode=mode)
        for index, (level, mode) in enumerate(environments)
    ]
    value = protection_levels.compute_namespace_protection_label(build_namespace("shop"), covering)
    for held_by, expected in (((PEOPLE, EVERYONE), people), ((EVERYONE,), machines)):
        assert (value in protection_levels.list_label_values_for_enforce_mode(held_by)) is (
            expected is ENFORCE
        )
        assert (value in protection_levels.list_label_values_for_audit_mode(held_by)) is (
            expected is AUDIT
        )


def test_namespace_excluded_from_an_environment_is_not_labelled_as_protected():
    assert (
        protection_levels.compute_namespace_protection_label(
            build_namespace("shop"), [build_environment("e", EVERYONE, exclude=("shop",))]
        )
        is None
    )
