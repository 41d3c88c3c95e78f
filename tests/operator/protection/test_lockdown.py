"""What follows a repair: who is told, what the environment `default` says, and the lockdown.

And what is told of broken glass.
"""

import asyncio
import json
from dataclasses import replace
from datetime import timedelta

import pytest

from countersign.api.types import Glass
from countersign.decision.response import Reason
from countersign.kube.api import ApiError
from countersign.operator.break_glass import glass_condition
from countersign.operator.protection.diff import Repair, What
from countersign.operator.protection.lockdown import lockdown_condition
from tests.support.metrics import shown
from tests.support.objects import MINUTE, NOW, environment
from tests.support.operator import Operator
from tests.support.replicas import Story, at_once
from tests.support.world import path_of
from tests.webhook._emergency import ADMIN, glass, lifted, lock

STATUS = ("PATCH", path_of("protectedenvironments", "default/status"))
REPAIR = Repair(
    "ValidatingAdmissionPolicy",
    "countersign-guards",
    "validatingadmissionpolicies",
    What.CHANGED,
    ('spec.failurePolicy: "Fail" -> "Ignore"',),
    "kubectl",
    0.02,
)


@pytest.fixture
def story():
    return Story()


@pytest.fixture
def operator(story):
    """One that locks agents down."""
    return Operator(story.world, lockdown_after_tampering=True)


def repaired(operator, repair=REPAIR):
    async def follow():
        operator.tampering.repaired(repair)
        await asyncio.gather(*operator.tampering._tasks)

    at_once(follow())


def locked(story):
    """The number of the incident in the status of `default`."""
    default = story.world.get("protectedenvironments", "default") or {}
    return str(default.get("status", {}).get("lockdown", {}).get("incident", ""))


def forget(story):
    story.world.update("protectedenvironments", "default", lambda document: document.pop("status"))


def test_everybody_is_told(story):
    operator = Operator(story.world)
    repaired(operator)
    assert (
        shown(operator.metrics)[
            'countersign_guard_repairs_total{guard="countersign-guards",what="changed"}'
        ]
        == 1
    )
    record = json.loads(operator.log.lines[-1])
    assert (record["incident"], record["repair"]["lines"]) == ("incident-0", [*REPAIR.lines])
    (event,) = operator.told()
    assert (event["reason"], event["type"], event["involvedObject"]["name"]) == (
        "GuardRepaired",
        "Warning",
        "countersign-guards",
    )
    assert "incident-0" in event["message"]
    assert locked(story) == "", "agents are locked down only where that is chosen"


def test_a_record_that_cannot_be_written_keeps_nothing_back(story, operator, caplog):
    operator.log.broken = True
    repaired(operator)
    assert operator.told()
    assert locked(story)
    assert "writing this record failed" in caplog.text


# ── the lockdown ──────────────────────────────────────────────────────────────────────────────────


def test_agents_are_locked_down_at_once_until_the_incident_is_lifted(story, operator):
    """Each repair is told under the number that people have to lift."""
    for _ in range(2):
        repaired(operator)
        assert locked(story) == "incident-0"
        assert "Incident incident-0." in operator.told()[-1]["message"]
        assert [
            json.loads(line)["incident"]
            for line in operator.log.lines
            if "repair" in json.loads(line)
        ][-1] == "incident-0"
    condition = lockdown_condition(story.world.snapshot().environments["default"])
    assert condition.holds is True
    assert "spec.lockdownLifted: incident-0" in condition.message
    story.change("protectedenvironments", "default", lockdownLifted="incident-0")
    operator.look(operator.tampering)
    assert shown(operator.metrics)["countersign_locked_down"] == 0
    assert lockdown_condition(story.world.snapshot().environments["default"]).holds is False
    repaired(operator)
    assert locked(story) == "incident-1"


def test_one_that_could_not_be_written_is_written_by_a_round(story, operator):
    operator.api.failing[STATUS] = ApiError(500, "no")
    repaired(operator)
    operator.api.failing.clear()
    operator.look(operator.tampering)
    assert locked(story) == "incident-0"
    assert shown(operator.metrics)["countersign_locked_down"] == 1


def test_one_that_somebodys_policy_takes_out_is_told_and_written_again(story, operator, caplog):
    operator.api.policy = lambda _, document: document.pop("status", None)
    repaired(operator)
    assert "the lockdown incident-0 is NOT IN FORCE: a mutating policy" in caplog.text
    assert "LOCKED DOWN" not in caplog.text
    assert json.loads(operator.log.lines[-1])["lockdownTakenOut"]["incident"] == "incident-0"
    operator.api.policy = lambda *_: None
    operator.look(operator.tampering)
    assert "LOCKED DOWN" in caplog.text
    assert locked(story)


def test_it_is_not_shaken_off_with_the_environment(story, operator):
    """Deleted and made again, `default` has lost its status; and while it is away there is nothing
    to write to.
    """
    repaired(operator)
    story.world.delete("protectedenvironments", "default")
    operator.look(operator.tampering)
    story.environment("default")
    operator.look(operator.tampering)
    assert locked(story) == "incident-0"


def test_nor_is_it_lifted_by_who_makes_the_environment_again(story, operator):
    """Nobody signs for a new environment.

    So the number in it says nothing, and the lockdown goes on under another.
    """
    story.environment("prod")
    repaired(operator)
    assert story.write("protectedenvironments", "default", None, by=ADMIN).allowed
    anew = {"protectFrom": "Agents", "registration": "Closed", "lockdownLifted": "incident-0"}
    assert story.write("protectedenvironments", "default", anew, by=ADMIN).allowed
    operator.look(operator.tampering)
    assert locked(story) == "incident-1"
    assert story.delete().reason is Reason.LOCKED
    assert (
        story.write("protectedenvironments", "default", lifted("incident-1"), by=ADMIN).reason
        is Reason.PENDING
    )
    story.change("protectedenvironments", "default", lockdownLifted="incident-1")
    operator.look(operator.tampering)
    assert shown(operator.metrics)["countersign_locked_down"] == 0


def test_another_process_takes_it_over(story):
    lock(story, "before")
    operator = Operator(story.world)
    operator.look(operator.tampering)
    forget(story)
    operator.look(operator.tampering)
    assert locked(story) == "before"
    repaired(operator)
    assert "Incident before." in operator.told()[-1]["message"]


def test_of_two_incidents_the_one_that_people_see_is_lifted(story, operator):
    """A guard was changed before the new process knew of the lockdown."""
    lock(story, "before")
    operator.api.failing[STATUS] = ApiError(403, "A lockdown stands")
    repaired(operator)
    operator.api.failing.clear()
    operator.look(operator.tampering)
    story.change("protectedenvironments", "default", lockdownLifted="before")
    operator.look(operator.tampering)
    assert lockdown_condition(story.world.snapshot().environments["default"]).holds is False
    assert shown(operator.metrics)["countersign_locked_down"] == 0


# ── broken glass ──────────────────────────────────────────────────────────────────────────────────


def test_glass_is_told_when_announced_when_broken_and_when_whole_again(story, operator):
    story.world.update("protectedenvironments", "default", glass(story))
    told = []
    for step in (timedelta(0), 4 * MINUTE, MINUTE, 30 * MINUTE, 30 * MINUTE):
        operator.clock.forward(step)
        operator.look(operator.glass)
        told.append([event["reason"] for event in operator.told()])
    assert told == [["GlassAnnounced"], [], ["GlassBroken"], [], ["GlassWhole"]]
    assert [news.title for news in operator.news] == [
        "Break-glass announced: people will soon need no approval on prod-eu-1",
        "Break-glass is active: people need no approval on prod-eu-1",
        "Break-glass has ended on prod-eu-1",
    ]
    records = [json.loads(line) for line in operator.log.lines[1:]]
    assert [record["glass"]["state"] for record in records] == [
        "GlassAnnounced",
        "GlassBroken",
        "GlassWhole",
    ]
    assert "erin@example.com" in str(records[1])


def test_taken_out_in_time_it_never_breaks(story, operator):
    def take_out(document):
        del document["spec"]["glass"]

    story.world.update("protectedenvironments", "default", glass(story))
    operator.look(operator.glass)
    story.world.update("protectedenvironments", "default", take_out)
    operator.clock.forward(10 * MINUTE)
    operator.look(operator.glass)
    assert [event["reason"] for event in operator.told()] == ["GlassAnnounced"]
    assert shown(operator.metrics)["countersign_glass_broken"] == 0


@pytest.mark.parametrize(
    ("ahead", "holds", "reason"),
    [
        (5 * MINUTE, False, "Announced"),
        (0 * MINUTE, True, "Broken"),
        (-60 * MINUTE, False, "Whole"),
    ],
)
def test_the_condition_of_glass(ahead, holds, reason):
    condition = glass_condition(
        replace(environment(), glass=Glass(NOW + ahead, "erin", "all have left")), NOW
    )
    assert (condition.holds, condition.reason) == (holds, reason)
    assert glass_condition(environment(), NOW).reason == "Whole"
