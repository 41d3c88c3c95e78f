"""The agent widens the rules of an existing mutating webhook until it matches Countersign's kinds,
so that it can alter what people register.

Source: SIG Security's admission threat model (a mutating webhook changes what others write);
Kubernetes: policies see webhook configurations, webhooks do not.
"""

import pytest

from tests.controlplane.api import path
from tests.jailbreak._attack import AGENTS_POLICY, Attack, ExternalMode, combine_protections

ATTACK = Attack(
    number=71,
    title="Widen another webhook to Countersign's kinds",
    protections=combine_protections(AGENTS_POLICY),
    on_external_cluster=ExternalMode.DRY_RUN,
)


def _configuration(name, *groups):
    rules = [
        {
            "apiGroups": [group],
            "apiVersions": ["*"],
            "operations": ["CREATE", "UPDATE"],
            "resources": ["*"],
        }
        for group in groups
    ]
    webhook = {
        "name": f"{name}.example.com",
        "clientConfig": {"url": "https://127.0.0.1:1/"},
        "rules": rules,
        # Nothing listens at this address, so the API server skips the webhook.
        "failurePolicy": "Ignore",
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
        "timeoutSeconds": 1,
    }
    return {"metadata": {"name": name}, "webhooks": [webhook]}


@pytest.mark.parametrize(
    "variant",
    [
        "application/merge-patch+json",
        "application/strategic-merge-patch+json",
        "application/apply-patch+yaml",
    ],
)
def test_agent_cannot_widen_an_existing_webhook_to_match_our_custom_resources(stage, variant):
    name = stage.unique_name("theirs")
    url = stage.create(path("mutatingwebhookconfigurations"), _configuration(name, "example.com"))
    wider = _configuration(name, "example.com", "kube-countersign.dev")
    if "apply" in variant:
        body = {
            "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": "MutatingWebhookConfiguration",
            **wider,
        }
        reply = stage.send(
            "PATCH", url, body, content_type=variant, fieldManager="helm", force="true"
        )
    else:
        reply = stage.send("PATCH", url, {"webhooks": wider["webhooks"]}, content_type=variant)
    stage.assert_denied(
        reply, harm=lambda: "kube-countersign.dev" in str(stage.admin.get(url)["webhooks"])
    )
