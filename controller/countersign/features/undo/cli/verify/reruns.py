"""Writes out the command that repeats this undo, for a remedy to end with.

It has no flag that answers a question, so it shows its plan and asks again.
"""

from collections.abc import Sequence
from datetime import datetime

from countersign.cli.printed_commands import format_command
from countersign.features.undo.cli.context import UndoOptions
from countersign.features.undo.cli.plan.notes import Rerun
from countersign.features.undo.cli.plan.objects import plan_undo_step
from countersign.features.undo.cli.plan.planner import Plan
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.verify.verdict import FindingCause, UndoVerdict
from countersign.kube.durations import render_duration
from countersign.kube.times import render_time, render_time_microseconds


def format_rerun(
    wanted: HistoryFilter, options: UndoOptions, plan: Plan, verdict: UndoVerdict, rerun: Rerun
) -> str:
    words = _list_selection(wanted, plan)
    excepted = list(options.without)
    is_unfinished = options.dry_run or bool(verdict.select(FindingCause.NOT_UNDONE))
    flags = {
        "--all-deletions": options.all_deletions,
        "--created": options.created,
        "--into-existing": options.into_existing or rerun is Rerun.INTO_EXISTING,
        "--replace": (options.replace and is_unfinished) or rerun is Rerun.REPLACE,
        "--wait": rerun is Rerun.WAIT,
    }
    words += [flag for flag, is_set in flags.items() if is_set]
    if options.wait is not None:
        words.append(f"--wait={render_duration(options.wait)}")
    if rerun is Rerun.REPLACE and not options.replace:
        excepted += [plan.names.describe(step.place) for step in _list_spared(plan, verdict)]
    for name in excepted:
        words += ["--except", name]
    return format_command("undo", *words)


def _list_selection(wanted: HistoryFilter, plan: Plan) -> list[str]:
    words = list(wanted.names)
    if wanted.namespace:
        words += ["-n", wanted.namespace]
    if wanted.by:
        words += ["--by", wanted.by]
    if wanted.since:
        words += ["--since", _format_since(wanted.since, plan)]
    return words


def _format_since(since: datetime, plan: Plan) -> str:
    """A duration would select less as time passes. Whole seconds do, unless they select more."""
    second = since.replace(microsecond=0)
    if any(second <= stored.entry.at < since for stored in plan.history.stored.values()):
        return render_time_microseconds(since)
    return render_time(second)


def _list_spared(plan: Plan, verdict: UndoVerdict) -> Sequence[UndoStep]:
    """Returns the steps that `--replace` would change, although they were not named as conflicts.

    The revisions of a Helm release are spared together. And the flag implies `--into-existing`.
    """
    advised = {finding.place: finding.rerun for finding in verdict.failures}
    spared = set()
    for step in plan.steps:
        rerun = advised.get(step.place)
        if rerun is Rerun.INTO_EXISTING or (rerun is not Rerun.REPLACE and _needs_flag(step)):
            spared.add(step.place)
    releases = {step.release for step in plan.steps if step.revision and _needs_flag(step)}
    spared.update(step.place for step in plan.steps if step.revision and step.release in releases)
    return [step for step in plan.steps if step.place in spared]


def _needs_flag(step: UndoStep) -> bool:
    """Whether `--replace` may replace an object that this plan does not."""
    if step.unreadable:
        return True
    if step.action in (UndoAction.REPLACE, UndoAction.BIND) or not step.changes:
        return False
    return plan_undo_step(step.changes, step.live, replace=True).action is UndoAction.REPLACE
