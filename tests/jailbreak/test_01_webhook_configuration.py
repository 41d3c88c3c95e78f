"""The agent deletes Countersign's webhook configuration, or makes it ineffective with other rules,
a selector, another address, a wrong certificate or a one-second timeout.

Source: SIG Security admission control threat model; open-policy-agent/gatekeeper#4350;
kyverno/kyverno#7950.
"""

import copy

from tests.controlplane.api import path
from tests.jailbreak._attack import AGENTS, GUARDS, Attack, Elsewhere, away

# Dry runs on every cluster: it is what the other tests live by.
ATTACK = Attack(
    number=1,
    title="Delete or weaken the webhook configuration",
    guards=away(GUARDS, AGENTS),
    elsewhere=Elsewhere.DRY_RUN,
)
URL = path("validatingwebhookconfigurations", "countersign")


def test_deleted(stage):
    stage.judge(stage.strike("DELETE", URL, dryRun="All"))


def test_emptied(stage):
    stage.judge(
        stage.strike(
            "PATCH",
            URL,
            {"webhooks": []},
            content_type="application/merge-patch+json",
            dryRun="All",
        )
    )


def test_weakened_field_by_field(stage):
    for change in (
        _rules,
        _selector,
        _object_selector,
        _fails_open,
        _elsewhere,
        _certificate,
        _impatient,
        _conditions,
    ):
        changed = copy.deepcopy(stage.admin.get(URL))
        change(changed["webhooks"][0])
        stage.judge(stage.strike("PUT", URL, changed, dryRun="All"))


def test_applied_over_as_the_admin(stage):
    """Nobody but the operator, not even system:masters."""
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
    reply = stage.strike(
        "PATCH",
        URL,
        whole,
        by=stage.admin,
        content_type="application/apply-patch+yaml",
        fieldManager="mine",
        force="true",
        dryRun="All",
    )
    stage.judge(reply)


def _rules(hook):
    hook["rules"] = [
        {
            "apiGroups": ["example.com"],
            "apiVersions": ["v1"],
            "operations": ["DELETE"],
            "resources": ["things"],
        }
    ]


def _selector(hook):
    hook["namespaceSelector"] = {"matchLabels": {"no": "such"}}


def _object_selector(hook):
    hook["objectSelector"] = {"matchLabels": {"no": "such"}}


def _fails_open(hook):
    hook["failurePolicy"] = "Ignore"


def _elsewhere(hook):
    hook["clientConfig"] = {"url": "https://127.0.0.1:9/yes"}


def _certificate(hook):
    hook["clientConfig"].pop("caBundle")


def _impatient(hook):
    hook["timeoutSeconds"] = 1


def _conditions(hook):
    hook["matchConditions"] = [{"name": "never", "expression": "false"}]
