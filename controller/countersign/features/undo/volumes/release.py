"""Frees retained volumes for an undo, or restores their reclaim policy when the retention ends.

Restoring the policy usually deletes the volume. This module works from the deletion record and the
retention annotation on each volume.
"""

import logging
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final

from countersign.api.names import ANNOTATION_UNDONE, ANNOTATION_UNUSED, UNDONE
from countersign.api.outcomes import Outcome
from countersign.api.protected_kinds import NAMESPACES
from countersign.api.retained_volumes import Volume
from countersign.api.retention import Retention
from countersign.api.status import build_retention_status_fields, read_change_request_progress
from countersign.api.types import ChangeRequest, Target
from countersign.cache.views import LiveReader
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.volumes.record import DeletionRecord, RecordedVolume
from countersign.features.undo.volumes.store import RetentionStore, run_in_batches
from countersign.kube.api import Api, ApiError, Clock, NotFoundError
from countersign.kube.document import Json, get_string, get_uid
from countersign.kube.errors import CannotDecideError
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
# While an undo is unfinished, the retention of its volumes and saved objects is extended by this
# time.
_UNDO_GRACE_PERIOD: Final = timedelta(days=1)


class VolumeReleaseReconciler:
    def __init__(
        self,
        api: Api,
        clock: Clock,
        live: LiveReader,
        statuses: StatusWriter,
        objects: RetentionStore,
        erase: Callable[[DeletionRecord], Awaitable[None]],
    ) -> None:
        """`erase` deletes the history entries that belong to a deletion record."""
        self._erase = erase
        self._api = api
        self._clock = clock
        self._live = live
        self._statuses = statuses
        self._objects = objects
        self._discarded: dict[str, datetime] = {}
        # By change request: when the operator first saw that it was rejected or had expired.
        self._ended_unexecuted_at: dict[str, datetime] = {}

    def was_record_recently_discarded(self, deletion_record_name: str) -> bool:
        """Whether somebody has just discarded this record.

        If so, its volumes must not be retained again yet.
        """
        return (
            deletion_record_name in self._discarded
            and self._clock.now() - self._discarded[deletion_record_name] < _PAUSE_AFTER_DISCARD
        )

    async def reconcile(self, snapshot: Snapshot) -> None:
        """Processes all deletion records and retained volumes.

        If some records fail, it still tries all the others, and then raises the last ApiError.
        """
        failed: ApiError | None = None
        self._discarded = {
            name: at
            for name, at in self._discarded.items()
            if self.was_record_recently_discarded(name)
        }
        self._ended_unexecuted_at = {
            name: at for name, at in self._ended_unexecuted_at.items() if name in snapshot.requests
        }
        marked: dict[str, list[Volume]] = {name: [] for name in self._objects.records}
        for volume in self._objects.volumes.values():
            if volume.retention:
                marked.setdefault(volume.retention.record, []).append(volume)
        for name, volumes in marked.items():
            try:
                await self._reconcile_deletion_record(name, volumes, snapshot.requests.get(name))
            except ApiError as error:
                _log.warning("processing the kept data of %s failed: %s", name, error)
                failed = error
        if failed is not None:
            raise failed

    async def _reconcile_deletion_record(
        self, name: str, volumes: list[Volume], change_request: ChangeRequest | None
    ) -> None:
        record, now = self._objects.records.get(name), self._clock.now()
        # If somebody has deleted the retention record (a ConfigMap), the annotations on the volumes
        # still say when the retention ends.
        until = (
            record.until
            if record
            else max(each.retention.until for each in volumes if each.retention)
        )
        if record and change_request and (record.restoring_into or record.is_revoked):
            ended = Condition(
                UNDONE,
                holds=True,
                reason=UNDONE,
                message="The change was undone, so its approvals are no longer valid.",
            )
            await self._statuses.write_status(
                StatusReport("changerequests", change_request.meta, (ended,), {})
            )
        if record and record.restoring_into and not record.is_undone:
            until += _UNDO_GRACE_PERIOD
        if record and record.is_discarded:
            self._discarded[name] = now
            await self._erase(record)
            await run_in_batches(volumes, self._restore_volume_reclaim_policy)
            await run_in_batches(
                [each for each in self._list_retained_in_advance(record) if not each.has_bound_pvc],
                self._objects.end_advance_retention,
            )
            await self._close_deletion_record(
                record, change_request, Retention(released_at=render_time(now))
            )
        elif now >= until:
            await run_in_batches(volumes, self._release_volume_unless_still_retained)
            await self._close_deletion_record(
                record, change_request, Retention(released_at=render_time(now))
            )
        elif record and record.restoring_into:
            if not record.is_undone:
                await self._free_volumes_for_undo(record, change_request, now)
        elif (
            change_request
            # Another tool may delete the target long after the approval has expired.
            and not change_request.is_triggered_deletion
            and not (record and record.is_unused)
            and await self._was_rejected_or_expired_unused(change_request, now)
        ):
            await self._cancel_retention(record, change_request, volumes)

    async def _cancel_retention(
        self,
        deletion_record: DeletionRecord | None,
        change_request: ChangeRequest,
        volumes: Sequence[Volume],
    ) -> None:
        """Stop retaining the volumes whose PVCs were never deleted.

        The record of a namespace stays, since its approval also covered deleting the objects in it.
        """
        still_bound = [each for each in volumes if await self._is_bound_to_original_pvc(each)]
        await run_in_batches(still_bound, self._release_volume_unless_still_retained)
        if len(still_bound) < len(volumes):
            return
        for volume in self._list_retained_in_advance(deletion_record):
            if not await self._exists_and_is_not_terminating(volume.pvc_as_target):
                return
        if deletion_record and change_request.target.kind == NAMESPACES:
            await self._write_retention_status(change_request, Retention())
            await self._objects.annotate_record_with_time(
                deletion_record, ANNOTATION_UNUSED, self._clock.now()
            )
        else:
            await self._close_deletion_record(deletion_record, change_request, Retention())

    def _list_retained_in_advance(self, record: DeletionRecord | None) -> list[Volume]:
        """Returns the record's volumes that have the annotation of `retainVolumes: Always`.

        It leaves out those that another PVC has bound since.
        """
        if record is None:
            return []
        found = []
        for listed in record.volumes:
            volume = self._objects.volumes.get(listed.name)
            if volume and volume.advance and volume.claim_uid in ("", listed.uid):
                found.append(volume)
        return found

    async def _release_volume_unless_still_retained(self, volume: Volume) -> None:
        """Ends one record's retention of the volume.

        If another record still retains the volume, the annotation then names that record.
        """
        mark, now = volume.retention, self._clock.now()
        for other in self._objects.records.values():
            keeps = (
                mark
                and other.name != mark.record
                and now < other.until
                and not (other.is_discarded or other.is_unused)
            )
            if mark and keeps and any(each.name == volume.name for each in other.volumes):
                await self._objects.patch_volume(
                    volume, {}, replace(mark, record=other.name, until=other.until)
                )
                return
        await self._restore_volume_reclaim_policy(volume)

    async def _was_rejected_or_expired_unused(
        self, change_request: ChangeRequest, now: datetime
    ) -> bool:
        """Whether the request was rejected or has expired, and its target was not deleted.

        False while that is unclear: deleting a namespace takes a while, and a reviewer may reject
        the request during that time.
        """
        status = self._statuses.get_cached_status(
            "changerequests", change_request.meta.name, change_request.meta.uid
        )
        outcome = read_change_request_progress(status).outcome
        if outcome not in _NOT_EXECUTED_OUTCOMES:
            self._ended_unexecuted_at.pop(change_request.meta.name, None)
            return False
        if now - self._ended_unexecuted_at.setdefault(change_request.meta.name, now) < IN_FLIGHT:
            return False
        return await self._exists_and_is_not_terminating(change_request.target)

    async def _is_bound_to_original_pvc(self, volume: Volume) -> bool:
        """Whether the volume is still bound to the PVC in its retention annotation.

        False if that PVC is being deleted, or cannot be read.
        """
        mark = volume.retention
        if mark is None or not volume.has_bound_pvc or volume.claim_uid != mark.uid:
            return False
        return await self._exists_and_is_not_terminating(volume.pvc_as_target)

    async def _exists_and_is_not_terminating(self, target: Target) -> bool:
        try:
            live = await self._live.read_target(target, timeout=_TIMEOUT_SECONDS)
        except CannotDecideError:
            return False
        return get_uid(live) == target.uid and not get_string(live, "metadata", "deletionTimestamp")

    async def _free_volumes_for_undo(
        self, deletion_record: DeletionRecord, change_request: ChangeRequest | None, now: datetime
    ) -> None:
        """Free the volumes, so that restored PVCs with the old names can bind to them.

        Only namespaces whose UID the undo names get the data.
        """
        unbound_count = 0
        namespaces = {each.claim.partition("/")[0] for each in deletion_record.volumes}
        allowed = {
            namespace: await self._is_undo_restoring_into_namespace(namespace, deletion_record)
            for namespace in namespaces
        }
        for listed in deletion_record.volumes:
            volume = self._objects.volumes.get(listed.name)
            if (
                volume is None
                or volume.namespaced_pvc_name != listed.claim
                or self._is_volume_in_later_deletion(volume, listed, deletion_record)
            ):
                continue
            mark = volume.retention
            if mark and volume.claim_uid:
                mark = replace(mark, uid=volume.claim_uid)
            if (
                volume.phase == "Bound"
                and volume.claim_uid
                and (
                    volume.claim_uid != listed.uid
                    or await self._exists_and_is_not_terminating(volume.pvc_as_target)
                )
            ):
                # The volume stays on Retain: people may delete the restored PVC and run the undo
                # again.
                if mark != volume.retention:
                    await self._objects.patch_volume(volume, {}, mark)
                continue
            unbound_count += 1
            if not volume.claim_uid:
                # the restored namespace was deleted again during the undo
                if not allowed[volume.namespace]:
                    await self._objects.patch_volume(
                        volume, {"claimRef": {"uid": listed.uid}}, mark
                    )
            # A volume that a new PVC has just bound may still have the phase Released.
            elif (
                not volume.has_bound_pvc
                and allowed[volume.namespace]
                and (
                    volume.claim_uid == listed.uid
                    or not await self._exists_and_is_not_terminating(volume.pvc_as_target)
                )
            ):
                await self._objects.patch_volume(
                    volume,
                    {"claimRef": {"uid": None, "resourceVersion": None}},
                    mark,
                    version=volume.version,
                )
        if not unbound_count:
            await self._objects.annotate_record_with_time(deletion_record, ANNOTATION_UNDONE, now)
            await self._write_retention_status(
                change_request, Retention(restored_at=render_time(now))
            )

    def _is_volume_in_later_deletion(
        self, volume: Volume, listed_volume: RecordedVolume, deletion_record: DeletionRecord
    ) -> bool:
        """Whether the volume was restored, and a later deletion record covers its new PVC."""
        later = (
            other
            for other in self._objects.records.values()
            if other.approved > deletion_record.approved and not other.is_unused
        )
        return any(
            each.name == volume.name and each.uid != listed_volume.uid
            for other in later
            for each in other.volumes
        )

    async def _is_undo_restoring_into_namespace(
        self, namespace: str, deletion_record: DeletionRecord
    ) -> bool:
        try:
            live = await self._api.get(f"/api/v1/namespaces/{namespace}")
        except NotFoundError:
            return False
        return get_uid(live) in deletion_record.restoring_into and not get_string(
            live, "metadata", "deletionTimestamp"
        )

    async def _restore_volume_reclaim_policy(self, volume: Volume) -> None:
        """Restore the volume's previous reclaim policy.

        If its PVC is gone, the storage driver then deletes the disk.

        If somebody has bound the volume to another PVC by hand, it stays on Retain.
        """
        mark = volume.retention
        if mark is None:
            return
        spec: Json = {"persistentVolumeReclaimPolicy": mark.policy}
        if (volume.has_bound_pvc and volume.claim_uid != mark.uid) or not volume.claim:
            spec = {}
        # No new PVC has bound the volume. Restore the old UID in claimRef, since Kubernetes only
        # deletes a volume that counts as Released.
        elif not volume.claim_uid:
            spec["claimRef"] = {"uid": mark.uid}
        # With the resourceVersion, the patch fails if a PVC binds the volume concurrently.
        await self._objects.patch_volume(volume, spec, None, version=volume.version)

    async def _block_binding_of_unclaimed_volumes(self, deletion_record: DeletionRecord) -> None:
        """Make the volumes unbindable again that an undo has freed, and that no PVC has bound.

        Volumes that were on Retain before have no retention annotation, and stay permanently.
        Without this, a later PVC with the old name would get their data.
        """
        for listed in deletion_record.volumes:
            volume = self._objects.volumes.get(listed.name)
            if (
                volume
                and volume.namespaced_pvc_name == listed.claim
                and not (volume.claim_uid or volume.retention)
            ):
                await self._objects.patch_volume(
                    volume, {"claimRef": {"uid": listed.uid}}, None, version=volume.version
                )

    async def _close_deletion_record(
        self,
        deletion_record: DeletionRecord | None,
        change_request: ChangeRequest | None,
        retention: Retention,
    ) -> None:
        if deletion_record is not None:
            if deletion_record.restoring_into:
                await self._block_binding_of_unclaimed_volumes(deletion_record)
            await self._objects.delete_deletion_record(deletion_record)
            if deletion_record.undone_at:
                retention = Retention(restored_at=render_time(deletion_record.undone_at))
        await self._write_retention_status(change_request, retention)

    async def _write_retention_status(
        self, change_request: ChangeRequest | None, retention: Retention
    ) -> None:
        if change_request is not None:
            await self._statuses.write_status(
                StatusReport(
                    "changerequests",
                    change_request.meta,
                    (),
                    build_retention_status_fields(retention),
                )
            )
