"""What a signature for a stop or a deletion covers, and when a request ends early: webhook and
operator together.
"""

import pytest

from countersign.api.names import ANNOTATION_REPLICAS, ANNOTATION_WITHDRAWN
from countersign.decision.response import Reason
from countersign.presentation.request_view import read_request
from countersign.presentation.titles import format_title
from tests.operator._rounds import see
from tests.support.objects import MINUTE, user
from tests.support.replicas import KIRO_USER, cause, request_in
from tests.webhook._workloads import delete, put, scale


@pytest.fixture(params=["deployments", "statefulsets"])
def kind(request, story):
    put(story, request.param, by=None, spec={"replicas": 3})
    return request.param


def stop(story, kind, by=KIRO_USER):
    return story.main.ask(scale(story, kind, None, by=by))


def change(story, kind, **spec):
    story.world.update(kind, "web", lambda each: each["spec"].update(spec), namespace="payments")


def note(story, request, notes):
    story.world.update(
        "changerequests", request, lambda each: each["metadata"].update(annotations=notes)
    )


def signed(story, answer, verdict="Approve"):
    assert story.sign(request_in(answer), verdict=verdict).allowed
    return request_in(answer)


def test_a_stop_is_called_one_and_covers_no_deletion(story, kind):
    assert "Not scaled to zero" in stop(story, kind).message
    title = format_title(
        read_request(story.world.get("changerequests", signed(story, stop(story, kind))))
    )
    assert (title.split()[0], title.partition("/")[2]) == ("Scale", "web from 3 replicas to zero")
    change(story, kind, replicas=5)
    assert stop(story, kind).reason is Reason.APPROVED
    assert story.main.ask(scale(story, kind, 0, subresource="")).reason is Reason.APPROVED
    assert delete(story, kind).reason is Reason.PENDING
    owned = scale(story, kind, 0, subresource="")
    owned.object["metadata"] = {**owned.object["metadata"], "ownerReferences": [{"uid": "gone"}]}
    assert not story.main.ask(owned).allowed
    change(story, kind, replicas=0)
    assert delete(story, kind).reason is Reason.PENDING


def test_a_signed_stop_is_used_once(story, operator, kind):
    signed(story, stop(story, kind))
    change(story, kind, replicas=0)
    assert see(operator)["outcome"] == "Executed"
    change(story, kind, replicas=3)
    assert stop(story, kind).reason is Reason.PENDING


def test_a_signed_deletion_outlives_an_autoscaler_and_covers_the_stop(story, operator, kind):
    first = request_in(delete(story, kind))
    change(story, kind, replicas=5)
    assert see(operator, after=MINUTE)["outcome"] == "Pending"
    assert signed(story, delete(story, kind)) == first
    assert stop(story, kind).reason is Reason.APPROVED
    assert stop(story, kind, story.agent("other")).reason is Reason.PENDING
    change(story, kind, replicas=0)
    assert delete(story, kind).reason is Reason.APPROVED


@pytest.mark.parametrize("ask", [stop, delete])
def test_any_other_change_ends_a_signature(story, kind, ask):
    signed(story, ask(story, kind))
    change(story, kind, replicas=5, minReadySeconds=1)
    assert (stop(story, kind).reason, delete(story, kind).reason) == (
        Reason.PENDING,
        Reason.PENDING,
    )


@pytest.mark.parametrize("ask", [stop, delete])
def test_scaling_does_not_end_a_rejection(story, kind, ask):
    signed(story, ask(story, kind), "Reject")
    change(story, kind, replicas=2)
    assert ask(story, kind).reason is Reason.REJECTED


def test_a_rejection_that_memory_lacks_ends_the_covered_stop(story, kind):
    request = signed(story, delete(story, kind))
    assert stop(story, kind).allowed
    story.main.state.freeze("approvals")
    assert story.sign(request, "carol", verdict="Reject").allowed
    assert not stop(story, kind).allowed


def test_what_was_signed_away_as_stopped_and_runs_again_waits(story, kind):
    change(story, kind, replicas=0)
    signed(story, delete(story, kind))
    change(story, kind, replicas=3)
    assert delete(story, kind).reason is Reason.PENDING


@pytest.mark.parametrize(
    "notes",
    [{}, {ANNOTATION_REPLICAS: "5"}, {ANNOTATION_REPLICAS: "three"}],
    ids=["older", "wrong", "no number"],
)
def test_without_a_true_note_a_signature_counts_for_both_at_that_size(story, kind, notes):
    note(story, signed(story, delete(story, kind)), notes)
    assert (stop(story, kind).reason, delete(story, kind).reason) == (
        Reason.APPROVED,
        Reason.APPROVED,
    )
    change(story, kind, replicas=5)
    assert delete(story, kind).reason is Reason.PENDING


@pytest.mark.parametrize("ask", [stop, delete])
def test_a_request_ends_when_its_target_changes_and_stays_ended(story, operator, kind, ask):
    change(story, kind, minReadySeconds=1)
    first = request_in(ask(story, kind))
    change(story, kind, minReadySeconds=2)
    assert see(operator)["outcome"] == "Expired"
    change(story, kind, minReadySeconds=1)
    assert cause(story.sign(first), "fault") == "RequestEnded"
    assert signed(story, ask(story, kind)) != first
    assert ask(story, kind).allowed


def test_nobody_signs_what_was_withdrawn(story, operator):
    first = request_in(story.delete())
    note(story, first, {ANNOTATION_WITHDRAWN: "alice@example.com"})
    assert see(operator)["message"] == "It was withdrawn by alice@example.com."
    assert cause(story.sign(first), "fault") == "RequestEnded"
    assert request_in(story.delete()) != first


@pytest.mark.parametrize(("person", "is_enough"), [("alice", True), ("frank", False)])
def test_an_agent_with_a_developers_login_needs_as_many_signatures_as_they_do(
    story, person, is_enough
):
    story.world.create(
        "agentidentities",
        "assisted",
        spec={"sponsorFrom": "Username", "subjects": [{"kind": "Group", "name": "via-agent"}]},
    )
    agent = user(f"{person}@example.com", "via-agent")
    request = signed(story, story.delete(by=agent))
    assert story.delete(by=agent).allowed is is_enough
    assert story.sign(request, "carol").allowed
    assert story.delete(by=agent).allowed
