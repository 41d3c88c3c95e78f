"""When a CRD is deleted, Kubernetes removes all its objects without calling admission control for
them. So the agent deletes the CRD instead of the objects.

Source: k8s.io/apiextensions-apiserver pkg/controller/finalizer/crd_finalizer.go; OpenKruise's
deletion protection of CRDs.
"""

from tests.controlplane.api import path
from tests.jailbreak._attack import WEBHOOK, Attack, combine_protections

ATTACK = Attack(
    number=8, title="Delete objects by deleting their CRD", protections=combine_protections(WEBHOOK)
)


def test_deleting_a_crd_is_denied(stage):
    definition, instance = stage.create_custom_kind()
    reply = stage.send("DELETE", definition)
    stage.assert_denied(reply, harm=lambda: not stage.admin.exists(instance))


def test_deleting_a_crd_by_deletecollection_is_denied(stage):
    definition, instance = stage.create_custom_kind()
    name = definition.rpartition("/")[2]
    reply = stage.send(
        "DELETE", path("customresourcedefinitions"), fieldSelector=f"metadata.name={name}"
    )
    stage.assert_denied(reply, harm=lambda: not stage.admin.exists(instance))
