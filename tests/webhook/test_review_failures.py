"""Every failure results in a denial, and that denial is always distinguishable from one by a rule."""

import pytest

from countersign.decision.request import Operation
from countersign.decision.response import Reason
from tests.support.metrics import read_metric_samples
from tests.support.objects import HOUR, build_user_info
from tests.support.replicas import KIRO_USER, get_change_request_name
from tests.webhook._reviews import request_and_approve_deletion

ADMIN = build_user_info("erin@example.com")


def test_replica_with_an_unsynced_cache_denies_requests_and_is_not_ready(story):
    request_and_approve_deletion(story)
    assert story.main.review.check_readiness() == ""
    story.main.state.unable = "namespaces are not synced yet."
    answer = story.delete()
    assert (answer.allowed, answer.reason, answer.code) == (False, Reason.UNABLE, 503)
    assert "namespaces are not synced yet." in answer.message
    assert story.main.review.check_readiness() == "namespaces are not synced yet."


def test_nothing_is_allowed_when_the_live_read_fails(story):
    request_and_approve_deletion(story)
    story.main.live.broken = "read_live"
    for answer in (
        story.delete(),
        story.write("protectedenvironments", "new", {"protectFrom": "Agents"}, by=ADMIN),
        story.sign("any", "carol"),
    ):
        assert (answer.allowed, answer.reason) == (False, Reason.UNABLE)


@pytest.mark.parametrize(
    ("what", "of"),
    [
        ("read_partial", ("persistentvolumeclaims", "data-0", "shop")),
        ("count_losses", ("namespaces", "shop", "")),
    ],
)
def test_failure_to_read_the_target_or_its_pvcs_denies_and_opens_no_change_request(story, what, of):
    story.add_namespace("shop", claims=1)
    story.main.live.broken = what
    answer = story.main.ask(
        story.world.build_deletion_request(KIRO_USER, of[0], of[1], namespace=of[2])
    )
    assert (answer.allowed, answer.reason) == (False, Reason.UNABLE)
    assert story.world.list_change_requests() == []


@pytest.mark.parametrize("what", ["create", "get"])
def test_request_is_denied_if_its_change_request_cannot_be_stored(story, what):
    if what == "get":
        frozen = story.add_replica()
        frozen.state.freeze()
        story.delete()
        frozen.requests.broken = "get"
        answer = story.delete(at=frozen)
    else:
        story.main.requests.broken = "create"
        answer = story.delete()
    assert (answer.allowed, answer.reason) == (False, Reason.UNABLE)


@pytest.mark.parametrize("seconds", [0.0, -1.0])
def test_admission_request_past_its_deadline_is_denied(story, seconds):
    request_and_approve_deletion(story)
    asked = story.world.build_deletion_request(KIRO_USER, "namespaces", "payments")
    answer = story.main.ask(asked, seconds=seconds)
    assert (answer.allowed, answer.reason) == (False, Reason.UNABLE)
    assert story.main.ask(asked, seconds=1).allowed


def test_request_is_denied_if_the_api_server_read_takes_more_than_five_seconds(story):
    request_and_approve_deletion(story)
    story.main.live.seconds = 4.9
    assert story.delete().allowed
    story.main.live.seconds = 5.1
    assert story.delete().reason is Reason.UNABLE, "five seconds at the most"
    story.main.live.seconds = 2
    assert (
        story.main.ask(
            story.world.build_deletion_request(KIRO_USER, "namespaces", "payments"), seconds=1
        ).reason
        is Reason.UNABLE
    )
    story.wait(2 * HOUR)
    story.main.live.seconds = 3
    asked = story.world.build_deletion_request(KIRO_USER, "namespaces", "payments")
    assert story.main.ask(asked, seconds=2).reason is Reason.UNABLE, (
        "too little is left for the count"
    )
    assert len(story.world.list_change_requests()) == 1


def test_request_is_denied_if_the_decision_cannot_be_logged(story):
    request_and_approve_deletion(story)
    story.main.log.broken = True
    for answer in (story.delete(), story.write("agentidentities", "kiro", None, by=ADMIN)):
        assert (answer.allowed, answer.reason) == (False, Reason.UNABLE)
        assert "could not be recorded" in answer.message
    metrics = read_metric_samples(story.main.metrics)
    assert (
        metrics["countersign_decisions_unrecorded_total"]
        == metrics['countersign_undecided_total{cause="unable"}']
        == 2
    )


@pytest.mark.parametrize(
    "where", ["state.snapshot", "live.read_live", "clock.now", "requests.create", "log.append"]
)
def test_unexpected_exception_in_any_dependency_denies_the_request(story, monkeypatch, where):
    port, _, method = where.partition(".")
    if port != "requests":
        request_and_approve_deletion(story)

    def fail(*_, **__):
        raise ZeroDivisionError(where)

    with monkeypatch.context() as patch:
        patch.setattr(getattr(story.main, port), method, fail)
        if port == "clock":
            patch.setattr(story.main.log, "append", lambda _: None)
        answer = story.delete()
    assert (answer.allowed, answer.reason) == (False, Reason.UNABLE)


def test_unrecognised_requests_are_denied_as_unknown(story):
    connect = story.world.build_admission_request(
        KIRO_USER, Operation.CONNECT, "pods", "x", namespace="payments", new={"metadata": {}}
    )
    nameless = story.world.build_admission_request(
        KIRO_USER, Operation.DELETE, "namespaces", "", old={"metadata": {}}
    )
    for asked in (connect, nameless):
        answer = story.main.ask(asked)
        assert (answer.allowed, answer.reason) == (False, Reason.UNKNOWN)
        assert (answer.audit["decision"], answer.log_fields["agents"]) == ("refuse", ["kiro"]), (
            "the record says who it was all the same"
        )


def test_first_denial_of_a_namespace_deletion_reads_only_what_it_would_destroy(story):
    story.delete()
    assert [name for name, _ in story.main.live.asked] == ["count_losses"]


def test_denial_from_the_cache_makes_no_live_read(story):
    request = get_change_request_name(story.delete())
    story.sign(request, "carol", verdict="Reject")
    story.main.live.asked.clear()
    story.delete()
    story.write("reviewers", "mallory", {}, by=KIRO_USER)
    assert story.main.live.asked == []


def test_approved_deletion_needs_one_live_read_of_its_change_request_and_any_successor(story):
    request = request_and_approve_deletion(story)
    story.main.live.asked.clear()
    assert story.delete().allowed
    [(name, asked)] = story.main.live.asked
    assert (name, asked.requests[0]) == ("read_live", request)
    assert len(asked.requests) == 2, "and the next round"
    assert asked.namespace == "payments"
    assert [target.name for target in asked.losses] == ["payments"]
    assert not asked.all_requests


def test_undecidable_request_is_logged_with_its_requester(story):
    request_and_approve_deletion(story)
    story.main.live.broken = "read_live"
    answer = story.delete()
    assert answer.audit == {
        "decision": "refuse",
        "reason": "Unable",
        "agents": "kiro",
        "sponsors": "alice",
        "log": story.main.log.position,
    }
    assert answer.warnings == (f"countersign: {answer.message}",)
    assert answer.log_fields["agents"] == ["kiro"]


def test_unsynced_replica_still_sets_minimal_audit_annotations(story):
    story.main.state.unable = "namespaces are not synced yet."
    assert story.delete().audit == {
        "decision": "refuse",
        "reason": "Unable",
        "log": story.main.log.position,
    }


def test_denied_approval_is_logged_with_its_submitter_and_the_reason(story):
    request = get_change_request_name(story.delete())
    answer = story.sign(request, "bob", creator=KIRO_USER)
    assert (answer.audit["reason"], answer.audit["agents"], answer.audit["fault"]) == (
        "Invalid",
        "kiro",
        "ByAnAgent",
    )
    assert (
        answer.log_fields["changeRequest"],
        answer.log_fields["fault"],
        answer.log_fields["agents"],
    ) == (
        request,
        "ByAnAgent",
        ["kiro"],
    )


def test_invalid_custom_resource_is_logged_with_its_requester(story):
    answer = story.write("reviewers", "dan", {"usernames": []}, by=ADMIN)
    assert answer.reason is Reason.INVALID
    assert (answer.audit["decision"], answer.audit["reason"], answer.log_fields["kind"]) == (
        "refuse",
        "Invalid",
        "Human",
    )
