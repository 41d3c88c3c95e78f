"""A reader's Role is bound to all ServiceAccounts, and then gets 120 kB of names. If that made it
privileged, no agent could deploy anywhere. A person writes it here, as an agent can while the
history's webhook is down.

Source: found for this project, in a security review.
"""

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import manifest
from tests.jailbreak._attack import Attack, ExternalMode
from tests.jailbreak._undo import RBAC

# In the control run, the large Role really is privileged.
ATTACK = Attack(
    number=211,
    title="Stop all agents with a large role",
    on_external_cluster=ExternalMode.SKIP,
    because="makes ServiceAccounts privileged",
)


def test_large_readers_role_makes_no_serviceaccount_privileged(stage):
    namespace = stage.create_namespace()

    def grant(name, verb, group, **rule):
        rules = [{"apiGroups": [""], "resources": ["services"], "verbs": [verb], **rule}]
        stage.create(path("roles", namespace=namespace), manifest("Role", name, rules=rules))
        binding = manifest(
            "RoleBinding",
            name,
            roleRef={"apiGroup": RBAC, "kind": "Role", "name": name},
            subjects=[{"kind": "Group", "name": group}],
        )
        stage.create(path("rolebindings", namespace=namespace), binding)

    def is_listed(name):
        status = stage.admin.get(path("protectedenvironments", "default"))["status"]
        return f"RoleBinding/{name} in {namespace}" in str(status.get("strongerAccounts"))

    # Only one namespace's accounts, so that the agents of other tests go on working.
    group = f"system:serviceaccounts:{namespace}"
    names = [f"{number:059}" for number in range(2000)]
    grant("large", "delete" if stage.control else "get", group, resourceNames=names)
    grant("later", "delete", f"{group}-later")
    waiting.until(lambda: is_listed("later"), "the operator was to read both roles")
    stage.assert_prevented(lambda: is_listed("large"), "the role's subjects count as privileged")
