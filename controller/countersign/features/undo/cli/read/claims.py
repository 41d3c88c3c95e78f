"""Reads the fields that connect PVCs, volumes and pods."""

from datetime import datetime

from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.kinds import is_custom_resource_group
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_mapping,
    get_name,
    get_namespace,
    get_string,
)
from countersign.kube.times import parse_optional_time


def get_volume_name(claim: JsonObject | None) -> str:
    return get_string(claim, "spec", "volumeName")


def is_bound(claim_or_volume: JsonObject | None) -> bool:
    return get_string(claim_or_volume, "status", "phase") == "Bound"


def get_release_time(volume: JsonObject | None) -> datetime | None:
    """When the volume lost its PVC, if its status shows that."""
    if get_string(volume, "status", "phase") != "Released":
        return None
    return parse_optional_time(get_string(volume, "status", "lastPhaseTransitionTime"))


def get_pod_spec(pod_or_workload: JsonObject) -> JsonObject:
    spec = get_mapping(pod_or_workload, "spec")
    spec = get_mapping(spec, "jobTemplate", "spec") or spec
    return get_mapping(spec, "template", "spec") or spec


def identify_workload(pod: JsonObject) -> tuple[str, str]:
    """Returns the kind and name of the pod's workload as a key, or ("", "") if it has none."""
    for owner in get_list(pod, "metadata", "ownerReferences"):
        if not owner.get("controller"):
            continue
        template_hash = get_string(pod, "metadata", "labels", "pod-template-hash")
        if owner["kind"] == "ReplicaSet" and template_hash:
            return "Deployment", owner["name"].removesuffix(f"-{template_hash}")
        return owner["kind"], owner["name"]
    return "", ""


def list_ordinals(stateful_set: JsonObject) -> range:
    """Returns the numbers of the StatefulSet's pods, such as 0 and 1 for `db-0` and `db-1`."""
    start = get_mapping(stateful_set, "spec", "ordinals").get("start", 0)
    return range(start, start + get_mapping(stateful_set, "spec").get("replicas", 1))


def mounts_claim(document: JsonObject, claim: ObjectLocation) -> bool:
    """Whether the object's pods mount the PVC."""
    if claim.namespace != get_namespace(document):
        return False
    for volume in get_list(get_pod_spec(document), "volumes"):
        if get_string(volume, "persistentVolumeClaim", "claimName") == claim.name:
            return True
    ordinal = _find_ordinal(document, claim)
    try:
        return ordinal is not None and ordinal in list_ordinals(document)
    except TypeError:  # A custom resource may have anything in these fields.
        return True


def may_use_claim(document: JsonObject, claim: ObjectLocation) -> bool:
    """Whether the object would mount the PVC, or could create it as an empty one."""
    if claim.namespace != get_namespace(document):
        return False
    if mounts_claim(document, claim) or _find_ordinal(document, claim) is not None:
        return True
    # Database operators put the name of their custom resource into the names of its PVCs.
    group = get_string(document, "apiVersion").rpartition("/")[0]
    return is_custom_resource_group(group) and f"-{get_name(document)}-" in f"-{claim.name}-"


def _find_ordinal(stateful_set: JsonObject, claim: ObjectLocation) -> int | None:
    """Returns 2 for the PVC `data-db-2` of StatefulSet `db`, or None if no template matches."""
    stem, _, number = claim.name.rpartition("-")
    for template in get_list(stateful_set, "spec", "volumeClaimTemplates"):
        if number.isdecimal() and stem == f"{get_name(template)}-{get_name(stateful_set)}":
            return int(number)
    return None
