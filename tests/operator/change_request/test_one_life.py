"""A change request that has ended stays ended, whatever happens to keys, rules and its target.
These tests run the webhook and the operator together.
"""

import pytest

from countersign.decision.blocks import list_blocks
from countersign.decision.response import Reason
from countersign.kube.api import ApiError
from tests.operator._rejections import store_unseen
from tests.operator._rounds import ADMIN, SECOND, reconcile_requests
from tests.support.objects import HOUR, MINUTE, get_software_key
from tests.support.replicas import KIRO_USER, get_change_request_name, get_status_cause
from tests.support.world import build_api_path
from tests.support.write_access import check_access, grant_access, require_access
from tests.webhook._reviews import request_and_approve_deletion
from tests.webhook._workloads import (
    approve_deletion,
    build_scale_request,
    create_dependent,
    create_object,
    request_deletion,
)


def set_approval_rules(story, **rules):
    story.update_spec("protectedenvironments", "default", approvals=rules)


def set_protect_from(story, level):
    story.update_spec("protectedenvironments", "default", protectFrom=level)


def replace_bobs_key(story):
    key = {"name": "new", "publicKey": get_software_key("mallory").public_key}
    story.update_spec("reviewers", "bob", keys=[key])


def get_status(story, request):
    return story.world.get("changerequests", request)["status"]


def assert_opens_a_new_round(story, operator, answer, ended):
    assert get_change_request_name(answer) != ended
    assert reconcile_requests(operator)["outcome"] == "Pending"
    assert get_status_cause(story.sign(ended, "carol"), "fault") == "RequestEnded"


LOSSES_OF_THE_QUORUM = {
    "the quorum rises": lambda story: set_approval_rules(story, required=2),
    "the approver leaves": lambda story: story.world.delete("reviewers", "bob"),
    "the approver gets a new key": replace_bobs_key,
    "the approver becomes a sponsor": lambda story: story.update_spec(
        "agentidentities", "kiro", sponsors=["bob"]
    ),
}
REVIVALS = {
    **LOSSES_OF_THE_QUORUM,
    "useWithin rises": lambda story: set_approval_rules(story, useWithin="5h"),
    "the clock is set back": lambda story: story.wait(-30 * MINUTE),
}


@pytest.mark.parametrize("event", REVIVALS)
def test_lapsed_approval_is_neither_used_nor_waited_for_again(story, operator, event):
    lapsed = request_and_approve_deletion(story)
    assert reconcile_requests(operator, after=HOUR)["outcome"] == "Expired"
    REVIVALS[event](story)
    assert_opens_a_new_round(story, operator, story.delete(), lapsed)


@pytest.mark.parametrize("event", REVIVALS)
def test_write_access_whose_time_is_over_stays_ended(story, operator, event):
    require_access(story)
    ended = grant_access(story)
    assert reconcile_requests(operator, after=HOUR)["outcome"] == "Expired"
    REVIVALS[event](story)
    assert_opens_a_new_round(story, operator, check_access(story), ended)


def test_rejected_request_stays_rejected_while_the_cache_lacks_the_rejection(story, operator):
    request = get_change_request_name(story.delete())
    story.main.state.freeze("approvals")
    store_unseen(story, request)
    assert reconcile_requests(operator)["outcome"] == "Rejected"
    assert story.delete().reason is Reason.REJECTED


def test_request_that_ended_without_approvals_does_not_count_as_pending(story, operator):
    replica = story.add_replica(max_open_requests=1)
    story.add_namespace("shop")
    story.delete(at=replica)
    assert reconcile_requests(operator, after=24 * HOUR)["outcome"] == "Expired"
    story.wait(-HOUR)
    assert story.delete("shop", at=replica).reason is Reason.PENDING


def test_approval_that_only_the_webhook_finds_too_weak_gives_way_to_a_new_round(story, operator):
    """The request does not say which namespace the volume is bound to."""
    story.world.create("persistentvolumes", "pv", spec={"claimRef": {"namespace": "payments"}})

    def delete_volume():
        return request_deletion(story, "persistentvolumes", "pv", within="")

    first = get_change_request_name(delete_volume())
    assert story.sign(first).allowed
    story.add_environment("stricter", approvals={"required": 2})
    assert reconcile_requests(operator)["outcome"] == "Approved"
    second = get_change_request_name(delete_volume())
    assert reconcile_requests(operator, after=SECOND)["outcome"] == "Pending"
    assert get_status(story, first)["message"] == f"It was replaced by {second}."
    assert story.sign(second).allowed
    assert get_change_request_name(delete_volume()) == second
    assert story.sign(second, "carol").allowed
    assert delete_volume().allowed


# ── an executed deletion ──────────────────────────────────────────────────────────────────────────


@pytest.fixture
def executed(story, operator):
    """The approved deletion of the namespace payments, which still has a Deployment."""
    create_object(story, "deployments", by=None)
    request = request_and_approve_deletion(story)
    terminating = {"deletionTimestamp": "2026-11-22T12:00:00Z"}
    story.world.update("namespaces", "payments", lambda each: each["metadata"].update(terminating))
    assert reconcile_requests(operator)["outcome"] == "Executed"
    return request


@pytest.mark.usefixtures("executed")
def test_executed_deletion_covers_its_contents_and_its_repetition_while_it_is_valid(story):
    assert request_deletion(story, "deployments").reason is Reason.COVERED
    assert story.delete().reason is Reason.APPROVED
    story.wait(HOUR)
    assert not request_deletion(story, "deployments").allowed
    assert not story.delete().allowed


@pytest.mark.parametrize("event", LOSSES_OF_THE_QUORUM)
def test_executed_deletion_without_a_quorum_causes_no_follow_up_denials(story, executed, event):
    LOSSES_OF_THE_QUORUM[event](story)
    snapshot = story.world.snapshot()
    agent = snapshot.identify(KIRO_USER)
    assert not list(list_blocks(agent, snapshot, story.world.now))
    assert get_status_cause(story.sign(executed, "carol"), "fault") == "RequestEnded"


# ── a request that needed no approval for a while ─────────────────────────────────────────────────


def test_request_that_was_not_needed_before_its_approval_can_still_be_approved(story, operator):
    set_protect_from(story, "People")
    request = get_change_request_name(story.delete(by=ADMIN))
    set_protect_from(story, "Agents")
    assert reconcile_requests(operator, after=MINUTE)["outcome"] == "Expired"
    set_protect_from(story, "People")
    story.wait(SECOND)
    assert get_change_request_name(story.delete(by=ADMIN)) == request
    for reviewer in ("bob", "carol"):
        assert story.sign(request, reviewer).allowed
    assert story.delete(by=ADMIN).allowed


def test_request_that_was_not_needed_after_its_approval_stays_ended(story, operator):
    request = request_and_approve_deletion(story)
    story.update_spec("protectedenvironments", "default", approvals={"required": 2}, mode="Audit")
    assert reconcile_requests(operator, after=MINUTE)["outcome"] == "Expired"
    story.update_spec("protectedenvironments", "default", approvals={}, mode="Enforce")
    assert_opens_a_new_round(story, operator, story.delete(), request)
    assert get_status(story, request)["outcome"] == "Expired"


@pytest.mark.parametrize("event", ["nothing", *LOSSES_OF_THE_QUORUM])
def test_write_access_that_ended_as_not_needed_stays_ended(story, operator, event):
    require_access(story)
    request = grant_access(story)
    story.update_spec("protectedenvironments", "production", mode="Audit")
    ended = reconcile_requests(operator, after=MINUTE)
    assert {each["reason"] for each in ended["conditions"]} == {"NotNeeded"}
    story.update_spec("protectedenvironments", "production", mode="Enforce")
    if event in LOSSES_OF_THE_QUORUM:
        LOSSES_OF_THE_QUORUM[event](story)
    assert reconcile_requests(operator) == ended
    assert_opens_a_new_round(story, operator, check_access(story), request)


# ── a changed target ──────────────────────────────────────────────────────────────────────────────


def set_metadata(story, plural, name, **metadata):
    story.world.update(plural, name, lambda each: each["metadata"].update(metadata))


def release(story, image):
    story.world.update(
        "deployments", "web", lambda each: each["spec"].update(image=image), namespace="payments"
    )


def ask_to_relabel(story):
    return story.write(
        "namespaces", "shop", lambda each: each["metadata"].update(labels={}), by=KIRO_USER
    )


def ask_for_audit_mode(story):
    return story.write(
        "protectedenvironments", "prod", lambda each: each["spec"].update(mode="Audit"), by=ADMIN
    )


@pytest.mark.parametrize(
    ("ask", "change"),
    [
        pytest.param(
            lambda story: request_deletion(story, "deployments"), release, id="delete a workload"
        ),
        pytest.param(
            lambda story: story.main.ask(build_scale_request(story, "deployments", None)),
            release,
            id="scale to zero",
        ),
        pytest.param(
            lambda story: story.delete(),
            lambda story, value: set_metadata(story, "namespaces", "payments", finalizers=[value]),
            id="delete a namespace",
        ),
        pytest.param(
            ask_to_relabel,
            lambda story, value: set_metadata(
                story, "namespaces", "shop", annotations={"v": value}
            ),
            id="relabel a namespace",
        ),
        pytest.param(
            ask_for_audit_mode,
            lambda story, value: set_metadata(
                story, "protectedenvironments", "prod", labels={"v": value}
            ),
            id="weaken an environment",
        ),
        pytest.param(
            lambda story: story.write("protectedenvironments", "prod", None, by=ADMIN),
            lambda story, value: set_metadata(
                story, "protectedenvironments", "prod", finalizers=[value]
            ),
            id="delete an environment",
        ),
    ],
)
def test_approval_ends_when_its_target_changes_and_a_rollback_does_not_revive_it(
    story, operator, ask, change
):
    selector = {"selector": {"matchLabels": {"tier": "prod"}}}
    story.add_environment("prod", protectFrom="People", namespaces=selector)
    story.add_namespace("shop", labels={"tier": "prod"})
    create_object(story, "deployments", by=None, spec={"replicas": 3})
    change(story, "one")
    request = get_change_request_name(ask(story))
    for reviewer in ("bob", "carol"):
        assert story.sign(request, reviewer).allowed
    assert reconcile_requests(operator)["outcome"] == "Approved"
    change(story, "two")
    status = reconcile_requests(operator, after=SECOND)
    assert {each["reason"] for each in status["conditions"]} >= {"TargetChanged"}
    change(story, "one")
    answer = ask(story)
    assert "its target object was changed" in answer.message
    assert_opens_a_new_round(story, operator, answer, request)


def test_denial_still_names_the_approval_that_a_change_of_the_target_has_ended(story, operator):
    create_object(story, "deployments", by=None)
    request = approve_deletion(story, "deployments")
    release(story, "two")
    assert reconcile_requests(operator)["outcome"] == "Expired"
    said = request_deletion(story, "deployments").message
    assert f"{request} was approved, but the object has changed" in said


@pytest.mark.parametrize("how", ["deleted", "terminating", "recreated"])
@pytest.mark.parametrize("scales", [False, True])
def test_request_for_an_object_that_is_gone_can_be_rejected_but_not_approved(story, how, scales):
    create_object(story, "deployments", by=None, spec={"replicas": 3})
    if scales:
        answer = story.main.ask(build_scale_request(story, "deployments", None))
    else:
        answer = request_deletion(story, "deployments")
    request = get_change_request_name(answer)
    if how == "terminating":
        ends = {"deletionTimestamp": "2026-11-22T12:00:00Z"}
        story.world.update(
            "deployments", "web", lambda each: each["metadata"].update(ends), namespace="payments"
        )
    else:
        story.world.delete("deployments", "web", namespace="payments")
    if how == "recreated":
        create_object(story, "deployments", by=None, spec={"replicas": 3})
    assert "has ended: its target object was deleted" in story.sign(request).message
    assert story.sign(request, verdict="Reject").allowed


# ── a deletion that has grown ─────────────────────────────────────────────────────────────────────


@pytest.mark.parametrize(
    ("plural", "spec"), [("persistentvolumeclaims", {}), ("services", {"type": "LoadBalancer"})]
)
def test_deletion_that_has_grown_ends_instead_of_becoming_approved(story, operator, plural, spec):
    request = get_change_request_name(story.delete())
    create_object(story, plural, spec=spec)
    assert story.sign(request).allowed
    status = reconcile_requests(operator)
    assert status["message"] == "The deletion would now destroy more than the request lists."
    story.world.delete(plural, "web", namespace="payments")
    assert_opens_a_new_round(story, operator, story.delete(), request)


def test_failed_recount_ends_nothing(story, operator):
    request = get_change_request_name(story.delete())
    reconcile_requests(operator)
    story.sign(request)
    operator.api.failing["GET", build_api_path("services", namespace="payments")] = ApiError(
        500, "no"
    )
    assert reconcile_requests(operator)["outcome"] != "Expired"
    operator.api.failing.clear()
    assert reconcile_requests(operator, after=SECOND)["outcome"] == "Approved"


def test_owner_that_the_recount_cannot_read_ends_nothing(story, operator):
    """A PVC whose owner is unreadable is counted as the target's."""
    for name in ("web", "database"):
        create_object(story, "deployments", name, by=None)
    create_dependent(story, "persistentvolumeclaims", "data", "deployments", of="database")
    approve_deletion(story, "deployments")
    owner = build_api_path("deployments", "database", namespace="payments")
    operator.api.failing["GET", owner] = ApiError(500, "no")
    assert reconcile_requests(operator)["outcome"] != "Expired"


def test_request_that_a_later_round_has_replaced_ends(story, operator):
    first = request_and_approve_deletion(story)
    assert reconcile_requests(operator)["outcome"] == "Approved"
    create_object(story, "persistentvolumeclaims")
    second = get_change_request_name(story.delete())
    reconcile_requests(operator, after=SECOND)
    status = get_status(story, first)
    assert (status["outcome"], status["message"]) == ("Expired", f"It was replaced by {second}.")
    assert f"Review the one that replaces it: {second}" in story.sign(first, "carol").message


# ── a deletion just before the end ────────────────────────────────────────────────────────────────


@pytest.mark.parametrize(
    ("end", "addition"),
    [
        pytest.param(
            lambda story, request: story.sign(request, "carol", verdict="Reject"),
            " carol's rejection did not prevent that.",
            id="rejected",
        ),
        pytest.param(lambda story, _: story.wait(SECOND / 2), "", id="lapsed"),
    ],
)
def test_deletion_since_the_last_poll_counts_as_executed(story, operator, end, addition):
    create_object(story, "deployments", by=None)
    request = approve_deletion(story, "deployments")
    assert reconcile_requests(operator, after=HOUR - SECOND / 2)["outcome"] == "Approved"
    story.world.delete("deployments", "web", namespace="payments")
    end(story, request)
    status = reconcile_requests(operator)
    assert status["outcome"] == "Executed"
    assert status["message"] == f"Approved by bob. The target has since been deleted.{addition}"


def test_rejection_of_a_pending_request_says_that_its_target_is_gone(story, operator):
    request = get_change_request_name(story.delete())
    story.world.delete("namespaces", "payments")
    story.sign(request, "carol", verdict="Reject", comment="keep it")
    status = reconcile_requests(operator)
    assert status["outcome"] == "Rejected"
    assert status["message"] == 'The target has been deleted, although carol rejected it: "keep it"'
