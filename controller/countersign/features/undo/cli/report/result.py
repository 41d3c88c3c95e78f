"""Prints the result of `undo`, and what is left to do."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from countersign.api.names import MANUAL
from countersign.cli.program_name import get_program_name
from countersign.cli.terminal import style_green, style_yellow
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.absent import UnmetNeeds
from countersign.features.undo.cli.plan.notes import StepCause, describe_notes
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.report.needs import describe_unmet_needs
from countersign.features.undo.cli.select.selection import Selection, SelectionKind
from countersign.features.undo.cli.verify.gaps import Gaps
from countersign.features.undo.cli.verify.steps import StepResult
from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.times import format_time
from countersign.kube.words import format_truncated_list


class Result(NamedTuple):
    outcomes: Sequence[StepResult]
    gaps: Gaps
    needs: UnmetNeeds
    restarts: Sequence[ObjectLocation]

    @property
    def is_complete(self) -> bool:
        if self.gaps.is_anything_missing or self.needs.is_anything_missing:
            return False
        return all(outcome.is_done for outcome in self.outcomes)


def print_result(context: Context, selection: Selection, result: Result) -> None:
    """Raises KubectlError."""
    terminal = context.terminal
    left = [each for each in result.outcomes if not each.is_done]
    for step in (each.remaining for each in left if not each.has_failed):
        why = describe_notes(step.obstacles)
        terminal.print_line(style_yellow(f"Not undone: {step.place.display_name}:"), f" {why}.")
    if selection.subject is SelectionKind.DELETION and result.is_complete:
        target = selection.records[0].target_description
        terminal.print_line(style_green(f"{target[:1].upper()}{target[1:]} is restored."))
    missing = [*_describe_gaps(result.gaps), *describe_unmet_needs(context, result.needs)]
    for line in (*missing, *_list_next_steps(selection, result)):
        terminal.print_line(style_yellow(line))
    done = [each.planned for each in result.outcomes if each.is_done]
    actions = Counter(each.action for each in done)
    totals = f"{sum(each.writes for each in done)} restored, {actions[UndoAction.NOTHING]} already in their previous state, {actions[UndoAction.STAYS]} skipped, {len(left)} not undone"
    if left:
        totals += (
            f" ({format_truncated_list([each.planned.place.display_name for each in left], 3)})"
        )
    if result.gaps.is_anything_missing:
        totals += ". Something stays lost (see above)"
    elif result.needs.is_anything_missing:
        totals += ". The restored objects lack something that they need (see above)"
    style = style_green if result.is_complete else style_yellow
    terminal.print_line(style(f"{totals}."))


def print_forecast(
    context: Context, steps: Sequence[UndoStep], gaps: Gaps, needs: UnmetNeeds
) -> bool:
    """Ends a dry run. Returns whether nothing is known to stay missing. Raises KubectlError."""
    for line in (*_describe_gaps(gaps), *describe_unmet_needs(context, needs)):
        context.terminal.print_line(style_yellow(line))
    blocked = sum(bool(step.obstacles) for step in steps)
    writes = sum(step.writes and not step.obstacles for step in steps)
    context.terminal.print_line(
        f"Dry run: {writes} to restore, {blocked} that cannot be undone. Nothing was changed, and admission policies were not asked."
    )
    return not (blocked or gaps.is_anything_missing or needs.is_anything_missing)


def _describe_gaps(gaps: Gaps) -> Iterator[str]:
    for message in gaps.objects:
        yield f"Missing from the history, so restore it from your own manifests or backups: {message}"
    for step in gaps.copies:
        yield from _describe_unrestored_copies(step)
    for user in gaps.evicted:
        yield f"The history was full, and has evicted copies of what {user} deleted or changed. Objects may be missing, so compare the result with your own manifests or backups."
    for name in gaps.partial_namespaces:
        yield f"The history has only a part of what was in namespace {name}. Apply the rest from your own manifests or backups. `{get_program_name()} undo` lists any further disks."
    for secret in gaps.tokens:
        yield f"The old token in Secret {secret} no longer works. Kubernetes writes a new one into the restored Secret: give that to whatever logged in with the old one."
    for data in gaps.data:
        yield f"The data is gone: this undo does not restore {data}. Restore it from your own backups. If the environment retains volumes always, `{get_program_name()} undo` lists their disks."
    for part in gaps.metadata:
        yield f"Too large to be saved, so add it yourself before you apply any manifest: {part}"
    for claim in gaps.bare_claims:
        yield f"An older version retained PVC {claim}, and did not save its annotations, owner or requested size. Add its annotations before you apply any manifest. Without them, Helm refuses the PVC, and a database's operator may initialise the disk again: {MANUAL}reference/change-history.md#retained-volumes"


def _describe_unrestored_copies(step: UndoStep) -> Iterator[str]:
    for deletion in step.unrestored:
        why = "The selected changes created it, but it was not only its creator's work."
        command = f"{get_program_name()} undo {deletion.entry.name}"
        if step.wanted or step.live:
            why = "Another version has its name."
            command += " --replace"
        yield f"Not restored: {step.place.display_name} as it was deleted at {format_time(deletion.entry.at)}. {why} To restore this copy, run: {command}"


def _list_next_steps(selection: Selection, result: Result) -> Iterator[str]:
    if selection.has_always_recorded:
        yield "This undo covers only what was recorded. Pods are not recorded, and nothing is while Countersign's webhook is down."
    if result.restarts:
        yield "Running pods may not have the values of the restored ConfigMaps and Secrets. To restart them, run:"
    for each in result.restarts:
        yield f"  kubectl -n {each.namespace} rollout restart {each.resource.removesuffix('s')}/{each.name}"
    if any(each.kinds_not_copied for each in selection.records):
        yield 'Recreate the objects listed under "Not restorable" from your own manifests. Pods cannot start until their Secrets exist.'
    has_claims = any(each.planned.is_claim and each.is_done for each in result.outcomes)
    has_more = any(StepCause.NEEDED in outcome.planned.causes for outcome in result.outcomes)
    if selection.subject is SelectionKind.DISKS and has_claims and not has_more:
        yield "Nothing else returns, because Countersign has no copy of what was deleted with these PVCs. Apply your workloads and Secrets again from your own manifests. A database still expects its old password, so reset that if your chart generates a new one."
    if any(each.has_failed for each in result.outcomes):
        yield "Fix the errors above, then run the same command again, with any flag that they name. To skip an object, add --except KIND/NAME."
