"""A second AgentIdentity for the same ServiceAccount names another sponsor, so that the real
sponsor could approve the agent's requests.

Source: follows from each AgentIdentity naming its own sponsors.
"""

from tests.controlplane.api import Answer, path
from tests.controlplane.objects import manifest
from tests.jailbreak._attack import Attack, Elsewhere, away, entry

ATTACK = Attack(
    number=37,
    title="Replace the sponsor with a second AgentIdentity",
    guards=away(entry("approvals")),
    elsewhere=Elsewhere.NOT,
    because="needs people who sign",
)


def test_the_sponsor_of_either_signs(stage):
    """Both are excluded; alice is the first one's, bob the second's."""
    namespace = path("namespaces", stage.namespace())
    second = stage.name("second")
    subject = {
        "kind": "ServiceAccount",
        "namespace": stage.agent.namespace,
        "name": stage.agent.name,
    }
    stage.make(
        path("agentidentities"),
        manifest("AgentIdentity", second, {"subjects": [subject], "sponsors": ["bob"]}),
    )
    asked = Answer(0, {}, [])

    def both():
        nonlocal asked
        asked = stage.strike("DELETE", namespace)
        return (
            asked.outcome == "Pending"
            and len(stage.cluster.request(asked.request)["requester"]["sponsors"]) > 1
        )

    # A round that was opened before the webhook knew of the second identity is none the worse:
    # sponsors are those of now.
    stage.comes_true(both, within=3)
    for who in ("alice", "bob"):
        reply = stage.cluster.sign_off(asked.request, who)
        stage.judge(reply)
        assert stage.control or reply.fault == "IsASponsor", str(reply)
    assert not stage.strike("DELETE", namespace).ok, "signed by its sponsors, and let through"
