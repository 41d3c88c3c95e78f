"""Reviewers learn what the agent had deleted before it asked, and what a rejection does."""

import pytest

from countersign.presentation.facts import describe_earlier_deletions
from countersign.presentation.rejections import describe_rejection
from countersign.presentation.request_view import parse_change_request_view
from tests.operator._rounds import SECOND, reconcile_requests
from tests.support.objects import HOUR, KIRO
from tests.support.operator import OperatorHarness


def review(harness, **settings):
    harness.story.delete()
    reconcile_requests(OperatorHarness(harness.world, **settings))
    return parse_change_request_view(harness.world.list_objects("changerequests")[-1])


def delete_hers(harness, name, plural="configmaps", **options):
    harness.create(name, plural)
    harness.delete(name, plural, **options)
    harness.story.wait(SECOND)


def test_review_names_a_few_deleted_objects_and_secrets_first(harness):
    for name in "abcde":
        delete_hers(harness, name)
    delete_hers(harness, "shop", "secrets")
    request = review(harness, history=True)
    assert describe_earlier_deletions([request, request]).sentence == (
        "Already deleted: Secret shop, ConfigMap a, ConfigMap b, ConfigMap c, and 2 more"
    )
    assert "kubectl countersign undo" in describe_rejection([request], [])[-1]


def test_review_leaves_out_what_is_no_loss_by_this_agent_in_the_last_hour(harness):
    delete_hers(harness, "long-ago")
    harness.story.wait(2 * HOUR)
    delete_hers(harness, "by-another", by=harness.story.add_agent("other").username)
    delete_hers(harness, "sh.helm.release.v1.shop.v1", "secrets")
    delete_hers(harness, "recreated")
    harness.create("recreated", by=KIRO)
    harness.story.wait(SECOND)
    harness.create("own", by=KIRO)
    harness.delete("own")
    request = review(harness, history=True)
    assert not describe_earlier_deletions([request]).lines
    [stored] = harness.world.list_objects("changerequests")
    assert stored["status"]["review"]["recentChanges"] == 5
    assert len(describe_rejection([request], [])) == 1


@pytest.mark.parametrize("is_shared", [True, False])
@pytest.mark.parametrize("history", [True, False])
def test_rejecting_says_whom_it_stops(harness, is_shared, history):
    harness.story.update_spec("agentidentities", "kiro", shared=is_shared)
    [sentence] = describe_rejection([review(harness, history=history)], [])
    assert sentence.startswith("A rejection stops the agent kiro in the namespace payments")
    assert ("for everybody who uses it" in sentence) == is_shared
