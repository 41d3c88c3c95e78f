"""How a change request ends, and how the operator garbage-collects it afterwards."""

from dataclasses import replace
from datetime import timedelta
from unittest import mock

import pytest

from countersign.kube.api import ApiError
from countersign.operator.change_request import reconciler
from tests.operator._rounds import (
    ADMIN,
    DAY,
    SECOND,
    get_condition_statuses,
    list_event_reasons,
    reconcile_requests,
)
from tests.support.objects import HOUR, MINUTE
from tests.support.operator import OperatorHarness
from tests.support.replicas import KIRO_USER, build_reviewer_spec, get_change_request_name
from tests.support.world import build_api_path
from tests.webhook._reviews import request_and_approve_deletion


def test_rejection_ends_the_request_and_its_comment_appears_in_the_status(story, operator):
    request = request_and_approve_deletion(story)
    story.sign(request, "carol", verdict="Reject", comment="still in use")
    status = reconcile_requests(operator)
    assert (status["outcome"], status["message"]) == (
        "Rejected",
        'carol rejected it: "still in use"',
    )
    assert get_condition_statuses(status) == {"Approved": "False", "Settled": "True"}
    assert [event["type"] for event in operator.take_new_events()] == ["Warning"]
    story.world.delete("approvals", story.world.list_objects("approvals")[-1]["metadata"]["name"])
    assert reconcile_requests(operator)["outcome"] == "Rejected", (
        "also when the Approval that says so is gone"
    )


@pytest.mark.parametrize("how", ["gone", "terminating", "another of its name"])
def test_approved_request_becomes_executed_once_its_target_is_deleted(story, operator, how):
    request_and_approve_deletion(story)
    reconcile_requests(operator)
    if how == "terminating":
        ends = {"deletionTimestamp": "2026-11-22T12:03:00Z"}
        story.world.update(
            "namespaces", "payments", lambda document: document["metadata"].update(ends)
        )
    else:
        story.world.delete("namespaces", "payments")
    if how == "another of its name":
        story.add_namespace("payments")
    status = reconcile_requests(operator)
    assert (status["outcome"], status["message"]) == (
        "Executed",
        "Approved by bob. The target has since been deleted.",
    )
    assert get_condition_statuses(status) == {"Approved": "True", "Settled": "True"}
    assert list_event_reasons(operator)[-1] == "Executed"


def test_request_expires_if_its_target_is_deleted_without_enough_approvals(story, operator):
    story.delete()
    story.world.delete("namespaces", "payments")
    status = reconcile_requests(operator)
    assert (status["outcome"], status["message"]) == (
        "Expired",
        "The target was deleted: there is nothing left to approve.",
    )


def test_target_missing_only_from_the_cache_does_not_end_the_request(story, operator):
    story.delete()
    memory = story.world.snapshot()
    del memory.namespaces["payments"]
    for fault in ({}, {("GET", build_api_path("namespaces", "payments")): ApiError(500, "no")}):
        operator.api.failing = fault
        operator.reconcile_once(operator.lifecycle, memory)
        assert story.world.list_objects("changerequests")[0]["status"]["outcome"] == "Pending"


def test_request_becomes_executed_if_the_deletion_happened_while_operator_was_down(story):
    """The operator was down while the approved change was made, and the approval has expired since."""
    request_and_approve_deletion(story)
    story.world.delete("namespaces", "payments")
    assert (
        reconcile_requests(OperatorHarness(story.world), after=30 * HOUR)["outcome"] == "Executed"
    )


# ── requests that no longer need approval ─────────────────────────────────────────────────────────


def set_protect_from(story, level):
    story.update_spec("protectedenvironments", "default", protectFrom=level)


def test_request_is_expired_while_its_change_no_longer_needs_approval(story, operator):
    set_protect_from(story, "People")
    story.delete(by=ADMIN)
    assert reconcile_requests(operator, after=16 * SECOND)["outcome"] == "Pending"
    set_protect_from(story, "Agents")
    status = reconcile_requests(operator)
    assert status["outcome"] == "Expired"
    assert (
        status["message"]
        == "Approval is no longer needed: no ProtectedEnvironment restricts this change for erin@example.com any more."
    )
    assert {each["reason"] for each in status["conditions"]} == {"NotNeeded"}
    looks = len(operator.api.calls)
    reconcile_requests(operator, after=HOUR)
    assert len(operator.api.calls) == looks, "it costs the API server nothing"
    set_protect_from(story, "People")
    assert reconcile_requests(operator)["outcome"] == "Pending", (
        "the webhook names the same request again"
    )
    set_protect_from(story, "Agents")
    reconcile_requests(operator)
    operator.clock.forward(8 * DAY)
    operator.reconcile_once(operator.lifecycle)
    assert not story.world.list_objects("changerequests"), "cleaned up as any other"


def test_update_request_expires_when_its_target_has_changed_since(story, operator):
    set_protect_from(story, "People")
    story.write(
        "protectedenvironments",
        "default",
        lambda document: document["spec"].update(mode="Audit"),
        by=ADMIN,
    )
    assert reconcile_requests(operator)["outcome"] == "Pending"
    story.update_spec("protectedenvironments", "default", namespaces={"exclude": ["scratch"]})
    status = reconcile_requests(operator, after=15 * SECOND)
    assert status["outcome"] == "Expired"
    assert "run the command again to create a new request" in status["message"]


def test_stale_operator_cache_never_expires_a_new_request(story, operator):
    memory = story.world.snapshot()
    set_protect_from(story, "People")
    story.delete(by=ADMIN)
    operator.reconcile_once(
        operator.lifecycle, replace(story.world.snapshot(), environments=memory.environments)
    )
    assert story.world.list_objects("changerequests")[0]["status"]["outcome"] == "Pending"


# ── changes other than deleting a namespace ───────────────────────────────────────────────────────


def clear_labels(document):
    document["metadata"]["labels"] = {}


@pytest.fixture
def leaving(story):
    """An agent's change request to remove the labels that put a namespace in its environment."""
    story.add_environment("prod", namespaces={"selector": {"matchLabels": {"tier": "prod"}}})
    story.add_namespace("shop", labels={"tier": "prod"})
    return get_change_request_name(story.write("namespaces", "shop", clear_labels, by=KIRO_USER))


def test_update_request_becomes_executed_when_the_live_object_matches_the_approval(
    story, operator, leaving
):
    story.sign(leaving)
    assert reconcile_requests(operator)["outcome"] == "Approved"
    story.world.update("namespaces", "shop", clear_labels)
    assert reconcile_requests(operator, after=SECOND)["outcome"] == "Executed"


def test_relabelling_a_namespace_needs_no_approvals_from_environments_that_it_stays_in(
    story, operator, leaving
):
    story.update_spec("protectedenvironments", "default", approvals={"required": 2})
    assert story.sign(leaving).allowed
    assert reconcile_requests(operator)["outcome"] == "Approved"
    assert story.write("namespaces", "shop", clear_labels, by=KIRO_USER).allowed


def test_relabelling_a_namespace_needs_the_approvals_of_a_newer_environment_that_it_leaves(
    story, operator, leaving
):
    story.wait(MINUTE)
    story.add_environment(
        "gold",
        namespaces={"selector": {"matchLabels": {"tier": "prod"}}},
        approvals={"required": 2},
    )
    assert story.sign(leaving).allowed
    assert reconcile_requests(operator)["outcome"] == "Pending"
    assert not story.write("namespaces", "shop", clear_labels, by=KIRO_USER).allowed


def test_approved_update_becomes_executed_even_if_reverted_immediately(story, operator, leaving):
    story.sign(leaving)
    assert reconcile_requests(operator)["outcome"] == "Approved"
    story.world.update("namespaces", "shop", clear_labels)
    operator.watches.deliver_pending_events()
    story.world.update(
        "namespaces", "shop", lambda document: document["metadata"].update(labels={"tier": "prod"})
    )
    assert reconcile_requests(operator)["outcome"] == "Executed"


def test_approved_update_reverted_before_the_first_reconcile_is_marked_executed(
    story, operator, leaving
):
    operator.lifecycle._observer._requested_namespace_updates = ()
    story.sign(leaving)
    story.world.update("namespaces", "shop", clear_labels)
    operator.watches.deliver_pending_events()
    story.world.update(
        "namespaces", "shop", lambda document: document["metadata"].update(labels={"tier": "prod"})
    )
    assert reconcile_requests(operator)["outcome"] == "Executed"


@pytest.mark.usefixtures("leaving")
@pytest.mark.parametrize("is_recreated", [False, True])
def test_update_made_before_enough_approvals_ends_the_request(story, operator, is_recreated):
    story.world.update("namespaces", "shop", clear_labels)
    operator.watches.deliver_pending_events()
    if is_recreated:
        story.world.delete("namespaces", "shop")
        story.add_namespace("shop", labels={"tier": "prod"})
    assert reconcile_requests(operator)["outcome"] == "Expired"


def test_update_request_expires_when_its_target_is_deleted(story, operator, leaving):
    assert leaving
    story.world.delete("namespaces", "shop")
    assert reconcile_requests(operator)["outcome"] == "Expired"


@pytest.mark.parametrize(
    ("plural", "before", "after", "outcome"),
    [
        pytest.param(
            "deployments", {"replicas": 3}, {"replicas": 0}, "Approved", id="scaled to zero"
        ),
        pytest.param(
            "statefulsets",
            {"replicas": 3},
            {"replicas": 0},
            "Approved",
            id="scaled to zero, with claims",
        ),
        pytest.param(
            "deployments", {"replicas": 3}, {"replicas": 2}, "Approved", id="only made smaller"
        ),
        pytest.param(
            "deployments", {"replicas": 0}, {"replicas": 0}, "Approved", id="was at zero before"
        ),
        pytest.param(
            "services",
            {"type": "LoadBalancer"},
            {"type": "ClusterIP"},
            "Executed",
            id="without its address",
        ),
        pytest.param(
            "services",
            {"type": "ClusterIP"},
            {"type": "NodePort"},
            "Expired",
            id="had no address of its own",
        ),
    ],
)
def test_update_that_is_equivalent_to_the_deletion_consumes_the_approval(
    story, operator, plural, before, after, outcome
):
    story.world.create(plural, "web", namespace="payments", spec=before)
    story.sign(
        get_change_request_name(
            story.main.ask(
                story.world.build_deletion_request(KIRO_USER, plural, "web", namespace="payments")
            )
        )
    )
    assert reconcile_requests(operator)["outcome"] == "Approved"
    story.world.update(
        plural, "web", lambda document: document["spec"].update(after), namespace="payments"
    )
    assert reconcile_requests(operator, after=SECOND)["outcome"] == outcome


def test_creation_request_becomes_executed_only_once_the_object_exists(story, operator):
    story.update_spec("protectedenvironments", "default", registration="Closed")
    request = get_change_request_name(
        story.write("reviewers", "dave", build_reviewer_spec("dave"), by=ADMIN)
    )
    assert reconcile_requests(operator)["outcome"] == "Pending"
    for person in ("bob", "carol"):
        assert story.sign(request, person).allowed
    assert reconcile_requests(operator)["outcome"] == "Approved"
    assert story.write("reviewers", "dave", build_reviewer_spec("dave"), by=ADMIN).allowed
    assert reconcile_requests(operator, after=SECOND)["outcome"] == "Executed"


@pytest.mark.parametrize(
    ("signed", "readable", "rounds", "apart", "looks"),
    [
        pytest.param(False, True, 4, 5, 2 + 2, id="what waits: each 15 s"),
        pytest.param(
            True,
            True,
            20,
            0.1,
            2 + 2,
            id="what is approved: each second, however many events there are",
        ),
        pytest.param(True, False, 20, 1, 2 + 2, id="what may not be read: as what waits"),
    ],
)
def test_unwatched_target_is_polled_a_bounded_number_of_times(
    story, operator, signed, readable, rounds, apart, looks
):
    story.world.create("persistentvolumes", "pv", spec={})
    request = get_change_request_name(
        story.main.ask(story.world.build_deletion_request(KIRO_USER, "persistentvolumes", "pv"))
    )
    if signed:
        story.sign(request)
    look = ("GET", build_api_path("persistentvolumes", "pv"))
    operator.api.failing = {} if readable else {look: ApiError(403, "no")}
    for _ in range(rounds):
        reconcile_requests(operator, after=timedelta(seconds=apart))
    assert operator.api.calls.count(look) == looks, (
        "to see what became of it, and to name its losses and its use: until that has worked once"
    )


def test_target_of_an_old_request_is_read_less_often_but_at_once_after_a_vote(story, operator):
    story.update_spec("protectedenvironments", "default", approvals={"required": 2})
    story.world.create("persistentvolumes", "pv", spec={})
    request = get_change_request_name(
        story.main.ask(story.world.build_deletion_request(KIRO_USER, "persistentvolumes", "pv"))
    )

    def count_reads(passes):
        operator.api.calls.clear()
        for _ in range(passes):
            reconcile_requests(operator, after=15 * SECOND)
        return operator.api.calls.count(("GET", build_api_path("persistentvolumes", "pv")))

    reconcile_requests(operator)
    assert count_reads(40) == 40
    reconcile_requests(operator, after=timedelta(hours=6))
    assert count_reads(40) == 2
    story.sign(request)
    assert (count_reads(1), count_reads(10)) == (1, 0)
    story.world.delete("persistentvolumes", "pv")
    assert reconcile_requests(operator, after=timedelta(minutes=5))["cause"] == "TargetDeleted"


# ── garbage collection ────────────────────────────────────────────────────────────────────────────


def list_deleted_names(operator):
    return [path.rpartition("/")[2] for verb, path in operator.api.calls if verb == "DELETE"]


def test_ended_request_is_deleted_after_its_retention_period_once_its_approvals_are_deleted(
    story, operator
):
    request = get_change_request_name(story.delete())
    story.sign(request, "carol", verdict="Reject")
    reconcile_requests(operator)
    reconcile_requests(operator, after=8 * DAY - SECOND)
    assert list_deleted_names(operator) == []
    operator.clock.forward(SECOND)
    operator.reconcile_once(operator.lifecycle)
    assert list_deleted_names(operator) == [f"{request}-carol-0", request]


def test_cleanup_deletes_a_rejection_after_the_earlier_approvals(story, operator):
    """Otherwise the request would count as approved for a moment, or for longer if the operator
    stopped between the deletions.
    """
    story.update_spec("protectedenvironments", "default", registration="Closed")
    request = get_change_request_name(story.delete())
    story.sign(request, "bob")
    story.sign(request, "carol", verdict="Reject")
    reconcile_requests(operator)
    story.wait(9 * DAY)
    snapshot = story.world.snapshot()
    listed = {
        request: tuple(
            sorted(snapshot.approvals[request], key=lambda each: each.reviewer, reverse=True)
        )
    }
    operator.reconcile_once(operator.lifecycle, replace(snapshot, approvals=listed))
    assert [name.split("-")[-2:-1] for name in list_deleted_names(operator)[:2]] == [
        ["bob"],
        ["carol"],
    ]


def test_late_rejection_delays_the_requests_cleanup_by_the_cool_off_period(story, operator):
    request = get_change_request_name(story.delete())
    story.wait(DAY - MINUTE)
    story.sign(request, "carol", verdict="Reject")
    reconcile_requests(operator, after=MINUTE)
    reconcile_requests(operator, after=7 * DAY + HOUR - 2 * MINUTE)
    assert list_deleted_names(operator) == []
    operator.clock.forward(MINUTE)
    operator.reconcile_once(operator.lifecycle)
    assert len(list_deleted_names(operator)) == 2


def test_cleanup_keeps_one_approved_request_until_reviewer_registration_is_marked_closed(
    story, operator
):
    """Registration counts as closed while an approved request exists. Deleting the last one before
    `registration: Closed` is written would reopen registration.
    """
    story.add_namespace("shop")
    first, second = sorted(
        request_and_approve_deletion(story, name) for name in ("payments", "shop")
    )
    reconcile_requests(operator, after=30 * DAY)  # both requests have ended
    operator.reconcile_once(operator.lifecycle)
    assert list_deleted_names(operator) == [f"{second}-bob-{1 if 'shop' in second else 0}", second]
    story.update_spec("protectedenvironments", "default", registration="Closed")
    operator.reconcile_once(operator.lifecycle)
    assert list_deleted_names(operator)[-1] == first


def test_cleanup_does_not_delete_a_recreated_request_with_the_same_name(story, operator):
    request = get_change_request_name(story.delete())
    reconcile_requests(operator, after=DAY)
    memory, spec = story.world.snapshot(), story.world.list_objects("changerequests")[0]["spec"]
    story.world.delete("changerequests", request)
    story.world.create("changerequests", request, spec=spec)
    story.wait(8 * DAY)
    with pytest.raises(ApiError, match="UID"):
        operator.reconcile_once(operator.lifecycle, memory)


def test_interrupted_cleanup_is_resumed(story, operator):
    request = request_and_approve_deletion(story)
    story.update_spec("protectedenvironments", "default", registration="Closed")
    reconcile_requests(operator, after=DAY)
    story.wait(8 * DAY)
    operator.api.failing["DELETE", build_api_path("changerequests", request)] = ApiError(500, "no")
    with pytest.raises(ApiError):
        operator.reconcile_once(operator.lifecycle)
    operator.api.failing.clear()
    operator.reconcile_once(operator.lifecycle)
    assert story.world.list_objects("changerequests") == story.world.list_objects("approvals") == []


def test_reconciler_requeues_for_the_time_when_the_next_request_expires(story, operator):
    assert operator.reconcile_once(operator.lifecycle) is None
    begun = story.world.now
    get_change_request_name(story.delete())
    story.wait(DAY - timedelta(seconds=10))
    assert operator.reconcile_once(operator.lifecycle) == begun + DAY


def test_unchanged_request_is_not_evaluated_again(story, operator, monkeypatch):
    """Thousands of requests may be pending, and each watch event starts a reconcile."""
    request = get_change_request_name(story.delete())
    reconcile_requests(operator)
    story.wait(MINUTE)
    view = story.world.snapshot()
    judged = mock.Mock(wraps=reconciler.evaluate_change_request)
    monkeypatch.setattr(reconciler, "evaluate_change_request", judged)
    for _ in range(3):
        operator.reconcile_once(operator.lifecycle, view)
    assert judged.call_count == 1
    story.sign(request)
    view.approvals.update(story.world.snapshot().approvals)
    operator.reconcile_once(operator.lifecycle, view)
    assert judged.call_count == 2
    assert (story.world.get("changerequests", request) or {})["status"]["outcome"] == "Approved"
    operator.reconcile_once(operator.lifecycle, story.world.snapshot())
    assert judged.call_count == 3, "settings may have changed"


@pytest.mark.parametrize("signers", [("carol",), ("carol", "erin")])
def test_request_without_its_teams_approval_is_not_called_executed(story, operator, signers):
    story.add_reviewer("dave", teams=["sre"])
    story.add_reviewer("erin")
    story.add_environment("production", approvals={"teams": ["sre"]})
    name = get_change_request_name(story.delete())
    for signer in signers:
        assert story.sign(name, signer).allowed
    assert reconcile_requests(operator)["outcome"] == "Pending"
    story.world.delete("namespaces", "payments")
    status = reconcile_requests(operator, after=MINUTE)
    assert (status["outcome"], status["cause"]) == ("Expired", "TargetDeleted")
