"""Finds what stays lost even if every step succeeds."""

from collections.abc import Sequence
from typing import NamedTuple

from countersign.api.data_owners import deletes_data_with_object, describe_data_deleted_with_object
from countersign.api.types import GroupResource
from countersign.decision.undo_window import UNRETAINABLE_KINDS
from countersign.features.undo.cli.plan.step import UndoStep
from countersign.features.undo.cli.read.records import DeletionRecord, RecordKind
from countersign.features.undo.cli.select.selection import Selection
from countersign.features.undo.history.kinds import get_token_account_uid
from countersign.kube.document import JsonObject, get_mapping


class Gaps(NamedTuple):
    data: Sequence[str]
    """What controllers deleted with their objects (decision/undo_window.py). These start empty."""
    objects: Sequence[str]
    """What the history did not record."""
    metadata: Sequence[str]
    """What was too large to be saved of a PVC or its namespace."""
    bare_claims: Sequence[str]
    """The PVCs of which an older version saved only the labels. They may have had nothing else."""
    tokens: Sequence[str]
    """The Secrets that return with a new ServiceAccount token."""
    copies: Sequence[UndoStep]
    """The steps that leave selected copies unrestored."""
    evicted: Sequence[str]
    partial_namespaces: Sequence[str]
    """These two come from the Selection."""

    @property
    def is_anything_missing(self) -> bool:
        unrecorded = self.objects or self.evicted or self.partial_namespaces
        return bool(unrecorded or self.data or self.metadata or self.tokens or self.copies)


def find_gaps(
    selection: Selection, steps: Sequence[UndoStep], records: Sequence[DeletionRecord]
) -> Gaps:
    """`records` are all deletion records."""
    sources = {each.entry.name for step in steps for each in step.deletions}
    used = [each for each in records if each.name in sources]
    released = [each for each in used if each.kind is RecordKind.RELEASED]
    return Gaps(
        data=list_lost_data(steps),
        objects=[message for each in selection.records for message in each.lost],
        metadata=[part for each in used for part in each.omitted or ()],
        bare_claims=[each.display_name for each in released if each.omitted is None],
        tokens=[each.place.namespaced_name for each in steps if _is_dead_token(each)],
        copies=[step for step in steps if step.unrestored],
        evicted=selection.evicted,
        partial_namespaces=selection.partial_namespaces,
    )


def _is_dead_token(step: UndoStep) -> bool:
    return bool(step.deletions and get_token_account_uid(step.place, step.wanted))


def list_lost_data(steps: Sequence[UndoStep]) -> list[str]:
    lost = []
    for step in steps:
        kind = GroupResource(step.place.group, step.place.resource)
        if kind not in UNRETAINABLE_KINDS or not step.wanted:
            continue
        if any(_deletes_data(kind, get_mapping(each.body, "object")) for each in step.deletions):
            lost.append(describe_data_deleted_with_object(kind, step.place.name))
    return lost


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
