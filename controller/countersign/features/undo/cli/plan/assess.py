"""Works out whether each single change can be undone, for the command `changes`.

A plan has one step for all changes of an object, but `changes` prints a row for each change. So
this module reverts them in memory, the latest first, and checks the result after each one.
"""

from collections.abc import Sequence
from contextlib import suppress
from enum import StrEnum
from typing import Final

from countersign.features.undo.cli.plan.losses import stands_for_data
from countersign.features.undo.cli.plan.notes import NoteReason
from countersign.features.undo.cli.plan.objects import plan_recreation, plan_revert
from countersign.features.undo.cli.plan.rewind import Rewind, list_unreverted_fields
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.history.entry import CREATE, UPDATE
from countersign.features.undo.history.evidence import (
    RecordedChange,
    select_changes_persisted_by_api_server,
)
from countersign.features.undo.history.validation import MALFORMED_DATA_ERRORS
from countersign.kube.document import get_uid


class UndoState(StrEnum):
    """Whether one change can be undone. `changes -o json` prints it as `undoState`."""

    POSSIBLE = "Possible"
    PARTIAL = "Partial"
    NEEDS_CREATED = "NeedsCreatedFlag"
    NEEDS_REPLACE = "NeedsReplaceFlag"
    UNDONE = "Undone"
    UNDONE_OR_NEVER_APPLIED = "UndoneOrNeverApplied"
    GONE = "Gone"
    CHANGED_SINCE = "ChangedSince"
    MAY_HOLD_DATA = "MayHoldData"
    MAY_DELETE_DATA = "MayDeleteData"
    WOULD_RUN_AGAIN = "WouldRunAgain"
    IMMUTABLE = "Immutable"
    CANNOT_SHRINK = "CannotShrink"
    NOT_RECORDED = "NotRecorded"
    UNREADABLE = "Unreadable"
    IRREVERSIBLE = "Irreversible"
    UNKNOWN = "Unknown"


_STATES: Final = {
    NoteReason.CANNOT_SHRINK: UndoState.CANNOT_SHRINK,
    NoteReason.CLUSTER_NAME_TAKEN: UndoState.CHANGED_SINCE,
    NoteReason.HOOK_RAN_AGAIN: UndoState.NEEDS_REPLACE,
    NoteReason.IMMUTABLE: UndoState.IMMUTABLE,
    NoteReason.MAY_DELETE_DATA: UndoState.MAY_DELETE_DATA,
    NoteReason.NAME_TAKEN: UndoState.NEEDS_REPLACE,
    NoteReason.WOULD_RUN_AGAIN: UndoState.WOULD_RUN_AGAIN,
}


def assess_changes(
    step: UndoStep, changes: Sequence[RecordedChange]
) -> list[tuple[RecordedChange, UndoState]]:
    """Returns the object's selected changes, each with its state.

    A state assumes that the object's later selected changes are undone too.
    Changes that the API server is known not to have stored are left out.
    """
    if NoteReason.UNREADABLE in step.note_reasons:
        return [(change, UndoState.UNREADABLE) for change in changes if change.selected]
    if step.note_reasons.isdisjoint({NoteReason.MALFORMED, NoteReason.READ_FAILED}):
        with suppress(*MALFORMED_DATA_ERRORS):
            rewind = Rewind(step.live)
            stored_changes = select_changes_persisted_by_api_server(changes, step.live)
            latest_first = [change for change in reversed(stored_changes) if change.selected]
            return [(change, _assess(step, change, rewind)) for change in latest_first]
    return [(change, UndoState.UNKNOWN) for change in changes if change.selected]


def _assess(step: UndoStep, change: RecordedChange, rewind: Rewind) -> UndoState:
    """Returns the state of one change, and moves `rewind` back to before that change."""
    if change.is_fully_undone:
        return UndoState.UNDONE
    reverted_fields = rewind.revert(change)
    if change.entry.operation == CREATE:
        return _assess_creation(step, change)
    if change.entry.lost:  # The entry has no body.
        return UndoState.NOT_RECORDED
    if change.entry.operation == UPDATE:
        # The step was planned for all changes. Aim it at the version before this one instead.
        step = step._replace(wanted=rewind.earliest.document, obstacles=())
        return _assess_update(step, change, reverted_fields)
    step = plan_recreation(step, rewind)
    if step.action is UndoAction.NOTHING:
        return UndoState.UNDONE
    return _find_state(step, UndoState.POSSIBLE)


def _assess_creation(step: UndoStep, change: RecordedChange) -> UndoState:
    if change.entry.uid != get_uid(step.live):
        return UndoState.GONE
    is_data_kind = stands_for_data(step.place, {}, ())
    if is_data_kind or NoteReason.NEW_WITH_DATA in step.note_reasons:
        return UndoState.MAY_HOLD_DATA
    return UndoState.NEEDS_CREATED


def _assess_update(step: UndoStep, change: RecordedChange, reverted_fields: int) -> UndoState:
    """Returns the state of an update, given how many of its fields could be reverted."""
    if reverted_fields:
        is_whole = reverted_fields == len(list_unreverted_fields(change))
        return _find_state(plan_revert(step), UndoState.POSSIBLE if is_whole else UndoState.PARTIAL)
    # No field could be reverted: the object is gone, has other values, or has the old ones already.
    if not step.wanted:
        return UndoState.GONE
    if step.action is not UndoAction.NOTHING:
        return UndoState.CHANGED_SINCE
    if change.proven:  # Later versions of the object show that the update was stored.
        return UndoState.UNDONE
    return UndoState.UNDONE_OR_NEVER_APPLIED


def _find_state(step: UndoStep, otherwise: UndoState) -> UndoState:
    """Returns the first of `_STATES` that the step's notes or obstacles imply, or `otherwise`."""
    for reason, state in _STATES.items():
        if reason in step.note_reasons:
            return state
    return otherwise
