"""Reads no more of the history than the arguments can concern. The functions raise KubectlError."""

from collections.abc import Sequence

from countersign.features.undo.cli.read.history import (
    CLUSTER_SCOPE,
    EVERYTHING,
    History,
    HistoryScope,
    build_scope,
)
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.read.records import DeletionRecord


def read_matching_history(
    reader: HistoryReader, wanted: HistoryFilter, records: Sequence[DeletionRecord] = ()
) -> History:
    """Returns a history that has every entry that the filter selects.

    It has the namespaces of the named `records` too.
    """
    if wanted.namespace:
        return reader.read(HistoryScope(frozenset({wanted.namespace}), wanted.since))
    if not wanted.names:
        return reader.read(HistoryScope(since=wanted.since))
    namespaces: set[str] = set()
    for name in wanted.names:
        namespaces |= _guess_namespaces(reader, records, name)
    history = reader.read(build_scope(namespaces))
    if any(_may_be_kind_and_name(history, records, name) for name in wanted.names):
        return reader.widen(history, EVERYTHING)
    return history


def read_history_for_undo(
    reader: HistoryReader, wanted: HistoryFilter, records: Sequence[DeletionRecord]
) -> History:
    """Returns all entries of the namespaces that the filter concerns, also those before `--since`.

    A plan also depends on what happened earlier, such as the deletion of a Secret that it needs.
    """
    if wanted.namespace or wanted.names or not wanted.since:
        return read_matching_history(reader, wanted._replace(since=None), records)
    recent = read_matching_history(reader, wanted)
    recent.check_readable()
    matching = filter(wanted.matches_entry, recent.list_entries(recent.scope))
    history = reader.read(build_scope(entry.place.effective_namespace for entry in matching))
    return history._replace(invalid=history.invalid | recent.invalid)


def _guess_namespaces(
    reader: HistoryReader, records: Sequence[DeletionRecord], name: str
) -> set[str]:
    """A name with a slash is taken as NAMESPACE/NAME here."""
    first, slash, _ = name.partition("/")
    if slash:
        return {first}
    for record in records:
        if record.name == name:
            return {record.target.effective_namespace}
    return reader.find_namespaces_of(name) or {name, CLUSTER_SCOPE}


def _may_be_kind_and_name(history: History, records: Sequence[DeletionRecord], name: str) -> bool:
    """`secrets/db` is KIND/NAME, unless something named `db` is known in a namespace `secrets`."""
    first, slash, _ = name.partition("/")
    if not slash or any(record.display_name == name for record in records):
        return False
    entries = history.list_entries(build_scope([first]))
    return not any(entry.place.namespaced_name == name for entry in entries)
