"""Keeps a restored StorageClass or IngressClass from taking the default from its successor.

Of several default classes, Kubernetes uses the newest, and a restored class is always the newest.
"""

from collections.abc import Sequence
from typing import Final

from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.features.undo.cli.plan.notes import NoteReason
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.live import list_all_pages
from countersign.kube.document import JsonObject, copy_json, get_name, get_string

_CLASSES: Final = ("ingressclasses.networking.k8s.io", "storageclasses.storage.k8s.io")
_DEFAULT_ANNOTATIONS: Final = (
    "ingressclass.kubernetes.io/is-default-class",
    "storageclass.beta.kubernetes.io/is-default-class",
    "storageclass.kubernetes.io/is-default-class",
)


def leave_default_to_successor(
    cluster: KubectlClient, step: UndoStep, steps: Sequence[UndoStep]
) -> UndoStep:
    """Makes the step restore a default class as an ordinary one, if another default may remain."""
    is_class = step.place.qualified_resource in _CLASSES
    if not (is_class and step.action is UndoAction.RESTORE and _is_default(step.wanted)):
        return step
    try:
        successors = _list_other_defaults(cluster, step, steps)
    except KubectlError as error:
        if not error.is_forbidden:
            return step.skip(NoteReason.READ_FAILED.of(str(error)))
        note = NoteReason.DEFAULT_UNKNOWN.of()
    else:
        if not successors:
            return step
        note = NoteReason.DEFAULT_TAKEN.of(successors)
    wanted = copy_json(dict(step.wanted))
    for key in _DEFAULT_ANNOTATIONS:
        wanted["metadata"]["annotations"].pop(key, None)
    return step._replace(wanted=wanted, notes=[*step.notes, note])


def _list_other_defaults(
    cluster: KubectlClient, step: UndoStep, steps: Sequence[UndoStep]
) -> list[str]:
    """Returns the names of the other live classes that will be defaults after `steps`."""
    planned = {other.place: other.wanted for other in steps if other.writes}
    names = []
    for live in list_all_pages(cluster, step.place.collection_path):
        place = step.place._replace(name=get_name(live))
        if place != step.place and _is_default(planned.get(place, live)):
            names.append(place.name)
    return names


def _is_default(document: JsonObject) -> bool:
    values = (get_string(document, "metadata", "annotations", key) for key in _DEFAULT_ANNOTATIONS)
    return "true" in values
