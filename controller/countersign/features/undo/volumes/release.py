"""Gives kept volumes back, or deletes them when their time is over.

For that, it only reads the record and the mark on each volume.
"""

import logging
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final

from countersign.api.names import ANNOTATION_UNDONE, ANNOTATION_UNUSED, UNDONE
from countersign.api.outcomes import Outcome
from countersign.api.protected_kinds import NAMESPACES
from countersign.api.retained_volumes import KeptRecord, ListedVolume, Volume
from countersign.api.retention import Retention
from countersign.api.status import read_progress, write_retention
from countersign.api.types import ChangeRequest, Target
from countersign.cache.views import LiveLook
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.volumes.store import KeptObjects, for_each
from countersign.kube.api import Api, ApiError, Clock, NotFoundError
from countersign.kube.document import Json, text, uid_of
from countersign.kube.errors import UnableError
from countersign.kube.times import render_time
from countersign.operator.reports import Condition, Report
from countersign.operator.status import StatusBoard

_log = logging.getLogger(__name__)
_NEVER_MADE: Final = frozenset({Outcome.REJECTED, Outcome.EXPIRED})
_SECONDS: Final = 10.0
# After `discard`, the operator keeps no volumes for this time, so that people can uninstall.
_AFTER_DISCARD: Final = timedelta(minutes=1)
# The longest time between the webhook's answer and the beginning of the deletion.
IN_FLIGHT: Final = timedelta(minutes=1)
# While an undo has not ended, its data stays this much longer.
_WHILE_UNDOING: Final = timedelta(days=1)


class Release:
    def __init__(
        self,
        api: Api,
        clock: Clock,
        live: LiveLook,
        statuses: StatusBoard,
        objects: KeptObjects,
        erase: Callable[[KeptRecord], Awaitable[None]],
    ) -> None:
        """`erase` deletes what the history has of a record."""
        self._erase = erase
        self._api = api
        self._clock = clock
        self._live = live
        self._statuses = statuses
        self._objects = objects
        self._discarded: dict[str, datetime] = {}
        self._over: dict[str, datetime] = {}  # by change request: when it ended without a deletion

    def is_paused(self, record: str) -> bool:
        """Whether people have just discarded this record."""
        return (
            record in self._discarded
            and self._clock.now() - self._discarded[record] < _AFTER_DISCARD
        )

    async def reconcile(self, snapshot: Snapshot) -> None:
        """Process all records and kept volumes. Raises the last ApiError at the end."""
        failed: ApiError | None = None
        self._discarded = {name: at for name, at in self._discarded.items() if self.is_paused(name)}
        self._over = {name: at for name, at in self._over.items() if name in snapshot.requests}
        marked: dict[str, list[Volume]] = {name: [] for name in self._objects.records}
        for volume in self._objects.volumes.values():
            if volume.mark:
                marked.setdefault(volume.mark.record, []).append(volume)
        for name, volumes in marked.items():
            try:
                await self._settle(name, volumes, snapshot.requests.get(name))
            except ApiError as error:
                _log.warning("processing the kept data of %s failed: %s", name, error)
                failed = error
        if failed is not None:
            raise failed

    async def _settle(
        self, name: str, volumes: list[Volume], request: ChangeRequest | None
    ) -> None:
        record, now = self._objects.records.get(name), self._clock.now()
        # If somebody has deleted the record, the marks on the volumes still have what is needed.
        until = record.until if record else max(each.mark.until for each in volumes if each.mark)
        if record and request and (record.undo or record.revoked):
            ended = Condition(
                UNDONE,
                holds=True,
                reason=UNDONE,
                message="The change was undone, so its approvals are no longer valid.",
            )
            await self._statuses.report(Report("changerequests", request.meta, (ended,), {}))
        if record and record.undo and not record.undone:
            until += _WHILE_UNDOING
        if record and record.discard:
            self._discarded[name] = now
            await self._erase(record)
            await for_each(volumes, self._let_go)
            await self._end(record, request, Retention(released_at=render_time(now)))
        elif now >= until:
            await for_each(volumes, self._pass_on)
            await self._end(record, request, Retention(released_at=render_time(now)))
        elif record and record.undo:
            if not record.undone:
                await self._bring_back(record, request, now)
        elif (
            request and not (record and record.unused) and await self._was_never_made(request, now)
        ):
            await self._give_up(record, request, volumes)

    async def _give_up(
        self, record: KeptRecord | None, request: ChangeRequest, volumes: Sequence[Volume]
    ) -> None:
        """Stop keeping the volumes that nobody has deleted.

        The record of a namespace stays: its signature also covered what is in it.
        """
        unmade = [each for each in volumes if await self._has_its_claim(each)]
        await for_each(unmade, self._pass_on)
        if len(unmade) < len(volumes):
            return
        if record and request.target.kind == NAMESPACES:
            await self._tell(request, Retention())
            await self._objects.note(record, ANNOTATION_UNUSED, self._clock.now())
        else:
            await self._end(record, request, Retention())

    async def _pass_on(self, volume: Volume) -> None:
        """One record no longer keeps the volume. If another one still does, that one gets it."""
        mark, now = volume.mark, self._clock.now()
        for other in self._objects.records.values():
            keeps = (
                mark
                and other.name != mark.record
                and now < other.until
                and not (other.discard or other.unused)
            )
            if mark and keeps and any(each.name == volume.name for each in other.volumes):
                await self._objects.patch(
                    volume, {}, replace(mark, record=other.name, until=other.until)
                )
                return
        await self._let_go(volume)

    async def _was_never_made(self, request: ChangeRequest, now: datetime) -> bool:
        """Whether the signatures for a deletion have ended, and nobody has made it. False if that
        is unclear: deleting a namespace takes a while, and people may reject the request during
        that time.
        """
        status = self._statuses.current("changerequests", request.meta.name, request.meta.uid)
        outcome = read_progress(status).outcome
        if outcome not in _NEVER_MADE:
            self._over.pop(request.meta.name, None)
            return False
        if now - self._over.setdefault(request.meta.name, now) < IN_FLIGHT:
            return False
        return await self._stands(request.target)

    async def _has_its_claim(self, volume: Volume) -> bool:
        """Whether the claim that the mark names still has the volume, and nobody is deleting it."""
        mark = volume.mark
        if mark is None or not volume.has_claim or volume.uid_of_claim != mark.uid:
            return False
        return await self._stands(volume.claimed_by)

    async def _stands(self, target: Target) -> bool:
        try:
            live = await self._live.target(target, timeout=_SECONDS)
        except UnableError:
            return False
        return uid_of(live) == target.uid and not text(live, "metadata", "deletionTimestamp")

    async def _bring_back(
        self, record: KeptRecord, request: ChangeRequest | None, now: datetime
    ) -> None:
        """Free the volumes for new claims with the old names.

        Only the namespaces that people have named by UID get the data.
        """
        left = 0
        namespaces = {each.claim.partition("/")[0] for each in record.volumes}
        allowed = {namespace: await self._is_named(namespace, record) for namespace in namespaces}
        for listed in record.volumes:
            volume = self._objects.volumes.get(listed.name)
            if (
                volume is None
                or volume.user != listed.claim
                or self._has_moved_on(volume, listed, record)
            ):
                continue
            mark = volume.mark
            if mark and volume.uid_of_claim:
                mark = replace(mark, uid=volume.uid_of_claim)
            if (
                volume.phase == "Bound"
                and volume.uid_of_claim
                and (volume.uid_of_claim != listed.uid or await self._stands(volume.claimed_by))
            ):
                # It stays on Retain: people may delete what came back, and begin again.
                if mark != volume.mark:
                    await self._objects.patch(volume, {}, mark)
                continue
            left += 1
            if not volume.uid_of_claim:
                if not allowed[volume.namespace]:  # the namespace was deleted again
                    await self._objects.patch(volume, {"claimRef": {"uid": listed.uid}}, mark)
            # A volume that a new claim has just taken may still say Released.
            elif (
                not volume.has_claim
                and allowed[volume.namespace]
                and (volume.uid_of_claim == listed.uid or not await self._stands(volume.claimed_by))
            ):
                await self._objects.patch(
                    volume,
                    {"claimRef": {"uid": None, "resourceVersion": None}},
                    mark,
                    version=volume.version,
                )
        if not left:
            await self._objects.note(record, ANNOTATION_UNDONE, now)
            await self._tell(request, Retention(restored_at=render_time(now)))

    def _has_moved_on(self, volume: Volume, listed: ListedVolume, record: KeptRecord) -> bool:
        """Whether the volume came back, and was signed away again."""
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

    async def _is_named(self, namespace: str, record: KeptRecord) -> bool:
        try:
            live = await self._api.get(f"/api/v1/namespaces/{namespace}")
        except NotFoundError:
            return False
        return uid_of(live) in record.undo and not text(live, "metadata", "deletionTimestamp")

    async def _let_go(self, volume: Volume) -> None:
        """Give the volume its old policy back.

        If its claim is gone, the storage driver then deletes the disk.

        If somebody has given the volume to another claim by hand, it stays on Retain.
        """
        mark = volume.mark
        if mark is None:
            return
        spec: Json = {"persistentVolumeReclaimPolicy": mark.policy}
        version = ""
        if (volume.has_claim and volume.uid_of_claim != mark.uid) or not volume.claim:
            spec = {}
        # No new claim has taken the volume; Kubernetes only deletes a volume that counts as
        # released.
        elif not volume.uid_of_claim:
            spec["claimRef"] = {"uid": mark.uid}
            version = volume.version  # the patch fails if a claim takes the volume at this moment
        await self._objects.patch(volume, spec, None, version=version)

    async def _lock(self, record: KeptRecord) -> None:
        """Take back the volumes that an undo has freed, and that no claim has taken.

        Volumes that were on Retain before have no mark, and stay for good. Without this, a later
        claim of the old name would get their data.
        """
        for listed in record.volumes:
            volume = self._objects.volumes.get(listed.name)
            if volume and volume.user == listed.claim and not (volume.uid_of_claim or volume.mark):
                await self._objects.patch(
                    volume, {"claimRef": {"uid": listed.uid}}, None, version=volume.version
                )

    async def _end(
        self, record: KeptRecord | None, request: ChangeRequest | None, said: Retention
    ) -> None:
        if record is not None:
            if record.undo:
                await self._lock(record)
            await self._objects.forget(record)
        await self._tell(request, said)

    async def _tell(self, request: ChangeRequest | None, said: Retention) -> None:
        if request is not None:
            await self._statuses.report(
                Report("changerequests", request.meta, (), write_retention(said))
            )
