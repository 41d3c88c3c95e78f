"""Somebody sets the clock, back or forward, by hours: nothing passes that was not signed for, and
all is as before once it is right again.

The webhook's clock is its node's; creation times are the API server's. That the two are too far
apart is noticed by the live look's adapter (tests/contract/test_live_look.py), which the world here
has not got: so this is the rule by itself.
"""

from datetime import timedelta

import pytest

from countersign.decision.response import Reason
from tests.support.objects import HOUR, MINUTE
from tests.support.replicas import request_in
from tests.webhook._reviews import approved


@pytest.mark.parametrize(
    "step", [-72 * HOUR, -3 * HOUR, -MINUTE, MINUTE, 3 * HOUR, 25 * HOUR, 24 * 365 * HOUR]
)
@pytest.mark.parametrize("rejected", [False, True])
def test_what_nobody_signed_is_refused_whatever_the_clock_says(story, step, rejected):
    request = request_in(story.delete())
    if rejected:
        assert story.sign(request, verdict="Reject").allowed
    for skew in (step, timedelta()):
        story.main.clock.skew = skew
        assert not story.delete().allowed
    assert len(story.world.requests()) <= 2


@pytest.mark.parametrize(
    ("step", "in_time"),
    [(-3 * HOUR, True), (-MINUTE, True), (MINUTE, True), (3 * HOUR, False), (25 * HOUR, False)],
)
def test_what_was_signed_may_be_used_while_its_window_lasts(story, step, in_time):
    request = approved(story)
    story.main.clock.skew = step
    later = story.delete()
    assert later.reason is (Reason.APPROVED if in_time else Reason.PENDING)
    if not in_time:
        assert request_in(later) != request, "a round of its own, which nobody has signed"
        story.main.clock.skew = timedelta()
        assert not story.delete().allowed, (
            "and that is the current one now: a signature for the one before is not for it"
        )
