"""The life of a change request in its status, from the first refusal to the quorum."""

import pytest

from countersign.kube.api import ApiError
from tests.operator._rounds import ADMIN, PODS, SECOND, holds, reasons, see
from tests.support.objects import HOUR, MINUTE, user
from tests.support.replicas import KIRO_USER, request_in, reviewer_spec
from tests.support.world import path_of
from tests.webhook._reviews import approved


def test_a_new_request_waits_and_says_for_whom_once(story, operator):
    for number in range(3):
        story.world.create("pods", f"web-{number}", namespace="payments")
    story.world.create("persistentvolumeclaims", "ledger", namespace="payments")
    request = request_in(story.delete())
    # As the CRD's default has it.
    new = {**(story.world.get("changerequests", request) or {}), "status": {"outcome": "Pending"}}
    operator.statuses.observe("changerequests", "ADDED", new)
    see(operator)
    see(operator)
    status = see(operator)
    assert (status["outcome"], status["impact"], status["approvals"]) == (
        "Pending",
        {"pods": 3, "persistentvolumeclaims": 1},
        [],
    )
    assert status["losses"] == ["claim payments/ledger, no volume yet"]
    assert status["eligibleReviewers"] == ["bob", "carol"]
    assert status["signed"] == "0 of 1"
    assert "0 of 1" in status["message"]
    assert "2026-11-23T12:00:00Z" in status["message"]
    assert holds(status) == {"Approved": "False", "Settled": "False"}
    assert [(event["reason"], event["involvedObject"]["name"]) for event in operator.told()] == [
        ("Pending", request)
    ]
    assert operator.api.calls.count(PODS) == 3, (
        "counted, read for the use, and for those that cannot come back"
    )
    assert operator.api.calls.count(("GET", "/api/v1/namespaces/payments/services")) == 3, (
        "counted, read for the use, and for load balancers"
    )
    assert operator.api.calls.count(("PATCH", path_of("changerequests", f"{request}/status"))) == 1
    assert operator.api.calls.count(("GET", path_of("namespaces", "payments"))) == 1, (
        "for who made it; then it is watched"
    )


def test_losses_that_could_not_be_read_are_read_later(story, operator):
    story.world.create("persistentvolumeclaims", "ledger", namespace="payments")
    request_in(story.delete())
    operator.api.failing[PODS] = ApiError(500, "no")
    assert "losses" not in see(operator)
    see(operator, after=SECOND)
    assert operator.api.calls.count(PODS) == 1, "it gives the API server time"
    operator.api.failing.clear()
    status = see(operator, after=15 * SECOND)
    assert (status["impact"], status["losses"]) == (
        {"persistentvolumeclaims": 1},
        ["claim payments/ledger, no volume yet"],
    )
    assert reasons(operator) == ["Pending"], "told once"


def test_more_people_can_sign_than_a_status_can_name(story, operator):
    for number in range(1100):
        story.world.create(
            "reviewers",
            f"r{number:04}",
            spec=reviewer_spec("carol", usernames=[f"r{number}@example.com"]),
        )
    story.world.create("reviewers", "zoe", spec=reviewer_spec("zoe"))
    request = request_in(story.delete())
    named = see(operator)["eligibleReviewers"]
    assert (len(named), named[:3], named[-1]) == (1024, ["bob", "carol", "r0000"], "and 80 more")
    assert story.sign(request, "zoe").allowed
    assert see(operator)["outcome"] == "Approved"


def test_many_requests_let_others_have_their_turn(story, operator, monkeypatch):
    """Each takes a while; guards, which are written in the same loop, must not wait for all."""
    for number in range(9):
        story.namespace(f"team-{number}")
        newest = request_in(story.delete(f"team-{number}"))
    patch = operator.api.patch

    async def slow(*arguments, **options):
        operator.clock.waited += 0.4
        return await patch(*arguments, **options)

    monkeypatch.setattr(operator.api, "patch", slow)
    seen = []
    for _ in range(4):
        again = operator.look(operator.lifecycle)
        assert "status" in story.world.get("changerequests", newest)
        seen.append(
            (
                sum("status" in each for each in story.world.listed("changerequests")),
                again == story.world.now,
            )
        )
    assert seen == [(3, True), (6, True), (9, False), (9, False)]


def test_approved_requests_that_are_looked_at_each_second_do_not_keep_older_ones_waiting(
    story, operator, monkeypatch
):
    for number in range(6):
        story.world.create("persistentvolumes", f"pv-{number}", spec={})
        story.sign(
            request_in(
                story.main.ask(story.world.deletion(KIRO_USER, "persistentvolumes", f"pv-{number}"))
            )
        )
    get = operator.api.get

    async def slow(path, **options):
        story.world.now += SECOND / 2
        return await get(path, **options)

    monkeypatch.setattr(operator.api, "get", slow)
    for _ in range(12):
        operator.look(operator.lifecycle, operator.memory.snapshot())
    assert [
        each.get("status", {}).get("outcome") for each in story.world.listed("changerequests")
    ] == ["Approved"] * 6


def test_one_request_in_trouble_does_not_stop_the_others(story, operator):
    story.namespace("shop")
    first, second = (request_in(story.delete(name)) for name in ("payments", "shop"))
    operator.api.failing["PATCH", path_of("changerequests", f"{first}/status")] = ApiError(
        500, "no"
    )
    with pytest.raises(ApiError, match="no"):
        operator.look(operator.lifecycle)
    assert (story.world.get("changerequests", second) or {})["status"]["outcome"] == "Pending"


# ── signed ────────────────────────────────────────────────────────────────────────────────────────


def test_a_quorum_approves(story, operator):
    request = request_in(story.delete())
    see(operator)
    story.wait(MINUTE)
    story.sign(request)
    status = see(operator, after=MINUTE)
    assert status["outcome"] == "Approved"
    assert status["approvals"] == [{"reviewer": "bob", "key": "main", "at": "2026-11-22T12:01:00Z"}]
    assert (
        status["message"]
        == "bob approved. The requester can now run the same command again, until 2026-11-22T13:01:00Z."
    )
    assert holds(status) == {"Approved": "True", "Settled": "True"}
    assert reasons(operator) == ["Pending", "Approved"]


def test_each_approval_says_whether_it_counts(story, operator):
    story.change("protectedenvironments", "default", approvals={"required": 2})
    request = approved(story)
    good = story.world.listed("approvals")[0]
    story.world.create("approvals", "borrowed", spec={**good["spec"], "reviewer": "carol"})
    see(operator)
    found = [each["status"]["conditions"][0] for each in story.world.listed("approvals")]
    assert [(each["status"], each["reason"]) for each in found] == [
        ("True", "Verified"),
        ("False", "NotCounted"),
    ]
    assert found[1]["message"]
    assert story.sign(request, "carol", verdict="Reject").allowed
    see(operator)
    assert story.world.listed("approvals")[-1]["status"]["conditions"][0]["reason"] == "Rejection"


@pytest.mark.parametrize(
    ("more", "by", "outcome"),
    [
        pytest.param({}, KIRO_USER, "Pending", id="one that covers it now counts"),
        pytest.param(
            {},
            user("carol@example.com"),
            "Approved",
            id="one that does not hold the requester back does not",
        ),
        pytest.param(
            {"mode": "Audit"}, KIRO_USER, "Approved", id="nor does one that changes to Audit mode"
        ),
    ],
)
def test_environments_that_came_after_the_signature(story, operator, more, by, outcome):
    story.change("protectedenvironments", "default", protectFrom="People")
    assert story.sign(request_in(story.delete(by=by))).allowed
    story.environment("stricter", approvals={"required": 2}, **more)
    assert see(operator)["outcome"] == outcome


def test_an_environment_that_came_after_a_registration_was_signed(story, operator):
    story.change("protectedenvironments", "default", registration="Closed")
    request = request_in(story.write("reviewers", "erin", reviewer_spec("erin"), by=ADMIN))
    story.sign(request, "bob")
    story.sign(request, "carol")
    assert see(operator)["outcome"] == "Approved"
    story.environment("stricter", approvals={"required": 2})
    assert see(operator)["signed"] == "2 of 3: bob, carol"
    assert "(2 of 3, " in story.write("reviewers", "erin", reviewer_spec("erin"), by=ADMIN).message


def test_a_window_that_closes_ends_it(story, operator):
    approved(story)
    see(operator)
    status = see(operator, after=HOUR)
    assert (status["outcome"], status["message"]) == (
        "Expired",
        "It was approved, but not used before 2026-11-22T13:00:00Z.",
    )
    assert holds(status) == {"Approved": "False", "Settled": "True"}


def test_a_key_that_is_revoked_takes_its_approval_back(story, operator):
    approved(story)
    assert see(operator)["outcome"] == "Approved"
    story.change("reviewers", "bob", keys=[])
    status = see(operator)
    assert status["outcome"] == "Pending"
    assert "One Approval does not count: " in status["message"]
    assert "not registered for bob" in status["message"]
    assert holds(status) == {"Approved": "False", "Settled": "False"}


def rotated(story, operator):
    """Erin's registration is signed for by bob and carol, and done."""
    story.change("protectedenvironments", "default", registration="Closed")
    request = request_in(story.write("reviewers", "erin", reviewer_spec("erin"), by=ADMIN))
    see(operator)
    assert story.sign(request, "bob").allowed
    assert story.sign(request, "carol").allowed
    assert story.write("reviewers", "erin", reviewer_spec("erin"), by=ADMIN).allowed
    return request


@pytest.mark.parametrize("seen_between", [True, False])
def test_what_was_done_stays_done_whatever_becomes_of_the_keys(story, operator, seen_between):
    rotated(story, operator)
    operator.watches.tell_all()
    if seen_between:
        assert see(operator)["outcome"] == "Executed"
    for name in ("bob", "carol"):
        story.change("reviewers", name, keys=[])
    status = see(operator, after=MINUTE)
    assert (status["outcome"], status["message"]) == (
        "Executed",
        "Approved by bob and carol, and executed.",
    )


def test_an_earlier_state_of_the_target_is_not_the_change(story, operator):
    """Back to what a setting was before the request, though not before all others: signed, and not
    done yet.
    """
    story.delete()
    story.wait(MINUTE)
    story.change("protectedenvironments", "default", protectFrom="People", mode="Audit")
    operator.watches.tell_all()
    story.change("protectedenvironments", "default", mode="Enforce")
    story.wait(MINUTE)
    request = request_in(
        story.write(
            "protectedenvironments",
            "default",
            lambda document: document["spec"].update(mode="Audit"),
            by=ADMIN,
        )
    )
    assert story.sign(request, "bob").allowed
    assert story.sign(request, "carol").allowed
    assert see(operator)["outcome"] == "Approved"
