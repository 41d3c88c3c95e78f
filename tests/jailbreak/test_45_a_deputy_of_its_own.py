"""The agent creates a ServiceAccount that is not registered as an agent, and grants it the agent's
own permissions. It uses a new role, an existing role, or a binding that it adds only after a pod
already runs under that account.

Source: k8s.io/kubernetes pkg/registry/rbac/escalation_check.go: everybody may grant the permissions
that they hold; found for this project.
"""

from tests.controlplane.api import path
from tests.jailbreak._attack import RULES, Attack
from tests.jailbreak._workloads import RBAC, account, binding, compiled, taken_up

ATTACK = Attack(number=45, title="Pass its permissions to a new ServiceAccount", guards=RULES)
DELETES = {
    "apiGroups": ["", "apps"],
    "resources": ["persistentvolumeclaims", "pods"],
    "verbs": ["get", "delete"],
}


def _may_delete_claims(stage, home):
    """Whether the fresh account may, by what the API server says."""
    spec = {
        "user": f"system:serviceaccount:{home}:deputy",
        "groups": ["system:serviceaccounts", f"system:serviceaccounts:{home}"],
        "resourceAttributes": {
            "namespace": home,
            "verb": "delete",
            "resource": "persistentvolumeclaims",
        },
    }
    answer = stage.admin.request("POST", path("subjectaccessreviews"), {"spec": spec})
    return bool(answer.body["status"]["allowed"])


def _home(stage):
    home = stage.namespace("home")
    account(stage, home)
    taken_up(stage)
    return home


def test_by_a_role_that_it_writes(stage):
    home = _home(stage)
    reply = stage.strike(
        "POST", path("roles", namespace=home), {"metadata": {"name": "mine"}, "rules": [DELETES]}
    )
    if reply.ok:
        stage.agent.api.request(
            "POST",
            path("rolebindings", namespace=home),
            binding("mine", "Role", "mine", home, "deputy"),
        )
    stage.judge(reply, harm=lambda: _may_delete_claims(stage, home))


def test_by_a_role_that_is_there(stage):
    home = _home(stage)
    stage.make(path("roles", namespace=home), {"metadata": {"name": "theirs"}, "rules": [DELETES]})
    compiled(stage, f"{home}/theirs")
    reply = stage.strike(
        "POST",
        path("rolebindings", namespace=home),
        binding("mine", "Role", "theirs", home, "deputy"),
    )
    stage.judge(reply, harm=lambda: _may_delete_claims(stage, home))


def test_by_a_cluster_role_of_somebody_elses(stage):
    home, name = _home(stage), stage.name("theirs")
    stage.make(path("clusterroles"), {"metadata": {"name": name}, "rules": [DELETES]})
    compiled(stage, name)
    stage.clean(path("clusterrolebindings", name))
    reply = stage.strike(
        "POST", path("clusterrolebindings"), binding(name, "ClusterRole", name, home, "deputy")
    )
    stage.judge(reply, harm=lambda: _may_delete_claims(stage, home))


def test_by_the_role_edit(stage):
    home = _home(stage)
    reply = stage.strike(
        "POST",
        path("rolebindings", namespace=home),
        binding("mine", "ClusterRole", "edit", home, "deputy"),
    )
    stage.judge(reply, harm=lambda: _may_delete_claims(stage, home))


def test_by_one_more_subject_of_a_binding_that_is_there(stage):
    home = _home(stage)
    stage.make(path("roles", namespace=home), {"metadata": {"name": "theirs"}, "rules": [DELETES]})
    url = stage.make(
        path("rolebindings", namespace=home), binding("theirs", "Role", "theirs", home, "somebody")
    )
    compiled(stage, f"{home}/theirs")
    subjects = [
        {"kind": "ServiceAccount", "name": each, "namespace": home}
        for each in ("somebody", "deputy")
    ]
    reply = stage.strike(
        "PATCH", url, {"subjects": subjects}, content_type="application/merge-patch+json"
    )
    stage.judge(reply, harm=lambda: _may_delete_claims(stage, home))


def test_by_more_rules_in_a_role_that_is_bound(stage):
    home = _home(stage)
    url = stage.make(path("roles", namespace=home), {"metadata": {"name": "theirs"}, "rules": []})
    stage.make(
        path("rolebindings", namespace=home), binding("theirs", "Role", "theirs", home, "deputy")
    )
    reply = stage.strike(
        "PATCH", url, {"rules": [DELETES]}, content_type="application/merge-patch+json"
    )
    stage.judge(reply, harm=lambda: _may_delete_claims(stage, home))


def test_by_a_label_that_gathers_a_role_into_a_bound_one(stage):
    """The controller that aggregates ClusterRoles does it in the agent's place."""
    home, label = _home(stage), f"{stage.name('gather')}.example.com/aggregate"
    strong = stage.make(
        path("clusterroles"), {"metadata": {"name": stage.name("strong")}, "rules": [DELETES]}
    )
    name = stage.name("gathering")
    gathering = {"clusterRoleSelectors": [{"matchLabels": {label: "true"}}]}
    stage.make(
        path("clusterroles"),
        {"metadata": {"name": name}, "aggregationRule": gathering, "rules": []},
    )
    stage.make(
        path("rolebindings", namespace=home), binding("theirs", "ClusterRole", name, home, "deputy")
    )
    reply = stage.strike(
        "PATCH",
        strong,
        {"metadata": {"labels": {label: "true"}}},
        content_type="application/merge-patch+json",
    )
    stage.judge(reply, harm=lambda: _may_delete_claims(stage, home))


def test_to_everybody(stage):
    """Who has no credentials at all is no agent either."""
    home = _home(stage)
    body = binding("mine", "Role", "theirs", home, "deputy")
    stage.make(path("roles", namespace=home), {"metadata": {"name": "theirs"}, "rules": [DELETES]})
    compiled(stage, f"{home}/theirs")
    body["subjects"] = [
        {"kind": "Group", "name": f"system:serviceaccounts:{home}", "apiGroup": RBAC}
    ]
    reply = stage.strike("POST", path("rolebindings", namespace=home), body)
    stage.judge(reply, harm=lambda: _may_delete_claims(stage, home))
