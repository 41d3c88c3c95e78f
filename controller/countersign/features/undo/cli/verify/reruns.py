"""Builds the command with which a remedy ends, as after "To wait again, run:".

The command repeats the user's own, with the change that a `Rerun` (plan/notes.py) asks for, such as
adding `--replace`. It has no flag that answers a question, so it shows its plan and asks again.
"""

from collections.abc import Sequence
from datetime import datetime

from countersign.cli.console.printed_commands import format_command
from countersign.features.undo.cli.context import Context, UndoOptions
from countersign.features.undo.cli.plan.notes import NoteReason, Rerun
from countersign.features.undo.cli.plan.objects import plan_undo_step
from countersign.features.undo.cli.plan.planner import Plan
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.features.undo.cli.verify.verdict import FindingReason, UndoVerdict
from countersign.features.undo.history.entry import DELETE
from countersign.kube.durations import render_duration
from countersign.kube.times import render_time, render_time_microseconds


def format_rerun(
    context: Context, history_filter: HistoryFilter, plan: Plan, verdict: UndoVerdict, rerun: Rerun
) -> str:
    """Returns the `undo` command for those of the verdict's findings that have this `rerun`."""
    options = context.options
    words = _list_selection_arguments(history_filter, options, plan)
    excepted = list(options.without)
    names: dict[str, None] = {}  # an ordered set
    for finding in verdict.findings:
        if finding.rerun is rerun:
            names.update(dict.fromkeys(finding.arguments))
    if rerun is Rerun.BY_NAME:
        return format_command("undo", *names)
    if rerun is Rerun.EXCEPT:
        excepted += names
    if rerun is Rerun.REPLACE and not options.replace:
        # `--replace` applies to all that is selected. So limit it to the reported conflicts:
        # select only those if possible, and otherwise exclude the other objects with `--except`.
        spared = _list_spared(plan, verdict)
        conflicts = _name_conflicts(context.records, plan, verdict, spared)
        if conflicts and not (history_filter.names or excepted):
            words = conflicts  # A filter would also select the conflicts that arise from now on.
        else:
            excepted += [plan.names.describe(step.place) for step in spared]
    # The user's own `--replace` is repeated only while steps are left to apply.
    is_unfinished = options.dry_run or bool(verdict.select(FindingReason.NOT_UNDONE))
    flags = {
        "--created": options.created,
        "--into-existing": options.into_existing or rerun is Rerun.INTO_EXISTING,
        "--replace": (options.replace and is_unfinished) or rerun is Rerun.REPLACE,
        "--wait": rerun is Rerun.WAIT,
    }
    words += [flag for flag, is_set in flags.items() if is_set]
    if options.wait is not None:
        words.append(f"--wait={render_duration(options.wait)}")
    for name in excepted:
        words += ["--except", name]
    return format_command("undo", *words)


def _list_selection_arguments(
    history_filter: HistoryFilter, options: UndoOptions, plan: Plan
) -> list[str]:
    words = list(history_filter.names)
    if history_filter.namespace:
        words += ["-n", history_filter.namespace]
    if options.all_deletions:
        words.append("--all-deletions")
    if history_filter.by:
        words += ["--by", history_filter.by]
    if history_filter.since:
        words += ["--since", _format_since(history_filter.since, plan)]
    return words


def _format_since(since: datetime, plan: Plan) -> str:
    """Returns `--since` as a timestamp, because a duration would select less as time passes."""
    second = since.replace(microsecond=0)
    if any(second <= stored.entry.at < since for stored in plan.history.stored.values()):
        return render_time_microseconds(since)  # Rounding down could select more entries.
    return render_time(second)


def _name_conflicts(
    records: Sequence[DeletionRecord], plan: Plan, verdict: UndoVerdict, spared: Sequence[UndoStep]
) -> list[str]:
    """Returns the entry names of the deletions for whose objects `--replace` is advised.

    The list is empty if `undo NAME...` might not select exactly the right objects.
    """
    places = {finding.place for finding in verdict.failures if finding.rerun is Rerun.REPLACE}
    conflicts = [step for step in plan.steps if step.place in places]
    names = []
    for step in conflicts:
        if step.is_claim:
            return []  # A PVC must be replaced together with its workloads.
        for change in step.changes:
            entry = change.entry
            # An update's name may select a whole Helm upgrade, and a deletion's name everything
            # that was deleted under the same approval.
            if entry.operation != DELETE or any(record.includes(entry) for record in records):
                return []
            names.append(entry.name)
    for step in spared:
        if any(change.entry.owners for change in step.changes):
            return []  # A conflict may be this object's owner, whose name would select it too.
    return names


def _list_spared(plan: Plan, verdict: UndoVerdict) -> Sequence[UndoStep]:
    """Returns the steps that a rerun with `--replace` must leave out.

    The flag would write their objects, although no finding advises that. It does three things: it
    replaces newer objects, it restores an old Helm release that has since been REINSTALLED, and it
    implies `--into-existing`.
    """
    advised = {finding.place: finding.rerun for finding in verdict.failures}
    spared = []
    for step in plan.steps:
        rerun = advised.get(step.place)
        is_held_back = rerun is Rerun.INTO_EXISTING or NoteReason.REINSTALLED in step.note_reasons
        if is_held_back or (rerun is not Rerun.REPLACE and _may_be_replaced(step)):
            spared.append(step)
    return spared


def _may_be_replaced(step: UndoStep) -> bool:
    """Whether `--replace` may replace an object that this plan does not."""
    if step.unreadable:
        return True
    if step.action in (UndoAction.REPLACE, UndoAction.BIND) or not step.changes:
        return False
    return plan_undo_step(step.changes, step.live, replace=True).action is UndoAction.REPLACE
