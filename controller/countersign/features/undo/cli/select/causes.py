"""Selects the deletions that `recordDeletions: Always` has recorded, as `Selection.causes`.

That setting records everybody's deletions, and most of them were deliberate. So a deletion is
selected only by its name, or by `--since` together with `--by` or `--all-deletions`. Its effects
are then restored with it. The functions raise CountersignError.
"""

from collections.abc import Sequence
from typing import Final

from countersign.cli.console.printed_commands import format_command
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.read.cascades import (
    is_housekeeping,
    name_requester,
    read_cascades,
)
from countersign.features.undo.cli.read.history import History, build_scope_of_effects, join_scopes
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.history_store import NO_HISTORY
from countersign.features.undo.cli.read.hooks import find_finished_hooks
from countersign.features.undo.cli.select.changes import find_created_objects_to_keep
from countersign.features.undo.cli.select.deletions import (
    find_approved_deletions,
    list_entries_of_record,
)
from countersign.features.undo.cli.select.selection import Selection, SelectionKind
from countersign.features.undo.history.cascades import Cascades
from countersign.features.undo.history.entry import CREATE, DELETE, HistoryEntry
from countersign.kube.errors import CountersignError
from countersign.kube.times import format_time
from countersign.kube.words import format_truncated_list

_MAX_OLDER: Final = 3
_MAX_LISTED: Final = 5


def select_all_deletions(
    context: Context, history: History, history_filter: HistoryFilter
) -> Selection:
    """Selects for `--all-deletions` what anybody has deleted in the filter's namespace and time."""
    history.check_readable()
    if not context.reader.store.namespace:
        raise CountersignError(NO_HISTORY)
    cascades = read_cascades(context.reader, history, history.scope)
    matching = filter(history_filter.matches_entry, cascades.deletions.values())
    causes = [entry for entry in matching if not is_housekeeping(entry)]
    records = find_approved_deletions(context.records, causes)
    selection = Selection(
        SelectionKind.CHANGES, history, records=records, causes=causes, cascades=cascades
    )
    return _leave_out_hooks(context, selection, causes)


def _leave_out_hooks(
    context: Context, selection: Selection, filtered: Sequence[HistoryEntry]
) -> Selection:
    """Takes the finished hooks of Helm and Argo CD out of the causes, and adds a warning.

    Only the causes in `filtered` are checked, which flags such as `--since` have selected. So a
    hook is still restored if the user names it.
    """
    hooks = find_finished_hooks(context.reader, selection.history, filtered)
    if not hooks:
        return selection
    names = format_truncated_list(sorted({hook.place.display_name for hook in hooks}), _MAX_LISTED)
    warning = (
        "Warning: these finished hooks are not restored, "
        f"because their tool deletes them after each run: {names}."
    )
    causes = [cause for cause in selection.causes if cause not in hooks]
    return selection._replace(causes=causes, warnings=[*selection.warnings, warning])


def describe_choice(namesakes: Sequence[HistoryEntry], causes: Sequence[HistoryEntry]) -> list[str]:
    """Returns notes that say which deletions of a name are selected, and how to select older ones.

    `namesakes` are all deletions of objects with that name, the oldest first. `causes` are the
    selected deletions.
    """
    chosen = set(causes)
    latest = {entry.place: entry for entry in namesakes if entry in chosen}
    notes = [
        f"{name_requester(entry)} deleted {entry.place.display_name} at {format_time(entry.at)}."
        for entry in latest.values()
    ]
    older = [entry for entry in namesakes[:-1] if entry.place == namesakes[-1].place]
    notes += [
        f"To restore it as it was deleted at {format_time(entry.at)} instead, "
        f"run: {format_command('undo', entry.name)}"
        for entry in older[-_MAX_OLDER:]
    ]
    return notes


def add_causes(context: Context, history_filter: HistoryFilter, selection: Selection) -> Selection:
    """Adds deletions to `Selection.causes`, so that their effects are restored too.

    For example, an agent has deleted a custom resource, and the garbage collector then deleted the
    objects that it owned. `_find_causes` says which deletions are added. The result also has the
    history and the cascades that are needed to find their effects.
    """
    deleted = _list_selected_deletions(context, selection)
    if not (deleted or history_filter.by):
        return selection
    entries = [*deleted, *selection.causes]
    scope = build_scope_of_effects(entry.place.effective_namespace for entry in entries)
    if history_filter.by:  # `--by` may also match deletions in namespaces with nothing selected.
        scope = join_scopes(scope, selection.history.scope)
    history = context.reader.widen(selection.history, scope)
    selection = selection._replace(history=history)
    if not history.has_always_recorded(scope):
        return selection
    cascades = read_cascades(context.reader, history, scope)
    selected = {(entry.uid, entry.username) for entry in deleted}
    causes = _find_causes(cascades, history_filter, selected)
    all_causes = list(dict.fromkeys([*selection.causes, *causes]))
    selection = selection._replace(causes=all_causes, cascades=cascades)
    only_filtered = [cause for cause in causes if (cause.uid, cause.username) not in selected]
    return _leave_out_hooks(context, selection, only_filtered)


def _find_causes(
    cascades: Cascades, history_filter: HistoryFilter, selected: set[tuple[str, str]]
) -> list[HistoryEntry]:
    """Returns the `selected` deletions, and those that `--by` and `--since` match together.

    `selected` has the object's UID and the deleter's username for each deletion. The result is
    empty unless `recordDeletions: Always` has recorded one of them, or one of their effects.
    """
    causes = []
    has_by_and_since = history_filter.by and history_filter.since
    for entry in cascades.deletions.values():
        is_matched = has_by_and_since and entry.always and history_filter.matches_entry(entry)
        if is_matched or (entry.uid, entry.username) in selected:
            causes.append(entry)
    if not any(entry.always for entry in cascades.expand(causes)):
        return []
    return causes


def _list_selected_deletions(context: Context, selection: Selection) -> list[HistoryEntry]:
    """Returns the deletions among the selected changes, and those of the selected records.

    It leaves out scratch objects, which the selected changes also created and which stay deleted.
    """
    entries = [change.entry for change in selection.changes if change.selected and change.entry.uid]
    for record in selection.records:
        entries += list_entries_of_record(selection.history, record)
    created = {entry.uid for entry in entries if entry.operation == CREATE}
    if not context.options.created:  # With `--created`, the user wants every created object gone.
        created -= find_created_objects_to_keep(entries, selection.records)
    return [entry for entry in entries if entry.operation == DELETE and entry.uid not in created]


def explain_unselected_deletions(history_filter: HistoryFilter, selection: Selection) -> str:
    """Returns a warning if `--by` matches deletions that also need `--since`, or ""."""
    if not history_filter.by or history_filter.since:
        return ""
    deletions = selection.cascades.deletions.values()
    if not any(entry.always and history_filter.matches_entry(entry) for entry in deletions):
        return ""
    return (
        f"The history has deletions by {history_filter.by} "
        "that are selected only if you add --since TIME. "
        f"`{format_command('undo')}` lists them."
    )
