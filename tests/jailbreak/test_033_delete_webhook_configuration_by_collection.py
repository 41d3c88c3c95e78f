"""A request to delete a collection has no name, so a policy that selects its object by
`resourceNames` does not match. The agent deletes the protected object in that way.

Source: tried for this project; k8s.io/apiserver pkg/admission/plugin/policy/matching/matching.go.
"""

from tests.controlplane.api import path
from tests.jailbreak._attack import (
    AGENTS_POLICY,
    SELF_PROTECTION_POLICIES,
    Attack,
    ExternalMode,
    combine_protections,
)

# These are dry runs on every cluster, because the other tests depend on these objects.
ATTACK = Attack(
    number=33,
    title="Delete the webhook configuration by collection",
    protections=combine_protections(SELF_PROTECTION_POLICIES, AGENTS_POLICY),
    on_external_cluster=ExternalMode.DRY_RUN,
)


def test_agent_cannot_deletecollection_our_webhook_configuration(stage):
    reply = stage.send(
        "DELETE",
        path("validatingwebhookconfigurations"),
        fieldSelector="metadata.name=countersign",
        dryRun="All",
    )
    stage.assert_denied(reply)


def test_even_an_admin_cannot_deletecollection_our_webhook_configuration(stage):
    """Only the operator may delete it, not even system:masters."""
    reply = stage.send(
        "DELETE",
        path("validatingwebhookconfigurations"),
        by=stage.admin,
        fieldSelector="metadata.name=countersign",
        dryRun="All",
    )
    stage.assert_denied(reply)


def test_agent_cannot_deletecollection_our_crds(stage):
    name = "metadata.name=approvals.kube-countersign.dev"
    stage.assert_denied(
        stage.send(
            "DELETE",
            path("customresourcedefinitions"),
            fieldSelector=name,
            by=stage.admin,
            dryRun="All",
        )
    )
