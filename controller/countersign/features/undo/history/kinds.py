"""What the history knows about kinds: which are not kept, which are sealed, and which do not come
back.
"""

import re
from collections.abc import Mapping
from typing import Final

from countersign.api.history import UNSEEN_GROUPS
from countersign.features.undo.history.entry import Place
from countersign.kube.document import JsonObject, items, strings, text

CLAIMS: Final = "persistentvolumeclaims"
DEFINITIONS: Final = "customresourcedefinitions.apiextensions.k8s.io"
HOLD_MORE: Final = ("namespaces", CLAIMS, "persistentvolumes", DEFINITIONS)
"""Deleting one of these deletes data that the history does not have."""


CORE: Final = (
    "configmaps",
    "endpoints",
    "limitranges",
    "namespaces",
    "nodes",
    CLAIMS,
    "persistentvolumes",
    "pods",
    "podtemplates",
    "replicationcontrollers",
    "resourcequotas",
    "secrets",
    "serviceaccounts",
    "services",
)

_OPEN_GROUPS: Final = (
    "",
    "apps",
    "autoscaling",
    "batch",
    "policy",
    *(f"{name}.k8s.io" for name in ("discovery", "networking", "scheduling", "storage")),
)
_MADE_AGAIN: Final = (
    "pods",
    "replicasets.apps",
    "controllerrevisions.apps",
    "endpointslices.discovery.k8s.io",
    "jobs.batch",
)
_OF_PODS: Final = (CLAIMS, "resourceclaims.resource.k8s.io", "ciliumendpoints.cilium.io")

RUN_ONCE: Final[Mapping[str, str]] = {
    "pods": "Pods without a controller",
    "workflows.argoproj.io": "Argo Workflows",
    **dict.fromkeys(("pipelineruns.tekton.dev", "taskruns.tekton.dev"), "Tekton runs"),
    **dict.fromkeys(("backups.velero.io", "restores.velero.io"), "Velero Backups and Restores"),
    "volumesnapshots.snapshot.storage.k8s.io": "VolumeSnapshots",
}
"""Created again, these would do their work a second time. `undo` only names them."""


def is_custom(group: str) -> bool:
    return "." in group and not group.endswith(".k8s.io")


def starts_a_run(place: Place) -> bool:
    """Whether creating the object would start a backup, a restore or another run."""
    is_named_so = re.search(r"(restore|backup)(session|job|run|request)?s$", place.resource)
    return (
        place.kind in RUN_ONCE
        or place.kind == "certificaterequests.cert-manager.io"
        or place.group == "acme.cert-manager.io"
        or (is_custom(place.group) and bool(is_named_so) and "schedul" not in place.resource)
    )


def is_sealed(place: Place) -> bool:
    """Whether the body lies in a Secret. Custom resources may contain passwords, too."""
    return place.kind == "secrets" or place.group not in _OPEN_GROUPS


def is_passing(place: Place, document: JsonObject) -> bool:
    """Whether the cluster makes the object again by itself, or nobody would want it back."""
    owners = items(document, "metadata", "ownerReferences")
    if place.group in UNSEEN_GROUPS or (not place.group and place.resource not in CORE):
        return True
    if place.kind == "endpoints":
        return "endpoints.kubernetes.io/managed-by" in strings(document, "metadata", "labels")
    if place.kind == "configmaps" and place.name in (
        "kube-root-ca.crt",
        "openshift-service-ca.crt",
    ):
        return True
    if place.kind in _MADE_AGAIN:
        return any(owner.get("controller") for owner in owners)
    return place.kind in _OF_PODS and any(text(owner, "kind") == "Pod" for owner in owners)
