"""Tests for which requesters need approval to delete a workload, depending on the environment's
`protect` and on the profile.
"""

import pytest

from countersign.api.types import Change, Losses, Profile, Protect, ProtectFrom, Target
from countersign.decision.classify import Deletion
from countersign.decision.decide import find_environments_requiring_approval
from countersign.decision.identify import Agent, Human, Machine
from tests.support.objects import (
    KIRO,
    build_environment,
    build_namespace,
    build_snapshot,
    build_user_info,
)

AGENT, ALICE = Agent(KIRO, ("kiro",), ("alice",), KIRO), Human("alice@example.com", "")
DEPLOYER = Machine("system:serviceaccount:ci:deployer", builtin=False)
HOME = build_namespace("payments")
SET = Deletion(
    Target("apps", "v1", "statefulsets", "db", "payments", "set-1"),
    Change(old="sha256:s"),
    {},
    {},
    "payments",
)


@pytest.mark.parametrize(
    ("protect", "profile", "held"),
    [
        (Protect.EVERYTHING, Profile.STANDARD, [AGENT, ALICE]),
        (Protect.EVERYTHING, Profile.HARDENED, [AGENT, ALICE]),
        (Protect.DATA, Profile.STANDARD, []),
        (Protect.DATA, Profile.HARDENED, [AGENT]),
    ],
)
def test_protect_field_and_security_profile_decide_who_needs_approval_to_delete_a_workload(
    protect, profile, held
):
    world = build_snapshot(
        build_environment(protect_from=ProtectFrom.EVERYONE, protect=protect), HOME
    )
    assert [
        who
        for who in (AGENT, ALICE, DEPLOYER)
        if find_environments_requiring_approval(
            SET, who, build_user_info(KIRO), world, profile
        ).environments
    ] == held


@pytest.mark.parametrize("volumes", [1, None])
def test_workload_deletion_that_also_deletes_pvcs_needs_approval_whoever_requests_it(volumes):
    world = build_snapshot(
        build_environment(protect_from=ProtectFrom.EVERYONE, protect=Protect.DATA), HOME
    )
    for who in (AGENT, ALICE, DEPLOYER):
        assert find_environments_requiring_approval(
            SET, who, build_user_info(KIRO), world, losses=Losses(volumes)
        ).environments
