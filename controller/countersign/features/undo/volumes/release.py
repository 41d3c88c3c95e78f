"""Frees retained volumes for an undo, or restores their reclaim policy when the retention ends,
which usually deletes them.

It works from the deletion record and the retention annotation on each volume.
"""

import logging
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final

from countersign.api.names import ANNOTATION_UNDONE, ANNOTATION_UNUSED, UNDONE
from countersign.api.outcomes import Outcome
from countersign.api.protected_kinds import NAMESPACES
from countersign.api.retained_volumes import ListedVolume, RetentionRecord, Volume
from countersign.api.retention import Retention
from countersign.api.status import read_progress, write_retention
from countersign.api.types import ChangeRequest, Target
from countersign.cache.views import LiveReader
from countersign.decision.snapshot import Snapshot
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
# After `discard`, the operator does not retain the volumes again for this long, so that people can
# uninstall.
_PAUSE_AFTER_DISCARD: Final = timedelta(minutes=1)
# The longest time between the webhook allowing a deletion and the deletion beginning.
IN_FLIGHT: Final = timedelta(minutes=1)
# While an undo is unfinished, its data is retained this much longer.
_UNDO_GRACE_PERIOD: Final = timedelta(days=1)


class VolumeReleaseReconciler:
    def __init__(
        self,
        api: Api,
        clock: Clock,
        live: LiveReader,
        statuses: StatusWriter,
        objects: RetentionStore,
        erase: Callable[[RetentionRecord], Awaitable[None]],
    ) -> None:
        """`erase` deletes the history entries that belong to a deletion record."""
        self._erase = erase
        self._api = api
        self._clock = clock
        self._live = live
        self._statuses = statuses
        self._objects = objects
        self._discarded: dict[str, datetime] = {}
        self._ended_unexecuted_at: dict[
            str, datetime
        ] = {}  # by change request: when it ended without a deletion

    def was_recently_discarded(self, record: str) -> bool:
        """Whether somebody has just discarded this record, so that its volumes must not be retained
        again yet.
        """
        return (
            record in self._discarded
            and self._clock.now() - self._discarded[record] < _PAUSE_AFTER_DISCARD
        )

    async def reconcile(self, snapshot: Snapshot) -> None:
        """Process all deletion records and retained volumes. It tries every record, and then raises
        the last ApiError.
        """
        failed: ApiError | None = None
        self._discarded = {
            name: at for name, at in self._discarded.items() if self.was_recently_discarded(name)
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
                await self._reconcile_record(name, volumes, snapshot.requests.get(name))
            except ApiError as error:
                _log.warning("processing the kept data of %s failed: %s", name, error)
                failed = error
        if failed is not None:
            raise failed

    async def _reconcile_record(
        self, name: str, volumes: list[Volume], request: ChangeRequest | None
    ) -> None:
        record, now = self._objects.records.get(name), self._clock.now()
        # If somebody has deleted the record, the annotations on the volumes still say when the
        # retention ends.
        until = (
            record.until
            if record
            else max(each.retention.until for each in volumes if each.retention)
        )
        if record and request and (record.undo or record.revoked):
            ended = Condition(
                UNDONE,
                holds=True,
                reason=UNDONE,
                message="The change was undone, so its approvals are no longer valid.",
            )
            await self._statuses.write_status(
                StatusReport("changerequests", request.meta, (ended,), {})
            )
        if record and record.undo and not record.undone:
            until += _UNDO_GRACE_PERIOD
        if record and record.discard:
            self._discarded[name] = now
            await self._erase(record)
            await run_in_batches(volumes, self._release_volume)
            await self._close_record(record, request, Retention(released_at=render_time(now)))
        elif now >= until:
            await run_in_batches(volumes, self._transfer_or_release_volume)
            await self._close_record(record, request, Retention(released_at=render_time(now)))
        elif record and record.undo:
            if not record.undone:
                await self._free_volumes_for_undo(record, request, now)
        elif (
            request
            and not (record and record.unused)
            and await self._has_ended_unexecuted(request, now)
        ):
            await self._cancel_retention(record, request, volumes)

    async def _cancel_retention(
        self, record: RetentionRecord | None, request: ChangeRequest, volumes: Sequence[Volume]
    ) -> None:
        """Stop retaining the volumes whose PVCs were never deleted.

        The record of a namespace stays, since its approval also covered deleting the objects in it.
        """
        still_bound = [each for each in volumes if await self._is_bound_to_original_pvc(each)]
        await run_in_batches(still_bound, self._transfer_or_release_volume)
        if len(still_bound) < len(volumes):
            return
        if record and request.target.kind == NAMESPACES:
            await self._report_retention(request, Retention())
            await self._objects.annotate_record_with_time(
                record, ANNOTATION_UNUSED, self._clock.now()
            )
        else:
            await self._close_record(record, request, Retention())

    async def _transfer_or_release_volume(self, volume: Volume) -> None:
        """End one record's retention of the volume. If another record still retains it, hand it to
        that record.
        """
        mark, now = volume.retention, self._clock.now()
        for other in self._objects.records.values():
            keeps = (
                mark
                and other.name != mark.record
                and now < other.until
                and not (other.discard or other.unused)
            )
            if mark and keeps and any(each.name == volume.name for each in other.volumes):
                await self._objects.patch_volume(
                    volume, {}, replace(mark, record=other.name, until=other.until)
                )
                return
        await self._release_volume(volume)

    async def _has_ended_unexecuted(self, request: ChangeRequest, now: datetime) -> bool:
        """Whether the request was rejected or has expired, and its target was not deleted.

        False while that is unclear: deleting a namespace takes a while, and a reviewer may reject
        the request during that time.
        """
        status = self._statuses.get_cached_status(
            "changerequests", request.meta.name, request.meta.uid
        )
        outcome = read_progress(status).outcome
        if outcome not in _NOT_EXECUTED_OUTCOMES:
            self._ended_unexecuted_at.pop(request.meta.name, None)
            return False
        if now - self._ended_unexecuted_at.setdefault(request.meta.name, now) < IN_FLIGHT:
            return False
        return await self._exists_and_is_not_terminating(request.target)

    async def _is_bound_to_original_pvc(self, volume: Volume) -> bool:
        """Whether the volume is still bound to the PVC in its retention annotation, and that PVC is
        not being deleted.
        """
        mark = volume.retention
        if mark is None or not volume.has_claim or volume.claim_uid != mark.uid:
            return False
        return await self._exists_and_is_not_terminating(volume.claim_target)

    async def _exists_and_is_not_terminating(self, target: Target) -> bool:
        try:
            live = await self._live.read_target(target, timeout=_TIMEOUT_SECONDS)
        except CannotDecideError:
            return False
        return get_uid(live) == target.uid and not get_string(live, "metadata", "deletionTimestamp")

    async def _free_volumes_for_undo(
        self, record: RetentionRecord, request: ChangeRequest | None, now: datetime
    ) -> None:
        """Free the volumes, so that restored PVCs with the old names can bind to them.

        Only namespaces whose UID the undo names get the data.
        """
        unbound_count = 0
        namespaces = {each.claim.partition("/")[0] for each in record.volumes}
        allowed = {
            namespace: await self._is_undo_target_namespace(namespace, record)
            for namespace in namespaces
        }
        for listed in record.volumes:
            volume = self._objects.volumes.get(listed.name)
            if (
                volume is None
                or volume.qualified_claim_name != listed.claim
                or self._is_in_later_deletion(volume, listed, record)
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
                    or await self._exists_and_is_not_terminating(volume.claim_target)
                )
            ):
                # The volume stays on Retain: people may delete the restored PVC and run the undo
                # again.
                if mark != volume.retention:
                    await self._objects.patch_volume(volume, {}, mark)
                continue
            unbound_count += 1
            if not volume.claim_uid:
                if not allowed[volume.namespace]:  # the namespace was deleted again
                    await self._objects.patch_volume(
                        volume, {"claimRef": {"uid": listed.uid}}, mark
                    )
            # A volume that a new PVC has just bound may still have the phase Released.
            elif (
                not volume.has_claim
                and allowed[volume.namespace]
                and (
                    volume.claim_uid == listed.uid
                    or not await self._exists_and_is_not_terminating(volume.claim_target)
                )
            ):
                await self._objects.patch_volume(
                    volume,
                    {"claimRef": {"uid": None, "resourceVersion": None}},
                    mark,
                    version=volume.version,
                )
        if not unbound_count:
            await self._objects.annotate_record_with_time(record, ANNOTATION_UNDONE, now)
            await self._report_retention(request, Retention(restored_at=render_time(now)))

    def _is_in_later_deletion(
        self, volume: Volume, listed: ListedVolume, record: RetentionRecord
    ) -> bool:
        """Whether the volume was restored, and its new PVC is covered by a later deletion record."""
        later = (
            other
            for other in self._objects.records.values()
            if other.approved > record.approved and not other.unused
        )
        return any(
            each.name == volume.name and each.uid != listed.uid
            for other in later
            for each in other.volumes
        )

    async def _is_undo_target_namespace(self, namespace: str, record: RetentionRecord) -> bool:
        try:
            live = await self._api.get(f"/api/v1/namespaces/{namespace}")
        except NotFoundError:
            return False
        return get_uid(live) in record.undo and not get_string(
            live, "metadata", "deletionTimestamp"
        )

    async def _release_volume(self, volume: Volume) -> None:
        """Restore the volume's previous reclaim policy.

        If its PVC is gone, the storage driver then deletes the disk.

        If somebody has bound the volume to another PVC by hand, it stays on Retain.
        """
        mark = volume.retention
        if mark is None:
            return
        spec: Json = {"persistentVolumeReclaimPolicy": mark.policy}
        version = ""
        if (volume.has_claim and volume.claim_uid != mark.uid) or not volume.claim:
            spec = {}
        # No new PVC has bound the volume. Restore the old UID in claimRef, since Kubernetes only
        # deletes a volume that counts as Released.
        elif not volume.claim_uid:
            spec["claimRef"] = {"uid": mark.uid}
            version = volume.version  # the patch fails if a PVC binds the volume at this moment
        await self._objects.patch_volume(volume, spec, None, version=version)

    async def _reserve_unbound_volumes(self, record: RetentionRecord) -> None:
        """Make the volumes unbindable again that an undo has freed, and that no PVC has bound.

        Volumes that were on Retain before have no retention annotation, and stay permanently.
        Without this, a later PVC with the old name would get their data.
        """
        for listed in record.volumes:
            volume = self._objects.volumes.get(listed.name)
            if (
                volume
                and volume.qualified_claim_name == listed.claim
                and not (volume.claim_uid or volume.retention)
            ):
                await self._objects.patch_volume(
                    volume, {"claimRef": {"uid": listed.uid}}, None, version=volume.version
                )

    async def _close_record(
        self, record: RetentionRecord | None, request: ChangeRequest | None, retention: Retention
    ) -> None:
        if record is not None:
            if record.undo:
                await self._reserve_unbound_volumes(record)
            await self._objects.delete_record(record)
        await self._report_retention(request, retention)

    async def _report_retention(self, request: ChangeRequest | None, retention: Retention) -> None:
        if request is not None:
            await self._statuses.write_status(
                StatusReport("changerequests", request.meta, (), write_retention(retention))
            )
