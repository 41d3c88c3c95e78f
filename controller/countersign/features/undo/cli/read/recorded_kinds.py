"""Finds the resource of a kind whose CRD is gone, from the history's copies.

For example, a restored object may refer to a `Certificate` whose CRD was deleted too. Discovery
then cannot say that its resource is `certificates`, the name under which the history stores it.
"""

from functools import cache
from typing import override

from countersign.features.undo.cli.read.history import CLUSTER_SCOPE, History, build_scope
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.read.kinds import ServedKinds
from countersign.features.undo.history.entry import DELETE, HistoryEntry, ObjectLocation
from countersign.features.undo.history.kind_names import may_be_kind_of
from countersign.features.undo.history.kinds import DEFINITIONS
from countersign.kube.document import get_mapping, get_string


class RecordedKinds(ServedKinds):
    """The served kinds, and those that only the history knows. `locate` raises KubectlError."""

    def __init__(self, reader: HistoryReader, history: History) -> None:
        super().__init__(reader.cluster)
        self._reader = reader
        self._history = history
        self._search_once = cache(self._search)

    @override
    def _find_unserved(self, group: str, kind: str, namespace: str) -> ObjectLocation | None:
        place = super()._find_unserved(group, kind, namespace)
        return place or self._search_once(group, kind, namespace)

    def _search(self, group: str, kind: str, namespace: str) -> ObjectLocation | None:
        """Locates the kind from the recorded deletion of its CRD, or of any of its objects."""
        scope = build_scope([namespace, CLUSTER_SCOPE])
        self._history = self._reader.widen(self._history, scope)
        sample_by_resource: dict[str, HistoryEntry] = {}
        definitions = []
        for entry in self._history.list_entries(scope):
            place = entry.place
            if entry.operation != DELETE:
                continue
            if place.group == group:
                sample_by_resource[place.resource] = entry
            elif place.qualified_resource == DEFINITIONS and place.name.partition(".")[2] == group:
                definitions.append(entry)
        samples = sample_by_resource.values()
        for entry in samples:  # Try the headers first: not everybody may read the bodies.
            if may_be_kind_of(kind, entry.place.resource):
                return entry.place
        for change in self._reader.load_bodies(self._history, [*definitions, *samples]):
            copy = get_mapping(change.body, "object")
            if get_string(copy, "kind") == kind and change.entry.place.group == group:
                return change.entry.place
            if change.entry in definitions and get_string(copy, "spec", "names", "kind") == kind:
                home = namespace if get_string(copy, "spec", "scope") == "Namespaced" else ""
                plural = change.entry.place.name.partition(".")[0]
                return ObjectLocation(group, "", plural, home, "")
        return None
