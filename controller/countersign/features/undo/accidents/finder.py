"""Checks the recorded deletions of namespaces, PVCs and CRDs against the cluster.

An entry records only an attempt, which a webhook may have denied. The number of reads does not
grow with the size of a prune: one list has all namespaces, and another all PVCs.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Final

from countersign.features.undo.accidents.grouping import (
    ANNOUNCED_KINDS,
    describe_accident,
    find_intended_uids,
    group_deletions,
)
from countersign.features.undo.history.cascades import LONGEST_PRUNE, Cascades, drop_second_copies
from countersign.features.undo.history.entry import HistoryEntry
from countersign.features.undo.history.kinds import CLAIMS, DEFINITIONS
from countersign.features.undo.volumes.store import RetentionStore
from countersign.kube.api import METADATA_ONLY, Api, Clock, NotFoundError
from countersign.kube.document import get_uid, is_terminating
from countersign.operator.accidents import Accident

_SETTLING_TIME: Final = timedelta(seconds=10)
"""How long to wait for a deletion's other entries, and the shortest pause between reads."""
_LONGEST_PAUSE: Final = timedelta(minutes=5)
_LONGEST_REQUEST: Final = timedelta(minutes=1)
# The operator may not list CRDs, so it reads them one by one.
_MAX_CRDS_PER_READ: Final = 100
_KEY_LENGTH: Final = 12


class HistoryAccidentFinder:
    """Implements `AccidentFinder`. It leaves out objects that were younger than `min_age`.

    `list_deletions` returns the history's entries of deletions, or raises CannotDecideError.
    """

    def __init__(
        self,
        api: Api,
        clock: Clock,
        retention_store: RetentionStore,
        list_deletions: Callable[[], Sequence[HistoryEntry]],
        *,
        min_age: timedelta,
    ) -> None:
        self._api = api
        self._clock = clock
        self._retention_store = retention_store
        self._list_deletions = list_deletions
        self._min_age = min_age
        # the names of the entries whose objects have survived the attempt
        self._denied: set[str] = set()
        self._read_at: datetime | None = None

    def list_attempts(self) -> Mapping[str, datetime]:
        return {_get_key(entry): entry.at for entry in self._list_last_attempts()}

    async def confirm_deletions(self, keys: Collection[str]) -> Mapping[str, bool]:
        """Says for each of these objects that is gone whether its deletion was an accident.

        An object is left out while it exists, or while the deletions that go with it are still
        running. All are left out if no live read is due yet. Raises CountersignError.
        """
        self._retention_store.check()
        now = self._clock.now()
        attempts = self._list_last_attempts()
        asked = [
            entry
            for entry in attempts
            if _get_key(entry) in keys and entry.name not in self._denied
        ]
        if not any(self._is_read_due(entry, now) for entry in asked):
            return {}
        self._read_at = now
        existing = await self._read_existing(asked)
        deletions = self._list_deletions()
        self._note_denied_attempts(deletions, existing, now)

        cascades = self._link_deletions()
        intended = find_intended_uids(deletions, cascades)
        gone = {entry.uid for entry in asked}.difference(existing)
        confirmed = {}
        for group in group_deletions(cascades):
            # Wait for the rest of an accident, but not for a namespace that is stuck.
            is_running = any(
                entry.uid in existing or now - entry.at < _SETTLING_TIME for entry in group
            )
            for entry in group:
                if entry.uid in gone and (not is_running or now - entry.at >= LONGEST_PRUNE):
                    is_intended = entry.uid in intended or self._is_covered_by_approval(entry)
                    confirmed[_get_key(entry)] = not is_intended
        return confirmed

    def describe_accidents(self, keys: Collection[str]) -> Sequence[Accident]:
        uids = {entry.uid for entry in self._list_last_attempts() if _get_key(entry) in keys}
        return [
            describe_accident(group, gone)
            for group in group_deletions(self._link_deletions())
            if (gone := [entry for entry in group if entry.uid in uids])
        ]

    def _list_last_attempts(self) -> list[HistoryEntry]:
        """Returns the last attempt to delete each namespace, PVC or CRD of at least `min_age`.

        An object of unknown age counts as old enough.
        """
        attempts = [
            entry
            for entry in self._list_deletions()
            if entry.place.qualified_resource in ANNOUNCED_KINDS and not entry.is_beside_approval
        ]
        last = {entry.uid: entry for entry in sorted(attempts, key=lambda entry: entry.at)}
        return [
            entry
            for entry in last.values()
            if entry.created is None or entry.at - entry.created >= self._min_age
        ]

    def _is_read_due(self, entry: HistoryEntry, now: datetime) -> bool:
        """Whether it is time for another live read of this entry's object.

        The pause equals the time from the attempt to the last read, so it doubles with each read,
        from `_SETTLING_TIME` up to `_LONGEST_PAUSE`.
        """
        last = max(entry.at, self._read_at or entry.at)
        return now - last >= min(max(last - entry.at, _SETTLING_TIME), _LONGEST_PAUSE)

    async def _read_existing(self, asked: Sequence[HistoryEntry]) -> dict[str, bool]:
        """Returns, by UID, whether each existing object is terminating.

        A CRD beyond the limit of reads counts as terminating, so that it is asked about again.
        """
        existing = {}
        for resource in ("namespaces", CLAIMS):
            async for page in self._api.list_pages(f"/api/v1/{resource}", accept=METADATA_ONLY):
                existing.update({get_uid(live): is_terminating(live) for live in page.objects})
        crds = [entry for entry in asked if entry.place.qualified_resource == DEFINITIONS]
        for entry in crds[:_MAX_CRDS_PER_READ]:
            with suppress(NotFoundError):
                live = await self._api.get(entry.place.api_path)
                existing[get_uid(live)] = is_terminating(live)
        return existing | {entry.uid: True for entry in crds[_MAX_CRDS_PER_READ:]}

    def _note_denied_attempts(
        self, deletions: Sequence[HistoryEntry], existing: Mapping[str, bool], now: datetime
    ) -> None:
        """Notes as denied each finished attempt whose object exists and is not terminating.

        `existing` comes from `_read_existing`. Entries that have left the history are forgotten.
        """
        self._denied.intersection_update(entry.name for entry in deletions)
        for entry in deletions:
            has_survived = entry.uid in existing and not existing[entry.uid]
            if has_survived and now - entry.at >= _LONGEST_REQUEST:
                self._denied.add(entry.name)

    def _link_deletions(self) -> Cascades:
        entries = [entry for entry in self._list_deletions() if entry.name not in self._denied]
        return Cascades(drop_second_copies(entries))

    def _is_covered_by_approval(self, entry: HistoryEntry) -> bool:
        """Whether a deletion record includes this deletion, even if its entry is an `always` one.

        A deletion record also covers what a tool deletes because of an approved change.
        """
        ordinary = entry._replace(always=False)
        return any(record.includes(ordinary) for record in self._retention_store.records.values())


def _get_key(entry: HistoryEntry) -> str:
    """Returns a short key for the deleted object: the end of its UID, which is random.

    The notifications store thousands of these keys in one annotation.
    """
    return entry.uid[-_KEY_LENGTH:]
