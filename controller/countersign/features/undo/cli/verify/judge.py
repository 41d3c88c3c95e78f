"""Runs the checks of this folder, and collects their findings into the verdict.

The findings are printed in the order in which they are collected. The functions raise KubectlError.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from datetime import timedelta
from typing import Final, NamedTuple

from countersign.cli.console.printed_commands import format_command
from countersign.features.undo.cli.apply.writer import overwrites
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.absent import find_unmet_needs
from countersign.features.undo.cli.plan.planner import Plan
from countersign.features.undo.cli.plan.step import JoinReason, UndoAction
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.recorded_kinds import RecordedKinds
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
from countersign.features.undo.cli.verify.needs import (
    explain_needs_of_survivors,
    explain_unmet_needs,
    verify_needs,
)
from countersign.features.undo.cli.verify.others import find_other_deletions
from countersign.features.undo.cli.verify.outside import (
    find_absent_services,
    find_lost_objects_of_definitions,
    find_silent_webhooks,
)
from countersign.features.undo.cli.verify.readiness import list_unawaited, wait_for_readiness
from countersign.features.undo.cli.verify.restarts import find_stale_pods
from countersign.features.undo.cli.verify.steps import StepResult, explain_obstacles
from countersign.features.undo.cli.verify.stuck import explain_stuck_deletion
from countersign.features.undo.cli.verify.unrecorded import find_unrecorded_namespace
from countersign.features.undo.cli.verify.unrecoverable import (
    find_successors_without_copies,
    find_unrecoverable,
)
from countersign.features.undo.cli.verify.verdict import FindingReason, UndoFinding, UndoVerdict
from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.words import format_truncated_list

_MAX_LISTED: Final = 5
_NOT_REVERSIBLE: Final = UndoFinding(
    reason=FindingReason.NOT_MARKED,
    description="Warning: this undo cannot be reversed, "
    "because you may not save what it overwrites in the history.",
    remedy="If a cluster administrator runs it, it can be.",
)


class HistoryCheck(NamedTuple):
    """What the history may lack of the changes that the user has selected."""

    evicted_users: Sequence[str]
    """The users whose evicted entries may belong to the selection."""
    findings: Sequence[UndoFinding]
    """The namespaces and times in which deletions may not have been recorded."""
    has_evidence: bool
    """Whether it is known, for all of the selection's time, if the webhook was recording."""


def check_history(
    context: Context, history_filter: HistoryFilter, selection: Selection, plan: Plan
) -> HistoryCheck:
    evicted_users = find_evicted_users(
        context, plan.history, history_filter, plan.changes, selection.records
    )
    unrecorded = list(find_unrecorded_namespace(context, plan.history, history_filter))
    missed, has_evidence = find_missed_deletions(context, history_filter, selection, plan)
    return HistoryCheck(evicted_users, [*unrecorded, *missed], has_evidence)


def list_plan_findings(
    context: Context,
    history_filter: HistoryFilter,
    selection: Selection,
    plan: Plan,
    *,
    history_check: HistoryCheck,
    gone_again: Sequence[UndoFinding],
    may_save: bool,
) -> list[UndoFinding]:
    """Returns the findings that are known before the plan is applied, except steps' obstacles.

    `gone_again` warns of objects that were deleted again after an earlier undo. `may_save` says
    whether the user may save in the history what this undo overwrites.
    """
    evicted_users = history_check.evicted_users
    findings = find_unrecoverable(selection, plan.steps, context.records, evicted_users)
    findings += find_data_left_to_controllers(context, history_filter, plan)
    findings += list_warnings_of_steps([step for step in plan.steps if step.writes], plan.names)
    findings += history_check.findings
    findings += gone_again
    findings += find_successors_without_copies(context.cluster, selection, plan)
    findings += find_lost_objects_of_definitions(plan)
    findings += find_empty_stateful_sets(context, plan)
    findings += find_undeployed(context, plan)
    findings += explain_needs_of_survivors(context, plan)
    findings += warn_of_unclear_answers(context.options, plan)
    if plan.blockers.held:
        findings.append(explain_stuck_deletion(context, plan.blockers.held))
    if not may_save and any(overwrites(step) for step in plan.steps):
        findings.append(_NOT_REVERSIBLE)
    return findings


def forecast(
    context: Context,
    selection: Selection,
    plan: Plan,
    plan_findings: Sequence[UndoFinding],
    untried: Sequence[ObjectLocation],
) -> UndoVerdict:
    """Returns the verdict of a dry run. It assumes that the `untried` writes succeed."""
    unmet = find_unmet_needs(RecordedKinds(context.reader, plan.history), plan.steps)
    findings = [
        *explain_obstacles(plan.steps, plan.names),
        *find_absent_services(context, plan, plan.steps),
        *plan_findings,
        *warn_of_reverted_values(plan.steps, plan.names),
        *explain_unmet_needs(context, plan, unmet),
        *find_other_deletions(context, selection, plan),
    ]
    if untried:
        untried_names = [plan.names.describe(place) for place in untried]
        names = format_truncated_list(untried_names, _MAX_LISTED)
        description = f"Not tried, because earlier steps must come first: {names}."
        findings.append(
            UndoFinding(subject=names, reason=FindingReason.NOT_TRIED, description=description)
        )
    writes = [step for step in plan.steps if step.writes and not step.obstacles]
    deleted = sum(step.action is UndoAction.DELETE for step in writes)
    return UndoVerdict(findings, restored=len(writes) - deleted, deleted=deleted)


def judge(
    context: Context,
    selection: Selection,
    plan: Plan,
    results: Sequence[StepResult],
    earlier_findings: Sequence[UndoFinding],
) -> UndoVerdict:
    """Returns the verdict on the applied plan."""
    remaining = [result.remaining for result in results]
    not_yet_warned = [result.remaining for result in results if not result.planned.warning]
    findings = list(explain_obstacles(remaining, plan.names))
    findings += find_absent_services(context, plan, remaining)
    findings += earlier_findings
    findings += list_warnings_of_steps(not_yet_warned, plan.names)
    applied = [result.planned for result in results if not result.has_failed]
    findings += warn_of_reverted_values(applied, plan.names)
    unmet = verify_needs(RecordedKinds(context.reader, plan.history), plan.steps)
    findings += explain_unmet_needs(context, plan, unmet)
    findings += _list_limits(selection, plan, results)
    findings += find_stale_pods(context.cluster, results)
    findings += find_silent_webhooks(context.cluster, results)
    findings += find_other_deletions(context, selection, plan)
    findings += list_unawaited(results, plan.names, will_wait=context.options.wait is not None)
    done = [result.planned for result in results if result.is_done]
    actions = Counter(step.action for step in done)
    return UndoVerdict(
        findings,
        restored=sum(step.writes for step in done) - actions[UndoAction.DELETE],
        deleted=actions[UndoAction.DELETE],
        unchanged=actions[UndoAction.NOTHING],
        skipped=actions[UndoAction.STAYS],
    )


def judge_readiness(
    context: Context, verdict: UndoVerdict, results: Sequence[StepResult], timeout: timedelta
) -> UndoVerdict:
    awaited, unready = wait_for_readiness(context, results, timeout)
    return verdict._replace(findings=[*verdict.findings, *unready], awaited=awaited)


def _list_limits(
    selection: Selection, plan: Plan, results: Sequence[StepResult]
) -> Iterator[UndoFinding]:
    """Yields notes on what this kind of selection can never restore, such as pods."""
    is_anything_back = any(result.is_done for result in results)
    has_always_entries = any(change.selected and change.entry.always for change in plan.changes)
    # With evidence of when the webhook was recording, coverage.py names the actual gaps instead.
    if is_anything_back and has_always_entries and not selection.has_evidence:
        yield UndoFinding(
            reason=FindingReason.ONLY_RECORDED,
            description="This undo covers only what was recorded: "
            "no pods, and nothing that was deleted while Countersign's webhook was down or slow.",
        )
    if any(record.kinds_not_copied for record in selection.records):
        remedy = (
            'Recreate the objects listed under "Not restorable" from your own manifests. '
            "Pods cannot start until their Secrets exist."
        )
        yield UndoFinding(reason=FindingReason.KINDS_NOT_COPIED, remedy=remedy)
    has_claims = any(result.planned.is_claim and result.is_done for result in results)
    has_other_objects = any(step.reason is JoinReason.NEEDED for step in plan.steps)
    if selection.kind is SelectionKind.DISKS and has_claims and not has_other_objects:
        yield UndoFinding(
            reason=FindingReason.DISKS_ALONE,
            description="Nothing else returns with this command, because it selects only disks.",
            remedy=f"If workloads or Secrets are missing too, `{format_command('undo')}` "
            f"and `{format_command('changes')}` list those that have copies. "
            "Apply the others from your own manifests. "
            "A database still expects its old password, "
            "so reset that if your chart generates a new one.",
        )
