"""Finds the data that stays lost when `undo` recreates an object that was deleted with approval.

The controllers of some kinds delete data that Countersign cannot retain (decision/undo_window.py).
The recreated object then starts empty.
"""

from collections.abc import Sequence

from countersign.api.data_owners import deletes_data_with_object, describe_data_deleted_with_object
from countersign.api.types import GroupResource
from countersign.decision.undo_window import UNRETAINABLE_KINDS
from countersign.features.undo.history.plan import UndoAction, UndoStep
from countersign.kube.document import JsonObject, get_mapping, get_uid


def list_lost_data(steps: Sequence[UndoStep]) -> list[str]:
    lost = []
    for step in steps:
        kind = GroupResource(step.place.group, step.place.resource)
        if kind in UNRETAINABLE_KINDS and _was_deleted(step) and _deletes_data(kind, step.wanted):
            lost.append(describe_data_deleted_with_object(kind, step.place.name))
    return lost


def _was_deleted(step: UndoStep) -> bool:
    """Also true if a tool has recreated the object since."""
    if step.action is UndoAction.RESTORE:
        return True
    return bool(step.wanted) and get_uid(step.wanted) != get_uid(step.live)


def _deletes_data(kind: GroupResource, deleted: JsonObject) -> bool:
    """False where the deleted object told its controller to leave what it had deployed."""
    spec = get_mapping(deleted, "spec")
    match str(kind):
        case "applicationsets.argoproj.io":
            return not get_mapping(spec, "syncPolicy").get("preserveResourcesOnDeletion")
        case "kustomizations.kustomize.toolkit.fluxcd.io":
            policy = spec.get("deletionPolicy", "MirrorPrune")
            if policy == "MirrorPrune":
                return bool(spec.get("prune"))
            return bool(policy != "Orphan")
        case _:
            return deletes_data_with_object(kind, deleted)
