"""The one way in which `undo` restores anything. Each step has a folder:

1. read the deletion records and the history;
2. select what is to come back;
3. plan a step for each object, and ask the user. With --dry-run, it ends here;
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
from countersign.features.undo.cli.plan.absent import find_unmet_needs
from countersign.features.undo.cli.plan.consent import confirm_plan
from countersign.features.undo.cli.plan.planner import Plan, build_plan
from countersign.features.undo.cli.plan.step import UndoStep
from countersign.features.undo.cli.read.history import (
    HistoryFilter,
    HistoryStore,
    build_unknown_name_error,
)
from countersign.features.undo.cli.read.records import list_deletion_records
from countersign.features.undo.cli.report.others import describe_other_deletions
from countersign.features.undo.cli.report.plan import print_plan
from countersign.features.undo.cli.report.result import Result, print_forecast, print_result
from countersign.features.undo.cli.verify.gaps import Gaps, find_gaps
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
        lambda: list_deletion_records(cluster, terminal), lambda: HistoryStore(cluster)
    )
    context = Context(cluster, terminal, options, now, history, records)
    # 2.
    # Progress begins only now, so that it does not cover the prompt of a login.
    terminal.set_progress("Reading the history ...")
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
    terminal.set_progress("Comparing the history with the cluster ...")
    plan = build_plan(context, selection)
    gaps = find_gaps(selection, plan.steps, context.records)
    if options.dry_run:
        needs = find_unmet_needs(cluster, plan.steps)
        terminal.set_progress("")
        print_plan(context, selection, plan, gaps)
        _warn(terminal, selection.advice, *describe_other_deletions(context, selection, plan.steps))
        return int(not print_forecast(context, plan.steps, gaps, needs))
    check_permission(context, plan.records)
    terminal.set_progress("")
    print_plan(context, selection, plan, gaps)
    if plan.has_work:
        plan = confirm_plan(context, selection, plan)
    else:
        terminal.print_line(
            "Nothing was changed: none of the selected objects needs a step that undo can take."
        )
    # 4. and 5.
    result = _apply_and_verify(context, plan, gaps)
    # 6.
    print_result(context, selection, result)
    _warn(terminal, selection.advice, *describe_other_deletions(context, selection, plan.steps))
    # 7.
    is_ready = check_readiness(context, result.outcomes)
    return int(not (result.is_complete and is_ready))


def _apply_and_verify(context: Context, plan: Plan, gaps: Gaps) -> Result:
    """However it ends, it prints the command that reverses what it has done."""
    cluster = context.cluster
    terminal = context.terminal
    journal = UndoJournal(cluster, context.history)
    failed: Mapping[ObjectLocation, UndoStep] = {}
    try:
        if plan.has_work:
            terminal.set_progress("Applying the plan ...")
            failed = apply_plan(context, plan, journal)
        terminal.set_progress("Reading the objects back ...")
        outcomes = verify_steps(cluster, plan.steps, failed)
        restarts = find_workloads_to_restart(cluster, outcomes)
        if not journal.mark_undone([outcome.remaining for outcome in outcomes]):
            _warn(
                terminal,
                f"Warning: the changes could not be marked as undone: {journal.fault}. Do not run this undo again later, because it would revert them again.",
            )
        terminal.set_progress("Checking what the restored objects need ...")
        return Result(outcomes, gaps, verify_needs(cluster, plan.steps), restarts)
    except (KeyboardInterrupt, SystemExit):
        _warn(terminal, "This undo is not complete. To continue it, run the same command again.")
        raise
    finally:
        terminal.set_progress("")
        if journal.has_saved:
            terminal.print_line(
                f"To reverse this undo: {get_program_name()} undo {journal.name} --created"
            )


def _warn(terminal: Terminal, *warnings: str) -> None:
    for warning in filter(None, warnings):
        terminal.print_line(style_yellow(warning))
