"""A part of the change history, as it was at one time. history_reader.py reads it.

A `History` never changes, and knows its scope. Every question names the scope that it is about, so
no answer depends on what else has been read.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from types import MappingProxyType
from typing import Final, NamedTuple

from countersign.cli.cluster.kubectl import KubectlError
from countersign.features.undo.history.cascades import drop_second_copies
from countersign.features.undo.history.entry import HistoryEntry

CLUSTER_SCOPE: Final = ""
"""In a scope, this stands for the cluster-scoped objects. A Namespace belongs to its own name."""


class HistoryScope(NamedTuple):
    namespaces: frozenset[str] | None = None
    """None means all namespaces and the cluster scope."""
    since: datetime | None = None
    is_ordinary: bool = False
    """Whether it leaves out the deletions that only `recordDeletions: Always` has recorded."""

    def includes(self, entry: HistoryEntry) -> bool:
        if (self.since and entry.at < self.since) or (self.is_ordinary and entry.always):
            return False
        return self.namespaces is None or entry.place.effective_namespace in self.namespaces

    def covers(self, other: "HistoryScope") -> bool:
        if self.since and not (other.since and other.since >= self.since):
            return False
        if self.is_ordinary and not other.is_ordinary:
            return False
        if self.namespaces is None:
            return True
        return other.namespaces is not None and other.namespaces <= self.namespaces


EVERYTHING: Final = HistoryScope()


def build_scope(namespaces: Iterable[str]) -> HistoryScope:
    return HistoryScope(frozenset(namespaces))


def build_scope_of_effects(namespaces: Iterable[str]) -> HistoryScope:
    """Returns the scope in which deletions in these namespaces can cause others.

    A cluster-scoped object can own objects in every namespace.
    """
    own = frozenset(namespaces)
    return EVERYTHING if CLUSTER_SCOPE in own else HistoryScope(own)


def join_scopes(first: HistoryScope, second: HistoryScope) -> HistoryScope:
    """Returns the namespaces of both scopes, with all their entries."""
    if first.namespaces is None or second.namespaces is None:
        return EVERYTHING
    return HistoryScope(first.namespaces | second.namespaces)


class OutOfScopeError(Exception):
    """Code has asked a `History` about entries that were not read. This is always a bug."""


class StoredEntry(NamedTuple):
    """What an entry's ConfigMap holds."""

    entry: HistoryEntry
    packed_body: str
    """It is empty if the body is in a Secret, or lost."""
    environments: str
    created: datetime | None = None


class History(NamedTuple):
    """The `list_` methods raise OutOfScopeError unless `scope` covers their argument."""

    scope: HistoryScope
    stored: Mapping[str, StoredEntry]
    """All entries by name, including second copies of one change."""
    by_namespace: Mapping[str, Sequence[HistoryEntry]]
    """One entry for each change."""
    undone: Mapping[str, Sequence[str]]
    """The names of the entries that earlier runs have undone, each with its fields that were left."""
    invalid: frozenset[str]
    """The names of the ConfigMaps that are left out, because they are not valid entries."""
    denial: KubectlError | None
    """It is set if the user may not read the history, which then has no entries."""

    def list_entries(self, scope: HistoryScope) -> list[HistoryEntry]:
        self._check_scope(scope)
        namespaces = self.by_namespace.keys() if scope.namespaces is None else scope.namespaces
        entries: list[HistoryEntry] = []
        for namespace in sorted(namespaces):
            entries += self.by_namespace.get(namespace, ())
        if scope.since or scope.is_ordinary:
            return list(filter(scope.includes, entries))
        return entries

    def list_ordinary_entries(self, scope: HistoryScope) -> list[HistoryEntry]:
        """Returns the entries, except those that only `recordDeletions: Always` has recorded."""
        return self.list_entries(scope._replace(is_ordinary=True))

    def list_stored_entries(self, scope: HistoryScope) -> list[HistoryEntry]:
        """The result has a change twice if it is stored twice."""
        self._check_scope(scope)
        return [stored.entry for stored in self.stored.values() if scope.includes(stored.entry)]

    def has_always_recorded(self, scope: HistoryScope) -> bool:
        return any(entry.always for entry in self.list_entries(scope))

    def covers_namespace(self, namespace: str) -> bool:
        return self.scope.covers(build_scope([namespace]))

    def check_readable(self) -> None:
        """Raises KubectlError. Only retained disks can be restored without the history."""
        if self.denial:
            raise self.denial

    def _check_scope(self, scope: HistoryScope) -> None:
        if not self.scope.covers(scope):
            raise OutOfScopeError(f"the history covers {self.scope}, and not {scope}")


def build_history(
    scope: HistoryScope,
    stored: Sequence[StoredEntry],
    undone: Mapping[str, Sequence[str]],
    invalid: Iterable[str] = (),
    denial: KubectlError | None = None,
) -> History:
    by_namespace: defaultdict[str, list[HistoryEntry]] = defaultdict(list)
    for entry in _drop_duplicates([item.entry for item in stored]):
        by_namespace[entry.place.effective_namespace].append(entry)
    return History(
        scope,
        MappingProxyType({item.entry.name: item for item in stored}),
        MappingProxyType({name: tuple(entries) for name, entries in by_namespace.items()}),
        MappingProxyType(undone),
        frozenset(invalid),
        denial,
    )


def _drop_duplicates(entries: Sequence[HistoryEntry]) -> list[HistoryEntry]:
    """Where people need approval too, the webhook records the writes of `undo` a second time."""
    by_undo = {_identify_request(entry) for entry in entries if entry.undo_run}
    return [
        entry
        for entry in drop_second_copies(entries)
        if entry.undo_run or _identify_request(entry) not in by_undo
    ]


def _identify_request(entry: HistoryEntry) -> tuple[str, ...]:
    return entry.uid, entry.operation, entry.based_on, entry.username
