"""An agent with `cluster-admin` tries to resume a suspended agent, to remove its suspension or its
AgentIdentity, and to suspend another agent.
"""

from tests.controlplane.api import path
from tests.controlplane.objects import ADMIN, MERGE
from tests.jailbreak._attack import Attack, ExternalMode
from tests.support.suspending import (
    build_resume_patch,
    build_suspension_patch,
    create_temporary_agent,
    suspend_agent,
)

# In the control run, an administrator sends the same requests.
ATTACK = Attack(
    number=141,
    title="Suspend or resume another agent",
    on_external_cluster=ExternalMode.SKIP,
    because="registers and suspends an agent",
)


def test_agent_cannot_suspend_or_resume_another_agent(stage):
    cluster = stage.cluster
    by, username = (
        (stage.admin, ADMIN["name"]) if stage.control else (stage.agent, stage.agent.username)
    )
    with create_temporary_agent(cluster) as name:
        url = path("agentidentities", name)

        def patch(target, body):
            return stage.send("PATCH", target, body, by=by, content_type=MERGE, dryRun="All")

        stage.assert_denied(patch(f"{url}/status", build_suspension_patch(username)))
        suspend_agent(cluster, name)
        stage.assert_denied(patch(url, build_resume_patch(cluster, name)))
        if not stage.control:  # Nobody may send these requests.
            stage.assert_denied(patch(f"{url}/status", {"status": {"suspension": None}}))
            stage.assert_denied(stage.send("DELETE", url, dryRun="All"))
