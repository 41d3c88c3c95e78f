"""Retains the volumes that their creator may delete without approval, as own work.

Such a deletion is allowed at once, and the disk is gone seconds later. So the operator retains the
volume from the moment that it is bound (docs/reference/retained-volumes.md). It sets Retain, unless
the hold keeps the disk. The saved creator then tells the webhook that the record exists.
"""

import logging
from collections import defaultdict
from collections.abc import Callable
from datetime import datetime, timedelta
from functools import partial
from math import inf
from typing import Final

from countersign.api.names import OWN_WORK_PREFIX, PERSON_PREFIX
from countersign.api.retained_volumes import RETAIN, Volume
from countersign.cache.views import LiveReader, LiveReadQuery
from countersign.decision.snapshot import Snapshot
from countersign.decision.undo_window import get_own_work_period, get_own_work_retention
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.volumes.copies import copy_claim
from countersign.features.undo.volumes.copy_cache import CopyCache
from countersign.features.undo.volumes.hold_trial import HoldTrial
from countersign.features.undo.volumes.reclaim import ReclaimReason, reclaim
from countersign.features.undo.volumes.record import DeletionRecord, RecordKind
from countersign.features.undo.volumes.store import (
    RetentionStore,
    build_recorded_volume,
    run_in_batches,
    run_in_order,
)
from countersign.kube.api import Clock
from countersign.kube.document import get_alteration, get_owner_uids, get_string

_log: Final = logging.getLogger(__name__)
# the maximum number of deleted PVCs' disks that are retained per creator, since cloud providers
# limit the number of disks
_MAX_DISKS_PER_CREATOR: Final = 50
# The time limit for one pass in seconds, so that the other reconcilers get their turn.
_TIME_BUDGET: Final = 1.0
_TIMEOUT_SECONDS: Final = 5.0


class OwnWorkRetainer:
    def __init__(
        self,
        clock: Clock,
        live: LiveReader,
        store: RetentionStore,
        copies: CopyCache,
        hold: HoldTrial,
    ) -> None:
        self._clock = clock
        self._live = live
        self._store = store
        self._copies = copies
        self._hold = hold
        # volumes already found not to need retention; each is skipped until it changes
        self._not_own_work: set[Volume] = set()
        self._failed_at: dict[Volume, float] = {}

    async def retain_agent_created_volumes(
        self, snapshot: Snapshot, is_paused: Callable[[str], bool]
    ) -> None:
        """Retain each bound volume that its creator may delete without approval (own work).

        `is_paused` says whether a record was just discarded. Raises CountersignError.
        """
        volumes = [
            volume
            for volume in reversed(self._store.volumes.values())
            if volume.has_bound_pvc
            and self._may_need_retaining(volume)
            and not is_paused(OWN_WORK_PREFIX + volume.claim_uid)
        ]
        self._not_own_work &= set(volumes)
        self._failed_at = {
            volume: self._failed_at[volume] for volume in volumes if volume in self._failed_at
        }
        # The newest comes first. Those that failed come last, or they might use up all the time.
        volumes.sort(key=lambda volume: self._failed_at.get(volume, -inf))
        stop_at = self._clock.monotonic() + _TIME_BUDGET
        await run_in_order(volumes, partial(self._retain_if_young, snapshot, stop_at))

    async def _retain_if_young(self, snapshot: Snapshot, stop_at: float, volume: Volume) -> None:
        """Retains the volume if it is new enough to be own work, unless `stop_at` has passed."""
        namespace = snapshot.namespaces.get(volume.namespace)
        if namespace is None or volume.created is None or volume in self._not_own_work:
            return
        covering = snapshot.covering.find_for_namespace(volume.namespace, namespace.labels)
        own_work_until = volume.created + get_own_work_period(covering)
        span = get_own_work_retention(covering)
        if not span or self._clock.now() > own_work_until or self._clock.monotonic() >= stop_at:
            return
        environments = [environment.meta.name for environment in covering]
        try:
            await self._retain_if_agent_created(volume, own_work_until + span, environments)
        except Exception as error:
            _log.warning("retaining the volume %s failed: %s", volume.name, error)
            self._failed_at[volume] = self._clock.monotonic()
            raise

    def _may_need_retaining(self, volume: Volume) -> bool:
        if volume.policy != RETAIN and not self._hold.holds(volume):
            return True
        if volume.original_policy == RETAIN:
            return False
        has_record = OWN_WORK_PREFIX + volume.claim_uid in self._store.records
        if volume.retention is None:
            # A volume that is retained in advance needs the record too: it limits how long the
            # disk stays if its creator deletes it.
            return not (has_record and volume.creator)
        # So does one that an approval has retained first, since that retention may end sooner.
        approval = self._store.records.get(volume.retention.record)
        return not has_record and approval is not None and not approval.restoring_into

    async def _retain_if_agent_created(
        self, volume: Volume, retain_until: datetime, environments: list[str]
    ) -> None:
        target = volume.pvc_as_target
        claim = await self._live.read_partial(target, timeout=_TIMEOUT_SECONDS)
        if claim and not (get_string(claim, "spec", "volumeName") or get_alteration(claim)):
            return  # Kubernetes is still binding the PVC to the volume
        live_read = await self._live.read_live(
            LiveReadQuery(losses=(target,), with_creators=True), timeout=_TIMEOUT_SECONDS
        )
        creator = min(live_read.losses[target].creators or {""})
        if not (claim and creator):
            self._not_own_work.add(volume)
            return
        record = DeletionRecord(
            name=OWN_WORK_PREFIX + target.uid,
            target=ObjectLocation("", "", target.resource, target.namespace, target.name),
            target_uid=target.uid,
            requester=creator.removeprefix(PERSON_PREFIX),
            approved=self._clock.now(),
            until=retain_until,
            volumes=[build_recorded_volume(volume)],
            owners=sorted(get_owner_uids(claim)),
        )
        copies = [copy_claim(claim)]
        if namespace := self._copies.get_namespace(volume.namespace):
            copies.append(namespace)
        await self._store.write_deletion_record(record, copies, environments)
        volume = self._store.volumes.get(volume.name, volume)
        if volume.advance and self._hold.holds(volume):
            await self._store.annotate_volume(volume, volume.advance._replace(creator=creator))
        elif volume.retention is None or volume.policy != RETAIN:
            await self._store.retain_volume(volume, record.name, retain_until, creator)

    async def release_volumes_over_limit(self) -> None:
        """Gives up the released disks that exceed their creator's limit, which may erase them.

        The disks of the shortest-lived PVCs go first, since they most likely held scratch data.
        """
        now = self._clock.now()
        by_creator: defaultdict[str, list[tuple[Volume, DeletionRecord]]] = defaultdict(list)
        for volume in self._store.volumes.values():
            if volume.retention is None or volume.phase != "Released":
                continue
            record = self._store.records.get(volume.retention.record)
            if record and record.kind is RecordKind.OWN_WORK and not record.restoring_into:
                by_creator[record.requester].append((volume, record))
        over_limit = []
        for released in by_creator.values():
            released.sort(key=lambda pair: (_measure_lifetime(pair[0], now), pair[1].approved))
            over_limit += released[:-_MAX_DISKS_PER_CREATOR]
        await run_in_batches(over_limit, lambda pair: self._drop_disk(*pair))

    async def _drop_disk(self, volume: Volume, record: DeletionRecord) -> None:
        if await reclaim(self._store, volume, ReclaimReason.CAP, self._clock.now()):
            await self._store.delete_deletion_record(record)


def _measure_lifetime(released: Volume, now: datetime) -> timedelta:
    """How long a volume was in use. Kubernetes sets both times, also while no operator runs."""
    return (released.phase_since or now) - (released.created or now)
