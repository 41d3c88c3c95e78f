"""The hardened profile's policies, and helpers that send requests to them through the admission
simulation in tests/support/admission.py.
"""

from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

from countersign.api.types import (
    Meta,
    Profile,
    ProtectedEnvironment,
    ProtectFrom,
    Subject,
    SubjectKind,
)
from countersign.policies.objects import AdmissionObject, ClusterConfig
from tests.support.admission import SimulatedRequest, collect_denials
from tests.support.agent_rules import compile_admission_objects
from tests.support.objects import build_account_subject, build_identity

NOW = datetime(2026, 11, 22, 12, 0, tzinfo=UTC)
SITE = ClusterConfig(
    "uid-of-the-role", "countersign", "", b"PEM", mutating=True, profile=Profile.HARDENED, now=NOW
)
KIRO, ALICE, DEPLOYER = (
    "system:serviceaccount:agents:kiro",
    "alice@example.com",
    "system:serviceaccount:ci:deployer",
)
GARDENER = "system:serviceaccount:kube-system:deployment-controller"
"""A built-in controller. It is unrelated to the Gardener project."""


IDENTITIES = (
    build_identity("kiro"),
    build_identity(
        "robots",
        build_account_subject("robots", "*"),
        Subject(SubjectKind.GROUP, "ai-agents"),
        sponsors=("bob",),
    ),
)


DEFAULT = ProtectedEnvironment(
    Meta("default"), ProtectFrom.AGENTS, exclude=("kube-system",), own_work=timedelta(hours=24)
)
ALL = compile_admission_objects(SITE, IDENTITIES, (DEFAULT,))
STANDARD = compile_admission_objects(
    replace(SITE, profile=Profile.STANDARD), IDENTITIES, (DEFAULT,)
)
OTHERS = (ALICE, DEPLOYER, GARDENER)


def build_object(
    name: str = "x", spec: Mapping[str, Any] | None = None, **more: Any
) -> dict[str, Any]:
    return {
        "metadata": {"name": name},
        **({"spec": dict(spec)} if spec is not None else {}),
        **more,
    }


def build_request(
    operation: str,
    resource: str,
    new: Any = None,
    old: Any = None,
    *,
    user: str = KIRO,
    place: str = "shop",
    **more: Any,
) -> SimulatedRequest:
    """Builds a request, by default kiro's for the object `x`. `place` is the namespace."""
    name = more.pop("name", "x")
    return SimulatedRequest(
        user, operation, resource, object=new, old=old, namespace=place, name=name, **more
    )


def assert_denied(
    asked: SimulatedRequest, *words: str, built: tuple[AdmissionObject, ...] = ALL
) -> None:
    """Asserts that the agent is denied with a message that contains these words, and that everybody
    else is allowed.
    """
    said = collect_denials(built, asked)
    assert said, asked
    assert all(word in " ".join(said) for word in words), said
    assert "ERROR" not in " ".join(said), said
    for user in OTHERS:
        assert collect_denials(built, replace(asked, user=user)) == []


def assert_allowed(request: SimulatedRequest, *, built: tuple[AdmissionObject, ...] = ALL) -> None:
    assert collect_denials(built, request) == []


def build_deployment(replicas: int | None = 3, **pod: Any) -> dict[str, Any]:
    spec: dict[str, Any] = {
        "template": {"spec": {"containers": [{"name": "a", "image": "b"}], **pod}}
    }
    return build_object(spec=spec | ({"replicas": replicas} if replicas is not None else {}))
