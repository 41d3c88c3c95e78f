"""Decides when a retained volume gets its reclaim policy back, which may erase its disk.

The operator ends a retention nowhere else. Approvals, own work and `retainVolumes: Always` only say
why they ask, and `plan_reclaim` has every condition under which the answer is no. A volume that is
in use again also gets its policy back if the hold takes over, unless `is_retain_promised`.

If erasing the disk would erase another volume's data (shared_disks.py), the retention ends all the
same, but the volume stays on Retain. Waiting would never end for two volumes that name one disk.

A person can do so with `unretain`, but only for a volume whose PVC is in use (cli/unretain.py).
"""

import logging
from dataclasses import replace
from datetime import datetime, timedelta
from enum import Enum, auto
from functools import partial
from typing import Final, NamedTuple

from countersign.api.retained_volumes import RETAIN, RetentionAnnotation, Volume
from countersign.features.undo.volumes.record import (
    DeletionRecord,
    RecordKind,
    find_record_outlasting_discard,
)
from countersign.features.undo.volumes.shared_disks import get_class_of_hidden_folder
from countersign.features.undo.volumes.store import RetentionStore
from countersign.kube.document import Json, JsonObject

_log: Final = logging.getLogger(__name__)


class ReclaimReason(Enum):
    DEADLINE = auto()
    """The retention period may have ended. `plan_reclaim` checks whether it has.

    A bound volume has no deadline while `retainVolumes: Always` covers it (advance_plan.py).
    """
    UNUSED_APPROVAL = auto()
    """The approval has ended, and a live read shows that the volume's PVC is not being deleted."""
    CAP = auto()
    """The creator of own work has too many released disks, and nobody is restoring this one."""
    DISCARD = auto()
    """A person has discarded the volume's record."""


class Reclaim(NamedTuple):
    spec: Json
    """A patch of the volume's spec. If it is empty, the volume stays on Retain."""
    annotation: RetentionAnnotation | None = None
    """The new annotation if another record takes the volume over. With None, retention ends."""


def plan_reclaim(
    store: RetentionStore, volume: Volume, reason: ReclaimReason, now: datetime
) -> Reclaim | None:
    """Returns the write that ends the volume's retention, or None if the retention must go on."""
    if volume.saved is None:
        return None  # Countersign did not set this volume's policy.
    if volume.is_altered:
        return None  # The conditions below depend on fields that may be missing.

    is_in_use = volume.has_bound_pvc and not volume.has_another_pvc
    if reason is ReclaimReason.UNUSED_APPROVAL and not is_in_use:
        return None  # Its PVC was deleted all the same.
    if reason is ReclaimReason.DISCARD and volume.advance and volume.has_bound_pvc:
        return None  # Its environment retains it, whatever happens to a record.
    is_marked_and_bound = volume.advance is not None and volume.has_bound_pvc
    if volume.policy == RETAIN or is_marked_and_bound:  # Otherwise somebody has given the disk up.
        if store.may_be_in_malformed_record(volume):
            return None  # That record's deadline is unknown.
        if reason is ReclaimReason.DEADLINE and not _is_past_deadline(store, volume, now):
            return None
        if other := _find_other_running_record(store, volume, reason, now):
            if volume.retention is None:
                return None
            return Reclaim({}, replace(volume.retention, record=other.name, until=other.until))

    if volume.has_another_pvc:
        return Reclaim({})  # The data now belongs to whoever gave the volume to that PVC.
    # This is Retain if the volume was on Retain from the start.
    spec: Json = {"persistentVolumeReclaimPolicy": volume.original_policy}
    if not volume.claim_uid and volume.policy == RETAIN:
        # An undo was not finished. Kubernetes deletes only a volume that counts as Released.
        spec["claimRef"] = {"uid": volume.saved.uid}
    return Reclaim(spec)


def is_retain_promised(store: RetentionStore, volume: Volume, now: datetime) -> bool:
    """Whether an approval has promised the disk. That must not rest on a label, as the hold does."""
    if store.may_be_in_malformed_record(volume):
        return True
    return any(
        record.kind is RecordKind.APPROVED and not record.has_ended(now)
        for record in store.list_records_of(volume)
    )


def _is_past_deadline(store: RetentionStore, volume: Volume, now: datetime) -> bool:
    if store.installation is None:
        return False
    began, earliest_deadline = store.installation
    if volume.phase_since and volume.phase_since < began and now < earliest_deadline:
        return False
    if volume.retention:
        # If somebody has deleted the record, the annotation still says when the retention ends.
        record = store.records.get(volume.retention.record)
        if record is None:
            return now >= volume.retention.until
        return record.has_ended(now)
    advance = volume.advance
    if advance is None or advance.deadline is None:
        return False
    # A deadline does not count if the volume has been bound or released since it was set.
    was_bound = advance.released is None
    if was_bound != volume.has_bound_pvc or volume.claim_uid not in ("", advance.uid):
        return False
    # Times are stored without fractions of a second, so wait for the end of the deadline's second.
    return now >= advance.deadline + timedelta(seconds=1)


def _find_other_running_record(
    store: RetentionStore, volume: Volume, reason: ReclaimReason, now: datetime
) -> DeletionRecord | None:
    """Returns another record that has not ended and still needs the volume, or None."""
    if reason is ReclaimReason.DISCARD:
        return find_record_outlasting_discard(store.list_records_of(volume), volume, now)
    for record in store.list_records_of(volume):
        is_own = volume.retention is not None and record.name == volume.retention.record
        if not (is_own or record.is_discarded or record.has_ended(now)):
            return record
    return None


async def reclaim(
    store: RetentionStore, volume: Volume, reason: ReclaimReason, now: datetime
) -> bool:
    """Makes the write that `plan_reclaim` allows, and returns whether there was one.

    Raises ConflictError if the volume has changed since it was read, or another ApiError.
    """
    planned = plan_reclaim(store, volume, reason, now)
    if planned is None:
        return False
    if planned.annotation:
        await store.patch_volume(volume, planned.spec, planned.annotation)
    elif other := await _find_endangered_volume(store, volume, now):
        await store.end_retention(volume, {**planned.spec, "persistentVolumeReclaimPolicy": RETAIN})
        _log.warning("the volume %s stays on Retain: %s shares its disk", volume.name, other.name)
    else:
        await store.end_retention(volume, planned.spec)
    return True


async def _find_endangered_volume(
    store: RetentionStore, volume: Volume, now: datetime
) -> Volume | None:
    """Returns another volume that would lose data if this one got its policy back, or None."""
    if volume.has_bound_pvc or volume.policy == volume.original_policy:
        return None  # That write erases nothing.
    storage_class: JsonObject = {}
    if name := get_class_of_hidden_folder(volume):
        storage_class = await store.fetch_storage_class(name)
    is_ending = partial(_is_retention_ending, store, now)
    return store.locations.find_volume_sharing_disk(volume, storage_class, is_ending)


def _is_retention_ending(store: RetentionStore, now: datetime, volume: Volume) -> bool:
    is_discarded = any(record.is_discarded for record in store.list_records_of(volume))
    reason = ReclaimReason.DISCARD if is_discarded else ReclaimReason.DEADLINE
    planned = plan_reclaim(store, volume, reason, now)
    return planned is not None and planned.annotation is None
