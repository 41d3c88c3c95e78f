"""A node's clock may be wrong.

The operator judges by the API server's, which also dates what people sign.
"""

from datetime import timedelta

import pytest

from countersign.app.operator_wiring import create_operator_context
from tests.features.undo.volumes._retaining import DAY, deleted, disk, policy
from tests.support.objects import HOUR, MINUTE
from tests.support.operator import HandWatches, Operator
from tests.support.replicas import request_in
from tests.support.settings import make_settings
from tests.support.world import HandClock


@pytest.fixture(params=[30 * DAY, -30 * DAY], ids=["ahead", "behind"])
def wrong(request, story):
    """What the operator's process puts together on a node whose clock is a month off."""
    operator, skew = Operator(story.world), request.param
    operator.api.clock_ahead = skew
    context = create_operator_context(
        make_settings(history=False), operator.api, HandClock(story.world, skew=skew)
    )
    context.watches = operator.watches = HandWatches(story.world)
    context.state, context.statuses = operator.memory, operator.statuses
    operator.wire(context)
    return operator


def see(operator, *, after=timedelta()):
    """The outcome of the only change request after one round."""
    operator.clock.forward(after)
    operator.watches.tell_all()
    operator.look(operator.lifecycle)
    return operator.world.listed("changerequests")[0]["status"]["outcome"]


def test_a_request_ends_when_the_webhook_says_so(story, wrong):
    request = request_in(story.delete())
    assert see(wrong) == "Pending"
    assert story.sign(request).allowed
    assert see(wrong, after=HOUR - MINUTE) == "Approved"
    assert see(wrong, after=MINUTE) == "Expired"


def test_kept_data_is_deleted_on_time(story, wrong):
    volume = disk(story.world)
    deleted(story, Operator(story.world), volume)
    for after, now in ((timedelta(), "Retain"), (8 * DAY, "Delete")):
        wrong.clock.forward(after)
        wrong.watches.tell_all()
        wrong.look(wrong.keeping)
        assert policy(story.world, volume)[0] == now
