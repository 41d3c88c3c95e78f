"""Gives a *wide* accident, which spans several namespaces, one row in `undo`'s list.

For example, a prune of 40 namespaces gets one row, whose command has `--by` and `--since`. If those
flags would also undo other work, such as a later cleanup, or would miss what an operator deleted in
reaction, the command has names instead. A part that no name selects then keeps its own row.
The functions raise KubectlError.
"""

from collections.abc import Callable, Iterable, Sequence
from datetime import datetime
from itertools import chain

from countersign.features.undo.cli.listing.accidents import Roots, group_across_namespaces
from countersign.features.undo.cli.listing.folding import Accident
from countersign.features.undo.cli.listing.search import FoundAccidents
from countersign.features.undo.cli.plan.objects import plan_undo
from countersign.features.undo.cli.plan.step import UndoAction
from countersign.features.undo.cli.read.history import HistoryScope
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.read.hooks import find_finished_hooks
from countersign.features.undo.cli.read.live import try_reading_live_objects
from countersign.features.undo.cli.read.presence import Unreadable, is_alive
from countersign.features.undo.history.entry import HistoryEntry
from countersign.kube.times import render_time
from countersign.kube.words import format_count, format_truncated_list


def merge_wide_accidents(
    reader: HistoryReader,
    search: FoundAccidents,
    accidents: Sequence[Accident],
    find_name: Callable[[Roots], str],
) -> list[Accident]:
    """Returns the accidents, with the parts of each wide accident merged into one.

    `find_name` returns the name that selects an accident in a command with several names, or "".
    """
    unmerged = {accident.roots[0]: accident for accident in accidents}
    # An accident whose object is unreadable is not merged. The user may have access to only one
    # namespace, and then needs a command for that namespace alone.
    live = try_reading_live_objects(reader.cluster, (root.place for root in unmerged))
    readable = [root for root in unmerged if not isinstance(live[root.place], Unreadable)]
    series = group_across_namespaces([unmerged[root].roots for root in readable])
    groups = [group for group in series if _is_wide(group)]
    if not groups:
        return list(accidents)
    scope = HistoryScope(since=min(_find_start(group) for group in groups), is_ordinary=True)
    entries = [*reader.read(scope).list_entries(scope), *search.always_recorded.deletions.values()]
    merged = []
    for group in groups:
        parts = [unmerged[roots[0]] for roots in group]
        user = group[0][0].username
        since = _find_start(group)
        arguments = ["--by", user, "--since", render_time(since)]
        selected = filter(HistoryFilter(by=user, since=since).matches_entry, entries)
        has_reactions = any(root.username != user for root in chain.from_iterable(group))
        if has_reactions or _would_undo_more(reader, search, parts, selected):
            parts = [part for part in parts if find_name(part.roots)]
            arguments = sorted(find_name(part.roots) for part in parts)
        if _is_wide(part.roots for part in parts):
            roots: list[HistoryEntry] = []
            joined: list[HistoryEntry] = []
            for part in parts:
                del unmerged[part.roots[0]]
                roots += part.roots
                joined += part.joined
            merged.append(Accident(roots, joined, arguments))
    return [*merged, *unmerged.values()]


def describe_namespaces(roots: Roots) -> str:
    """Returns a text such as "2 deleted namespaces and 3 other namespaces (a, b, c and 2 more)"."""
    deleted = {root.place.name for root in roots if root.place.is_namespace}
    others = {root.place.namespace for root in roots} - deleted - {""}
    counts = [format_count(len(deleted), "deleted namespace")] if deleted else []
    if others:
        counts.append(format_count(len(others), "other namespace" if deleted else "namespace"))
    names = format_truncated_list(sorted(deleted) + sorted(others), 3)
    return f"{' and '.join(counts)} ({names})"


def _is_wide(group: Iterable[Roots]) -> bool:
    return len({roots[0].place.effective_namespace for roots in group} - {""}) > 1


def _find_start(group: Iterable[Roots]) -> datetime:
    """Returns the time of the group's first deletion, in whole seconds as for `--since`."""
    return min(roots[-1].at for roots in group).replace(microsecond=0)


def _would_undo_more(
    reader: HistoryReader,
    search: FoundAccidents,
    parts: Sequence[Accident],
    selected: Iterable[HistoryEntry],
) -> bool:
    """Whether undoing the `selected` entries may touch anything but the accident's `parts`."""
    history = search.history
    roots = []
    for part in parts:
        roots += [*part.roots, *part.joined]
    in_accident = set(search.cascades.expand(roots))
    others = [entry for entry in selected if entry not in in_accident and not entry.undo_run]
    others += [entry for entry in search.cascades.expand(others) if entry not in in_accident]
    # Another entry is harmless if it is undone, is a finished hook, or needs no restore.
    for entry in dict.fromkeys(others):
        if entry.name in history.undone:
            continue
        if not (entry.always and entry.name in history.stored):
            return True  # Ordinary entries, and those in unread namespaces, are not examined.
        if not find_finished_hooks(reader, history, [entry]):
            live = try_reading_live_objects(reader.cluster, [entry.place])
            steps = plan_undo(reader.load_bodies(history, [entry]), live)
            if any(step.action is not UndoAction.NOTHING for step in steps):
                return True
    # The command would fail if an object that an earlier run has restored is gone again.
    restored = {entry.place for entry in others if entry.name in history.undone}
    live = try_reading_live_objects(reader.cluster, restored)
    return not all(is_alive(presence) for presence in live.values())
