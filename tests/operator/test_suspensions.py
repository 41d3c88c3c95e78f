"""The operator reports a suspension only after a dry run has proven it, and only once."""

import json
from datetime import timedelta

import pytest

from countersign.api.suspension import ANNOTATION_RESUMED
from countersign.kube.api import ApiError
from countersign.operator.suspensions import POLICY_LOAD_TIMEOUT, SuspensionReconciler
from countersign.presentation.request_view import parse_change_request_view
from tests.support.objects import build_user_info
from tests.support.operator import OperatorHarness

SUSPENSION = {
    "id": "one",
    "by": "bob",
    "since": "2026-11-22T12:00:00Z",
    "reason": "see http://x.io",
}


class SuspensionHarness:
    """Runs the suspension reconciler. `loaded` is the ID of the suspension that the API server
    enforces.
    """

    def __init__(self, world, loaded=""):
        self.world, self.loaded, self.notifications = world, loaded, {}
        self.operator = operator = OperatorHarness(world)
        self._suspensions = SuspensionReconciler(
            self,
            operator.clock,
            statuses=operator.statuses,
            log=operator.log,
            event_recorder=operator.event_recorder,
            metrics=operator.metrics,
            notify=self.notifications.__setitem__,
        )

    async def collect_dry_run_warnings(self, path, **_):
        if self.loaded:
            raise ApiError(
                403,
                f"agentidentities \"{path.split('/')[-2]}\" is forbidden: ValidatingAdmissionPolicy 'countersign-suspended' "
                f"with binding 'countersign-suspended' denied request: The suspension {self.loaded} is in force.",
            )
        return ()

    def reconcile_once(self):
        kiro = self.world.get("agentidentities", "kiro")
        self.operator.statuses.handle_watch_event("agentidentities", "MODIFIED", kiro)
        return self.operator.reconcile_once(self._suspensions)

    def status(self):
        return self.world.get("agentidentities", "kiro").get("status", {})

    def list_conditions(self):
        return [(each["type"], each["status"]) for each in self.status().get("conditions", ())]

    def list_logged_states(self):
        return [json.loads(line)["suspension"]["state"] for line in self.operator.log.lines[1:]]

    def render_metrics(self):
        return self.operator.metrics.render_metrics()[0].decode()


def suspend_agent(world, name="kiro"):
    world.update(
        "agentidentities", name, lambda each: each.update(status={"suspension": SUSPENSION})
    )


def resume_agent(world):
    notes = {ANNOTATION_RESUMED: "one"}
    world.update("agentidentities", "kiro", lambda each: each["metadata"].update(annotations=notes))


@pytest.fixture
def watched(story):
    suspend_agent(story.world)
    return SuspensionHarness(story.world)


@pytest.mark.parametrize("loaded", ["", "an-earlier-one"])
def test_agent_suspension_is_not_reported_until_a_dry_run_shows_that_it_is_enforced(
    watched, loaded
):
    watched.loaded = loaded
    assert watched.reconcile_once() is not None, "it asks again soon"
    assert (watched.list_conditions(), watched.list_logged_states(), watched.notifications) == (
        [],
        [],
        {},
    )
    assert 'countersign_agent_suspended{agent="kiro"} 0.0' in watched.render_metrics()


def test_suspension_is_reported_only_once_even_across_a_restart(watched):
    watched.loaded = "one"
    assert [watched.reconcile_once(), watched.reconcile_once()] == [None, None]
    assert (watched.list_conditions(), watched.list_logged_states()) == (
        [("Suspended", "True")],
        ["Suspended"],
    )
    [news] = watched.notifications.values()
    assert news.title.startswith("Agent kiro suspended on ")
    assert news.is_warning
    assert "by bob" in news.text
    assert "http://" not in news.text
    restarted = SuspensionHarness(watched.world, "one")
    restarted.reconcile_once()
    assert (restarted.list_logged_states(), restarted.notifications) == ([], {})
    assert 'countersign_agent_suspended{agent="kiro"} 1.0' in restarted.render_metrics()


def test_suspension_is_not_reported_again_by_a_version_with_other_words(watched, monkeypatch):
    watched.loaded = "one"
    watched.reconcile_once()
    monkeypatch.setattr("countersign.operator.suspensions.describe_suspension", lambda _: "anew")
    upgraded = SuspensionHarness(watched.world, "one")
    upgraded.reconcile_once()
    assert (upgraded.list_logged_states(), upgraded.notifications) == ([], {})


def test_dropped_suspended_condition_is_restored_without_a_new_report(watched):
    watched.loaded = "one"
    watched.reconcile_once()
    suspend_agent(watched.world)
    watched.reconcile_once()
    assert (watched.list_conditions(), watched.list_logged_states()) == (
        [("Suspended", "True")],
        ["Suspended"],
    )


def test_suspended_condition_without_a_suspension_is_removed(watched):
    watched.loaded = "one"
    watched.reconcile_once()
    watched.world.update("agentidentities", "kiro", lambda each: each["status"].pop("suspension"))
    SuspensionHarness(watched.world).reconcile_once()
    assert watched.list_conditions() == []


def test_agents_suspended_by_one_command_share_one_notification(watched):
    spec = watched.world.get("agentidentities", "kiro")["spec"]
    watched.world.create("agentidentities", "second", spec=spec)
    suspend_agent(watched.world, "second")
    watched.loaded = "one"
    watched.reconcile_once()
    [news] = watched.notifications.values()
    assert news.title.startswith("Agents kiro, second suspended")


def test_agent_suspension_whose_policy_is_missing_is_reported_as_not_enforced(watched):
    watched.loaded = "one"
    watched.reconcile_once()
    watched.loaded = ""
    watched.reconcile_once()
    watched.operator.clock.forward(timedelta(seconds=POLICY_LOAD_TIMEOUT))
    assert watched.reconcile_once() is None, "it no longer polls"
    assert watched.list_conditions() == [("Suspended", "False")]
    assert watched.list_logged_states() == ["Suspended", "NotInForce"]


def test_suspension_is_removed_only_once_the_agent_can_write_again(watched):
    watched.loaded = "one"
    watched.reconcile_once()
    resume_agent(watched.world)
    watched.reconcile_once()
    assert "suspension" in watched.status()
    watched.loaded = ""
    watched.reconcile_once()
    assert "suspension" not in watched.status()
    assert (watched.list_conditions(), watched.list_logged_states()) == (
        [],
        ["Suspended", "Resumed"],
    )
    assert "countersign_agent_suspended{" not in watched.render_metrics()


def test_suspension_that_ended_while_the_operator_was_down_is_logged(watched):
    resume_agent(watched.world)
    watched.reconcile_once()
    assert watched.list_logged_states() == ["NotInForce", "Resumed"]


def test_change_request_shows_its_agents_suspension_while_it_lasts(story, watched):
    story.delete()

    def reconcile_and_get_notes():
        watched.reconcile_once()
        return parse_change_request_view(story.world.list_objects("changerequests")[0]).suspension

    assert reconcile_and_get_notes().startswith("The agent kiro was suspended by bob at ")
    resume_agent(story.world)
    assert reconcile_and_get_notes() == ""


@pytest.mark.parametrize(("resumed", "is_shown"), [("one", True), ("an-earlier-one", False)])
def test_request_to_resume_shows_the_suspension_that_it_would_end(
    story, watched, resumed, is_shown
):
    def change(identity):
        identity["metadata"]["annotations"] = {ANNOTATION_RESUMED: resumed}
        identity["spec"]["sponsors"] = ["bob"]

    story.update_spec("protectedenvironments", "default", protectFrom="Everyone")
    story.write("agentidentities", "kiro", change, by=build_user_info("alice@example.com"))
    watched.reconcile_once()
    [request] = story.world.list_objects("changerequests")
    shown = parse_change_request_view(request).suspension
    assert shown.startswith("The agent kiro was suspended by bob at ") is is_shown
    assert shown.endswith('"see http://x.io".') is is_shown
