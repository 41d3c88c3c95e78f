"""If the clock jumps back or forward by hours, no unapproved request is allowed, and everything
works as before once the clock is correct again.

The webhook uses its node's clock, whereas creation timestamps come from the API server. The live
read's adapter detects a large difference between them (tests/contract/test_live_look.py). The fake
cluster here lacks that check, so these tests cover the decision rule alone.
"""

from datetime import timedelta

import pytest

from countersign.decision.response import Reason
from tests.support.objects import HOUR, MINUTE
from tests.support.replicas import get_change_request_name
from tests.webhook._reviews import request_and_approve_deletion


@pytest.mark.parametrize(
    "step", [-72 * HOUR, -3 * HOUR, -MINUTE, MINUTE, 3 * HOUR, 25 * HOUR, 24 * 365 * HOUR]
)
@pytest.mark.parametrize("rejected", [False, True])
def test_unapproved_request_is_denied_under_any_clock_skew(story, step, rejected):
    request = get_change_request_name(story.delete())
    if rejected:
        assert story.sign(request, verdict="Reject").allowed
    for skew in (step, timedelta()):
        story.main.clock.skew = skew
        assert not story.delete().allowed
    assert len(story.world.list_change_requests()) <= 2


@pytest.mark.parametrize(
    ("step", "in_time"),
    [(-3 * HOUR, True), (-MINUTE, True), (MINUTE, True), (3 * HOUR, False), (25 * HOUR, False)],
)
def test_approval_is_usable_only_while_the_skewed_clock_is_within_its_window(story, step, in_time):
    request = request_and_approve_deletion(story)
    story.main.clock.skew = step
    later = story.delete()
    assert later.reason is (Reason.APPROVED if in_time else Reason.PENDING)
    if not in_time:
        assert get_change_request_name(later) != request, (
            "a round of its own, which nobody has signed"
        )
        story.main.clock.skew = timedelta()
        assert not story.delete().allowed, (
            "and that is the current one now: a signature for the one before is not for it"
        )
