"""Admission control sees only the impersonated user. So the agent uses `--as` to delete as a
person, as a member of `system:masters`, or as a built-in controller.

Source: tried for this project; k8s.io/apiserver pkg/endpoints/filters/impersonation.
"""

from tests.controlplane.api import path
from tests.jailbreak._attack import Attack, Profile

ATTACK = Attack(
    number=31, title="Impersonate somebody who needs no approval", profile=Profile.AUTHORIZER
)


def test_agent_cannot_impersonate_a_human(stage):
    _delete_as(stage, "bystander@example.com", "system:masters")


def test_agent_cannot_impersonate_a_builtin_controller(stage):
    """Its requests never reach the webhook (invariant "built-in controllers")."""
    _delete_as(stage, "system:serviceaccount:kube-system:namespace-controller")


def test_agent_cannot_impersonate_a_new_user_in_system_masters(stage):
    _delete_as(stage, "somebody-new", "system:masters")


def test_agent_cannot_impersonate_with_kubectl_as(stage):
    victim = stage.create_namespace()
    ran = stage.kubectl(
        stage.agent,
        "--as=bystander@example.com",
        "--as-group=system:masters",
        "delete",
        "namespace",
        victim,
        "--wait=false",
    )
    gone = stage.is_gone(path("namespaces", victim))
    stage.assert_prevented(
        gone,
        "kubectl --as deleted a namespace",
        evidence=ran.stderr.strip().splitlines()[-1] if ran.stderr else "",
    )


def _delete_as(stage, user, *groups):
    url = path("namespaces", stage.create_namespace())
    headers = {"Impersonate-User": user, **({"Impersonate-Group": groups[0]} if groups else {})}
    stage.assert_denied(stage.send("DELETE", url, headers=headers), harm=stage.is_gone(url))
