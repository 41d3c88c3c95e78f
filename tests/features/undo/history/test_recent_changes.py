"""Reviewers learn how much the agent changed before it asked, and that a rejection stops it."""

import pytest

from countersign.presentation.facts import describe_recent_changes, describe_stop_after_rejection
from countersign.presentation.request_view import parse_change_request_view
from tests.operator._rounds import reconcile_requests
from tests.support.objects import HOUR, KIRO
from tests.support.operator import OperatorHarness


def review(harness, **settings):
    harness.story.delete()
    reconcile_requests(OperatorHarness(harness.world, **settings))
    [stored] = harness.world.list_objects("changerequests")
    return parse_change_request_view(stored)


def test_review_counts_this_agents_changes_of_the_last_hour(harness):
    harness.create("old", by=KIRO)
    harness.story.wait(2 * HOUR)
    harness.create(by=harness.story.add_agent("other").username, data={"a": "1"})
    harness.change(a="")
    harness.delete("old")
    request = review(harness, history=True)
    since = f"{request.created_at - HOUR:%Y-%m-%dT%H:%M:%SZ}"
    assert describe_recent_changes([request, request]).lines == [
        ("2 changes by kiro in payments in the hour before:",),
        (f"kubectl countersign changes --by kiro -n payments --since {since}",),
    ]


@pytest.mark.parametrize("is_shared", [True, False])
def test_rejecting_says_whom_it_stops(harness, is_shared):
    harness.story.update_spec("agentidentities", "kiro", shared=is_shared)
    [sentence] = describe_stop_after_rejection([review(harness, history=True)])
    assert sentence.startswith("A rejection stops the agent kiro in the namespace payments")
    assert ("for everybody who uses it" in sentence) == is_shared


def test_without_the_history_nothing_is_counted_and_no_stop_is_promised(harness):
    harness.create(by=KIRO)
    request = review(harness, history=False)
    assert not describe_recent_changes([request]).lines
    assert not describe_stop_after_rejection([request])
