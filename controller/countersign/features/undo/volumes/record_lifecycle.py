"""Carries each deletion record to its end: an undo, `discard`, its deadline or an unused approval.

The operator works from the record, and from each volume's annotation, which outlives the record.
"""

import logging
from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from typing import Final

from countersign.api.names import ANNOTATION_UNDONE, ANNOTATION_UNUSED, UNDONE
from countersign.api.outcomes import Outcome
from countersign.api.retained_volumes import Volume
from countersign.api.retention import Retention
from countersign.api.status import build_retention_status_fields, read_change_request_progress
from countersign.api.types import ChangeRequest, Target
from countersign.cache.views import LiveReader
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.volumes.reclaim import ReclaimReason, reclaim
from countersign.features.undo.volumes.record import DeletionRecord, RecordedVolume
from countersign.features.undo.volumes.store import RetentionStore, run_in_batches, run_in_order
from countersign.kube.api import Api, Clock, NotFoundError
from countersign.kube.document import get_uid, is_terminating
from countersign.kube.errors import CannotDecideError, CountersignError
from countersign.kube.times import render_time
from countersign.operator.reports import Condition, StatusReport
from countersign.operator.status import StatusWriter

_log = logging.getLogger(__name__)
_NOT_EXECUTED_OUTCOMES: Final = frozenset({Outcome.REJECTED, Outcome.EXPIRED})
_TIMEOUT_SECONDS: Final = 10.0
# After the `discard` command, the operator waits this long before it retains the same volumes
# again, so that people can uninstall Countersign.
_PAUSE_AFTER_DISCARD: Final = timedelta(minutes=1)
# The longest time between the webhook allowing a deletion and the deletion beginning.
IN_FLIGHT: Final = timedelta(minutes=1)


class RecordLifecycleReconciler:
    def __init__(
        self,
        api: Api,
        clock: Clock,
        live: LiveReader,
        statuses: StatusWriter,
        store: RetentionStore,
        erase: Callable[[DeletionRecord], Awaitable[None]],
    ) -> None:
        """`erase` deletes the history entries that belong to a deletion record."""
        self._erase = erase
        self._api = api
        self._clock = clock
        self._live = live
        self._statuses = statuses
        self._store = store
        self._discarded: dict[str, datetime] = {}
        # By change request: when the operator first saw that it was rejected or had expired.
        self._ended_unexecuted_at: dict[str, datetime] = {}

    def was_record_recently_discarded(self, name: str) -> bool:
        """Whether the record was discarded so recently that its volumes must stay unretained."""
        discarded_at = self._discarded.get(name)
        return discarded_at is not None and self._clock.now() - discarded_at < _PAUSE_AFTER_DISCARD

    async def reconcile(self, snapshot: Snapshot) -> None:
        """Processes all deletion records and retained volumes. Raises CountersignError."""
        self._discarded = {
            name: at
            for name, at in self._discarded.items()
            if self.was_record_recently_discarded(name)
        }
        self._ended_unexecuted_at = {
            name: at for name, at in self._ended_unexecuted_at.items() if name in snapshot.requests
        }
        marked: dict[str, list[Volume]] = {name: [] for name in self._store.records}
        for volume in self._store.volumes.values():
            if volume.retention:
                marked.setdefault(volume.retention.record, []).append(volume)

        async def process(name: str) -> None:
            try:
                await self._reconcile_deletion_record(
                    name, marked[name], snapshot.requests.get(name)
                )
            except CountersignError as error:
                _log.warning("processing the kept data of %s failed: %s", name, error)
                raise

        await run_in_order(marked, process)

    async def _reconcile_deletion_record(
        self, name: str, volumes: list[Volume], request: ChangeRequest | None
    ) -> None:
        """Takes the next step for the record with this name, if one is due.

        `volumes` are those whose annotation names the record. Somebody may have deleted the record
        itself. Only the record of an approved deletion has a change request, which has its name.
        """
        record = self._store.records.get(name)
        now = self._clock.now()
        if record and request and (record.restoring_into or record.is_revoked):
            await self._end_approvals(request)

        released = Retention(released_at=render_time(now))
        if record and record.is_discarded:
            self._discarded[name] = now
            await self._erase(record)
            listed = self._list_retained_in_advance(record)
            await self._reclaim([*volumes, *listed], ReclaimReason.DISCARD)
            await self._close_deletion_record(record, request, released)
        elif _has_retention_ended(record, volumes, now):
            if await self._reclaim(volumes, ReclaimReason.DEADLINE):
                await self._close_deletion_record(record, request, released)
        elif record and record.restoring_into:
            if not record.is_undone:
                await self._free_volumes_for_undo(record, request, now)
        elif request and await self._must_cancel_retention(record, request, now):
            await self._cancel_retention(record, request, volumes)

    async def _end_approvals(self, request: ChangeRequest) -> None:
        """Marks the change request as undone, so that the agent cannot repeat the deletion."""
        message = "The change was undone, so its approvals are no longer valid."
        undone = Condition(UNDONE, holds=True, reason=UNDONE, message=message)
        await self._statuses.write_status(StatusReport("changerequests", request.meta, (undone,)))

    async def _reclaim(self, volumes: Sequence[Volume], reason: ReclaimReason) -> bool:
        """Tries to end the volumes' retention. Returns whether the record retains none of them."""
        action = partial(reclaim, self._store, reason=reason, now=self._clock.now())
        return all(await run_in_batches(volumes, action))

    async def _must_cancel_retention(
        self, record: DeletionRecord | None, request: ChangeRequest, now: datetime
    ) -> bool:
        if request.is_triggered_deletion:
            return False  # Another tool may delete the target long after the approval has expired.
        if record and record.is_unused:
            return False  # The retention has already been cancelled.
        return await self._was_rejected_or_expired_unused(request, now)

    async def _cancel_retention(
        self, record: DeletionRecord | None, request: ChangeRequest, volumes: Sequence[Volume]
    ) -> None:
        """Stop retaining the volumes whose PVCs were never deleted.

        The record of a namespace stays, since its approval also covered deleting the objects in it.
        """
        bound = [volume for volume in volumes if volume.has_bound_pvc]
        in_use = [pv for pv in bound if await self._exists_and_is_not_terminating(pv.pvc_as_target)]
        are_reclaimed = await self._reclaim(in_use, ReclaimReason.UNUSED_APPROVAL)
        if not are_reclaimed or len(in_use) < len(volumes):
            return
        for volume in self._list_retained_in_advance(record):
            if not await self._exists_and_is_not_terminating(volume.pvc_as_target):
                return
        if record and record.is_namespace:
            await self._write_retention_status(request, Retention())
            await self._store.annotate_record_with_time(
                record, ANNOTATION_UNUSED, self._clock.now()
            )
        else:
            await self._close_deletion_record(record, request, Retention())

    def _list_retained_in_advance(self, record: DeletionRecord | None) -> list[Volume]:
        """Returns the record's volumes that have the annotation of `retainVolumes: Always`.

        It leaves out those that another PVC has bound since.
        """
        if record is None:
            return []
        found = []
        for listed in record.volumes:
            volume = self._store.volumes.get(listed.name)
            if volume and volume.advance and volume.claim_uid in ("", listed.uid):
                found.append(volume)
        return found

    async def _was_rejected_or_expired_unused(self, request: ChangeRequest, now: datetime) -> bool:
        """Whether the request was rejected or has expired, and its target was not deleted.

        False while that is unclear: deleting a namespace takes a while, and a reviewer may reject
        the request during that time.
        """
        name = request.meta.name
        status = self._statuses.get_cached_status("changerequests", name, request.meta.uid)
        if read_change_request_progress(status).outcome not in _NOT_EXECUTED_OUTCOMES:
            self._ended_unexecuted_at.pop(name, None)
            return False
        if now - self._ended_unexecuted_at.setdefault(name, now) < IN_FLIGHT:
            return False
        return await self._exists_and_is_not_terminating(request.target)

    async def _exists_and_is_not_terminating(self, target: Target) -> bool:
        try:
            live = await self._live.read_partial(target, timeout=_TIMEOUT_SECONDS)
        except CannotDecideError:
            return False
        return get_uid(live) == target.uid and not is_terminating(live)

    async def _free_volumes_for_undo(
        self, record: DeletionRecord, request: ChangeRequest | None, now: datetime
    ) -> None:
        """Free the volumes, so that restored PVCs with the old names can bind to them.

        Only namespaces whose UID the undo names get the data.
        """
        allowed = {
            name for name in record.namespaces if await self._is_restoring_into(name, record)
        }
        if all(await run_in_batches(record.volumes, partial(self._free_volume, record, allowed))):
            await self._store.annotate_record_with_time(record, ANNOTATION_UNDONE, now)
            await self._write_retention_status(request, Retention(restored_at=render_time(now)))

    async def _free_volume(
        self, record: DeletionRecord, allowed_namespaces: Collection[str], listed: RecordedVolume
    ) -> bool:
        """Takes the next step to let a restored PVC bind. Returns whether no step is left."""
        volume = self._store.volumes.get(listed.name)
        if volume is None:
            return True
        if volume.namespaced_pvc_name != listed.claim:
            return not volume.is_altered
        if self._is_volume_in_later_deletion(volume, listed, record):
            return True
        is_allowed = volume.namespace in allowed_namespaces
        if not volume.claim_uid:
            if not is_allowed:  # The restored namespace was deleted again during the undo.
                await self._block_binding_if_unclaimed(listed)
            return False
        mark = volume.retention and replace(volume.retention, uid=volume.claim_uid)
        pvc = volume.pvc_as_target
        is_new_pvc = volume.claim_uid != listed.uid
        if volume.phase == "Bound" and (
            is_new_pvc or await self._exists_and_is_not_terminating(pvc)
        ):
            # The volume stays on Retain: people may delete the restored PVC and run the undo again.
            if mark != volume.retention:
                await self._store.patch_volume(volume, {}, mark)
            return True
        if volume.has_bound_pvc or not is_allowed:
            return False
        # A volume that a new PVC has just bound may still have the phase Released.
        if not (is_new_pvc and await self._exists_and_is_not_terminating(pvc)):
            spec = {"claimRef": {"uid": None, "resourceVersion": None}}
            await self._store.patch_volume(volume, spec, mark)
        return False

    def _is_volume_in_later_deletion(
        self, volume: Volume, listed: RecordedVolume, record: DeletionRecord
    ) -> bool:
        """Whether the volume was restored, and a later deletion record covers its new PVC."""
        for other in self._store.list_records_of(volume):
            if other.approved <= record.approved:
                continue
            if any(
                later.name == volume.name and later.uid != listed.uid for later in other.volumes
            ):
                return True
        return False

    async def _is_restoring_into(self, namespace: str, record: DeletionRecord) -> bool:
        try:
            live = await self._api.get(f"/api/v1/namespaces/{namespace}")
        except NotFoundError:
            return False
        return get_uid(live) in record.restoring_into and not is_terminating(live)

    async def _block_binding_if_unclaimed(self, listed: RecordedVolume) -> None:
        """Make a volume unbindable again that an undo has freed, and that no PVC has bound.

        Otherwise a later PVC with the old name would get its data.
        """
        volume = self._store.volumes.get(listed.name)
        if volume is None or volume.claim_uid or volume.namespaced_pvc_name != listed.claim:
            return
        last_pvc = volume.saved or listed
        await self._store.patch_volume(volume, {"claimRef": {"uid": last_pvc.uid}})

    async def _close_deletion_record(
        self, record: DeletionRecord | None, request: ChangeRequest | None, retention: Retention
    ) -> None:
        if record is not None:
            if record.restoring_into:
                await run_in_batches(record.volumes, self._block_binding_if_unclaimed)
            await self._store.delete_deletion_record(record)
            if record.undone_at:
                retention = Retention(restored_at=render_time(record.undone_at))
        await self._write_retention_status(request, retention)

    async def _write_retention_status(
        self, request: ChangeRequest | None, retention: Retention
    ) -> None:
        if request is not None:
            fields = build_retention_status_fields(retention)
            await self._statuses.write_status(
                StatusReport("changerequests", request.meta, (), fields)
            )


def _has_retention_ended(
    record: DeletionRecord | None, volumes: Sequence[Volume], now: datetime
) -> bool:
    if record:
        return record.has_ended(now)
    # Without the record, the volumes' annotations still say when the retention ends.
    return all(now >= volume.retention.until for volume in volumes if volume.retention)
