"""What an approval to scale to zero or to delete covers, and when a change request ends early.
These tests run the webhook and the operator together.
"""

import pytest

from countersign.api.names import ANNOTATION_REPLICAS, ANNOTATION_WITHDRAWN
from countersign.decision.response import Reason
from countersign.presentation.request_view import parse_change_request_view
from countersign.presentation.titles import format_title
from tests.operator._rounds import reconcile_requests
from tests.support.objects import MINUTE, build_user_info
from tests.support.replicas import KIRO_USER, get_change_request_name, get_status_cause
from tests.webhook._workloads import build_scale_request, create_object, request_deletion


@pytest.fixture(params=["deployments", "statefulsets"])
def kind(request, story):
    create_object(story, request.param, by=None, spec={"replicas": 3})
    return request.param


def request_scale_to_zero(story, kind, by=KIRO_USER):
    return story.main.ask(build_scale_request(story, kind, None, by=by))


def update_workload_spec(story, kind, **spec):
    story.world.update(kind, "web", lambda each: each["spec"].update(spec), namespace="payments")


def annotate_request(story, request, annotations):
    story.world.update(
        "changerequests", request, lambda each: each["metadata"].update(annotations=annotations)
    )


def submit_verdict(story, answer, verdict="Approve"):
    assert story.sign(get_change_request_name(answer), verdict=verdict).allowed
    return get_change_request_name(answer)


def test_scale_to_zero_request_has_its_own_title_and_its_approval_does_not_cover_deletion(
    story, kind
):
    assert "Not scaled to zero" in request_scale_to_zero(story, kind).message
    title = format_title(
        parse_change_request_view(
            story.world.get(
                "changerequests", submit_verdict(story, request_scale_to_zero(story, kind))
            )
        )
    )
    assert (title.split()[0], title.partition("/")[2]) == ("Scale", "web from 3 replicas to zero")
    update_workload_spec(story, kind, replicas=5)
    assert request_scale_to_zero(story, kind).reason is Reason.APPROVED
    assert (
        story.main.ask(build_scale_request(story, kind, 0, subresource="")).reason
        is Reason.APPROVED
    )
    assert request_deletion(story, kind).reason is Reason.PENDING
    owned = build_scale_request(story, kind, 0, subresource="")
    owned.object["metadata"] = {**owned.object["metadata"], "ownerReferences": [{"uid": "gone"}]}
    assert not story.main.ask(owned).allowed
    update_workload_spec(story, kind, replicas=0)
    assert request_deletion(story, kind).reason is Reason.PENDING


def test_scale_to_zero_approval_can_be_used_only_once(story, operator, kind):
    submit_verdict(story, request_scale_to_zero(story, kind))
    update_workload_spec(story, kind, replicas=0)
    assert reconcile_requests(operator)["outcome"] == "Executed"
    update_workload_spec(story, kind, replicas=3)
    assert request_scale_to_zero(story, kind).reason is Reason.PENDING


def test_deletion_approval_survives_autoscaling_and_covers_scaling_to_zero(story, operator, kind):
    first = get_change_request_name(request_deletion(story, kind))
    update_workload_spec(story, kind, replicas=5)
    assert reconcile_requests(operator, after=MINUTE)["outcome"] == "Pending"
    assert submit_verdict(story, request_deletion(story, kind)) == first
    assert request_scale_to_zero(story, kind).reason is Reason.APPROVED
    assert request_scale_to_zero(story, kind, story.add_agent("other")).reason is Reason.PENDING
    update_workload_spec(story, kind, replicas=0)
    assert request_deletion(story, kind).reason is Reason.APPROVED


@pytest.mark.parametrize("ask", [request_scale_to_zero, request_deletion])
def test_spec_change_other_than_replicas_invalidates_the_approval(story, kind, ask):
    submit_verdict(story, ask(story, kind))
    update_workload_spec(story, kind, replicas=5, minReadySeconds=1)
    assert (request_scale_to_zero(story, kind).reason, request_deletion(story, kind).reason) == (
        Reason.PENDING,
        Reason.PENDING,
    )


@pytest.mark.parametrize("ask", [request_scale_to_zero, request_deletion])
def test_scaling_a_workload_does_not_cancel_the_rejection_of_its_change_request(story, kind, ask):
    submit_verdict(story, ask(story, kind), "Reject")
    update_workload_spec(story, kind, replicas=2)
    assert ask(story, kind).reason is Reason.REJECTED


def test_rejection_missing_from_the_cache_still_blocks_a_previously_approved_scale_to_zero(
    story, kind
):
    request = submit_verdict(story, request_deletion(story, kind))
    assert request_scale_to_zero(story, kind).allowed
    story.main.state.freeze("approvals")
    assert story.sign(request, "carol", verdict="Reject").allowed
    assert not request_scale_to_zero(story, kind).allowed


def test_deletion_approved_at_zero_replicas_needs_new_approval_after_scale_up(story, kind):
    update_workload_spec(story, kind, replicas=0)
    submit_verdict(story, request_deletion(story, kind))
    update_workload_spec(story, kind, replicas=3)
    assert request_deletion(story, kind).reason is Reason.PENDING


@pytest.mark.parametrize(
    "notes",
    [{}, {ANNOTATION_REPLICAS: "5"}, {ANNOTATION_REPLICAS: "three"}],
    ids=["older", "wrong", "no number"],
)
def test_unannotated_approval_covers_deletion_and_scale_to_zero_until_replicas_change(
    story, kind, notes
):
    annotate_request(story, submit_verdict(story, request_deletion(story, kind)), notes)
    assert (request_scale_to_zero(story, kind).reason, request_deletion(story, kind).reason) == (
        Reason.APPROVED,
        Reason.APPROVED,
    )
    update_workload_spec(story, kind, replicas=5)
    assert request_deletion(story, kind).reason is Reason.PENDING


@pytest.mark.parametrize("ask", [request_scale_to_zero, request_deletion])
def test_request_expires_permanently_when_its_target_changes(story, operator, kind, ask):
    update_workload_spec(story, kind, minReadySeconds=1)
    first = get_change_request_name(ask(story, kind))
    update_workload_spec(story, kind, minReadySeconds=2)
    assert reconcile_requests(operator)["outcome"] == "Expired"
    update_workload_spec(story, kind, minReadySeconds=1)
    assert get_status_cause(story.sign(first), "fault") == "RequestEnded"
    assert submit_verdict(story, ask(story, kind)) != first
    assert ask(story, kind).allowed


def test_withdrawn_request_cannot_be_approved(story, operator):
    first = get_change_request_name(story.delete())
    annotate_request(story, first, {ANNOTATION_WITHDRAWN: "alice@example.com"})
    assert reconcile_requests(operator)["message"] == "It was withdrawn by alice@example.com."
    assert get_status_cause(story.sign(first), "fault") == "RequestEnded"
    assert get_change_request_name(story.delete()) != first


@pytest.mark.parametrize(("person", "is_enough"), [("alice", True), ("frank", False)])
def test_agent_using_a_developers_username_needs_as_many_approvals_as_that_developer(
    story, person, is_enough
):
    story.world.create(
        "agentidentities",
        "assisted",
        spec={"sponsorFrom": "Username", "subjects": [{"kind": "Group", "name": "via-agent"}]},
    )
    agent = build_user_info(f"{person}@example.com", "via-agent")
    request = submit_verdict(story, story.delete(by=agent))
    assert story.delete(by=agent).allowed is is_enough
    assert story.sign(request, "carol").allowed
    assert story.delete(by=agent).allowed
