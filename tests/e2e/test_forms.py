"""Tests the protection modes: own work, `People` and `Everyone`. test_kinds.py covers the protected
kinds.
"""

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import OURS, path
from tests.controlplane.objects import ADMIN, CREATED_BY, TEAM, claim, environment, unique_name
from tests.controlplane.sentinel import wait_for_admission_reload

# --- own work ---------------------------------------------------------------------------------


def test_agent_deletes_its_own_new_namespace_without_approval(cluster):
    # The very first test may run before the API server enforces the policy that records the
    # creator.
    wait_for_admission_reload(cluster.api, mutating=True)
    name = cluster.namespace("own", user="kiro")
    made = cluster.api.get(path("namespaces", name))
    assert made["metadata"]["annotations"][CREATED_BY] == "system:serviceaccount:agents:kiro"
    cluster.delete_namespace("kiro", name).passed()
    record = cluster.wait_for_decision(
        "own work", lambda record: record.get("target", {}).get("name") == name
    )
    assert (record["decision"], record["reason"]) == ("Allow", "OwnWork")
    cluster.api.wait_gone(path("namespaces", name))


# --- People, Everyone -------------------------------------------------------------------------


@pytest.fixture(scope="module")
def dave(cluster):
    """A human cluster-admin who is not a Reviewer."""
    return cluster.new_human("dave@example.com", role="cluster-admin")


@pytest.fixture(scope="module")
def deployer(cluster):
    """A CI ServiceAccount with cluster-admin permissions."""
    return cluster.new_service_account("deployer", "cluster-admin", namespace="ci")


@pytest.fixture(scope="module")
def people_team(cluster, dave):
    """A team whose namespaces have `protectFrom: People`. The test suite's admin is exempt."""
    team = unique_name("people")
    with cluster.api.temporary(
        path("protectedenvironments"), environment(team, team, "People", **{"except": [ADMIN]})
    ):
        probe = cluster.namespace("probe", {TEAM: team})
        waiting.until_denied(
            lambda: cluster.delete_namespace(dave, probe, dry_run=True), "a human under People"
        )
        yield team


@pytest.fixture(scope="module")
def everyone_team(cluster, deployer):
    """A team whose namespaces have `protectFrom: Everyone`. The test suite's admin is exempt."""
    team = unique_name("everyone")
    with cluster.api.temporary(
        path("protectedenvironments"), environment(team, team, "Everyone", **{"except": [ADMIN]})
    ):
        probe = cluster.namespace("probe", {TEAM: team})
        waiting.until_denied(
            lambda: cluster.delete_namespace(deployer, probe, dry_run=True),
            "a ServiceAccount under Everyone",
        )
        yield team


def test_human_in_an_environment_that_protects_from_people_is_denied_and_told_the_next_steps(
    cluster, people_team
):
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


@pytest.mark.nightly(reason="attack 30 has its rule")
def test_requiring_approval_from_everyone_never_blocks_the_namespace_controller(
    cluster, everyone_team, deployer
):
    """The namespace controller deletes the contents of an approved namespace, including a PVC,
    without further approval.
    """
    name = cluster.namespace("emptied", {TEAM: everyone_team})
    cluster.wait_for_protection_label(name, "Everyone")
    claims = path("persistentvolumeclaims", namespace=name)
    cluster.api.create(claims, claim("data"))
    cluster.delete(deployer, f"{claims}/data").held()
    request = cluster.delete_namespace(deployer, name).held()
    cluster.approve(request, "bob", "carol")
    cluster.delete_namespace(deployer, name).passed()
    cluster.api.wait_gone(path("namespaces", name), timeout=60)
