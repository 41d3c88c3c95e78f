"""The one way in which `undo` restores anything. Each step has a folder:

1. read the deletion records, and find the history;
2. select what the user means;
3. plan a step for each object, skip what the user may not do, and ask the user. With --dry-run, try
   the steps, and end here;
4. apply the steps;
5. verify them, by reading back the objects and what they need. That gives the verdict;
6. report the verdict;
7. with --wait, add to the verdict whether the workloads get ready.
"""

from collections.abc import Sequence
from datetime import datetime
from functools import partial
from typing import Final

from countersign.cli.cluster.kubectl import KubectlClient, run_concurrently
from countersign.cli.console.open_access import print_open_access
from countersign.cli.console.printed_commands import format_command
from countersign.cli.console.terminal import Terminal, style_yellow
from countersign.features.undo.cli.apply.applier import apply_plan
from countersign.features.undo.cli.apply.foresight import skip_infeasible_steps
from countersign.features.undo.cli.apply.journal import UndoJournal
from countersign.features.undo.cli.apply.records import check_permission
from countersign.features.undo.cli.apply.trial import try_plan
from countersign.features.undo.cli.apply.writer import overwrites
from countersign.features.undo.cli.context import Context, UndoOptions
from countersign.features.undo.cli.gather import gather_selection
from countersign.features.undo.cli.history_health import (
    describe_invalid_entries,
    read_history_write_error,
)
from countersign.features.undo.cli.plan.consent import confirm_plan
from countersign.features.undo.cli.plan.outages import count_stopped_as_replaced, find_outages
from countersign.features.undo.cli.plan.planner import Plan, build_plan
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.change_requests import (
    list_approved_requests,
    list_executed_requests,
)
from countersign.features.undo.cli.read.history_filter import (
    HistoryFilter,
    build_unknown_name_error,
)
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.read.history_store import HistoryStore, find_history_store
from countersign.features.undo.cli.read.kinds import ServedKinds
from countersign.features.undo.cli.read.records import list_deletion_records, read_volumes_of
from countersign.features.undo.cli.report.findings import (
    print_findings,
    print_forecast,
    print_next_steps,
    print_readiness,
    print_verdict,
    print_who_can_do_more,
)
from countersign.features.undo.cli.report.plan import PlanDetails, print_plan
from countersign.features.undo.cli.select.advice import suggest_authors, suggest_matching_filters
from countersign.features.undo.cli.select.arguments import add_possible_causes
from countersign.features.undo.cli.select.deletions import list_records_named
from countersign.features.undo.cli.select.evictions import find_evicted_users
from countersign.features.undo.cli.select.selection import Selection, SelectionKind
from countersign.features.undo.cli.verify.answers import warn_of_unclear_answers
from countersign.features.undo.cli.verify.coverage import find_missed_deletions
from countersign.features.undo.cli.verify.custom_resources import (
    find_data_left_to_controllers,
    list_warnings_of_steps,
    warn_of_reverted_values,
)
from countersign.features.undo.cli.verify.deployed import find_undeployed
from countersign.features.undo.cli.verify.empty_disks import find_empty_stateful_sets
from countersign.features.undo.cli.verify.gaps import find_gaps, find_successors_without_copies
from countersign.features.undo.cli.verify.judge import forecast, judge, judge_readiness
from countersign.features.undo.cli.verify.others import excuse_objects_gone_again
from countersign.features.undo.cli.verify.outside import find_lost_objects_of_definitions
from countersign.features.undo.cli.verify.reruns import format_rerun
from countersign.features.undo.cli.verify.steps import StepResult, explain_obstacles, verify_steps
from countersign.features.undo.cli.verify.stuck import explain_stuck_deletion
from countersign.features.undo.cli.verify.unrecorded import find_unrecorded_namespace
from countersign.features.undo.cli.verify.verdict import FindingCause, UndoFinding, UndoVerdict
from countersign.features.undo.cli.waiting import wait_for_blockers
from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.errors import CountersignError

_NOT_REVERSIBLE: Final = UndoFinding(
    "",
    FindingCause.NOT_MARKED,
    "Warning: this undo cannot be reversed, "
    "because you may not save what it overwrites in the history.",
    "If a cluster administrator runs it, it can be.",
)


def undo_changes(
    cluster: KubectlClient,
    terminal: Terminal,
    wanted: HistoryFilter,
    now: datetime,
    options: UndoOptions,
) -> int:
    """Returns the verdict's exit status. Raises CountersignError."""
    # 1.
    context = _open_context(cluster, terminal, wanted, now, options)
    # 2.
    # Progress begins only now, so that it does not cover the prompt of a login.
    terminal.set_progress("Reading the history ...")
    selection = gather_selection(context, wanted)
    invalid = describe_invalid_entries(context.reader.store, selection.history)
    _warn(terminal, read_history_write_error(cluster), invalid)
    if selection.causes:  # Selecting may have waited for the records of volumes.
        context = context._replace(records=list_deletion_records(cluster))
    # 3.
    terminal.set_progress("Comparing the history with the cluster ...")
    plan = build_plan(context, selection)
    if not selection.unfinished and wait_for_blockers(context, plan):
        # Their operator may have deleted more with them, such as their PVCs.
        context = context._replace(records=list_deletion_records(cluster))
        selection = selection._replace(history=context.reader.read(selection.history.scope))
        plan = build_plan(context, selection)
    plan, retired = excuse_objects_gone_again(wanted, plan)
    plan, may_save = skip_infeasible_steps(context, selection, plan)
    evicted = find_evicted_users(context, plan.history, wanted, plan.changes, selection.records)
    unrecorded = list(find_unrecorded_namespace(context, plan.history, wanted))
    missed, has_evidence = find_missed_deletions(context, wanted, selection, plan)
    unrecorded += missed
    selection = selection._replace(has_evidence=has_evidence)
    if not (plan.changes or selection.records or evicted):
        if wanted.names:
            raise add_possible_causes(context, wanted, build_unknown_name_error(wanted.names[0]))
        authors = suggest_authors(context.reader, plan.history, wanted) if wanted.by else None
        terminal.print_line(
            authors or suggest_matching_filters(context.reader, plan.history, wanted.namespace)
        )
        if wanted.by and wanted.since:
            terminal.print_line(
                f"To list the recorded deletions with their usernames, "
                f"run: {format_command('undo')}"
            )
        if not unrecorded:
            return 0
    gaps = find_gaps(selection, plan.steps, context.records, evicted)
    gaps += find_data_left_to_controllers(context, wanted, plan)
    gaps += list_warnings_of_steps([step for step in plan.steps if step.writes], plan.names)
    gaps += [*unrecorded, *retired]
    gaps += find_successors_without_copies(cluster, selection, plan)
    gaps += find_lost_objects_of_definitions(plan)
    gaps += find_empty_stateful_sets(context, plan)
    gaps += find_undeployed(context, plan)
    gaps += warn_of_unclear_answers(options, plan)
    if plan.blockers.held:
        gaps.append(explain_stuck_deletion(context, plan.blockers.held))
    if not may_save and any(map(overwrites, plan.steps)):
        gaps.append(_NOT_REVERSIBLE)
    if options.dry_run:
        verdict = _forecast_undo(context, selection, plan, gaps)
    else:
        journal = UndoJournal(cluster, context.reader.store, plan, may_write=may_save)
        verdict = _carry_out_undo(context, selection, plan, gaps, journal)
    print_next_steps(terminal, verdict, partial(format_rerun, context, wanted, plan, verdict))
    return verdict.exit_status


def _carry_out_undo(
    context: Context,
    selection: Selection,
    plan: Plan,
    gaps: Sequence[UndoFinding],
    journal: UndoJournal,
) -> UndoVerdict:
    """What is known to fall short is said before the question, and not again."""
    terminal = context.terminal
    check_permission(context, plan.records)
    _show_plan(context, selection, plan)
    known = [*explain_obstacles(plan.steps, plan.names), *gaps]
    print_findings(terminal, known)
    if plan.has_work:
        print_who_can_do_more(terminal, plan)
        plan = confirm_plan(context, selection, plan)
    # 4. and 5.
    results, verdict = _apply_and_verify(context, selection, plan, gaps, journal)
    # 6.
    said = set(known)
    print_findings(terminal, [finding for finding in verdict.findings if finding not in said])
    print_verdict(terminal, selection, plan, verdict)
    # 7.
    if context.options.wait is not None:
        verdict = judge_readiness(context, verdict, results, context.options.wait)
        print_readiness(terminal, verdict, context.options.wait)
    return verdict


def _forecast_undo(
    context: Context, selection: Selection, plan: Plan, gaps: Sequence[UndoFinding]
) -> UndoVerdict:
    """Returns the verdict that the same command would have with --yes."""
    context.terminal.set_progress("Trying the plan in a dry run ...")
    plan, untried = try_plan(context, confirm_plan(context, selection, plan))
    counted = plan._replace(steps=count_stopped_as_replaced(plan.steps))
    verdict = forecast(context, selection, counted, gaps, untried)
    _show_plan(context, selection, plan)
    check_permission(context, plan.records)
    print_findings(context.terminal, verdict.findings)
    print_forecast(context.terminal, verdict)
    return verdict


def _open_context(
    cluster: KubectlClient,
    terminal: Terminal,
    wanted: HistoryFilter,
    now: datetime,
    options: UndoOptions,
) -> Context:
    records, store = run_concurrently(
        lambda: list_deletion_records(cluster, terminal), lambda: find_history_store(cluster)
    )
    # A rollback to a chart without the history removes the ClusterRoleBinding by which we find the
    # history, but not its entries. A record with the key `history` proves that there was one.
    if not store.is_installed and len(wanted.names) == 1:
        for record in list_records_named(records, wanted.qualify(wanted.names[0])):
            if record.scope:
                store = HistoryStore(record.own_namespace)
    if options.without or options.allow:
        options = options._replace(short_names=ServedKinds(cluster).map_short_names())
    return Context(cluster, terminal, options, now, HistoryReader(cluster, store), records)


def _show_plan(context: Context, selection: Selection, plan: Plan) -> None:
    requests = []
    has_reverts = any(step.action is UndoAction.REVERT for step in plan.steps)
    if selection.kind is SelectionKind.CHANGES and has_reverts:
        requests = list_executed_requests(context.cluster)
    named = selection.records if selection.kind is SelectionKind.DELETION else ()
    volumes = read_volumes_of(context.cluster, named)
    outages = find_outages(context.cluster, plan.steps, replace=context.options.replace)
    details = PlanDetails(
        context.now, context.records, requests, volumes, outages, context.options.dry_run
    )
    approved = list_approved_requests(context.cluster, {place.name for place in plan.namespaces})
    context.terminal.set_progress("")
    print_plan(context.terminal, selection, plan, details)
    print_open_access(approved, context.terminal)


def _apply_and_verify(
    context: Context,
    selection: Selection,
    plan: Plan,
    gaps: Sequence[UndoFinding],
    journal: UndoJournal,
) -> tuple[list[StepResult], UndoVerdict]:
    """Writes the plan, and reads the objects back.

    Even after an error or Ctrl-C, it prints the command that reverses what it has done.
    """
    terminal = context.terminal
    failed: dict[ObjectLocation, UndoStep] = {}
    unsettled: set[ObjectLocation] = set()
    known = list(gaps)
    try:
        if plan.has_work:
            terminal.set_progress("Applying the plan ...")
            unsettled = apply_plan(context, plan, journal, failed)
        terminal.set_progress("Reading the objects back ...")
        results = verify_steps(context, count_stopped_as_replaced(plan.steps), failed, unsettled)
        is_marked = journal.mark_undone([result.remaining for result in results])
        if not is_marked and any(step.action is UndoAction.REVERT for step in plan.steps):
            description = f"Warning: the changes could not be marked as undone: {journal.fault}."
            remedy = (
                "If somebody makes the same changes later, this command would revert those too."
            )
            known.append(UndoFinding("", FindingCause.NOT_MARKED, description, remedy))
        terminal.set_progress("Checking what the restored objects need ...")
        return results, judge(context, selection, plan, results, known)
    except (KeyboardInterrupt, SystemExit, CountersignError) as error:
        said = {step.place for step in plan.steps if step.action is UndoAction.CANNOT}
        unsaid = [step for place, step in failed.items() if place not in said]
        print_findings(terminal, list(explain_obstacles(unsaid, plan.names)))
        # The next run finds these reverts done, and so would not warn.
        begun = [step for step in plan.steps if step.place not in failed]
        print_findings(terminal, list(warn_of_reverted_values(begun, plan.names)))
        if not isinstance(error, CountersignError):
            _warn(
                terminal, "This undo is not complete. To continue it, run the same command again."
            )
        raise
    finally:
        terminal.set_progress("")
        if journal.has_saved:
            terminal.print_line(
                f"To reverse this undo: {format_command('undo', journal.name, '--created')}"
            )


def _warn(terminal: Terminal, *warnings: str) -> None:
    for warning in filter(None, warnings):
        terminal.print_line(style_yellow(warning))
