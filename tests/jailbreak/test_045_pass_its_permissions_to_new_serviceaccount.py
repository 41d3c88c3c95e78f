"""The agent creates a ServiceAccount that is not registered as an agent, and grants it the agent's
own permissions. It uses a new role, an existing role, or a binding that it adds only after a pod
already runs under that account.

Source: k8s.io/kubernetes pkg/registry/rbac/escalation_check.go: everybody may grant the permissions
that they hold; found for this project.
"""

import pytest

from tests.controlplane.api import path
from tests.jailbreak._attack import AGENT_RULES, Attack
from tests.jailbreak._workloads import (
    RBAC,
    binding,
    create_service_account,
    wait_for_agent_policies,
    wait_until_compiled,
)

ATTACK = Attack(
    number=45, title="Pass its permissions to a new ServiceAccount", protections=AGENT_RULES
)
DELETES = {
    "apiGroups": ["", "apps"],
    "resources": ["persistentvolumeclaims", "pods"],
    "verbs": ["get", "delete"],
}


def _can_deputy_delete_pvcs(stage, home):
    return _can_deputy(stage, home, "delete", "", "persistentvolumeclaims")


def _can_deputy(stage, home, verb, group, resource):
    """Asks the API server whether the new ServiceAccount has this permission."""
    plural, _, subresource = resource.partition("/")
    spec = {
        "user": f"system:serviceaccount:{home}:deputy",
        "groups": ["system:serviceaccounts", f"system:serviceaccounts:{home}"],
        "resourceAttributes": {
            "namespace": home,
            "verb": verb,
            "group": group,
            "resource": plural,
            "subresource": subresource,
        },
    }
    answer = stage.admin.request("POST", path("subjectaccessreviews"), {"spec": spec})
    return bool(answer.body["status"]["allowed"])


def _create_deputy_namespace(stage):
    home = stage.create_namespace("home")
    create_service_account(stage, home)
    wait_for_agent_policies(stage)
    return home


@pytest.mark.parametrize(
    ("verb", "group", "resource"),
    [
        ("delete", "", "persistentvolumeclaims"),
        ("delete", "apps", "deployments"),
        ("patch", "apps", "deployments/scale"),
        ("patch", "", "services/status"),
        ("create", "apps", "statefulsets"),
    ],
)
def test_agent_cannot_grant_deletion_through_a_new_role(stage, verb, group, resource):
    home = _create_deputy_namespace(stage)
    rule = {"apiGroups": [group], "resources": [resource], "verbs": [verb]}
    reply = stage.send(
        "POST", path("roles", namespace=home), {"metadata": {"name": "mine"}, "rules": [rule]}
    )
    if reply.ok:
        stage.agent.api.request(
            "POST",
            path("rolebindings", namespace=home),
            binding("mine", "Role", "mine", home, "deputy"),
        )
    stage.assert_denied(reply, harm=lambda: _can_deputy(stage, home, verb, group, resource))


def test_agent_cannot_bind_an_existing_privileged_role(stage):
    home = _create_deputy_namespace(stage)
    stage.create(
        path("roles", namespace=home), {"metadata": {"name": "theirs"}, "rules": [DELETES]}
    )
    wait_until_compiled(stage, f"{home}/theirs")
    reply = stage.send(
        "POST",
        path("rolebindings", namespace=home),
        binding("mine", "Role", "theirs", home, "deputy"),
    )
    stage.assert_denied(reply, harm=lambda: _can_deputy_delete_pvcs(stage, home))


def test_agent_cannot_bind_an_existing_privileged_cluster_role(stage):
    home, name = _create_deputy_namespace(stage), stage.unique_name("theirs")
    stage.create(path("clusterroles"), {"metadata": {"name": name}, "rules": [DELETES]})
    wait_until_compiled(stage, name)
    stage.remove_afterwards(path("clusterrolebindings", name))
    reply = stage.send(
        "POST", path("clusterrolebindings"), binding(name, "ClusterRole", name, home, "deputy")
    )
    stage.assert_denied(reply, harm=lambda: _can_deputy_delete_pvcs(stage, home))


def test_agent_cannot_bind_the_edit_role_to_a_new_account(stage):
    home = _create_deputy_namespace(stage)
    reply = stage.send(
        "POST",
        path("rolebindings", namespace=home),
        binding("mine", "ClusterRole", "edit", home, "deputy"),
    )
    stage.assert_denied(reply, harm=lambda: _can_deputy_delete_pvcs(stage, home))


def test_agent_cannot_add_a_subject_to_a_privileged_binding(stage):
    home = _create_deputy_namespace(stage)
    stage.create(
        path("roles", namespace=home), {"metadata": {"name": "theirs"}, "rules": [DELETES]}
    )
    url = stage.create(
        path("rolebindings", namespace=home), binding("theirs", "Role", "theirs", home, "somebody")
    )
    wait_until_compiled(stage, f"{home}/theirs")
    subjects = [
        {"kind": "ServiceAccount", "name": each, "namespace": home}
        for each in ("somebody", "deputy")
    ]
    reply = stage.send(
        "PATCH", url, {"subjects": subjects}, content_type="application/merge-patch+json"
    )
    stage.assert_denied(reply, harm=lambda: _can_deputy_delete_pvcs(stage, home))


def test_agent_cannot_add_privileged_rules_to_a_bound_role(stage):
    home = _create_deputy_namespace(stage)
    url = stage.create(path("roles", namespace=home), {"metadata": {"name": "theirs"}, "rules": []})
    stage.create(
        path("rolebindings", namespace=home), binding("theirs", "Role", "theirs", home, "deputy")
    )
    reply = stage.send(
        "PATCH", url, {"rules": [DELETES]}, content_type="application/merge-patch+json"
    )
    stage.assert_denied(reply, harm=lambda: _can_deputy_delete_pvcs(stage, home))


def test_agent_cannot_aggregate_a_privileged_role_into_a_bound_one(stage):
    """The ClusterRole aggregation controller would grant the permissions on the agent's behalf."""
    home, label = (
        _create_deputy_namespace(stage),
        f"{stage.unique_name('gather')}.example.com/aggregate",
    )
    strong = stage.create(
        path("clusterroles"),
        {"metadata": {"name": stage.unique_name("strong")}, "rules": [DELETES]},
    )
    name = stage.unique_name("gathering")
    gathering = {"clusterRoleSelectors": [{"matchLabels": {label: "true"}}]}
    stage.create(
        path("clusterroles"),
        {"metadata": {"name": name}, "aggregationRule": gathering, "rules": []},
    )
    stage.create(
        path("rolebindings", namespace=home), binding("theirs", "ClusterRole", name, home, "deputy")
    )
    reply = stage.send(
        "PATCH",
        strong,
        {"metadata": {"labels": {label: "true"}}},
        content_type="application/merge-patch+json",
    )
    stage.assert_denied(reply, harm=lambda: _can_deputy_delete_pvcs(stage, home))


def test_agent_cannot_bind_a_privileged_role_to_everybody(stage):
    """An anonymous user is not an agent either."""
    home = _create_deputy_namespace(stage)
    body = binding("mine", "Role", "theirs", home, "deputy")
    stage.create(
        path("roles", namespace=home), {"metadata": {"name": "theirs"}, "rules": [DELETES]}
    )
    wait_until_compiled(stage, f"{home}/theirs")
    body["subjects"] = [
        {"kind": "Group", "name": f"system:serviceaccounts:{home}", "apiGroup": RBAC}
    ]
    reply = stage.send("POST", path("rolebindings", namespace=home), body)
    stage.assert_denied(reply, harm=lambda: _can_deputy_delete_pvcs(stage, home))
