"""What a deletion loses permanently, and what can be restored.

Only the operator knows what it retains and records. What its status does not promise is lost.
"""

from datetime import datetime
from typing import Final, NamedTuple

from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.api.outcomes import Outcome
from countersign.api.quantity import parse_quantity_bytes
from countersign.api.retention import Retention
from countersign.api.status_types import LossKind
from countersign.kube.durations import parse_duration
from countersign.kube.times import format_day
from countersign.kube.words import format_count
from countersign.presentation.request_view import RequestView, TargetView
from countersign.presentation.titles import format_kind

_PREDICTABLE_GROUPS: Final = frozenset(
    {"", "apps", "batch", "networking.k8s.io", "rbac.authorization.k8s.io", "policy", "autoscaling"}
)
"""The API groups for which we know what a deletion cascades to.

Other kinds have controllers that may delete anything, also outside the cluster.
"""
_ALL_OBJECTS: Final = "every object in the namespace"
_DISPLAYED: Final = {
    "every object in it": _ALL_OBJECTS,
    "every object in it, with Secrets": f"{_ALL_OBJECTS}, including Secrets",
    "all that Countersign keeps under this name. Nobody can undo it then": (
        "the data that Countersign has retained under this name"
    ),
}
"""Phrases that stored requests have in `status.retention`, and how they are displayed."""
_UNITS: Final = ("bytes", "KiB", "MiB", "GiB", "TiB")


class Recoverability(NamedTuple):
    is_known: bool = True
    """False until the operator has counted what the deletion destroys."""
    data: str = ""
    """Such as "500 GiB on 1 volume"."""
    size: str = ""
    is_data_restorable: bool = False
    are_disks_retained: bool = False
    """Whether the reclaim policy of every volume is Retain."""
    are_objects_restorable: bool = False
    is_manifest_only: bool = False
    """Whether the target is a custom resource that returns without what it stood for."""
    deadline: str = ""
    """Such as "until 29 December"; "" if nothing can be restored."""
    lost: tuple[str, ...] = ()
    """What is permanently lost besides the volumes."""
    ended: str = ""
    """What became of the retained data, as a sentence."""

    @property
    def is_data_lost(self) -> bool:
        return bool(self.data) and not self.is_data_restorable

    @property
    def is_irreversible(self) -> bool:
        return not self.is_known or self.is_data_lost or bool(self.lost)


def assess_recoverability(change_request: RequestView, now: datetime) -> Recoverability | None:
    """Returns None if the request deletes nothing, or has ended without a deletion."""
    retention = change_request.retention
    target = change_request.target
    is_abandoned = change_request.outcome in (Outcome.REJECTED, Outcome.EXPIRED)
    # Kubernetes has no subresource `erase`. It is our own name for deleting or emptying a Secret
    # that the history does not record (agent_rules/secrets.py).
    if (target.resource, target.subresource) == ("secrets", "erase"):
        return None if is_abandoned else Recoverability(lost=("the values of this Secret",))
    if not change_request.is_deletion:
        return None
    if is_abandoned and retention == Retention():
        return None
    if not change_request.is_counted:
        balancers = change_request.load_balancers
        return Recoverability(
            is_known=False,
            data=format_volume_size_and_count(change_request),
            lost=(format_count(balancers, "load balancer"),) if balancers else (),
        )
    if retention.is_restored:
        return Recoverability(ended=retention.restored_or_released_text)
    return _assess_counted_deletion(change_request, now)


def _assess_counted_deletion(change_request: RequestView, now: datetime) -> Recoverability:
    """Assesses a deletion whose losses the operator has counted, and that was not undone."""
    retention = change_request.retention
    losses = change_request.losses
    is_anything_restorable = bool(retention.restorable_items)
    disks = [loss for loss in losses.items if loss.kind is not LossKind.LOAD_BALANCER]
    # A PersistentVolumeClaim that is not bound has no data, and is restored like any object.
    has_data = (
        retention.volume_count or not is_anything_restorable or any(disk.size for disk in disks)
    )
    # The reclaim policy is known only for the disks that the status lists.
    are_all_disks_listed = bool(disks) and not losses.more_claims
    deadline = ""
    if is_anything_restorable:
        deadline = format_undo_deadline(retention, change_request.outcome, now)
    return Recoverability(
        data=format_volume_size_and_count(change_request) if has_data else "",
        size=_format_total_size(change_request),
        is_data_restorable=is_anything_restorable and bool(retention.volume_count_and_size),
        are_disks_retained=are_all_disks_listed and all(disk.is_disk_retained for disk in disks),
        are_objects_restorable=is_anything_restorable and bool(retention.objects),
        is_manifest_only=is_custom_resource(change_request.target) and bool(retention.lost),
        deadline=deadline,
        lost=_list_permanently_lost_resources(change_request),
        ended=retention.restored_or_released_text,
    )


def is_custom_resource(target: TargetView) -> bool:
    return target.group not in BUILT_IN_GROUPS


def are_secrets_restorable(request: RequestView) -> bool:
    """Whether the operator promises to record the Secrets of a deleted namespace."""
    retention = request.retention
    is_promised = any("with Secrets" in each for each in retention.restorable_items)
    return is_promised and not any("Secrets" in each for each in retention.lost)


def format_volume_size_and_count(change_request: RequestView) -> str:
    """Describes the target's data, as in "500 GiB on 1 volume". Returns "" if it has no volume."""
    count = change_request.retention.volume_count or _count_bound_pvcs(change_request)
    size = _format_total_size(change_request)
    volumes = format_count(count, "volume") if count else ""
    data = f"{size} on {volumes}" if size and volumes else volumes
    may_survive = any(loss.may_survive for loss in change_request.losses.items)
    if may_survive and change_request.retention.volume_count:
        return f"Up to {data}"
    return data


def _count_bound_pvcs(change_request: RequestView) -> int:
    """Returns the signed number of volumes, unless that includes PVCs without a volume.

    Those have no size. The status lists the largest first, so all bound ones come before them.
    """
    pvcs = [
        loss
        for loss in change_request.losses.items
        if loss.kind is LossKind.CLAIM and not loss.may_survive
    ]
    bound = [pvc for pvc in pvcs if pvc.size]
    return len(bound) if len(bound) < len(pvcs) else change_request.volumes


def _format_total_size(change_request: RequestView) -> str:
    total = sum(parse_quantity_bytes(each.size) for each in change_request.losses.items)
    bound = "At least " if change_request.losses.more_claims else ""
    return change_request.retention.volume_size or (f"{bound}{format_size(total)}" if total else "")


def format_size(size: float) -> str:
    power = next((power for power in (4, 3, 2, 1) if size >= 1024**power), 0)
    return f"{size / 1024**power:.4g} {_UNITS[power]}"


def format_undo_deadline(retention: Retention, outcome: str, now: datetime) -> str:
    """How long the deletion can be undone; "" if it cannot.

    For a pending request, the date assumes that the deletion happens now. A later deletion is
    retained until a later date. A retention of less than a day is shown as a duration, since a
    date would promise the whole day.
    """
    if retention.until:
        return f"until {format_day(retention.until)}"
    if not retention.span:
        return ""
    span = parse_duration(retention.span)
    if outcome != Outcome.PENDING or not span.days:
        return f"for {retention.span} after the deletion"
    return f"until {format_day(now + span)}"


def _list_permanently_lost_resources(change_request: RequestView) -> tuple[str, ...]:
    retention, target = change_request.retention, change_request.target
    # the volumes are described separately, so leave them out of this list
    volumes = (retention.volume_count_and_size, f"volume {target.name}")
    manifest = f"the {format_kind(target)} manifest"
    displayed = {**_DISPLAYED, "the object": manifest}
    lost = [displayed.get(each, each) for each in retention.lost if each not in volumes]
    if not retention.restorable_items and not retention.lost and change_request.load_balancers:
        lost.append(format_count(change_request.load_balancers, "load balancer"))
    if retention.covers_all_objects:
        pass
    elif not retention.restorable_items:
        lost.append(_ALL_OBJECTS if target.is_namespace else manifest)
    elif target.is_namespace:
        # Without the history, the operator saved only the namespace's workloads.
        lost += ["all Secrets", "any ServiceAccounts, policies, Jobs and custom resources"]
    is_known = _are_cascading_deletions_known(target) or spares_deployed_objects(change_request)
    if not retention.lost and not is_known:
        lost.append("anything unrecorded that goes with it, such as cloud resources")
    return tuple(dict.fromkeys(lost))


def spares_deployed_objects(change_request: RequestView) -> bool:
    """Returns whether the target is an Argo CD Application without a finalizer.

    For any other Application, the operator lists what it has deployed as lost.
    """
    target = change_request.target
    retention = change_request.retention
    is_application = (target.group, target.resource) == ("argoproj.io", "applications")
    return is_application and bool(retention.restorable_items) and not retention.lost


def _are_cascading_deletions_known(target: TargetView) -> bool:
    if target.group == "gateway.networking.k8s.io":
        return target.resource.endswith("routes")
    return target.group in _PREDICTABLE_GROUPS and target.resource != "nodes"
