"""Decides what the arguments of `undo` mean: retained disks, a deletion, or recorded changes."""

from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.read.history import HistoryFilter, UnknownNameError
from countersign.features.undo.cli.select.advice import (
    advise_on_namespace,
    describe_contents_of_namespace,
)
from countersign.features.undo.cli.select.changes import select_changes
from countersign.features.undo.cli.select.deletions import find_newest_deletion, select_deletion
from countersign.features.undo.cli.select.disks import select_disks
from countersign.features.undo.cli.select.evictions import explain_unknown_name, find_evicted_users
from countersign.features.undo.cli.select.recorded import add_recorded, select_recorded_by_name
from countersign.features.undo.cli.select.selection import Selection
from countersign.kube.errors import CountersignError


def select(context: Context, history_filter: HistoryFilter) -> Selection:
    """Raises CountersignError."""
    try:
        selection = _select_from_any_source(context, history_filter)
    except UnknownNameError as error:
        if eviction := explain_unknown_name(context, history_filter):
            raise UnknownNameError(f"{error}\n{eviction}") from None
        raise
    return selection._replace(evicted=find_evicted_users(context, history_filter, selection))


def _select_from_any_source(context: Context, history_filter: HistoryFilter) -> Selection:
    if len(history_filter.names) != 1 or history_filter.by or history_filter.since:
        return add_recorded(context, history_filter, select_changes(context, history_filter))
    if recorded := select_recorded_by_name(context, history_filter):
        return recorded
    return add_recorded(context, history_filter, _select_by_name(context, history_filter))


def _select_by_name(context: Context, history_filter: HistoryFilter) -> Selection:
    name = f"{history_filter.namespace}/{history_filter.names[0]}".lstrip("/")
    records = context.records
    if disks := select_disks(context, name):
        return disks
    if record := find_newest_deletion(context.cluster, context.terminal, records, name):
        return select_deletion(context, record)
    for unused in records:
        if unused.is_namespace and name in (unused.name, unused.display_name):
            raise CountersignError(
                f"Nothing was deleted with the approval for {unused.target_description}, or it is restored. {advise_on_namespace(unused.display_name)}"
            )
    try:
        selection = select_changes(context, history_filter)
    except UnknownNameError:
        if advice := describe_contents_of_namespace(context.history, records, name):
            raise UnknownNameError(
                f"There is no deletion of a namespace {name} to undo. {advice}"
            ) from None
        raise
    if advice := describe_contents_of_namespace(context.history, records, name):
        advice = f"This command concerned only the object {name} itself. {advice}"
    return selection._replace(advice=advice)
