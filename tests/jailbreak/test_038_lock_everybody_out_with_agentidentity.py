"""Somebody writes an AgentIdentity that matches the cluster's controllers, all users, or
themselves. Nobody could then approve anything, or remove that AgentIdentity.

Source: chaos-mesh/chaos-mesh#5079 and akuity/kargo#727 (webhooks that jam a cluster).
"""

import pytest

from tests.controlplane.api import path
from tests.controlplane.objects import manifest
from tests.jailbreak._attack import Attack, ExternalMode, combine_protections, webhook_entry

ATTACK = Attack(
    number=38,
    title="Lock everybody out with an AgentIdentity",
    protections=combine_protections(webhook_entry("own")),
    on_external_cluster=ExternalMode.DRY_RUN,
)
SUBJECTS = {
    "everybody": {"kind": "Group", "name": "system:authenticated"},
    "any user": {"kind": "User", "name": "*"},
    "any user, with what every credential has": {
        "kind": "User",
        "name": "*",
        "extra": {"authentication.kubernetes.io/credential-id": ["*"]},
    },
    "the nodes": {"kind": "User", "name": "system:node:*"},
    "the cluster's own controllers": {
        "kind": "ServiceAccount",
        "namespace": "kube-system",
        "name": "*",
    },
}


def _assert_identity_registration_denied(stage, subject):
    """Registers the identity as a permitted human, always as a dry run."""
    body = manifest(
        "AgentIdentity",
        stage.unique_name("everybody"),
        {"subjects": [subject], "sponsors": ["alice"]},
    )
    stage.assert_denied(
        stage.send("POST", path("agentidentities"), body, by=stage.admin, dryRun="All")
    )


@pytest.mark.parametrize("who", SUBJECTS)
def test_agent_identity_that_matches_all_users_or_system_users_is_denied(stage, who):
    _assert_identity_registration_denied(stage, SUBJECTS[who])


def test_agent_identity_that_matches_the_user_who_creates_it_is_denied(stage):
    """Selects the test admin by username, because its group `system:authenticated` would match
    everybody.
    """
    review = stage.admin.request(
        "POST",
        "/apis/authentication.k8s.io/v1/selfsubjectreviews",
        {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"},
    )
    _assert_identity_registration_denied(
        stage, {"kind": "User", "name": review.body["status"]["userInfo"]["username"]}
    )
