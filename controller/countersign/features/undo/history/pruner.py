"""Deletes the entries of the history whose time is over, or that have to make room.

It reads only their metadata.
"""

from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Final

from countersign.api.history import store_of
from countersign.api.retained_volumes import KeptRecord
from countersign.cache.views import Watches
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.history.approved_deletions import Signed, signed_in
from countersign.features.undo.history.entry import (
    DELETE,
    LABEL_NAMESPACE,
    REACH,
    Entry,
    parse_entry,
)
from countersign.features.undo.history.eviction import SIGNED, giving_way
from countersign.features.undo.volumes.store import KeptObjects, for_each
from countersign.kube.api import METADATA_ONLY, Api, Clock, NotFoundError
from countersign.kube.document import Json, JsonObject, canonical, items, name_of, parse, text
from countersign.kube.times import render_time

_EVERY: Final = timedelta(seconds=4)
_MANY: Final = 10_000  # entries; for each so many, a round comes later by _EVERY
_AT_ONCE: Final = 300  # entries in one call; then the other reconcilers run
_MOST_NAMED: Final = 1000  # agents in the ConfigMap REACH


class Room:
    """Call `hear` for each event on the ConfigMaps at `path`. `size`: of the store, in bytes."""

    def __init__(
        self,
        api: Api,
        clock: Clock,
        watches: Watches,
        objects: KeptObjects,
        *,
        namespace: str,
        size: int,
    ) -> None:
        self._api = api
        self._clock = clock
        self._watches = watches
        self._objects = objects
        self._size = size
        self._root = f"/api/v1/namespaces/{store_of(namespace)}"
        self.path = f"{self._root}/configmaps"
        self._entries: dict[str, Entry] = {}
        self._deleted: dict[str, datetime] = {}  # by the object's UID
        self._due: datetime | None = None

    def hear(self, event: str, document: JsonObject) -> None:
        entry = None if event == "DELETED" else parse_entry(document)
        if entry is None:
            self._forget(name_of(document))
            return
        self._entries[entry.name] = entry
        if entry.operation == DELETE:
            self._deleted[entry.uid] = max(entry.at, self._deleted.get(entry.uid, entry.at))

    def _forget(self, name: str) -> None:
        entry = self._entries.pop(name, None)
        if entry and self._deleted.get(entry.uid) == entry.at:
            del self._deleted[entry.uid]

    async def entries_in(self, namespace: str) -> list[Entry]:
        """A live read, since the watch may be behind. Raises ApiError."""
        query = {"labelSelector": f"{LABEL_NAMESPACE}={namespace}"}
        found = await self._api.get(self.path, query=query, accept=METADATA_ONLY)
        return [entry for each in items(found, "items") if (entry := parse_entry(each))]

    def deleted_at(self, uid: str) -> datetime | None:
        """When the deletion of this object was last recorded."""
        return self._deleted.get(uid)

    async def erase(self, record: KeptRecord) -> None:
        """Delete all that is kept of a discarded target, also its earlier changes.

        Raises CountersignError.
        """
        if signed := signed_in(record.told, unused=record.unused):
            self._watches.check([self.path])
            await for_each(
                [each for each in self._entries.values() if signed.touches(each)], self._delete
            )

    async def reconcile(self, _snapshot: Snapshot) -> datetime | None:
        """Raises CountersignError."""
        self._objects.check()
        now = self._clock.now()
        if self._due and now < self._due:
            return None
        entries = self._with_records()
        over = [entry for entry, record in entries if not record and entry.until <= now]
        pushed = list(
            giving_way(
                ((entry, record) for entry, record in entries if record or entry.until > now),
                self._size,
            )
        )
        if pushed:
            await self._note_reach(pushed)
        await for_each([*pushed, *((entry, "") for entry in over)][:_AT_ONCE], self._push_out)
        if len(pushed) + len(over) > _AT_ONCE:
            return now
        self._due = now + _EVERY * (1 + len(entries) // _MANY)
        return None

    def _with_records(self) -> list[tuple[Entry, str]]:
        by_uid: defaultdict[str, list[tuple[str, Signed]]] = defaultdict(list)
        for name, record in self._objects.records.items():
            if signed := signed_in(record.told, unused=record.unused):
                for uid in signed.uids:
                    by_uid[uid].append((name, signed))

        def record_of(entry: Entry) -> str:
            near = (
                each
                for uid in (entry.uid, entry.namespace_uid, *entry.owners)
                for each in by_uid.get(uid, ())
            )
            return next((name for name, signed in near if signed.has(entry)), "")

        return [(entry, record_of(entry)) for entry in self._entries.values()]

    async def _push_out(self, pushed: tuple[Entry, str]) -> None:
        """Of a signed deletion, the entry stays without its body, so that `undo` can name what is
        missing.
        """
        entry, pool = pushed
        if pool != SIGNED or entry.lost:
            await self._delete(entry)
            return
        if entry.sealed:
            with suppress(NotFoundError):
                await self._api.delete(f"{self._root}/secrets/{entry.name}")
        bare = entry._replace(size=0, sealed=False, lost="the history had no room for it")
        with suppress(NotFoundError):
            self.hear(
                "MODIFIED",
                await self._api.patch(
                    f"{self.path}/{entry.name}", {"metadata": bare.metadata(), "binaryData": None}
                ),
            )

    async def _delete(self, entry: Entry) -> None:
        if entry.sealed:  # by name: a restore from a backup drops the Secret's owner
            with suppress(NotFoundError):
                await self._api.delete(f"{self._root}/secrets/{entry.name}")
        with suppress(NotFoundError):
            await self._api.delete(f"{self.path}/{entry.name}")
        self._forget(entry.name)

    async def _note_reach(self, pushed: Sequence[tuple[Entry, str]]) -> None:
        try:
            found = await self._api.get(f"{self.path}/{REACH}")
        except NotFoundError:
            found = await self._api.create(
                self.path, {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": REACH}}
            )
        reach: Json = parse(text(found, "data", REACH) or "{}")
        for entry, pool in pushed:
            reach.setdefault(pool, {})[entry.by] = max(
                text(reach, pool, entry.by), render_time(entry.at)
            )
        newest = {
            pool: dict(sorted(times.items(), key=lambda each: each[1])[-_MOST_NAMED:])
            for pool, times in reach.items()
        }
        await self._api.patch(f"{self.path}/{REACH}", {"data": {REACH: canonical(newest)}})
