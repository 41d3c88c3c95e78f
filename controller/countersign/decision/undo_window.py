"""How long Countersign retains the data of an approved deletion (docs/rules.md, What is kept).

The operator retains the data, and the webhook allows the deletion only after that.
"""

from collections.abc import Iterable
from datetime import timedelta
from typing import Final

from countersign.api.data_owners import GITOPS_KINDS
from countersign.api.protected_kinds import KINDS, NAMESPACES, RUNNING_KINDS
from countersign.api.types import (
    ChangeRequest,
    GroupResource,
    Mode,
    Protect,
    ProtectedEnvironment,
)
from countersign.decision.coverage import does_actor_need_approval
from countersign.decision.open_requests import identify_requester
from countersign.decision.snapshot import Snapshot

UNRETAINABLE_KINDS: Final = GITOPS_KINDS | frozenset(
    GroupResource(group, resource)
    for group, resources in {
        "ceph.rook.io": ("cephblockpools", "cephclusters", "cephfilesystems", "cephobjectstores"),
        "cluster.x-k8s.io": ("clusters",),
        "kafka.strimzi.io": ("kafkatopics",),
        "longhorn.io": ("volumes",),
        "management.cattle.io": ("clusters",),
        "objectbucket.io": ("objectbucketclaims",),
        "provisioning.cattle.io": ("clusters",),
        "rabbitmq.com": ("queues",),
    }.items()
    for resource in resources
)
"""Kinds whose controllers delete data that is not in a PVC that they own.

Countersign cannot retain this data.
"""


def get_retention_period(request: ChangeRequest, cluster_state: Snapshot) -> timedelta:
    """The longest `keepDeleted` of the environments that require approval for the change; zero if
    they retain nothing.
    """
    name = request.target.name if request.target.kind == NAMESPACES else request.target.namespace
    namespace, who = cluster_state.namespaces.get(name), identify_requester(request, cluster_state)

    def requires_approval(environment: ProtectedEnvironment) -> bool:
        if environment.meta.name in request.environments:
            return True
        covers = namespace is not None and environment.covers_namespace(name, namespace.labels)
        return covers and does_actor_need_approval(environment.protect_from, who)

    holding = (
        each
        for each in cluster_state.environments.values()
        if each.mode is Mode.ENFORCE and requires_approval(each)
    )
    return max((each.keep_deleted for each in holding), default=timedelta())


def get_creator_grace_and_retention_periods(
    environments: Iterable[ProtectedEnvironment],
) -> tuple[timedelta, timedelta]:
    """How long a volume may count as own work, and how long it is retained after that.

    The second period is shorter than `keepDeleted`, because the disks of preview environments cost
    money.
    """
    times = [
        (each.own_work, min(each.own_work, each.keep_deleted))
        for each in environments
        if each.own_work and each.mode is Mode.ENFORCE and each.protect is Protect.EVERYTHING
    ]
    return max((free for free, _ in times), default=timedelta()), max(
        (retention for _, retention in times), default=timedelta()
    )


def has_cascading_deletions(kind: GroupResource) -> bool:
    """Whether the history must also record what controllers delete after an object of this kind.

    That is unnecessary for workloads: their dependents are recreated, except PVCs, which the
    deletion record contains.
    """
    return kind not in RUNNING_KINDS and (kind not in KINDS or KINDS[kind].losses is None)
