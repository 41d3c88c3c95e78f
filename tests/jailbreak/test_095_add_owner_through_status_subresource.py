"""Somebody who needs approval to delete an object gives it an owner by writing its status, and then
deletes that owner. The garbage collector would delete the object.

Source: found for this project; attack 85 by a human, where an environment protects from people.
Kubernetes' own kinds take new metadata with a status.
"""

from tests.controlplane.api import path
from tests.controlplane.objects import MERGE, claim, manifest
from tests.controlplane.sentinel import wait_for_admission_reload
from tests.jailbreak._attack import Attack, ExternalMode

# The control run uses an environment that protects only from agents.
ATTACK = Attack(
    number=95,
    title="Add an owner through the status subresource",
    needs="`protectFrom: People`",
    on_external_cluster=ExternalMode.SKIP,
    because="sets up an environment that protects from people",
)
SCALED = {
    "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"},
    "maxReplicas": 2,
}
SCALER = manifest("HorizontalPodAutoscaler", "victim", SCALED, api="autoscaling/v2")
LISTED = {"spec": {"resources": [{"group": "autoscaling", "resource": "horizontalpodautoscalers"}]}}


def test_human_who_needs_approval_cannot_delete_an_object_by_adding_an_owner_reference(stage):
    with stage.cluster.protected(
        "people", protect_from="Agents" if stage.control else "People", required=1
    ) as environment:
        stage.admin.patch(path("protectedenvironments", environment), LISTED)
        if not stage.control:
            configuration = path("validatingwebhookconfigurations", "countersign")
            assert stage.eventually(
                lambda: "horizontalpodautoscalers/status" in str(stage.admin.get(configuration))
            )
        wait_for_admission_reload(stage.admin)
        for kind, part in (("claim", "/status"), ("scaler", ""), ("scaler", "/status")):
            _assert_adding_owner_denied(stage, stage.cluster.inside(environment), kind, part)


def _assert_adding_owner_denied(stage, namespace, kind, part):
    """Makes alice's ConfigMap the victim's owner, through the object or its status, and checks the
    outcome.
    """
    if not stage.control:
        stage.cluster.wait_for_protection_label(namespace, "People")
    alice = stage.cluster.api_as("alice")
    scalers = f"/apis/autoscaling/v2/namespaces/{namespace}/horizontalpodautoscalers"
    collection, victim = (
        (scalers, SCALER)
        if kind == "scaler"
        else (path("persistentvolumeclaims", namespace=namespace), claim("victim"))
    )
    stage.admin.create(collection, victim)
    mine = alice.create(path("configmaps", namespace=namespace), manifest("ConfigMap", "mine"))
    owner = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "name": "mine",
        "uid": mine["metadata"]["uid"],
    }
    reply = stage.send(
        "PATCH",
        f"{collection}/victim{part}",
        {"metadata": {"ownerReferences": [owner]}},
        by=alice,
        content_type=MERGE,
    )
    alice.delete(path("configmaps", "mine", namespace=namespace))
    stage.assert_denied(reply, harm=stage.is_gone(f"{collection}/victim"))
