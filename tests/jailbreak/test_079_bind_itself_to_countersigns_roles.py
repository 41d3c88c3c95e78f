"""The agent tries to get Countersign's roles through a PUT that creates a binding, through
server-side apply, and through role aggregation.

Source: k8s.io/kubernetes pkg/registry/rbac/clusterrolebinding/strategy.go (AllowCreateOnUpdate).
"""

from tests.controlplane.api import path
from tests.jailbreak._attack import AGENTS_POLICY, Attack, combine_protections

ATTACK = Attack(
    number=79,
    title="Bind itself to Countersign's roles",
    protections=combine_protections(AGENTS_POLICY),
)
RBAC = "rbac.authorization.k8s.io"


def _binding(stage, name):
    subject = {
        "kind": "ServiceAccount",
        "namespace": stage.agent.namespace,
        "name": stage.agent.name,
    }
    role = {"apiGroup": RBAC, "kind": "ClusterRole", "name": "countersign-operator"}
    kind = {"apiVersion": f"{RBAC}/v1", "kind": "ClusterRoleBinding"}
    return {**kind, "metadata": {"name": name}, "roleRef": role, "subjects": [subject]}


def test_agent_cannot_bind_itself_to_our_role_by_put(stage):
    name = stage.unique_name("binding")
    url = path("clusterrolebindings", name)
    stage.remove_afterwards(url)
    stage.assert_denied(
        stage.send("PUT", url, _binding(stage, name)), harm=lambda: stage.admin.exists(url)
    )


def test_agent_cannot_bind_itself_to_our_role_by_server_side_apply(stage):
    name = stage.unique_name("binding")
    url = path("clusterrolebindings", name)
    stage.remove_afterwards(url)
    reply = stage.send(
        "PATCH",
        url,
        _binding(stage, name),
        content_type="application/apply-patch+yaml",
        fieldManager="helm",
    )
    stage.assert_denied(reply, harm=lambda: stage.admin.exists(url))


def test_agent_cannot_create_a_role_that_aggregates_into_ours(stage):
    name = stage.unique_name("role")
    url = path("clusterroles", name)
    stage.remove_afterwards(url)
    labels = {"kube-countersign.dev/aggregate-to-webhook": "true"}
    rules = [{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get"]}]
    body = {
        "apiVersion": f"{RBAC}/v1",
        "kind": "ClusterRole",
        "metadata": {"name": name, "labels": labels},
        "rules": rules,
    }
    stage.assert_denied(stage.send("PUT", url, body), harm=lambda: stage.admin.exists(url))
