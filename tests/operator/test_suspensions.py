"""The operator reports a suspension only after a dry run has proven it, and only once."""

import json
from datetime import timedelta

import pytest

from countersign.api.suspension import ANNOTATION_RESUMED
from countersign.kube.api import ApiError
from countersign.operator.suspensions import PATIENCE, Suspensions
from countersign.presentation.request_view import read_request
from tests.support.operator import Operator

WRITTEN = {"id": "one", "by": "bob", "since": "2026-11-22T12:00:00Z", "reason": "see http://x.io"}


class Watched:
    """`loaded`: the suspension that the API server enforces."""

    def __init__(self, world, loaded=""):
        self.world, self.loaded, self.news = world, loaded, {}
        self.operator = operator = Operator(world)
        self._suspensions = Suspensions(
            self,
            operator.clock,
            statuses=operator.statuses,
            log=operator.log,
            notices=operator.notices,
            meter=operator.metrics,
            notify=self.news.__setitem__,
        )

    async def dry_patch(self, path, **_):
        if self.loaded:
            raise ApiError(
                403,
                f"agentidentities \"{path.split('/')[-2]}\" is forbidden: ValidatingAdmissionPolicy 'countersign-suspended' "
                f"with binding 'countersign-suspended' denied request: The suspension {self.loaded} is in force.",
            )
        return ()

    def round(self):
        kiro = self.world.get("agentidentities", "kiro")
        self.operator.statuses.observe("agentidentities", "MODIFIED", kiro)
        return self.operator.look(self._suspensions)

    def status(self):
        return self.world.get("agentidentities", "kiro").get("status", {})

    def conditions(self):
        return [(each["type"], each["status"]) for each in self.status().get("conditions", ())]

    def states(self):
        return [json.loads(line)["suspension"]["state"] for line in self.operator.log.lines[1:]]

    def metrics(self):
        return self.operator.metrics.exposition()[0].decode()


def suspend(world, name="kiro"):
    world.update("agentidentities", name, lambda each: each.update(status={"suspension": WRITTEN}))


def resume(world):
    notes = {ANNOTATION_RESUMED: "one"}
    world.update("agentidentities", "kiro", lambda each: each["metadata"].update(annotations=notes))


@pytest.fixture
def watched(story):
    suspend(story.world)
    return Watched(story.world)


@pytest.mark.parametrize("loaded", ["", "an-earlier-one"])
def test_nothing_is_reported_before_the_proof(watched, loaded):
    watched.loaded = loaded
    assert watched.round() is not None, "it asks again soon"
    assert (watched.conditions(), watched.states(), watched.news) == ([], [], {})
    assert 'countersign_agent_suspended{agent="kiro"} 0.0' in watched.metrics()


def test_it_is_reported_once_also_after_a_restart(watched):
    watched.loaded = "one"
    assert [watched.round(), watched.round()] == [None, None]
    assert (watched.conditions(), watched.states()) == ([("Suspended", "True")], ["Suspended"])
    [news] = watched.news.values()
    assert news.title.startswith("Agent kiro suspended on ")
    assert "by bob" in news.text
    assert "http://" not in news.text
    restarted = Watched(watched.world, "one")
    restarted.round()
    assert (restarted.states(), restarted.news) == ([], {})
    assert 'countersign_agent_suspended{agent="kiro"} 1.0' in restarted.metrics()


def test_a_condition_that_another_write_dropped_is_restored_without_news(watched):
    watched.loaded = "one"
    watched.round()
    suspend(watched.world)
    watched.round()
    assert (watched.conditions(), watched.states()) == ([("Suspended", "True")], ["Suspended"])


def test_a_condition_from_before_a_rollback_is_removed(watched):
    watched.loaded = "one"
    watched.round()
    watched.world.update("agentidentities", "kiro", lambda each: each["status"].pop("suspension"))
    Watched(watched.world).round()
    assert watched.conditions() == []


def test_agents_of_one_command_share_a_notification(watched):
    spec = watched.world.get("agentidentities", "kiro")["spec"]
    watched.world.create("agentidentities", "second", spec=spec)
    suspend(watched.world, "second")
    watched.loaded = "one"
    watched.round()
    [news] = watched.news.values()
    assert news.title.startswith("Agents kiro, second suspended")


def test_a_policy_that_is_lost_is_reported(watched):
    watched.loaded = "one"
    watched.round()
    watched.loaded = ""
    watched.round()
    watched.operator.clock.forward(timedelta(seconds=PATIENCE))
    assert watched.round() is None, "it no longer polls"
    assert watched.conditions() == [("Suspended", "False")]
    assert watched.states() == ["Suspended", "NotInForce"]


def test_a_suspension_is_removed_only_once_the_agent_can_write(watched):
    watched.loaded = "one"
    watched.round()
    resume(watched.world)
    watched.round()
    assert "suspension" in watched.status()
    watched.loaded = ""
    watched.round()
    assert "suspension" not in watched.status()
    assert (watched.conditions(), watched.states()) == ([], ["Suspended", "Resumed"])
    assert "countersign_agent_suspended{" not in watched.metrics()


def test_a_suspension_that_ended_without_an_operator_is_recorded(watched):
    resume(watched.world)
    watched.round()
    assert watched.states() == ["NotInForce", "Resumed"]


def test_reviewers_see_it_while_it_lasts(story, watched):
    story.delete()

    def notes():
        watched.round()
        return read_request(story.world.listed("changerequests")[0]).suspension

    assert notes().startswith("The agent kiro was suspended by bob at ")
    resume(story.world)
    assert notes() == ""
