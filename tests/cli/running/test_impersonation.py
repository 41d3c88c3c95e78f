"""What `run` reports when it gets no answer about the agent's permissions.
tests/e2e/test_marked_logins.py covers the API server's real answers.
"""

from unittest.mock import patch

from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.registering.agent_setup import build_agent_manifests
from countersign.cli.running.impersonation import describe_how_agent_can_bypass
from tests.support.fake_kubectl import CONTEXT, FakeKubectl

GROUP_IDENTITY = {"spec": {"subjects": [{"kind": "Group", "name": "via-agent"}]}}


def build_kubectl_with_user(**user):
    return FakeKubectl(
        answers={
            CONTEXT: {"contexts": [{"name": "mine"}], "users": [{"name": "frank", "user": user}]}
        }
    )


def test_agent_identified_only_by_impersonation_is_reported_as_able_to_bypass_countersign():
    assert describe_how_agent_can_bypass(
        build_kubectl_with_user(**{"as": "frank"}), GROUP_IDENTITY, ""
    ).startswith("This agent can bypass")


def test_failed_subject_access_review_is_reported_as_unknown_not_as_safe():
    cluster = build_kubectl_with_user()
    with patch.object(cluster, "send_manifest", side_effect=KubectlError("no reviews here")):
        assert describe_how_agent_can_bypass(cluster, GROUP_IDENTITY, "").startswith(
            "Could not check"
        )


def test_impersonation_warning_for_a_service_account_comes_from_the_agent_identity_status():
    identity = build_agent_manifests("kiro", ["alice"])[1]
    status = {
        "conditions": [{"type": "Held", "status": "False", "message": "CanImpersonate everywhere"}]
    }
    assert describe_how_agent_can_bypass(build_kubectl_with_user(), identity, "") == ""
    assert (
        describe_how_agent_can_bypass(build_kubectl_with_user(), {**identity, "status": status}, "")
        == "This agent can bypass Countersign: CanImpersonate everywhere"
    )
