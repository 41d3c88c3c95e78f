"""An agent needs approval to delete a custom resource that has a finalizer."""

import pytest

from countersign.api.names import ANNOTATION_CREATED_BY, LABEL_AGENT
from countersign.decision.response import Reason
from countersign.kube.api import ApiError
from tests.support.objects import KIRO, build_user_info
from tests.support.replicas import KIRO_USER, get_change_request_name
from tests.support.world import build_api_path
from tests.webhook._reviews import set_owner_reference

FINALIZER = "example.com/delete-instance"
OWN = {"labels": {LABEL_AGENT: "kiro"}, "annotations": {ANNOTATION_CREATED_BY: KIRO}}


def delete(story, user=KIRO_USER, namespace="payments"):
    return story.main.ask(
        story.world.build_deletion_request(user, "things", "web", namespace=namespace)
    )


@pytest.mark.parametrize("namespace", ["payments", ""])
def test_deletion_waits_for_approval_even_where_only_data_is_protected(story, namespace):
    story.update_spec("protectedenvironments", "default", protect="Data")
    story.world.create("things", "web", namespace=namespace, finalizers=[FINALIZER])
    denial = delete(story, namespace=namespace)
    assert f"(finalizer {FINALIZER})" in denial.message
    [stored] = story.world.list_change_requests()
    assert (stored.change.lines, stored.losses.volumes) == ((), 0)
    story.sign(get_change_request_name(denial))
    assert delete(story, namespace=namespace).reason is Reason.APPROVED


@pytest.mark.parametrize("user", ["alice@example.com", "system:serviceaccount:ci:deployer"])
def test_nobody_else_needs_approval(story, user):
    story.update_spec("protectedenvironments", "default", protectFrom="Everyone")
    story.world.create("things", "web", namespace="payments", finalizers=[FINALIZER])
    assert delete(story, build_user_info(user)).reason is Reason.NOT_HELD


@pytest.mark.parametrize(
    ("finalizer", "reason"), [(FINALIZER, Reason.PENDING), ("orphan", Reason.OWN_WORK)]
)
def test_agents_own_workload_does_not_make_its_owner_own_work(story, finalizer, reason):
    story.update_spec("protectedenvironments", "default", ownWork="24h")
    story.world.create("things", "web", namespace="payments", finalizers=[finalizer], **OWN)
    story.world.create("deployments", "web", namespace="payments", **OWN)
    set_owner_reference(story, "deployments", "web", "things")
    assert delete(story).reason is reason


@pytest.mark.parametrize("status", [403, 500])
def test_denial_names_both_remedies_only_if_the_kind_may_not_be_read(story, status):
    story.world.create("things", "web", namespace="payments", finalizers=[FINALIZER])
    story.main.api.failing["GET", build_api_path("things", "web", namespace="payments")] = ApiError(
        status, "no"
    )
    denial = delete(story)
    assert (denial.allowed, list(story.world.list_change_requests())) == (False, [])
    assert denial.reason is (Reason.FORBIDDEN if status == 403 else Reason.UNABLE)
    for words in (FINALIZER, "aggregate-to-webhook", "exemptFinalizers"):
        assert (words in denial.message) == (status == 403)
