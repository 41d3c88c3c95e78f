"""Selects the recorded changes that a filter matches, as in `undo --by claude --since 1h`.

The user does not mean every match. For example, `undo -n shop` leaves alone what people and earlier
runs of `undo` have changed there. The functions raise CountersignError.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Final

from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.read.history import History
from countersign.features.undo.cli.read.history_filter import (
    HistoryFilter,
    build_unknown_name_error,
    is_name_of_entry,
    is_name_of_object,
)
from countersign.features.undo.cli.read.history_store import NO_HISTORY, HistoryStore
from countersign.features.undo.cli.read.live import try_reading_live_objects
from countersign.features.undo.cli.read.presence import Unreadable, get_document
from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.features.undo.cli.select.deletions import find_approved_deletions
from countersign.features.undo.cli.select.selection import Selection, SelectionKind
from countersign.features.undo.history.entry import CONNECT, CREATE, DELETE, HistoryEntry
from countersign.features.undo.history.evidence import (
    RecordedChange,
    group_changes_by_object,
    select_changes_persisted_by_api_server,
)
from countersign.kube.document import get_list
from countersign.kube.errors import CountersignError
from countersign.kube.words import format_truncated_list

_MAX_LISTED: Final = 5


def match_entries(
    store: HistoryStore,
    history: History,
    history_filter: HistoryFilter,
    entries: Iterable[HistoryEntry],
) -> list[HistoryEntry]:
    """Returns those of the history's `entries` that a filter from the user matches.

    Raises UnknownNameError for a name that matches nothing.
    """
    history.check_readable()
    matching = list(filter(history_filter.matches_entry, entries))
    for name in history_filter.names:
        if not any(history_filter.matches_name(name, entry) for entry in matching):
            raise build_unknown_name_error(name, store)
    if not store.namespace:
        raise CountersignError(NO_HISTORY)
    return matching


def select_changes(context: Context, history: History, history_filter: HistoryFilter) -> Selection:
    """Selects the changes that the filter matches, and the records of their approved deletions.

    The objects' other changes are loaded too, but not as `selected`. They are the *evidence* that
    shows which requests the API server really stored (history/evidence.py).
    """
    # The name of a deletion record stands for the name of its target.
    targets = {record.name: record.display_name for record in context.records}
    names = [targets.get(name, name) for name in history_filter.names]
    history_filter = history_filter._replace(names=names)
    evidence = history.list_ordinary_entries(history.scope._replace(since=history_filter.since))
    matching = match_entries(context.reader.store, history, history_filter, evidence)
    entries = [entry for entry in matching if _is_meant(history_filter, entry)]
    _check_one_namespace(history_filter.names, entries)
    changes = context.reader.load_changes(history, entries, evidence)
    changes = _deselect_owner_updates_by_undo(changes, evidence)
    if history_filter.names and not (history_filter.by or history_filter.since):
        changes = _keep_latest_of_each_name(context, history_filter, changes)
    warnings = []
    if connected := {entry.place.display_name for entry in entries if entry.operation == CONNECT}:
        warning = (
            "What was done through exec or another connection cannot be undone: "
            f"{format_truncated_list(sorted(connected), _MAX_LISTED)}."
        )
        if history_filter.names and not changes:
            raise CountersignError(warning)
        warnings.append(warning)
    selected = (change.entry for change in changes if change.selected)
    records = find_approved_deletions(context.records, selected)
    return Selection(SelectionKind.CHANGES, history, changes, records, warnings=warnings)


def _is_meant(history_filter: HistoryFilter, entry: HistoryEntry) -> bool:
    """Whether the user means an entry that the filter matches."""
    names = history_filter.names
    # A write by `undo` is nobody's new work, so only the name of its entry or its run selects it.
    if entry.undo_run:
        return any(name == entry.undo_run or is_name_of_entry(name, entry) for name in names)
    if entry.is_by_kubernetes:
        return bool(names)
    # Any filter selects an agent's change. A person's needs a NAME or `--by`.
    return bool(entry.agents or names or history_filter.by)


def _deselect_owner_updates_by_undo(
    changes: Sequence[RecordedChange], evidence: Sequence[HistoryEntry]
) -> list[RecordedChange]:
    """Deselects the updates with which an earlier `undo` gave objects their owners back.

    Where people's writes are recorded, the webhook records such an update as the user's own, with
    no `undo_run`. It is recognised because it changes only `ownerReferences`, and the same user
    has written that object in an undo.
    """
    restored = {(entry.uid, entry.username) for entry in evidence if entry.undo_run}
    result = []
    for change in changes:
        paths = [field["path"][:2] for field in get_list(change.body, "fields")]
        is_link = bool(paths) and all(path == ["metadata", "ownerReferences"] for path in paths)
        is_by_restorer = (change.entry.uid, change.entry.username) in restored
        is_link_by_undo = is_link and is_by_restorer and not change.entry.undo_run
        result.append(change._replace(selected=False) if is_link_by_undo else change)
    return result


def _check_one_namespace(names: Sequence[str], entries: Sequence[HistoryEntry]) -> None:
    """Raises CountersignError if a name such as `secret/db` matches in several namespaces."""
    for name in names:
        places = [entry.place for entry in entries if is_name_of_object(name, entry.place)]
        if len({place.namespace for place in places}) > 1:
            raise CountersignError(
                f"{name!a} has changes in several namespaces. Choose one with -n NAMESPACE."
            )


def _keep_latest_of_each_name(
    context: Context, history_filter: HistoryFilter, changes: Sequence[RecordedChange]
) -> list[RecordedChange]:
    """Deselects all but each named object's latest change that the API server really stored.

    The name of an undo run keeps all changes of that run selected.
    """
    places = (change.entry.place for change in changes)
    live = try_reading_live_objects(context.cluster, places)
    kept_names = set()
    for change in changes:
        undo_run = change.entry.undo_run
        if change.selected and undo_run and undo_run in history_filter.names:
            kept_names.add(change.entry.name)
    for group in group_changes_by_object(changes):
        presence = live[group[-1].entry.place]
        stored_changes = group
        if not isinstance(presence, Unreadable):  # The plan will report an unreadable object.
            stored_changes = select_changes_persisted_by_api_server(group, get_document(presence))
        selected = [change.entry for change in stored_changes if change.selected]
        for name in history_filter.names:
            matching = [entry for entry in selected if history_filter.matches_name(name, entry)]
            if matching:
                kept_names.add(matching[-1].name)
    return [change._replace(selected=change.entry.name in kept_names) for change in changes]


def find_created_objects_to_keep(
    entries: Iterable[HistoryEntry], records: Sequence[DeletionRecord]
) -> set[str]:
    """Returns the UIDs of the objects that are restored although the `entries` also created them.

    Usually a creation and a deletion cancel out, as they do for an agent's scratch object. They do
    not if the deletion was approved, or was somebody else's. Only a creation that is the first
    entry for its name counts: if the object replaced an earlier one, that one is restored instead.
    """
    approved_uids: set[str] = set()
    for record in records:
        if record.scope and not record.is_namespace:
            approved_uids |= record.scope.uids
    by_object: defaultdict[str, list[HistoryEntry]] = defaultdict(list)
    for entry in sorted(entries, key=lambda entry: entry.at):
        by_object[entry.place.key].append(entry)
    kept = set()
    for creation, *later in by_object.values():
        if creation.operation != CREATE:
            continue
        for entry in later:
            if entry.operation != DELETE or entry.uid != creation.uid:
                continue
            is_by_another = not entry.is_by_kubernetes and entry.author != creation.author
            if is_by_another or entry.is_approved or entry.uid in approved_uids:
                kept.add(entry.uid)
    return kept
