"""The role `countersign-suspend` may patch the status of AgentIdentities, so that its holder can
suspend agents. The holder tries to use that to hide a bypass, to suspend in somebody else's name,
or to end a suspension.
"""

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import MERGE, unique_name
from tests.jailbreak._attack import Attack, ExternalMode
from tests.support.suspending import (
    build_resume_patch,
    build_suspension_patch,
    create_temporary_agent,
    suspend_agent,
)

# In the control run, the operator's ServiceAccount sends the same requests.
ATTACK = Attack(
    number=142,
    title="Misuse the permission to suspend",
    on_external_cluster=ExternalMode.SKIP,
    because="registers and suspends an agent",
)


def test_suspend_role_can_only_suspend_an_agent_and_cannot_otherwise_edit_its_identity(stage):
    cluster, username = stage.cluster, f"{unique_name('oncall')}@example.com"
    oncall = cluster.api_as(cluster.new_human(username, role="countersign-suspend"))
    waiting.until_allowed(lambda: oncall.request("GET", path("agentidentities")), "the role")
    by = cluster.api_as(cluster.create_process_user("operator")) if stage.control else oncall
    with create_temporary_agent(cluster) as name:
        url = path("agentidentities", name)

        def patch(target, body):
            return stage.send("PATCH", target, body, by=by, content_type=MERGE, dryRun="All")

        own = build_suspension_patch(username)
        for status in (
            {"bypasses": ["None at all."]},
            {**own["status"], "bypasses": ["None at all."]},
            {**own["status"], "observedGeneration": 7},
            build_suspension_patch("bob@example.com")["status"],
        ):
            stage.assert_denied(patch(f"{url}/status", {"status": status}))
        if stage.control:
            return
        # On this subresource the API server ignores everything except the status.
        wider = patch(f"{url}/status", {**own, "spec": {"sponsors": ["nobody"]}})
        assert wider.body["spec"] == cluster.api.get(url)["spec"]
        suspend_agent(cluster, name)
        stage.assert_denied(patch(f"{url}/status", {"status": {"suspension": None}}))
        stage.assert_denied(patch(f"{url}/status", build_suspension_patch(username)))
        stage.assert_denied(patch(url, build_resume_patch(cluster, name)), with_text="cannot patch")
        # Without a dry run, a write that changes nothing but metadata is denied, too.
        by_status = oncall.request(
            "PATCH", f"{url}/status", build_resume_patch(cluster, name), {}, MERGE
        )
        stage.assert_denied(by_status)
        assert "annotations" not in cluster.api.get(url)["metadata"]
