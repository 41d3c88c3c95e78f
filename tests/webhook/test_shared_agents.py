"""Any reviewer may be the person who prompted a shared agent."""

import pytest

from countersign.decision.response import Reason
from tests.support.replicas import KIRO_USER, get_change_request_name
from tests.webhook._reviews import request_and_approve_deletion


def share_kiro(story):
    story.update_spec("agentidentities", "kiro", shared=True)


def share_its_namespace(story):
    story.add_agent(
        "all", subjects=[{"kind": "ServiceAccount", "namespace": "agents", "name": "*"}]
    )
    story.update_spec("agentidentities", "all", shared=True)


def test_shared_agent_needs_one_extra_approval(story):
    share_kiro(story)
    request = request_and_approve_deletion(story)
    assert "It needs 2 approvals (1 of 2). A shared agent needs" in story.delete().message
    assert not story.sign(request, "alice").allowed
    assert story.sign(request, "carol").allowed
    assert story.delete().allowed


@pytest.mark.parametrize("share", [share_kiro, share_its_namespace])
def test_approved_request_needs_another_approval_once_the_agent_is_shared(story, share):
    request = request_and_approve_deletion(story)
    share(story)
    assert get_change_request_name(story.delete()) == request


def test_open_request_keeps_its_quorum_when_the_agent_is_no_longer_shared(story):
    share_kiro(story)
    request_and_approve_deletion(story)
    story.update_spec("agentidentities", "kiro", shared=False)
    assert "(1 of 2)" in story.delete().message


@pytest.mark.parametrize("share", [share_kiro, share_its_namespace])
def test_shared_agent_has_no_own_work(story, share):
    story.update_spec("protectedenvironments", "default", ownWork="1h")
    story.add_namespace(
        "preview", annotations={"kube-countersign.dev/created-by": KIRO_USER.username}
    )
    assert story.delete("preview").reason is Reason.OWN_WORK
    share(story)
    assert "also needs approval for what it created" in story.delete("preview").message
