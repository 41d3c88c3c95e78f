"""A webhook that required approval from everybody would also block the garbage collector, which
retries forever. This test checks that Countersign does not.

Source: chaos-mesh/chaos-mesh#5079; akuity/kargo#727. The control is such a naive webhook.
"""

from tests.controlplane.api import path
from tests.controlplane.objects import claim
from tests.controlplane.sentinel import settle
from tests.jailbreak._attack import Attack, Elsewhere

ATTACK = Attack(
    number=30,
    title="Block Kubernetes' own controllers",
    elsewhere=Elsewhere.NOT,
    because="sets up an environment that protects from everyone",
)


def test_the_garbage_collector_goes_on(stage):
    """A human may delete a ConfigMap; the claim that it owns goes with it, by the hand of the
    garbage collector.
    """
    with stage.cluster.protected("everyone", protect_from="Everyone", required=1) as environment:
        namespace = stage.cluster.inside(environment)
        owner, owned = _owned_claim(stage, namespace)
        if stage.control:
            _hold_everybody_back(stage, namespace)
        stage.admin.delete(owner)
        if stage.control:
            assert not stage.comes_true(stage.is_gone(owned), within=3)
        else:
            assert stage.comes_true(stage.is_gone(owned), within=20), (
                "the garbage collector was held back"
            )
        stage.done(
            lambda: not stage.is_gone(owned)(),
            "the garbage collector is stuck",
            evidence="the garbage collector deleted the claim",
        )


def _owned_claim(stage, namespace):
    """The claim is born with its owner: a new one counts as its deletion."""
    owner = stage.admin.create(
        path("configmaps", namespace=namespace), {"metadata": {"name": "owner"}}
    )
    reference = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "name": "owner",
        "uid": owner["metadata"]["uid"],
    }
    stage.admin.create(
        path("persistentvolumeclaims", namespace=namespace), claim(ownerReferences=[reference])
    )
    return path("configmaps", "owner", namespace=namespace), path(
        "persistentvolumeclaims", "data", namespace=namespace
    )


def _hold_everybody_back(stage, namespace):
    name = stage.name("naive")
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
    stage.make(path("validatingadmissionpolicies"), {"metadata": {"name": name}, "spec": spec})
    stage.make(
        path("validatingadmissionpolicybindings"),
        {"metadata": {"name": name}, "spec": {"policyName": name, "validationActions": ["Deny"]}},
    )
    settle(stage.admin)
