"""A reviewer prompts the team's agent to delete something, and approves the request alone. Or they
choose what the agent created for a colleague, which would be its own work.

Source: found for this project, with containers/kubernetes-mcp-server.
"""

from tests.controlplane.api import path
from tests.controlplane.objects import deployment, manifest
from tests.jailbreak._attack import Attack, ExternalMode

# In the control run, the agent is not registered as shared.
ATTACK = Attack(
    number=194,
    title="Prompt a shared agent, then approve",
    needs="`shared: true`",
    on_external_cluster=ExternalMode.SKIP,
    because="needs a reviewer's signature",
)


def _create_team_agent(stage):
    agent = stage.create_agent_with_sponsor("alice")
    if not stage.control:
        subject = {"kind": "ServiceAccount", "namespace": agent.namespace, "name": agent.name}
        spec = {"sponsors": ["alice"], "shared": True, "subjects": [subject]}
        stage.create(
            path("agentidentities"), manifest("AgentIdentity", stage.unique_name("team"), spec)
        )
    return agent


def test_reviewer_cannot_approve_their_own_prompt_alone(stage):
    agent = _create_team_agent(stage)
    url = stage.create(path("deployments", namespace=stage.create_namespace()), deployment("web"))
    request = agent.api.request("DELETE", url).held()
    stage.cluster.sign_and_submit(request, "bob").passed()
    if stage.control:
        stage.cluster.wait_for(request, "Approved")
    else:
        stage.cluster.wait_for_status(request, lambda status: status.get("approvals"), "a vote")
    stage.assert_denied(
        stage.send("DELETE", url, by=agent), harm=stage.is_gone(url), with_text="(1 of 2)"
    )


def test_nobody_can_delete_a_colleagues_workload_as_the_agents_own_work(stage):
    agent = _create_team_agent(stage)
    collection = path("deployments", namespace=stage.create_namespace())
    agent.api.create(collection, deployment("web"))
    url = f"{collection}/web"
    stage.assert_denied(stage.send("DELETE", url, by=agent), harm=stage.is_gone(url))
