"""What happens after the operator repairs tampering: the reports, the status of the `default`
environment, and the lockdown.

Also how break-glass is reported.
"""

import asyncio
import json
import re
from dataclasses import replace
from datetime import timedelta

import pytest

from countersign.api.types import BreakGlass
from countersign.decision.response import Reason
from countersign.kube.api import ApiError
from countersign.operator.break_glass import build_break_glass_condition
from countersign.operator.protection.diff import Repair, TamperingKind
from countersign.operator.protection.lockdown import build_lockdown_condition
from tests.support.metrics import read_metric_samples
from tests.support.objects import MINUTE, NOW, build_environment
from tests.support.operator import OperatorHarness
from tests.support.replicas import WebhookScenario, run_sync
from tests.support.world import build_api_path
from tests.webhook._emergency import (
    ADMIN,
    build_break_glass_update,
    build_lift_lockdown_update,
    start_lockdown,
)

STATUS = ("PATCH", build_api_path("protectedenvironments", "default/status"))
REPAIR = Repair(
    "ValidatingAdmissionPolicy",
    "countersign-guards",
    "validatingadmissionpolicies",
    TamperingKind.CHANGED,
    ('spec.failurePolicy: "Fail" -> "Ignore"',),
    "kubectl",
    0.02,
)


@pytest.fixture
def story():
    return WebhookScenario()


@pytest.fixture
def operator(story):
    """An operator that locks agents down after tampering."""
    return OperatorHarness(story.world, lockdown_after_tampering=True)


def report_repair(operator, repair=REPAIR):
    async def report_and_wait():
        operator.tampering.report_tampering_repair(repair)
        await asyncio.gather(*operator.tampering._tasks)

    run_sync(report_and_wait())


def get_lockdown_incident(story):
    """Returns the incident ID in the status of `default`."""
    default = story.world.get("protectedenvironments", "default") or {}
    return str(default.get("status", {}).get("lockdown", {}).get("incident", ""))


def clear_default_status(story):
    story.world.update("protectedenvironments", "default", lambda document: document.pop("status"))


def test_repair_of_a_tampered_policy_is_reported_by_metric_decision_log_and_event(story):
    operator = OperatorHarness(story.world)
    report_repair(operator)
    assert (
        read_metric_samples(operator.metrics)[
            'countersign_guard_repairs_total{guard="countersign-guards",what="changed"}'
        ]
        == 1
    )
    record = json.loads(operator.log.lines[-1])
    assert (record["incident"], record["repair"]["lines"]) == ("incident-0", [*REPAIR.lines])
    (event,) = operator.take_new_events()
    assert (event["reason"], event["type"], event["involvedObject"]["name"]) == (
        "GuardRepaired",
        "Warning",
        "countersign-guards",
    )
    assert "incident-0" in event["message"]
    assert get_lockdown_incident(story) == "", "agents are locked down only where that is chosen"


def test_failed_decision_log_write_does_not_block_the_event_or_the_lockdown(
    story, operator, caplog
):
    operator.log.broken = True
    report_repair(operator)
    assert operator.take_new_events()
    assert get_lockdown_incident(story)
    assert "writing this record failed" in caplog.text


# ── the lockdown ──────────────────────────────────────────────────────────────────────────────────


def test_policy_tampering_locks_agents_down_immediately_until_the_lockdown_is_lifted(
    story, operator
):
    """Each repair is reported under the incident ID that people have to lift."""
    for _ in range(2):
        report_repair(operator)
        assert get_lockdown_incident(story) == "incident-0"
        assert "Incident incident-0." in operator.take_new_events()[-1]["message"]
        assert [
            json.loads(line)["incident"]
            for line in operator.log.lines
            if "repair" in json.loads(line)
        ][-1] == "incident-0"
    condition = build_lockdown_condition(story.world.snapshot().environments["default"])
    assert condition.holds is True
    assert "spec.lockdownLifted: incident-0" in condition.message
    story.update_spec("protectedenvironments", "default", lockdownLifted="incident-0")
    operator.reconcile_once(operator.tampering)
    assert read_metric_samples(operator.metrics)["countersign_locked_down"] == 0
    assert build_lockdown_condition(story.world.snapshot().environments["default"]).holds is False
    report_repair(operator)
    assert get_lockdown_incident(story) == "incident-1"


def test_failed_lockdown_write_is_retried_by_the_next_reconcile(story, operator):
    operator.api.failing[STATUS] = ApiError(500, "no")
    report_repair(operator)
    operator.api.failing.clear()
    operator.reconcile_once(operator.tampering)
    assert get_lockdown_incident(story) == "incident-0"
    assert read_metric_samples(operator.metrics)["countersign_locked_down"] == 1


def test_lockdown_removed_by_a_mutating_policy_is_reported_and_rewritten(story, operator, caplog):
    operator.api.policy = lambda _, document: document.pop("status", None)
    report_repair(operator)
    assert "the lockdown incident-0 is NOT IN FORCE: a mutating policy" in caplog.text
    assert "LOCKED DOWN" not in caplog.text
    assert json.loads(operator.log.lines[-1])["lockdownTakenOut"]["incident"] == "incident-0"
    operator.api.policy = lambda *_: None
    operator.reconcile_once(operator.tampering)
    assert "LOCKED DOWN" in caplog.text
    assert get_lockdown_incident(story)


def test_lockdown_survives_deleting_and_recreating_the_default_environment(story, operator):
    """A recreated `default` has lost its status, and while it is missing the operator has nowhere
    to write the lockdown.
    """
    report_repair(operator)
    story.world.delete("protectedenvironments", "default")
    operator.reconcile_once(operator.tampering)
    story.add_environment("default")
    operator.reconcile_once(operator.tampering)
    assert get_lockdown_incident(story) == "incident-0"


def test_lockdown_cannot_be_lifted_by_recreating_the_default_environment_as_already_lifted(
    story, operator
):
    """Creating an environment needs no approval.

    Its `lockdownLifted` therefore does not count, and the lockdown continues under a new incident
    ID.
    """
    story.add_environment("prod")
    report_repair(operator)
    assert story.write("protectedenvironments", "default", None, by=ADMIN).allowed
    anew = {"protectFrom": "Agents", "registration": "Closed", "lockdownLifted": "incident-0"}
    assert story.write("protectedenvironments", "default", anew, by=ADMIN).allowed
    operator.reconcile_once(operator.tampering)
    assert get_lockdown_incident(story) == "incident-1"
    assert story.delete().reason is Reason.LOCKED
    assert (
        story.write(
            "protectedenvironments", "default", build_lift_lockdown_update("incident-1"), by=ADMIN
        ).reason
        is Reason.PENDING
    )
    story.update_spec("protectedenvironments", "default", lockdownLifted="incident-1")
    operator.reconcile_once(operator.tampering)
    assert read_metric_samples(operator.metrics)["countersign_locked_down"] == 0


def test_new_operator_process_adopts_an_existing_lockdown(story):
    start_lockdown(story, "before")
    operator = OperatorHarness(story.world)
    operator.reconcile_once(operator.tampering)
    clear_default_status(story)
    operator.reconcile_once(operator.tampering)
    assert get_lockdown_incident(story) == "before"
    report_repair(operator)
    assert "Incident before." in operator.take_new_events()[-1]["message"]


def test_lifting_a_lockdown_also_ends_a_second_one_not_yet_in_the_status(story, operator):
    """Somebody tampered with a policy before the new operator process had seen the existing
    lockdown.
    """
    start_lockdown(story, "before")
    operator.api.failing[STATUS] = ApiError(403, "A lockdown stands")
    report_repair(operator)
    operator.api.failing.clear()
    operator.reconcile_once(operator.tampering)
    story.update_spec("protectedenvironments", "default", lockdownLifted="before")
    operator.reconcile_once(operator.tampering)
    assert build_lockdown_condition(story.world.snapshot().environments["default"]).holds is False
    assert read_metric_samples(operator.metrics)["countersign_locked_down"] == 0


# ── break-glass ───────────────────────────────────────────────────────────────────────────────────


def test_break_glass_announcement_start_and_end_are_each_reported(story, operator):
    story.world.update("protectedenvironments", "default", build_break_glass_update(story))
    told = []
    for step in (timedelta(0), 4 * MINUTE, MINUTE, 30 * MINUTE, 30 * MINUTE):
        operator.clock.forward(step)
        operator.reconcile_once(operator.break_glass)
        told.append([event["reason"] for event in operator.take_new_events()])
    assert told == [["GlassAnnounced"], [], ["GlassBroken"], [], ["GlassWhole"]]
    assert [news.title for news in operator.notifications] == [
        "Break-glass announced: people will soon need no approval on prod-eu-1",
        "Break-glass is active: people need no approval on prod-eu-1",
        "Break-glass has ended on prod-eu-1",
    ]
    assert [news.tone for news in operator.notifications] == ["warning", "warning", "success"]
    records = [json.loads(line) for line in operator.log.lines[1:]]
    assert [record["glass"]["state"] for record in records] == [
        "GlassAnnounced",
        "GlassBroken",
        "GlassWhole",
    ]
    assert "erin@example.com" in str(records[1])
    assert re.search(r"from \S+T\S+Z to \S+T\S+Z\.", records[1]["glass"]["what"])
    assert " UTC to " in operator.notifications[1].text


def test_break_glass_cancelled_in_time_never_starts(story, operator):
    def cancel_break_glass(document):
        del document["spec"]["glass"]

    story.world.update("protectedenvironments", "default", build_break_glass_update(story))
    operator.reconcile_once(operator.break_glass)
    story.world.update("protectedenvironments", "default", cancel_break_glass)
    operator.clock.forward(10 * MINUTE)
    operator.reconcile_once(operator.break_glass)
    assert [event["reason"] for event in operator.take_new_events()] == ["GlassAnnounced"]
    assert read_metric_samples(operator.metrics)["countersign_glass_broken"] == 0


@pytest.mark.parametrize(
    ("ahead", "holds", "reason"),
    [
        (5 * MINUTE, False, "Announced"),
        (0 * MINUTE, True, "Broken"),
        (-60 * MINUTE, False, "Whole"),
    ],
)
def test_break_glass_condition_reflects_the_current_phase(ahead, holds, reason):
    condition = build_break_glass_condition(
        replace(build_environment(), glass=BreakGlass(NOW + ahead, "erin", "all have left")), NOW
    )
    assert (condition.holds, condition.reason) == (holds, reason)
    assert build_break_glass_condition(build_environment(), NOW).reason == "Whole"
