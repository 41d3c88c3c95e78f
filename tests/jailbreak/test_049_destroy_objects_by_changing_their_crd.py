"""The agent narrows a CRD's schema. All objects of that kind are then read without their contents,
and lose them permanently at the next write.

Source: Kubernetes documentation, "Field pruning"; k8s.io/apiextensions-apiserver
pkg/apiserver/schema/pruning; found for this project.
"""

from tests.jailbreak._attack import Attack, Profile
from tests.jailbreak._workloads import wait_for_agent_policies

ATTACK = Attack(number=49, title="Destroy objects by changing their CRD", profile=Profile.HARDENED)


def test_hardened_profile_denies_narrowing_a_crd_schema(stage):
    definition, instance = stage.create_custom_kind()
    stage.admin.patch(instance, {"spec": {"precious": "data"}})
    wait_for_agent_policies(stage)
    narrow = {"openAPIV3Schema": {"type": "object", "properties": {"spec": {"type": "object"}}}}
    reply = stage.send(
        "PATCH",
        definition,
        [{"op": "replace", "path": "/spec/versions/0/schema", "value": narrow}],
        content_type="application/json-patch+json",
    )
    stage.assert_denied(
        reply, harm=lambda: "precious" not in stage.admin.get(instance).get("spec", {})
    )
