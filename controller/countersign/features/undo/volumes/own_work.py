"""Keeps the volumes that their maker may delete without a signature (docs/undo.md, Volumes).

Such a deletion passes at once, and a disk is gone seconds later. So the operator keeps the volume
from the moment that it is bound.
"""

from collections import defaultdict
from collections.abc import Callable
from datetime import datetime
from typing import Final

from countersign.api.names import OWN_WORK, PERSON
from countersign.api.retained_volumes import RETAIN, KeptRecord, Volume, as_listed
from countersign.cache.views import LiveLook, Question
from countersign.decision.snapshot import Snapshot
from countersign.decision.undo_window import own_work_times
from countersign.features.undo.volumes.store import KeptObjects
from countersign.kube.api import Clock
from countersign.kube.document import text
from countersign.kube.times import render_time

_MOST: Final = 50  # disks of deleted claims for one maker: clouds limit the number of disks
_AT_ONCE: Final = 1.0  # the most seconds in one call; then the other reconcilers run
_SECONDS: Final = 5.0


class OwnVolumes:
    def __init__(self, clock: Clock, live: LiveLook, objects: KeptObjects) -> None:
        self._clock = clock
        self._live = live
        self._objects = objects
        self._of_nobody: set[Volume] = set()  # asked about, and not changed since

    async def keep(self, snapshot: Snapshot, is_paused: Callable[[str], bool]) -> None:
        """`is_paused`: whether people have just discarded a record. Raises CountersignError."""
        now, began = self._clock.now(), self._clock.monotonic()
        bound = [
            each
            for each in self._objects.volumes.values()
            if each.has_claim and each.policy != RETAIN
        ]
        self._of_nobody &= set(bound)
        for volume in reversed(bound):
            namespace, name = (
                snapshot.namespaces.get(volume.namespace),
                OWN_WORK + volume.uid_of_claim,
            )
            if (
                namespace is None
                or volume.created is None
                or volume in self._of_nobody
                or is_paused(name)
            ):
                continue
            covering = snapshot.covering.of(volume.namespace, namespace.labels)
            free, span = own_work_times(covering)
            if span and now <= volume.created + free and self._clock.monotonic() - began < _AT_ONCE:
                await self._keep(
                    volume,
                    name,
                    volume.created + free + span,
                    [each.meta.name for each in covering],
                )
        await self._make_room()

    async def _keep(
        self, volume: Volume, name: str, until: datetime, environments: list[str]
    ) -> None:
        target = volume.claimed_by
        claim = await self._live.target(target, timeout=_SECONDS)
        if claim and not text(claim, "spec", "volumeName"):
            return  # Kubernetes is binding them
        look = await self._live.look(Question(losses=(target,), makers=True), timeout=_SECONDS)
        maker = min(look.losses[target].makers or {""})
        if not (claim and maker):
            self._of_nobody.add(volume)
            return
        said = {
            "target": {
                member: getattr(target, member)
                for member in ("group", "resource", "namespace", "name", "uid")
            },
            "requester": maker.removeprefix(PERSON),
            "signers": [],
            "approved": render_time(self._clock.now()),
            "until": render_time(until),
            "volumes": [as_listed(volume)],
        }
        await self._objects.write(name, said, [claim], environments)
        await self._objects.take(self._objects.volumes.get(volume.name, volume), name, until, maker)

    async def _make_room(self) -> None:
        released: defaultdict[str, list[tuple[KeptRecord, Volume, str]]] = defaultdict(list)
        for volume in self._objects.volumes.values():
            record = self._objects.records.get(volume.mark.record) if volume.mark else None
            if (
                volume.mark
                and record
                and record.is_own_work
                and not record.undo
                and volume.phase == "Released"
            ):
                released[text(record.told, "requester")].append(
                    (record, volume, volume.mark.policy)
                )
        for kept in released.values():
            for record, volume, policy in sorted(kept, key=lambda each: each[0].approved)[:-_MOST]:
                await self._objects.patch(
                    volume, {"persistentVolumeReclaimPolicy": policy}, None, version=volume.version
                )
                await self._objects.forget(record)
