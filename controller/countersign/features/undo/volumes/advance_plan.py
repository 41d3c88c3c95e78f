"""The rules of `retainVolumes: Always`, as pure functions.

The rules decide which volumes are retained in advance, and what their annotation must say
(docs/reference/retained-volumes.md).

A volume is in one of three states. Only the last two have a deadline:

- bound, and an environment asks to retain it;
- `ended`: still bound, but no environment asks for it any more;
- `released`: its PVC is gone.

No change to an environment makes a deadline earlier, because the commit that deletes a namespace
may also change or delete its environment.
"""

from collections.abc import Iterable
from datetime import datetime, timedelta

from countersign.api.advance_retention import AdvanceRetention
from countersign.api.retained_volumes import Volume
from countersign.api.types import ProtectedEnvironment
from countersign.features.undo.volumes.copies import Copy


def select_retaining_environments(
    environments: Iterable[ProtectedEnvironment], volume: Volume
) -> list[ProtectedEnvironment]:
    """Returns those environments of the volume's namespace that retain the volume in advance."""
    storage_class = volume.storage_class
    if volume.advance:
        storage_class = volume.advance.storage_class
    return [
        each
        for each in environments
        if each.retains_in_advance and storage_class not in each.excluded_storage_classes
    ]


def plan_bound_volume(
    volume: Volume,
    period: timedelta,
    namespace: Copy | None,
    claim: Copy | None,
    now: datetime,
    *,
    needs_retain: bool,
) -> AdvanceRetention | None:
    """The annotation that a bound volume must have; None if it is not retained in advance.

    `period` is the longest `keepDeleted` of the environments that retain the volume, or zero.
    `namespace` and `claim` are None if the cache lacks them. Without `needs_retain`, the volume
    has its own reclaim policy.
    """
    retention = volume.advance
    if retention is None:
        if not period or claim is None:
            return None
        retention = _begin_retention(volume, period)
    if not volume.has_inherited_retain:
        set_on = volume.uid if needs_retain else ""
        retention = retention._replace(policy=volume.original_policy, set_on=set_on)
    retention = _follow_claim(retention, volume)._replace(released=None)
    retention = with_copies(retention, namespace, claim)
    if not period:
        return retention._replace(ended=retention.ended or now)
    if period < retention.period:
        promised = (retention.ended or now) + retention.period
        retention = retention._replace(not_before=max(promised, retention.not_before or promised))
    return retention._replace(period=period, ended=None)


def plan_released_volume(
    volume: Volume, retention: AdvanceRetention, period: timedelta, now: datetime
) -> AdvanceRetention:
    """Returns the annotation of a retained volume whose PVC is gone.

    The retention period begins with the first call for that PVC.
    """
    is_same_claim = volume.claim_uid in ("", retention.uid)
    if retention.released and is_same_claim:
        return retention
    if not is_same_claim:
        retention = _follow_claim(retention, volume)
    retention = retention._replace(policy=volume.original_policy, set_on=volume.uid)
    return retention._replace(released=now, period=max(period, retention.period))


def with_copies(
    retention: AdvanceRetention, namespace: Copy | None, claim: Copy | None
) -> AdvanceRetention:
    if namespace:
        retention = retention._replace(
            namespace_uid=namespace.uid, namespace_copy=namespace.content
        )
    if claim:
        retention = retention._replace(claim_copy=claim.content)
    return retention


def differ_only_in_copies(wanted: AdvanceRetention, stored: AdvanceRetention | None) -> bool:
    return stored is not None and wanted == stored._replace(
        namespace_copy=wanted.namespace_copy, claim_copy=wanted.claim_copy
    )


def _begin_retention(volume: Volume, period: timedelta) -> AdvanceRetention:
    """Returns the first annotation, with any policy that an approval or own work has saved."""
    retention = AdvanceRetention(
        policy=volume.original_policy,
        period=period,
        storage_class=volume.storage_class,
        namespace=volume.namespace,
        claim=volume.claim,
        uid=volume.claim_uid,
    )
    if volume.retention is None:
        return retention
    return retention._replace(creator=volume.creator, not_before=volume.retention.until)


def _follow_claim(retention: AdvanceRetention, volume: Volume) -> AdvanceRetention:
    """Points the annotation to the volume's current PVC, if that has changed, as after `undo`.

    The volume is then nobody's own work, so `creator` is cleared.
    """
    if retention.uid == volume.claim_uid:
        return retention
    return retention._replace(
        namespace=volume.namespace,
        claim=volume.claim,
        uid=volume.claim_uid,
        creator="",
        ended=None,
    )
