"""Runs the steps of select/, and does what must happen between them: it prints, asks and waits.

The functions raise CountersignError.
"""

from functools import partial

from countersign.cli.terminal import style_yellow
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.disk_choice import choose_disk
from countersign.features.undo.cli.read.cascades import read_cascades, select_executed_entries
from countersign.features.undo.cli.read.history import HistoryFilter
from countersign.features.undo.cli.select.causes import (
    add_cascades,
    add_unrecorded_claims,
    explain_unselected_deletions,
    find_recorded,
)
from countersign.features.undo.cli.select.changes import add_contents_of_records
from countersign.features.undo.cli.select.evictions import find_evicted_users
from countersign.features.undo.cli.select.names import select
from countersign.features.undo.cli.select.selection import Recorded, Selection, SelectionKind
from countersign.features.undo.cli.waiting import (
    wait_for_entries,
    wait_for_record,
    wait_for_volume_records,
)
from countersign.features.undo.history.kinds import CLAIMS
from countersign.kube.errors import CountersignError


def gather_selection(context: Context, wanted: HistoryFilter) -> Selection:
    """Selects in three steps, since a deletion may still be running.

    1. Find out what the arguments mean.
    2. Wait for the approved deletions among them, and add their contents.
    3. Wait for what the deletions have caused, and add that.
    """
    terminal = context.terminal
    # 1.
    may_ask = not context.options.yes
    choose = partial(choose_disk, terminal, command="undo", now=context.now, may_ask=may_ask)
    selection = select(context, wanted, choose)
    for note in selection.notes:
        terminal.print_line(note)
    for warning in selection.warnings:
        terminal.print_line(style_yellow(warning))
    # 2.
    selection = add_contents_of_records(context, _wait_for_records(context, selection))
    # 3.
    if recorded := find_recorded(context, wanted, selection):
        selection = selection._replace(recorded=recorded)
        if hint := explain_unselected_deletions(wanted, recorded):
            terminal.print_line(style_yellow(hint))
        if recorded.causes:
            selection = _wait_for_cascades(context, selection, recorded)
    return selection._replace(evicted=find_evicted_users(context, wanted, selection))


def _wait_for_records(context: Context, selection: Selection) -> Selection:
    """Among several changes, a deletion that does not end fails only its own objects."""
    entries = [change.entry for change in selection.changes]
    if selection.recorded:
        entries += selection.recorded.causes
    complete = []
    unfinished = {}
    for record in selection.records:
        try:
            wait_for_record(context, record)
        except CountersignError as error:
            if selection.subject is not SelectionKind.CHANGES:
                raise
            for entry in entries:
                if record.target_uid in (entry.uid, entry.namespace_uid):
                    unfinished[entry.place] = str(error)
        else:
            complete.append(record)
    return selection._replace(records=complete, unfinished=unfinished)


def _wait_for_cascades(context: Context, selection: Selection, recorded: Recorded) -> Selection:
    entries = recorded.cascades.expand(recorded.causes)
    awaited = [entry for entry in entries if entry.place not in selection.unfinished]
    unfinished = {**selection.unfinished, **wait_for_entries(context, awaited)}
    cascades = read_cascades(context.cluster, context.history, recorded.namespace)
    selection = add_cascades(context, selection, recorded._replace(cascades=cascades))
    holders = [
        entry
        for entry in cascades.expand(recorded.causes)
        if entry.place.qualified_resource in (CLAIMS, "namespaces")
        and entry.place not in unfinished
    ]
    gone = select_executed_entries(context.cluster, holders)
    records = wait_for_volume_records(context, gone)
    namespaces = [entry for entry in gone if not entry.place.namespace]
    selection = add_unrecorded_claims(selection, cascades, namespaces, records)
    if any(cause.always for cause in recorded.causes):
        warning = "If a GitOps tool has pruned these objects, revert the commit first. Until the tool has fetched the revert, it prunes them again."
        context.terminal.print_line(style_yellow(warning))
    return selection._replace(unfinished=unfinished)
