"""Keeps the data of signed deletions, so that people can undo them (docs/rules.md, What is kept).

Before a deletion counts as approved, the operator sets its volumes to Retain, writes a record, and
has the history follow the deletion. Only then does the webhook allow the deletion.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from countersign.api.protected_kinds import CLAIMS, NAMESPACES, fixed_losses
from countersign.api.retained_volumes import RETAIN, KeptRecord, ListedVolume, Volume, as_listed
from countersign.api.retention import Retention
from countersign.api.status_types import LossList
from countersign.api.types import ChangeRequest, Target
from countersign.cache.owners import is_scratch
from countersign.cache.views import LiveLook
from countersign.decision.snapshot import Snapshot
from countersign.decision.undo_window import kept_for, takes_others_along
from countersign.features.undo.volumes.inventory import take_inventory
from countersign.features.undo.volumes.own_work import OwnVolumes
from countersign.features.undo.volumes.release import IN_FLIGHT, Release
from countersign.features.undo.volumes.status import (
    balancers,
    count_volumes,
    in_history,
    not_in_history,
    unkept,
    unwritable,
)
from countersign.features.undo.volumes.store import KeptObjects, for_each
from countersign.kube.api import Api, Clock
from countersign.kube.document import Json, mapping, uid_of
from countersign.kube.durations import render_duration
from countersign.kube.times import render_time
from countersign.operator.status import StatusBoard

_SECONDS: Final = 10.0
_OWNERS_EVERY: Final = timedelta(seconds=10)  # how often to read which claims an owner has


@dataclass(frozen=True, slots=True)
class History:
    keeps: bool
    """Whether the history is switched on."""
    secrets: bool
    """Whether it keeps the contents of Secrets."""
    follows: Callable[[str], bool]
    """Whether it will see all that goes with the deletion of this change request."""
    erase: Callable[[KeptRecord], Awaitable[None]]
    """Deletes what it has of a record."""
    fault: Callable[[], Awaitable[str]]
    """Why it cannot be written, by a recent trial write; "" if it can."""


class KeptDeletions:
    def __init__(
        self,
        api: Api,
        clock: Clock,
        live: LiveLook,
        statuses: StatusBoard,
        objects: KeptObjects,
        history: History,
    ) -> None:
        self._api = api
        self._clock = clock
        self._live = live
        self._objects = objects
        self._history = history
        # By change request: the claims that would be deleted with an owner.
        self._owned: dict[str, tuple[datetime, frozenset[str]]] = {}
        self._own = OwnVolumes(clock, live, objects)
        self._release = Release(api, clock, live, statuses, objects, history.erase)

    async def planned(
        self, request: ChangeRequest, snapshot: Snapshot, losses: LossList
    ) -> Retention:
        """What would be kept if the history can be written. Raises CountersignError."""
        self._objects.check()
        span, target = kept_for(request, snapshot), request.target
        if self._objects.is_ours(target):
            return Retention(
                lost=("all that Countersign keeps under this name. Nobody can undo it then",)
            )
        lost = [*balancers(losses), *await unkept(self._api, self._objects.volumes, target)]
        if span:
            lost += await not_in_history(
                self._api, target, keeps=self._history.keeps, secrets=self._history.secrets
            )
        volumes = count_volumes(await self._going(request))
        if not span:
            return volumes._replace(lost=(*filter(None, [volumes.volumes]), *lost))
        return volumes._replace(
            span=render_duration(span),
            objects=self._in_history(target),
            lost=tuple(lost),
            covers_all_objects=self._covers_all_objects(target),
        )

    async def store_fault(self) -> str:
        return await self._history.fault()

    def needs_store(self, request: ChangeRequest, snapshot: Snapshot) -> bool:
        """Whether the history is meant to record the objects of this deletion."""
        return bool(
            self._in_history(request.target)
            and not self._objects.is_ours(request.target)
            and kept_for(request, snapshot)
        )

    def revised(
        self, request: ChangeRequest, snapshot: Snapshot, retention: Retention, *, writable: bool
    ) -> Retention:
        """Promise the objects only while the history can be written."""
        warning = unwritable(request.target)
        lost = tuple(each for each in retention.lost if each != warning)
        if not writable:
            return retention._replace(objects="", lost=(warning, *lost), covers_all_objects=True)
        if lost == retention.lost:
            return retention
        span = "" if retention.until else render_duration(kept_for(request, snapshot))
        return retention._replace(
            span=span,
            objects=self._in_history(request.target),
            lost=lost,
            covers_all_objects=self._covers_all_objects(request.target),
        )

    def _in_history(self, target: Target) -> str:
        return in_history(target, secrets=self._history.secrets) if self._history.keeps else ""

    def _covers_all_objects(self, target: Target) -> bool:
        """Whether `in_history` or `not_in_history` accounts for all that the target takes along."""
        return target.kind == NAMESPACES or (
            bool(self._in_history(target)) and takes_others_along(target.kind)
        )

    def is_ready(self, request: ChangeRequest, snapshot: Snapshot) -> bool:
        """Whether the deletion may begin, once `keep` has returned. Raises UnableError."""
        if not self.needs_store(request, snapshot):
            return True
        return not takes_others_along(request.target.kind) or self._history.follows(
            request.meta.name
        )

    async def keep(
        self,
        request: ChangeRequest,
        signers: Sequence[str],
        usable_until: datetime,
        snapshot: Snapshot,
        planned: Retention,
        *,
        promised: bool,
    ) -> Retention:
        """Keep the data of an approved deletion.

        Call it again for data that was added since. `promised`: whether reviewers were told that
        its objects can be restored. Raises CountersignError.
        """
        self._objects.check()
        name, span = request.meta.name, kept_for(request, snapshot)
        if not span or self._objects.is_ours(request.target) or self._release.is_paused(name):
            return planned
        record = self._objects.records.get(name)
        if record and record.undo:
            return planned  # people are undoing the deletion, and new claims have the volumes
        going = await self._going(request)
        if not going and not self._in_history(request.target):
            return planned
        until = max(record.until, usable_until + span) if record else usable_until + span
        listed = {each.name for each in record.volumes} if record else set()
        if (
            record is None
            or record.until < until
            or record.unused
            or "history" not in record.told
            or mapping(record.told, "history").get("promised", True) != promised
            or not {each.name for each in going} <= listed
        ):
            owned = [
                each.meta.uid
                for each in snapshot.namespaces.values()
                if request.target.uid in each.owners
            ]
            # Clocks differ, too.
            since, usable = (
                (request.meta.created or self._clock.now()) - IN_FLIGHT,
                usable_until + IN_FLIGHT,
            )
            history = {
                "uids": [request.target.uid, *owned],
                "since": render_time(since),
                "usable": render_time(usable),
                **({} if promised else {"promised": False}),
            }
            await self._write(
                request,
                {"signers": list(signers), "until": render_time(until), "history": history},
                record,
                going,
            )
        await for_each(
            [each for each in going if self._must_take(each, name, until)],
            lambda volume: self._objects.take(volume, name, until),
        )
        kept = [
            each
            for each in self._objects.volumes.values()
            if each in going or (each.mark and each.mark.record == name)
        ]
        return count_volumes(kept)._replace(
            until=until.date(),
            objects=self._in_history(request.target),
            lost=planned.lost,
            covers_all_objects=self._covers_all_objects(request.target),
        )

    def has(self, request: ChangeRequest) -> bool:
        """Whether the data of a deletion is kept now: there is a record, and all its volumes are on
        Retain. Raises UnableError.
        """
        self._objects.check()
        record = self._objects.records.get(request.meta.name)
        volumes = (
            [self._objects.volumes.get(each.name) for each in record.volumes] if record else []
        )
        return record is not None and all(
            volume is not None and volume.policy == RETAIN for volume in volumes
        )

    async def _going(self, request: ChangeRequest) -> list[Volume]:
        """The volumes whose claims would be deleted with the target. Raises CountersignError."""
        target, bound = (
            request.target,
            [each for each in self._objects.volumes.values() if each.has_claim],
        )
        if target.kind == NAMESPACES:
            return [each for each in bound if each.namespace == target.name]
        if target.kind == CLAIMS:
            return [each for each in bound if each.uid_of_claim == target.uid]
        if fixed_losses(target) is not None:
            return []
        now = self._clock.now()
        looked, claims = self._owned.get(request.meta.name, (now - _OWNERS_EVERY, frozenset[str]()))
        if now - looked >= _OWNERS_EVERY:
            found = (await self._live.losses(target, timeout=_SECONDS)).claims
            claims = frozenset(
                f"{target.namespace}/{claim}" if target.namespace else claim for claim in found
            )
            self._owned[request.meta.name] = (now, claims)
        return [each for each in bound if each.user in claims]

    async def _write(
        self,
        request: ChangeRequest,
        terms: Json,
        record: KeptRecord | None,
        going: Sequence[Volume],
    ) -> None:
        """Write the record, or add to it."""
        name, target, uids = (
            request.meta.name,
            request.target,
            {each.uid_of_claim for each in going},
        )
        claims = [
            claim
            for namespace in sorted({each.namespace for each in going})
            async for part in self._api.parts(
                f"/api/v1/namespaces/{namespace}/{CLAIMS.resource}", timeout=_SECONDS
            )
            for claim in part.objects
            if uid_of(claim) in uids and (target.kind == CLAIMS or not is_scratch(claim))
        ]
        listed = {each.name: _as_json(each) for each in (record.volumes if record else ())}
        said = {
            "request": name,
            "target": {
                member: getattr(target, member)
                for member in ("group", "resource", "namespace", "name", "uid")
            },
            "requester": request.requester.username,
            "approved": render_time(self._clock.now()),
            "volumes": list((listed | {each.name: as_listed(each) for each in going}).values()),
            # Only an older plugin shows it.
            "notCopied": [
                "everything but claims: a newer kubectl countersign brings the rest back"
            ],
            **terms,
        }
        # Taken once: a later one could miss what the deletion has already removed.
        inventory = (
            await take_inventory(self._api, self._live, target)
            if (record is None or record.unused) and self._in_history(target)
            else []
        )
        await self._objects.write(name, said, claims, request.environments, inventory)

    def _must_take(self, volume: Volume, record: str, until: datetime) -> bool:
        """Whether the volume is not kept for this record yet.

        Of several deletions, such as that of the claim alone, the last approved one has it.
        """
        if volume.policy != RETAIN:
            return True
        if volume.mark is None:
            return False
        if volume.mark.record == record:
            return volume.mark.until < until
        ours, other = (self._objects.records.get(name) for name in (record, volume.mark.record))
        return (
            ours is None
            or other is None
            or other.is_own_work
            or (other.approved, other.name) < (ours.approved, ours.name)
        )

    async def reconcile(self, snapshot: Snapshot) -> None:
        """Process all records and kept volumes. Raises CountersignError."""
        self._objects.check()
        self._owned = {
            name: owned for name, owned in self._owned.items() if name in snapshot.requests
        }
        try:
            await self._own.keep(snapshot, self._release.is_paused)
        finally:
            await self._release.reconcile(snapshot)


def _as_json(volume: ListedVolume) -> Json:
    return {member: getattr(volume, member) for member in ListedVolume.__slots__}
