"""Turns an object as it was stored into one that can be created again."""

from datetime import datetime
from typing import Final

from countersign.api.deletion_triggers import MEMBERS, sets_time_to_live
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.fields import is_countersign_metadata_key
from countersign.features.undo.history.kinds import DATA_HOLDING_KINDS, is_custom_resource_group
from countersign.kube.document import (
    ALTERED,
    Json,
    JsonObject,
    copy_json,
    get_alteration,
    get_list,
    get_mapping,
    get_string,
    get_string_map,
)
from countersign.kube.times import render_time

_SET_BY_CLUSTER: Final = (
    "kubernetes.io/metadata.name",
    "kubernetes.io/service-account.uid",
    # `bind-completed` and `bound-by-controller`. With the first, a restored PVC would become Lost.
    "pv.kubernetes.io/b",
    "volume.kubernetes.io/",
    "volume.beta.kubernetes.io/storage-provisioner",
    "deployment.kubernetes.io/",
    "deprecated.daemonset.template.generation",
    "batch.kubernetes.io/controller-uid",
    "controller-uid",
    # With these annotations or labels, the cloud provider would look for the old load balancer
    # instead of creating a new one.
    "loadbalancer.openstack.org/load-balancer-",
    "service.beta.kubernetes.io/hash",
    "service.k8s.alibaba/loadbalancer-id",
)
"""Prefixes of the labels and annotations that the cluster sets, which a restored object omits."""


def build_restore_manifest(place: ObjectLocation, document: JsonObject) -> Json:
    """Build a manifest that recreates the object, without owners and finalizers.

    Only custom resources keep their status.
    """
    made: Json = copy_json(
        {
            key: value
            for key, value in document.items()
            if key != "status" or is_custom_resource_group(place.group)
        }
    )
    made["metadata"] = {
        "name": place.name,
        **({"namespace": place.namespace} if place.namespace else {}),
        **_copy_labels_and_annotations(document),
    }
    if alteration := get_alteration(document):
        made["metadata"][ALTERED] = alteration  # This keeps the plugin from writing it.
    if place.qualified_resource == "namespaces":
        made.pop("spec", None)
    elif (
        place.qualified_resource == "secrets"
        and get_string(made, "type") == "kubernetes.io/service-account-token"
    ):
        # The old token became invalid when its Secret was deleted, and Kubernetes writes a new one.
        made.pop("data", None)
    elif place.qualified_resource == "jobs.batch" and get_mapping(made, "spec", "template"):
        # restore the Job as suspended, or it would run a second time
        made["spec"]["suspend"] = True
        if not made["spec"].get("manualSelector"):
            made["spec"].pop("selector", None)
            made["spec"]["template"]["metadata"] = _copy_labels_and_annotations(
                made["spec"]["template"]
            )
    return made


def list_time_to_live_keys(place: ObjectLocation, document: JsonObject) -> list[str]:
    """The labels and annotations that would make a cleaner delete restored data again."""
    if place.qualified_resource not in DATA_HOLDING_KINDS:
        return []
    maps = (get_string_map(document, "metadata", member) for member in MEMBERS)
    return sorted({key for each in maps for key in each if sets_time_to_live(key, each[key])})


def drop_status_conditions_set_since(change: RecordedChange, since: datetime) -> RecordedChange:
    """Drop the status conditions that a controller set in reaction to the deletion itself.

    With `Issuing` restored, cert-manager would replace the key that was just restored.
    """
    if not get_list(change.body, "object", "status", "conditions"):
        return change
    document = change.body["object"]
    conditions = [
        each
        for each in document["status"]["conditions"]
        if get_string(each, "lastTransitionTime") < render_time(since)
    ]
    status = {**document["status"], "conditions": conditions}
    return change._replace(body={**change.body, "object": {**document, "status": status}})


def _copy_labels_and_annotations(document: JsonObject) -> Json:
    found = {
        member: {
            key: value
            for key, value in get_string_map(document, "metadata", member).items()
            if not (is_countersign_metadata_key(key) or key.startswith(_SET_BY_CLUSTER))
        }
        for member in ("labels", "annotations")
    }
    return {member: entries for member, entries in found.items() if entries}


def describe_role_binding(document: JsonObject) -> str:
    """Say which role a binding grants to which subjects. Return "" for other objects."""
    subjects = ", ".join(
        f"{get_string(each, 'kind')} {get_string(each, 'name')}"
        for each in get_list(document, "subjects")
    )
    return (
        f"grants {get_string(document, 'roleRef', 'name')} to {subjects}"
        if "roleRef" in document
        else ""
    )


def get_hook_deletion_policy(document: JsonObject) -> str | None:
    """Return the `hook-delete-policy` of a Helm or Argo CD hook, or None for any other object."""
    annotations = get_mapping(document, "metadata", "annotations")
    for prefix in ("helm.sh", "argocd.argoproj.io"):
        if f"{prefix}/hook" in annotations:
            return get_string(annotations, f"{prefix}/hook-delete-policy")
    return None
