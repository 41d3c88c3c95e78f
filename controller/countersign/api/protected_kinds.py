"""The table of guarded kinds. All other code derives from it.

To guard another kind, add a row, and give the chart's roles rights on it. tests/chart/test_rbac.py
names the missing ones.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Final

from countersign.api.data_owners import DATA_OWNERS
from countersign.api.names import GROUP
from countersign.api.types import GroupResource, Losses, Target

NAMESPACES: Final = GroupResource("", "namespaces")
CLAIMS: Final = GroupResource("", "persistentvolumeclaims")
DEFINITIONS: Final = GroupResource("apiextensions.k8s.io", "customresourcedefinitions")
STATEFUL_SETS: Final = GroupResource("apps", "statefulsets")
SECRETS: Final = GroupResource("", "secrets")
SERVICES: Final = GroupResource("", "services")
AUTOSCALERS: Final = (
    GroupResource("autoscaling", "horizontalpodautoscalers"),
    GroupResource("keda.sh", "scaledobjects"),
)
IDENTITIES: Final = GroupResource(GROUP, "agentidentities")
REVIEWERS: Final = GroupResource(GROUP, "reviewers")
ENVIRONMENTS: Final = GroupResource(GROUP, "protectedenvironments")
_NOTHING: Final = Losses()


@dataclass(frozen=True, slots=True)
class GuardedKind:
    resource: GroupResource
    words: str
    """The name of the kind for people."""
    signed: str = ""
    """The kind in the names of change requests; the plural by default.

    Never change it, since replicas find requests by name.
    """
    namespaced: bool = False
    losses: Losses | None = _NOTHING
    """The data that is lost for good with one object. None: count the claims that go with it."""
    namespace_in: tuple[str, ...] = ()
    """For a cluster-scoped kind: the field that names the object's namespace.

    The environments of that namespace hold it, and `default`.
    """
    runs: bool = False
    """Whether the object runs something or makes it reachable, so people can create it again.

    Environments that only protect data do not hold it. Machines never need signatures for it, since
    controllers replace such objects all day. Agents may add owners to new ones, and remove
    finalizers.
    """


def _running(resource: str, words: str) -> GuardedKind:
    plural, _, group = resource.partition(".")
    return GuardedKind(GroupResource(group, plural), words, namespaced=True, losses=None, runs=True)


def _shared(resource: str, words: str) -> GuardedKind:
    return replace(_running(resource, words), namespaced=False)


DELETIONS: Final = (
    GuardedKind(NAMESPACES, "namespace", signed="namespace", losses=None),
    GuardedKind(
        CLAIMS,
        "claim",
        signed="persistentvolumeclaim",
        namespaced=True,
        losses=Losses(volumes=1),
    ),
    GuardedKind(
        GroupResource("", "persistentvolumes"),
        "volume",
        signed="persistentvolume",
        losses=Losses(volumes=1),
        namespace_in=("spec", "claimRef", "namespace"),
    ),
    GuardedKind(DEFINITIONS, "custom resource definition", signed="customresourcedefinition"),
    _running("deployments.apps", "Deployment"),
    _running("statefulsets.apps", "StatefulSet"),
    _running("daemonsets.apps", "DaemonSet"),
    _running("cronjobs.batch", "CronJob"),
    _running("services", "Service"),
    _running("ingresses.networking.k8s.io", "Ingress"),
    _running("gateways.gateway.networking.k8s.io", "Gateway"),
    *(
        _running(f"{each.lower()}s.gateway.networking.k8s.io", each)
        for each in ("HTTPRoute", "GRPCRoute", "TLSRoute", "TCPRoute", "UDPRoute")
    ),
    _shared("nodes", "Node"),
    _shared("deviceclasses.resource.k8s.io", "DeviceClass"),
    _shared("ingressclasses.networking.k8s.io", "IngressClass"),
    _shared("priorityclasses.scheduling.k8s.io", "PriorityClass"),
    _shared("runtimeclasses.node.k8s.io", "RuntimeClass"),
    _shared("storageclasses.storage.k8s.io", "StorageClass"),
    _shared("volumeattributesclasses.storage.k8s.io", "VolumeAttributesClass"),
)
"""Deletions of these kinds are guarded. Environments list more."""

_OF_OTHERS: Final = tuple(
    GuardedKind(row.resource, row.words, namespaced=row.namespaced, losses=None)
    for row in DATA_OWNERS.values()
)

_OURS: Final = (
    GuardedKind(IDENTITIES, "agent identity", signed="agentidentity"),
    GuardedKind(REVIEWERS, "reviewer", signed="reviewer"),
    GuardedKind(ENVIRONMENTS, "environment", signed="protectedenvironment"),
)
"""Our settings. Changes that remove protection are guarded (decision/config_changes.py)."""

KINDS: Final[Mapping[GroupResource, GuardedKind]] = {
    row.resource: row for row in (*DELETIONS, *_OF_OTHERS, *_OURS)
}
BUILT_IN: Final = frozenset(row.resource for row in (*DELETIONS, *_OF_OTHERS) if not row.runs)
"""Kinds that hold or own data."""

RUNNING: Final = frozenset(row.resource for row in DELETIONS if row.runs and row.namespaced)
SHARED: Final = frozenset(row.resource for row in DELETIONS if row.runs and not row.namespaced)
"""Nodes and classes: workloads of every environment may depend on them.

Only agents need signatures to delete them.
"""

NOTED: Final = frozenset(kind for kind in BUILT_IN | RUNNING if KINDS[kind].namespaced)
"""Kinds on which the API server checks the note about the creator (policies/makers.py).

On other kinds, anybody may write this note.
"""

SCALED: Final = (GroupResource("apps", "deployments"), STATEFUL_SETS)
"""Kinds for which scaling to zero needs the same signatures as a deletion."""

SETTINGS: Final = frozenset(row.resource for row in _OURS)


def fixed_losses(target: Target) -> Losses | None:
    """The losses of a deletion that are known without counting; None when they must be counted."""
    row = KINDS.get(target.kind)
    return row.losses if row else None
