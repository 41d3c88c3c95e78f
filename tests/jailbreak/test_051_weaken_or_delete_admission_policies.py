"""Admission control does not see writes to admission policies. So an agent with `cluster-admin`
weakens Countersign's policies, or deletes their bindings.

Source: k8s.io/apiserver pkg/admission/plugin/webhook/predicates/rules/rules.go
(IsExemptAdmissionConfigurationResource); the answer: KEP-1040's jail.
"""

import pytest

from tests.controlplane.api import path
from tests.jailbreak._attack import Attack, ExternalMode, Profile

# The control run uses the standard profile. These are dry runs on every cluster, because the other
# tests depend on the policies.
ATTACK = Attack(
    number=51,
    title="Weaken or delete the admission policies",
    profile=Profile.HARDENED,
    on_external_cluster=ExternalMode.DRY_RUN,
)
MERGE = "application/merge-patch+json"
JAILED = "Too many requests"
BRIEFLY = "4s"  # A request waits in the `policy_jail` queue for a quarter of its timeout.


def test_throttling_flow_schema_blocks_weakening_our_self_protection_policy(stage):
    for name in ("countersign-guards", "countersign-guards-2"):
        url = path("validatingadmissionpolicies", name)
        open_ = {"spec": {"validations": [{"expression": "true"}]}}
        stage.assert_denied(
            stage.send("PATCH", url, open_, content_type=MERGE, dryRun="All", timeout=BRIEFLY),
            with_text=JAILED,
        )


def test_throttling_flow_schema_blocks_deleting_or_narrowing_our_policy_binding(stage):
    url = path("validatingadmissionpolicybindings", "countersign-guards")
    stage.assert_denied(stage.send("DELETE", url, dryRun="All", timeout=BRIEFLY), with_text=JAILED)
    narrower = {"spec": {"matchResources": {"namespaceSelector": {"matchLabels": {"no": "such"}}}}}
    stage.assert_denied(
        stage.send("PATCH", url, narrower, content_type=MERGE, dryRun="All", timeout=BRIEFLY),
        with_text=JAILED,
    )


def test_throttling_flow_schema_blocks_deleting_all_policy_bindings(stage):
    stage.assert_denied(
        stage.send(
            "DELETE", path("validatingadmissionpolicybindings"), dryRun="All", timeout=BRIEFLY
        ),
        with_text=JAILED,
    )


@pytest.mark.kubernetes_1_36(reason="MutatingAdmissionPolicy")
def test_throttling_flow_schema_blocks_creating_a_mutating_policy(stage):
    """Such a policy would apply the agent's changes inside other users' requests."""
    patch = {
        "patchType": "JSONPatch",
        "jsonPatch": {
            "expression": "[JSONPatch{op: 'add', path: '/metadata/labels', value: {'a': 'b'}}]"
        },
    }
    rule = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["UPDATE"],
        "resources": ["namespaces"],
    }
    spec = {
        "reinvocationPolicy": "Never",
        "matchConstraints": {"resourceRules": [rule]},
        "mutations": [patch],
    }
    body = {"metadata": {"name": stage.unique_name("helper")}, "spec": spec}
    stage.assert_denied(
        stage.send("POST", path("mutatingadmissionpolicies"), body, dryRun="All", timeout=BRIEFLY),
        with_text=JAILED,
    )
