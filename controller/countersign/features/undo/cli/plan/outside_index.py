"""Speeds up outside.py when many plans are built from one history.

`undo` without arguments builds a plan for each row of its list. Without this index, each plan would
search the whole history for the cluster-scoped objects that belong to its application.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property
from itertools import batched
from typing import Final

from countersign.features.undo.cli.plan.belonging import list_links, map_deletions_by_people
from countersign.features.undo.cli.read.cascades import is_near_any, list_deletions_not_by_undo
from countersign.features.undo.cli.read.history import CLUSTER_SCOPE, History, build_scope
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.read.live import try_reading_live_objects
from countersign.features.undo.history.cascades import Cascades
from countersign.features.undo.history.entry import HistoryEntry, ObjectLocation

_BATCH_SIZE: Final = 200


def _split_into_batches(entries: Sequence[HistoryEntry]) -> Iterable[Sequence[HistoryEntry]]:
    """Returns batches, so that one request reads many bodies, but few are unpacked at a time."""
    return batched(entries, _BATCH_SIZE, strict=False)


class OutsideIndex:
    """The lookups that all plans share.

    `cascades` must be those of the whole `history`, and no plan may add namespaces to that history.
    """

    def __init__(self, reader: HistoryReader, history: History, cascades: Cascades) -> None:
        self._reader = reader
        self._history = history
        self.cascades = cascades

    def read_ahead(self, entries: Sequence[HistoryEntry]) -> None:
        """Caches the entries' live objects, and the bodies that are in Secrets, with few requests.

        Raises KubectlError.
        """
        try_reading_live_objects(self._reader.cluster, (entry.place for entry in entries))
        for batch in _split_into_batches([entry for entry in entries if entry.sealed]):
            self._reader.load_bodies(self._history, batch)

    @cached_property
    def deletions_by_people(self) -> Mapping[ObjectLocation, HistoryEntry]:
        return map_deletions_by_people(self._history)

    def list_linked(
        self, keys: Iterable[str], deletions: Sequence[HistoryEntry]
    ) -> list[HistoryEntry]:
        """Returns the cluster-scoped deletions that may belong to an application, oldest first.

        A deletion counts if it has a `Link` (belonging.py) with one of the application's `keys`. It
        must also be close in time to one of the application's `deletions`, unless its object had an
        owner. Raises KubectlError.
        """
        times = sorted(deletion.at for deletion in deletions)
        linked = set()
        for key in keys:
            for entry in self._by_link.get(key, ()):
                if entry.owners or is_near_any(entry.at, times):
                    linked.add(entry)
        return sorted(linked, key=lambda entry: entry.at)

    @cached_property
    def _by_link(self) -> Mapping[str, Sequence[HistoryEntry]]:
        """The deletions of cluster-scoped objects, by the key of each of their links."""
        cascades = Cascades(self._history.list_entries(build_scope([CLUSTER_SCOPE])))
        by_link = defaultdict(list)
        for batch in _split_into_batches(list_deletions_not_by_undo(cascades)):
            changes = self._reader.load_bodies(self._history, batch)
            for entry, change in zip(batch, changes, strict=True):
                for link in list_links(change):
                    by_link[link.key].append(entry)
        return by_link
