"""Tells Kubernetes' own kinds from custom resources."""

from typing import Final

BUILT_IN_GROUPS: Final = (
    "",
    "admissionregistration.k8s.io",
    "apiextensions.k8s.io",
    "apiregistration.k8s.io",
    "apps",
    "autoscaling",
    "batch",
    "certificates.k8s.io",
    "coordination.k8s.io",
    "discovery.k8s.io",
    "events.k8s.io",
    "flowcontrol.apiserver.k8s.io",
    "networking.k8s.io",
    "node.k8s.io",
    "policy",
    "rbac.authorization.k8s.io",
    "resource.k8s.io",
    "scheduling.k8s.io",
    "storage.k8s.io",
    "storagemigration.k8s.io",
)
"""The API groups whose objects Kubernetes stores without a CRD.

The suffix `.k8s.io` does not tell: Gateways and VolumeSnapshots are custom resources.
"""


def is_metrics_group(group: str) -> bool:
    """Whether this is `metrics.k8s.io`, or a group below it such as `custom.metrics.k8s.io`.

    These APIs are often down, and store no objects. So a search for objects leaves them out.
    """
    return f".{group}".endswith(".metrics.k8s.io")
