"""Finds in the history the copies of objects that restored objects need (needs.py).

For example, if a restored Deployment mounts a Secret that is absent, this module finds the entry of
that Secret's deletion. The methods raise KubectlError.
"""

from collections import defaultdict
from collections.abc import Sequence
from datetime import datetime, timedelta

from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.absent import get_sliced_service
from countersign.features.undo.cli.plan.helm import get_annotated_release
from countersign.features.undo.cli.plan.needs import Need, Relation
from countersign.features.undo.cli.read.backends import SLICES
from countersign.features.undo.cli.read.cascades import read_cascades
from countersign.features.undo.cli.read.history import History, build_scope
from countersign.features.undo.history.cascades import LONGEST_PRUNE
from countersign.features.undo.history.entry import HistoryEntry
from countersign.kube.document import get_mapping


class NeededCopies:
    """An index of the recorded deletions in the namespaces of the needed objects.

    `scope` has those namespaces. The `history` must have been read for all of them.
    """

    def __init__(self, context: Context, history: History, needs: Sequence[Need]) -> None:
        self._reader = context.reader
        self._history = history
        self.scope = build_scope(need.place.effective_namespace for need in needs)
        self.cascades = read_cascades(context.reader, history, self.scope)
        self._by_object: defaultdict[str, list[HistoryEntry]] = defaultdict(list)
        self._unindexed_slices: list[HistoryEntry] = []
        for entry in self.cascades.deletions.values():
            self._by_object[entry.place.key].append(entry)
            if entry.place.qualified_resource == SLICES.qualified_resource:
                self._unindexed_slices.append(entry)

    def find_latest(self, need: Need) -> HistoryEntry | None:
        """Returns the needed object's latest deletion that has a copy, or None if none has."""
        copies = [entry for entry in self._list_deletions(need) if not entry.lost]
        return max(copies, key=lambda entry: entry.at, default=None)

    def find_deleted_near(self, need: Need, times: Sequence[datetime]) -> list[HistoryEntry]:
        """Returns the needed object's deletion that is nearest to one of the `times`.

        Deletions further away than LONGEST_PRUNE do not count. Several EndpointSlices can meet one
        need, so the result is a list, with one deletion for each object.
        """

        def measure_distance(entry: HistoryEntry) -> timedelta:
            return min((abs(entry.at - time) for time in times), default=timedelta.max)

        nearest: dict[str, HistoryEntry] = {}
        for entry in sorted(self._list_deletions(need), key=measure_distance):
            if measure_distance(entry) <= LONGEST_PRUNE:
                nearest.setdefault(entry.place.key, entry)
        return list(nearest.values())

    def is_part_of(self, deletion: HistoryEntry, release: str) -> bool:
        """Whether the deleted object's own annotations name this Helm release."""
        body = self._reader.load_bodies(self._history, [deletion])[0].body
        return bool(release) and get_annotated_release(get_mapping(body, "object")) == release

    def _list_deletions(self, need: Need) -> list[HistoryEntry]:
        if need.relation is Relation.ENDPOINTS:
            self._index_slices()
        deletions = self._by_object[need.place.key]
        return [entry for entry in deletions if not need.uid or entry.uid == need.uid]

    def _index_slices(self) -> None:
        """Indexes each deleted EndpointSlice under the key of its Service's Endpoints.

        Only an entry's body names the Service, so the bodies are loaded when a need asks for them.
        """
        for change in self._reader.load_bodies(self._history, self._unindexed_slices):
            service = get_sliced_service(get_mapping(change.body, "object"))
            endpoints = change.entry.place._replace(group="", resource="endpoints", name=service)
            self._by_object[endpoints.key].append(change.entry)
        self._unindexed_slices = []
