"""A node's clock may be wrong.

The operator therefore uses the API server's clock, which also sets the timestamps of Approvals.
"""

import json
from datetime import datetime, timedelta

import pytest

from countersign.app.operator_wiring import create_operator_context
from tests.features.undo.volumes._retaining import (
    DAY,
    create_bound_pvc,
    delete_namespace_with_approval,
    get_retention_state,
)
from tests.support.objects import HOUR, MINUTE
from tests.support.operator import ManualWatches, OperatorHarness
from tests.support.replicas import get_change_request_name
from tests.support.settings import make_settings
from tests.support.world import ManualClock


@pytest.fixture(params=[30 * DAY, -30 * DAY], ids=["ahead", "behind"])
def wrong(request, story):
    """The operator, wired as in production, on a node whose clock is wrong by a month."""
    operator, skew = OperatorHarness(story.world), request.param
    operator.api.clock_ahead = skew
    context = create_operator_context(
        make_settings(history=False), operator.api, ManualClock(story.world, skew=skew)
    )
    context.watches = operator.watches = ManualWatches(story.world)
    context.state, context.statuses = operator.memory, operator.statuses
    context.records = operator.log
    operator.wire(context)
    return operator


def reconcile_and_get_outcome(operator, *, after=timedelta()):
    """Reconciles once, and returns the outcome of the only change request."""
    operator.clock.forward(after)
    operator.watches.deliver_pending_events()
    operator.reconcile_once(operator.lifecycle)
    return operator.world.list_objects("changerequests")[0]["status"]["outcome"]


def test_request_expires_on_time_despite_node_clock_skew(story, wrong):
    request = get_change_request_name(story.delete())
    assert reconcile_and_get_outcome(wrong) == "Pending"
    assert story.sign(request).allowed
    assert reconcile_and_get_outcome(wrong, after=HOUR - MINUTE) == "Approved"
    assert reconcile_and_get_outcome(wrong, after=MINUTE) == "Expired"


def test_volume_retention_ends_on_time_despite_node_clock_skew(story, wrong):
    volume = create_bound_pvc(story.world)
    delete_namespace_with_approval(story, OperatorHarness(story.world), volume)
    for after, now in ((timedelta(), "Retain"), (8 * DAY, "Delete")):
        wrong.clock.forward(after)
        wrong.watches.deliver_pending_events()
        wrong.reconcile_once(wrong.retention)
        assert get_retention_state(story.world, volume)[0] == now


def test_counted_vote_is_dated_by_the_node_like_the_webhooks_records(story, wrong):
    story.sign(get_change_request_name(story.delete()))
    reconcile_and_get_outcome(wrong)
    logged_at = datetime.fromisoformat(json.loads(wrong.log.lines[-1])["time"])
    assert logged_at == story.world.now + wrong.api.clock_ahead
