"""Finds the accidents for `undo`'s list, and reads the history only of their namespaces.

The headers of the entries that `recordDeletions: Always` has written give the *candidates*. Whether
a candidate is *open*, with something left to restore, shows only in the whole history of its
namespaces, and in the live objects. So candidates are checked in batches until the list is full.
"""

from collections.abc import Iterable, Sequence
from itertools import chain
from typing import NamedTuple

from countersign.features.undo.cli.listing.accidents import (
    choose_accidents,
    group_across_namespaces,
    group_into_accidents,
)
from countersign.features.undo.cli.listing.open_deletions import find_open_cascades, list_open_roots
from countersign.features.undo.cli.read.cascades import read_cascades
from countersign.features.undo.cli.read.history import (
    CLUSTER_SCOPE,
    History,
    HistoryScope,
    build_scope,
    join_scopes,
)
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.features.undo.cli.select.deletions import build_scope_of_records
from countersign.features.undo.history.cascades import LONGEST_PRUNE, Cascades
from countersign.features.undo.history.entry import HistoryEntry


class FoundAccidents(NamedTuple):
    """The accidents that the list shows, and what was read to find them."""

    history: History
    """The part of the history that covers the accidents and the deletion records."""
    cascades: Cascades
    accidents: Sequence[Sequence[HistoryEntry]]
    """The roots of each accident, the latest first."""
    has_more: bool
    """Whether accidents or unchecked candidates were left out because of the limit."""
    always_recorded: Cascades
    """All that `recordDeletions: Always` has recorded, also outside `history`."""


def find_accidents(
    reader: HistoryReader, records: Sequence[DeletionRecord], limit: int
) -> FoundAccidents:
    """Returns enough open accidents for `limit` rows, or all if fewer. Raises KubectlError."""
    recorded = Cascades(reader.list_always_recorded())
    base = _choose_base_scope(recorded, records)
    # Each read makes the API server scan the whole history. So if there may be candidates, start
    # with an empty scope, and read `base` together with the first batch.
    history = reader.read(build_scope(()) if recorded.deletions else base)
    unread = group_into_accidents(find_open_cascades(history, recorded, records))
    batch_size = limit
    while True:
        batch = choose_accidents(group_across_namespaces(unread), batch_size)
        if recorded.deletions:
            scope = _find_scope(recorded, chain.from_iterable(batch))
            history = reader.widen(history, join_scopes(base, scope))
        is_read = history.scope.covers
        unread = [roots for roots in unread if not is_read(_find_scope(recorded, roots))]
        cascades = read_cascades(reader, history, history.scope)
        accidents = group_into_accidents(list_open_roots(reader, history, cascades, records))
        shown = choose_accidents(group_across_namespaces([*accidents, *unread]), limit)
        are_all_checked = {roots[0] for roots in unread}.isdisjoint(roots[0] for roots in shown)
        if are_all_checked:
            has_more = len(accidents) + len(unread) > len(shown)
            return FoundAccidents(
                history, cascades, accidents=shown, has_more=has_more, always_recorded=recorded
            )
        # Each round checks all earlier candidates again, so the batches grow fast. If the list is
        # only a tenth full, the next batch is ten times as large.
        batch_size *= max(3, limit // max(len(accidents), 1))


def _find_scope(cascades: Cascades, roots: Iterable[HistoryEntry]) -> HistoryScope:
    return build_scope(entry.place.effective_namespace for entry in cascades.expand(roots))


def _choose_base_scope(recorded: Cascades, records: Sequence[DeletionRecord]) -> HistoryScope:
    """Returns the part of the history that the list needs whichever accidents it shows.

    That is the records' namespaces and the cluster scope. If `recordDeletions: Always` has recorded
    nothing, the time of the records' deletions is enough, with a few minutes before: `undo shop/db`
    also selects other kinds named `db` that were deleted just earlier.
    """
    scope = build_scope_of_records(records)
    if recorded.deletions:
        namespaces = [CLUSTER_SCOPE]
        for record in records:
            namespaces += record.namespaces
        return join_scopes(scope, build_scope(namespaces))
    if scope.since:
        return scope._replace(since=scope.since - LONGEST_PRUNE)
    return scope
