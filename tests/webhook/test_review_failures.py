"""Whatever fails is a refusal, and an outage never looks like a policy."""

import pytest

from countersign.decision.request import Operation
from countersign.decision.response import Reason
from tests.support.metrics import shown
from tests.support.objects import HOUR, user
from tests.support.replicas import KIRO_USER, request_in
from tests.webhook._reviews import approved

ADMIN = user("erin@example.com")


def test_not_synced_is_unable_and_not_ready(story):
    approved(story)
    assert story.main.review.ready() == ""
    story.main.state.unable = "namespaces are not synced yet."
    answer = story.delete()
    assert (answer.allowed, answer.reason, answer.code) == (False, Reason.UNABLE, 503)
    assert "namespaces are not synced yet." in answer.message
    assert story.main.review.ready() == "namespaces are not synced yet."


def test_without_a_live_look_nothing_passes(story):
    approved(story)
    story.main.live.broken = "look"
    for answer in (
        story.delete(),
        story.write("protectedenvironments", "new", {"protectFrom": "Agents"}, by=ADMIN),
        story.sign("any", "carol"),
    ):
        assert (answer.allowed, answer.reason) == (False, Reason.UNABLE)


@pytest.mark.parametrize(
    ("what", "of"),
    [
        ("target", ("persistentvolumeclaims", "data-0", "shop")),
        ("losses", ("namespaces", "shop", "")),
    ],
)
def test_a_count_or_a_read_that_fails_refuses_and_writes_nothing(story, what, of):
    story.namespace("shop", claims=1)
    story.main.live.broken = what
    answer = story.main.ask(story.world.deletion(KIRO_USER, of[0], of[1], namespace=of[2]))
    assert (answer.allowed, answer.reason) == (False, Reason.UNABLE)
    assert story.world.requests() == []


@pytest.mark.parametrize("what", ["create", "get"])
def test_a_change_request_that_cannot_be_written_is_unable(story, what):
    if what == "get":
        frozen = story.replica()
        frozen.state.freeze()
        story.delete()
        frozen.requests.broken = "get"
        answer = story.delete(at=frozen)
    else:
        story.main.requests.broken = "create"
        answer = story.delete()
    assert (answer.allowed, answer.reason) == (False, Reason.UNABLE)


@pytest.mark.parametrize("seconds", [0.0, -1.0])
def test_a_deadline_that_has_passed(story, seconds):
    approved(story)
    asked = story.world.deletion(KIRO_USER, "namespaces", "payments")
    answer = story.main.ask(asked, seconds=seconds)
    assert (answer.allowed, answer.reason) == (False, Reason.UNABLE)
    assert story.main.ask(asked, seconds=1).allowed


def test_a_slow_api_runs_into_the_deadline(story):
    approved(story)
    story.main.live.seconds = 4.9
    assert story.delete().allowed
    story.main.live.seconds = 5.1
    assert story.delete().reason is Reason.UNABLE, "five seconds at the most"
    story.main.live.seconds = 2
    assert (
        story.main.ask(story.world.deletion(KIRO_USER, "namespaces", "payments"), seconds=1).reason
        is Reason.UNABLE
    )
    story.wait(2 * HOUR)
    story.main.live.seconds = 3
    asked = story.world.deletion(KIRO_USER, "namespaces", "payments")
    assert story.main.ask(asked, seconds=2).reason is Reason.UNABLE, (
        "too little is left for the count"
    )
    assert len(story.world.requests()) == 1


def test_what_cannot_be_recorded_is_not_allowed(story):
    approved(story)
    story.main.log.broken = True
    for answer in (story.delete(), story.write("agentidentities", "kiro", None, by=ADMIN)):
        assert (answer.allowed, answer.reason) == (False, Reason.UNABLE)
        assert "could not be recorded" in answer.message
    metrics = shown(story.main.metrics)
    assert (
        metrics["countersign_decisions_unrecorded_total"]
        == metrics['countersign_undecided_total{cause="unable"}']
        == 2
    )


@pytest.mark.parametrize(
    "where", ["state.snapshot", "live.look", "clock.now", "requests.create", "log.append"]
)
def test_an_exception_anywhere_is_a_refusal(story, monkeypatch, where):
    port, _, method = where.partition(".")
    if port != "requests":
        approved(story)

    def fail(*_, **__):
        raise ZeroDivisionError(where)

    with monkeypatch.context() as patch:
        patch.setattr(getattr(story.main, port), method, fail)
        if port == "clock":
            patch.setattr(story.main.log, "append", lambda _: None)
        answer = story.delete()
    assert (answer.allowed, answer.reason) == (False, Reason.UNABLE)


def test_strange_requests_are_refused(story):
    connect = story.world.review(
        KIRO_USER, Operation.CONNECT, "pods", "x", namespace="payments", new={"metadata": {}}
    )
    nameless = story.world.review(
        KIRO_USER, Operation.DELETE, "namespaces", "", old={"metadata": {}}
    )
    for asked in (connect, nameless):
        answer = story.main.ask(asked)
        assert (answer.allowed, answer.reason) == (False, Reason.UNKNOWN)
        assert (answer.audit["decision"], answer.chain["agents"]) == ("refuse", ["kiro"]), (
            "the record says who it was all the same"
        )


def test_a_first_refusal_of_a_namespace_reads_only_what_would_be_lost(story):
    story.delete()
    assert [name for name, _ in story.main.live.asked] == ["losses"]


def test_refusing_from_memory_reads_nothing(story):
    request = request_in(story.delete())
    story.sign(request, "carol", verdict="Reject")
    story.main.live.asked.clear()
    story.delete()
    story.write("reviewers", "mallory", {}, by=KIRO_USER)
    assert story.main.live.asked == []


def test_an_approved_request_needs_one_look_and_what_that_must_read(story):
    request = approved(story)
    story.main.live.asked.clear()
    assert story.delete().allowed
    [(name, asked)] = story.main.live.asked
    assert (name, asked.requests[0]) == ("look", request)
    assert len(asked.requests) == 2, "and the next round"
    assert asked.namespace == "payments"
    assert [target.name for target in asked.losses] == ["payments"]
    assert not asked.all_requests


def test_what_could_not_be_decided_says_who_asked(story):
    approved(story)
    story.main.live.broken = "look"
    answer = story.delete()
    assert answer.audit == {
        "decision": "refuse",
        "reason": "Unable",
        "agents": "kiro",
        "sponsors": "alice",
        "log": story.main.log.position,
    }
    assert answer.warnings == (
        f"countersign: {answer.message}",
        "countersign: recognised as agent kiro, run by alice",
    )
    assert answer.chain["agents"] == ["kiro"]


def test_where_nothing_is_known_it_says_at_least_that(story):
    story.main.state.unable = "namespaces are not synced yet."
    assert story.delete().audit == {
        "decision": "refuse",
        "reason": "Unable",
        "log": story.main.log.position,
    }


def test_an_approval_that_is_refused_says_who_brought_it_and_why(story):
    request = request_in(story.delete())
    answer = story.sign(request, "bob", creator=KIRO_USER)
    assert (answer.audit["reason"], answer.audit["agents"], answer.audit["fault"]) == (
        "Invalid",
        "kiro",
        "ByAnAgent",
    )
    assert (answer.chain["changeRequest"], answer.chain["fault"], answer.chain["agents"]) == (
        request,
        "ByAnAgent",
        ["kiro"],
    )


def test_a_setting_that_cannot_be_read_says_who_wrote_it(story):
    answer = story.write("reviewers", "dan", {"usernames": []}, by=ADMIN)
    assert answer.reason is Reason.INVALID
    assert (answer.audit["decision"], answer.audit["reason"], answer.chain["kind"]) == (
        "refuse",
        "Invalid",
        "Human",
    )
