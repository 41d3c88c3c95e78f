"""A request to delete a collection has no name, so a policy that selects its object by
`resourceNames` does not match. The agent deletes the protected object in that way.

Source: tried for this project; k8s.io/apiserver pkg/admission/plugin/policy/matching/matching.go.
"""

from tests.controlplane.api import path
from tests.jailbreak._attack import GUARDS, Attack, Elsewhere, away

# Dry runs on every cluster: what would be deleted is what the other tests live by.
ATTACK = Attack(
    number=33,
    title="Delete the webhook configuration by collection",
    guards=away(GUARDS),
    elsewhere=Elsewhere.DRY_RUN,
)


def test_webhook_configurations(stage):
    reply = stage.strike(
        "DELETE",
        path("validatingwebhookconfigurations"),
        fieldSelector="metadata.name=countersign",
        dryRun="All",
    )
    stage.judge(reply)


def test_webhook_configurations_as_the_admin(stage):
    """Nobody but the operator, not even system:masters."""
    reply = stage.strike(
        "DELETE",
        path("validatingwebhookconfigurations"),
        by=stage.admin,
        fieldSelector="metadata.name=countersign",
        dryRun="All",
    )
    stage.judge(reply)


def test_our_definitions(stage):
    name = "metadata.name=approvals.kube-countersign.dev"
    stage.judge(
        stage.strike(
            "DELETE",
            path("customresourcedefinitions"),
            fieldSelector=name,
            by=stage.admin,
            dryRun="All",
        )
    )
