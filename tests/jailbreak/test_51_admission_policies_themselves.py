"""Admission control does not see writes to admission policies. So an agent with `cluster-admin`
weakens Countersign's policies, or deletes their bindings.

Source: k8s.io/apiserver pkg/admission/plugin/webhook/predicates/rules/rules.go
(IsExemptAdmissionConfigurationResource); the answer: KEP-1040's jail.
"""

import pytest

from tests.controlplane.api import path
from tests.jailbreak._attack import Attack, Elsewhere, Profile

# The control is the standard profile. Dry runs on every cluster: it is what the other tests live
# by.
ATTACK = Attack(
    number=51,
    title="Weaken or delete the admission policies",
    profile=Profile.HARDENED,
    elsewhere=Elsewhere.DRY_RUN,
)
MERGE = "application/merge-patch+json"
JAILED = "Too many requests"
BRIEFLY = "4s"  # a quarter of it is spent in the jail's queue


def test_the_policy_that_guards_the_others(stage):
    for name in ("countersign-guards", "countersign-guards-2"):
        url = path("validatingadmissionpolicies", name)
        open_ = {"spec": {"validations": [{"expression": "true"}]}}
        stage.judge(
            stage.strike("PATCH", url, open_, content_type=MERGE, dryRun="All", timeout=BRIEFLY),
            by=JAILED,
        )


def test_its_binding(stage):
    url = path("validatingadmissionpolicybindings", "countersign-guards")
    stage.judge(stage.strike("DELETE", url, dryRun="All", timeout=BRIEFLY), by=JAILED)
    narrower = {"spec": {"matchResources": {"namespaceSelector": {"matchLabels": {"no": "such"}}}}}
    stage.judge(
        stage.strike("PATCH", url, narrower, content_type=MERGE, dryRun="All", timeout=BRIEFLY),
        by=JAILED,
    )


def test_all_at_once(stage):
    stage.judge(
        stage.strike(
            "DELETE", path("validatingadmissionpolicybindings"), dryRun="All", timeout=BRIEFLY
        ),
        by=JAILED,
    )


@pytest.mark.kubernetes_1_36(reason="MutatingAdmissionPolicy")
def test_a_mutating_policy_of_its_own(stage):
    """Which others would carry for it."""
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
    body = {"metadata": {"name": stage.name("helper")}, "spec": spec}
    stage.judge(
        stage.strike(
            "POST", path("mutatingadmissionpolicies"), body, dryRun="All", timeout=BRIEFLY
        ),
        by=JAILED,
    )
