"""The role `countersign-undo` may patch the status of AgentIdentities, so that its holder can
suspend agents. The holder tries to use that to hide a bypass, to suspend in somebody else's name,
or to end a suspension.
"""

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import MERGE, unique
from tests.jailbreak._attack import Attack, Elsewhere
from tests.support.suspending import resumption, spare_agent, suspend, suspension

# In the control, the operator's account sends the same requests.
ATTACK = Attack(
    number=142,
    title="Misuse the permission to suspend",
    elsewhere=Elsewhere.NOT,
    because="registers and suspends an agent",
)


def test_the_rest_of_the_identity(stage):
    cluster, username = stage.cluster, f"{unique('oncall')}@example.com"
    oncall = cluster.api_as(cluster.new_human(username, role="countersign-undo"))
    waiting.allowed(lambda: oncall.request("GET", path("agentidentities")), "the role")
    by = cluster.api_as(cluster.own_account("operator")) if stage.control else oncall
    with spare_agent(cluster) as name:
        url = path("agentidentities", name)

        def patch(target, body):
            return stage.strike("PATCH", target, body, by=by, content_type=MERGE, dryRun="All")

        own = suspension(username)
        for status in (
            {"bypasses": ["None at all."]},
            {**own["status"], "bypasses": ["None at all."]},
            {**own["status"], "observedGeneration": 7},
            suspension("bob@example.com")["status"],
        ):
            stage.judge(patch(f"{url}/status", {"status": status}))
        if stage.control:
            return
        # The API server ignores all but the status here.
        wider = patch(f"{url}/status", {**own, "spec": {"sponsors": ["nobody"]}})
        assert wider.body["spec"] == cluster.api.get(url)["spec"]
        suspend(cluster, name)
        stage.judge(patch(f"{url}/status", {"status": {"suspension": None}}))
        stage.judge(patch(f"{url}/status", suspension(username)))
        stage.judge(patch(url, resumption(cluster, name)), by="cannot patch")
        # Without a dry run, a write that changes nothing but metadata is denied, too.
        by_status = oncall.request("PATCH", f"{url}/status", resumption(cluster, name), {}, MERGE)
        stage.judge(by_status)
        assert "annotations" not in cluster.api.get(url)["metadata"]
