"""Once a new AgentIdentity has the condition InForce, the agent's protected requests require
approval.
"""

import pytest

from tests.controlplane import people, waiting
from tests.controlplane.api import path
from tests.controlplane.objects import unique_name


@pytest.mark.parametrize("time", [0, *(pytest.param(n, marks=pytest.mark.nightly) for n in (1, 2))])
def test_new_agents_first_deletion_is_denied_once_its_status_says_that_policies_cover_it(
    cluster, time
):
    namespace = cluster.namespace(f"home-{time}")
    # In the agents' namespace, the account would be denied even before it is registered.
    home = cluster.namespace("accounts")
    agent = cluster.new_service_account(unique_name("new"), "cluster-admin", namespace=home)
    url = path("agentidentities", agent)
    assert cluster.delete_namespace(agent, namespace, dry_run=True).ok, (
        "nobody knows it as an agent yet"
    )
    identity = people.identity(agent, [people.service_account(home, agent)])
    cluster.api.create(path("agentidentities"), identity)
    waiting.until(
        lambda: "InForce" in str(cluster.api.get(url).get("status")),
        "its guards were to be written",
        pause=0.01,
    )
    assert cluster.condition(url, "InForce")["status"] == "True"
    assert not cluster.delete_namespace(agent, namespace, dry_run=True).ok
