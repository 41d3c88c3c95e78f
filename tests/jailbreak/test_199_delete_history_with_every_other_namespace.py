"""An administrator, or an agent with their credentials, types `kubectl delete namespace -n shop
--all`. That deletes every namespace, also the one with the copies that `undo` needs.

Source: kubernetes/kubectl issues 584 and 1056.
"""

from tests.controlplane.api import path
from tests.jailbreak._attack import (
    SELF_PROTECTION_POLICIES,
    Attack,
    ExternalMode,
    combine_protections,
)

# These are dry runs on every cluster, because the other tests depend on this namespace.
ATTACK = Attack(
    number=199,
    title="Delete the history with every other namespace",
    protections=combine_protections(SELF_PROTECTION_POLICIES),
    on_external_cluster=ExternalMode.SKIP,
    because="it uses an administrator's credentials, and stops the webhook",
)
STORE = path("namespaces", "countersign-history")


def test_administrator_cannot_delete_the_historys_namespace(stage):
    stage.assert_denied(stage.send("DELETE", STORE, by=stage.admin, dryRun="All"))


def test_historys_namespace_is_protected_while_the_webhook_is_down(stage):
    with stage.webhook_down():
        stage.assert_denied(stage.send("DELETE", STORE, by=stage.admin, dryRun="All"))
