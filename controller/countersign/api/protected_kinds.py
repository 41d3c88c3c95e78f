"""The table of the kinds that Countersign protects, and the sets that are derived from it.

To protect another kind, add an entry, and grant the chart's roles permissions on it.
tests/chart/test_rbac.py reports missing permissions.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Final

from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.api.data_owners import DATA_OWNERS
from countersign.api.names import GROUP
from countersign.api.types import UNCOUNTABLE_LOSSES, GroupResource, Losses, Target

NAMESPACES: Final = GroupResource("", "namespaces")
PVCS: Final = GroupResource("", "persistentvolumeclaims")
CRDS: Final = GroupResource("apiextensions.k8s.io", "customresourcedefinitions")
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


@dataclass(frozen=True, slots=True)
class ProtectedKind:
    resource: GroupResource
    display_name: str
    """The human-readable name of the kind."""
    name_in_request: str = ""
    """How the kind appears in the names of change requests. Defaults to the plural.

    Never change it, since webhook replicas find change requests by name.
    """
    namespaced: bool = False
    fixed_losses: Losses | None = UNCOUNTABLE_LOSSES
    """The `Losses` of a deletion, if they are the same for every object of this kind.

    For example, deleting a PVC loses one volume. None if they must be counted for each object.
    """
    namespace_field_path: tuple[str, ...] = ()
    """For a cluster-scoped kind, the path of the field that names the object's namespace.

    That namespace's environments and the `default` environment protect the object.
    """
    runs: bool = False
    """Whether the object holds no data, but runs, exposes or supports workloads, as a Node does.

    Unless it owns data, or an environment lists its kind, it is protected less: not from machines,
    which replace such objects all the time, and not in environments that protect only data. The
    hardened profile protects it from agents even there.
    """


def _define_protected_workload_kind(resource: str, display_name: str) -> ProtectedKind:
    plural, _, group = resource.partition(".")
    return ProtectedKind(
        GroupResource(group, plural), display_name, namespaced=True, fixed_losses=None, runs=True
    )


def _define_cluster_scoped_kind(resource: str, display_name: str) -> ProtectedKind:
    return replace(_define_protected_workload_kind(resource, display_name), namespaced=False)


DELETIONS: Final = (
    ProtectedKind(NAMESPACES, "namespace", name_in_request="namespace", fixed_losses=None),
    ProtectedKind(
        PVCS,
        "claim",
        name_in_request="persistentvolumeclaim",
        namespaced=True,
        fixed_losses=Losses(volumes=1),
    ),
    ProtectedKind(
        GroupResource("", "persistentvolumes"),
        "volume",
        name_in_request="persistentvolume",
        fixed_losses=Losses(volumes=1),
        namespace_field_path=("spec", "claimRef", "namespace"),
    ),
    ProtectedKind(CRDS, "custom resource definition", name_in_request="customresourcedefinition"),
    _define_protected_workload_kind("deployments.apps", "Deployment"),
    _define_protected_workload_kind("statefulsets.apps", "StatefulSet"),
    _define_protected_workload_kind("daemonsets.apps", "DaemonSet"),
    _define_protected_workload_kind("cronjobs.batch", "CronJob"),
    _define_protected_workload_kind("services", "Service"),
    _define_protected_workload_kind("ingresses.networking.k8s.io", "Ingress"),
    _define_protected_workload_kind("gateways.gateway.networking.k8s.io", "Gateway"),
    *(
        _define_protected_workload_kind(f"{each.lower()}s.gateway.networking.k8s.io", each)
        for each in ("HTTPRoute", "GRPCRoute", "TLSRoute", "TCPRoute", "UDPRoute")
    ),
    _define_cluster_scoped_kind("nodes", "Node"),
    _define_cluster_scoped_kind("deviceclasses.resource.k8s.io", "DeviceClass"),
    _define_cluster_scoped_kind("ingressclasses.networking.k8s.io", "IngressClass"),
    _define_cluster_scoped_kind("priorityclasses.scheduling.k8s.io", "PriorityClass"),
    _define_cluster_scoped_kind("runtimeclasses.node.k8s.io", "RuntimeClass"),
    _define_cluster_scoped_kind("storageclasses.storage.k8s.io", "StorageClass"),
    _define_cluster_scoped_kind("volumeattributesclasses.storage.k8s.io", "VolumeAttributesClass"),
)
"""Deleting an object of these kinds can require approval.

So can deleting an owner of data or of workloads, or an object of a kind that an environment lists.
"""

_THIRD_PARTY_KINDS: Final = tuple(
    ProtectedKind(row.resource, row.display_name, namespaced=row.namespaced, fixed_losses=None)
    for row in DATA_OWNERS.values()
)

_CONFIG_KINDS: Final = (
    ProtectedKind(IDENTITIES, "agent identity", name_in_request="agentidentity"),
    ProtectedKind(REVIEWERS, "reviewer", name_in_request="reviewer"),
    ProtectedKind(ENVIRONMENTS, "environment", name_in_request="protectedenvironment"),
)
"""Countersign's configuration. decision/config_changes.py says which changes require approval."""

KINDS: Final[Mapping[GroupResource, ProtectedKind]] = {
    row.resource: row for row in (*DELETIONS, *_THIRD_PARTY_KINDS, *_CONFIG_KINDS)
}
DATA_KINDS: Final = frozenset(
    row.resource for row in (*DELETIONS, *_THIRD_PARTY_KINDS) if not row.runs
)
"""Kinds that hold or own data."""

RUNNING_KINDS: Final = frozenset(row.resource for row in DELETIONS if row.runs and row.namespaced)
"""Workloads, and the Services, Ingresses, Gateways and routes that expose them."""

FOLLOWED_KINDS: Final = frozenset(kind for kind in RUNNING_KINDS if kind.group in BUILT_IN_GROUPS)
"""Kinds whose owners are protected like the objects themselves (cache/workload_owners.py)."""

SHARED_INFRASTRUCTURE_KINDS: Final = frozenset(
    row.resource for row in DELETIONS if row.runs and not row.namespaced
)
"""Nodes and classes such as StorageClass, on which workloads of every environment may depend.

Only agents need approval to delete one, unless it owns data or an environment lists its kind.
"""

CREATOR_TRACKED_KINDS: Final = frozenset(
    kind for kind in DATA_KINDS | RUNNING_KINDS if KINDS[kind].namespaced
)
"""Kinds on which the API server validates the created-by annotation (policies/metadata.py).

It does so only for objects with our agent or person label (decision/own_work.py). It also validates
the annotation on namespaces, and on Secrets if the history omits them. On other kinds, it may be
forged.
"""

SCALABLE_KINDS: Final = (GroupResource("apps", "deployments"), STATEFUL_SETS)
"""Kinds for which scaling to zero needs the same approvals as a deletion."""

CONFIG_KINDS: Final = frozenset(row.resource for row in _CONFIG_KINDS)


def get_affected_namespace(target: Target) -> str:
    """The namespace that the target is, or that it is in; "" for other cluster-scoped objects."""
    if target.kind == NAMESPACES:
        return target.name
    return target.namespace


def get_fixed_losses(target: Target) -> Losses | None:
    """The losses that every deletion of this kind has; None if `must_count_losses`."""
    row = KINDS.get(target.kind)
    return row.fixed_losses if row else None


def must_count_losses(target: Target) -> bool:
    """Whether a deletion's losses depend on the object, as for a namespace or an owner of PVCs."""
    return get_fixed_losses(target) is None


def may_have_operator(kind: GroupResource) -> bool:
    """Whether it is a custom resource, whose operator may delete the PVCs of its workloads.

    Gateways and routes have no such operator.
    """
    return kind.group not in BUILT_IN_GROUPS and kind not in CONFIG_KINDS | RUNNING_KINDS


def may_have_dependents(target: Target) -> bool:
    """Whether the protected objects that the target owns are looked up.

    Built-in kinds without a namespace are left out. A namespace's approval includes its contents.
    For the others, such as a Node, the whole cluster would have to be searched, and agents cannot
    make one the owner of a protected object.
    """
    return all(row.namespaced for row in DELETIONS if row.resource == target.kind)
