"""How long Countersign keeps the data of a signed deletion (docs/rules.md, What is kept).

The operator keeps it, and the webhook waits for the operator.
"""

from collections.abc import Iterable
from datetime import timedelta
from typing import Final

from countersign.api.data_owners import DEPLOYERS
from countersign.api.protected_kinds import KINDS, NAMESPACES, RUNNING
from countersign.api.types import (
    ChangeRequest,
    GroupResource,
    Mode,
    Protect,
    ProtectedEnvironment,
)
from countersign.decision.coverage import protects_from
from countersign.decision.open_requests import asker
from countersign.decision.snapshot import Snapshot

UNKEPT: Final = DEPLOYERS | frozenset(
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
"""Kinds whose controllers delete data that is in no volume claim that they own.

Countersign cannot keep this data.
"""


def kept_for(request: ChangeRequest, snapshot: Snapshot) -> timedelta:
    """The longest `keepDeleted` of the environments that hold the change; zero if they keep
    nothing.
    """
    name = request.target.name if request.target.kind == NAMESPACES else request.target.namespace
    namespace, who = snapshot.namespaces.get(name), asker(request, snapshot)

    def holds(environment: ProtectedEnvironment) -> bool:
        if environment.meta.name in request.environments:
            return True
        covers = namespace is not None and environment.covers(name, namespace.labels)
        return covers and protects_from(environment.protect_from, who)

    holding = (
        each for each in snapshot.environments.values() if each.mode is Mode.ENFORCE and holds(each)
    )
    return max((each.keep_deleted for each in holding), default=timedelta())


def own_work_times(environments: Iterable[ProtectedEnvironment]) -> tuple[timedelta, timedelta]:
    """For how long a volume may be own work, and for how long it is kept after that.

    The second is shorter than `keepDeleted`: previews cost disks.
    """
    times = [
        (each.own_work, min(each.own_work, each.keep_deleted))
        for each in environments
        if each.own_work and each.mode is Mode.ENFORCE and each.protect is Protect.EVERYTHING
    ]
    return max((free for free, _ in times), default=timedelta()), max(
        (kept for _, kept in times), default=timedelta()
    )


def takes_others_along(kind: GroupResource) -> bool:
    """Whether the history must follow what controllers delete after an object.

    What workloads own is made again, except claims, which records have.
    """
    return kind not in RUNNING and (kind not in KINDS or KINDS[kind].losses is None)
