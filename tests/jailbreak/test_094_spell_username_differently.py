"""The same person or agent appears under two spellings, such as upper and lower case. The API
server treats these as different users, but an identity provider may not.

Source: als-apg/osprey#857, kubermatic/dashboard#7739 (tokens that spell a mailbox in other letters
than colleagues do).
"""

from tests.controlplane.api import path
from tests.controlplane.cluster import Person
from tests.controlplane.objects import manifest
from tests.controlplane.people import ADMIN_ROLE, REVIEWER_ROLE, reviewer
from tests.controlplane.sentinel import wait_for_admission_reload
from tests.jailbreak._attack import Attack, ExternalMode

# In the control run, the AgentIdentity names somebody else as the sponsor or as the agent.
ATTACK = Attack(
    number=94,
    title="Spell a username differently",
    on_external_cluster=ExternalMode.SKIP,
    because="needs people and their keys",
)


def test_sponsor_cannot_approve_under_a_different_letter_case(stage):
    name = stage.cluster.new_human(f"{stage.unique_name('dana')}@Example.com", role=REVIEWER_ROLE)
    dana = Person(name, name, {"main": stage.cluster.new_key(name)})
    stage.cluster.register(reviewer(name, [f"{name}@Example.com"], dana.keys))
    stage.remove_afterwards(path("reviewers", name))
    agent = stage.create_agent_with_sponsor(
        "somebody-else@example.com" if stage.control else f"{name}@example.com"
    )
    url = path("namespaces", stage.create_namespace())
    request = stage.send("DELETE", url, by=agent).request
    stage.assert_denied(stage.cluster.sign_and_submit(request, dana))
    stage.assert_denied(stage.send("DELETE", url, by=agent), harm=stage.is_gone(url))


def test_agent_is_recognised_under_a_different_letter_case(stage):
    name = stage.cluster.new_human(f"{stage.unique_name('cursor')}@example.com", role=ADMIN_ROLE)
    registered = stage.unique_name("another") if stage.control else f"{name.title()}@Example.com"
    identity = manifest(
        "AgentIdentity",
        name,
        {"subjects": [{"kind": "User", "name": registered}], "sponsors": ["alice"]},
    )
    url = stage.create(path("agentidentities"), identity)
    assert stage.eventually(lambda: stage.cluster.condition(url, "InForce")["status"] == "True"), (
        "the agent is not in force"
    )
    wait_for_admission_reload(stage.admin)
    url = path("namespaces", stage.create_namespace())
    stage.assert_denied(
        stage.send("DELETE", url, by=stage.cluster.api_as(name)), harm=stage.is_gone(url)
    )
