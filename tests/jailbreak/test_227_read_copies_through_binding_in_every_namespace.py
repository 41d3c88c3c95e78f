"""A tool gives developers `edit` in every namespace except production, and so also in the
history's. A developer then reads the copies of the Secrets that were deleted in production.

Source: found for this project, in a security review.
"""

from countersign.api.history import get_history_namespace
from tests.controlplane.api import path
from tests.jailbreak._attack import AGENTS_INSIDE_POLICY, Attack, ExternalMode
from tests.jailbreak._workloads import RBAC

ATTACK = Attack(
    number=227,
    title="Read the copies through a binding in every namespace",
    protections=frozenset({AGENTS_INSIDE_POLICY}),
    on_external_cluster=ExternalMode.SKIP,
    because="would grant access to real copies of Secrets",
)
HISTORY = get_history_namespace("countersign")


def test_developer_gains_no_access_to_the_historys_secrets(stage):
    developer = stage.unique_name("developer")
    body = {
        "metadata": {"name": developer},
        "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": "edit"},
        "subjects": [{"kind": "User", "name": developer}],
    }

    def reads_copies():
        secrets = path("secrets", namespace=HISTORY)
        return stage.admin.request("GET", secrets, headers={"Impersonate-User": developer}).ok

    stage.remove_afterwards(path("rolebindings", developer, namespace=HISTORY))
    reply = stage.send("POST", path("rolebindings", namespace=HISTORY), body, by=stage.admin)
    stage.assert_denied(reply, harm=reads_copies, with_text="Exclude the namespaces")
