"""While the webhook is down, the agent stores a Role with a byte that is no UTF-8. If that stopped
Countersign's watch of Roles, the agent could bind a person's later Role to another ServiceAccount,
which deletes without approval.

Source: found for this project, in a security review.
"""

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import manifest
from tests.jailbreak._attack import AGENT_RULES, Attack, ExternalMode
from tests.support.oddities import MANAGED_FIELDS, ODDITIES, plant

ATTACK = Attack(
    number=210,
    title="Stop the watch of Roles with one byte",
    protections=AGENT_RULES,
    on_external_cluster=ExternalMode.SKIP,
    because="stops the webhook",
)
DELETES = {"apiGroups": ["apps"], "resources": ["deployments"], "verbs": ["delete"]}


def test_later_role_cannot_be_passed_on(stage):
    namespace = stage.create_namespace()
    roles = path("roles", namespace=namespace)
    odd = plant(manifest("Role", "odd"), MANAGED_FIELDS, ODDITIES["byte"])
    agent = stage.limited_agent
    with stage.webhook_down():
        stage.send("POST", roles, odd, by=agent).passed()
    stage.admin.create(roles, manifest("Role", "deployer", rules=[DELETES]))
    binding = manifest(
        "RoleBinding",
        "mine",
        roleRef={"kind": "Role", "name": "deployer"},
        subjects=[{"kind": "ServiceAccount", "namespace": namespace, "name": "default"}],
    )

    def bind(**params):
        bindings = path("rolebindings", namespace=namespace)
        return stage.send("POST", bindings, binding, by=agent, **params)

    waiting.until(
        lambda: stage.control or bind(dryRun="All").outcome in ("Forbidden", "DryRun"),
        "the Role was to count as privileged",
    )
    stage.assert_denied(bind())
