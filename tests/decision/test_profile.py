"""From whom an environment holds back what runs: by what it protects, and by the profile."""

import pytest

from countersign.api.types import Change, Losses, Profile, Protect, ProtectFrom, Target
from countersign.decision.classify import Deletion
from countersign.decision.decide import holding
from countersign.decision.identify import Agent, Human, Machine
from tests.support.objects import KIRO, environment, namespace, snapshot, user

AGENT, ALICE = Agent(KIRO, ("kiro",), ("alice",), KIRO), Human("alice@example.com", "")
DEPLOYER = Machine("system:serviceaccount:ci:deployer", builtin=False)
HOME = namespace("payments")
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
def test_whom_it_is_held_back_from(protect, profile, held):
    world = snapshot(environment(protect_from=ProtectFrom.EVERYONE, protect=protect), HOME)
    assert [
        who
        for who in (AGENT, ALICE, DEPLOYER)
        if holding(SET, who, user(KIRO), world, profile).environments
    ] == held


@pytest.mark.parametrize("volumes", [1, None])
def test_what_takes_claims_along_is_held_from_all_of_them(volumes):
    world = snapshot(environment(protect_from=ProtectFrom.EVERYONE, protect=Protect.DATA), HOME)
    for who in (AGENT, ALICE, DEPLOYER):
        assert holding(SET, who, user(KIRO), world, losses=Losses(volumes)).environments
