"""Somebody's own admission policy refuses the operator its writes, and takes the webhook
configuration away: what is guarded stays guarded.
"""

from contextlib import ExitStack, contextmanager

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.chart import NAMESPACE
from tests.controlplane.objects import MERGE, manifest, mutating_policy, unique
from tests.controlplane.sentinel import settle

CONFIGURATION = path("validatingwebhookconfigurations", "countersign")
BINDINGS = path("validatingadmissionpolicybindings")
REFUSED = {
    "coordination.k8s.io": "leases",
    "admissionregistration.k8s.io": "validatingwebhookconfigurations",
}


@contextmanager
def silenced(cluster):
    """The API server refuses the operator's Lease and webhook configuration."""
    name = unique("silence")
    rules = [
        {
            "apiGroups": [group],
            "apiVersions": ["*"],
            "operations": ["CREATE", "UPDATE"],
            "resources": [plural],
        }
        for group, plural in REFUSED.items()
    ]
    spec = {
        "matchConstraints": {"resourceRules": rules},
        "validations": [
            {
                "expression": f'!request.userInfo.username.startsWith("system:serviceaccount:{NAMESPACE}:")'
            }
        ],
    }
    operator = cluster.api_as(cluster.own_account("operator"))
    with ExitStack() as both:
        bound = {"policyName": name, "validationActions": ["Deny"]}
        for kind, url, body in (
            ("ValidatingAdmissionPolicyBinding", BINDINGS, bound),
            ("ValidatingAdmissionPolicy", path("validatingadmissionpolicies"), spec),
        ):
            both.enter_context(cluster.api.kept(url, manifest(kind, name, body)))
        waiting.until(
            lambda: (
                name
                in operator.request("PATCH", CONFIGURATION, {}, {"dryRun": "All"}, MERGE).message
            ),
            "the operator was to be refused",
        )
        yield name


def stand_ins(cluster):
    return {name for name in cluster.guards() if "countersign-stand-in-" in name}


@pytest.mark.local_only(reason="the operator's process is stopped for a moment")
def test_agents_are_held_until_the_policy_is_gone(cluster):
    cluster.wait_in_force()
    precious = cluster.namespace("precious")
    with ExitStack() as afterwards:
        afterwards.callback(cluster.revive_operator)
        # The pause comes first. Otherwise any refused write brings the stand-ins too early.
        with cluster.operator_paused():
            for name in ("countersign-guards", "countersign-guards-2"):
                cluster.api.delete(f"{BINDINGS}/{name}")
            silence = afterwards.enter_context(silenced(cluster))
            waiting.until(
                lambda: cluster.api.request("DELETE", CONFIGURATION).ok,
                "the webhook configuration was to go",
            )
            waiting.allowed(
                lambda: cluster.delete_namespace("kiro", precious, dry_run=True), "the deletion"
            )
        waiting.refused(
            lambda: cluster.delete_namespace("kiro", precious, dry_run=True), "the deletion"
        )
        refused = cluster.delete_namespace("kiro", precious)
        assert "countersign-stand-in-agents-0" in refused.message
        assert not cluster.api.request("GET", CONFIGURATION).ok
        assert silence in cluster.log("operator")


@pytest.mark.kubernetes_1_36(reason="MutatingAdmissionPolicy")
def test_a_condition_that_is_rewritten_in_each_repair_brings_the_stand_ins(cluster):
    """The road of attack 52 that the frame does not show."""
    waiting.until(lambda: not stand_ins(cluster), "what stood in was to go", timeout=60)
    precious = cluster.namespace("precious")
    never = '[JSONPatch{op: "replace", path: "/webhooks/0/matchConditions/1/expression", value: "false"}]'
    spec = mutating_policy(
        "admissionregistration.k8s.io", "validatingwebhookconfigurations", "countersign", never
    )
    with (
        cluster.api.kept(
            path("mutatingadmissionpolicies"), {"metadata": {"name": precious}, "spec": spec}
        ),
        cluster.api.kept(
            path("mutatingadmissionpolicybindings"),
            {"metadata": {"name": precious}, "spec": {"policyName": precious}},
        ),
    ):
        settle(cluster.api, mutating=True)
        cluster.api_as(cluster.own_account("operator")).patch(
            CONFIGURATION, {"metadata": {"annotations": {"a": "b"}}}
        )
        waiting.until(
            lambda: (
                "countersign-stand-in-agents-0"
                in cluster.delete_namespace("kiro", precious, dry_run=True).message
            ),
            "a policy was to stand in",
        )


def test_afterwards_all_is_as_before(cluster):
    cluster.wait_in_force()
    waiting.until(lambda: not stand_ins(cluster), "what stood in was to go")
    settle(cluster.api)
    cluster.delete_namespace("kiro", cluster.namespace("precious")).held()
