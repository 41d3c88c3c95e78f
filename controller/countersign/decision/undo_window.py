"""How long Countersign retains what a deletion destroys.

These periods apply to deletions that reviewers have approved, to those that a person has confirmed
with their own key (confirmation.py), and to own work. The webhook allows such a deletion only once
the operator has retained its volumes (docs/reference/decision-rules.md, Retention of deleted data).
"""

from collections.abc import Iterable
from datetime import timedelta
from typing import Final

from countersign.api.data_owners import GITOPS_KINDS
from countersign.api.protected_kinds import KINDS, RUNNING_KINDS, get_affected_namespace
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
        "k8s.mariadb.com": ("databases",),
        "kafka.strimzi.io": ("kafkatopics",),
        "longhorn.io": ("volumes",),
        "management.cattle.io": ("clusters",),
        "objectbucket.io": ("objectbucketclaims",),
        "provisioning.cattle.io": ("clusters",),
        "rabbitmq.com": ("queues", "superstreams"),
    }.items()
    for resource in resources
)
"""Kinds whose controllers may delete data that is not in a PVC that the object owns.

Countersign cannot retain this data.
"""


def get_retention_period(request: ChangeRequest, snapshot: Snapshot) -> timedelta:
    """The longest `keepDeleted` of the change's environments in Enforce mode; zero without any.

    These are the environments that the change request names, and those that now cover its namespace
    and whose `protectFrom` includes the requester.
    """
    name = get_affected_namespace(request.target)
    namespace = snapshot.namespaces.get(name)
    who = identify_requester(request, snapshot)

    def requires_approval(environment: ProtectedEnvironment) -> bool:
        if environment.meta.name in request.environments:
            return True
        covers = namespace is not None and environment.covers_namespace(name, namespace.labels)
        return covers and does_actor_need_approval(environment.protect_from, who)

    enforcing = (
        each
        for each in snapshot.environments.values()
        if each.mode is Mode.ENFORCE and requires_approval(each)
    )
    return max((each.keep_deleted for each in enforcing), default=timedelta())


def get_own_work_period(environments: Iterable[ProtectedEnvironment]) -> timedelta:
    """How long after its creation a volume may count as own work in any of these environments."""
    periods = (_get_own_work_period_of_volumes(each) for each in environments)
    return max(periods, default=timedelta())


def get_own_work_retention(environments: Iterable[ProtectedEnvironment]) -> timedelta:
    """How long a volume stays retained after it stops being own work; zero if it is not retained.

    Own work can be deleted at any moment, so the operator retains the volume as soon as it is
    bound. With `ownWork: 24h` and `keepDeleted: 7d`, the volume is own work for 24 hours after its
    creation, and stays retained for 24 more.

    The result is at most `ownWork`, even if `keepDeleted` is longer, because the disks of preview
    environments cost money. The operator releases a volume earlier if its creator has deleted too
    many (features/undo/volumes/own_work.py).
    """
    periods = (
        min(_get_own_work_period_of_volumes(each), each.keep_deleted) for each in environments
    )
    return max(periods, default=timedelta())


def _get_own_work_period_of_volumes(environment: ProtectedEnvironment) -> timedelta:
    if environment.mode is Mode.ENFORCE and environment.protect is Protect.EVERYTHING:
        return environment.own_work or timedelta()
    return timedelta()


def has_cascading_deletions(request: ChangeRequest) -> bool:
    """Whether controllers may delete other objects with the target that the history must record.

    That is so if the request lists a dependent that is not a PVC, or if `may_own_lasting_objects`.
    """
    return bool(request.dependents.besides_pvcs) or may_own_lasting_objects(request.target.kind)


def may_own_lasting_objects(kind: GroupResource) -> bool:
    """Whether an object of this kind may own objects that restoring it would not bring back.

    The history records such "lasting" objects, even if none of them is protected. Workloads do not
    count: their usual dependents are recreated, except PVCs, which the operator saves in the
    deletion record (features/undo/volumes).
    """
    if kind in RUNNING_KINDS:
        return False
    # A kind has `fixed_losses` if we do not look at what each object owns, as for a PVC or a CRD.
    # Nothing more is recorded then. Reviewers are told that a CRD's objects are permanently lost.
    return kind not in KINDS or KINDS[kind].fixed_losses is None
