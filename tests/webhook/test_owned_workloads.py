"""An object of an unprotected kind is protected like the workloads that it owns."""

from datetime import timedelta

import pytest

from countersign.api.names import ANNOTATION_CREATED_BY, LABEL_AGENT
from countersign.decision.response import Reason
from tests.support.objects import KIRO
from tests.support.replicas import KIRO_USER, get_change_request_name
from tests.webhook._reviews import set_owner_reference

OWN = {"labels": {LABEL_AGENT: "kiro"}, "annotations": {ANNOTATION_CREATED_BY: KIRO}}


@pytest.fixture
def delete_owner(story):
    story.update_spec("protectedenvironments", "default", ownWork="24h")
    kind = story.world.create("configmaps", "web", namespace="payments")["kind"]
    served = {"kind": kind, "name": "configmaps", "namespaced": True}
    story.world.put("/api/v1", {"resources": [served]})
    request = story.world.build_deletion_request(
        KIRO_USER, "configmaps", "web", namespace="payments"
    )
    return lambda: story.main.ask(request)


def create_dependant(story, plural="deployments", name="web", **metadata):
    story.world.create(plural, name, namespace="payments", **metadata)
    set_owner_reference(story, plural, name, "configmaps")


def test_owner_of_a_persons_workload_requires_approval(story, delete_owner):
    assert delete_owner().reason is Reason.NOT_HELD
    create_dependant(story)
    request = get_change_request_name(delete_owner())
    [stored] = story.world.list_change_requests()
    assert stored.change.lines == ("deployments.apps payments/web: deleted with it",)
    story.sign(request)
    assert delete_owner().reason is Reason.APPROVED


def test_owner_is_free_where_workloads_are(story, delete_owner):
    create_dependant(story)
    story.update_spec("protectedenvironments", "default", protect="Data")
    assert delete_owner().reason is Reason.NOT_HELD


def test_owner_is_own_work_only_while_all_its_workloads_are(story, delete_owner):
    create_dependant(story, **OWN)
    assert delete_owner().reason is Reason.OWN_WORK
    create_dependant(story, "services")
    assert delete_owner().reason is Reason.PENDING
    story.world.delete("services", "web", namespace="payments")
    story.wait(timedelta(hours=25))
    assert delete_owner().reason is Reason.PENDING


@pytest.mark.parametrize(
    "listed",
    [{"group": "", "resource": "configmaps"}, {"group": "apps", "resource": "deployments"}],
)
def test_listed_kind_is_never_own_work(story, delete_owner, listed):
    create_dependant(story, **OWN)
    story.update_spec("protectedenvironments", "default", resources=[listed], protect="Data")
    assert delete_owner().reason is Reason.PENDING
