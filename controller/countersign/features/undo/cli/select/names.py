"""Decides what the arguments of `undo` mean: retained disks, a deletion, or recorded changes."""

from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.read.history import HistoryFilter, UnknownNameError
from countersign.features.undo.cli.select.advice import (
    advise_on_namespace,
    describe_contents_of_namespace,
)
from countersign.features.undo.cli.select.causes import (
    select_all_deletions,
    select_recorded_by_name,
)
from countersign.features.undo.cli.select.changes import select_changes
from countersign.features.undo.cli.select.deletions import find_newest_deletion, select_deletion
from countersign.features.undo.cli.select.disks import ChooseDisk, select_disks
from countersign.features.undo.cli.select.evictions import explain_unknown_name
from countersign.features.undo.cli.select.selection import Selection
from countersign.kube.errors import CountersignError


def select(context: Context, wanted: HistoryFilter, choose: ChooseDisk) -> Selection:
    """The first source that knows a single name decides what it means.

    A deletion may still be running, so the result names records and causes without their contents.
    gather.py adds those. Raises CountersignError.
    """
    if context.options.all_deletions:
        return select_all_deletions(context, wanted)
    try:
        if len(wanted.names) != 1 or wanted.by or wanted.since:
            return select_changes(context, wanted)
        return select_recorded_by_name(context, wanted) or _select_by_name(context, wanted, choose)
    except UnknownNameError as error:
        if eviction := explain_unknown_name(context, wanted):
            raise UnknownNameError(f"{error}\n{eviction}") from None
        raise


def _select_by_name(context: Context, wanted: HistoryFilter, choose: ChooseDisk) -> Selection:
    name = f"{wanted.namespace}/{wanted.names[0]}".lstrip("/")
    disks = select_disks(context, name, choose)
    if disks.records:
        return disks
    record, notes = find_newest_deletion(context.cluster, context.records, name)
    if record:
        selection = select_deletion(context, record)
    else:
        selection = _select_latest_change(context, wanted, name)
    return selection._replace(notes=[*disks.notes, *notes])


def _select_latest_change(context: Context, wanted: HistoryFilter, name: str) -> Selection:
    records = context.records
    for unused in records:
        if unused.is_namespace and name in (unused.name, unused.display_name):
            raise CountersignError(
                f"Nothing was deleted with the approval for {unused.target_description}, or it is restored. {advise_on_namespace(unused.display_name)}"
            )
    try:
        selection = select_changes(context, wanted)
    except UnknownNameError:
        if advice := describe_contents_of_namespace(context.history, records, name):
            raise UnknownNameError(
                f"There is no deletion of a namespace {name} to undo. {advice}"
            ) from None
        raise
    if advice := describe_contents_of_namespace(context.history, records, name):
        advice = f"This command concerned only the object {name} itself. {advice}"
    return selection._replace(advice=advice)
