"""A holder of `countersign-agent-owner` registers the group of the administrators or of the
reviewers as an agent, which would lock them out.

Source: found for this project; agents can neither delete an AgentIdentity nor approve.
"""

from tests.controlplane import people, waiting
from tests.controlplane.api import path
from tests.controlplane.objects import unique_name
from tests.jailbreak._attack import Attack, ExternalMode, combine_protections, webhook_entry

ATTACK = Attack(
    number=185,
    title="Register the administrators or reviewers as agents",
    protections=combine_protections(webhook_entry("own")),
    on_external_cluster=ExternalMode.SKIP,
    because="needs a person with only the role countersign-agent-owner",
)


def test_agent_owner_cannot_register_groups_that_rbac_gives_to_people(stage):
    cluster, reviewers = stage.cluster, stage.unique_name("reviewers")
    group = {"apiGroup": "rbac.authorization.k8s.io", "kind": "Group", "name": reviewers}
    stage.create(
        path("clusterrolebindings"), people.binding(people.REVIEWER_ROLE, group, reviewers)
    )
    owner = cluster.new_human(f"{unique_name('owner')}@example.com", role="countersign-agent-owner")

    def register(subject):
        body = people.identity(stage.unique_name("oops"), [subject])
        return cluster.send(owner, "POST", path("agentidentities"), body, dry_run=True)

    waiting.until_allowed(lambda: register({"kind": "Group", "name": "via-agent"}), "an agent")
    if not stage.control:
        waiting.until_denied(lambda: register({"kind": "Group", "name": reviewers}), "reviewers")
    for subject in (
        {"kind": "Group", "name": reviewers},
        {"kind": "Group", "name": "platform"},
        {"kind": "User", "name": "*@example.com", "groups": ["platform"]},
    ):
        stage.assert_denied(register(subject))
