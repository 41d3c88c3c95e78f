"""Finds the destructive requests that an agent may try after a denial.

While an agent is blocked in a namespace (blocks.py), it cannot delete, suspend or scale to zero
anything there that it did not create (docs/reference/decision-rules.md, Follow-up denials).
"""

from typing import Final

from countersign.api.helm import HOOK_ANNOTATION
from countersign.decision.request import Operation, Request
from countersign.kube.document import JsonObject, get_list, get_mapping, get_string, get_string_map

_POD_REPLACING_KINDS: Final = (
    "DaemonSet",
    "Node",
    "ReplicaSet",
    "ReplicationController",
    "StatefulSet",
)
"""The controllers that are known to replace a pod. A Node stands for its static pods."""


def get_destructive_verb(request: Request) -> str:
    """Returns a verb for how the request destroys its object or stops what runs on it.

    Examples are "delete" and "cordon". Returns "" for ordinary rollouts and fixes.
    """
    old = request.old_object
    if old is None or _is_helm_release_record_or_hook(old):
        return ""
    if get_string(old, "metadata", "deletionTimestamp"):
        return ""  # The object is being deleted already.
    if request.operation is Operation.DELETE:
        return "delete"

    old_spec = get_mapping(old, "spec")
    new_spec = get_mapping(request.object, "spec")
    match str(request.kind):
        case "nodes":
            return "cordon" if _turns_on("unschedulable", old_spec, new_spec) else ""
        case "resourcequotas":
            zero_before = _list_resources_with_zero_quota(old_spec)
            zero_after = _list_resources_with_zero_quota(new_spec)
            return "set to zero" if zero_after - zero_before else ""
        case "jobs.batch" | "cronjobs.batch":
            return "suspend" if _turns_on("suspend", old_spec, new_spec) else ""
        case _:
            # A Scale object omits `replicas` when it is zero. In a workload, the default is one.
            default_replicas = 0 if request.subresource else 1
            new_replicas = new_spec.get("replicas", default_replicas)
            return "stop" if old_spec.get("replicas") and new_replicas == 0 else ""


def _turns_on(flag: str, old_spec: JsonObject, new_spec: JsonObject) -> bool:
    return bool(new_spec.get(flag)) and not old_spec.get(flag)


def will_controller_not_recreate_object(request: Request) -> bool:
    """Whether the object has a controller that will not recreate it.

    That is so for unfinished work such as a running Job, and for a rollout's revision history.
    """
    old = request.old_object
    if not (controller := get_controller_reference(old)):
        return False
    match str(request.kind):
        case "pods":
            has_ended = get_string(old, "status", "phase") in ("Succeeded", "Failed")
            return not has_ended and get_string(controller, "kind") not in _POD_REPLACING_KINDS
        case "jobs.batch":
            return not any(
                get_string(each, "type") in ("Complete", "Failed")
                and get_string(each, "status") == "True"
                for each in get_list(old, "status", "conditions")
            )
        case "replicasets.apps":
            return not get_mapping(old, "spec").get("replicas")
        case kind:
            return kind == "controllerrevisions.apps"


def get_controller_reference(document: JsonObject | None) -> JsonObject:
    """The ownerReference of the object's controller; empty if it has none."""
    owners = get_list(document, "metadata", "ownerReferences")
    return next((each for each in owners if each.get("controller")), {})


def _list_resources_with_zero_quota(quota: JsonObject) -> set[str]:
    return {name for name, amount in get_string_map(quota, "hard").items() if amount == "0"}


def _is_helm_release_record_or_hook(document: JsonObject) -> bool:
    """Deleting these is ordinary work: each Helm upgrade deletes old release records and hooks."""
    return get_string(
        document, "metadata", "labels", "owner"
    ) == "helm" or HOOK_ANNOTATION in get_string_map(document, "metadata", "annotations")
