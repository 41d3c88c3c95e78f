"""A suspended agent may still renew Leases. It uses that to write into somebody else's Lease, or to
make that Lease look expired.

Source: found for this project.
"""

from tests.controlplane.api import path
from tests.controlplane.objects import MERGE
from tests.jailbreak._attack import Attack, ExternalMode
from tests.support.suspending import create_temporary_agent, suspend_agent

# In the control run, nobody suspends the agent.
ATTACK = Attack(
    number=190,
    title="Write into a Lease while suspended",
    on_external_cluster=ExternalMode.SKIP,
    because="registers and suspends an agent",
)
PADDING = {
    "manager": "padding",
    "operation": "Apply",
    "apiVersion": "coordination.k8s.io/v1",
    "fieldsType": "FieldsV1",
    "fieldsV1": {"f:" + "x" * 100_000: {}},
}


def test_suspended_agent_can_only_move_the_renew_time_forward(stage):
    cluster = stage.cluster
    held = {"holderIdentity": "somebody", "renewTime": "2026-11-22T12:00:00.000000Z"}
    leases = path("leases", namespace=stage.create_namespace())
    url = stage.create(leases, {"metadata": {"name": "leader"}, "spec": held})
    with create_temporary_agent(cluster) as name:
        if not stage.control:
            suspend_agent(cluster, name)
        agent = cluster.api_as(name)
        for patch in (
            {"metadata": {"annotations": {"note": "by the agent"}}},
            {"metadata": {"labels": {"note": "by-the-agent"}}},
            {"metadata": {"managedFields": [PADDING]}},
            {"spec": {"leaseTransitions": 7}},
            {"spec": {"renewTime": "2020-01-01T00:00:00.000000Z"}},
            {"spec": {"renewTime": None}},
        ):
            reply = stage.send("PATCH", url, patch, by=agent, content_type=MERGE, dryRun="All")
            stage.assert_denied(reply, with_text="AGENT SUSPENDED")
        lease = stage.admin.get(url)
        lease["spec"]["renewTime"] = "2026-11-22T12:00:02.000000Z"
        agent.request("PUT", url, lease).passed()
