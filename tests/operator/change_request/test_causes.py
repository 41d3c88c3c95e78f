"""An approval ends with its reason, the status says why, and nothing writes over that end."""

import pytest

from countersign.api.names import ANNOTATION_DEPENDENTS, ANNOTATION_WITHDRAWN
from countersign.decision.response import Reason
from countersign.operator.reports import Condition, StatusReport
from tests.operator._rounds import DAY, SECOND, get_condition_statuses, reconcile_requests
from tests.support.objects import HOUR, MINUTE
from tests.support.replicas import get_change_request_name, get_status_cause, run_sync
from tests.webhook._reviews import request_and_approve_deletion, set_owner_reference
from tests.webhook._workloads import (
    approve_deletion,
    build_scale_request,
    create_object,
    request_deletion,
)

PVCS = "persistentvolumeclaims"


def reconcile_from_cache(operator, *, after=SECOND):
    """Unlike a new snapshot, the cache makes only those requests due that have changed."""
    operator.clock.forward(after)
    operator.watches.deliver_pending_events()
    operator.reconcile_once(operator.lifecycle, operator.memory.snapshot())
    return operator.world.list_objects("changerequests")[-1]["status"]


def get_end(status):
    return status["outcome"], status["cause"]


def update_web(story, **spec):
    story.world.update(
        "deployments", "web", lambda each: each.update(spec=spec), namespace="payments"
    )


# ── a namespace's PVCs ────────────────────────────────────────────────────────────────────────────


@pytest.mark.parametrize("name", ["orders", "scratch"])
def test_approval_does_not_cover_a_pvc_that_takes_a_shown_ones_place(story, name):
    create_object(story, PVCS, "scratch", by=None)
    approved = request_and_approve_deletion(story)
    story.world.delete(PVCS, "scratch", namespace="payments")
    assert story.delete().allowed
    create_object(story, PVCS, name, by=None)
    assert request_deletion(story, PVCS, name).reason is Reason.PENDING
    assert get_change_request_name(story.delete()) != approved


@pytest.mark.parametrize("is_approved", [False, True])
def test_request_ends_for_good_when_its_namespace_gains_a_pvc(story, operator, is_approved):
    request = get_change_request_name(story.delete())
    if is_approved:
        story.sign(request)
    for _ in range(2):  # The second pass sees the status that the first has written.
        assert reconcile_from_cache(operator)["cause"] == ""
    operator.context.woken.clear()
    create_object(story, PVCS, "orders", by=None)
    operator.watches.deliver_pending_events()
    assert operator.context.woken.is_set()
    assert get_end(reconcile_from_cache(operator)) == ("Expired", "LossesGrew")
    story.world.delete(PVCS, "orders", namespace="payments")
    assert get_status_cause(story.sign(request, "carol"), "fault") == "RequestEnded"
    assert get_change_request_name(story.delete()) != request


def test_temporary_pvcs_are_only_counted(story, operator):
    def run_job(name):
        create_object(story, PVCS, name, by=None)
        set_owner_reference(story, PVCS, name, "Pod")

    run_job("run-1")
    request = get_change_request_name(story.delete())
    run_job("run-2")
    assert reconcile_from_cache(operator)["outcome"] == "Pending"
    story.world.delete(PVCS, "run-1", namespace="payments")
    story.sign(request)
    assert story.delete().allowed
    run_job("run-3")
    assert not story.delete().allowed


@pytest.mark.parametrize("has_pvc", [False, True])
def test_stored_request_without_a_list_covers_no_pvc(story, has_pvc):
    if has_pvc:
        create_object(story, PVCS, "orders", by=None)
    story.world.update(
        "changerequests",
        request_and_approve_deletion(story),
        lambda each: each["metadata"]["annotations"].pop(ANNOTATION_DEPENDENTS),
    )
    assert story.delete().allowed is not has_pvc


# ── a removed agent ───────────────────────────────────────────────────────────────────────────────


def test_later_agent_of_the_same_name_inherits_no_approval_while_the_operator_is_down(story):
    approved = request_and_approve_deletion(story)
    story.main.state.freeze("agentidentities")
    story.world.delete("agentidentities", "kiro")
    story.wait(SECOND)
    story.add_agent("kiro", sponsors=("dave",))
    denial = story.delete()
    assert get_change_request_name(denial) != approved


@pytest.mark.parametrize("is_approved", [False, True])
def test_request_of_a_removed_agent_ends(story, operator, is_approved):
    request = get_change_request_name(story.delete())
    if is_approved:
        story.sign(request)
    story.world.delete("agentidentities", "kiro")
    assert "the AgentIdentity kiro was removed" in story.sign(request, "carol").message
    assert get_end(reconcile_requests(operator, after=MINUTE)) == ("Expired", "AgentRemoved")


def test_request_does_not_end_because_the_cache_lacks_a_new_agent(story, operator):
    operator.memory.freeze("agentidentities")
    story.delete(by=story.add_agent("newcomer"))
    assert reconcile_from_cache(operator)["outcome"] == "Pending"


# ── clocks and versions ───────────────────────────────────────────────────────────────────────────


def test_target_is_still_checked_after_the_clock_was_set_back(story, operator):
    story.wait(HOUR)
    create_object(story, "deployments", by=None)
    approve_deletion(story, "deployments")
    for _ in range(2):
        assert reconcile_from_cache(operator)["outcome"] == "Approved"
    story.wait(-2 * MINUTE)
    operator.clock.waited += 120
    update_web(story, minReadySeconds=1)
    assert get_end(reconcile_from_cache(operator)) == ("Expired", "TargetChanged")


def test_target_is_read_every_second_although_each_pass_takes_time(story, operator, monkeypatch):
    create_object(story, "deployments", by=None)
    approve_deletion(story, "deployments")
    reconcile_from_cache(operator)
    confirm = operator.lifecycle._observer.confirm_missing_agents

    async def confirm_slowly(*arguments):
        operator.clock.forward(SECOND / 4)
        return await confirm(*arguments)

    monkeypatch.setattr(operator.lifecycle._observer, "confirm_missing_agents", confirm_slowly)
    reconcile_from_cache(operator)
    monkeypatch.undo()
    update_web(story, minReadySeconds=1)
    assert reconcile_from_cache(operator, after=SECOND * 3 / 4)["outcome"] == "Expired"


def test_late_watch_event_does_not_write_over_an_end(story, operator):
    create_object(story, "deployments", by=None)
    request = approve_deletion(story, "deployments")
    reconcile_from_cache(operator)
    approved = story.world.get("changerequests", request)
    operator.memory.freeze("changerequests")
    update_web(story, minReadySeconds=1)
    assert reconcile_from_cache(operator)["outcome"] == "Expired"
    update_web(story)

    operator.statuses.handle_watch_event("changerequests", "MODIFIED", approved)
    operator.clock.forward(MINUTE)
    operator.reconcile_once(operator.lifecycle, operator.memory.snapshot())
    meta = operator.memory.snapshot().requests[request].meta
    other = Condition("Notified", holds=True, reason="Sent", message="")
    assert run_sync(operator.statuses.write_status(StatusReport("changerequests", meta, (other,))))

    status = story.world.get("changerequests", request)["status"]
    assert status["outcome"] == "Expired"
    assert get_condition_statuses(status)["Approved"] == "False"
    assert get_condition_statuses(status)["Notified"] == "True"


def test_report_from_an_older_version_is_dropped_although_the_writer_knows_the_newer(
    story, operator
):
    story.delete()
    [old] = story.world.list_change_requests()
    assert reconcile_requests(operator, after=DAY)["outcome"] == "Expired"
    report = StatusReport(
        "changerequests", old.meta, (), {"outcome": "Pending"}, needs_same_version=True
    )
    assert not run_sync(operator.statuses.write_status(report))
    assert reconcile_requests(operator)["outcome"] == "Expired"


# ── the stored cause ──────────────────────────────────────────────────────────────────────────────


@pytest.mark.parametrize(("is_approved", "cause"), [(False, "TimedOut"), (True, "ApprovalLapsed")])
def test_status_says_whether_an_approval_or_only_the_request_has_run_out(
    story, operator, is_approved, cause
):
    request = get_change_request_name(story.delete())
    if is_approved:
        story.sign(request)
    assert get_end(reconcile_requests(operator, after=DAY)) == ("Expired", cause)


def test_status_says_that_the_request_was_withdrawn(story, operator):
    story.world.update(
        "changerequests",
        get_change_request_name(story.delete()),
        lambda each: each["metadata"]["annotations"].update({ANNOTATION_WITHDRAWN: "alice"}),
    )
    assert get_end(reconcile_requests(operator)) == ("Expired", "Withdrawn")


def test_terminating_workload_neither_keeps_nor_gets_a_request_to_scale_to_zero(story, operator):
    create_object(story, "deployments", by=None, spec={"replicas": 3})
    story.main.ask(build_scale_request(story, "deployments", None))
    story.world.update(
        "deployments",
        "web",
        lambda each: each["metadata"].update(deletionTimestamp="2026-11-22T12:00:00Z"),
        namespace="payments",
    )
    assert get_end(reconcile_requests(operator)) == ("Expired", "TargetDeleted")
    denial = story.main.ask(build_scale_request(story, "deployments", None))
    assert denial.message.startswith("ALREADY BEING DELETED")
    assert len(story.world.list_change_requests()) == 1
