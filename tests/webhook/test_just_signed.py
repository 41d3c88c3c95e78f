"""A new Approval counts immediately.

This costs no live read when a denied request is merely repeated.
"""

from countersign.decision.response import Reason
from tests.support.replicas import get_change_request_name
from tests.webhook._reviews import SECOND, request_and_approve_deletion


def test_approval_admitted_by_this_replica_counts_before_its_watch_event(story):
    request = get_change_request_name(story.delete())
    story.main.state.freeze()
    assert story.sign(request).allowed
    assert story.delete().allowed


def test_approval_admitted_by_another_replica_counts_after_its_watch_event(story):
    """An approval that the cache has missed only costs the requester a retry
    (invariant "only after a live read").
    """
    other = story.add_replica()
    request = get_change_request_name(story.delete())
    story.main.state.freeze()
    assert story.sign(request, at=other).allowed
    assert story.delete().reason is Reason.PENDING
    story.main.state.thaw()
    assert story.delete().allowed


def test_insufficient_new_approval_makes_the_webhook_bypass_its_cache_for_only_one_second(story):
    """A recent approval does not allow anything by itself, and after one second the webhook denies
    from its cache again.
    """
    story.update_spec("protectedenvironments", "default", approvals={"required": 2})
    request_and_approve_deletion(story)
    story.main.live.asked.clear()
    assert story.delete().reason is Reason.PENDING
    assert [name for name, _ in story.main.live.asked] == ["read_live"]
    story.wait(SECOND)
    story.main.live.asked.clear()
    assert story.delete().reason is Reason.PENDING
    assert story.main.live.asked == []
