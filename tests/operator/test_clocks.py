"""A node's clock may be wrong.

The operator judges by the API server's, which also dates what people sign.
"""

from datetime import timedelta
from types import SimpleNamespace

import pytest

from countersign.app import operator_wiring
from countersign.features.undo.operator_wiring import extend_operator
from countersign.operator.context import OperatorContext
from tests.features.undo.volumes._retaining import DAY, deleted, disk, policy
from tests.support.objects import HOUR, MINUTE
from tests.support.operator import HandWatches, Operator
from tests.support.replicas import request_in
from tests.support.world import HandClock


@pytest.fixture(params=[30 * DAY, -30 * DAY], ids=["ahead", "behind"])
def wrong(request, story):
    """What the operator's process puts together on a node whose clock is a month off."""
    operator, skew = Operator(story.world), request.param
    operator.api.clock_ahead = skew
    settings = {
        "replica": "operator-0",
        "cluster_name": "prod",
        "page": None,
        "stale_after": MINUTE,
        "namespace": "countersign",
    }
    base = OperatorContext(
        SimpleNamespace(
            **settings,
            cool_off=HOUR,
            keep_ended=7 * DAY,
            history=False,
            history_secrets=True,
            history_mib=8,
        ),
        operator.api,
        HandClock(story.world, skew=skew),
    )
    base.watches = operator.watches = HandWatches(story.world)
    base.statuses = operator.statuses
    operator.keeping = extend_operator(base, SimpleNamespace(site=None)).retainer
    operator.lifecycle = operator_wiring._change_requests(base, operator.keeping)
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
