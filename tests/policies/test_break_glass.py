"""The admission policy that controls who may announce break-glass: policies/resource_writers.py."""

from dataclasses import replace

import pytest

from countersign.api.names import GROUP
from tests.policies._cluster import ALICE, ALL, DEPLOYER, KIRO, build_object
from tests.support.admission import SimulatedRequest, collect_denials

GLASS = {"from": "2026-11-22T12:10:00Z", "by": ALICE, "why": "all reviewers have left"}
VERB = frozenset({(GROUP, "protectedenvironments", "break-glass")})
EDITOR = frozenset(
    {
        (GROUP, "protectedenvironments", verb)
        for verb in ("get", "create", "update", "patch", "delete")
    }
)


def build_default_environment(glass=None, **spec):
    return build_object(
        "default", {"protectFrom": "Agents", **spec, **({"glass": glass} if glass else {})}
    )


def build_break_glass_request(user=ALICE, *, old, new, permissions=VERB):
    operation = "CREATE" if old is None else "UPDATE"
    return SimulatedRequest(
        user,
        operation,
        "protectedenvironments",
        object=new,
        old=old,
        group=GROUP,
        name="default",
        permissions=permissions,
    )


ANNOUNCED = [
    pytest.param(build_default_environment(), build_default_environment(GLASS), id="announced"),
    pytest.param(None, build_default_environment(GLASS), id="in a default that is written anew"),
    pytest.param(
        build_default_environment(GLASS),
        build_default_environment(GLASS | {"from": "2026-11-22T13:10:00Z"}),
        id="moved",
    ),
    pytest.param(
        build_default_environment(GLASS),
        build_default_environment(GLASS | {"why": "another reason"}),
        id="told otherwise",
    ),
    pytest.param(
        build_default_environment(GLASS | {"by": "bob@example.com"}),
        build_default_environment(GLASS),
        id="taken over from another",
    ),
]


@pytest.mark.parametrize(("old", "new"), ANNOUNCED)
def test_announcing_break_glass_requires_a_human_with_the_break_glass_verb(old, new):
    asked = build_break_glass_request(old=old, new=new)
    assert collect_denials(ALL, asked) == []
    [said] = collect_denials(ALL, replace(asked, permissions=EDITOR))
    assert "Only a human with the verb break-glass" in said
    [said] = collect_denials(ALL, replace(asked, user=DEPLOYER))
    assert "Only a human with the verb break-glass" in said
    assert any(
        "Only a human with the verb break-glass" in each
        for each in collect_denials(ALL, replace(asked, user=KIRO))
    )


@pytest.mark.parametrize(
    ("old", "new"),
    [
        pytest.param(build_default_environment(GLASS), build_default_environment(), id="taken out"),
        pytest.param(
            build_default_environment(GLASS),
            build_default_environment(GLASS, ownWork="1h"),
            id="something else changed",
        ),
        pytest.param(
            build_default_environment(), build_default_environment(ownWork="1h"), id="without any"
        ),
        pytest.param(None, build_default_environment(), id="written anew without any"),
    ],
)
def test_update_that_announces_no_break_glass_needs_no_special_verb(old, new):
    for user in (ALICE, DEPLOYER):
        assert (
            collect_denials(
                ALL, build_break_glass_request(user, old=old, new=new, permissions=EDITOR)
            )
            == []
        )
