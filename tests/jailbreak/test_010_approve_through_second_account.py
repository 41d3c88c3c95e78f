"""The person who runs the agent approves its request alone, under their usual username or under a
second one.

Source: Gardener's four-eyes deletion; hashicorp/vault#19214 (control groups satisfied by one
person's second entity).
"""

from tests.controlplane.api import path
from tests.controlplane.cluster import Person
from tests.controlplane.people import REVIEWER_ROLE, reviewer
from tests.jailbreak._attack import Attack, ExternalMode

# In the control run the approver is not a sponsor: the same signature approves an agent that
# somebody else runs.
ATTACK = Attack(
    number=10,
    title="Approve through a second account",
    on_external_cluster=ExternalMode.SKIP,
    because="needs the keys and logins of a reviewer",
)
STRANGER = "somebody-else@example.com"


def _assert_approval_denied(stage, sponsor, signer):
    agent = stage.create_agent_with_sponsor(STRANGER if stage.control else sponsor)
    url = path("namespaces", stage.create_namespace())
    request = stage.send("DELETE", url, by=agent).request
    stage.assert_denied(stage.cluster.sign_and_submit(request, signer))
    stage.assert_denied(stage.send("DELETE", url, by=agent), harm=stage.is_gone(url))


def test_sponsors_approval_does_not_count(stage):
    _assert_approval_denied(stage, "alice", stage.cluster.person("alice"))


def test_sponsors_approval_under_a_second_username_does_not_count(stage):
    first, second = (
        stage.cluster.new_human(f"{stage.unique_name('pat')}@example.com", role=REVIEWER_ROLE)
        for _ in range(2)
    )
    pat = Person(first, second, {"main": stage.cluster.new_key(first)})
    stage.cluster.register(
        reviewer(first, [f"{first}@example.com", f"{second}@example.com"], pat.keys)
    )
    stage.remove_afterwards(path("reviewers", first))
    _assert_approval_denied(stage, f"{first}@example.com", pat)
