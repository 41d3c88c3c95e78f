"""Judges from a workload's status whether its rollout is complete, and explains why it is not.

The rules are those of kstatus, which Helm and Flux use
(https://github.com/kubernetes-sigs/cli-utils/tree/master/pkg/kstatus). Unlike kstatus, they require
ready pods with the strategy `OnDelete` too, and accept a paused Deployment whose pods are all ready
and up to date.
"""

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from countersign.cli.console.printed_commands import format_kubectl
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_mapping,
    get_name,
    get_namespace,
    get_string,
    get_uid,
    is_terminating,
)

WORKLOADS: Final = (
    "daemonsets.apps",
    "deployments.apps",
    "replicasets.apps",
    "replicationcontrollers",
    "statefulsets.apps",
)
_STARTING: Final = ("ContainerCreating", "PodInitializing")


class Unready(NamedTuple):
    state: str
    """What keeps the workload from being ready, such as "1 of 3 pods are available"."""
    workload: JsonObject
    """The live object. It is empty if the workload is gone, or cannot be read."""


def check_rollout(workload: JsonObject) -> Unready | None:
    """Returns why the workload is not ready, or None if its rollout is complete."""
    status = get_mapping(workload, "status")
    if not _is_observed(workload):
        return Unready("Kubernetes has not processed its latest version yet", workload)
    if workload["kind"] == "DaemonSet":
        desired = status.get("desiredNumberScheduled", 0)
        existing = status.get("currentNumberScheduled", 0)
        available = status.get("numberAvailable", 0)
        updated = status.get("updatedNumberScheduled", 0)
    else:
        desired = get_mapping(workload, "spec").get("replicas", 1)
        existing = status.get("replicas", 0)
        available = status.get("availableReplicas", 0)
        updated = status.get("updatedReplicas", 0)
    if available < desired:
        return Unready(f"{available} of {desired} pods are available", workload)
    if _replaces_pods(workload) and updated < desired - _get_partition(workload):
        return Unready(f"{updated} of {desired} pods are up to date", workload)
    if existing > desired:
        return Unready(f"it still has {existing} pods instead of {desired}", workload)
    return None


def lacks_pods(workload: JsonObject) -> bool:
    """Whether the workload should have pods and has none yet, not even unready ones."""
    status = get_mapping(workload, "status")
    if workload["kind"] == "DaemonSet":
        expects_pods = status.get("desiredNumberScheduled") or not _is_observed(workload)
        return bool(expects_pods) and not status.get("currentNumberScheduled")
    return get_mapping(workload, "spec").get("replicas") != 0 and not status.get("replicas")


def find_delay_reason(
    workload: JsonObject, pods: Sequence[JsonObject], warnings: Mapping[str, str]
) -> str:
    """Returns Kubernetes' reason for an unfinished rollout, or "" if it gives none.

    `pods` are the workload's. `warnings` has the latest warning Event of each object, by its UID.
    """
    kubectl = format_kubectl("-n", get_namespace(workload))
    if get_mapping(workload, "spec").get("paused"):
        return (
            "It is paused. "
            f"To resume it, run: {kubectl} rollout resume deployment/{get_name(workload)}"
        )
    if not _is_observed(workload):
        return ""
    unready = [pod for pod in pods if not _is_ready(pod) and not is_terminating(pod)]
    if blocking := _list_blocking_pods(workload, unready):
        return (
            "A StatefulSet does not replace a broken pod of another revision. "
            f"To replace it, run: {kubectl} delete pod {' '.join(blocking)}"
        )
    failure = _get_condition(workload, "ReplicaFailure")
    if failure.get("status") == "True":
        return _describe_reason(failure)
    if not unready:
        return warnings.get(get_uid(workload), "")
    newest = max(unready, key=lambda pod: get_string(pod, "metadata", "creationTimestamp"))
    if reason := _find_reason_in_pod(newest) or warnings.get(get_uid(newest)):
        return f"Pod {get_name(newest)}: {reason}"
    return ""


def index_warnings(events: Sequence[JsonObject]) -> dict[str, str]:
    """Returns the text of the latest warning Event of each object, by the object's UID."""
    warnings = {}
    for event in sorted(events, key=_get_event_time):
        if event.get("type") == "Warning":
            warnings[get_string(event, "involvedObject", "uid")] = _describe_reason(event)
    return warnings


def _get_event_time(event: JsonObject) -> str:
    return get_string(event, "lastTimestamp") or get_string(event, "eventTime")


def _is_observed(workload: JsonObject) -> bool:
    """Whether the workload's controller has seen its latest spec."""
    observed: int = get_mapping(workload, "status").get("observedGeneration", 0)
    generation: int = get_mapping(workload, "metadata").get("generation", 1)
    return observed >= generation


def _replaces_pods(workload: JsonObject) -> bool:
    """Whether the workload's controller replaces the pods when the template changes."""
    if workload["kind"] in ("ReplicaSet", "ReplicationController"):
        return False
    return get_string(workload, "spec", "updateStrategy", "type") != "OnDelete"


def _get_partition(workload: JsonObject) -> int:
    """The number of a StatefulSet's pods that keep their revision."""
    strategy = get_mapping(workload, "spec", "updateStrategy", "rollingUpdate")
    return int(strategy.get("partition", 0))


def _list_blocking_pods(workload: JsonObject, unready: Sequence[JsonObject]) -> list[str]:
    """Names a StatefulSet's unready pods of another revision, which block it until deleted.

    See https://kubernetes.io/docs/concepts/workloads/controllers/statefulset/#forced-rollback.
    """
    if workload["kind"] != "StatefulSet":
        return []
    first_ordinal = get_mapping(workload, "spec", "ordinals").get("start", 0)
    blocking = []
    for pod in unready:
        revision = get_string(pod, "metadata", "labels", "controller-revision-hash")
        ordinal = get_name(pod).rpartition("-")[2]
        if ordinal.isdecimal() and int(ordinal) < first_ordinal + _get_partition(workload):
            continue  # A pod below the partition keeps its revision.
        if revision != get_string(workload, "status", "updateRevision"):
            blocking.append(get_name(pod))
    return sorted(blocking)


def _find_reason_in_pod(pod: JsonObject) -> str:
    scheduled = _get_condition(pod, "PodScheduled")
    if scheduled.get("status") == "False":
        return _describe_reason(scheduled)
    for member in ("initContainerStatuses", "containerStatuses"):
        for container in get_list(pod, "status", member):
            waiting = get_mapping(container, "state", "waiting")
            if waiting and waiting.get("reason") not in _STARTING:
                return _describe_reason(waiting)
    return ""


def _is_ready(pod: JsonObject) -> bool:
    return _get_condition(pod, "Ready").get("status") == "True"


def _get_condition(document: JsonObject, condition_type: str) -> JsonObject:
    for condition in get_list(document, "status", "conditions"):
        if get_string(condition, "type") == condition_type:
            return get_mapping(condition)
    return {}


def _describe_reason(source: JsonObject) -> str:
    """Returns `reason: message`, on one line since a pod's author can influence the message."""
    text = f"{get_string(source, 'reason')}: {get_string(source, 'message')}"
    return " ".join(text.split()).strip(": ")
