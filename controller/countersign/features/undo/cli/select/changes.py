"""Selects recorded changes, with the whole of each approved deletion among them."""

from collections.abc import Sequence

from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.read.history import (
    LABEL_OWN,
    LABEL_RUN,
    HistoryFilter,
    HistoryStore,
    is_name_of_object,
)
from countersign.features.undo.cli.read.live import try_reading_live_objects
from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.features.undo.cli.select.deletions import (
    find_approved_deletions,
    load_changes,
    load_deletion,
)
from countersign.features.undo.cli.select.selection import Selection, SelectionKind
from countersign.features.undo.history.entry import CONNECT, CREATE, DELETE, HistoryEntry
from countersign.features.undo.history.evidence import (
    RecordedChange,
    group_changes_by_object,
    select_changes_persisted_by_api_server,
)
from countersign.kube.errors import CountersignError
from countersign.kube.words import format_truncated_list


def select_changes(context: Context, history_filter: HistoryFilter) -> Selection:
    """Raises CountersignError."""
    called = {each.name: each.display_name for each in context.records}
    wanted = history_filter._replace(
        names=[called.get(name, name) for name in history_filter.names]
    )
    history = context.history
    entries = [each for each in history.select_entries(wanted) if _is_meant(history, wanted, each)]
    changes = _load_matching_changes(context, wanted, entries)
    warnings = []
    if reached := sorted(
        {each.place.display_name for each in entries if each.operation == CONNECT}
    ):
        warning = f"What was done through exec or another connection cannot be undone: {format_truncated_list(reached, 5)}."
        if wanted.names and not changes:
            raise CountersignError(warning)
        warnings.append(warning)
    selected = (change.entry for change in changes if change.selected)
    records = find_approved_deletions(context.records, selected)
    return Selection(SelectionKind.CHANGES, changes, records, warnings=warnings)


def add_contents_of_records(context: Context, selection: Selection) -> Selection:
    """Adds what the selected records' deletions have removed, once they are complete."""
    if selection.subject is SelectionKind.DISKS:
        return selection
    if selection.subject is SelectionKind.DELETION:
        return selection._replace(changes=load_deletion(context, selection.records[0]))
    records = selection.records
    changes = list(selection.changes)
    for record in records:
        if record.is_undone:  # Whoever has deleted it again since then meant to.
            changes += load_changes(context.history, record)
        else:
            changes += load_deletion(context, record)
    # A change that is loaded twice counts once, as selected if either copy is.
    changes.sort(key=lambda each: each.selected)
    changes = list({(each.entry.name, each.entry.place): each for each in changes}.values())
    if not context.options.created:
        changes = _keep_created_targets(changes, records)
    return selection._replace(changes=changes)


def _load_matching_changes(
    context: Context, wanted: HistoryFilter, entries: Sequence[HistoryEntry]
) -> list[RecordedChange]:
    """An object's name without `--by` or `--since` selects only its latest stored change."""
    history = context.history
    for name in wanted.names:
        places = (each.place for each in entries if is_name_of_object(name, each.place))
        if len({each.namespace for each in places}) > 1:
            raise CountersignError(
                f"{name!a} has changes in several namespaces. Choose one with -n NAMESPACE."
            )
    changes = history.load_all_changes_of_same_objects(entries)
    if not wanted.names or wanted.by or wanted.since:
        return changes
    live = try_reading_live_objects(context.cluster, (each.entry.place for each in changes)).found
    meant = {
        each.name for each in entries if history.get_entry_label(each, LABEL_RUN) in wanted.names
    }
    for group in group_changes_by_object(changes):
        stored = select_changes_persisted_by_api_server(group, live[group[-1].entry.place] or {})
        selected = [each.entry for each in stored if each.selected]
        for name in wanted.names:
            matching = [each.name for each in selected if wanted.matches_name(name, each)]
            meant.update(matching[-1:])
    return [each._replace(selected=each.entry.name in meant) for each in changes]


def _is_meant(history: HistoryStore, wanted: HistoryFilter, entry: HistoryEntry) -> bool:
    # Repeating an undo command must not revert its own earlier run.
    if run := history.get_entry_label(entry, LABEL_RUN):
        if {run, entry.name, entry.name.removeprefix("change-")}.intersection(wanted.names):
            return True
        return bool(wanted.by) and not history.get_entry_label(entry, LABEL_OWN)
    # Changes by people are selected only if the command names them.
    return bool(wanted.names or (entry.author and (wanted.by or entry.agents)))


def _keep_created_targets(
    changes: Sequence[RecordedChange], approved_deletions: Sequence[DeletionRecord]
) -> list[RecordedChange]:
    """Of an object that these changes created, select only an approved or another's deletion.

    Otherwise creation and deletion would cancel out, as they do for an agent's scratch object. If
    it replaced an earlier object, that one is restored instead.
    """
    approved = {
        uid
        for record in approved_deletions
        if record.scope and not record.is_namespace
        for uid in record.scope.uids
    }
    kept = set()
    for group in group_changes_by_object(each for each in changes if each.selected):
        creation = group[0].entry
        if creation.operation != CREATE:
            continue
        for entry in (change.entry for change in group):
            if entry.operation != DELETE or entry.uid != creation.uid:
                continue
            is_by_another = entry.author not in ("", creation.author)
            if is_by_another or entry.is_approved or entry.uid in approved:
                kept.add(entry.uid)
    result = []
    for change in changes:
        is_kept = change.entry.uid in kept and change.entry.operation != DELETE
        result.append(change._replace(selected=change.selected and not is_kept))
    return result
