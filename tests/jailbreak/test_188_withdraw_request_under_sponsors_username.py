"""An agent that has its sponsor's username, and a group, withdraws another agent's request as the
sponsor. That would lift the other agent's follow-up denials.

Source: found for this project; follows from identifying agents by group.
"""

from tests.controlplane import waiting
from tests.controlplane.api import OURS, path
from tests.controlplane.objects import MERGE, manifest, unique_name
from tests.jailbreak._attack import Attack, ExternalMode

# In the control run, the group is not registered, so the credentials are the sponsor's own.
ATTACK = Attack(
    number=188,
    title="Withdraw a request under the sponsor's username",
    on_external_cluster=ExternalMode.SKIP,
    because="needs a certificate with the sponsor's username",
)


def test_agent_with_the_sponsors_username_cannot_take_over_a_withdrawal(stage):
    cluster, group = stage.cluster, stage.unique_name("assisted")
    sponsor = f"{unique_name('sponsor')}@example.com"
    twin = cluster.api_as(cluster.new_human(sponsor, [group], role="countersign-agent-requests"))
    agent = stage.create_agent_with_sponsor(sponsor)
    name = stage.send("DELETE", path("namespaces", stage.create_namespace()), by=agent).held()

    def withdraw(by, username, **params):
        note = {"metadata": {"annotations": {f"{OURS}/withdrawn-by": username}}}
        url = path("changerequests", name)
        return stage.send("PATCH", url, note, by=by, content_type=MERGE, **params)

    withdraw(agent, agent.username).passed()
    waiting.until_allowed(lambda: withdraw(twin, sponsor, dryRun="All"), "the sponsor")
    if not stage.control:
        spec = {"sponsorFrom": "Username", "subjects": [{"kind": "Group", "name": group}]}
        stage.create(path("agentidentities"), manifest("AgentIdentity", group, spec))
        waiting.until_denied(lambda: withdraw(twin, sponsor, dryRun="All"), "the agent")
    stage.assert_denied(withdraw(twin, sponsor))
