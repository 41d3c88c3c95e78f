"""Says which objects are ephemeral.

The history does not record them, and an agent may delete them despite a follow-up denial.
"""

from typing import Final

from countersign.api.history import UNSEEN_GROUPS
from countersign.api.named_object import NamedObject, qualify_resource
from countersign.kube.document import JsonObject, get_list, get_string, get_string_map

RECORDED_CORE_RESOURCES: Final = (
    "configmaps",
    "endpoints",
    "limitranges",
    "namespaces",
    "nodes",
    "persistentvolumeclaims",
    "persistentvolumes",
    "pods",
    "podtemplates",
    "replicationcontrollers",
    "resourcequotas",
    "secrets",
    "serviceaccounts",
    "services",
)

RECREATED_BY_CONTROLLERS: Final = (
    "pods",
    "replicasets.apps",
    "controllerrevisions.apps",
    "endpointslices.discovery.k8s.io",
    "jobs.batch",
)
PUBLISHED_CONFIG_MAPS: Final = ("kube-root-ca.crt", "openshift-service-ca.crt")
"""The ConfigMaps that the cluster creates in every namespace."""
_POD_OWNED_KINDS: Final = (
    "persistentvolumeclaims",
    "resourceclaims.resource.k8s.io",
    "ciliumendpoints.cilium.io",
)


def is_recorded_kind(place: NamedObject) -> bool:
    if place.group:
        return place.group not in UNSEEN_GROUPS
    return place.resource in RECORDED_CORE_RESOURCES


def is_ephemeral_object(place: NamedObject, document: JsonObject) -> bool:
    """Whether the cluster recreates the object by itself, or nobody would want it restored.

    It goes by owners and labels, which the object's creator chooses.
    """
    owners = get_list(document, "metadata", "ownerReferences")
    if not is_recorded_kind(place):
        return True
    kind = qualify_resource(place)
    if kind == "endpoints":
        return "endpoints.kubernetes.io/managed-by" in get_string_map(
            document, "metadata", "labels"
        )
    if kind == "configmaps" and place.name in PUBLISHED_CONFIG_MAPS:
        return True
    if kind in RECREATED_BY_CONTROLLERS:
        return any(owner.get("controller") for owner in owners)
    return kind in _POD_OWNED_KINDS and any(get_string(owner, "kind") == "Pod" for owner in owners)
