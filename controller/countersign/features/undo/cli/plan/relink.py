"""Gives an object its ownerReferences back, if it was restored before its owner.

For example, one run of `undo` restores a Secret, and leaves out the reference to its absent owner.
When a later run restores that owner, the Secret gets the reference again. The live object shows
that it is back. The history may not, since a person on call may lack permission to write to it.
"""

from collections.abc import Sequence

from countersign.features.undo.cli.plan.notes import NoteReason
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.history import History, build_scope
from countersign.features.undo.history.entry import CREATE
from countersign.kube.document import get_mapping, get_owner_uids, get_uid


def plan_links_to_owners(steps: Sequence[UndoStep], history: History) -> list[UndoStep]:
    """Returns the steps, with FINISH for each ownerless object whose old owner is restored."""
    returning = {get_uid(step.wanted) for step in steps if step.action is UndoAction.RESTORE}
    result = []
    for step in steps:
        if step.is_back and not get_owner_uids(step.live):
            deleted = get_mapping(step.deletions[-1].body, "object")
            if returning & get_owner_uids(deleted) and not _may_hold_newer_data(step, history):
                linked = step.take(UndoAction.FINISH, NoteReason.GETS_OWNER.of())
                result.append(linked._replace(wanted=deleted))
                continue
        result.append(step)
    return result


def _may_hold_newer_data(step: UndoStep, history: History) -> bool:
    """Whether the live object is a PVC or is cluster-scoped, and `undo` has not created it.

    Such an object must not get an owner, because deleting the owner would then delete it too.
    """
    if step.place.namespace and not step.is_claim:
        return False
    entries = history.list_entries(build_scope([step.place.effective_namespace]))
    restored = {entry.uid for entry in entries if entry.operation == CREATE and entry.undo_run}
    return get_uid(step.live) not in restored
