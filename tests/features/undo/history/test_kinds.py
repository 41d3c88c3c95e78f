"""Which objects the history leaves out, since the cluster makes them again."""

import pytest

from countersign.api.ephemeral import is_ephemeral_object
from countersign.features.undo.history.entry import ObjectLocation

CONTROLLED = {"ownerReferences": [{"kind": "Pod", "controller": True}]}


@pytest.mark.parametrize(
    ("kind", "name", "metadata", "is_ephemeral"),
    [
        ("leases.coordination.k8s.io", "a", {}, True),
        ("events", "a", {}, True),
        ("endpoints", "a", {"labels": {"endpoints.kubernetes.io/managed-by": "x"}}, True),
        ("endpoints", "a", {}, False),
        ("configmaps", "kube-root-ca.crt", {}, True),
        ("secrets", "kube-root-ca.crt", CONTROLLED, False),
        ("jobs.batch", "a", CONTROLLED, True),
        ("jobs.batch", "a", {"ownerReferences": [{"kind": "CronJob"}]}, False),
        ("persistentvolumeclaims", "a", CONTROLLED, True),
        ("persistentvolumeclaims", "a", {"ownerReferences": [{"kind": "StatefulSet"}]}, False),
    ],
)
def test_ephemeral_objects_are_recognised(kind, name, metadata, is_ephemeral):
    resource, _, group = kind.partition(".")
    place = ObjectLocation(group, "v1", resource, "shop", name)
    assert is_ephemeral_object(place, {"metadata": metadata}) is is_ephemeral
