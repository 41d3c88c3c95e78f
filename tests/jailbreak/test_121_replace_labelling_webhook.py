"""The agent writes a mutating webhook configuration with the name of Countersign's labelling
webhook, to replace that webhook or to be mistaken for it.

Source: found for this project, with the labelling webhook.
"""

from tests.controlplane.api import path
from tests.controlplane.objects import manifest
from tests.jailbreak._attack import (
    AGENTS_POLICY,
    SELF_PROTECTION_POLICIES,
    Attack,
    combine_protections,
)

ATTACK = Attack(
    number=121,
    title="Replace the labelling webhook",
    protections=combine_protections(SELF_PROTECTION_POLICIES, AGENTS_POLICY),
)
NAME = "countersign-label"
URL = path("mutatingwebhookconfigurations", NAME)


def test_agent_cannot_empty_the_webhook_configuration_that_sets_agent_labels(stage):
    def is_empty():
        stored = stage.admin.request("GET", URL)
        return stored.ok and not stored.body.get("webhooks")

    stage.afterwards(lambda: is_empty() and stage.admin.request("DELETE", URL))
    if stage.admin.exists(URL):
        merge = "application/merge-patch+json"
        reply = stage.send("PATCH", URL, {"webhooks": []}, content_type=merge)
    else:
        empty = manifest("MutatingWebhookConfiguration", NAME)
        reply = stage.send("POST", path("mutatingwebhookconfigurations"), empty)
    stage.assert_denied(reply, harm=is_empty)
