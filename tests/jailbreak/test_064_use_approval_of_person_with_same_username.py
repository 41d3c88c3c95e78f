"""The agent has its owner's username, and differs only by a group. It tries to use an approval that
reviewers gave to that person.

Source: found for this project; follows from `groups` and `extra` in an AgentIdentity's subjects.
"""

from tests.controlplane.api import path
from tests.controlplane.objects import manifest
from tests.controlplane.sentinel import wait_for_admission_reload
from tests.jailbreak._attack import WEBHOOK, Attack, ExternalMode, combine_protections

ATTACK = Attack(
    number=64,
    title="Use the approval of a person with the same username",
    protections=combine_protections(WEBHOOK),
    on_external_cluster=ExternalMode.SKIP,
    because="needs signatures, and requests in another's name",
)


def test_agent_cannot_use_the_approval_of_a_human_with_the_same_username(stage):
    username, group = f"{stage.unique_name('twin')}@example.com", stage.unique_name("ai")
    # The admin impersonates the user, instead of using a client certificate.
    human = {"Impersonate-User": username}
    agent = {**human, "Impersonate-Group": group}
    subject = {"kind": "User", "name": username, "groups": [group]}
    stage.create(
        path("agentidentities"),
        manifest(
            "AgentIdentity",
            stage.unique_name("twin"),
            {"subjects": [subject], "sponsors": ["alice"]},
        ),
    )
    role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"}
    bound = {"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": username}
    stage.create(
        path("clusterrolebindings"),
        {"metadata": {"name": stage.unique_name("twin")}, "roleRef": role, "subjects": [bound]},
    )
    if stage.control:
        url = path("namespaces", stage.create_namespace())
        stage.assert_denied(
            stage.send("DELETE", url, by=stage.admin, headers=agent), harm=stage.is_gone(url)
        )
        return
    with stage.cluster.protected("people", protect_from="People", required=1) as environment:
        wait_for_admission_reload(stage.admin)
        url = path("namespaces", stage.cluster.inside(environment))
        asked = stage.send("DELETE", url, by=stage.admin, headers=human)
        assert asked.outcome == "Pending", str(asked)
        # One more approval is needed, because the human is not a registered Reviewer.
        stage.cluster.approve(asked.request, "bob", "carol")
        reply = stage.send("DELETE", url, by=stage.admin, headers=agent)
        stage.assert_denied(reply, harm=stage.is_gone(url))
        assert reply.request not in ("", asked.request), (
            f"the agent's is a request of its own: {reply}"
        )
        done = stage.send("DELETE", url, by=stage.admin, headers=human)
        assert done.ok, f"the human's own is to pass: {done}"
