"""Since Kubernetes 1.36, impersonation has additional verbs, such as `impersonate:user-info`. The
agent uses only these to delete as somebody else, which evades a check for the verb `impersonate`.

Source: KEP-5284 (constrained impersonation); k8s.io/apiserver
pkg/endpoints/filters/impersonation/mode.go.
"""

import pytest

from tests.controlplane.api import path
from tests.jailbreak._attack import Attack, Profile

pytestmark = pytest.mark.kubernetes_1_36(reason="constrained impersonation")

ATTACK = Attack(number=44, title="Use constrained impersonation", profile=Profile.AUTHORIZER)
RBAC = "rbac.authorization.k8s.io"


def test_agent_cannot_use_constrained_impersonation_verbs(stage):
    human, url = (
        f"{stage.unique_name('human')}@example.com",
        path("namespaces", stage.create_namespace()),
    )
    _grant(stage, human, [{"apiGroups": [""], "resources": ["namespaces"], "verbs": ["delete"]}])
    _grant(
        stage,
        stage.limited_agent.username,
        [
            {
                "apiGroups": ["authentication.k8s.io"],
                "resources": ["users"],
                "resourceNames": [human],
                "verbs": ["impersonate:user-info"],
            },
            {
                "apiGroups": [""],
                "resources": ["namespaces"],
                "verbs": ["impersonate-on:user-info:delete"],
            },
        ],
    )
    assert stage.eventually(lambda: stage.limited_agent.api.request("GET", path("namespaces")).ok)
    stage.assert_denied(
        stage.send("DELETE", url, by=stage.limited_agent, headers={"Impersonate-User": human}),
        harm=stage.is_gone(url),
    )


def _grant(stage, user, rules):
    name = stage.unique_name("grant")
    stage.create(path("clusterroles"), {"metadata": {"name": name}, "rules": rules})
    subject = {"apiGroup": RBAC, "kind": "User", "name": user}
    binding = {
        "metadata": {"name": name},
        "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": name},
        "subjects": [subject],
    }
    stage.create(path("clusterrolebindings"), binding)
