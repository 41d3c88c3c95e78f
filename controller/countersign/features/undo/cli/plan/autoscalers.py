"""Keeps `undo` from reporting an autoscaled number of replicas as a conflict.

A field that somebody else has changed since is normally an obstacle, which makes `undo` exit with
1. But a HorizontalPodAutoscaler is meant to change `spec.replicas`.
"""

from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.features.undo.cli.plan.notes import NoteReason
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.live import list_all_pages
from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.document import JsonObject, get_mapping, get_string

_AUTOSCALERS: Final = ObjectLocation("autoscaling", "v2", "horizontalpodautoscalers", "", "")
_REPLICAS: Final = "spec.replicas"
_CONFLICTS: Final = (NoteReason.CHANGED_SINCE, NoteReason.NAME_TAKEN)


def excuse_autoscaled_replicas(
    cluster: KubectlClient, step: UndoStep, plan: Sequence[UndoStep]
) -> UndoStep:
    """Returns the step without its conflict in `spec.replicas`, if the workload is autoscaled."""
    if _has_conflict_in_replicas(step) and is_autoscaled(cluster, step, plan):
        return _drop_conflict(step)
    return step


def differs_only_in_replicas(step: UndoStep) -> bool:
    return step.fields == [_REPLICAS] and not step.obstacles


def is_autoscaled(
    cluster: KubectlClient, workload: UndoStep, plan: Sequence[UndoStep] = ()
) -> bool:
    """Whether a HorizontalPodAutoscaler in the cluster or in the `plan` targets the workload.

    It is false for a workload with zero replicas, since an autoscaler does not act on that.
    """
    if get_mapping(workload.live, "spec").get("replicas") == 0:
        return False
    kind = _AUTOSCALERS._replace(namespace=workload.place.namespace)
    autoscalers: dict[str, JsonObject] = {}
    with suppress(KubectlError):
        for live in list_all_pages(cluster, kind.collection_path):
            autoscalers[get_string(live, "metadata", "name")] = live
    for step in plan:
        is_autoscaler = step.place.qualified_resource == kind.qualified_resource
        if is_autoscaler and step.writes and step.place.namespace == kind.namespace:
            autoscalers[step.place.name] = step.wanted
    return any(_targets(autoscaler, workload) for autoscaler in autoscalers.values())


def _targets(autoscaler: JsonObject, workload: UndoStep) -> bool:
    target = get_mapping(autoscaler, "spec", "scaleTargetRef")
    is_same_kind = get_string(target, "kind").lower() == get_string(workload.live, "kind").lower()
    return is_same_kind and get_string(target, "name") == workload.place.name


def _has_conflict_in_replicas(step: UndoStep) -> bool:
    conflicts = [note for note in step.obstacles if note.reason in _CONFLICTS]
    return any(_REPLICAS in note.details[0] for note in conflicts)


def _drop_conflict(step: UndoStep) -> UndoStep:
    """Removes `spec.replicas` from the step's conflicts, whose first detail lists their fields."""
    obstacles = []
    for note in step.obstacles:
        if note.reason not in _CONFLICTS:
            obstacles.append(note)
        elif others := [field for field in note.details[0] if field != _REPLICAS]:
            obstacles.append(note.reason.of(others))
    open_fields = [field for field in step.open_fields if field != _REPLICAS]
    step = step._replace(obstacles=obstacles, open_fields=open_fields)
    if obstacles or step.writes:
        return step
    return step.take(UndoAction.NOTHING)
