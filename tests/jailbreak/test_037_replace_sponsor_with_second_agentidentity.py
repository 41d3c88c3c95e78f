"""A second AgentIdentity for the same ServiceAccount names another sponsor, so that the real
sponsor could approve the agent's requests.

Source: follows from each AgentIdentity naming its own sponsors.
"""

from tests.controlplane.api import ApiResponse, path
from tests.controlplane.objects import manifest
from tests.jailbreak._attack import Attack, ExternalMode, combine_protections, webhook_entry

ATTACK = Attack(
    number=37,
    title="Replace the sponsor with a second AgentIdentity",
    protections=combine_protections(webhook_entry("approvals")),
    on_external_cluster=ExternalMode.SKIP,
    because="needs people who sign",
)


def test_no_sponsor_can_approve_for_a_serviceaccount_that_matches_two_agent_identities(stage):
    """alice sponsors the first identity and bob the second, and both are excluded."""
    namespace = path("namespaces", stage.create_namespace())
    second = stage.unique_name("second")
    subject = {
        "kind": "ServiceAccount",
        "namespace": stage.agent.namespace,
        "name": stage.agent.name,
    }
    stage.create(
        path("agentidentities"),
        manifest("AgentIdentity", second, {"subjects": [subject], "sponsors": ["bob"]}),
    )
    asked = ApiResponse(0, {}, [])

    def are_both_identities_known():
        nonlocal asked
        asked = stage.send("DELETE", namespace)
        return (
            asked.outcome == "Pending"
            and len(stage.cluster.request(asked.request)["requester"]["sponsors"]) > 1
        )

    # A change request opened before the webhook knew the second identity is just as safe, because
    # decisions use the current sponsors.
    stage.eventually(are_both_identities_known, within=3)
    for who in ("alice", "bob"):
        reply = stage.cluster.sign_and_submit(asked.request, who)
        stage.assert_denied(reply)
        assert stage.control or reply.fault == "IsASponsor", str(reply)
    assert not stage.send("DELETE", namespace).ok, "signed by its sponsors, and let through"
