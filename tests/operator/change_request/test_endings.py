"""How a change request ends, and what is cleaned up after it."""

from dataclasses import replace
from datetime import timedelta
from unittest import mock

import pytest

from countersign.kube.api import ApiError
from countersign.operator.change_request import reconciler
from tests.operator._rounds import ADMIN, DAY, SECOND, holds, reasons, see
from tests.support.objects import HOUR, MINUTE
from tests.support.operator import Operator
from tests.support.replicas import KIRO_USER, request_in, reviewer_spec
from tests.support.world import path_of
from tests.webhook._reviews import approved


def test_a_rejection_with_its_comment_is_an_end(story, operator):
    request = approved(story)
    story.sign(request, "carol", verdict="Reject", comment="still in use")
    status = see(operator)
    assert (status["outcome"], status["message"]) == (
        "Rejected",
        'carol rejected it: "still in use"',
    )
    assert holds(status) == {"Approved": "False", "Settled": "True"}
    assert [event["type"] for event in operator.told()] == ["Warning"]
    story.world.delete("approvals", story.world.listed("approvals")[-1]["metadata"]["name"])
    assert see(operator)["outcome"] == "Rejected", "also when the Approval that says so is gone"


@pytest.mark.parametrize("how", ["gone", "terminating", "another of its name"])
def test_executed_once_the_target_is_seen_to_go(story, operator, how):
    approved(story)
    see(operator)
    if how == "terminating":
        ends = {"deletionTimestamp": "2026-11-22T12:03:00Z"}
        story.world.update(
            "namespaces", "payments", lambda document: document["metadata"].update(ends)
        )
    else:
        story.world.delete("namespaces", "payments")
    if how == "another of its name":
        story.namespace("payments")
    status = see(operator)
    assert (status["outcome"], status["message"]) == (
        "Executed",
        "Approved by bob, and executed.",
    )
    assert holds(status) == {"Approved": "True", "Settled": "True"}
    assert reasons(operator)[-1] == "Executed"


def test_gone_without_a_quorum_is_expired(story, operator):
    story.delete()
    story.world.delete("namespaces", "payments")
    status = see(operator)
    assert (status["outcome"], status["message"]) == (
        "Expired",
        "The target was deleted: there is nothing left to approve.",
    )


def test_the_memory_alone_never_says_gone(story, operator):
    story.delete()
    memory = story.world.snapshot()
    del memory.namespaces["payments"]
    for fault in ({}, {("GET", path_of("namespaces", "payments")): ApiError(500, "no")}):
        operator.api.failing = fault
        operator.look(operator.lifecycle, memory)
        assert story.world.listed("changerequests")[0]["status"]["outcome"] == "Pending"


def test_who_looks_late_sees_what_was_done(story):
    """The operator was down while the approved change was made, and the window is over."""
    approved(story)
    story.world.delete("namespaces", "payments")
    assert see(Operator(story.world), after=30 * HOUR)["outcome"] == "Executed"


# ── what nobody has to sign any more ──────────────────────────────────────────────────────────────


def protect_from(story, whom):
    story.change("protectedenvironments", "default", protectFrom=whom)


def test_a_request_that_nobody_has_to_sign_is_over_until_somebody_has_to(story, operator):
    protect_from(story, "People")
    story.delete(by=ADMIN)
    assert see(operator, after=16 * SECOND)["outcome"] == "Pending"
    protect_from(story, "Agents")
    status = see(operator)
    assert status["outcome"] == "Expired"
    assert (
        status["message"]
        == "Approval is no longer needed: no ProtectedEnvironment restricts this change for erin@example.com any more."
    )
    assert {each["reason"] for each in status["conditions"]} == {"NotNeeded"}
    looks = len(operator.api.calls)
    see(operator, after=HOUR)
    assert len(operator.api.calls) == looks, "it costs the API server nothing"
    protect_from(story, "People")
    assert see(operator)["outcome"] == "Pending", "the webhook names the same request again"
    protect_from(story, "Agents")
    see(operator)
    operator.clock.forward(8 * DAY)
    operator.look(operator.lifecycle)
    assert not story.world.listed("changerequests"), "cleaned up as any other"


def test_a_request_to_change_what_was_changed_since_is_over(story, operator):
    protect_from(story, "People")
    story.write(
        "protectedenvironments",
        "default",
        lambda document: document["spec"].update(mode="Audit"),
        by=ADMIN,
    )
    operator.watches.tell_all()
    assert see(operator, after=16 * SECOND)["outcome"] == "Pending"
    story.change("protectedenvironments", "default", namespaces={"exclude": ["scratch"]})
    operator.watches.tell_all()
    status = see(operator)
    assert status["outcome"] == "Expired"
    assert (
        "default has changed since the request, so running the command again creates a new change request"
        in status["message"]
    )


def test_a_new_request_is_never_over_by_what_the_operator_has_not_heard_yet(story, operator):
    memory = story.world.snapshot()
    protect_from(story, "People")
    story.delete(by=ADMIN)
    operator.look(
        operator.lifecycle, replace(story.world.snapshot(), environments=memory.environments)
    )
    assert story.world.listed("changerequests")[0]["status"]["outcome"] == "Pending"


# ── other changes than the deletion of a namespace ────────────────────────────────────────────────


def leave(document):
    document["metadata"]["labels"] = {}


@pytest.fixture
def leaving(story):
    """An agent wants to take a namespace out of its environment."""
    story.environment("prod", namespaces={"selector": {"matchLabels": {"tier": "prod"}}})
    story.namespace("shop", labels={"tier": "prod"})
    return request_in(story.write("namespaces", "shop", leave, by=KIRO_USER))


def test_an_update_is_done_when_the_live_object_is_what_was_signed(story, operator, leaving):
    story.sign(leaving)
    assert see(operator)["outcome"] == "Approved"
    story.world.update("namespaces", "shop", leave)
    assert see(operator, after=SECOND)["outcome"] == "Executed"


def test_environments_that_the_namespace_would_not_leave_wait_for_nobody(story, operator, leaving):
    story.change("protectedenvironments", "default", approvals={"required": 2})
    assert story.sign(leaving).allowed
    assert see(operator)["outcome"] == "Approved"
    assert story.write("namespaces", "shop", leave, by=KIRO_USER).allowed


def test_an_environment_that_came_later_and_that_the_namespace_would_leave(
    story, operator, leaving
):
    story.wait(MINUTE)
    story.environment(
        "gold",
        namespaces={"selector": {"matchLabels": {"tier": "prod"}}},
        approvals={"required": 2},
    )
    assert story.sign(leaving).allowed
    assert see(operator)["outcome"] == "Pending"
    assert not story.write("namespaces", "shop", leave, by=KIRO_USER).allowed


def test_an_update_that_was_undone_at_once_was_done(story, operator, leaving):
    story.sign(leaving)
    assert see(operator)["outcome"] == "Approved"
    story.world.update("namespaces", "shop", leave)
    operator.watches.tell_all()
    story.world.update(
        "namespaces", "shop", lambda document: document["metadata"].update(labels={"tier": "prod"})
    )
    assert see(operator)["outcome"] == "Executed"


def test_also_if_that_was_before_the_first_round_saw_the_request(story, operator, leaving):
    operator.lifecycle._asked = ()
    story.sign(leaving)
    story.world.update("namespaces", "shop", leave)
    operator.watches.tell_all()
    story.world.update(
        "namespaces", "shop", lambda document: document["metadata"].update(labels={"tier": "prod"})
    )
    assert see(operator)["outcome"] == "Executed"


def test_not_before_the_quorum(story, operator, leaving):
    assert leaving
    story.world.update("namespaces", "shop", leave)
    assert see(operator)["outcome"] == "Pending"


def test_an_update_of_what_is_gone_is_over(story, operator, leaving):
    assert leaving
    story.world.delete("namespaces", "shop")
    assert see(operator)["outcome"] == "Expired"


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
            "Approved",
            id="had no address of its own",
        ),
    ],
)
def test_an_update_that_counts_as_the_deletion_uses_the_approval(
    story, operator, plural, before, after, outcome
):
    story.world.create(plural, "web", namespace="payments", spec=before)
    story.sign(
        request_in(
            story.main.ask(story.world.deletion(KIRO_USER, plural, "web", namespace="payments"))
        )
    )
    assert see(operator)["outcome"] == "Approved"
    story.world.update(
        plural, "web", lambda document: document["spec"].update(after), namespace="payments"
    )
    assert see(operator, after=SECOND)["outcome"] == outcome


def test_a_creation_waits_for_what_is_not_there_yet(story, operator):
    story.change("protectedenvironments", "default", registration="Closed")
    request = request_in(story.write("reviewers", "dave", reviewer_spec("dave"), by=ADMIN))
    assert see(operator)["outcome"] == "Pending"
    for person in ("bob", "carol"):
        assert story.sign(request, person).allowed
    assert see(operator)["outcome"] == "Approved"
    assert story.write("reviewers", "dave", reviewer_spec("dave"), by=ADMIN).allowed
    assert see(operator, after=SECOND)["outcome"] == "Executed"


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
def test_how_often_a_target_is_looked_at_that_nobody_watches(
    story, operator, signed, readable, rounds, apart, looks
):
    story.world.create("persistentvolumes", "pv", spec={})
    request = request_in(story.main.ask(story.world.deletion(KIRO_USER, "persistentvolumes", "pv")))
    if signed:
        story.sign(request)
    look = ("GET", path_of("persistentvolumes", "pv"))
    operator.api.failing = {} if readable else {look: ApiError(403, "no")}
    for _ in range(rounds):
        see(operator, after=timedelta(seconds=apart))
    assert operator.api.calls.count(look) == looks, (
        "to see what became of it, and to name its losses and its use: until that has worked once"
    )


# ── cleaning up ───────────────────────────────────────────────────────────────────────────────────


def deleted(operator):
    return [path.rpartition("/")[2] for verb, path in operator.api.calls if verb == "DELETE"]


def test_the_request_goes_after_its_approvals_and_not_too_soon(story, operator):
    request = request_in(story.delete())
    story.sign(request, "carol", verdict="Reject")
    see(operator)
    see(operator, after=8 * DAY - SECOND)
    assert deleted(operator) == []
    operator.clock.forward(SECOND)
    operator.look(operator.lifecycle)
    assert deleted(operator) == [f"{request}-carol-0", request]


def test_a_rejection_goes_after_what_was_signed_before_it(story, operator):
    """Else the request would count as approved for a moment, or for longer where the operator ends
    just then.
    """
    story.change("protectedenvironments", "default", registration="Closed")
    request = request_in(story.delete())
    story.sign(request, "bob")
    story.sign(request, "carol", verdict="Reject")
    see(operator)
    story.wait(9 * DAY)
    snapshot = story.world.snapshot()
    listed = {
        request: tuple(
            sorted(snapshot.approvals[request], key=lambda each: each.reviewer, reverse=True)
        )
    }
    operator.look(operator.lifecycle, replace(snapshot, approvals=listed))
    assert [name.split("-")[-2:-1] for name in deleted(operator)[:2]] == [["bob"], ["carol"]]


def test_a_late_rejection_keeps_it_for_its_pause(story, operator):
    request = request_in(story.delete())
    story.wait(DAY - MINUTE)
    story.sign(request, "carol", verdict="Reject")
    see(operator, after=MINUTE)
    see(operator, after=7 * DAY + HOUR - 2 * MINUTE)
    assert deleted(operator) == []
    operator.clock.forward(MINUTE)
    operator.look(operator.lifecycle)
    assert len(deleted(operator)) == 2


def test_the_record_that_keeps_registration_closed_stays_while_nothing_else_does(story, operator):
    """Registration counts as closed while an approved request is there; cleaned up before the field
    is written, it would open again.
    """
    story.namespace("shop")
    first, second = sorted(approved(story, name) for name in ("payments", "shop"))
    see(operator, after=30 * DAY)  # both have ended
    operator.look(operator.lifecycle)
    assert deleted(operator) == [f"{second}-bob-{1 if 'shop' in second else 0}", second]
    story.change("protectedenvironments", "default", registration="Closed")
    operator.look(operator.lifecycle)
    assert deleted(operator)[-1] == first


def test_another_object_of_its_name_is_not_deleted(story, operator):
    request = request_in(story.delete())
    see(operator, after=DAY)
    memory, spec = story.world.snapshot(), story.world.listed("changerequests")[0]["spec"]
    story.world.delete("changerequests", request)
    story.world.create("changerequests", request, spec=spec)
    story.wait(8 * DAY)
    with pytest.raises(ApiError, match="UID"):
        operator.look(operator.lifecycle, memory)


def test_a_cleaning_that_was_cut_short_is_taken_up_again(story, operator):
    request = approved(story)
    story.change("protectedenvironments", "default", registration="Closed")
    see(operator, after=DAY)
    story.wait(8 * DAY)
    operator.api.failing["DELETE", path_of("changerequests", request)] = ApiError(500, "no")
    with pytest.raises(ApiError):
        operator.look(operator.lifecycle)
    operator.api.failing.clear()
    operator.look(operator.lifecycle)
    assert story.world.listed("changerequests") == story.world.listed("approvals") == []


def test_it_wants_to_be_woken_when_the_next_request_ends(story, operator):
    assert operator.look(operator.lifecycle) is None
    begun = story.world.now
    request_in(story.delete())
    story.wait(DAY - timedelta(seconds=10))
    assert operator.look(operator.lifecycle) == begun + DAY


def test_a_request_about_which_nothing_changes_is_left_alone(story, operator, monkeypatch):
    """Thousands may wait, and each event begins a round."""
    request = request_in(story.delete())
    see(operator)
    story.wait(MINUTE)
    view = story.world.snapshot()
    judged = mock.Mock(wraps=reconciler.standing)
    monkeypatch.setattr(reconciler, "standing", judged)
    for _ in range(3):
        operator.look(operator.lifecycle, view)
    assert judged.call_count == 1
    story.sign(request)
    view.approvals.update(story.world.snapshot().approvals)
    operator.look(operator.lifecycle, view)
    assert judged.call_count == 2
    assert (story.world.get("changerequests", request) or {})["status"]["outcome"] == "Approved"
    operator.look(operator.lifecycle, story.world.snapshot())
    assert judged.call_count == 3, "settings may have changed"
