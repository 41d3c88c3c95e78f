"""Runs the checks of this folder, and collects their findings into the verdict.

The findings are printed in the order in which they are collected. The functions raise KubectlError.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from datetime import timedelta
from typing import Final

from countersign.cli.console.printed_commands import format_command
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.absent import find_unmet_needs
from countersign.features.undo.cli.plan.planner import Plan
from countersign.features.undo.cli.plan.step import JoinReason, UndoAction
from countersign.features.undo.cli.read.recorded_kinds import RecordedKinds
from countersign.features.undo.cli.select.selection import Selection, SelectionKind
from countersign.features.undo.cli.verify.custom_resources import (
    list_warnings_of_steps,
    warn_of_reverted_values,
)
from countersign.features.undo.cli.verify.needs import explain_unmet_needs, verify_needs
from countersign.features.undo.cli.verify.others import find_other_deletions
from countersign.features.undo.cli.verify.outside import find_absent_services, find_silent_webhooks
from countersign.features.undo.cli.verify.readiness import list_unawaited, wait_for_readiness
from countersign.features.undo.cli.verify.restarts import find_stale_pods
from countersign.features.undo.cli.verify.steps import StepResult, explain_obstacles
from countersign.features.undo.cli.verify.verdict import FindingCause, UndoFinding, UndoVerdict
from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.words import format_truncated_list

_MAX_LISTED: Final = 5


def forecast(
    context: Context,
    selection: Selection,
    plan: Plan,
    gaps: Sequence[UndoFinding],
    untried: Sequence[ObjectLocation],
) -> UndoVerdict:
    """Returns the verdict of a dry run. It assumes that the `untried` writes succeed."""
    unmet = find_unmet_needs(RecordedKinds(context.reader, plan.history), plan.steps)
    findings = [
        *explain_obstacles(plan.steps, plan.names),
        *find_absent_services(context, plan, plan.steps),
        *gaps,
        *warn_of_reverted_values(plan.steps, plan.names),
        *explain_unmet_needs(context, plan, unmet),
        *find_other_deletions(context, selection, plan),
    ]
    if untried:
        names = format_truncated_list(list(map(plan.names.describe, untried)), _MAX_LISTED)
        description = f"Not tried, because earlier steps must come first: {names}."
        findings.append(UndoFinding(names, FindingCause.NOT_TRIED, description))
    writes = [step for step in plan.steps if step.writes and not step.obstacles]
    deleted = sum(step.action is UndoAction.DELETE for step in writes)
    return UndoVerdict(findings, restored=len(writes) - deleted, deleted=deleted)


def judge(
    context: Context,
    selection: Selection,
    plan: Plan,
    results: Sequence[StepResult],
    known: Sequence[UndoFinding],
) -> UndoVerdict:
    """Returns the verdict on the applied plan. `known` are the findings from earlier stages."""
    remaining = [result.remaining for result in results]
    with_new_warning = [result.remaining for result in results if not result.planned.warning]
    findings = list(explain_obstacles(remaining, plan.names))
    findings += find_absent_services(context, plan, remaining)
    findings += known
    findings += list_warnings_of_steps(with_new_warning, plan.names)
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
    """Waits for the workloads, and adds a finding for each that is not ready in time."""
    awaited, unready = wait_for_readiness(context, results, timeout)
    return verdict._replace(findings=[*verdict.findings, *unready], awaited=awaited)


def _list_limits(
    selection: Selection, plan: Plan, results: Sequence[StepResult]
) -> Iterator[UndoFinding]:
    """Yields notes on what this kind of selection can never restore, such as pods."""
    is_anything_back = any(result.is_done for result in results)
    has_copies = any(change.selected and change.entry.always for change in plan.changes)
    if is_anything_back and has_copies and not selection.has_evidence:
        yield UndoFinding(
            "",
            FindingCause.ONLY_RECORDED,
            "This undo covers only what was recorded: "
            "no pods, and nothing that was deleted while Countersign's webhook was down or slow.",
        )
    if any(record.kinds_not_copied for record in selection.records):
        remedy = (
            'Recreate the objects listed under "Not restorable" from your own manifests. '
            "Pods cannot start until their Secrets exist."
        )
        yield UndoFinding("", FindingCause.KINDS_NOT_COPIED, "", remedy)
    has_claims = any(result.planned.is_claim and result.is_done for result in results)
    has_more = any(step.reason is JoinReason.NEEDED for step in plan.steps)
    if selection.kind is SelectionKind.DISKS and has_claims and not has_more:
        yield UndoFinding(
            "",
            FindingCause.DISKS_ALONE,
            "Nothing else returns with this command, because it selects only disks.",
            f"If workloads or Secrets are missing too, `{format_command('undo')}` "
            f"and `{format_command('changes')}` list those that have copies. "
            "Apply the others from your own manifests. "
            "A database still expects its old password, "
            "so reset that if your chart generates a new one.",
        )
