"""Retains the bound volumes of environments with `retainVolumes: Always`.

The operator acts before their PVCs are deleted (docs/operations/undo.md, Retain volumes always).

Everything that must outlive Countersign is in the volume's annotation (api/advance_retention.py).
The hold (policies/volume_hold.py) does the rest, so neither the webhook nor the operator has to run
while a PVC is deleted. The volume then stays Bound until the operator sets it to Retain.

An approval or own work may retain the same volume. Their records then list it, but it keeps the
annotation of `retainVolumes: Always`. reclaim.py says when the volume gets its policy back.

Each write to a volume has its resourceVersion as a precondition. If Kubernetes binds or releases
the volume meanwhile, the write fails, and the next pass plans again.
"""

import logging
from collections import defaultdict
from collections.abc import Awaitable, Callable, Sequence
from datetime import datetime, timedelta
from functools import cache, partial
from typing import Final, NamedTuple

from countersign.api.advance_retention import AdvanceRetention
from countersign.api.retained_volumes import RETAIN, Volume
from countersign.api.types import ProtectedEnvironment
from countersign.decision.snapshot import EnvironmentIndex, Snapshot
from countersign.features.undo.volumes.advance_deleted_pvcs import ReleasedVolumeRecorder
from countersign.features.undo.volumes.advance_plan import (
    differ_only_in_copies,
    plan_bound_volume,
    plan_released_volume,
    select_retaining_environments,
    with_copies,
)
from countersign.features.undo.volumes.advance_report import AdvanceRetentionReporter
from countersign.features.undo.volumes.copy_cache import CopyCache
from countersign.features.undo.volumes.hold_trial import HoldTrial
from countersign.features.undo.volumes.reclaim import (
    ReclaimReason,
    is_retain_promised,
    plan_reclaim,
    reclaim,
)
from countersign.features.undo.volumes.resets import ResetTracker
from countersign.features.undo.volumes.store import RetentionStore, run_in_batches
from countersign.kube.api import Clock, ConflictError

_log: Final = logging.getLogger(__name__)
# More writes wait for the next pass, so that the other reconcilers get their turn. Each write wakes
# the loop.
_MAX_WRITES_PER_PASS: Final = 200


class _Write(NamedTuple):
    volume: Volume
    run: Callable[[], Awaitable[object]]


class AdvanceRetentionReconciler:
    def __init__(
        self,
        clock: Clock,
        store: RetentionStore,
        copies: CopyCache,
        recorder: ReleasedVolumeRecorder,
        reporter: AdvanceRetentionReporter,
        hold: HoldTrial,
    ) -> None:
        self._clock = clock
        self._store = store
        self._copies = copies
        self._recorder = recorder
        self._reporter = reporter
        self._hold = hold
        self._resets = ResetTracker()

    async def reconcile(self, snapshot: Snapshot) -> None:
        """Writes the volumes that need it, and reports the result. Raises CountersignError."""
        now = self._clock.now().replace(microsecond=0)  # as in the annotation
        # The cache changes during a pass. The conditions must describe what this pass has checked.
        environments = list(snapshot.environments.values())
        retaining = [each for each in environments if each.retains_in_advance]
        unretained: list[tuple[Volume, list[ProtectedEnvironment]]] = []
        if retaining or any(each.advance for each in self._store.volumes.values()):
            self._copies.check()
            writes, unretained = self._plan_writes(snapshot, EnvironmentIndex(retaining), now)
            await run_in_batches(writes[:_MAX_WRITES_PER_PASS], partial(self._try_write, now))
        await self._hold.repeat(self._store.volumes.values())
        self._resets.forget_old_attempts({volume.uid for volume, _ in unretained}, now)
        await self._recorder.delete_records_without_volume()
        await self._reporter.report(
            environments, self._store.volumes, self._explain(unretained), self._hold.failure
        )

    def _plan_writes(
        self, snapshot: Snapshot, retaining: EnvironmentIndex, now: datetime
    ) -> tuple[list[_Write], list[tuple[Volume, list[ProtectedEnvironment]]]]:
        """Returns the writes, the most urgent first, and the volumes that are not retained yet.

        Each of these volumes comes with the environments that ask to retain it.
        """
        find_environments = cache(partial(_find_covering_environments, snapshot, retaining))
        urgent = []
        others = []
        unretained = []
        for volume in self._store.volumes.values():
            environments = select_retaining_environments(
                find_environments(volume.namespace), volume
            )
            try:
                write, is_unretained = self._plan_volume(volume, environments, snapshot, now)
            except Exception:  # noqa: BLE001  # The other volumes must still be retained.
                _log.exception("planning the retention of the volume %s failed", volume.name)
                write = None
                is_unretained = volume.has_bound_pvc
            if not is_unretained:
                others.append(write)
                continue
            unretained.append((volume, environments))
            if not self._resets.is_paused_after_resets(volume, now):
                urgent.append(write)
        # The newest volume comes first: it must not wait while thousands of old ones are retained.
        writes = [
            each
            for each in (*reversed(urgent), *others)
            if each and not self._resets.is_paused_after_error(each.volume, now)
        ]
        return writes, unretained

    def _plan_volume(
        self,
        volume: Volume,
        environments: Sequence[ProtectedEnvironment],
        snapshot: Snapshot,
        now: datetime,
    ) -> tuple[_Write | None, bool]:
        """Returns the volume's write, and whether the volume has yet to be retained."""
        period = max((each.keep_deleted for each in environments), default=timedelta())
        if not volume.has_bound_pvc:
            return self._plan_unbound(volume, period, snapshot, now), False
        namespace = self._copies.get_namespace(volume.namespace)
        claim = self._copies.get_existing(volume.namespaced_pvc_name, volume.claim_uid)
        if claim and self._copies.is_temporary(claim):
            period = timedelta()
        needs_retain = claim is None or self._must_stay_on_retain(volume, now)
        wanted = plan_bound_volume(volume, period, namespace, claim, now, needs_retain=needs_retain)
        if wanted is None:
            return None, False
        if not volume.is_retained_in_advance:
            return _Write(volume, partial(self._retain, volume, wanted, now)), True
        if claim is not None:
            return self._plan_update(volume, wanted, now), False
        if volume.policy == RETAIN:
            return None, False  # Kubernetes is about to release it.
        # The PVC is gone, and the hold keeps the volume from being released.
        return _Write(volume, partial(self._store.retain_in_advance, volume, wanted)), False

    def _must_stay_on_retain(self, volume: Volume, now: datetime) -> bool:
        """Whether the hold cannot replace a Retain that the operator has set on a bound volume."""
        if volume.policy == volume.original_policy:
            return False
        is_held = self._hold.holds(volume) and not volume.is_altered
        return not is_held or is_retain_promised(self._store, volume, now)

    def _plan_update(
        self, volume: Volume, wanted: AdvanceRetention, now: datetime
    ) -> _Write | None:
        """Plans the write for a bound volume that is retained, or whose retention is ending.

        Its retention is ending when no environment asks to retain it any more.
        """
        if wanted.ended and (end := self._plan_end(volume, now)):
            return end
        if wanted == volume.advance:
            return None
        if not differ_only_in_copies(wanted, volume.advance):
            return _Write(volume, partial(self._store.retain_in_advance, volume, wanted))
        if self._copies.may_update(volume.uid):
            return _Write(volume, partial(self._update_copies, volume, wanted))
        return None

    def _plan_unbound(
        self, volume: Volume, period: timedelta, snapshot: Snapshot, now: datetime
    ) -> _Write | None:
        """The write for a volume that is released, or that `undo` has made available."""
        if volume.advance is None:
            return None
        if volume.is_altered and not volume.claim_uid:
            return None  # The volume could not be read in full, so it may be bound.
        if end := self._plan_end(volume, now):
            return end
        records = self._store.list_records_of(volume)
        wanted = plan_released_volume(volume, volume.advance, period, now)
        if wanted != volume.advance:
            namespace = self._copies.get_last_seen(f"/{wanted.namespace}", wanted.namespace_uid)
            claim = self._copies.get_last_seen(volume.namespaced_pvc_name, wanted.uid)
            wanted = with_copies(wanted, namespace, claim)
            return _Write(volume, partial(self._recorder.note_release, volume, wanted, records))
        if (
            wanted.deadline
            and now <= wanted.deadline
            and not volume.is_terminating
            and self._recorder.needs_record(wanted, records)
        ):
            return _Write(
                volume, partial(self._recorder.write_record, volume, wanted, records, snapshot)
            )
        return None

    def _plan_end(self, volume: Volume, now: datetime) -> _Write | None:
        if plan_reclaim(self._store, volume, ReclaimReason.DEADLINE, now) is None:
            return None
        return _Write(volume, partial(self._end, volume, now))

    async def _end(self, volume: Volume, now: datetime) -> None:
        # A held volume does not change when its PVC goes, so its resourceVersion proves nothing.
        if volume.has_bound_pvc and not await self._recorder.does_pvc_exist(volume):
            return
        await reclaim(self._store, volume, ReclaimReason.DEADLINE, now)

    async def _retain(self, volume: Volume, retention: AdvanceRetention, now: datetime) -> None:
        await self._store.retain_in_advance(volume, retention)
        self._resets.count_attempt(volume, now)

    async def _update_copies(self, volume: Volume, retention: AdvanceRetention) -> None:
        await self._store.retain_in_advance(volume, retention)
        self._copies.count_update(volume.uid)

    async def _try_write(self, now: datetime, write: _Write) -> None:
        """Runs a write and notes any failure, so that the other volumes are still retained."""
        try:
            await write.run()
        except ConflictError:
            _log.info("the volume %s has changed meanwhile", write.volume.name)
        except Exception as error:  # noqa: BLE001  # reported in the log and the conditions
            _log.warning("retaining the volume %s failed: %s", write.volume.name, error)
            self._resets.record_error(write.volume, str(error), now)

    def _explain(
        self, unretained: Sequence[tuple[Volume, Sequence[ProtectedEnvironment]]]
    ) -> dict[str, dict[str, str]]:
        """Returns why each volume is still not retained, by environment and volume name."""
        reasons: defaultdict[str, dict[str, str]] = defaultdict(dict)
        for planned, environments in unretained:
            volume = self._store.volumes.get(planned.name)
            if volume is None or volume.is_retained_in_advance:
                continue
            for environment in environments:
                reason = self._resets.explain_why_unretained(volume)
                reasons[environment.meta.name][volume.name] = reason
        return reasons


def _find_covering_environments(
    snapshot: Snapshot, index: EnvironmentIndex, name: str
) -> Sequence[ProtectedEnvironment]:
    namespace = snapshot.namespaces.get(name)
    if namespace is None:
        return ()
    return index.find_for_namespace(name, namespace.labels)
