"""Names the deletions that the user may also have meant. They do not change the exit status.

The functions raise KubectlError.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Sequence
from datetime import datetime
from typing import Final

from countersign.cli.program_name import get_program_name
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.objects import plan_undo
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.cascades import (
    LONGEST_PRUNE,
    format_all_deletions_flags,
    is_housekeeping,
)
from countersign.features.undo.cli.read.history import LABEL_RUN, HistoryFilter, is_name_of_object
from countersign.features.undo.cli.read.live import is_deleted, try_reading_live_objects
from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.features.undo.cli.select.advice import advise_on_namespace
from countersign.features.undo.cli.select.selection import Selection, SelectionKind
from countersign.features.undo.history.entry import DELETE, HistoryEntry
from countersign.features.undo.history.kinds import would_creation_start_backup_or_job
from countersign.kube.words import format_truncated_list

_MAX_LISTED: Final = 5


def describe_other_deletions(
    context: Context, selection: Selection, steps: Sequence[UndoStep]
) -> list[str]:
    others = _find_absent(context, _list_deleted_nearby(context, selection, steps))
    lines = []
    if selection.subject is SelectionKind.DELETION:
        record = selection.records[0]
        if line := _describe_deletions_of_requester(context, record):
            lines.append(line)
            others = [entry for entry in others if entry.username != record.requester]
    by_namespace: defaultdict[str, list[HistoryEntry]] = defaultdict(list)
    for entry in others:
        by_namespace[entry.place.namespace].append(entry)
    for _, entries in sorted(by_namespace.items()):
        objects = sorted({entry.place.display_name for entry in entries})
        users = sorted({entry.username for entry in entries})
        lines += [
            f"In the same minutes, {format_truncated_list(users, _MAX_LISTED)} also deleted these objects, which are still absent: {format_truncated_list(objects, _MAX_LISTED)}.",
            f"If they belong to the same accident, run: {get_program_name()} undo {format_all_deletions_flags(entries)}",
        ]
    return lines


def _list_deleted_nearby(
    context: Context, selection: Selection, steps: Sequence[UndoStep]
) -> list[HistoryEntry]:
    """The deletions without a step, in the namespaces and minutes of those with one."""
    history = context.history
    times: defaultdict[str, list[datetime]] = defaultdict(list)
    for step in steps:
        if step.wanted or step.live:
            times[step.place.effective_namespace] += [each.entry.at for each in step.deletions]
    for own in times.values():
        own.sort()
    planned = {step.place for step in steps}
    entries = history.listed_entries
    if selection.recorded:
        entries = list(selection.recorded.cascades.deletions.values())
    nearby = []
    for entry in entries:
        if entry.operation != DELETE or entry.place in planned or not entry.place.namespace:
            continue
        own = times[entry.place.namespace]
        index = bisect_left(own, entry.at - LONGEST_PRUNE)
        is_near = index < len(own) and own[index] <= entry.at + LONGEST_PRUNE
        if is_near and _may_be_missed(context, entry):
            nearby.append(entry)
    return nearby


def _may_be_missed(context: Context, entry: HistoryEntry) -> bool:
    if is_housekeeping(entry) or would_creation_start_backup_or_job(entry.place):
        return False
    if any(is_name_of_object(name, entry.place) for name in context.options.without):
        return False
    return not context.history.get_entry_label(entry, LABEL_RUN)


def _find_absent(context: Context, entries: Sequence[HistoryEntry]) -> list[HistoryEntry]:
    if not entries:
        return []
    undone = context.history.read_undone()
    entries = [entry for entry in entries if entry.name not in undone]
    found = try_reading_live_objects(context.cluster, (entry.place for entry in entries)).found
    return [entry for entry in entries if is_deleted(found[entry.place])]


def _describe_deletions_of_requester(context: Context, record: DeletionRecord) -> str:
    """Describes what else the requester of an approved deletion has deleted in that namespace.

    It names only the objects that are still missing, and returns "" if there are none.
    """
    store = context.history
    namespace = record.target.namespace
    if not (namespace and record.scope):
        return ""
    requester = record.requester
    entries = store.list_entries(HistoryFilter(by=requester, namespace=namespace))
    deleted = {each.place for each in entries if each.operation == DELETE}
    changes = store.load_all_changes_of_same_objects(
        [each for each in entries if each.place in deleted]
    )
    live = try_reading_live_objects(context.cluster, (each.entry.place for each in changes))
    steps = [each for each in plan_undo(changes, live.found) if each.action is UndoAction.RESTORE]
    if not steps:
        return ""
    names = format_truncated_list(sorted(each.place.display_name for each in steps), _MAX_LISTED)
    return f"The history has more deletions by {requester} in this namespace, which are not undone: {names}.\n{advise_on_namespace(namespace)}"
