"""Deletes the entries that have expired, or that must be evicted to stay within the size limit.

The operator selects them by their metadata alone. It never evicts a *first copy*, which saves what
an agent destroyed of an object that it did not create. Each agent's first copies may fill a part of
the store, its *share* (shares.py). This module publishes for the webhook whose shares are full.
"""

from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from itertools import islice
from typing import Final

from countersign.api.history import LABEL_NAMESPACE, get_history_namespace
from countersign.api.types import DEFAULT_KEEP_DELETED
from countersign.cache.views import Watches
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.history.approved_deletions import ApprovedDeletionScope
from countersign.features.undo.history.entry import (
    ALWAYS,
    CONNECT,
    DELETE,
    HEADER_KEY,
    REACH,
    UPDATE,
    HistoryEntry,
    parse_history_entry,
)
from countersign.features.undo.history.eviction import (
    BY_NAMESPACE,
    DELETIONS,
    LONG_LIFETIME,
    ROUTINE,
    SIGNED,
    UPDATES,
    HistoryLimits,
    build_eviction_key,
    measure_lifetime,
    select_always_recorded_to_evict,
    select_history_entries_to_evict,
)
from countersign.features.undo.history.shares import (
    SHARES,
    build_shares_config_map,
    list_full_shares,
    measure_shares,
    parse_full_shares,
    select_first_copies,
)
from countersign.features.undo.volumes.record import DeletionRecord
from countersign.features.undo.volumes.store import RetentionStore, run_in_batches
from countersign.kube.api import METADATA_ONLY, Api, Clock, NotFoundError
from countersign.kube.document import (
    Json,
    JsonObject,
    get_name,
    get_string,
    parse_json,
    render_canonical_json,
)
from countersign.kube.times import render_time, render_time_microseconds
from countersign.operator.metrics import OperatorMetrics

_PRUNE_INTERVAL: Final = timedelta(seconds=4)
# The pause between passes grows by one _PRUNE_INTERVAL for each multiple of this many entries.
_ENTRIES_PER_INTERVAL: Final = 10_000
# After deleting this many history entries, stop so that the other reconcilers can run.
_MAX_DELETIONS_PER_PASS: Final = 300
# The maximum number of agents for which the time of the newest evicted history entry is stored, per
# pool.
_MAX_AGENTS_IN_REACH: Final = 1000
_MAX_CACHED_NAME: Final = 253  # Few kinds allow longer names.
_MAX_CACHED_OWNERS: Final = 8
_UID_LENGTH: Final = 36
_PAGE_ENTRIES: Final = 50  # A header may have 256 KiB.


def parse_entry_for_cache(config_map: JsonObject) -> HistoryEntry | None:
    """Parse a history entry, measure its header, and cut what an object's author can inflate.

    Never store the result, because it may lack owners, and the end of the object's name.
    """
    entry = parse_history_entry(config_map)
    if entry is None:
        return None
    owners = [uid for uid in map(str, entry.owners) if len(uid) <= _UID_LENGTH]
    del owners[_MAX_CACHED_OWNERS - 1 : -1]  # The last one may be the object's CRD.
    return entry._replace(
        place=entry.place._replace(name=entry.place.name[:_MAX_CACHED_NAME]),
        owners=tuple(owners),
        header_size=len(get_string(config_map, "metadata", "annotations", HEADER_KEY)),
    )


class HistoryPruneReconciler:
    """Caches the headers of all entries, and deletes the expired and evicted entries.

    Call `handle_config_map_event` for each watch event on the ConfigMaps at `path`.
    """

    def __init__(
        self,
        api: Api,
        clock: Clock,
        watches: Watches,
        retention_store: RetentionStore,
        metrics: OperatorMetrics,
        *,
        namespace: str,
        limits: HistoryLimits,
    ) -> None:
        self._api = api
        self._clock = clock
        self._watches = watches
        self._retention_store = retention_store
        self._metrics = metrics
        self._limits = limits
        self._root = f"/api/v1/namespaces/{get_history_namespace(namespace)}"
        self.path = f"{self._root}/configmaps"
        self._entries: dict[str, HistoryEntry] = {}
        # when each deletion was recorded, by the object's UID
        self._deleted: dict[str, datetime] = {}
        self._due: datetime | None = None
        self._full_shares: frozenset[str] = frozenset()

    def handle_config_map_event(self, event: str, document: JsonObject) -> None:
        if get_name(document) == SHARES:
            self._full_shares = parse_full_shares({} if event == "DELETED" else document)
        entry = None if event == "DELETED" else parse_entry_for_cache(document)
        if entry is None:
            self._drop_cached_entry(get_name(document))
            return
        self._entries[entry.name] = entry
        if entry.operation == DELETE and not entry.always:
            self._deleted[entry.uid] = max(entry.at, self._deleted.get(entry.uid, entry.at))

    def _drop_cached_entry(self, name: str) -> None:
        entry = self._entries.pop(name, None)
        if entry and self._deleted.get(entry.uid) == entry.at:
            del self._deleted[entry.uid]

    def list_deletions(self) -> list[HistoryEntry]:
        """Return the entries of deletions. Raises CannotDecideError until the watch is synced."""
        self._watches.check([self.path])
        return [
            entry for entry in self._entries.values() if entry.operation == DELETE and entry.uid
        ]

    def get_horizon(self, snapshot: Snapshot) -> datetime:
        """Return the time before which all deletions have expired. Raises CannotDecideError."""
        spans = (environment.keep_deleted for environment in snapshot.environments.values())
        start = self._clock.now() - max(spans, default=DEFAULT_KEEP_DELETED)
        return min([start, *(entry.at for entry in self.list_deletions())])

    async def fetch_namespace_history_entries(self, namespace: str) -> list[HistoryEntry]:
        """List a namespace's history entries with a live read, since the watch may lag.

        Raises ApiError, MalformedObjectError.
        """
        pages = self._api.list_pages(
            self.path,
            selectors={"labelSelector": f"{LABEL_NAMESPACE}={namespace}"},
            accept=METADATA_ONLY,
            first_limit=_PAGE_ENTRIES,
        )
        entries: list[HistoryEntry] = []
        async for page in pages:
            entries += filter(None, map(parse_entry_for_cache, page.objects))
        return entries

    def get_deletion_time(self, uid: str) -> datetime | None:
        """When the deletion of this object was last recorded."""
        return self._deleted.get(uid)

    async def erase_history_of_deleted_object(self, deletion_record: DeletionRecord) -> None:
        """Delete all history entries of a discarded target, including its earlier changes.

        Raises CountersignError.
        """
        if signed := deletion_record.scope:
            self._watches.check([self.path])
            await run_in_batches(
                [each for each in self._entries.values() if signed.involves_deleted_object(each)],
                self._delete_entry,
            )

    async def reconcile(self, _snapshot: Snapshot) -> datetime | None:
        """Delete expired entries, and evict others if the store is too large.

        Raises CountersignError.
        """
        self._retention_store.check()
        now = self._clock.now()
        if self._due and now < self._due:
            return None
        entries = self._pair_entries_with_deletion_records()
        current = []
        expired = []
        for entry, record_name in entries:
            # An entry of an approved deletion does not expire while its deletion record exists.
            if record_name or entry.until > now:
                current.append((entry, record_name))
            else:
                expired.append(entry)
        first_copies = select_first_copies(
            entry for entry, record_name in current if not record_name
        )
        evictions, times = self._plan_evictions(current, first_copies)
        shares = measure_shares(first_copies, self._limits)
        self._metrics.set_history_shares(shares)

        # Note what will be missing before deleting it, so that `undo` can always tell.
        if evictions:
            await self._mark_gaps(first_copies, evictions)
            await self._record_newest_evicted_entry_times(times)
        if any(entry.operation == DELETE for entry, _ in evictions):
            self._metrics.set_deletion_evicted(now.timestamp())
        removals = evictions + [(entry, "") for entry in expired]
        await run_in_batches(removals[:_MAX_DELETIONS_PER_PASS], self._evict_history_entry)
        await self._publish_full_shares(list_full_shares(shares))
        await self._erase_arguments()

        if len(removals) >= _MAX_DELETIONS_PER_PASS:
            return now  # Go on as soon as the other reconcilers have had their turn.
        self._due = now + _PRUNE_INTERVAL * (1 + len(entries) // _ENTRIES_PER_INTERVAL)
        return None

    def _plan_evictions(
        self, current: Sequence[tuple[HistoryEntry, str]], first_copies: Sequence[HistoryEntry]
    ) -> tuple[list[tuple[HistoryEntry, str]], list[tuple[str, str, str]]]:
        """Return the entries to evict, each with its pool, and the times to store in `REACH`.

        `current` pairs each unexpired entry with the name of its deletion record, or "". Each time
        comes with its pool and with whose entry it was, so that `undo` can say what is incomplete.

        The plan has only as many evictions as one pass carries out. Choosing each one takes time,
        during which the operator cannot renew its Lease.
        """
        ordinary = [(entry, record_name) for entry, record_name in current if not entry.always]
        never_evicted = {entry.name for entry in first_copies}
        selected = select_history_entries_to_evict(ordinary, self._limits, never_evicted)
        evictions = list(islice(selected, _MAX_DELETIONS_PER_PASS))
        times = [(pool, entry.author, render_time(entry.at)) for entry, pool in evictions]
        for entry, pool in evictions:
            if pool in (DELETIONS, UPDATES):
                key = build_eviction_key(entry.place.effective_namespace, entry.author)
                times.append((BY_NAMESPACE, key, render_time_microseconds(entry.at)))

        # An entry of `recordDeletions: Always` counts for the deletion that began its cascade.
        evicted = {entry.name for entry, _ in evictions}
        remaining = [entry for entry, _ in current if entry.name not in evicted]
        always_recorded = select_always_recorded_to_evict(remaining, self._limits)
        for entry, root in islice(always_recorded, _MAX_DELETIONS_PER_PASS - len(evictions)):
            evictions.append((entry, ALWAYS))
            is_routine = entry is root and measure_lifetime(root) < LONG_LIFETIME
            section = ROUTINE if is_routine else ALWAYS
            # `undo` can select the object of a deleted CRD by its namespace, or by the CRD.
            root_namespace = "" if root.is_cluster_copy else root.place.effective_namespace
            for namespace in {root_namespace, entry.place.effective_namespace}:
                key = build_eviction_key(namespace, root.username)
                times.append((section, key, render_time_microseconds(root.at)))
        return evictions, times

    async def _erase_arguments(self) -> None:
        """Erase the body of each CONNECT entry that still has one.

        An older format stored the arguments of an `exec`, which may hold passwords.
        """
        found = [each for each in self._entries.values() if each.operation == CONNECT and each.size]
        await run_in_batches(found[:_MAX_DELETIONS_PER_PASS], self._erase_body)

    async def _publish_full_shares(self, full: frozenset[str]) -> None:
        if full == self._full_shares:
            return
        config_map = build_shares_config_map(full)
        try:
            await self._api.patch(f"{self.path}/{SHARES}", config_map)
        except NotFoundError:
            await self._api.create(self.path, config_map)
        self._full_shares = full

    async def _mark_gaps(
        self, first_copies: Sequence[HistoryEntry], evictions: Sequence[tuple[HistoryEntry, str]]
    ) -> None:
        """Note on first copies that a later update is missing.

        Otherwise `undo` would treat that update as somebody else's, and leave its values.
        """
        newest: dict[tuple[str, str], datetime] = {}
        for entry, _ in evictions:
            if entry.operation == UPDATE:
                key = (entry.author, entry.uid)
                newest[key] = max(entry.at, newest.get(key, entry.at))
        marked = [
            entry
            for entry in first_copies
            if entry.operation == UPDATE
            and not entry.has_gap
            and newest.get((entry.author, entry.uid), entry.at) > entry.at
        ]
        await run_in_batches(marked, self._mark_gap)

    async def _mark_gap(self, entry: HistoryEntry) -> None:
        await self._rewrite_header(entry.name, lambda stored: stored._replace(has_gap=True), {})

    async def _rewrite_header(
        self, name: str, change: Callable[[HistoryEntry], HistoryEntry], other_fields: JsonObject
    ) -> None:
        """Read the header live, change it and store it. The cached header may be shortened."""
        path = f"{self.path}/{name}"
        with suppress(NotFoundError):
            if stored := parse_history_entry(await self._api.get(path)):
                patch = {"metadata": change(stored).metadata(), **other_fields}
                self.handle_config_map_event("MODIFIED", await self._api.patch(path, patch))

    def _pair_entries_with_deletion_records(self) -> list[tuple[HistoryEntry, str]]:
        """Return each entry with the name of the deletion record that includes it, or ""."""
        by_uid: defaultdict[str, list[tuple[str, ApprovedDeletionScope]]] = defaultdict(list)
        for name, record in self._retention_store.records.items():
            if signed := record.scope:
                for uid in signed.uids:
                    by_uid[uid].append((name, signed))

        def find_deletion_record(entry: HistoryEntry) -> str:
            near = (
                each
                for uid in (entry.uid, entry.namespace_uid, *entry.owners)
                for each in by_uid.get(uid, ())
            )
            return next((name for name, signed in near if signed.includes_history_entry(entry)), "")

        return [(entry, find_deletion_record(entry)) for entry in self._entries.values()]

    async def _evict_history_entry(self, entry_and_pool: tuple[HistoryEntry, str]) -> None:
        """Evict one entry, or delete an expired one, whose pool is "".

        An entry of an approved deletion first loses only its body, so that `undo` can report what
        is missing.
        """
        entry, pool = entry_and_pool
        if pool != SIGNED or entry.lost:
            await self._delete_entry(entry)
            return
        await self._erase_body(entry, lost="the history had no room for it")

    async def _erase_body(self, entry: HistoryEntry, lost: str = "") -> None:
        if entry.sealed:
            with suppress(NotFoundError):
                await self._api.delete(f"{self._root}/secrets/{entry.name}")
        await self._rewrite_header(
            entry.name,
            lambda stored: stored._replace(size=0, sealed=False, lost=lost or stored.lost),
            {"binaryData": None},
        )

    async def _delete_entry(self, entry: HistoryEntry) -> None:
        # delete the Secret explicitly: a restore from a backup drops its ownerReference
        if entry.sealed:
            with suppress(NotFoundError):
                await self._api.delete(f"{self._root}/secrets/{entry.name}")
        with suppress(NotFoundError):
            await self._api.delete(f"{self.path}/{entry.name}")
        self._drop_cached_entry(entry.name)

    async def _record_newest_evicted_entry_times(
        self, evictions: Sequence[tuple[str, str, str]]
    ) -> None:
        """Store the newest times in `REACH`. An eviction is (pool, whose entry it was, time)."""
        try:
            found = await self._api.get(f"{self.path}/{REACH}")
        except NotFoundError:
            found = await self._api.create(
                self.path, {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": REACH}}
            )
        reach: Json = parse_json(get_string(found, "data", REACH) or "{}")
        for pool, whose, time in evictions:
            reach.setdefault(pool, {})[whose] = max(get_string(reach, pool, whose), time)
        newest = {
            pool: dict(sorted(times.items(), key=lambda each: each[1])[-_MAX_AGENTS_IN_REACH:])
            for pool, times in reach.items()
        }
        await self._api.patch(
            f"{self.path}/{REACH}", {"data": {REACH: render_canonical_json(newest)}}
        )
