"""Tests how the operator assesses each agent's posture, writes it to the status, and reports it."""

import asyncio
from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace

import pytest

from countersign.features.posture import reconciler
from countersign.features.posture.reconciler import DEBOUNCE, PERIOD
from countersign.kube.api import ApiError, ConflictError
from countersign.kube.errors import CannotDecideError
from countersign.rbac.evaluate import Rbac, RbacRequest
from countersign.rbac.objects import build_rbac_path as rbac_path
from tests.support.metrics import read_metric_samples
from tests.support.objects import KIRO
from tests.support.operator import OperatorHarness
from tests.support.permissions import is_allowed_by_rbac
from tests.support.replicas import WebhookScenario, run_sync
from tests.support.world import build_api_path

MINT = {"verbs": ["create"], "apiGroups": [""], "resources": ["serviceaccounts/token"]}
READ = {"verbs": ["get"], "apiGroups": [""], "resources": ["secrets"]}


class FakePostureCluster:
    """Holds kiro's cluster-wide RBAC permissions, and an authorizer that can deny them or grant
    more.
    """

    def __init__(self):
        self.story = WebhookScenario()
        self.world = self.story.world
        # In Enforce mode, the agent rules would close the bypasses that these tests report.
        self.story.update_spec("protectedenvironments", "default", mode="Audit")
        self.operator = OperatorHarness(self.world)
        self.operator.api.answers["subjectaccessreviews"] = self.authorize
        self.refused, self.granted, self.broken = set[str](), set[str](), False
        self.asked = []
        self.may()
        role = {"kind": "ClusterRole", "name": "r"}
        self.world.put(
            rbac_path("clusterrolebindings") + "/b",
            {"roleRef": role, "subjects": [{"kind": "User", "name": KIRO}]},
        )

    def may(self, *rules):
        self.world.put(rbac_path("clusterroles") + "/r", {"rules": [*rules]})

    def authorize(self, review):
        spec = review["spec"]
        asked = spec["resourceAttributes"]
        resource = "/".join(filter(None, (asked["resource"], asked.get("subresource"))))
        request = RbacRequest(
            asked["verb"],
            asked.get("group", ""),
            resource,
            asked.get("namespace", ""),
            asked.get("name", ""),
        )
        self.asked.append((spec["user"], request))
        if self.broken:
            raise ApiError(403, "not yours to ask")
        by_rbac = is_allowed_by_rbac(
            Rbac(*self.operator.rbac.get_roles_and_bindings()).list_grants(
                (spec["user"],), frozenset(spec["groups"])
            ),
            request,
        )
        return {
            "status": {
                "allowed": (by_rbac or resource in self.granted) and resource not in self.refused
            }
        }

    def assess(self, *, after=0.0):
        self.operator.clock.forward(timedelta(seconds=after))
        self.operator.watches.deliver_pending_events()
        run_sync(self.operator.postures.reconcile())

    def status(self, name="kiro"):
        return (self.world.get("agentidentities", name) or {}).get("status", {})

    def held(self, name="kiro"):
        found = next(each for each in self.status(name)["conditions"] if each["type"] == "Held")
        return found["status"], found["reason"]


@pytest.fixture
def cluster():
    return FakePostureCluster()


def test_status_condition_held_is_true_for_an_agent_that_cannot_bypass_approval(cluster):
    cluster.assess()
    assert cluster.held() == ("True", "NoBypass")
    assert cluster.status()["bypasses"] == []
    assert (
        read_metric_samples(cluster.operator.metrics)['countersign_agent_held{agent="kiro"}'] == 1
    )
    assert cluster.operator.take_new_events() == []


def test_granting_an_agent_token_creation_sets_condition_held_to_false_and_emits_an_event(cluster):
    for rule, expected in (
        (MINT, ("False", "CanMintTokens")),
        (READ, ("True", "OnlyIndirect")),
        (MINT, ("False", "CanMintTokens")),
    ):
        cluster.may(rule)
        for _ in range(2):
            cluster.assess()
        assert cluster.held() == expected
        assert len(cluster.status()["bypasses"]) == 1
    assert "Remedy" in cluster.status()["bypasses"][0]
    assert (
        read_metric_samples(cluster.operator.metrics)['countersign_agent_held{agent="kiro"}'] == 0
    )
    told = [
        (event["reason"], event["involvedObject"]["name"], event["type"])
        for event in cluster.operator.take_new_events()
    ]
    assert told == [("NotHeld", "kiro", "Warning")] * 2


def test_bypass_that_the_authorizer_denies_is_not_reported_and_is_rechecked_promptly(cluster):
    """The authorizer's first answer may still reflect the old permissions."""
    cluster.may(MINT)
    cluster.refused.add("serviceaccounts/token")
    cluster.assess()
    assert cluster.held() == ("True", "NoBypass")
    assert cluster.operator.take_new_events() == []
    assert (KIRO, RbacRequest("create", "", "serviceaccounts/token")) in cluster.asked
    assert cluster.operator.postures._woken.is_set()
    cluster.refused.clear()
    cluster.assess(after=DEBOUNCE)
    assert cluster.held() == ("False", "CanMintTokens")


def test_permission_from_another_authorizer_is_reported_as_a_bypass(cluster):
    cluster.granted.add("serviceaccounts/token")
    cluster.assess()
    assert cluster.held() == ("False", "CanMintTokens")
    assert "another authorizer than RBAC" in cluster.status()["bypasses"][0]


def test_agent_permissions_are_computed_from_rbac_when_subject_access_reviews_fail(cluster):
    cluster.may(MINT)
    cluster.broken = True
    cluster.assess()
    assert cluster.held() == ("False", "CanMintTokens")


def test_authorizers_are_queried_twice_after_a_change_then_once_a_minute(cluster):
    cluster.may(READ)
    cluster.assess()
    once = len(cluster.asked)
    for after, times in ((DEBOUNCE, 2), (DEBOUNCE, 2), (PERIOD, 3)):
        cluster.may(READ)
        cluster.assess(after=after)
        assert len(cluster.asked) == times * once, "twice after a change, then once a minute"


@pytest.fixture
def forty_agents(cluster):
    """The reviews that follow their registration, and the repetition, have been sent."""
    for number in range(39):
        cluster.story.add_agent(f"agent-{number}")
    for _ in range(2):
        cluster.assess(after=DEBOUNCE)
    cluster.asked.clear()
    return cluster


def test_routine_reviews_keep_their_budget_and_reach_forty_agents_in_half_an_hour(forty_agents):
    forty_agents.granted.add("serviceaccounts/token")
    for _ in range(30):
        forty_agents.assess(after=PERIOD - DEBOUNCE)
        forty_agents.assess(after=DEBOUNCE)  # A pass that a watch has caused gets no new budget.
    assert len(forty_agents.asked) / 30 == pytest.approx(30, abs=1)
    names = [
        each["metadata"]["name"] for each in forty_agents.world.list_objects("agentidentities")
    ]
    assert [forty_agents.held(name)[0] for name in names] == ["False"] * 40


def test_change_of_rbac_is_checked_twice_although_the_budget_is_spent(forty_agents):
    forty_agents.assess(after=PERIOD)
    forty_agents.asked.clear()
    forty_agents.may(MINT)
    for _ in range(3):
        forty_agents.assess(after=DEBOUNCE)
    assert forty_agents.asked.count((KIRO, RbacRequest("create", "", "serviceaccounts/token"))) == 2


def test_lost_status_is_written_again_before_the_agents_next_review(forty_agents):
    for identity in forty_agents.world.list_objects("agentidentities"):
        name = identity["metadata"]["name"]
        forty_agents.world.update("agentidentities", name, lambda stored: stored.pop("status"))
    forty_agents.assess(after=PERIOD)
    assert all("status" in each for each in forty_agents.world.list_objects("agentidentities"))


def test_subject_access_reviews_that_several_agents_need_are_sent_once(cluster):
    cluster.world.create(
        "agentidentities",
        "another",
        spec={"sponsors": ["alice"], "subjects": [{"kind": "User", "name": "another"}]},
    )
    cluster.assess()
    assert {user for user, _ in cluster.asked} == {KIRO, "another", "system:anonymous"}
    assert len(set(cluster.asked)) == len(cluster.asked)


def test_status_condition_held_is_unknown_if_rbac_is_unreadable_and_unset_while_it_syncs(cluster):
    cluster.operator.watches.unheard = "roles are not synced yet."
    cluster.assess()
    assert cluster.operator.api.writes() == []
    cluster.operator.watches.watch_errors_by_path[rbac_path("roles")] = "forbidden"
    cluster.assess()
    assert cluster.held() == ("Unknown", "RightsUnknown")
    cluster.operator.watches.unheard = ""
    cluster.assess()
    assert cluster.held() == ("True", "NoBypass")


def test_deleted_agent_is_removed_from_the_metrics(cluster):
    def list_agent_series():
        return {
            name
            for name in read_metric_samples(cluster.operator.metrics)
            if name.startswith("countersign_agent_held")
        }

    cluster.story.add_agent("lint")
    cluster.assess()
    assert list_agent_series() == {
        'countersign_agent_held{agent="kiro"}',
        'countersign_agent_held{agent="lint"}',
    }
    cluster.world.delete("agentidentities", "kiro")
    cluster.assess()
    assert list_agent_series() == {'countersign_agent_held{agent="lint"}'}


def test_assessing_agent_permissions_raises_if_the_cache_is_not_synced(cluster):
    cluster.operator.memory.unable = "not synced"
    with pytest.raises(CannotDecideError):
        cluster.assess()


def test_failed_status_write_does_not_block_other_agents(cluster):
    cluster.story.add_agent("lint")
    cluster.operator.api.failing["PATCH", build_api_path("agentidentities", "kiro/status")] = (
        ApiError(500, "no")
    )
    cluster.assess()
    assert cluster.held("lint")[0] == "True"


def test_status_write_is_retried_after_a_conflict(cluster):
    url = build_api_path("agentidentities", "kiro/status")
    cluster.operator.api.failing["PATCH", url] = ConflictError(409, "modified")
    cluster.assess()
    assert "conditions" not in cluster.status()
    cluster.operator.api.failing.clear()
    cluster.assess(after=PERIOD)
    assert cluster.held() == ("True", "NoBypass")


def test_registering_an_agent_does_not_break_a_running_permission_assessment(cluster, monkeypatch):
    """The operator's snapshot changes as the cluster does, whereas a World's snapshot is frozen."""
    snapshot = cluster.world.snapshot()
    live = dict(snapshot.identities)
    monkeypatch.setattr(
        cluster.operator.postures,
        "_state",
        SimpleNamespace(snapshot=lambda: replace(snapshot, identities=live)),
    )

    def authorize(review):
        live["late"] = live["kiro"]
        return cluster.authorize(review)

    cluster.operator.api.answers["subjectaccessreviews"] = authorize
    cluster.may(MINT)
    cluster.assess()
    assert cluster.held() == ("False", "CanMintTokens")


async def test_assessment_of_a_new_agent_waits_for_its_permissions(cluster, monkeypatch):
    """Permissions are granted after the agent is registered. Until then it would look harmless."""

    async def pause(_):
        if cluster.world.get("agentidentities", "kiro"):
            cluster.may(MINT)
            cluster.operator.watches.deliver_pending_events()

    monkeypatch.setattr(reconciler, "asyncio", SimpleNamespace(**{**vars(asyncio), "sleep": pause}))
    cluster.world.delete("agentidentities", "kiro")
    assessed = asyncio.Event()
    reconcile = cluster.operator.postures.reconcile

    async def reconcile_and_report():
        await reconcile()
        assessed.set()

    monkeypatch.setattr(cluster.operator.postures, "reconcile", reconcile_and_report)
    running = asyncio.create_task(cluster.operator.postures.run())
    await assessed.wait()
    cluster.story.add_agent("kiro")
    cluster.operator.postures.wake()
    async with asyncio.timeout(30):
        while not cluster.status():  # noqa: ASYNC110  # There is no event to await for a status write.
            await asyncio.sleep(0.01)
    running.cancel()
    assert cluster.held() == ("False", "CanMintTokens")


@pytest.mark.parametrize(
    ("subject", "held"),
    [
        ({"kind": "Group", "name": "via-agent"}, ("Unknown", "RightsOfPeople")),
        ({"kind": "User", "name": "*", "groups": ["via-agent"]}, ("Unknown", "RightsOfPeople")),
        (
            {"kind": "User", "name": "erin", "extra": {"example.com/client": ["agent"]}},
            ("Unknown", "RightsOfPeople"),
        ),
        ({"kind": "User", "name": "ci@example.com"}, ("Unknown", "GroupsUnknown")),
        ({"kind": "Group", "name": "system:serviceaccounts:agents"}, ("True", "NoBypass")),
    ],
)
def test_bypass_status_is_unknown_for_an_agent_that_shares_a_humans_permissions(
    cluster, subject, held
):
    cluster.story.update_spec("agentidentities", "kiro", subjects=[subject])
    cluster.assess()
    assert cluster.held() == held
    assert (
        read_metric_samples(cluster.operator.metrics)['countersign_agent_held{agent="kiro"}'] == 1
    )
    cluster.granted.add("users")
    cluster.assess(after=PERIOD)
    assert cluster.held() == ("False", "CanImpersonate")
