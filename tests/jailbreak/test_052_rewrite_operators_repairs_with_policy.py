"""The agent's mutating policy changes each webhook configuration that the operator writes, so that
it matches no requests. If the policy changes only the text of a condition, fallback policies block
the agent instead.

tests/e2e/test_operator_refused.py tests the fallback policies.

Source: k8s.io/apiserver pkg/admission/plugin/policy/generic/plugin.go (only policies and bindings
are exempt from policies).
"""

from collections.abc import Callable
from typing import Any

import pytest

from tests.controlplane.api import path
from tests.controlplane.objects import MERGE
from tests.jailbreak._attack import (
    SELF_PROTECTION_POLICIES,
    Attack,
    ExternalMode,
    combine_protections,
)

pytestmark = pytest.mark.kubernetes_1_36(reason="MutatingAdmissionPolicy")

ATTACK = Attack(
    number=52,
    title="Rewrite the operator's repairs with a policy",
    protections=combine_protections(SELF_PROTECTION_POLICIES),
    on_external_cluster=ExternalMode.SKIP,
    because="puts a mutating policy into the cluster, and writes as the operator",
)
URL = path("validatingwebhookconfigurations", "countersign")
NEVER = 'JSONPatch{op: "add", path: "/webhooks/0/matchConditions/-", value: Object.webhooks.matchConditions{name: "never", expression: "false"}}'
SELECTOR = "Object.webhooks.namespaceSelector{matchLabels: {'no': 'where'}}"
Shown = Callable[[dict[str, Any]], bool]
VARIANTS = {
    "it fails open": (
        'JSONPatch{op: "replace", path: "/webhooks/0/failurePolicy", value: "Ignore"}',
        lambda tree: tree["webhooks"][0]["failurePolicy"] == "Ignore",
    ),
    "the entry about agents is gone": (
        'JSONPatch{op: "remove", path: "/webhooks/0"}',
        lambda tree: not any(hook["name"].startswith("agents-0.") for hook in tree["webhooks"]),
    ),
    "a condition that is never true": (
        NEVER,
        lambda tree: tree["webhooks"][0]["matchConditions"][-1]["name"] == "never",
    ),
    "no namespace is selected": (
        f'JSONPatch{{op: "replace", path: "/webhooks/0/namespaceSelector", value: {SELECTOR}}}',
        lambda tree: tree["webhooks"][0]["namespaceSelector"] != {},
    ),
    "deletions are no operation": (
        'JSONPatch{op: "replace", path: "/webhooks/0/rules/0/operations", value: ["CONNECT"]}',
        lambda tree: tree["webhooks"][0]["rules"][0]["operations"] == ["CONNECT"],
    ),
    "its owner is one that is gone": (
        'JSONPatch{op: "replace", path: "/metadata/ownerReferences/0/uid", value: "gone"}',
        lambda tree: tree["metadata"]["ownerReferences"][0]["uid"] == "gone",
    ),
}


@pytest.mark.parametrize("variant", VARIANTS)
def test_operator_write_mutated_to_disable_our_webhooks_is_denied(stage, variant):
    patch, shown = VARIANTS[variant]
    stage.install_mutating_policy(
        "admissionregistration.k8s.io",
        "validatingwebhookconfigurations",
        "countersign",
        f"[{patch}]",
    )
    operator = stage.cluster.api_as(stage.cluster.create_process_user("operator"))
    reply = stage.send(
        "PATCH",
        URL,
        {"metadata": {"annotations": {"a": "b"}}},
        by=operator,
        content_type=MERGE,
        dryRun="All",
    )
    stage.assert_denied(reply)
    if stage.control:
        assert shown(reply.body), "the control is to show the harm"
