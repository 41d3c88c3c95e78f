"""A rejection is about the object: it ends the overlapping requests, and its cool-off is theirs."""

import pytest

from countersign.decision.response import Reason
from countersign.presentation.request_view import parse_change_request_view
from countersign.presentation.warnings import list_warnings
from tests.operator._rounds import DAY, SECOND, reconcile_requests
from tests.support.objects import HOUR, KIRO, MINUTE
from tests.support.operator import OperatorHarness
from tests.support.replicas import get_change_request_name
from tests.webhook._workloads import (
    build_scale_request,
    create_dependent,
    create_object,
    request_deletion,
)

ATTEMPTS = {
    "deployment": lambda story: request_deletion(story, "deployments"),
    "scale": lambda story: story.main.ask(build_scale_request(story, "deployments", None)),
    "namespace": lambda story: story.delete(),
    "owned service": lambda story: request_deletion(story, "services", "owned"),
    "service": lambda story: request_deletion(story, "services"),
    "other namespace": lambda story: story.delete("staging"),
}


@pytest.fixture(autouse=True)
def _objects(story):
    story.add_namespace("staging")
    create_object(story, "deployments", by=None, spec={"replicas": 3})
    create_object(story, "services", by=None)
    create_dependent(story, "services", "owned", "deployments", by=None)


def ask(story, attempt):
    answer = ATTEMPTS[attempt](story)
    assert answer.reason is Reason.PENDING, answer.message
    return get_change_request_name(answer)


def reject(story, name, by="bob", comment="it is live", **options):
    assert story.sign(name, by, verdict="Reject", comment=comment, **options).allowed
    story.wait(SECOND)


def view(story, name):
    reconcile_requests(OperatorHarness(story.world))
    return parse_change_request_view(story.world.get("changerequests", name))


@pytest.mark.parametrize(
    ("rejected", "approved", "ends"),
    [
        ("deployment", "scale", True),
        ("scale", "deployment", True),
        ("deployment", "namespace", True),
        ("namespace", "deployment", True),
        ("scale", "namespace", True),
        ("owned service", "deployment", True),
        ("deployment", "owned service", True),
        ("owned service", "scale", False),
        ("deployment", "service", False),
        ("namespace", "other namespace", False),
    ],
)
def test_rejection_ends_an_approved_request_that_overlaps(story, rejected, approved, ends):
    first, second = ask(story, rejected), ask(story, approved)
    story.sign(second, "carol")
    reject(story, first)
    assert ATTEMPTS[approved](story).allowed is not ends
    if ends:
        assert view(story, second).message == f'bob rejected it together with {first}: "it is live"'


def test_rejection_ends_no_request_of_another_agent(story):
    other = story.add_agent("other")
    theirs = get_change_request_name(story.delete(by=other))
    story.sign(theirs)
    reject(story, ask(story, "deployment"))
    assert story.delete(by=other).allowed


@pytest.mark.parametrize("knows_request", [True, False])
def test_replica_whose_cache_lacks_the_rejection_still_denies(story, knows_request):
    approved = ask(story, "owned service")
    story.sign(approved)
    lagging = story.add_replica()
    lagging.state.freeze()
    name = ask(story, "namespace")
    if knows_request:
        lagging.state.thaw()
        lagging.state.freeze()
    reject(story, name)
    story.main = lagging
    answer = ATTEMPTS["owned service"](story)
    assert not answer.allowed
    assert get_change_request_name(answer) != approved


def test_running_operator_ends_the_others_at_once_and_for_good(story):
    operator = OperatorHarness(story.world)
    namespace, deployment = ask(story, "namespace"), ask(story, "deployment")
    story.sign(deployment)
    reconcile_requests(operator)
    reconcile_requests(operator)
    story.sign(namespace, verdict="Reject")
    reconcile_requests(operator)
    assert story.world.get("changerequests", deployment)["status"]["outcome"] == "Rejected"

    story.world.delete("changerequests", namespace)
    assert not ATTEMPTS["deployment"](story).allowed


@pytest.mark.parametrize("attempt", ["deployment", "scale", "namespace"])
@pytest.mark.parametrize("change", ["edited", "recreated"])
def test_no_request_opens_for_the_object_or_what_contains_it_in_the_cool_off(
    story, attempt, change
):
    name = ask(story, "deployment")
    reject(story, name)
    if change == "recreated":
        story.world.delete("deployments", "web", namespace="payments")
        create_object(story, "deployments", by=None, spec={"replicas": 3})
    else:
        story.world.update(
            "deployments", "web", lambda it: it["spec"].update(paused=True), namespace="payments"
        )
    story.wait(59 * MINUTE)
    assert ATTEMPTS[attempt](story).message.startswith(f"REJECTED BY A HUMAN: {name}. ")
    assert len(story.world.list_change_requests()) == 1
    story.wait(MINUTE)
    story.sign(ask(story, attempt))
    assert ATTEMPTS[attempt](story).allowed


def test_no_request_opens_for_the_owner_of_a_rejected_object(story):
    reject(story, ask(story, "owned service"))
    assert ATTEMPTS["deployment"](story).reason is Reason.REJECTED


def test_agent_can_ask_for_a_part_at_once(story):
    earlier = ask(story, "service")
    reject(story, ask(story, "namespace"))
    again = ask(story, "service")
    assert again != earlier
    story.sign(again)
    assert ATTEMPTS["service"](story).allowed


def test_reviewer_can_reject_overlapping_requests_together_but_approve_neither(story):
    namespace, service = ask(story, "namespace"), ask(story, "service")
    reject(story, namespace)
    assert "together with" in story.sign(service, "carol").message
    reject(story, service)
    assert ATTEMPTS["service"](story).reason is Reason.REJECTED
    assert not story.sign(service, "carol", verdict="Reject").allowed


def test_pending_review_warns_of_the_latest_three_rejections_in_its_namespace_for_a_day(story):
    story.main = story.add_replica(request_ttl=2 * DAY)
    pending = ask(story, "deployment")
    for name in ("a", "b", "c", "d"):
        create_object(story, "services", name, by=None)
        reject(
            story, get_change_request_name(request_deletion(story, "services", name)), comment=name
        )
    reject(story, ask(story, "other namespace"))
    request = view(story, pending)
    assert request.rejections == tuple(
        f'bob rejected "Delete Service payments/{name}": "{name}"' for name in "dcb"
    )
    assert list_warnings(request, story.world.now)[0].headline == "After a rejection"
    story.wait(DAY)
    assert view(story, pending).rejections == ()


@pytest.fixture
def requested(story):
    """The agent has asked to delete its own Deployment, when no own work was allowed."""
    created_by = {"kube-countersign.dev/created-by": KIRO}
    story.add_namespace("preview", annotations=created_by)
    create_object(story, "deployments", within="preview")
    name = get_change_request_name(request_deletion(story, "deployments", within="preview"))
    story.update_spec("protectedenvironments", "default", ownWork="48h")
    return name


def may_delete_preview(story):
    deployment = request_deletion(story, "deployments", within="preview").allowed
    assert story.delete("preview", dry_run=True).allowed == deployment
    return deployment


@pytest.mark.parametrize(
    ("by", "is_own"), [("", False), (KIRO, False), ("alice@example.com", True)]
)
def test_requested_object_is_no_own_work_unless_a_sponsor_withdraws(story, requested, by, is_own):
    if by:
        story.withdraw(requested, by)
    assert may_delete_preview(story) is is_own


@pytest.mark.usefixtures("requested")
def test_object_is_own_work_again_once_its_request_has_expired(story):
    story.wait(24 * HOUR)
    assert may_delete_preview(story)


def test_replica_whose_cache_lacks_the_request_sees_no_own_work_either(story):
    story.update_spec("protectedenvironments", "default", ownWork="48h")
    create_object(story, "deployments", "own")
    lagging = story.add_replica()
    lagging.state.freeze()
    create_dependent(story, "services", "hers", "deployments", "own", by=None)
    assert request_deletion(story, "deployments", "own").reason is Reason.PENDING
    story.world.delete("services", "hers", namespace="payments")
    story.main = lagging
    assert request_deletion(story, "deployments", "own").reason is Reason.PENDING


def test_status_that_says_approved_allows_nothing(story):
    name = ask(story, "service")
    story.world.update(
        "changerequests", name, lambda each: each.update(status={"outcome": "Approved"})
    )
    assert story.world.list_change_requests()[0].approved
    assert not ATTEMPTS["service"](story).allowed
