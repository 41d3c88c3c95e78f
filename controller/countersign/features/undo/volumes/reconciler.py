"""Retains the data of approved deletions, so that people can undo them.

Before a deletion counts as approved, the operator writes a deletion record, sets its volumes to
Retain, and extends the history webhook to cover the deletion. Only then does the admission webhook
allow the deletion (docs/reference/decision-rules.md, Retention of deleted data).
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import partial
from typing import Final

from countersign.api.protected_kinds import NAMESPACES, PVCS, get_affected_namespace
from countersign.api.retained_volumes import RETAIN, Volume
from countersign.api.retention import Retention
from countersign.api.status_types import LossList
from countersign.api.types import ChangeRequest
from countersign.cache.views import LiveReader, PvcsAtRisk
from countersign.decision.snapshot import Snapshot
from countersign.decision.undo_window import get_retention_period, has_cascading_deletions
from countersign.features.undo.history.approved_deletions import ApprovedDeletionScope
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.inventory import render_inventory
from countersign.features.undo.volumes.advance import AdvanceRetentionReconciler
from countersign.features.undo.volumes.copies import Copy, copy_claim
from countersign.features.undo.volumes.copy_cache import CopyCache
from countersign.features.undo.volumes.copy_updates import CopyUpdateReconciler
from countersign.features.undo.volumes.hold_trial import HoldTrial
from countersign.features.undo.volumes.inventory import list_objects_deleted_with_target
from countersign.features.undo.volumes.own_work import OwnWorkRetainer
from countersign.features.undo.volumes.record import DeletionRecord, RecordedVolume, RecordKind
from countersign.features.undo.volumes.record_lifecycle import IN_FLIGHT, RecordLifecycleReconciler
from countersign.features.undo.volumes.reinstallation import find_installation, postpone_deadlines
from countersign.features.undo.volumes.status import (
    describe_custom_contents,
    describe_data_left_to_finalizers,
    describe_loss_if_history_unwritable,
    describe_objects_saved_in_history,
    describe_unrestorable_objects,
    describe_unretainable_data,
    is_never_restored,
    name_terminating_volumes,
    select_load_balancer_losses,
    summarize_volume_count_and_size,
)
from countersign.features.undo.volumes.store import (
    RetentionStore,
    build_recorded_volume,
    run_in_batches,
    run_in_order,
)
from countersign.kube.api import Api, Clock
from countersign.kube.document import get_uid
from countersign.kube.durations import render_duration
from countersign.kube.errors import CannotDecideError
from countersign.operator.status import StatusWriter

_log: Final = logging.getLogger(__name__)
_TIMEOUT_SECONDS: Final = 10.0
_PVC_REFRESH: Final = timedelta(seconds=10)  # how often to re-read which PVCs a deletion risks
_PAUSE_FACTOR: Final = 5  # A lookup is repeated no sooner than after this many times its duration.
_MAX_INVENTORY_LISTS: Final = 25  # for all requests together, since each buffers a page of 2 MB


@dataclass(frozen=True, slots=True)
class _PvcLookup:
    valid_until: datetime
    pvcs: PvcsAtRisk
    error: str = ""


@dataclass(frozen=True, slots=True)
class HistoryHooks:
    """What the retention of volumes needs from the history. operator_wiring.py supplies it."""

    enabled: bool
    """Whether the history is switched on."""
    secrets: bool
    """Whether the history records the contents of Secrets."""
    covers_deletion: Callable[[str], bool]
    """Whether the history webhook will see every object deleted under this change request."""
    erase: Callable[[DeletionRecord], Awaitable[None]]
    """Deletes the history entries that belong to a deletion record."""
    get_write_error: Callable[[], Awaitable[str]]
    """Why the history cannot be written, according to a recent dry-run write; "" if it can."""


class RetentionReconciler:
    def __init__(
        self,
        api: Api,
        clock: Clock,
        live: LiveReader,
        statuses: StatusWriter,
        store: RetentionStore,
        history: HistoryHooks,
        *,
        advance: AdvanceRetentionReconciler,
        copies: CopyCache,
        hold: HoldTrial,
    ) -> None:
        self._api = api
        self._clock = clock
        self._live = live
        self._store = store
        self._history = history
        self._advance = advance
        self._copies = copies
        self._retained_altered: set[Volume] = set()
        self._lookups: dict[str, _PvcLookup] = {}  # by change request
        self._list_slots = asyncio.Semaphore(_MAX_INVENTORY_LISTS)
        self._own_work = OwnWorkRetainer(clock, live, store, copies, hold)
        self._copy_updates = CopyUpdateReconciler(store, copies)
        self._lifecycle = RecordLifecycleReconciler(
            api, clock, live, statuses, store, history.erase
        )

    async def plan_data_retention(
        self, change_request: ChangeRequest, snapshot: Snapshot, losses: LossList
    ) -> Retention:
        """Returns what the deletion would retain, and what would be permanently lost.

        It assumes that the history can be written. Raises CountersignError.
        """
        self._store.check()
        span = get_retention_period(change_request, snapshot)
        target = change_request.target
        if self._store.does_target_store_retained_data(target):
            return Retention(
                lost=("all that Countersign keeps under this name. Nobody can undo it then",)
            )
        lost = [
            *select_load_balancer_losses(losses),
            *await describe_unretainable_data(self._api, self._store.volumes, target),
            *await describe_data_left_to_finalizers(self._live, target, snapshot.exempt_finalizers),
            *await describe_custom_contents(self._api, target, snapshot),
        ]
        if span:
            lost += await describe_unrestorable_objects(
                self._api,
                change_request,
                history_enabled=self._history.enabled,
                secrets=self._history.secrets,
            )
        affected = await self._find_affected_volumes(change_request)
        volumes = self._summarize_volumes(change_request, affected)
        if not span:
            return volumes._replace(lost=(*filter(None, [volumes.volume_count_and_size]), *lost))
        retention = volumes._replace(span=render_duration(span), lost=tuple(lost))
        return self._promise_objects(change_request, retention)

    async def get_history_write_error(self) -> str:
        return await self._history.get_write_error()

    def should_history_record_deletion(
        self, change_request: ChangeRequest, snapshot: Snapshot
    ) -> bool:
        """Whether the history is meant to record the objects of this deletion."""
        return bool(
            self._describe_recorded_objects(change_request)
            and not self._store.does_target_store_retained_data(change_request.target)
            and get_retention_period(change_request, snapshot)
        )

    def adjust_retention_for_history_health(
        self,
        change_request: ChangeRequest,
        snapshot: Snapshot,
        retention: Retention,
        *,
        is_history_writable: bool,
    ) -> Retention:
        """Returns a retention that promises to restore objects only if the history is writable."""
        warning = describe_loss_if_history_unwritable(change_request.target)
        lost = tuple(each for each in retention.lost if each != warning)
        if not is_history_writable:
            return retention._replace(objects="", lost=(warning, *lost), covers_all_objects=True)
        if lost == retention.lost:
            return retention
        span = ""
        if not retention.until:
            span = render_duration(get_retention_period(change_request, snapshot))
        return self._promise_objects(change_request, retention._replace(span=span, lost=lost))

    async def exclude_terminating_volumes(
        self, change_request: ChangeRequest, retention: Retention
    ) -> Retention:
        """Returns a retention that lists the target's terminating volumes as lost.

        Somebody may delete a volume at any time while the request is open. Raises CountersignError.
        """
        namespace = get_affected_namespace(change_request.target)
        candidates = self._store.terminating_volumes.values()
        is_possible = any(namespace in ("", volume.namespace) for volume in candidates)
        if not (is_possible and retention.restorable_items):
            return retention
        affected = await self._find_affected_volumes(change_request)
        terminating = [volume for volume in affected if volume.is_terminating]
        if not terminating:
            return retention
        others = [volume for volume in affected if not volume.is_terminating]
        summary = self._summarize_volumes(change_request, others)
        return retention._replace(
            volume_count=summary.volume_count,
            volume_size=summary.volume_size,
            lost=name_terminating_volumes(retention.lost, terminating),
        )

    def _describe_recorded_objects(self, change_request: ChangeRequest) -> str:
        if not self._history.enabled:
            return ""
        target = change_request.target
        pvc_uids = (volume.claim_uid for volume in self._store.volumes.values())
        if target.kind == PVCS and target.uid not in pvc_uids:
            return "a copy of it"  # Any other PVC is saved and restored with its volume.
        return describe_objects_saved_in_history(change_request, secrets=self._history.secrets)

    def _promise_objects(self, request: ChangeRequest, retention: Retention) -> Retention:
        """Adds what the history records, and whether that and `lost` cover all that is deleted."""
        objects = self._describe_recorded_objects(request)
        if is_never_restored(request.target):
            objects = ""
        records_dependents = bool(objects) and has_cascading_deletions(request)
        covers_all = request.target.kind == NAMESPACES or records_dependents
        return retention._replace(objects=objects, covers_all_objects=covers_all)

    def is_ready_for_deletion(self, change_request: ChangeRequest, snapshot: Snapshot) -> bool:
        """Whether the deletion may begin, once `retain_data_of_approved_deletion` has returned.

        Raises CannotDecideError.
        """
        if not self.should_history_record_deletion(change_request, snapshot):
            return True
        return not has_cascading_deletions(change_request) or self._history.covers_deletion(
            change_request.meta.name
        )

    async def retain_data_of_approved_deletion(
        self,
        change_request: ChangeRequest,
        approvers: Sequence[str],
        approval_expiry: datetime,
        snapshot: Snapshot,
        planned_retention: Retention,
        *,
        is_promised: bool,
    ) -> Retention:
        """Retain the data of an approved deletion.

        It writes the deletion record, sets the volumes to Retain, and returns what is retained now.
        If there is nothing to retain, it returns `planned_retention` unchanged.

        Call it again to cover data that was added since. `is_promised` says whether reviewers were
        told that its objects can be restored. Raises CountersignError.
        """
        self._store.check()
        name = change_request.meta.name
        target = change_request.target
        span = get_retention_period(change_request, snapshot)
        if (
            not span
            or self._store.does_target_store_retained_data(target)
            or self._lifecycle.was_record_recently_discarded(name)
        ):
            return planned_retention
        record = self._store.records.get(name)
        if record and record.restoring_into:
            # Somebody is undoing the deletion, and new PVCs are bound to the volumes.
            return planned_retention
        affected_volumes = await self._find_affected_volumes(change_request)
        if not affected_volumes and not self._describe_recorded_objects(change_request):
            return planned_retention

        until = approval_expiry + span
        if record:
            until = max(record.until, until)
        if not _is_record_up_to_date(record, affected_volumes, until, is_promised=is_promised):
            is_pvc = target.kind == PVCS
            wanted = DeletionRecord(
                name=name,
                target=ObjectLocation(
                    target.group, "", target.resource, target.namespace, target.name
                ),
                target_uid=target.uid,
                requester=change_request.requester.username,
                approved=self._clock.now(),
                until=until,
                volumes=list(map(build_recorded_volume, affected_volumes)),
                signers=approvers,
                scope=self._build_scope(
                    change_request, snapshot, approval_expiry, is_promised=is_promised
                ),
                is_saved_before_trigger=is_pvc and change_request.is_triggered_deletion,
            )
            await self._write_deletion_record(change_request, wanted, record)

        retained = await self._retain_volumes(affected_volumes, name, until)
        restorable = [volume for volume in retained if not volume.is_terminating]
        retention = self._summarize_volumes(change_request, restorable)
        retention = retention._replace(until=until.date(), lost=planned_retention.lost)
        return self._promise_objects(change_request, retention)

    def _summarize_volumes(self, request: ChangeRequest, volumes: Sequence[Volume]) -> Retention:
        """Returns the number and the total size of the target's volumes.

        A volume that may be another application's is retained, but is not counted here.
        """
        lookup = self._lookups.get(request.meta.name)
        assumed = lookup.pvcs.assumed if lookup else frozenset()
        return summarize_volume_count_and_size(
            [volume for volume in volumes if volume.namespaced_pvc_name not in assumed]
        )

    async def _retain_volumes(
        self, volumes: Sequence[Volume], record_name: str, until: datetime
    ) -> list[Volume]:
        """Retains these volumes for a record. Returns them, and those that it already retained."""
        unretained = [
            volume for volume in volumes if self._volume_needs_retaining(volume, record_name, until)
        ]
        await run_in_batches(
            unretained, lambda volume: self._store.retain_volume(volume, record_name, until)
        )
        names = {volume.name for volume in volumes}
        return [
            volume
            for volume in self._store.volumes.values()
            if volume.name in names or (volume.retention and volume.retention.record == record_name)
        ]

    def is_data_retained(self, change_request: ChangeRequest) -> bool:
        """Whether a deletion's data is retained now.

        That requires a deletion record whose volumes are all on Retain. Raises CannotDecideError.
        """
        self._store.check()
        record = self._store.records.get(change_request.meta.name)
        if record is None:
            return False
        volumes = map(self._store.volumes.get, record.volume_names)
        return all(volume is not None and volume.policy == RETAIN for volume in volumes)

    async def _find_affected_volumes(self, change_request: ChangeRequest) -> list[Volume]:
        """The volumes whose PVCs may be deleted with the target. Raises CountersignError."""
        target = change_request.target
        bound = [volume for volume in self._store.volumes.values() if volume.has_bound_pvc]
        if target.kind == NAMESPACES:
            return [volume for volume in bound if volume.namespace == target.name]
        if target.kind == PVCS:
            return [volume for volume in bound if volume.claim_uid == target.uid]
        claims = (await self._find_pvcs_at_risk(change_request)).names
        return [volume for volume in bound if volume.namespaced_pvc_name in claims]

    async def _find_pvcs_at_risk(self, change_request: ChangeRequest) -> PvcsAtRisk:
        """Returns the PVCs that may be deleted with the target. Raises CannotDecideError.

        A slow lookup is repeated less often, even if it has failed, because all other change
        requests wait for it.
        """
        name = change_request.meta.name
        began = self._clock.now()
        if name not in self._lookups or began >= self._lookups[name].valid_until:
            try:
                pvcs = await self._live.find_pvcs_at_risk(
                    change_request.target, timeout=_TIMEOUT_SECONDS
                )
                lookup = _PvcLookup(began + _PVC_REFRESH, pvcs)
            except CannotDecideError as error:
                lookup = _PvcLookup(began, PvcsAtRisk(), str(error))
            rested = began + _PAUSE_FACTOR * (self._clock.now() - began)
            self._lookups[name] = replace(lookup, valid_until=max(lookup.valid_until, rested))
        lookup = self._lookups[name]
        if lookup.error:
            raise CannotDecideError(lookup.error)
        return lookup.pvcs

    def _build_scope(
        self, request: ChangeRequest, snapshot: Snapshot, expiry: datetime, *, is_promised: bool
    ) -> ApprovedDeletionScope:
        uids = {request.target.uid, *(owned.uid for owned in request.dependents.besides_pvcs)}
        for namespace in snapshot.namespaces.values():
            if request.target.uid in namespace.owners:
                uids.add(namespace.meta.uid)
        # The period is widened at both ends, also to allow for clock skew.
        return ApprovedDeletionScope(
            uids=frozenset(uids),
            requester=request.requester.username,
            since=(request.meta.created or self._clock.now()) - IN_FLIGHT,
            usable=expiry + IN_FLIGHT,
            unused=False,
            promised=is_promised,
        )

    async def _write_deletion_record(
        self, request: ChangeRequest, record: DeletionRecord, existing: DeletionRecord | None
    ) -> None:
        """Write the deletion record, or add to the existing one."""
        claims = await self._copy_claims(record.volumes)
        if request.target.kind != PVCS:
            lookup = self._lookups.get(request.meta.name)
            used = lookup.pvcs.used if lookup else frozenset()
            claims = [
                claim
                for claim in claims
                if f"{claim.namespace}/{claim.name}" in used or not self._copies.is_temporary(claim)
            ]
        if existing:
            volumes = {volume.name: volume for volume in (*existing.volumes, *record.volumes)}
            record = record._replace(volumes=list(volumes.values()), omitted=existing.omitted or ())
        # List the objects to be deleted only once: a later list could miss what the deletion has
        # already removed.
        if (existing is None or existing.is_unused) and self._describe_recorded_objects(request):
            inventory = await list_objects_deleted_with_target(
                self._api, self._live, request, self._list_slots
            )
            if inventory:
                record = record._replace(inventory=render_inventory(inventory))
        await self._store.write_deletion_record(record, claims, request.environments)

    async def _copy_claims(self, volumes: Sequence[RecordedVolume]) -> list[Copy]:
        """Copies the PVCs of these volumes from a live list of each of their namespaces."""
        claim_uids = {volume.uid for volume in volumes}
        namespaces = {volume.claim.partition("/")[0] for volume in volumes}
        copies: list[Copy] = []
        for namespace in sorted(namespaces):
            path = f"/api/v1/namespaces/{namespace}/{PVCS.resource}"
            async for page in self._api.list_pages(path, timeout=_TIMEOUT_SECONDS):
                copies += [copy_claim(pvc) for pvc in page.objects if get_uid(pvc) in claim_uids]
                del page  # Other requests parse their pages while this one waits for its next.
        return copies

    def _volume_needs_retaining(self, volume: Volume, record_name: str, until: datetime) -> bool:
        """Whether the volume must still be retained for this record.

        If several deletions cover it, such as those of its namespace and of its PVC alone, it
        belongs to the one that was approved last.
        """
        if volume.policy != RETAIN:
            return True
        if volume.retention is None:
            return False
        if volume.retention.record == record_name:
            return volume.retention.until < until
        ours = self._store.records.get(record_name)
        other = self._store.records.get(volume.retention.record)
        return (
            ours is None
            or other is None
            or other.kind is RecordKind.OWN_WORK
            or (other.approved, other.name) < (ours.approved, ours.name)
        )

    async def reconcile(self, snapshot: Snapshot) -> None:
        """Process all deletion records and retained volumes. Raises CountersignError."""
        self._store.check()
        self._lookups = {
            name: lookup for name, lookup in self._lookups.items() if name in snapshot.requests
        }
        self._store.installation = find_installation(snapshot)
        is_paused = self._lifecycle.was_record_recently_discarded
        steps: Sequence[Callable[[], Awaitable[None]]] = (
            self._retain_altered_volumes,
            partial(postpone_deadlines, self._store),
            # Before own work, which needs no Retain for a volume that is marked.
            partial(self._advance.reconcile, snapshot),
            partial(self._own_work.retain_agent_created_volumes, snapshot, is_paused),
            self._own_work.release_volumes_over_limit,
            partial(self._lifecycle.reconcile, snapshot),
            self._copy_updates.reconcile,
        )
        await run_in_order(steps, lambda step: step())

    async def _retain_altered_volumes(self) -> None:
        """Sets to Retain the volumes that were not read in full, and may lack their PVC or policy.

        The missing fields may hide a reason to retain them. No previous policy is saved, since it
        may be unknown.
        """
        altered = {
            volume
            for volume in self._store.volumes.values()
            if volume.is_altered and (not volume.claim_uid or volume.policy == RETAIN)
        }
        self._retained_altered &= altered
        await run_in_batches(list(altered - self._retained_altered), self._retain_altered_volume)

    async def _retain_altered_volume(self, volume: Volume) -> None:
        _log.warning("the volume %s cannot be read in full, so it stays on Retain", volume.name)
        await self._store.patch_volume(volume, {"persistentVolumeReclaimPolicy": RETAIN})
        self._retained_altered.add(self._store.volumes.get(volume.name, volume))


def _is_record_up_to_date(
    record: DeletionRecord | None, volumes: Sequence[Volume], until: datetime, *, is_promised: bool
) -> bool:
    """Whether the record of an approved deletion already says all this, and so needs no write."""
    if record is None or record.is_unused or record.scope is None:
        return False
    lists_all_volumes = {volume.name for volume in volumes} <= set(record.volume_names)
    return lists_all_volumes and record.until >= until and record.scope.promised == is_promised
