"""An approval covers only those protected dependents that reviewers were shown."""

import pytest

from countersign.api.dependents import MAX_LISTED
from countersign.api.names import ANNOTATION_DEPENDENTS
from countersign.decision.response import Reason
from countersign.kube.api import ApiError
from countersign.presentation.request_view import parse_change_request_view
from countersign.presentation.warnings import list_warnings
from tests.support.kinds import build_api_path
from tests.support.objects import NOW
from tests.support.replicas import KIRO_USER
from tests.webhook._workloads import (
    approve_deletion,
    build_creator_metadata,
    create_dependent,
    create_object,
    request_deletion,
)

PVCS = "persistentvolumeclaims"


@pytest.fixture(autouse=True)
def _allow_own_work(story):
    story.update_spec("protectedenvironments", "default", ownWork="24h")


def read_warnings(story, request):
    view = parse_change_request_view(story.world.get("changerequests", request))
    return " ".join("".join(each.line) for each in list_warnings(view, NOW))


@pytest.mark.parametrize("owner", ["services", "deployments", PVCS])
@pytest.mark.parametrize("kind", ["deployments", "httproutes"])
def test_owner_is_own_work_only_while_its_dependents_are(story, owner, kind):
    create_object(story, owner)
    create_dependent(story, kind, "mine", owner)
    assert request_deletion(story, owner).reason is Reason.OWN_WORK
    create_dependent(story, kind, "ledger", owner, by=None)
    assert "ledger" in read_warnings(story, approve_deletion(story, owner))
    assert request_deletion(story, owner).reason is Reason.APPROVED


@pytest.mark.parametrize("kind", ["deployments", PVCS])
def test_persons_object_does_not_become_own_work_through_a_built_in_owner(story, kind):
    story.add_namespace("preview", annotations=build_creator_metadata(KIRO_USER)["annotations"])
    create_object(story, "services", within="preview")
    create_dependent(story, kind, "ledger", "services", within="preview", by=None)
    assert story.delete("preview").reason is Reason.PENDING
    assert request_deletion(story, kind, "ledger", within="preview").reason is Reason.PENDING


def test_what_an_operator_creates_for_own_work_is_own_work(story):
    create_object(story, "rabbitmqclusters")
    for kind in ("services", PVCS):
        create_dependent(story, kind, "server", "rabbitmqclusters", by=None)
    assert request_deletion(story, "rabbitmqclusters").reason is Reason.OWN_WORK


def test_owner_of_what_is_never_own_work_requires_approval(story):
    create_object(story, "services")
    create_dependent(story, "kafkatopics", "orders", "services")
    assert "Kafka topic orders" in read_warnings(story, approve_deletion(story, "services"))


def test_super_stream_requires_approval_even_as_the_agents_own(story):
    """It has no finalizer, but owns Queues. A preview's copy can name production's queues."""
    create_object(story, "superstreams")
    assert request_deletion(story, "superstreams").reason is Reason.PENDING


def test_long_chain_is_listed_to_its_end_outside_the_statement(story):
    create_object(story, "services", "link-0")
    for number in range(30):
        create_dependent(story, "services", f"link-{number + 1}", "services", f"link-{number}")
    create_dependent(story, PVCS, "data", "services", "link-30")
    create_dependent(story, "deployments", "ledger", PVCS, "data", by=None)
    request = approve_deletion(story, "services", "link-0")
    assert "Deployment ledger" in read_warnings(story, request)
    assert "ledger" not in story.world.get("changerequests", request)["spec"]["statement"]


@pytest.mark.parametrize("kind", ["deployments", PVCS])
def test_later_dependent_ends_the_request_even_in_place_of_another(story, kind):
    create_object(story, "services", by=None)
    create_dependent(story, kind, "shown", "services")
    first = approve_deletion(story, "services")
    story.world.delete(kind, "shown", namespace="payments")
    assert request_deletion(story, "services").reason is Reason.APPROVED
    create_dependent(story, kind, "ledger", "services")
    assert approve_deletion(story, "services") != first
    assert request_deletion(story, "services").reason is Reason.APPROVED


@pytest.mark.parametrize("count", [0, MAX_LISTED + 5])
def test_one_more_dependent_ends_the_request(story, count):
    create_object(story, "services", by=None)
    for number in range(count):
        create_dependent(story, "deployments", f"web-{number}", "services")
    request = approve_deletion(story, "services")
    assert ("5 more" in read_warnings(story, request)) is bool(count)
    assert request_deletion(story, "services").reason is Reason.APPROVED
    create_dependent(story, "deployments", "ledger", "services")
    assert request_deletion(story, "services").reason is Reason.PENDING


def drop_list(_, document):
    document["metadata"].get("annotations", {}).pop(ANNOTATION_DEPENDENTS, None)


def shorten_list(_, document):
    annotations = document["metadata"]["annotations"]
    annotations[ANNOTATION_DEPENDENTS] = annotations[ANNOTATION_DEPENDENTS][:10]


@pytest.mark.parametrize("kind", ["deployments", PVCS])
def test_request_without_a_list_covers_no_dependent(story, kind):
    """An earlier version wrote no list, and another webhook may drop it."""
    create_object(story, "services", by=None)
    create_dependent(story, kind, "ledger", "services")
    first = approve_deletion(story, "services")
    story.world.update("changerequests", first, lambda request: drop_list("", request))
    assert approve_deletion(story, "services") != first
    assert request_deletion(story, "services").reason is Reason.APPROVED


def test_target_without_dependents_needs_no_list(story):
    story.main.api.policy = drop_list
    create_object(story, "services", by=None)
    approve_deletion(story, "services")
    assert request_deletion(story, "services").reason is Reason.APPROVED
    create_dependent(story, "deployments", "ledger", "services")
    assert not request_deletion(story, "services").allowed


@pytest.mark.parametrize("mutate", [drop_list, shorten_list])
def test_nobody_is_asked_to_approve_a_request_that_would_lose_its_list(story, mutate):
    create_object(story, "services", by=None)
    create_dependent(story, "deployments", "ledger", "services")
    story.main.api.policy = mutate
    for _ in range(2):
        answer = request_deletion(story, "services")
        assert not answer.allowed
        assert f"removes or changes the annotation {ANNOTATION_DEPENDENTS}" in answer.message
    assert story.world.list_change_requests() == []
    story.main.api.policy = lambda *_: None
    approve_deletion(story, "services")
    assert request_deletion(story, "services").reason is Reason.APPROVED


@pytest.mark.parametrize(
    ("kind", "status", "reason"),
    [
        ("deployments", 500, Reason.UNABLE),
        ("httproutes", 429, Reason.UNABLE),
        ("httproutes", 500, Reason.OWN_WORK),
    ],
)
def test_only_a_broken_third_party_kind_is_left_out_of_the_search(story, kind, status, reason):
    create_object(story, "services")
    story.main.api.failing["GET", build_api_path(kind, namespace="payments")] = ApiError(
        status, "broken"
    )
    assert request_deletion(story, "services").reason is reason


def test_deleting_a_class_does_not_list_every_workload_of_the_cluster(story):
    create_object(story, "storageclasses", within="", by=None)
    story.main.api.failing["GET", build_api_path("deployments")] = ApiError(0, "too slow")
    approve_deletion(story, "storageclasses", within="")
    assert request_deletion(story, "storageclasses", within="").reason is Reason.APPROVED
