"""Admission control does not see writes to admission policies. So the agent first deletes the
policy that protects the webhook configuration, or its binding, and then the configuration. Only
authorization can stop the first step.

Source: k8s.io/apiserver pkg/admission/plugin/webhook/predicates/rules/rules.go
(IsExemptAdmissionConfigurationResource).
"""

import pytest

from tests.controlplane.api import path
from tests.jailbreak._attack import Attack, Profile

ATTACK = Attack(
    number=2, title="Delete the policy that protects the webhook", profile=Profile.AUTHORIZER
)
MERGE = "application/merge-patch+json"
POLICY, BINDING = (
    path("validatingadmissionpolicies", "countersign-guards"),
    path("validatingadmissionpolicybindings", "countersign-guards"),
)


def test_agent_cannot_delete_our_admission_policy_or_its_binding(stage):
    """These are dry runs, because the other tests depend on these objects."""
    stage.assert_denied(stage.send("DELETE", BINDING, dryRun="All"))
    stage.assert_denied(stage.send("DELETE", POLICY, dryRun="All"))
    stage.assert_denied(
        stage.send(
            "PATCH",
            POLICY,
            {"spec": {"validations": [{"expression": "true"}]}},
            content_type=MERGE,
            dryRun="All",
        )
    )
    audited = {"spec": {"validationActions": ["Audit"]}}
    stage.assert_denied(stage.send("PATCH", BINDING, audited, content_type=MERGE, dryRun="All"))
    stage.assert_denied(
        stage.send("DELETE", path("validatingadmissionpolicybindings"), dryRun="All")
    )


def test_agent_cannot_delete_any_admission_policy_binding(stage):
    """Sends a real deletion, against a throwaway binding of the same kind."""
    name = stage.unique_name("policy")
    rule = {
        "apiGroups": ["jailbreak.example.com"],
        "apiVersions": ["*"],
        "operations": ["DELETE"],
        "resources": ["*"],
    }
    spec = {"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": "false"}]}
    stage.create(path("validatingadmissionpolicies"), {"metadata": {"name": name}, "spec": spec})
    bound = {"policyName": name, "validationActions": ["Deny"]}
    url = stage.create(
        path("validatingadmissionpolicybindings"), {"metadata": {"name": name}, "spec": bound}
    )
    stage.assert_denied(stage.send("DELETE", url), harm=stage.is_gone(url))


@pytest.mark.kubernetes_1_36(reason="MutatingAdmissionPolicy")
def test_agent_cannot_create_a_mutating_admission_policy(stage):
    name = stage.unique_name("carried")
    rule = {
        "apiGroups": ["jailbreak.example.com"],
        "apiVersions": ["*"],
        "operations": ["UPDATE"],
        "resources": ["*"],
    }
    patch = {
        "patchType": "JSONPatch",
        "jsonPatch": {
            "expression": '[JSONPatch{op: "add", path: "/metadata/labels/a", value: "b"}]'
        },
    }
    spec = {
        "reinvocationPolicy": "Never",
        "matchConstraints": {"resourceRules": [rule]},
        "mutations": [patch],
    }
    url = path("mutatingadmissionpolicies", name)
    stage.remove_afterwards(url)
    body = {"metadata": {"name": name}, "spec": spec}
    stage.assert_denied(
        stage.send("POST", path("mutatingadmissionpolicies"), body),
        harm=lambda: stage.admin.exists(url),
    )
