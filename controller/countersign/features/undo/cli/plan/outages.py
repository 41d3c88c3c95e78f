"""Finds the workloads and pods that must stop, so that the user knows before confirming a plan.

For example, `--replace` deletes a newer PVC to restore the old one. Kubernetes finishes deleting a
PVC only when no pod uses it, so the StatefulSet that mounts it is deleted and created again too.
"""

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.plan.volumes import list_replaced_with_claims
from countersign.features.undo.cli.read.claims import identify_workload, mounts_claim
from countersign.features.undo.cli.read.live import list_all_pages
from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.document import JsonObject, get_mapping, get_name, get_string, is_terminating

_IMMUTABLE_FIELDS: Final = {
    "daemonsets.apps": "selector",
    "deployments.apps": "selector",
    "jobs.batch": "template",
}


class Outages(NamedTuple):
    workloads: frozenset[ObjectLocation]
    """The workloads that `--replace` deletes and creates again."""
    pods: Mapping[ObjectLocation, ObjectLocation]
    """The other pods that block a PVC's deletion, each with that PVC. The user must delete them."""
    unchecked: Sequence[ObjectLocation]
    """The PVCs that must be deleted, and whose pods cannot be listed."""


def find_outages(cluster: KubectlClient, steps: Sequence[UndoStep], *, replace: bool) -> Outages:
    stopped = [step for step in list_recreated(steps, replace=replace) if not step.is_claim]
    claims: dict[str, list[ObjectLocation]] = {}
    for step in steps:
        if step.is_claim and step.live and step.action in (UndoAction.RESTORE, UndoAction.REPLACE):
            claims.setdefault(step.place.namespace, []).append(step.place)
    pods = {}
    unchecked = []
    for namespace, places in claims.items():
        collection = ObjectLocation("", "v1", "pods", namespace, "")
        try:
            listed = list(list_all_pages(cluster, collection.collection_path))
        except KubectlError:
            unchecked += places
            continue
        for pod in _select_remaining_pods(listed, namespace, stopped):
            for claim in places:
                if mounts_claim(pod, claim):
                    pods[collection._replace(name=get_name(pod))] = claim
                    break
    return Outages(frozenset(step.place for step in stopped), pods, unchecked)


def list_recreated(steps: Sequence[UndoStep], *, replace: bool) -> list[UndoStep]:
    """Returns the workloads and PVCs that `--replace` deletes instead of updating them in place."""
    recreated = {step.place: step for step in list_replaced_with_claims(steps)}
    for step in steps:
        field = _IMMUTABLE_FIELDS.get(step.place.qualified_resource)
        if not (field and replace and step.action is UndoAction.REPLACE):
            continue
        if get_mapping(step.wanted, "spec", field) != get_mapping(step.live, "spec", field):
            recreated[step.place] = step
    return list(recreated.values())


def count_stopped_as_replaced(steps: Sequence[UndoStep]) -> list[UndoStep]:
    """Returns the steps, with REPLACE for each workload that is recreated only for its PVC.

    The verdict then counts that workload as restored, and not as unchanged. Do not apply the
    result: if the PVC is not replaced, the workload must be left alone.
    """
    stopped = {step.place for step in list_replaced_with_claims(steps)}
    counted = []
    for step in steps:
        # Leave out a step that has changes of the live workload itself. They could not be verified
        # on the recreated workload, which is another object.
        is_unchanged = step.action is UndoAction.NOTHING and (step.recreates or not step.changes)
        is_counted = is_unchanged and step.place in stopped
        counted.append(step.take(UndoAction.REPLACE) if is_counted else step)
    return counted


def _select_remaining_pods(
    pods: Sequence[JsonObject], namespace: str, stopped: Sequence[UndoStep]
) -> list[JsonObject]:
    """Returns the scheduled pods that are neither terminating nor part of a `stopped` workload."""
    workloads = set()
    for step in stopped:
        if step.place.namespace == namespace:
            workloads.add((get_string(step.live, "kind"), step.place.name))
    remaining = []
    for pod in pods:
        is_stopping = is_terminating(pod) or identify_workload(pod) in workloads
        if get_string(pod, "spec", "nodeName") and not is_stopping:
            remaining.append(pod)
    return remaining
