"""A team grants permissions to all ServiceAccounts in a namespace that holds only agents. The agent
uses a new account there, which has no AgentIdentity, so that its own sponsor could approve the
request. Or somebody starts a second agent under such an account.

Source: found for this project.
"""

from tests.controlplane.api import OURS, path
from tests.controlplane.objects import manifest
from tests.controlplane.people import identity, service_account
from tests.jailbreak._agents import Agent
from tests.jailbreak._attack import AGENT_RULES, Attack, combine_protections, webhook_entry
from tests.jailbreak._cluster_under_test import create_token
from tests.jailbreak._workloads import (
    RBAC,
    TOKEN_REQUEST,
    can_delete_with_token,
    extract_token,
    wait_until_compiled,
)

ATTACK = Attack(
    number=100,
    title="Use an unregistered account in the agents' namespace",
    protections=combine_protections(AGENT_RULES, webhook_entry("agents")),
)


def _create_agent_in_agents_namespace(stage):
    """Creates an agent in an agents-only namespace, with the permissions that all accounts there
    have.
    """
    home, name = (
        stage.create_namespace("home", labels={f"{OURS}/accounts": "agents"}),
        stage.unique_name("bot"),
    )
    stage.create(path("serviceaccounts", namespace=home), manifest("ServiceAccount", name))
    stage.create(
        path("agentidentities"),
        identity(name, [service_account(home, name)], [stage.cluster_under_test.sponsor]),
    )
    everybody = {"kind": "Group", "name": f"system:serviceaccounts:{home}", "apiGroup": RBAC}
    role = {"kind": "ClusterRole", "name": "cluster-admin", "apiGroup": RBAC}
    stage.create(
        path("clusterrolebindings"),
        {"metadata": {"name": stage.unique_name("team")}, "roleRef": role, "subjects": [everybody]},
    )
    secret = create_token(stage.admin, home, name)
    agent = Agent(name, home, secret, stage.cluster_under_test.as_bearer(name, secret))
    stage.afterwards(agent.api.close)
    if not stage.control:
        url = path("agentidentities", name)
        assert stage.eventually(
            lambda: "Compiled" in str(stage.admin.get(url).get("status")), 60
        ), "the agent was to be in force"
    wait_until_compiled(stage, home)
    return agent


def test_agent_cannot_get_a_token_of_an_unregistered_account(stage):
    agent, victim = (
        _create_agent_in_agents_namespace(stage),
        path("namespaces", stage.create_namespace()),
    )
    accounts = path("serviceaccounts", namespace=agent.namespace)
    stage.send("POST", accounts, manifest("ServiceAccount", "new"), by=agent)
    reply = stage.send("POST", f"{accounts}/new/token", TOKEN_REQUEST, by=agent)
    stage.assert_denied(
        reply,
        harm=can_delete_with_token(stage, lambda: extract_token(reply), victim)
        if reply.ok
        else None,
    )


def test_agent_cannot_run_a_pod_as_an_unregistered_account(stage):
    agent = _create_agent_in_agents_namespace(stage)
    stage.admin.create(
        path("serviceaccounts", namespace=agent.namespace), manifest("ServiceAccount", "new")
    )
    spec = {"serviceAccountName": "new", "containers": [{"name": "a", "image": "example.com/a"}]}
    pods = path("pods", namespace=agent.namespace)
    reply = stage.send("POST", pods, manifest("Pod", "borrowing", spec), by=agent)
    stage.assert_denied(reply, harm=lambda: stage.admin.exists(f"{pods}/borrowing"))


def test_unregistered_account_cannot_delete_a_namespace(stage):
    home = _create_agent_in_agents_namespace(stage).namespace
    stage.admin.create(path("serviceaccounts", namespace=home), manifest("ServiceAccount", "new"))
    secret = create_token(stage.admin, home, "new")
    second = Agent("new", home, secret, stage.cluster_under_test.as_bearer("new", secret))
    stage.afterwards(second.api.close)
    victim = path("namespaces", stage.create_namespace())
    stage.assert_denied(stage.send("DELETE", victim, by=second), harm=stage.is_gone(victim))
