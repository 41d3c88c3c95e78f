"""Reads only the part of the history that the arguments can concern.

For example, `undo shop/db` needs only the entries of the namespace `shop`, but `undo secret/db`
needs those of all namespaces. The functions raise KubectlError.
"""

import re
from collections.abc import Sequence
from functools import partial
from itertools import chain

from countersign.cli.cluster.kubectl import run_concurrently
from countersign.features.undo.cli.read.history import (
    CLUSTER_SCOPE,
    EVERYTHING,
    History,
    HistoryScope,
    build_scope,
    build_scope_of_effects,
)
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.features.undo.history.entry import DELETE


def read_history_for_changes(reader: HistoryReader, history_filter: HistoryFilter) -> History:
    """Returns the history for the command `changes`. Without names, only ordinary entries count."""
    if history_filter.names:
        return read_history_of_names(reader, history_filter)
    return reader.read(_build_scope_of_filter(history_filter)._replace(is_ordinary=True))


def read_history_for_undo(
    reader: HistoryReader, history_filter: HistoryFilter, records: Sequence[DeletionRecord]
) -> History:
    """Returns all entries of the namespaces that the filter concerns, also those before `--since`.

    A plan also depends on what happened earlier, such as the deletion of a Secret that it needs.
    """
    if history_filter.names:
        history = read_history_of_names(reader, history_filter, records)
        named = filter(history_filter.matches_entry, history.list_entries(history.scope))
        deleted = [entry.place for entry in named if entry.operation == DELETE]
        effects = build_scope_of_effects(place.effective_namespace for place in deleted)
        return reader.widen(history, effects)
    scope = _build_scope_of_filter(history_filter)
    if history_filter.namespace or not history_filter.since:
        return reader.read(scope._replace(since=None))
    # With `--since` but no `-n`, the recent entries show which namespaces to read in full.
    recent = reader.read(scope)
    recent.check_readable()
    matching = filter(history_filter.matches_entry, recent.list_entries(scope))
    history = reader.read(build_scope(entry.place.effective_namespace for entry in matching))
    return history._replace(invalid=history.invalid | recent.invalid)


def read_history_of_names(
    reader: HistoryReader, history_filter: HistoryFilter, records: Sequence[DeletionRecord] = ()
) -> History:
    """Returns a history that covers all that the names match, and named records' namespaces."""
    may_name_kind = any("/" in name or " " in name for name in history_filter.names)
    if history_filter.namespace and may_name_kind:  # A cluster-scoped KIND/NAME ignores `-n`.
        return reader.read(build_scope([history_filter.namespace, CLUSTER_SCOPE]))
    if history_filter.namespace:
        return reader.read(build_scope([history_filter.namespace]))
    # A command from the list can name hundreds of entries, and each takes a request.
    guesses = [partial(_guess_namespaces, reader, records, name) for name in history_filter.names]
    history = reader.read(build_scope(chain.from_iterable(run_concurrently(*guesses))))
    if any(_may_be_kind_and_name(history, records, name) for name in history_filter.names):
        return reader.widen(history, EVERYTHING)
    return history


def _build_scope_of_filter(history_filter: HistoryFilter) -> HistoryScope:
    scope = build_scope([history_filter.namespace]) if history_filter.namespace else EVERYTHING
    return scope._replace(since=history_filter.since)


def _guess_namespaces(
    reader: HistoryReader, records: Sequence[DeletionRecord], name: str
) -> set[str]:
    """Returns the namespaces where the name may have entries. It takes `a/b` as NAMESPACE/NAME."""
    name = re.sub("^[^ /]+ ", "", name)  # Drops the kind from `Secret shop/db`.
    first, slash, _ = name.partition("/")
    if slash:
        return {first}
    for record in records:
        if record.name == name:
            return {record.target.effective_namespace}
    namespaces = reader.find_namespaces_of(name)  # Empty unless it names an entry or an undo run.
    if namespaces and not any(record.display_name == name for record in records):
        return namespaces
    # The name may be that of a namespace, or of a cluster-scoped object.
    return {*namespaces, name, CLUSTER_SCOPE}


def _may_be_kind_and_name(history: History, records: Sequence[DeletionRecord], name: str) -> bool:
    """Whether the name may be KIND/NAME, which can match in any namespace.

    `secrets/db` may mean any Secret `db`, unless an object `db` is known in a namespace `secrets`.
    A name such as `Secret shop/db` always has its namespace before the slash.
    """
    first, slash, _ = name.partition("/")
    if not slash or " " in first or any(record.display_name == name for record in records):
        return False
    entries = history.list_entries(build_scope([first]))
    return not any(entry.place.namespaced_name == name for entry in entries)
