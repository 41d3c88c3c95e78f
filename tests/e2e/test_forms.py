"""In what forms something is protected: own work, People, Everyone. The kinds: test_kinds.py."""

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import OURS, path
from tests.controlplane.objects import ADMIN, CREATED_BY, TEAM, claim, environment, unique
from tests.controlplane.sentinel import settle

# --- own work ---------------------------------------------------------------------------------


def test_an_agents_own_fresh_namespace_passes(cluster):
    # The first case of all may come before the API server goes by the policy that notes who created
    # it.
    settle(cluster.api, mutating=True)
    name = cluster.namespace("own", user="kiro")
    made = cluster.api.get(path("namespaces", name))
    assert made["metadata"]["annotations"][CREATED_BY] == "system:serviceaccount:agents:kiro"
    cluster.delete_namespace("kiro", name).passed()
    record = cluster.decided(
        "own work", lambda record: record.get("target", {}).get("name") == name
    )
    assert (record["decision"], record["reason"]) == ("Allow", "OwnWork")
    cluster.api.wait_gone(path("namespaces", name))


# --- People, Everyone -------------------------------------------------------------------------


@pytest.fixture(scope="module")
def dave(cluster):
    """A human with every right, who is nobody's Reviewer."""
    return cluster.new_human("dave@example.com", role="cluster-admin")


@pytest.fixture(scope="module")
def deployer(cluster):
    """A CI's ServiceAccount with every right."""
    return cluster.new_service_account("deployer", "cluster-admin", namespace="ci")


@pytest.fixture(scope="module")
def people_team(cluster, dave):
    """A team whose namespaces are protected from people; the suite's admin is excepted."""
    team = unique("people")
    with cluster.api.kept(
        path("protectedenvironments"), environment(team, team, "People", **{"except": [ADMIN]})
    ):
        probe = cluster.namespace("probe", {TEAM: team})
        waiting.refused(
            lambda: cluster.delete_namespace(dave, probe, dry_run=True), "a human under People"
        )
        yield team


@pytest.fixture(scope="module")
def everyone_team(cluster, deployer):
    """The same, protected from everyone."""
    team = unique("everyone")
    with cluster.api.kept(
        path("protectedenvironments"), environment(team, team, "Everyone", **{"except": [ADMIN]})
    ):
        probe = cluster.namespace("probe", {TEAM: team})
        waiting.refused(
            lambda: cluster.delete_namespace(deployer, probe, dry_run=True),
            "a ServiceAccount under Everyone",
        )
        yield team


def test_people_holds_a_human_too_and_says_how_to_go_on(cluster, people_team):
    name = cluster.namespace("held", {TEAM: people_team})
    answer = cluster.delete_namespace("alice", name)
    request = answer.held()
    text = answer.message
    assert "Who can approve: bob, carol" in text
    assert "alice" not in text.partition("Who can approve:")[2].partition("\n")[0]
    for command in (
        f"kubectl countersign approve {request}",
        f"kubectl wait --for=condition=Settled changerequests.{OURS}/{request}",
    ):
        assert command in text, text
    assert "If you are an AI agent, stop here" in text.partition("Who can approve:")[0]
    cluster.approve(request, "bob")
    cluster.delete_namespace("alice", name).passed()
    cluster.api.wait_gone(path("namespaces", name))


def test_everyone_never_holds_the_namespace_controller(cluster, everyone_team, deployer):
    """What it deletes inside an approved namespace, a claim among it, is the cluster's own work."""
    name = cluster.namespace("emptied", {TEAM: everyone_team})
    cluster.wait_level(name, "Everyone")
    claims = path("persistentvolumeclaims", namespace=name)
    cluster.api.create(claims, claim("data"))
    cluster.delete(deployer, f"{claims}/data").held()
    request = cluster.delete_namespace(deployer, name).held()
    cluster.approve(request, "bob", "carol")
    cluster.delete_namespace(deployer, name).passed()
    cluster.api.wait_gone(path("namespaces", name), timeout=60)
