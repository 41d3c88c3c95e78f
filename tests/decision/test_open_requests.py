"""Tests for whether an open change request still needs approval. In doubt, it does."""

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
from countersign.decision.open_requests import explain_why_approval_is_no_longer_needed
from tests.support.objects import (
    KIRO,
    NOW,
    build_change_request,
    build_environment,
    build_identity,
    build_namespace,
    build_snapshot,
)

GOLD = Selector({"tier": "gold"})
ERIN = Requester("erin@example.com", "erin@example.com")
BY_GROUP = build_identity("kiro", Subject(SubjectKind.GROUP, "via-agent"))
DEPLOYER = Subject(SubjectKind.USER, "erin@example.com")
LOCKED = Lockdown("3f9a1c2e", NOW, "countersign", "It was deleted.")


def build_reviewer_target(name):
    return Target(GROUP, "v1alpha1", "reviewers", name)


CLAIM = Target("", "v1", "persistentvolumeclaims", "ledger", "payments", "some-uid")
VOLUME = Target("", "v1", "persistentvolumes", "pv", uid="some-uid")
RECORD = Target("", "v1", "configmaps", "delete-namespace-shop", "countersign", "some-uid")
DEFAULT = Target(GROUP, "v1", "protectedenvironments", "default", uid="some-uid")
NEW = {"operation": "CREATE", "change": Change(new=f"sha256:{'1' * 64}")}


@pytest.mark.parametrize(
    ("request_fields", "cluster"),
    [
        pytest.param({}, [build_namespace("payments")], id="an agent's deletion"),
        pytest.param(
            {"target": VOLUME},
            [build_environment(selector=GOLD)],
            id="a volume may be in any environment",
        ),
        pytest.param(
            {"requester": Requester("dave", "dave", ("kiro",))},
            [BY_GROUP],
            id="only a group tells the agent",
        ),
        pytest.param(
            {"requester": ERIN, "target": build_reviewer_target("erin"), **NEW},
            [],
            id="registering a reviewer",
        ),
        pytest.param(
            {"requester": ERIN, "target": DEFAULT},
            [build_environment(lockdown=LOCKED)],
            id="lifting a lockdown",
        ),
        pytest.param(
            {"requester": ERIN, "target": RECORD, "environments": ("gold",)},
            [
                build_namespace("countersign"),
                build_environment(),
                build_environment("gold", selector=GOLD, protect_from=ProtectFrom.PEOPLE),
            ],
            id="discarding the retained data of another namespace",
        ),
    ],
)
def test_pending_change_request_is_reported_as_still_needing_approval(request_fields, cluster):
    assert (
        explain_why_approval_is_no_longer_needed(
            build_change_request(**request_fields), build_snapshot(*cluster)
        )
        == ""
    )


@pytest.mark.parametrize(
    ("request_fields", "cluster", "why"),
    [
        pytest.param(
            {},
            [build_environment(selector=GOLD), build_namespace("payments")],
            f"this change for {KIRO}",
            id="the namespace has left",
        ),
        pytest.param(
            {},
            [build_identity("other"), build_namespace("payments")],
            f"this change for {KIRO}",
            id="no agent any more",
        ),
        pytest.param(
            {},
            [build_environment(mode=Mode.AUDIT), build_namespace("payments")],
            f"this change for {KIRO}",
            id="only audited",
        ),
        pytest.param(
            {"requester": ERIN},
            [build_namespace("payments")],
            "this change for erin",
            id="people are free",
        ),
        pytest.param(
            {"requester": ERIN},
            [
                build_environment(protect_from=ProtectFrom.PEOPLE, exceptions=(DEPLOYER,)),
                build_namespace("payments"),
            ],
            "this change for erin",
            id="excepted by now",
        ),
        pytest.param(
            {"target": CLAIM}, [], "the namespace payments was deleted", id="its namespace is gone"
        ),
        pytest.param(
            {"requester": ERIN, "target": build_reviewer_target("bob"), **NEW},
            [],
            "bob exists now",
            id="registered another way",
        ),
    ],
)
def test_change_request_that_no_longer_needs_approval_gets_an_explanation(
    request_fields, cluster, why
):
    assert why in explain_why_approval_is_no_longer_needed(
        build_change_request(**request_fields), build_snapshot(*cluster)
    )
