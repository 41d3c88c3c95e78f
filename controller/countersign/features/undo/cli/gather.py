"""Turns the arguments of `undo` into a selection that is ready for planning.

The functions in select/ only read. This module calls them, and in between it prints, asks the user,
and waits for deletions that are still running. The functions raise CountersignError.
"""

from functools import partial

from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.disk_choice import choose_disk
from countersign.features.undo.cli.read.cascades import read_cascades, select_executed_entries
from countersign.features.undo.cli.read.history import build_scope_of_effects
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.select.arguments import select
from countersign.features.undo.cli.select.causes import add_causes, explain_unselected_deletions
from countersign.features.undo.cli.select.deletions import build_scope_of_records
from countersign.features.undo.cli.select.selection import Selection, SelectionKind
from countersign.features.undo.cli.verify.stuck import advise_on, explain_stuck_deletion
from countersign.features.undo.cli.waiting import (
    DeletionStuckError,
    wait_for_entries,
    wait_for_record,
    wait_for_volume_records,
)
from countersign.features.undo.history.kinds import CLAIMS
from countersign.kube.errors import CountersignError
from countersign.presentation.text import Caution


def gather_selection(context: Context, history_filter: HistoryFilter) -> Selection:
    """Returns a selection whose deletions are complete, and whose history has all their entries."""
    terminal = context.terminal
    # 1. Find out what the arguments mean.
    may_ask = not context.options.yes
    choose = partial(choose_disk, terminal, command="undo", now=context.now, may_ask=may_ask)
    selection = select(context, history_filter, choose)
    for note in selection.notes:
        terminal.print_line(note)
    # 2. Wait for the selected deletions that have records.
    selection = _wait_for_records(context, selection)
    # 3. Find the selected deletions that have caused others, and wait for their cascades.
    selection = add_causes(context, history_filter, selection)
    for warning in (*selection.warnings, explain_unselected_deletions(history_filter, selection)):
        if warning:
            terminal.print_line(Caution(warning))
    if selection.causes:
        selection = _wait_for_cascades(context, selection)
    return selection._replace(names=frozenset(history_filter.names))


def _wait_for_records(context: Context, selection: Selection) -> Selection:
    """Waits until the deletions of the selected records are complete, and reads their entries.

    If the user has selected changes from the history, a deletion that does not end fails only its
    own objects (`Selection.unfinished`). If they have named a record or a disk, it stops the undo.
    """
    entries = [change.entry for change in selection.changes]
    entries += selection.causes
    complete = []
    unfinished = {}
    for record in selection.records:
        try:
            wait_for_record(context, record)
        except CountersignError as error:
            if selection.kind is not SelectionKind.CHANGES:
                if isinstance(error, DeletionStuckError):
                    stuck = explain_stuck_deletion(context, error.held)
                    lines = [*stuck.more_lines, advise_on(error.held)]
                    raise CountersignError("\n".join(lines)) from None
                raise
            for entry in entries:
                if record.target_uid in (entry.uid, entry.namespace_uid):
                    unfinished[entry.place] = str(error)
        else:
            complete.append(record)
    history = selection.history
    if any(record.scope for record in complete):  # A scope says which entries belong to a record.
        history = context.reader.refresh(history, build_scope_of_records(complete))
    return selection._replace(history=history, records=complete, unfinished=unfinished)


def _wait_for_cascades(context: Context, selection: Selection) -> Selection:
    """Waits until the selected cascades have ended and their retained volumes have records."""
    cluster = context.cluster
    entries = selection.cascades.expand(selection.causes)
    awaited = [entry for entry in entries if entry.place not in selection.unfinished]
    unfinished = {**selection.unfinished, **wait_for_entries(context, selection.history, awaited)}
    # The history may have gained entries during the wait.
    scope = build_scope_of_effects(cause.place.effective_namespace for cause in selection.causes)
    history = context.reader.refresh(selection.history, scope)
    cascades = read_cascades(context.reader, history, scope)
    claims_and_namespaces = [
        entry
        for entry in cascades.expand(selection.causes)
        if entry.place.qualified_resource in (CLAIMS, "namespaces")
        and entry.place not in unfinished
    ]
    gone = select_executed_entries(cluster, claims_and_namespaces)
    wait_for_volume_records(context, gone)
    return selection._replace(
        history=history,
        cascades=cascades,
        unfinished=unfinished,
        deleted_namespaces=[entry for entry in gone if not entry.place.namespace],
    )
