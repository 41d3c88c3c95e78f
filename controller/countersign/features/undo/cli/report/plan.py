"""Prints what `undo` is about to do, so that the user can check it before they confirm.

Objects are sorted by namespace, kind and name, and not in the order of writing (apply/order.py).
Except in a dry run, a long table sums up the restores that need no attention: `40 objects in shop`.
"""

import sys
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from typing import Final, NamedTuple

from countersign.cli.console.layout import print_labelled_values, print_table
from countersign.cli.console.terminal import Terminal
from countersign.features.undo.cli.plan.notes import NoteReason
from countersign.features.undo.cli.plan.outages import Outages
from countersign.features.undo.cli.plan.planner import Plan
from countersign.features.undo.cli.plan.step import JoinReason, UndoAction, UndoStep
from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.features.undo.cli.report.approvers import describe_who_approved_changes
from countersign.features.undo.cli.report.deletions import (
    describe_approvers,
    describe_time_since_deletion,
    find_deleting_request,
    format_volume_count_and_size,
    format_volume_lines,
)
from countersign.features.undo.cli.report.values import describe_values, suggest_diffs
from countersign.features.undo.cli.select.selection import Selection, SelectionKind
from countersign.features.undo.history.cascades import Cascades
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.manifests import describe_role_binding
from countersign.kube.document import JsonObject, get_string
from countersign.kube.times import format_time
from countersign.kube.words import format_count, format_truncated_list
from countersign.presentation.request_view import RequestView
from countersign.presentation.text import Alert, Caution, Fact, Strong, make_titled_fact

_JOIN_NOTES: Final = {
    JoinReason.IN_HELM_UPGRADE: "it is part of the same Helm upgrade",
    JoinReason.DISK_OF_OBJECT: "it has the data of a restored object",
    JoinReason.NAMESPACE_OF_DISK: "a restored PVC needs it",
    JoinReason.NAMESPACE_OF_OBJECT: "it is absent, and a restored object needs it",
    JoinReason.POLICY_OF_NAMESPACE: "it restricted the traffic of the restored namespace",
}
"""Why an object is in the plan although nobody asked for it, where no note of its step says so."""
_STOP: Final = "stop and recreate"
_DELETE_YOURSELF: Final = "delete yourself"
_HIGHLIGHTED: Final = (UndoAction.STAYS.value, _STOP, _DELETE_YOURSELF)
_MAX_ROWS: Final = 30
_MAX_LISTED: Final = 5


class _Item(NamedTuple):
    """One row of the plan's table, with the columns PLAN, OBJECT and NOTE."""

    action: str
    name: str
    note: str
    plain_restore: UndoStep | None = None
    """The item's step, if a long plan may count it instead of listing it."""


class PlanDetails(NamedTuple):
    """What is printed about a plan besides its steps."""

    now: datetime
    records: Sequence[DeletionRecord]
    requests: Sequence[RequestView]
    """The executed change requests. They and `records` say who has approved the changes."""
    volumes: Mapping[str, JsonObject]
    """The volumes of the one deletion that the user has named."""
    outages: Outages
    """The workloads and pods that must stop for `--replace`."""
    is_dry_run: bool = False


def print_plan(terminal: Terminal, selection: Selection, plan: Plan, details: PlanDetails) -> None:
    """Prints a table of the steps that write, or that leave their object alone by design.

    If the user has named a deletion or disks, it prints a summary instead. The summary names only
    the objects that need a note, such as a ConfigMap that was deleted separately.
    """
    items = list(_list_items(selection, plan, details))
    if selection.kind is not SelectionKind.CHANGES:
        title = "retained disks"
        if selection.kind is SelectionKind.DELETION:
            title = selection.records[0].target_description
        terminal.print_line(Strong(f"Restore {title}"))
        notes = make_titled_fact("Notes", *_group_notes(items))
        print_labelled_values(terminal, [*_summarize(selection, plan, details), notes])
    elif items:
        _print_table(terminal, items, is_dry_run=details.is_dry_run)
    if suggestion := suggest_diffs(plan.steps):
        terminal.print_line(suggestion)
    # An `always` entry may record anybody's deletion, including one by Argo CD or Flux.
    if plan.has_work and any(cause.always for cause in selection.causes):
        warning = (
            "If a GitOps tool has pruned these objects, "
            "revert the commit first, or it prunes them again."
        )
        terminal.print_line(Caution(warning))


def _print_table(terminal: Terminal, items: Sequence[_Item], *, is_dry_run: bool) -> None:
    is_long = len(items) > _MAX_ROWS and not is_dry_run
    counted = [item for item in items if is_long and item.plain_restore]
    listed = [item for item in items if not (is_long and item.plain_restore)]
    rows = _build_rows([*_count_by_namespace(counted), *listed])
    print_table(terminal, ("PLAN", "OBJECT", "NOTE"), rows)
    if counted:
        notes = make_titled_fact("Notes", *_group_notes(counted, _MAX_LISTED))
        print_labelled_values(terminal, [notes])
        terminal.print_line("To list every object, add --dry-run.")


def _list_items(selection: Selection, plan: Plan, details: PlanDetails) -> Iterator[_Item]:
    """Yields an item for each step to show, and then for each pod that the user must delete."""
    outages = details.outages
    for step in sorted(plan.steps, key=lambda step: _rank(step.place, plan)):
        is_stopped = step.place in outages.workloads
        if not (is_stopped or step.writes or _is_left_alone(step)):
            continue
        action = step.action.value
        notes = [_explain_step(step, selection, plan, details)]
        if is_stopped:
            action = _STOP
            notes.insert(0, "its pods are deleted, so it is down meanwhile")
        if step.place in outages.unchecked:
            notes.append("you must delete any other pods that use it, which undo cannot list")
        plain = step if _is_plain_restore(step, plan) and not is_stopped else None
        yield _Item(action, plan.names.describe(step.place), "; ".join(filter(None, notes)), plain)
    for pod, claim in sorted(outages.pods.items()):
        note = (
            f"it uses {plan.names.describe(claim)}, "
            "so undo prints the command, and waits two minutes for you"
        )
        yield _Item(_DELETE_YOURSELF, f"Pod {pod.namespaced_name}", note)


def _rank(place: ObjectLocation, plan: Plan) -> tuple[str, str, str]:
    """Returns a sort key that puts a namespace just before its objects."""
    return place.effective_namespace, place.namespace, plan.names.describe(place)


def _is_plain_restore(step: UndoStep, plan: Plan) -> bool:
    """Whether the step restores a namespace or an object in one, and needs no attention.

    Even an object that grants privileges may be plain: plan/consent.py lists each before it asks.
    """
    is_restore = step.action in (UndoAction.RESTORE, UndoAction.FINISH)
    needs_attention = step.question or step.obstacles or step.place in plan.blockers.doubts
    return is_restore and bool(step.place.effective_namespace) and not needs_attention


def _count_by_namespace(items: Sequence[_Item]) -> Iterator[_Item]:
    """Yields one item for each namespace, such as `40 objects in shop`."""
    counts: Counter[str] = Counter()
    deleted_directly = defaultdict(list)
    for item in items:
        if step := item.plain_restore:
            counts[step.place.effective_namespace] += 1
            if _find_direct_deleter(step):
                deleted_directly[step.place.effective_namespace].append(item.name)
    for namespace, count in counts.items():
        names = format_truncated_list(deleted_directly[namespace], _MAX_LISTED)
        subject = f"{format_count(count, 'object')} in {namespace}"
        note = f"deleted directly: {names}" if names else ""
        yield _Item(UndoAction.RESTORE.value, subject, note)


def _build_rows(items: Sequence[_Item]) -> Iterator[Sequence[str]]:
    previous = ""
    for action, name, note, _ in items:
        yield (
            Caution(action) if action in _HIGHLIGHTED else action,
            name,
            "likewise" if note and note == previous else note,
        )
        previous = note


def _group_notes(items: Sequence[_Item], limit: int = sys.maxsize) -> Iterator[str]:
    """Yields a line for each note, with the objects that share it."""
    groups = defaultdict(list)
    for item in items:
        action = "" if item.action == UndoAction.RESTORE.value else item.action
        if note := "; ".join(filter(None, (action, item.note))):
            groups[note].append(item.name)
    for note, names in groups.items():
        yield f"{format_truncated_list(names, limit)}: {note}"


def _summarize(selection: Selection, plan: Plan, details: PlanDetails) -> Iterator[Fact]:
    """Yields the titled rows that describe the deletion or the disks that the user has named."""
    record = selection.records[0]
    if selection.kind is not SelectionKind.DISKS:
        entries = [change.entry for change in plan.changes]
        age = describe_time_since_deletion(record, entries, details.volumes, details.now)
        cascades = Cascades(plan.history.list_entries(plan.history.scope))
        request = find_deleting_request(record, cascades.deletions, details.volumes)
        yield make_titled_fact("Deleted", f"{age} by {request.username}" if request else age)
        yield make_titled_fact("Approved by", describe_approvers(record))
    contents = [step for step in plan.steps if not _find_separate_deleter(step, selection)]
    lines = _list_contents(selection.records, contents)
    added = [step for step in plan.steps if step.writes and _find_separate_deleter(step, selection)]
    if added:
        lines.append(f"{format_count(len(added), 'object')} from other deletions (see below)")
    is_refused = not plan.has_work and any(step.obstacles for step in plan.steps)
    if is_refused:
        lines = ["nothing (see below)"]
    yield make_titled_fact("Restores", *lines)
    if selection.kind is SelectionKind.DISKS:
        yield make_titled_fact(
            "Not included", Caution("everything else, such as workloads and Secrets")
        )
    yield make_titled_fact("Not restorable", *map(Alert, record.kinds_not_copied))
    yield make_titled_fact(
        "Retained until", format_time(min(selected.until for selected in selection.records))
    )


def _list_contents(records: Sequence[DeletionRecord], steps: Sequence[UndoStep]) -> list[str]:
    """Returns the lines of the row "Restores": the PVCs, and then the other objects by kind."""
    lines = _list_claims(records, steps)
    restored = [step for step in steps if step.action is UndoAction.RESTORE and not step.is_claim]
    kinds = Counter(get_string(step.wanted, "kind") for step in restored)
    if kinds:
        lines.append(", ".join(f"{kind}: {count}" for kind, count in sorted(kinds.items())))
    return lines or ["no volumes"]


def _list_claims(records: Sequence[DeletionRecord], steps: Sequence[UndoStep]) -> list[str]:
    """Returns a line for each PVC that the steps write.

    Those whose volumes the records list come first, with their sizes and below a total.
    """
    claims = {step.place.namespaced_name for step in steps if step.is_claim and step.writes}
    volumes = []
    for record in records:
        volumes += [volume for volume in record.volumes if volume.claim in claims]
    lines = []
    if volumes:
        lines = [format_volume_count_and_size(volumes), *sorted(format_volume_lines(volumes))]
    without_volume = claims - {volume.claim for volume in volumes}
    return lines + [f"PVC {claim}" for claim in sorted(without_volume)]


def _is_left_alone(step: UndoStep) -> bool:
    return step.action is UndoAction.STAYS and not step.obstacles


def _find_separate_deleter(step: UndoStep, selection: Selection) -> str:
    """Returns who deleted the object in another request than the named deletion, or else ""."""
    if selection.kind is not SelectionKind.DELETION or step.is_claim or not step.deletions:
        return ""
    is_target = step.deletions[-1].entry.uid == selection.records[0].target_uid
    return "" if is_target else _find_direct_deleter(step)


def _find_direct_deleter(step: UndoStep) -> str:
    """Returns who deleted the object, or "" if it went with its owner or its namespace."""
    if not step.deletions:
        return ""
    deletion = step.deletions[-1]
    # The operator's copy names no deleter. `terminating` means that the namespace was going anyway.
    return "" if deletion.is_from_operator or deletion.entry.terminating else deletion.entry.author


def _describe_notes(step: UndoStep, plan: Plan) -> list[str]:
    """Returns the step's notes as text, each with its remedy unless that ends with a command."""
    notes = []
    for note in step.notes:
        if note.reason is NoteReason.FIELDS:  # Show some fields with values, and name the rest.
            values = describe_values(step)
            others = note.reason.of([name for name in step.fields if name not in values])
            notes += [*values.values(), others.describe(plan.names)]
            continue
        hint = "" if note.reason.rerun else note.reason.remedy.removesuffix(".")
        notes.append(f"{note.describe(plan.names)}. {hint}".removesuffix(". "))
    return notes


def _explain_step(step: UndoStep, selection: Selection, plan: Plan, details: PlanDetails) -> str:
    """Returns the text of the step's column NOTE."""
    notes = _describe_notes(step, plan)
    if step.question:  # Only a summary: the details are printed when the user is asked.
        notes.append(step.question.summarize(plan.names))
    notes.append(_JOIN_NOTES.get(step.reason, ""))
    is_in_deletion = step.reason in (JoinReason.IN_RECORD, JoinReason.IN_CASCADE)
    if is_in_deletion and (deleter := _find_separate_deleter(step, selection)):
        notes.append(f"{deleter} deleted it separately, at about the same time")
    overwrites = step.action in (UndoAction.REVERT, UndoAction.REPLACE)
    if overwrites and step.place.is_secret:
        notes.insert(0, "restores the Secret's previous value")
    if step.writes:
        notes.append(describe_role_binding(step.wanted))
    if step.writes and selection.kind is SelectionKind.CHANGES:
        entries = [change.entry for change in step.changes]
        notes.append(describe_who_approved_changes(entries, details.records, details.requests))
    return "; ".join(filter(None, notes))
