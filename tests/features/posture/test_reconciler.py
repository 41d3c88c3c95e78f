"""The postures of all agents: assessed, written, told."""

import asyncio
from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace

import pytest

from countersign.features.posture import reconciler
from countersign.features.posture.reconciler import APART, PERIOD
from countersign.kube.api import ApiError, ConflictError
from countersign.kube.errors import UnableError
from countersign.rbac.evaluate import Rbac, RbacRequest
from countersign.rbac.objects import path_of as rbac_path
from tests.support.metrics import shown
from tests.support.objects import KIRO
from tests.support.operator import Operator
from tests.support.permissions import allows
from tests.support.replicas import Story, at_once
from tests.support.world import path_of

MINT = {"verbs": ["create"], "apiGroups": [""], "resources": ["serviceaccounts/token"]}
READ = {"verbs": ["get"], "apiGroups": [""], "resources": ["secrets"]}


class Cluster:
    """What kiro may do everywhere, by RBAC; and an authorizer which refuses or grants more than
    that.
    """

    def __init__(self):
        self.story = Story()
        self.world = self.story.world
        # In Enforce mode, the agent rules would close the bypasses that these tests report.
        self.story.change("protectedenvironments", "default", mode="Audit")
        self.operator = Operator(self.world)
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
        by_rbac = allows(
            Rbac(*self.operator.rights.known()).grants((spec["user"],), frozenset(spec["groups"])),
            request,
        )
        return {
            "status": {
                "allowed": (by_rbac or resource in self.granted) and resource not in self.refused
            }
        }

    def assess(self, *, after=0.0):
        self.operator.clock.forward(timedelta(seconds=after))
        self.operator.watches.tell_all()
        at_once(self.operator.postures.round())

    def status(self, name="kiro"):
        return (self.world.get("agentidentities", name) or {}).get("status", {})

    def held(self, name="kiro"):
        found = next(each for each in self.status(name)["conditions"] if each["type"] == "Held")
        return found["status"], found["reason"]


@pytest.fixture
def cluster():
    return Cluster()


def test_an_agent_without_a_bypass_is_held(cluster):
    cluster.assess()
    assert cluster.held() == ("True", "NoBypass")
    assert cluster.status()["bypasses"] == []
    assert shown(cluster.operator.metrics)['countersign_agent_held{agent="kiro"}'] == 1
    assert cluster.operator.told() == []


def test_one_that_can_mint_tokens_is_not_and_everybody_hears_of_it_each_time(cluster):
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
    assert shown(cluster.operator.metrics)['countersign_agent_held{agent="kiro"}'] == 0
    told = [
        (event["reason"], event["involvedObject"]["name"], event["type"])
        for event in cluster.operator.told()
    ]
    assert told == [("NotHeld", "kiro", "Warning")] * 2


def test_what_an_authorizer_refuses_is_closed_and_asked_again_at_once(cluster):
    """It may still speak of the rights of before."""
    cluster.may(MINT)
    cluster.refused.add("serviceaccounts/token")
    cluster.assess()
    assert cluster.held() == ("True", "NoBypass")
    assert cluster.operator.told() == []
    assert (KIRO, RbacRequest("create", "", "serviceaccounts/token")) in cluster.asked
    assert cluster.operator.postures._woken.is_set()
    cluster.refused.clear()
    cluster.assess(after=APART)
    assert cluster.held() == ("False", "CanMintTokens")


def test_what_another_authorizer_allows_is_open(cluster):
    cluster.granted.add("serviceaccounts/token")
    cluster.assess()
    assert cluster.held() == ("False", "CanMintTokens")
    assert "another authorizer than RBAC" in cluster.status()["bypasses"][0]


def test_authorizers_that_do_not_answer_leave_rbac(cluster):
    cluster.may(MINT)
    cluster.broken = True
    cluster.assess()
    assert cluster.held() == ("False", "CanMintTokens")


def test_authorizers_are_asked_again_only_now_and_then(cluster):
    cluster.may(READ)
    cluster.assess()
    once = len(cluster.asked)
    for after, times in ((APART, 2), (APART, 2), (PERIOD, 3)):
        cluster.may(READ)
        cluster.assess(after=after)
        assert len(cluster.asked) == times * once, "twice after a change, then once a minute"


def test_of_many_agents_some_are_asked_about_again_in_each_round(cluster, monkeypatch):
    monkeypatch.setattr(reconciler, "_AGAIN", 2)
    for name in ("a", "b", "c"):
        cluster.story.agent(name)
    cluster.assess()
    rounds = []
    for _ in range(2):
        cluster.asked.clear()
        cluster.assess(after=PERIOD)
        rounds.append({user.rpartition(":")[2] for user, _ in cluster.asked} - {"anonymous"})
    assert sorted(map(len, rounds)) == [2, 2]
    assert rounds[0] | rounds[1] == {"kiro", "a", "b", "c"}


def test_what_agents_share_is_asked_once(cluster):
    cluster.world.create(
        "agentidentities",
        "another",
        spec={"sponsors": ["alice"], "subjects": [{"kind": "User", "name": "another"}]},
    )
    cluster.assess()
    assert {user for user, _ in cluster.asked} == {KIRO, "another", "system:anonymous"}
    assert len(set(cluster.asked)) == len(cluster.asked)


def test_rights_that_cannot_be_read_are_unknown_but_not_while_they_are_only_being_listed(cluster):
    cluster.operator.watches.unheard = "roles are not synced yet."
    cluster.assess()
    assert cluster.operator.api.writes() == []
    cluster.operator.watches.faults[rbac_path("roles")] = "forbidden"
    cluster.assess()
    assert cluster.held() == ("Unknown", "RightsUnknown")
    cluster.operator.watches.unheard = ""
    cluster.assess()
    assert cluster.held() == ("True", "NoBypass")


def test_who_is_gone_is_gone_from_the_metrics(cluster):
    def agents():
        return {
            name
            for name in shown(cluster.operator.metrics)
            if name.startswith("countersign_agent_held")
        }

    cluster.story.agent("lint")
    cluster.assess()
    assert agents() == {
        'countersign_agent_held{agent="kiro"}',
        'countersign_agent_held{agent="lint"}',
    }
    cluster.world.delete("agentidentities", "kiro")
    cluster.assess()
    assert agents() == {'countersign_agent_held{agent="lint"}'}


def test_a_view_that_cannot_be_trusted_raises(cluster):
    cluster.operator.memory.unable = "not synced"
    with pytest.raises(UnableError):
        cluster.assess()


def test_one_that_cannot_be_written_does_not_keep_the_others_back(cluster):
    cluster.story.agent("lint")
    cluster.operator.api.failing["PATCH", path_of("agentidentities", "kiro/status")] = ApiError(
        500, "no"
    )
    cluster.assess()
    assert cluster.held("lint")[0] == "True"


def test_what_was_lost_in_a_conflict_is_written_later(cluster):
    url = path_of("agentidentities", "kiro/status")
    cluster.operator.api.failing["PATCH", url] = ConflictError(409, "modified")
    cluster.assess()
    assert "conditions" not in cluster.status()
    cluster.operator.api.failing.clear()
    cluster.assess(after=PERIOD)
    assert cluster.held() == ("True", "NoBypass")


def test_an_agent_that_is_registered_during_a_round_does_not_disturb_it(cluster, monkeypatch):
    """The operator's snapshot shows the cluster as it goes on; a World's does not."""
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


async def test_a_new_agent_is_assessed_together_with_its_rights(cluster, monkeypatch):
    """They are granted after it is registered. Until then it would look harmless."""

    async def pause(_):
        if cluster.world.get("agentidentities", "kiro"):
            cluster.may(MINT)
            cluster.operator.watches.tell_all()

    monkeypatch.setattr(reconciler, "asyncio", SimpleNamespace(**{**vars(asyncio), "sleep": pause}))
    cluster.world.delete("agentidentities", "kiro")
    running = asyncio.create_task(cluster.operator.postures.run())
    await asyncio.sleep(0.2)  # the first round is over
    cluster.story.agent("kiro")
    cluster.operator.postures.wake()
    async with asyncio.timeout(10):
        while not cluster.status():  # noqa: ASYNC110  # a status tells nobody that it was written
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
        ({"kind": "Group", "name": "system:serviceaccounts:agents"}, ("True", "NoBypass")),
    ],
)
def test_nobody_vouches_for_a_login_with_a_persons_rights(cluster, subject, held):
    cluster.story.change("agentidentities", "kiro", subjects=[subject])
    cluster.assess()
    assert cluster.held() == held
    assert shown(cluster.operator.metrics)['countersign_agent_held{agent="kiro"}'] == 1
    cluster.granted.add("users")
    cluster.assess(after=PERIOD)
    assert cluster.held() == ("False", "CanImpersonate")
