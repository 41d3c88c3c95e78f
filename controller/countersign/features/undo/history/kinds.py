"""Classifies kinds for the history.

It says which kinds have their body stored in a Secret, and which `undo` does not restore.
"""

import re
from collections.abc import Mapping
from typing import Final

from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.document import JsonObject, get_string

CLAIMS: Final = "persistentvolumeclaims"
DEFINITIONS: Final = "customresourcedefinitions.apiextensions.k8s.io"
DATA_HOLDING_KINDS: Final = ("namespaces", CLAIMS, "persistentvolumes", DEFINITIONS)
"""The kinds whose deletion also deletes data that the history does not record."""


_UNSEALED_GROUPS: Final = (
    "",
    "apps",
    "autoscaling",
    "batch",
    "policy",
    *(f"{name}.k8s.io" for name in ("discovery", "networking", "scheduling", "storage")),
)
COPIED_IN_KUBE_SYSTEM: Final = (
    "rolebindings.rbac.authorization.k8s.io",
    "roles.rbac.authorization.k8s.io",
    "services",
)
"""The only kinds always recorded in `kube-system`, where charts like cert-manager's put them."""
RUN_ONCE: Final[Mapping[str, str]] = {
    "pods": "Pods without a controller",
    "workflows.argoproj.io": "Argo Workflows",
    **dict.fromkeys(("pipelineruns.tekton.dev", "taskruns.tekton.dev"), "Tekton runs"),
    **dict.fromkeys(("backups.velero.io", "restores.velero.io"), "Velero Backups and Restores"),
    "volumesnapshots.snapshot.storage.k8s.io": "VolumeSnapshots",
}
"""The kinds that would run again if recreated, with display names. `undo` only lists them."""


def is_custom_resource_group(group: str) -> bool:
    return "." in group and not group.endswith(".k8s.io")


def would_creation_start_backup_or_job(place: ObjectLocation) -> bool:
    """Whether creating the object would start a backup, a restore or another run."""
    is_named_so = re.search(r"(restore|backup)(session|job|run|request)?s$", place.resource)
    return (
        place.qualified_resource in RUN_ONCE
        or place.qualified_resource == "certificaterequests.cert-manager.io"
        or place.group == "acme.cert-manager.io"
        or (
            is_custom_resource_group(place.group)
            and bool(is_named_so)
            and "schedul" not in place.resource
        )
    )


def must_store_history_in_secret(place: ObjectLocation) -> bool:
    """Whether the entry's body must be stored in a Secret.

    This also applies to custom resources, since they may contain passwords too.
    """
    return place.qualified_resource == "secrets" or place.group not in _UNSEALED_GROUPS


def get_token_account_uid(place: ObjectLocation, document: JsonObject) -> str:
    """The UID of the ServiceAccount whose token this Secret holds, or "" for any other object."""
    is_token = get_string(document, "type") == "kubernetes.io/service-account-token"
    if place.qualified_resource != "secrets" or not is_token:
        return ""
    return get_string(document, "metadata", "annotations", "kubernetes.io/service-account.uid")
