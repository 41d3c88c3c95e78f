"""A part of the change history, as it was at one time. history_reader.py reads it.

A command reads only the *scope* that it needs, such as the entries of namespace `shop` since noon.
A `History` never changes, and knows its scope. Each query names a scope too, and fails if that was
not read. So no answer depends on what else has been read.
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
    """Whether the scope leaves out what only `recordDeletions: Always` has recorded."""

    def includes(self, entry: HistoryEntry) -> bool:
        if (self.since and entry.at < self.since) or (self.is_ordinary and entry.always):
            return False
        return self.namespaces is None or entry.place.effective_namespace in self.namespaces

    def covers(self, other: HistoryScope) -> bool:
        """Whether this scope includes every entry that the `other` one can include."""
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
    names = frozenset(namespaces)
    return EVERYTHING if CLUSTER_SCOPE in names else HistoryScope(names)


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
    """The compressed body, or "" if the body is in a Secret, or lost."""
    environments: str
    """The ConfigMap's annotation ANNOTATION_ENVIRONMENTS: names, separated by commas."""
    created: datetime | None = None


class History(NamedTuple):
    """The entries of one scope. The `list_` methods raise OutOfScopeError for a wider one."""

    scope: HistoryScope
    stored: Mapping[str, StoredEntry]
    """All entries by name, including both entries of a change that was recorded twice."""
    by_namespace: Mapping[str, Sequence[HistoryEntry]]
    """One entry for each change, by the namespace of its object."""
    undone: Mapping[str, Sequence[str]]
    """Maps the name of each entry that earlier runs have undone to the fields not reverted."""
    invalid: frozenset[str]
    """The names of the ConfigMaps that are left out, because they are not valid entries."""
    denial: KubectlError | None
    """The error if the user may not read the history, which then has no entries."""

    def list_entries(self, scope: HistoryScope) -> list[HistoryEntry]:
        """Returns one entry for each change in the scope, ordered by namespace."""
        self._check_scope(scope)
        namespaces = self.by_namespace.keys() if scope.namespaces is None else scope.namespaces
        entries: list[HistoryEntry] = []
        for namespace in sorted(namespaces):
            entries += self.by_namespace.get(namespace, ())
        if scope.since or scope.is_ordinary:
            return [entry for entry in entries if scope.includes(entry)]
        return entries

    def list_ordinary_entries(self, scope: HistoryScope) -> list[HistoryEntry]:
        """Returns the entries, except those that only `recordDeletions: Always` has recorded."""
        return self.list_entries(scope._replace(is_ordinary=True))

    def list_stored_entries(self, scope: HistoryScope) -> list[HistoryEntry]:
        """Returns the entries in the scope, including both of a change that was recorded twice."""
        self._check_scope(scope)
        return [stored.entry for stored in self.stored.values() if scope.includes(stored.entry)]

    def has_always_recorded(self, scope: HistoryScope) -> bool:
        """Whether `recordDeletions: Always` has recorded any deletion in the scope."""
        return any(entry.always for entry in self.list_entries(scope))

    def covers_namespace(self, namespace: str) -> bool:
        return self.scope.covers(build_scope([namespace]))

    def check_readable(self) -> None:
        """Raises the `denial`, if any. Without the history, only retained disks can be restored."""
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
    frozen = {namespace: tuple(entries) for namespace, entries in by_namespace.items()}
    return History(
        scope=scope,
        stored=MappingProxyType({item.entry.name: item for item in stored}),
        by_namespace=MappingProxyType(frozen),
        undone=MappingProxyType(undone),
        invalid=frozenset(invalid),
        denial=denial,
    )


def _drop_duplicates(entries: Sequence[HistoryEntry]) -> list[HistoryEntry]:
    """Returns one entry for each change.

    A deletion may have both an ordinary and an `always` entry, and the ordinary one is kept. Where
    people need approval too, the webhook also records the writes of `undo`, whose entry is kept.
    """
    by_undo = {_identify_request(entry) for entry in entries if entry.undo_run}
    return [
        entry
        for entry in drop_second_copies(entries)
        if entry.undo_run or _identify_request(entry) not in by_undo
    ]


def _identify_request(entry: HistoryEntry) -> tuple[str, ...]:
    return entry.uid, entry.operation, entry.based_on, entry.username
