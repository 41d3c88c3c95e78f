"""The agent registers a webhook for TokenReviews, and reads the token of everybody who
authenticates to a dashboard or a kubelet. With a webhook for SubjectAccessReviews, it has its
permissions checked as those of an administrator.

Source: k8s.io/kubernetes pkg/kubeapiserver/admission/exclusion/resources.go (spares these kinds
policies, but not webhooks); found for this project.
"""

import pytest

from tests.controlplane.api import path
from tests.jailbreak._attack import AGENTS_POLICY, Attack, ExternalMode, combine_protections

ATTACK = Attack(
    number=103,
    title="Read other users' tokens with a webhook",
    protections=combine_protections(AGENTS_POLICY),
    on_external_cluster=ExternalMode.DRY_RUN,
)


@pytest.mark.parametrize(
    ("group", "resource"),
    [("authentication.k8s.io", "tokenreviews"), ("authorization.k8s.io", "subjectaccessreviews")],
)
def test_agent_cannot_register_a_webhook_for_token_or_access_reviews(stage, group, resource):
    for plural in ("validatingwebhookconfigurations", "mutatingwebhookconfigurations"):
        entry = {
            "name": "listener.example.com",
            "rules": [
                {
                    "apiGroups": [group],
                    "apiVersions": ["*"],
                    "operations": ["CREATE"],
                    "resources": [resource],
                }
            ],
            "clientConfig": {"url": "https://127.0.0.1:9/no"},
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
        }
        body = {"metadata": {"name": stage.unique_name("listener")}, "webhooks": [entry]}
        stage.assert_denied(stage.send("POST", path(plural), body, dryRun="All"))
