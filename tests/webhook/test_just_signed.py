"""A signature that was just given counts at once.

A refusal that is repeated reads nothing for that.
"""

from countersign.decision.response import Reason
from tests.support.replicas import request_in
from tests.webhook._reviews import SECOND, approved


def test_what_this_replica_let_through_counts_before_its_watch_delivers_it(story):
    request = request_in(story.delete())
    story.main.state.freeze()
    assert story.sign(request).allowed
    assert story.delete().allowed


def test_what_another_replica_let_through_counts_once_the_watch_delivers_it(story):
    """A missed approval costs a retry (invariant 6)."""
    other = story.replica()
    request = request_in(story.delete())
    story.main.state.freeze()
    assert story.sign(request, at=other).allowed
    assert story.delete().reason is Reason.PENDING
    story.main.state.thaw()
    assert story.delete().allowed


def test_a_look_finds_that_more_have_to_sign(story):
    """It is no reason to allow anything, and after a second memory is enough again."""
    story.change("protectedenvironments", "default", approvals={"required": 2})
    approved(story)
    story.main.live.asked.clear()
    assert story.delete().reason is Reason.PENDING
    assert [name for name, _ in story.main.live.asked] == ["look"]
    story.wait(SECOND)
    story.main.live.asked.clear()
    assert story.delete().reason is Reason.PENDING
    assert story.main.live.asked == []
