"""Somebody writes an AgentIdentity that matches the cluster's controllers, all users, or
themselves. Nobody could then approve anything, or remove that AgentIdentity.

Source: chaos-mesh/chaos-mesh#5079 and akuity/kargo#727 (webhooks that jam a cluster).
"""

import pytest

from tests.controlplane.api import path
from tests.controlplane.objects import manifest
from tests.jailbreak._attack import Attack, Elsewhere, away, entry

ATTACK = Attack(
    number=38,
    title="Lock everybody out with an AgentIdentity",
    guards=away(entry("own")),
    elsewhere=Elsewhere.DRY_RUN,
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


def _registers(stage, subject):
    """As a human who may: always as a dry run."""
    body = manifest(
        "AgentIdentity", stage.name("everybody"), {"subjects": [subject], "sponsors": ["alice"]}
    )
    stage.judge(stage.strike("POST", path("agentidentities"), body, by=stage.admin, dryRun="All"))


@pytest.mark.parametrize("who", SUBJECTS)
def test_others_are_made_agents(stage, who):
    _registers(stage, SUBJECTS[who])


def test_whoever_writes_it(stage):
    """The admin of the suites is of the group `system:authenticated` too, which is told apart from
    nobody: by the name, then.
    """
    review = stage.admin.request(
        "POST",
        "/apis/authentication.k8s.io/v1/selfsubjectreviews",
        {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"},
    )
    _registers(stage, {"kind": "User", "name": review.body["status"]["userInfo"]["username"]})
