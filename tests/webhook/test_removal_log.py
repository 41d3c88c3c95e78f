"""The webhook logs the deletions of our custom resources that need no approval."""

from dataclasses import replace

import pytest

from countersign.decision.request import Operation
from countersign.kube.errors import CannotDecideError
from countersign.webhook.removal_log import log_removal
from tests.support.objects import build_user_info
from tests.support.proofs import read_records
from tests.support.replicas import KIRO_USER, WebhookScenario

ALICE = build_user_info("alice@example.com")


@pytest.fixture
def story():
    return WebhookScenario()


def remove(story, plural="agentidentities", name="kiro", *, by=ALICE, **fields):
    """Asserts that the request is allowed, and returns the records."""
    request = replace(story.world.build_deletion_request(by, plural, name), **fields)
    assert log_removal(story.main.services.context.dependencies, request).allowed
    _start, *records = read_records(story.main)
    return records


@pytest.mark.parametrize(
    ("plural", "name"),
    [("agentidentities", "kiro"), ("protectedenvironments", "default"), ("reviewers", "bob")],
)
def test_record_says_who_removed_what(story, plural, name):
    [record] = remove(story, plural, name)
    assert (record["user"], record["kind"]) == ("alice@example.com", "Human")
    assert (record["decision"], record["reason"]) == ("Allow", "NotHeld")
    assert (record["target"]["resource"], record["target"]["name"]) == (plural, name)


@pytest.mark.parametrize(
    "how",
    [
        {"dry_run": True},
        {"operation": Operation.UPDATE},
        {"plural": "namespaces", "name": "payments"},
    ],
    ids=["dry run", "update", "another kind"],
)
def test_other_requests_get_no_record(story, how):
    assert remove(story, **how) == []


def test_removal_by_an_agent_is_recorded_since_no_other_entry_may_know_it_yet(story):
    [record] = remove(story, by=KIRO_USER)
    assert (record["kind"], record["agents"]) == ("Agent", ["kiro"])


def test_removal_is_recorded_before_the_cache_is_ready(story, monkeypatch):
    def fail():
        raise CannotDecideError("the cache is not ready.")

    monkeypatch.setattr(story.main.state, "snapshot", fail)
    [record] = remove(story)
    assert record["user"] == "alice@example.com"


def test_removal_is_allowed_if_the_log_cannot_be_written(story):
    story.main.log.broken = True
    assert remove(story) == []
