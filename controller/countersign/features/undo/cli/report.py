"""Prints the result of `undo`, based on the objects as it read them back from the cluster."""

from collections.abc import Sequence

from countersign.cli.program_name import get_program_name
from countersign.cli.terminal import Terminal, style_green, style_yellow
from countersign.features.undo.cli.retained_records import (
    DeletionRecord,
)
from countersign.features.undo.cli.run import UndoRun
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.plan import WRITE_ACTIONS, UndoAction, UndoStep
from countersign.kube.document import get_list
from countersign.kube.words import format_truncated_list


def report_undo_result(
    terminal: Terminal,
    run: UndoRun,
    planned_steps: Sequence[UndoStep],
    rechecked_steps: Sequence[UndoStep],
    failed_objects: set[ObjectLocation],
    deletion_record: DeletionRecord | None,
    *,
    lost_data: Sequence[str] = (),
) -> int:
    """Marks the verified changes as undone, prints the totals, and returns the exit status.

    `lost_data` describes the data that was not restored with its objects. It does not affect the
    exit status, which is only about the objects.
    """
    if not run.journal.mark_undone(
        [each for each in rechecked_steps if each.place not in failed_objects]
    ):
        terminal.print_line(
            style_yellow(
                f"Warning: the changes could not be marked as undone: {run.journal.fault}. Do not run this undo again later, because it would revert them again."
            )
        )
    left = {each.place: each.left for each in rechecked_steps if each.left}
    for place, why in left.items():
        if place not in failed_objects:
            terminal.print_line(style_yellow(f"Not undone: {place.display_name}:"), f" {why}.")
    left = dict.fromkeys(failed_objects, "see above") | left
    rest = [each.action for each in planned_steps if each.place not in left]
    if run.journal.has_saved:
        terminal.print_line(
            f"To reverse this undo: {get_program_name()} undo {run.journal.name} --created"
        )
    lost = deletion_record.lost if deletion_record else ()
    for sentence in lost:
        terminal.print_line(
            style_yellow(
                f"Missing from the history, so restore it from your own manifests or backups: {sentence}"
            )
        )
    for description in lost_data:
        terminal.print_line(
            style_yellow(f"The data is gone: this undo does not restore {description}."),
            f" Restore it from your own backups. If the environment retains volumes always, `{get_program_name()} undo` lists their disks.",
        )
    if deletion_record and not (left or lost or lost_data):
        terminal.print_line(
            style_green(
                f"{deletion_record.target_description[:1].upper()}{deletion_record.target_description[1:]} is restored."
            )
        )
    if deletion_record and list_kinds_not_saved_for_undo(deletion_record):
        terminal.print_line(
            'Recreate the objects listed under "Not restorable" from your own manifests. Pods cannot start until their Secrets exist.'
        )
    if failed_objects:
        terminal.print_line(
            "Fix the errors above, then run the same command again to continue. To skip an object, add --except KIND/NAME."
        )
    reasons = (
        format_truncated_list(
            [f"{place.display_name}: {why.partition('. ')[0]}" for place, why in left.items()], 3
        )
        if left
        else ""
    )
    terminal.print_line(
        (style_yellow if left or lost or lost_data else style_green)(
            f"{sum(each in WRITE_ACTIONS for each in rest)} restored, {rest.count(UndoAction.NOTHING)} already in their previous state, "
            f"{rest.count(UndoAction.STAYS)} skipped, {len(left)} not undone{f' ({reasons})' if left else ''}."
            f"{' Part of this deletion is missing from the history (see above).' if lost else ''}"
        )
    )
    return int(bool(left or lost))


def list_kinds_not_saved_for_undo(deletion_record: DeletionRecord) -> Sequence[str]:
    return (
        () if deletion_record.approved_deletion else get_list(deletion_record.details, "notCopied")
    )
