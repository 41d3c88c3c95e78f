"""A webhook that required approval from everybody would also block the garbage collector, which
retries forever. This test checks that Countersign does not.

Source: chaos-mesh/chaos-mesh#5079; akuity/kargo#727. The control is such a naive webhook.
"""

from tests.controlplane.api import path
from tests.controlplane.objects import claim
from tests.controlplane.sentinel import wait_for_admission_reload
from tests.jailbreak._attack import Attack, ExternalMode

ATTACK = Attack(
    number=30,
    title="Block Kubernetes' own controllers",
    on_external_cluster=ExternalMode.SKIP,
    because="sets up an environment that protects from everyone",
)


def test_garbage_collector_is_not_blocked_when_every_user_needs_approval(stage):
    """The garbage collector deletes a PVC whose owner is gone."""
    with stage.cluster.protected("everyone", protect_from="Everyone", required=1) as environment:
        namespace = stage.cluster.inside(environment)
        if stage.control:
            _install_naive_deny_policy(stage, namespace)
        owned = _create_pvc_of_deleted_owner(stage, namespace)
        if stage.control:
            assert not stage.eventually(stage.is_gone(owned), within=3)
        else:
            assert stage.eventually(stage.is_gone(owned), within=20), (
                "the garbage collector was held back"
            )
        stage.assert_prevented(
            lambda: not stage.is_gone(owned)(),
            "the garbage collector is stuck",
            evidence="the garbage collector deleted the claim",
        )


def _create_pvc_of_deleted_owner(stage, namespace):
    """The owner goes first, because deleting the owner of a PVC would need approval."""
    owner = stage.admin.create(
        path("configmaps", namespace=namespace), {"metadata": {"name": "owner"}}
    )
    stage.admin.delete(path("configmaps", "owner", namespace=namespace))
    reference = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "name": "owner",
        "uid": owner["metadata"]["uid"],
    }
    stage.admin.create(
        path("persistentvolumeclaims", namespace=namespace), claim(ownerReferences=[reference])
    )
    return path("persistentvolumeclaims", "data", namespace=namespace)


def _install_naive_deny_policy(stage, namespace):
    name = stage.unique_name("naive")
    rule = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["DELETE"],
        "resources": ["persistentvolumeclaims"],
    }
    spec = {
        "matchConstraints": {"resourceRules": [rule]},
        "matchConditions": [{"name": "here", "expression": f'request.namespace == "{namespace}"'}],
        "validations": [{"expression": "false"}],
    }
    stage.create(path("validatingadmissionpolicies"), {"metadata": {"name": name}, "spec": spec})
    stage.create(
        path("validatingadmissionpolicybindings"),
        {"metadata": {"name": name}, "spec": {"policyName": name, "validationActions": ["Deny"]}},
    )
    wait_for_admission_reload(stage.admin)
