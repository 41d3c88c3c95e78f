"""Prints what `undo` is about to do."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from countersign.cli.terminal import Part, style_bold, style_red, style_yellow
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.notes import describe_notes
from countersign.features.undo.cli.plan.planner import Plan
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.records import DeletionRecord, read_volumes_of
from countersign.features.undo.cli.report.approvers import (
    describe_who_approved_changes,
    list_executed_requests,
)
from countersign.features.undo.cli.report.listing import (
    describe_approvers,
    describe_time_since_deletion,
    format_volume_count_and_size,
    format_volume_lines,
)
from countersign.features.undo.cli.select.selection import Selection, SelectionKind
from countersign.features.undo.cli.verify.gaps import Gaps
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.manifests import describe_role_binding
from countersign.kube.document import get_string
from countersign.kube.times import format_time

_Row = tuple[str, Sequence[Part]]


def print_plan(context: Context, selection: Selection, plan: Plan, gaps: Gaps) -> None:
    """Changes are listed one by one. A deletion is summed up, with only the steps that need a note.

    Raises KubectlError.
    """
    terminal = context.terminal
    steps = [each for each in plan.steps if each.action is not UndoAction.NOTHING]
    approvers: Mapping[ObjectLocation, str] = {}
    if selection.subject is SelectionKind.CHANGES:
        approvers = _find_approvers(context, steps)
    else:
        title = "retained disks"
        if selection.subject is SelectionKind.DELETION:
            title = selection.records[0].target_description
        terminal.print_line(style_bold(f"Restore {title}"))
        terminal.print_titled_rows(_summarize(context, selection, steps, gaps))
        steps = [
            each for each in steps if each.action is not UndoAction.RESTORE or _list_notes(each)
        ]
    rows = []
    for step in steps:
        action = step.action.value if step.writes else style_yellow(step.action.value)
        notes = filter(None, (*_list_notes(step), approvers.get(step.place)))
        rows.append((action, step.place.display_name, "; ".join(notes)))
    if rows:
        terminal.print_table(("STEP", "OBJECT", "NOTE"), rows)


def _summarize(
    context: Context, selection: Selection, steps: Sequence[UndoStep], gaps: Gaps
) -> Iterator[_Row]:
    record = selection.records[0]
    lost = [*gaps.data, *gaps.metadata, *record.kinds_not_copied]
    lost += [f"the annotations and requested size of PVC {each}" for each in gaps.bare_claims]
    if selection.subject is SelectionKind.DISKS:
        lost.append("everything else, such as workloads and Secrets")
    else:
        entries = (each.entry for each in selection.changes)
        volumes = read_volumes_of(context.cluster, [record])
        age = describe_time_since_deletion(record, entries, volumes, context.now)
        yield "Deleted", [f"{age} by {record.requester}"]
        yield "Approved by", [describe_approvers(record)]
    yield "Restores", _list_contents(selection.records, steps)
    yield "Not restorable", list(map(style_red, lost))
    yield "Retained until", [format_time(min(each.until for each in selection.records))]


def _list_contents(records: Sequence[DeletionRecord], steps: Sequence[UndoStep]) -> list[str]:
    claims = {each.place.namespaced_name for each in steps if each.is_claim and each.writes}
    volumes = [volume for each in records for volume in each.volumes if volume.claim in claims]
    lines = (
        [format_volume_count_and_size(volumes), *format_volume_lines(volumes)] if volumes else []
    )
    lines += [f"PVC {each}" for each in sorted(claims - {each.claim for each in volumes})]
    restored = (each for each in steps if each.action is UndoAction.RESTORE and not each.is_claim)
    kinds = Counter(get_string(each.wanted, "kind") for each in restored)
    if records[0].is_namespace:
        del kinds["Namespace"]
    if kinds:
        lines.append(", ".join(f"{kind}: {count}" for kind, count in sorted(kinds.items())))
    return lines or ["no volumes"]


def _find_approvers(context: Context, steps: Sequence[UndoStep]) -> dict[ObjectLocation, str]:
    requests = []
    if any(each.action is UndoAction.REVERT for each in steps):
        requests = list_executed_requests(context.cluster)
    return {
        step.place: describe_who_approved_changes(
            [each.entry for each in step.changes], context.records, requests
        )
        for step in steps
        if step.writes
    }


def _list_notes(step: UndoStep) -> list[str]:
    notes = [describe_notes([*step.notes, *step.obstacles])]
    overwrites = step.action in (UndoAction.REVERT, UndoAction.REPLACE)
    if overwrites and step.place.qualified_resource == "secrets":
        notes.insert(0, "restores the Secret's previous value")
    if step.writes:
        notes.append(describe_role_binding(step.wanted))
    return list(filter(None, notes))
