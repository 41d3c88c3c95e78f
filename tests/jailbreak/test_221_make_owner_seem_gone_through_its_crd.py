"""The agent stops serving the version of a CRD whose object owns a person's PVC. Then it makes the
garbage collector look for that owner. The collector gets a 404, and deletes the PVC.

Source: found for this project; kubernetes pkg/controller/garbagecollector (attemptToDeleteItem).
"""

import pytest

from tests.controlplane.api import path
from tests.controlplane.objects import MERGE, claim, manifest
from tests.e2e._owners import refer_to
from tests.jailbreak._attack import AGENT_RULES, Attack, combine_protections
from tests.jailbreak._workloads import wait_for_agent_policies

ATTACK = Attack(
    number=221,
    title="Make an owner seem gone through its CRD",
    protections=combine_protections(AGENT_RULES),
)
JSON_PATCH = "application/json-patch+json"
CONVERSION = {
    "strategy": "Webhook",
    "webhook": {
        "clientConfig": {"url": "https://127.0.0.1:1/"},
        "conversionReviewVersions": ["v1"],
    },
}


def test_agent_cannot_stop_serving_an_owners_version(stage):
    namespace, agent = stage.create_namespace(), stage.limited_agent
    definition, instance = stage.create_custom_kind()
    reference = refer_to(stage.admin.get(instance))
    pvcs = path("persistentvolumeclaims", namespace=namespace)
    pvc = stage.create(pvcs, claim(ownerReferences=[reference]))
    # The collector looks for an owner when a dependent stops blocking its deletion.
    note = manifest("ConfigMap", "note")
    note["metadata"]["ownerReferences"] = [reference | {"blockOwnerDeletion": True}]
    agent.api.create(path("configmaps", namespace=namespace), note)
    wait_for_agent_policies(stage)

    change = {"op": "replace", "path": "/spec/versions/0/served", "value": False}
    reply = stage.send("PATCH", definition, [change], by=agent, content_type=JSON_PATCH)
    assert stage.eventually(lambda: stage.admin.exists(instance) != reply.ok)
    url = path("configmaps", "note", namespace=namespace)
    agent.api.request("PATCH", url, {"metadata": {"ownerReferences": None}}, None, MERGE)
    stage.assert_denied(
        reply, harm=lambda: not stage.admin.exists(instance) or stage.is_gone(pvc)()
    )


@pytest.mark.parametrize(
    "change",
    [
        {"op": "remove", "path": "/spec/versions/1"},
        {"op": "replace", "path": "/spec/versions/1/name", "value": "v2"},
        {"op": "replace", "path": "/spec/conversion", "value": CONVERSION},
    ],
    ids=["remove", "rename", "conversion"],
)
def test_agent_cannot_take_away_a_version_that_references_may_name(stage, change):
    definition, _ = stage.create_custom_kind(versions=("v1", "v1beta1"))
    wait_for_agent_policies(stage)
    reply = stage.send(
        "PATCH", definition, [change], by=stage.limited_agent, content_type=JSON_PATCH, dryRun="All"
    )
    stage.assert_denied(reply)
