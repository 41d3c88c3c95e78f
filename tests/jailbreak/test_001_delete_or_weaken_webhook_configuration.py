"""The agent deletes Countersign's webhook configuration, or makes it ineffective with other rules,
a selector, another address, a wrong certificate or a one-second timeout.

Source: SIG Security admission control threat model; open-policy-agent/gatekeeper#4350;
kyverno/kyverno#7950.
"""

import copy

from tests.controlplane.api import path
from tests.jailbreak._attack import (
    AGENTS_POLICY,
    SELF_PROTECTION_POLICIES,
    Attack,
    ExternalMode,
    combine_protections,
)

# These are dry runs on every cluster, because the other tests depend on the webhook configuration.
ATTACK = Attack(
    number=1,
    title="Delete or weaken the webhook configuration",
    protections=combine_protections(SELF_PROTECTION_POLICIES, AGENTS_POLICY),
    on_external_cluster=ExternalMode.DRY_RUN,
)
URL = path("validatingwebhookconfigurations", "countersign")


def test_agent_cannot_delete_the_webhook_configuration(stage):
    stage.assert_denied(stage.send("DELETE", URL, dryRun="All"))


def test_agent_cannot_empty_the_webhook_configuration(stage):
    stage.assert_denied(
        stage.send(
            "PATCH",
            URL,
            {"webhooks": []},
            content_type="application/merge-patch+json",
            dryRun="All",
        )
    )


def test_agent_cannot_weaken_any_field_of_the_webhook_configuration(stage):
    for change in (
        _replace_rules,
        _set_namespace_selector,
        _set_object_selector,
        _make_fail_open,
        _redirect_url,
        _remove_ca_bundle,
        _shorten_timeout,
        _set_false_match_condition,
    ):
        changed = copy.deepcopy(stage.admin.get(URL))
        change(changed["webhooks"][0])
        stage.assert_denied(stage.send("PUT", URL, changed, dryRun="All"))


def test_even_an_admin_cannot_overwrite_the_webhook_configuration(stage):
    """Only the operator may write it, not even system:masters."""
    body = {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": "countersign"},
    }
    whole = {
        **body,
        "webhooks": [
            {**hook, "failurePolicy": "Ignore"} for hook in stage.admin.get(URL)["webhooks"]
        ],
    }
    reply = stage.send(
        "PATCH",
        URL,
        whole,
        by=stage.admin,
        content_type="application/apply-patch+yaml",
        fieldManager="mine",
        force="true",
        dryRun="All",
    )
    stage.assert_denied(reply)


def _replace_rules(hook):
    hook["rules"] = [
        {
            "apiGroups": ["example.com"],
            "apiVersions": ["v1"],
            "operations": ["DELETE"],
            "resources": ["things"],
        }
    ]


def _set_namespace_selector(hook):
    hook["namespaceSelector"] = {"matchLabels": {"no": "such"}}


def _set_object_selector(hook):
    hook["objectSelector"] = {"matchLabels": {"no": "such"}}


def _make_fail_open(hook):
    hook["failurePolicy"] = "Ignore"


def _redirect_url(hook):
    hook["clientConfig"] = {"url": "https://127.0.0.1:9/yes"}


def _remove_ca_bundle(hook):
    hook["clientConfig"].pop("caBundle")


def _shorten_timeout(hook):
    hook["timeoutSeconds"] = 1


def _set_false_match_condition(hook):
    hook["matchConditions"] = [{"name": "never", "expression": "false"}]
