"""Prints what `undo` is about to do."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from countersign.cli.kubectl import KubectlClient
from countersign.cli.terminal import Part, Terminal, style_bold, style_red, style_yellow
from countersign.features.undo.cli.approved_changes import (
    describe_who_approved_changes,
    list_executed_requests,
)
from countersign.features.undo.cli.report import list_kinds_not_saved_for_undo
from countersign.features.undo.cli.retained_records import (
    DeletionRecord,
    format_volume_count_and_size,
    format_volume_lines,
)
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.kinds import CLAIMS
from countersign.features.undo.history.manifests import describe_role_binding
from countersign.features.undo.history.plan import WRITE_ACTIONS, UndoAction, UndoStep
from countersign.kube.document import get_list, get_string
from countersign.kube.times import format_stored_time

_STEP_NAMES: Final = {
    UndoAction.FINISH: "resume restore",
    UndoAction.STAYS: "skip",
    UndoAction.DIFFERS: "name conflict",
    UndoAction.CANNOT: "cannot undo",
}


def print_restore_plan(
    terminal: Terminal,
    record: DeletionRecord,
    steps: Sequence[UndoStep],
    deletion_age: str,
    lost_data: Sequence[str],
) -> None:
    """Sums up the restore of a deletion, and lists only the steps that need a note."""
    terminal.print_line(style_bold(f"Restore {record.target_description}"))
    terminal.print_titled_rows(_build_restore_summary(record, steps, deletion_age, lost_data))
    noted = [
        each for each in steps if each.action is not UndoAction.RESTORE or _format_step_note(each)
    ]
    print_steps(terminal, noted, {})


def _build_restore_summary(
    deletion_record: DeletionRecord,
    steps: Sequence[UndoStep],
    deletion_age: str,
    lost_data: Sequence[str],
) -> Iterator[tuple[str, Sequence[Part]]]:
    volumes = get_list(deletion_record.details, "volumes")
    coming = (
        each
        for each in steps
        if each.action is UndoAction.RESTORE
        and each.place.qualified_resource not in ("namespaces", CLAIMS)
    )
    counted = ", ".join(
        f"{kind}: {count}"
        for kind, count in sorted(
            Counter(get_string(each.wanted, "kind") for each in coming).items()
        )
    )
    own = {get_string(each, "claim") for each in volumes}
    others = [
        f"PVC {each.place.namespaced_name}"
        for each in steps
        if each.place.qualified_resource == CLAIMS and each.place.namespaced_name not in own
    ]
    yield "Deleted", [f"{deletion_age} by {get_string(deletion_record.details, 'requester')}"]
    yield (
        "Approved by",
        [
            ", ".join(get_list(deletion_record.details, "signers"))
            or "nobody (own work needs no approval)"
        ],
    )
    yield (
        "Restores",
        [
            *([format_volume_count_and_size(volumes)] if volumes or not counted else []),
            *format_volume_lines(volumes),
            *others,
            *([counted] if counted else []),
        ],
    )
    yield (
        "Not restorable",
        [style_red(each) for each in (*lost_data, *list_kinds_not_saved_for_undo(deletion_record))],
    )
    yield "Retained until", [format_stored_time(get_string(deletion_record.details, "until"))]


def describe_who_approved_undone_changes(
    cluster: KubectlClient, steps: Sequence[UndoStep], deletion_records: Sequence[DeletionRecord]
) -> dict[ObjectLocation, str]:
    """For each step that writes, who approved what it reverses. Raises KubectlError."""
    writing = [step for step in steps if step.action in WRITE_ACTIONS]
    reverts = any(step.action is UndoAction.REVERT for step in writing)
    requests = list_executed_requests(cluster) if reverts else []
    return {
        step.place: describe_who_approved_changes(
            [each.entry for each in step.changes], deletion_records, requests
        )
        for step in writing
    }


def _format_step_action(step: UndoStep) -> Part:
    name = _STEP_NAMES.get(step.action, step.action.value)
    return name if step.action in WRITE_ACTIONS else style_yellow(name)


def _format_step_note(step: UndoStep) -> str:
    is_old_value = step.place.qualified_resource == "secrets" and step.action in (
        UndoAction.REVERT,
        UndoAction.REPLACE,
    )
    return "; ".join(
        filter(
            None,
            (
                "restores the Secret's previous value" if is_old_value else "",
                step.note,
                describe_role_binding(step.wanted) if step.action in WRITE_ACTIONS else "",
            ),
        )
    )


def print_steps(
    terminal: Terminal, steps: Sequence[UndoStep], approvals: Mapping[ObjectLocation, str]
) -> None:
    rows = [
        (
            _format_step_action(each),
            each.place.display_name,
            "; ".join(filter(None, (_format_step_note(each), approvals.get(each.place)))),
        )
        for each in steps
        if each.action is not UndoAction.NOTHING
    ]
    if rows:
        terminal.print_table(("STEP", "OBJECT", "NOTE"), rows)
