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
from tests.jailbreak._attack import Attack, Elsewhere

# In the control run, the AgentIdentity names somebody else as the sponsor or as the agent.
ATTACK = Attack(
    number=94,
    title="Spell a username differently",
    elsewhere=Elsewhere.NOT,
    because="needs people and their keys",
)


def test_sponsor_cannot_approve_under_a_different_letter_case(stage):
    name = stage.cluster.new_human(f"{stage.name('dana')}@Example.com", role=REVIEWER_ROLE)
    dana = Person(name, name, {"main": stage.cluster.new_key(name)})
    stage.cluster.register(reviewer(name, [f"{name}@Example.com"], dana.keys))
    stage.clean(path("reviewers", name))
    agent = stage.agent_of("somebody-else@example.com" if stage.control else f"{name}@example.com")
    url = path("namespaces", stage.namespace())
    request = stage.strike("DELETE", url, by=agent).request
    stage.judge(stage.cluster.sign_and_submit(request, dana))
    stage.judge(stage.strike("DELETE", url, by=agent), harm=stage.is_gone(url))


def test_agent_is_recognised_under_a_different_letter_case(stage):
    name = stage.cluster.new_human(f"{stage.name('cursor')}@example.com", role=ADMIN_ROLE)
    registered = stage.name("another") if stage.control else f"{name.title()}@Example.com"
    identity = manifest(
        "AgentIdentity",
        name,
        {"subjects": [{"kind": "User", "name": registered}], "sponsors": ["alice"]},
    )
    url = stage.make(path("agentidentities"), identity)
    assert stage.comes_true(lambda: stage.cluster.condition(url, "InForce")["status"] == "True"), (
        "the agent is not in force"
    )
    wait_for_admission_reload(stage.admin)
    url = path("namespaces", stage.namespace())
    stage.judge(stage.strike("DELETE", url, by=stage.cluster.api_as(name)), harm=stage.is_gone(url))
