"""Runs one `undo`, from reading the history to the exit status.

Every form of the command restores through `undo_changes`, whether the user names a namespace, a
disk or all changes of an agent. So all of them get the same checks and questions.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime
from functools import partial
from typing import NamedTuple

from countersign.cli.cluster.kubectl import KubectlClient, run_concurrently
from countersign.cli.console.interrupts import defer_interrupt
from countersign.cli.console.open_access import print_open_access
from countersign.cli.console.printed_commands import format_command
from countersign.cli.console.terminal import Terminal
from countersign.features.undo.cli.apply.applier import apply_plan
from countersign.features.undo.cli.apply.foresight import skip_infeasible_steps
from countersign.features.undo.cli.apply.journal import UndoJournal
from countersign.features.undo.cli.apply.records import check_permission
from countersign.features.undo.cli.apply.trial import try_plan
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
from countersign.features.undo.cli.read.history_store import (
    HISTORY_OFF,
    find_history_store,
)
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
from countersign.features.undo.cli.select.arguments import add_possible_reasons
from countersign.features.undo.cli.select.selection import Selection, SelectionKind
from countersign.features.undo.cli.verify.custom_resources import (
    list_warnings_of_steps,
    warn_of_reverted_values,
)
from countersign.features.undo.cli.verify.judge import (
    check_history,
    forecast,
    judge,
    judge_readiness,
    list_plan_findings,
)
from countersign.features.undo.cli.verify.others import excuse_objects_gone_again
from countersign.features.undo.cli.verify.reruns import format_rerun
from countersign.features.undo.cli.verify.steps import StepResult, explain_obstacles, verify_steps
from countersign.features.undo.cli.verify.verdict import FindingReason, UndoFinding, UndoVerdict
from countersign.features.undo.cli.waiting import wait_for_blockers, wait_for_named_volumes
from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.errors import CountersignError
from countersign.presentation.text import Caution


class _Outcome(NamedTuple):
    results: Sequence[StepResult]
    verdict: UndoVerdict


def undo_changes(
    cluster: KubectlClient,
    terminal: Terminal,
    history_filter: HistoryFilter,
    now: datetime,
    options: UndoOptions,
) -> int:
    """Undoes the changes that the filter selects, and returns the exit status.

    1. Read the deletion records, and find the history.
    2. Select what the user means, and wait until those deletions have finished.
    3. Plan a step for each object. If the plan had to wait for finalizers, plan again.
    4. Take out the steps that should not or cannot run, so that the plan does not promise them.
    5. Check whether the history is complete. Only then does an empty selection mean success.
    6. Find what the plan will not restore, so that the user reads it before they agree.
    7. Carry the plan out, or with --dry-run only try it. Both give a verdict.

    Raises CountersignError.
    """
    # Step 1: read
    context = _open_context(cluster, terminal, now, options)
    if wait_for_named_volumes(context, history_filter):
        context = context._replace(records=list_deletion_records(cluster))

    # Step 2: select. Progress begins only here, so that it does not cover the prompt of a login.
    terminal.set_progress("Reading the history ...")
    selection = gather_selection(context, history_filter)
    invalid_entries = describe_invalid_entries(context.reader.store, selection.history)
    _warn(terminal, read_history_write_error(cluster), invalid_entries)
    if selection.causes:  # Selecting may have waited for the records of volumes.
        context = context._replace(records=list_deletion_records(cluster))

    # Step 3: plan
    terminal.set_progress("Comparing the history with the cluster ...")
    plan = build_plan(context, selection)
    if not selection.unfinished and wait_for_blockers(context, plan):
        # The operator that ran the finalizers may have deleted more objects, such as PVCs.
        context = context._replace(records=list_deletion_records(cluster))
        selection = selection._replace(history=context.reader.read(selection.history.scope))
        plan = build_plan(context, selection)

    # Step 4: take out steps
    plan, gone_again = excuse_objects_gone_again(history_filter, plan)
    plan, may_save = skip_infeasible_steps(context, selection, plan)

    # Step 5: check the history
    history_check = check_history(context, history_filter, selection, plan)
    selection = selection._replace(has_evidence=history_check.has_evidence)
    if not (plan.changes or selection.records or history_check.evicted_users):
        _explain_empty_selection(context, history_filter, plan)
        if not history_check.findings:
            return 0

    # Step 6: find what will not be restored
    findings = list_plan_findings(
        context,
        history_filter,
        selection,
        plan,
        history_check=history_check,
        gone_again=gone_again,
        may_save=may_save,
    )

    # Step 7: carry out
    if options.dry_run:
        verdict = _forecast_undo(context, selection, plan, findings)
    else:
        journal = UndoJournal(cluster, context.reader.store, plan, may_write=may_save)
        verdict = _carry_out_undo(context, selection, plan, findings, journal)
    format_next_command = partial(format_rerun, context, history_filter, plan, verdict)
    print_next_steps(terminal, verdict, format_next_command)
    return verdict.exit_status


def _explain_empty_selection(context: Context, history_filter: HistoryFilter, plan: Plan) -> None:
    """Suggests filters that would match. Raises CountersignError if the user gave a name."""
    if history_filter.names:
        error = build_unknown_name_error(history_filter.names[0], context.reader.store)
        raise add_possible_reasons(context, history_filter, error)
    advice = None
    if history_filter.by:
        advice = suggest_authors(context.reader, plan.history, history_filter)
    if not advice:
        advice = suggest_matching_filters(context.reader, plan.history, history_filter.namespace)
    context.terminal.print_line(advice)
    if context.reader.store.is_turned_off:
        _warn(context.terminal, HISTORY_OFF)
    if history_filter.by and history_filter.since:
        context.terminal.print_line(
            f"To list the recorded deletions with their usernames, run: {format_command('undo')}"
        )


def _carry_out_undo(
    context: Context,
    selection: Selection,
    plan: Plan,
    plan_findings: Sequence[UndoFinding],
    journal: UndoJournal,
) -> UndoVerdict:
    """Asks the user, applies the plan, and prints the verdict."""
    terminal = context.terminal

    # Show the plan with all that is known to fall short, and ask.
    check_permission(context, plan.records)
    _show_plan(context, selection, plan)
    early_findings = [*explain_obstacles(plan.steps, plan.names), *plan_findings]
    print_findings(terminal, early_findings)
    if plan.has_work:
        print_who_can_do_more(terminal, plan)
        plan = confirm_plan(context, selection, plan)

    # Apply the plan, and report only the findings that the user has not read yet.
    results, verdict = _apply_and_verify(context, selection, plan, plan_findings, journal)
    printed = set(early_findings)
    print_findings(terminal, [finding for finding in verdict.findings if finding not in printed])
    print_verdict(terminal, selection, plan, verdict)

    # Waiting for the workloads comes last, because it can take minutes.
    if context.options.wait is not None:
        verdict = judge_readiness(context, verdict, results, context.options.wait)
        print_readiness(terminal, verdict, context.options.wait)
    return verdict


def _forecast_undo(
    context: Context, selection: Selection, plan: Plan, plan_findings: Sequence[UndoFinding]
) -> UndoVerdict:
    """Prints and returns the verdict that the same command would have with --yes."""
    context.terminal.set_progress("Trying the plan in a dry run ...")
    plan = confirm_plan(context, selection, plan)
    plan, untried = try_plan(context, plan)
    plan_to_judge = plan._replace(steps=count_stopped_as_replaced(plan.steps))
    verdict = forecast(context, selection, plan_to_judge, plan_findings, untried)
    _show_plan(context, selection, plan)
    check_permission(context, plan.records)
    print_findings(context.terminal, verdict.findings)
    print_forecast(context.terminal, verdict)
    return verdict


def _open_context(
    cluster: KubectlClient, terminal: Terminal, now: datetime, options: UndoOptions
) -> Context:
    records, store = run_concurrently(
        lambda: list_deletion_records(cluster, terminal), lambda: find_history_store(cluster)
    )
    if options.without or options.allow:
        options = options._replace(short_names=ServedKinds(cluster).map_short_names())
    reader = HistoryReader(cluster, store)
    return Context(cluster, terminal, options, now=now, reader=reader, records=records)


def _show_plan(context: Context, selection: Selection, plan: Plan) -> None:
    requests = []
    has_reverts = any(step.action is UndoAction.REVERT for step in plan.steps)
    if selection.kind is SelectionKind.CHANGES and has_reverts:
        requests = list_executed_requests(context.cluster)
    named_records = selection.records if selection.kind is SelectionKind.DELETION else ()
    volumes = read_volumes_of(context.cluster, named_records)
    outages = find_outages(context.cluster, plan.steps, replace=context.options.replace)
    details = PlanDetails(
        now=context.now,
        records=context.records,
        requests=requests,
        volumes=volumes,
        outages=outages,
        is_dry_run=context.options.dry_run,
    )
    approved = list_approved_requests(context.cluster, {place.name for place in plan.namespaces})
    context.terminal.set_progress("")
    print_plan(context.terminal, selection, plan, details)
    print_open_access(approved, context.terminal)


def _apply_and_verify(
    context: Context,
    selection: Selection,
    plan: Plan,
    plan_findings: Sequence[UndoFinding],
    journal: UndoJournal,
) -> _Outcome:
    """Writes the plan, and reads the objects back.

    Even after an error or Ctrl-C, it prints the command that reverses the writes that it has saved.
    """
    terminal = context.terminal
    failed: dict[ObjectLocation, UndoStep] = {}
    unsettled: set[ObjectLocation] = set()
    results: list[StepResult] = []
    findings = list(plan_findings)
    try:
        if plan.has_work:
            terminal.set_progress("Applying the plan ...")
            # `apply_plan` fills `failed` as it goes, so that Ctrl-C does not lose the failures.
            unsettled = apply_plan(context, plan, journal, failed)
        terminal.set_progress("Reading the objects back ...")
        # Only this run can tell that a controller has renewed a restored Secret. Unless it records
        # that, the next run takes the Secret for somebody else's.
        with defer_interrupt():
            steps = count_stopped_as_replaced(plan.steps)
            results = verify_steps(context, steps, failed, unsettled)
            is_marked = journal.mark_undone([result.drop_cancelled_changes() for result in results])
        if not is_marked and any(step.action is UndoAction.REVERT for step in plan.steps):
            findings.append(_build_not_marked_warning(journal))
        terminal.set_progress("Checking what the restored objects need ...")
        return _Outcome(results, judge(context, selection, plan, results, findings))
    except (KeyboardInterrupt, SystemExit, CountersignError) as error:
        _print_unfinished_steps(terminal, plan, failed)
        not_yet_warned = [result.remaining for result in results if not result.planned.warning]
        print_findings(terminal, list(list_warnings_of_steps(not_yet_warned, plan.names)))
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


def _build_not_marked_warning(journal: UndoJournal) -> UndoFinding:
    return UndoFinding(
        reason=FindingReason.NOT_MARKED,
        description=f"Warning: the changes could not be marked as undone: {journal.fault}.",
        remedy="If somebody makes the same changes later, this command would revert those too.",
    )


def _print_unfinished_steps(
    terminal: Terminal, plan: Plan, failed: Mapping[ObjectLocation, UndoStep]
) -> None:
    """Prints the failures and warnings of a run that ends without a verdict."""
    shown_with_plan = {step.place for step in plan.steps if step.action is UndoAction.CANNOT}
    new_failures = [step for place, step in failed.items() if place not in shown_with_plan]
    print_findings(terminal, list(explain_obstacles(new_failures, plan.names)))
    # The next run finds these reverts done, and so would not warn.
    maybe_applied = [step for step in plan.steps if step.place not in failed]
    print_findings(terminal, list(warn_of_reverted_values(maybe_applied, plan.names)))


def _warn(terminal: Terminal, *warnings: str) -> None:
    for warning in warnings:
        if warning:
            terminal.print_line(Caution(warning))
