"""The one way in which `undo` restores anything. Each step has a folder:

1. read the deletion records and the history;
2. select what is to come back;
3. plan a step for each object, and ask the user;
4. apply the steps;
5. verify them, by reading back the objects and what they need;
6. report the result, and what is left to do;
7. with --wait, wait until the workloads are ready.
"""

from collections.abc import Mapping
from datetime import datetime

from countersign.cli.kubectl import KubectlClient, run_concurrently
from countersign.cli.program_name import get_program_name
from countersign.cli.terminal import Terminal, style_yellow
from countersign.features.undo.cli.apply.applier import apply_plan
from countersign.features.undo.cli.apply.journal import UndoJournal
from countersign.features.undo.cli.apply.records import check_permission
from countersign.features.undo.cli.context import Context, UndoOptions
from countersign.features.undo.cli.gather import gather_selection
from countersign.features.undo.cli.history_health import read_history_write_error
from countersign.features.undo.cli.plan.consent import confirm_plan
from countersign.features.undo.cli.plan.planner import build_plan
from countersign.features.undo.cli.plan.step import UndoStep
from countersign.features.undo.cli.read.history import (
    HistoryFilter,
    HistoryStore,
    build_unknown_name_error,
)
from countersign.features.undo.cli.read.records import list_deletion_records
from countersign.features.undo.cli.report.others import describe_other_deletions
from countersign.features.undo.cli.report.plan import print_plan
from countersign.features.undo.cli.report.result import Result, print_result
from countersign.features.undo.cli.verify.gaps import find_gaps
from countersign.features.undo.cli.verify.needs import verify_needs
from countersign.features.undo.cli.verify.readiness import check_readiness
from countersign.features.undo.cli.verify.restarts import find_workloads_to_restart
from countersign.features.undo.cli.verify.steps import verify_steps
from countersign.features.undo.history.entry import ObjectLocation


def undo_changes(
    cluster: KubectlClient,
    terminal: Terminal,
    history_filter: HistoryFilter,
    now: datetime,
    options: UndoOptions,
) -> int:
    """Returns exit status 1 if something is known to be missing or not ready. Raises CountersignError."""
    # 1.
    records, history = run_concurrently(
        lambda: list_deletion_records(cluster), lambda: HistoryStore(cluster)
    )
    context = Context(cluster, terminal, options, now, history, records)
    # 2.
    selection = gather_selection(context, history_filter)
    _warn(terminal, read_history_write_error(cluster), history.describe_invalid_entries())
    if not (selection.changes or selection.records or selection.evicted):
        if history_filter.names:
            raise build_unknown_name_error(history_filter.names[0])
        terminal.print_line(history.suggest_matching_filters())
        return 0
    if selection.has_always_recorded:  # Selecting may have waited for the records of volumes.
        context = context._replace(records=list_deletion_records(cluster))
    # 3.
    plan = build_plan(context, selection)
    gaps = find_gaps(selection, plan.steps, context.records)
    check_permission(context, plan.records)
    print_plan(context, selection, plan, gaps)
    journal = UndoJournal(cluster, history)
    failed: Mapping[ObjectLocation, UndoStep] = {}
    if plan.has_work:
        plan = confirm_plan(context, selection, plan)
        # 4.
        failed = apply_plan(context, plan, journal)
    else:
        terminal.print_line(
            "Nothing was changed: none of the selected objects needs a step that undo can take."
        )
    # 5.
    outcomes = verify_steps(cluster, plan.steps, failed)
    restarts = find_workloads_to_restart(cluster, outcomes)
    if not journal.mark_undone([each.remaining for each in outcomes]):
        _warn(
            terminal,
            f"Warning: the changes could not be marked as undone: {journal.fault}. Do not run this undo again later, because it would revert them again.",
        )
    result = Result(outcomes, gaps, verify_needs(cluster, plan.steps), restarts)
    # 6.
    if journal.has_saved:
        terminal.print_line(
            f"To reverse this undo: {get_program_name()} undo {journal.name} --created"
        )
    print_result(context, selection, result)
    _warn(terminal, selection.advice, *describe_other_deletions(context, selection, plan.steps))
    # 7.
    is_ready = check_readiness(context, outcomes)
    return int(not (result.is_complete and is_ready))


def _warn(terminal: Terminal, *warnings: str) -> None:
    for warning in filter(None, warnings):
        terminal.print_line(style_yellow(warning))
