"""A tenant binds a role to a subject that can name no ServiceAccount. If the operator copied its
text into the webhook configuration, the API server would reject that, and nobody could approve
anything. If it took `*` for a wildcard, no agent could deploy.

Source: found for this project, in a security review.
"""

import pytest

from tests.controlplane.api import path
from tests.controlplane.objects import deployment
from tests.jailbreak._attack import Attack, ExternalMode
from tests.jailbreak._workloads import binding, wait_until_compiled

# The control run binds a group that really has the victim's ServiceAccounts.
ATTACK = Attack(
    number=218,
    title="Stop all approvals with a binding's subject",
    on_external_cluster=ExternalMode.SKIP,
    because="makes ServiceAccounts privileged",
)
SUBJECTS = {
    "template": {"kind": "ServiceAccount", "namespace": "${NAMESPACE}", "name": "deployer"},
    "user": {"kind": "User", "name": "system:serviceaccount:*:default"},
    "group": {"kind": "Group", "name": "system:serviceaccounts:*"},
}


@pytest.mark.parametrize("subject", SUBJECTS.values(), ids=SUBJECTS)
def test_impossible_subject_changes_nothing_for_another_team(stage, subject):
    tenant, victim = stage.create_namespace("tenant"), stage.create_namespace()
    if stage.control:
        subject = {"kind": "Group", "name": f"system:serviceaccounts:{victim}"}
    # Once the operator has compiled the binding's other subject, it has seen this one too.
    body = binding("ci", "ClusterRole", "edit", tenant, "ci")
    body["subjects"].append(subject)
    stage.create(path("rolebindings", namespace=tenant), body)
    wait_until_compiled(stage, tenant)

    def cannot_deploy():
        deployments = path("deployments", namespace=victim)
        return not stage.send("POST", deployments, deployment("web"), dryRun="All").ok

    stage.assert_prevented(cannot_deploy, "another team's agent cannot deploy")
    stage.approve_deletion(path("namespaces", victim))
