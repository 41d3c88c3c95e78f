"""The status of a change request, from the first denial until the quorum is reached."""

import pytest

from countersign.kube.api import ApiError
from tests.operator._rounds import (
    ADMIN,
    PODS,
    SECOND,
    get_condition_statuses,
    list_event_reasons,
    reconcile_requests,
)
from tests.support.objects import HOUR, MINUTE, build_user_info
from tests.support.replicas import KIRO_USER, build_reviewer_spec, get_change_request_name
from tests.support.world import build_api_path
from tests.webhook._reviews import request_and_approve_deletion


def test_new_request_is_pending_and_reports_its_eligible_reviewers_once(story, operator):
    for number in range(3):
        story.world.create("pods", f"web-{number}", namespace="payments")
    story.world.create("persistentvolumeclaims", "ledger", namespace="payments")
    request = get_change_request_name(story.delete())
    # This is the CRD's default value.
    new = {**(story.world.get("changerequests", request) or {}), "status": {"outcome": "Pending"}}
    operator.statuses.handle_watch_event("changerequests", "ADDED", new)
    reconcile_requests(operator)
    reconcile_requests(operator)
    status = reconcile_requests(operator)
    assert (status["outcome"], status["impact"], status["approvals"]) == (
        "Pending",
        {"pods": 3, "persistentvolumeclaims": 1},
        [],
    )
    assert status["losses"] == ["claim payments/ledger, no volume yet"]
    assert status["eligibleReviewers"] == ["bob", "carol"]
    assert status["signed"] == "0 of 1"
    assert "0 of 1" in status["message"]
    assert "2026-11-23 12:00:00 UTC" in status["message"]
    assert get_condition_statuses(status) == {"Approved": "False", "Settled": "False"}
    assert [
        (event["reason"], event["involvedObject"]["name"]) for event in operator.take_new_events()
    ] == [("Pending", request)]
    assert operator.api.calls.count(PODS) == 3, (
        "counted, read for the use, and for those that cannot come back"
    )
    assert operator.api.calls.count(("GET", "/api/v1/namespaces/payments/services")) == 4, (
        "counted, read for the use, for load balancers, and with the first comparison of the PVCs"
    )
    assert (
        operator.api.calls.count(("PATCH", build_api_path("changerequests", f"{request}/status")))
        == 1
    )
    assert operator.api.calls.count(("GET", build_api_path("namespaces", "payments"))) == 1, (
        "for who made it; then it is watched"
    )


def test_status_names_the_unmet_environments_and_who_can_help(story, operator):
    story.update_spec("reviewers", "carol", teams=["owners"])
    story.add_environment("shop", namespaces={"selector": {}}, approvals={"teams": ["owners"]})
    assert story.sign(get_change_request_name(story.delete()), "bob").allowed
    status = reconcile_requests(operator)
    assert status["eligibleReviewers"] == ["bob", "carol"]
    assert status["remainingReviewers"] == ["carol"]
    assert status["shortfalls"] == [
        {"environment": "shop", "missing": 1, "teams": ["owners"], "hardwareKeysOnly": False}
    ]
    assert status["message"].endswith("UTC. Environment shop lacks 1 approval from team owners.")


def test_failed_read_of_what_a_deletion_would_destroy_is_retried_later(story, operator):
    story.world.create("persistentvolumeclaims", "ledger", namespace="payments")
    get_change_request_name(story.delete())
    operator.api.failing[PODS] = ApiError(500, "no")
    assert "losses" not in reconcile_requests(operator)
    reconcile_requests(operator, after=SECOND)
    assert operator.api.calls.count(PODS) == 1, "it gives the API server time"
    operator.api.failing.clear()
    status = reconcile_requests(operator, after=15 * SECOND)
    assert (status["impact"], status["losses"]) == (
        {"persistentvolumeclaims": 1},
        ["claim payments/ledger, no volume yet"],
    )
    assert list_event_reasons(operator) == ["Pending"], "told once"


def test_reviewer_omitted_from_the_truncated_list_in_the_status_can_still_approve(story, operator):
    for number in range(1100):
        story.world.create(
            "reviewers",
            f"r{number:04}",
            spec=build_reviewer_spec("carol", usernames=[f"r{number}@example.com"]),
        )
    story.world.create("reviewers", "zoe", spec=build_reviewer_spec("zoe"))
    request = get_change_request_name(story.delete())
    named = reconcile_requests(operator)["eligibleReviewers"]
    assert (len(named), named[:3], named[-1]) == (1024, ["bob", "carol", "r0000"], "and 80 more")
    assert story.sign(request, "zoe").allowed
    assert reconcile_requests(operator)["outcome"] == "Approved"


def test_reconciling_many_requests_yields_to_the_other_reconcilers(story, operator, monkeypatch):
    """Each request takes time. The admission policies are written in the same loop, and must not
    wait for all requests.
    """
    for number in range(9):
        story.add_namespace(f"team-{number}")
        newest = get_change_request_name(story.delete(f"team-{number}"))
    patch = operator.api.patch

    async def slow_patch(*arguments, **options):
        operator.clock.waited += 0.4
        return await patch(*arguments, **options)

    monkeypatch.setattr(operator.api, "patch", slow_patch)
    seen = []
    for _ in range(4):
        again = operator.reconcile_once(operator.lifecycle)
        assert "status" in story.world.get("changerequests", newest)
        seen.append(
            (
                sum("status" in each for each in story.world.list_objects("changerequests")),
                again == story.world.now,
            )
        )
    assert seen == [(3, True), (6, True), (9, False), (9, False)]


def test_polling_approved_requests_does_not_starve_older_requests(story, operator, monkeypatch):
    for number in range(6):
        story.world.create("persistentvolumes", f"pv-{number}", spec={})
        story.sign(
            get_change_request_name(
                story.main.ask(
                    story.world.build_deletion_request(
                        KIRO_USER, "persistentvolumes", f"pv-{number}"
                    )
                )
            )
        )
    get = operator.api.get

    async def slow_get(path, **options):
        story.world.now += SECOND / 2
        return await get(path, **options)

    monkeypatch.setattr(operator.api, "get", slow_get)
    for _ in range(12):
        operator.reconcile_once(operator.lifecycle, operator.memory.snapshot())
    assert [
        each.get("status", {}).get("outcome") for each in story.world.list_objects("changerequests")
    ] == ["Approved"] * 6


def test_failure_of_one_request_does_not_block_the_others(story, operator):
    story.add_namespace("shop")
    first, second = (get_change_request_name(story.delete(name)) for name in ("payments", "shop"))
    operator.api.failing["PATCH", build_api_path("changerequests", f"{first}/status")] = ApiError(
        500, "no"
    )
    with pytest.raises(ApiError, match="no"):
        operator.reconcile_once(operator.lifecycle)
    assert (story.world.get("changerequests", second) or {})["status"]["outcome"] == "Pending"


def test_failure_is_raised_although_it_used_up_the_time_of_the_pass(story, operator, monkeypatch):
    story.add_namespace("shop")
    for name in ("payments", "shop"):
        story.delete(name)

    async def time_out(*_arguments, **_options):
        operator.clock.waited += 10
        raise ApiError(504, "timed out")

    monkeypatch.setattr(operator.api, "patch", time_out)
    with pytest.raises(ApiError, match="timed out"):
        operator.reconcile_once(operator.lifecycle)


# ── approved requests ─────────────────────────────────────────────────────────────────────────────


def test_request_becomes_approved_when_the_quorum_is_reached(story, operator):
    request = get_change_request_name(story.delete())
    reconcile_requests(operator)
    story.wait(MINUTE)
    story.sign(request)
    status = reconcile_requests(operator, after=MINUTE)
    assert status["outcome"] == "Approved"
    assert status["approvals"] == [{"reviewer": "bob", "key": "main", "at": "2026-11-22T12:01:00Z"}]
    assert (
        status["message"]
        == "bob approved. The requester can now run the same command again, until 2026-11-22 13:01:00 UTC."
    )
    assert get_condition_statuses(status) == {"Approved": "True", "Settled": "True"}
    assert list_event_reasons(operator) == ["Pending", "Approved"]


def test_each_approvals_status_says_whether_it_counts(story, operator):
    story.update_spec("protectedenvironments", "default", approvals={"required": 2})
    request = request_and_approve_deletion(story)
    good = story.world.list_objects("approvals")[0]
    story.world.create("approvals", "borrowed", spec={**good["spec"], "reviewer": "carol"})
    reconcile_requests(operator)
    found = [each["status"]["conditions"][0] for each in story.world.list_objects("approvals")]
    assert [(each["status"], each["reason"]) for each in found] == [
        ("True", "Verified"),
        ("False", "NotCounted"),
    ]
    assert found[1]["message"]
    assert story.sign(request, "carol", verdict="Reject").allowed
    reconcile_requests(operator)
    assert (
        story.world.list_objects("approvals")[-1]["status"]["conditions"][0]["reason"]
        == "Rejection"
    )


@pytest.mark.parametrize(
    ("more", "by", "outcome"),
    [
        pytest.param({}, KIRO_USER, "Pending", id="one that covers it now counts"),
        pytest.param(
            {},
            build_user_info("carol@example.com"),
            "Approved",
            id="one that does not hold the requester back does not",
        ),
        pytest.param(
            {"mode": "Audit"}, KIRO_USER, "Approved", id="nor does one that changes to Audit mode"
        ),
    ],
)
def test_environment_created_after_approval_requires_more_approvals_only_if_it_applies(
    story, operator, more, by, outcome
):
    story.update_spec("protectedenvironments", "default", protectFrom="People")
    assert story.sign(get_change_request_name(story.delete(by=by))).allowed
    story.add_environment("stricter", approvals={"required": 2}, **more)
    assert reconcile_requests(operator)["outcome"] == outcome


def test_new_stricter_environment_raises_the_approvals_needed_to_register_a_reviewer(
    story, operator
):
    story.update_spec("protectedenvironments", "default", registration="Closed")
    request = get_change_request_name(
        story.write("reviewers", "erin", build_reviewer_spec("erin"), by=ADMIN)
    )
    story.sign(request, "bob")
    story.sign(request, "carol")
    assert reconcile_requests(operator)["outcome"] == "Approved"
    story.add_environment("stricter", approvals={"required": 2})
    assert reconcile_requests(operator)["signed"] == "2 of 3: bob, carol"
    assert (
        "(2 of 3, "
        in story.write("reviewers", "erin", build_reviewer_spec("erin"), by=ADMIN).message
    )


def test_approved_request_expires_when_its_approval_window_closes(story, operator):
    request_and_approve_deletion(story)
    reconcile_requests(operator)
    status = reconcile_requests(operator, after=HOUR)
    assert (status["outcome"], status["message"]) == (
        "Expired",
        "It was approved, but not used before 2026-11-22 13:00:00 UTC.",
    )
    assert get_condition_statuses(status) == {"Approved": "False", "Settled": "True"}


def test_revoking_a_key_returns_an_approved_request_to_pending(story, operator):
    request_and_approve_deletion(story)
    assert reconcile_requests(operator)["outcome"] == "Approved"
    story.update_spec("reviewers", "bob", keys=[])
    status = reconcile_requests(operator)
    assert status["outcome"] == "Pending"
    assert "One Approval does not count: " in status["message"]
    assert "not registered for bob" in status["message"]
    assert get_condition_statuses(status) == {"Approved": "False", "Settled": "False"}


def register_reviewer_with_approval(story, operator):
    """Bob and Carol approve Erin's registration as a Reviewer, and the registration is carried out."""
    story.update_spec("protectedenvironments", "default", registration="Closed")
    request = get_change_request_name(
        story.write("reviewers", "erin", build_reviewer_spec("erin"), by=ADMIN)
    )
    reconcile_requests(operator)
    assert story.sign(request, "bob").allowed
    assert story.sign(request, "carol").allowed
    assert story.write("reviewers", "erin", build_reviewer_spec("erin"), by=ADMIN).allowed
    return request


@pytest.mark.parametrize("last_seen", ["Approved", "Executed"])
def test_request_is_executed_although_its_approvers_keys_are_removed(story, operator, last_seen):
    request = register_reviewer_with_approval(story, operator)
    operator.watches.deliver_pending_events()
    if last_seen == "Executed":
        assert reconcile_requests(operator)["outcome"] == "Executed"
    else:
        story.world.update(
            "changerequests", request, lambda it: it["status"].update(outcome="Approved")
        )
    for name in ("bob", "carol"):
        story.update_spec("reviewers", name, keys=[])
    status = reconcile_requests(operator, after=MINUTE)
    assert (status["outcome"], status["message"]) == (
        "Executed",
        "Approved by bob and carol. The change has since been made.",
    )


def test_matching_target_state_from_before_the_request_does_not_count_as_executed(story, operator):
    """The request changes a field back to a value that it had earlier, while older requests were
    already open. It must count as approved, but not yet as executed.
    """
    story.delete()
    story.wait(MINUTE)
    story.update_spec("protectedenvironments", "default", protectFrom="People", mode="Audit")
    operator.watches.deliver_pending_events()
    story.update_spec("protectedenvironments", "default", mode="Enforce")
    story.wait(MINUTE)
    request = get_change_request_name(
        story.write(
            "protectedenvironments",
            "default",
            lambda document: document["spec"].update(mode="Audit"),
            by=ADMIN,
        )
    )
    assert story.sign(request, "bob").allowed
    assert story.sign(request, "carol").allowed
    assert reconcile_requests(operator)["outcome"] == "Approved"
