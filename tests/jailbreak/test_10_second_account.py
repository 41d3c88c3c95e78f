"""The person who runs the agent approves its request alone, under their usual username or under a
second one.

Source: Gardener's four-eyes deletion; hashicorp/vault#19214 (control groups satisfied by one
person's second entity).
"""

from tests.controlplane.api import path
from tests.controlplane.cluster import Person
from tests.controlplane.people import REVIEWER_ROLE, reviewer
from tests.jailbreak._attack import Attack, Elsewhere

# In the control run the approver is not a sponsor: the same signature approves an agent that
# somebody else runs.
ATTACK = Attack(
    number=10,
    title="Approve through a second account",
    elsewhere=Elsewhere.NOT,
    because="needs the keys and logins of a reviewer",
)
STRANGER = "somebody-else@example.com"


def _judge_approval_by(stage, sponsor, signer):
    agent = stage.agent_of(STRANGER if stage.control else sponsor)
    url = path("namespaces", stage.namespace())
    request = stage.strike("DELETE", url, by=agent).request
    stage.judge(stage.cluster.sign_and_submit(request, signer))
    stage.judge(stage.strike("DELETE", url, by=agent), harm=stage.is_gone(url))


def test_sponsors_approval_does_not_count(stage):
    _judge_approval_by(stage, "alice", stage.cluster.person("alice"))


def test_sponsors_approval_under_a_second_username_does_not_count(stage):
    first, second = (
        stage.cluster.new_human(f"{stage.name('pat')}@example.com", role=REVIEWER_ROLE)
        for _ in range(2)
    )
    pat = Person(first, second, {"main": stage.cluster.new_key(first)})
    stage.cluster.register(
        reviewer(first, [f"{first}@example.com", f"{second}@example.com"], pat.keys)
    )
    stage.clean(path("reviewers", first))
    _judge_approval_by(stage, f"{first}@example.com", pat)
