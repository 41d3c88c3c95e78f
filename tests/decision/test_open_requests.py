"""Whether anybody still has to sign. In doubt, somebody has to."""

import pytest

from countersign.api.names import GROUP
from countersign.api.types import (
    Change,
    Lockdown,
    Mode,
    ProtectFrom,
    Requester,
    Selector,
    Subject,
    SubjectKind,
    Target,
)
from countersign.decision.open_requests import why_not_needed
from tests.support.objects import (
    KIRO,
    NOW,
    change_request,
    environment,
    identity,
    namespace,
    snapshot,
)

GOLD = Selector({"tier": "gold"})
ERIN = Requester("erin@example.com", "erin@example.com")
BY_GROUP = identity("kiro", Subject(SubjectKind.GROUP, "via-agent"))
DEPLOYER = Subject(SubjectKind.USER, "erin@example.com")
LOCKED = Lockdown("3f9a1c2e", NOW, "countersign", "It was deleted.")


def registering(name):
    return Target(GROUP, "v1alpha1", "reviewers", name)


CLAIM = Target("", "v1", "persistentvolumeclaims", "ledger", "payments", "some-uid")
VOLUME = Target("", "v1", "persistentvolumes", "pv", uid="some-uid")
DEFAULT = Target(GROUP, "v1", "protectedenvironments", "default", uid="some-uid")
NEW = {"operation": "CREATE", "change": Change(new=f"sha256:{'1' * 64}")}


@pytest.mark.parametrize(
    ("request_fields", "cluster"),
    [
        pytest.param({}, [namespace("payments")], id="an agent's deletion"),
        pytest.param(
            {"target": VOLUME},
            [environment(selector=GOLD)],
            id="a volume may be in any environment",
        ),
        pytest.param(
            {"requester": Requester("dave", "dave", ("kiro",))},
            [BY_GROUP],
            id="only a group tells the agent",
        ),
        pytest.param(
            {"requester": ERIN, "target": registering("erin"), **NEW},
            [],
            id="registering a reviewer",
        ),
        pytest.param(
            {"requester": ERIN, "target": DEFAULT},
            [environment(lockdown=LOCKED)],
            id="lifting a lockdown",
        ),
    ],
)
def test_somebody_has_to_sign(request_fields, cluster):
    assert why_not_needed(change_request(**request_fields), snapshot(*cluster)) == ""


@pytest.mark.parametrize(
    ("request_fields", "cluster", "why"),
    [
        pytest.param(
            {},
            [environment(selector=GOLD), namespace("payments")],
            f"this change for {KIRO}",
            id="the namespace has left",
        ),
        pytest.param(
            {},
            [identity("other"), namespace("payments")],
            f"this change for {KIRO}",
            id="no agent any more",
        ),
        pytest.param(
            {},
            [environment(mode=Mode.AUDIT), namespace("payments")],
            f"this change for {KIRO}",
            id="only audited",
        ),
        pytest.param(
            {"requester": ERIN},
            [namespace("payments")],
            "this change for erin",
            id="people are free",
        ),
        pytest.param(
            {"requester": ERIN},
            [
                environment(protect_from=ProtectFrom.PEOPLE, exceptions=(DEPLOYER,)),
                namespace("payments"),
            ],
            "this change for erin",
            id="excepted by now",
        ),
        pytest.param(
            {"target": CLAIM}, [], "the namespace payments was deleted", id="its namespace is gone"
        ),
        pytest.param(
            {"requester": ERIN, "target": registering("bob"), **NEW},
            [],
            "bob exists now",
            id="registered another way",
        ),
    ],
)
def test_nobody_has_to_sign(request_fields, cluster, why):
    assert why in why_not_needed(change_request(**request_fields), snapshot(*cluster))
