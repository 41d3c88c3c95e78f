"""What replaces an approved deletion is not own work."""

import pytest

from countersign.decision.response import Reason
from tests.operator._rounds import reconcile_requests
from tests.support.objects import HOUR
from tests.support.operator import OperatorHarness
from tests.support.replicas import KIRO_USER
from tests.webhook._reviews import SECOND, request_and_approve_deletion
from tests.webhook._workloads import (
    approve_deletion,
    build_creator_metadata,
    build_scale_request,
    create_dependent,
    create_object,
    request_deletion,
    set_pvc_manager,
)

PVCS = "persistentvolumeclaims"


@pytest.fixture(autouse=True)
def _allow_own_work(story):
    story.update_spec("protectedenvironments", "default", ownWork="24h")


def delete_with_approval(story, plural, name="web", within="payments"):
    create_object(story, plural, name, within=within, by=None)
    approve_deletion(story, plural, name, within=within)
    story.world.delete(plural, name, namespace=within)


@pytest.mark.parametrize("kind", ["deployments", "statefulsets", "services", "httproutes", PVCS])
def test_replacement_requires_approval_but_its_neighbours_do_not(story, kind):
    delete_with_approval(story, kind)
    create_object(story, kind)
    create_object(story, kind, "scratch")
    create_object(story, "cronjobs")
    assert request_deletion(story, kind).reason is Reason.PENDING
    assert request_deletion(story, kind, "scratch").reason is Reason.OWN_WORK
    assert request_deletion(story, "cronjobs").reason is Reason.OWN_WORK


def test_replacement_cannot_be_scaled_to_zero(story):
    delete_with_approval(story, "statefulsets")
    create_object(story, "statefulsets", spec={"replicas": 3})
    assert story.main.ask(build_scale_request(story, "statefulsets", None)).reason is Reason.PENDING


def test_recreating_own_work_stays_free(story):
    for _ in range(2):
        create_object(story, "deployments")
        assert request_deletion(story, "deployments").reason is Reason.OWN_WORK
        story.world.delete("deployments", "web", namespace="payments")


def test_new_pvc_of_a_replaced_stateful_set_requires_approval(story):
    delete_with_approval(story, "statefulsets", "db")
    for name in ("db", "scratch"):
        create_object(
            story,
            "statefulsets",
            name,
            spec={"volumeClaimTemplates": [{"metadata": {"name": "data"}}]},
        )
        create_object(story, PVCS, f"data-{name}-1", by=None)
        set_pvc_manager(story, f"data-{name}-1")
    assert request_deletion(story, PVCS, "data-db-1").reason is Reason.PENDING
    assert request_deletion(story, PVCS, "data-scratch-1").reason is Reason.OWN_WORK


def test_replacement_cannot_be_deleted_with_an_own_owner(story):
    delete_with_approval(story, "deployments")
    create_object(story, "services")
    create_dependent(story, "deployments", "web", "services")
    assert request_deletion(story, "services").reason is Reason.PENDING


def test_replacement_cannot_be_deleted_with_an_own_namespace(story):
    story.add_namespace("preview", annotations=build_creator_metadata(KIRO_USER)["annotations"])
    delete_with_approval(story, "deployments", within="preview")
    reconcile_requests(OperatorHarness(story.world))
    assert story.delete("preview").reason is Reason.OWN_WORK
    create_object(story, "deployments", within="preview")
    assert story.delete("preview").reason is Reason.PENDING


@pytest.mark.parametrize("kind", ["deployments", PVCS])
def test_replacement_of_what_went_with_its_owner_requires_approval(story, kind):
    create_object(story, "services", by=None)
    create_dependent(story, kind, "db", "services", by=None)
    approve_deletion(story, "services")
    story.world.delete(kind, "db", namespace="payments")
    create_object(story, kind, "db")
    assert request_deletion(story, kind, "db").reason is Reason.PENDING


def test_refilling_a_namespace_that_was_emptied_with_approval_is_not_own_work(story):
    create_object(story, "deployments", "earlier")
    story.wait(SECOND)
    request_and_approve_deletion(story)
    create_object(story, "deployments")
    story.wait(2 * HOUR)
    assert request_deletion(story, "deployments").reason is Reason.PENDING
    assert request_deletion(story, "deployments", "earlier").reason is Reason.OWN_WORK
