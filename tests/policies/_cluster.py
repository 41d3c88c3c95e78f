"""Shared data for the policy tests: a cluster with three environments and three agents, and the
admission objects compiled for it.
"""

from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

from countersign.api.names import LABEL_AGENT
from countersign.api.types import (
    AgentIdentity,
    GroupResource,
    Meta,
    ProtectedEnvironment,
    ProtectFrom,
    Selector,
    SelectorRequirement,
    Subject,
    SubjectKind,
)
from countersign.policies.objects import AdmissionObject, ClusterConfig
from tests.support.admission import SimulatedRequest
from tests.support.agent_rules import compile_admission_objects
from tests.support.objects import build_account_subject, build_identity

SITE = ClusterConfig(
    "uid-of-the-role",
    "countersign",
    "https://127.0.0.1:9443/validate",
    b"PEM",
    mutating=True,
    owners=("capsule.clastix.io/v1beta2/Tenant",),
    new_namespace_owners=("capsule.clastix.io/v1beta2/Tenant", "kubeflow.org/v1/Profile"),
)


KIRO, ROGUE = "system:serviceaccount:agents:kiro", "system:serviceaccount:agents:rogue"
OPERATOR, WEBHOOK = (
    "system:serviceaccount:countersign:countersign-operator",
    "system:serviceaccount:countersign:countersign-webhook",
)
COLLECTOR = "system:serviceaccount:kube-system:generic-garbage-collector"
NAMESPACE_CONTROLLER = "system:serviceaccount:kube-system:namespace-controller"
ALICE, ADMIN, DEPLOYER = (
    "alice@example.com",
    "kubernetes-admin",
    "system:serviceaccount:ci:deployer",
)
RBAC, CRDS, POLICIES = (
    "rbac.authorization.k8s.io",
    "apiextensions.k8s.io",
    "admissionregistration.k8s.io",
)


IDENTITIES = (
    build_identity("kiro"),
    build_identity(
        "rogue",
        build_account_subject("agents", "rogue"),
        Subject(SubjectKind.GROUP, "ai-agents"),
        sponsors=("alice", "bob"),
    ),
    build_identity(
        "laptop",
        Subject(SubjectKind.USER, "alice@*", groups=("assisted",)),
        sponsors=(),
        sponsor_from_username=True,
    ),
)


DEFAULT = ProtectedEnvironment(Meta("default"), ProtectFrom.AGENTS, exclude=("kube-system",))


PAYMENTS = ProtectedEnvironment(
    Meta("payments"),
    ProtectFrom.PEOPLE,
    Selector({"team": "payments"}, (SelectorRequirement("tier", "In", ("prod",)),)),
    exclude=("payments-scratch",),
    resources=(GroupResource("argoproj.io", "rollouts"),),
)


GOLD = ProtectedEnvironment(Meta("gold"), ProtectFrom.EVERYONE, Selector({"tier": "gold"}))
ALL = compile_admission_objects(SITE, IDENTITIES, (DEFAULT, PAYMENTS, GOLD))
AGENTS_ONLY = compile_admission_objects(SITE, IDENTITIES, (DEFAULT,))
"""The admission objects of a cluster whose only environment protects from agents, not people."""
AGENT_LABELS = {LABEL_AGENT: "kiro"}
"""The label that our mutating policy has already added to an agent's object when validation begins.
"""
PROD = {"team": "payments", "tier": "prod"}


def find_webhook_configuration(built: tuple[AdmissionObject, ...] = ALL) -> AdmissionObject:
    return next(guard for guard in built if guard.kind == "ValidatingWebhookConfiguration")


def build_object(
    name: str = "x", spec: Mapping[str, Any] | None = None, **metadata: Any
) -> dict[str, Any]:
    return {
        "metadata": {"name": name, **metadata},
        **({"spec": dict(spec)} if spec is not None else {}),
    }


def build_namespace(
    name: str = "payments", labels: Mapping[str, str] | None = None, **metadata: Any
) -> dict[str, Any]:
    return build_object(
        name, **({"labels": dict(labels)} if labels is not None else {}), **metadata
    )


def build_delete_request(
    user: str, resource: str, old: Mapping[str, Any], **more: Any
) -> SimulatedRequest:
    return SimulatedRequest(user, "DELETE", resource, old=old, **more)


def _choose_protect_from(index: int) -> ProtectFrom:
    if index == 1:
        return ProtectFrom.PEOPLE
    return ProtectFrom.AGENTS if index % 2 else ProtectFrom.EVERYONE


MANY_ENVIRONMENTS = tuple(
    ProtectedEnvironment(
        Meta(f"e{index}"),
        _choose_protect_from(index),
        Selector({"team": f"t{index}"}),
        exclude=tuple(f"excluded-{number:03}" for number in range(20)),
    )
    for index in range(200)
)


def build_many_agents(count: int, length: int = 10) -> list[AgentIdentity]:
    """Returns agents whose ServiceAccounts are in the namespace `ns` and have names of this length."""
    start = datetime(2026, 1, 1, tzinfo=UTC)
    return [
        AgentIdentity(
            Meta(f"a{index:06}", created=start + timedelta(seconds=index)),
            (build_account_subject("ns", f"{index:0{length}}"),),
            ("s",),
        )
        for index in range(count)
    ]
