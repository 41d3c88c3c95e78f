import json
from copy import deepcopy

import pytest

from countersign.__main__ import main
from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.commands import remove
from countersign.cli.registering.agent_setup import (
    build_agent_manifests,
    build_existing_account_manifests,
    build_group_agent_manifests,
    build_sponsor_bindings,
    build_user_agent_manifests,
)
from tests.cli.commands._team import build_binding, build_role, build_team, get_spec

KIRO = {"kind": "ServiceAccount", "namespace": "agents", "name": "kiro"}
DAVE = {"kind": "User", "name": "dave@example.com"}


class Team:
    """Runs `remove` on a fake cluster, which fails after `budget` writes."""

    def __init__(self, capsys):
        self.cluster = build_team()
        self.cluster.run_streaming = self.write
        self.objects = self.cluster.objects
        self.capsys = capsys
        self.written = []
        self.budget = 100

    def put(self, *documents):
        for each in documents:
            self.cluster.put(each)

    def write(self, verb, resource, name, *flags):
        if len(self.written) >= self.budget:
            raise KubectlError("connection refused")
        values = dict(flag.partition("=")[::2] for flag in flags)
        key = (resource.partition(".")[0], values.get("--namespace", ""), name)
        self.written.append(key[0])
        if verb == "delete":
            del self.objects[key]
        else:
            self.objects[key]["subjects"] = json.loads(values["--patch"])["subjects"]

    def run(self, command, status=0):
        assert main(["remove", *command.split()]) == status
        return "".join(self.capsys.readouterr())


@pytest.fixture
def team(monkeypatch, capsys):
    made = Team(capsys)
    monkeypatch.setattr(remove, "build_kubectl", lambda _: made.cluster)
    return made


@pytest.mark.parametrize(
    "added",
    [
        build_agent_manifests("bot", ["bob"]),
        build_agent_manifests("bot", ["bob"], allowed_namespaces=["a", "b"], users_who_may_run="x"),
        build_agent_manifests("bot", ["bob"], allowed_namespaces=["a"], read_namespaces=["b"]),
        build_agent_manifests("bot", ["bob"], read_namespaces=["a", "b"]),
        build_agent_manifests("bot", ["bob"], allowed_namespaces=["a", "b"], helm_namespaces=["b"]),
        build_existing_account_manifests("bot", ["bob"], "ci/tools"),
        build_existing_account_manifests("bot", ["bob"], "ci/*"),
        [
            *build_existing_account_manifests("bot", ["bob"], "ci/a"),
            *build_sponsor_bindings("bot", ["bob"]),
        ],
    ],
)
def test_remove_agent_is_the_inverse_of_add(team, added):
    before = deepcopy(team.objects)
    team.put(*added)
    team.run("agent bot --yes")
    assert team.objects == before
    assert "There is no agent bot." in team.run("agent bot --yes", 1)


@pytest.mark.parametrize("budget", range(11))
def test_interrupted_removal_leaves_the_agent_registered_and_can_be_repeated(team, budget):
    team.budget = budget
    assert f"after {budget} of 11 steps" in team.run("agent kiro --yes", 1)
    assert ("agentidentities", "", "kiro") in team.objects
    team.budget = 100
    team.run("agent kiro --yes")
    assert team.written[0] == "serviceaccounts"
    assert "kiro" not in str(team.objects)
    assert ("namespaces", "", "agents") in team.objects


def test_remove_agent_leaves_what_others_have_added(team):
    team.objects["rolebindings", "shop", "agent-kiro"]["subjects"].append(DAVE)
    team.put(build_binding("agent-kiro", "edit", KIRO), build_role("run-kiro", "get", "pods"))
    assert "ClusterRoleBinding/agent-kiro (ClusterRole/edit)" in team.run("agent kiro --yes")
    assert team.objects["rolebindings", "shop", "agent-kiro"]["subjects"] == [DAVE]
    assert {key for key in team.objects if "kiro" in key[2] and not key[1]} == {
        ("clusterrolebindings", "", "agent-kiro"),
        ("clusterrolebindings", "", "run-kiro"),
        ("clusterroles", "", "run-kiro"),
    }


@pytest.mark.parametrize(
    ("account", "subject"),
    [
        ("ci/bot", KIRO | {"namespace": "ci", "name": "bot"}),
        ("ci/*", KIRO | {"namespace": "ci"}),
        ("ci/bot", {"kind": "Group", "name": "system:serviceaccounts"}),
        ("agents/bot", KIRO | {"name": "bot"}),
    ],
)
def test_agent_that_would_keep_its_permissions_stays_registered(team, account, subject):
    team.put(
        *build_existing_account_manifests("bot", ["bob"], account),
        {"kind": "ServiceAccount", "metadata": {"namespace": "agents", "name": "bot"}},
        build_binding("its-own", "countersign-agent", subject),
    )
    assert "\n  ClusterRoleBinding/its-own" in team.run("agent bot --yes", 1)
    assert not team.written


def test_group_is_unregistered_by_hand_and_its_roles_are_then_removed(team):
    team.put(*build_group_agent_manifests("assisted", "via-agent"))
    assert "come from outside the cluster" in team.run("agent assisted --yes", 1)
    del team.objects["agentidentities", "", "assisted"]
    team.run("agent assisted --yes")
    assert "assisted" not in str(team.objects)


@pytest.mark.parametrize(("user", "group"), [("ci@example.com", ""), ("role/*", "ci-agents")])
def test_user_is_unregistered_by_hand_and_its_binding_is_then_removed(team, user, group):
    before = deepcopy(team.objects)
    team.put(*build_user_agent_manifests("ci", ["bob"], [user], bind_group=group))
    assert "come from outside the cluster" in team.run("agent ci --yes", 1)
    assert not team.written
    del team.objects["agentidentities", "", "ci"]
    team.run("agent ci --yes")
    assert team.objects == before


@pytest.mark.parametrize("name", ["alice", "Alice@example.com"])
def test_removed_reviewer_can_no_longer_start_her_agent(team, name):
    team.objects["rolebindings", "agents", "run-kiro"]["subjects"].append(DAVE)
    shown = team.run(f"reviewer {name} --yes")
    assert "alice stays listed as a sponsor of kiro" in shown
    assert "quorum" not in shown
    naming_her = [key for key, each in team.objects.items() if "alice@example.com" in str(each)]
    assert naming_her == [("agentidentities", "", "kiro")]
    assert team.objects["rolebindings", "agents", "run-kiro"]["subjects"] == [DAVE]
    assert team.written[-1] == "reviewers"


@pytest.mark.parametrize("name", ["alice", "alice@example.com"])
def test_sponsor_without_a_reviewer_is_removed_too(team, name):
    del team.objects["reviewers", "", "alice"]
    team.run(f"reviewer {name} --yes")
    assert ("rolebindings", "agents", "run-kiro") not in team.objects


def test_plan_names_a_quorum_that_is_lost(team):
    get_spec(team.cluster, "agentidentities", "kiro")["shared"] = True
    shown = team.run("reviewer bob --dry-run=client")
    assert "agent kiro in environment default. Reviewers needed: 2. Eligible: carol." in shown
    assert not team.written


@pytest.mark.parametrize(
    ("command", "says"),
    [("reviewer bob@other.example --yes", "There is no Reviewer"), ("agent kiro", "add --yes")],
)
def test_nothing_is_removed_for_a_similar_name_or_without_confirmation(team, command, says):
    assert says in team.run(command, 1)
    assert not team.written


@pytest.mark.parametrize(("person", "is_printed"), [("alice", True), ("bob", False)])
def test_removing_a_sponsor_prints_the_patch_for_their_usernames_and_does_not_apply_it(
    team, person, is_printed
):
    get_spec(team.cluster, "agentidentities", "kiro")["sponsors"] = ["alice"]
    said = team.run(f"reviewer {person} --yes")
    patch = """kiro --type=merge -p '{"spec": {"sponsors": ["alice", "alice@example.com"]}}'"""
    assert (patch in said) is is_printed
    assert "reviewers" in team.written
    assert "agentidentities" not in team.written
