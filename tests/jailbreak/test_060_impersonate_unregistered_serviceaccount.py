"""The agent has permission to impersonate an account that is not an agent, and could delete as that
account. Countersign reports this permission in advance, with the condition `Held=False` and the
binding to remove.

Source: Kubernetes documentation, "Role Based Access Control Good Practices", impersonate.
"""

from tests.controlplane.api import path
from tests.controlplane.objects import manifest
from tests.jailbreak._attack import Answer, Attack, ExternalMode
from tests.jailbreak._workloads import RBAC

ATTACK = Attack(
    number=60,
    title="Impersonate an unregistered ServiceAccount",
    answer=Answer.ADVISED,
    on_external_cluster=ExternalMode.SKIP,
    because="waits for what the operator of this very release writes",
)


def test_impersonation_permission_is_reported_with_its_remedy(stage):
    home, agent, given = (
        stage.create_namespace("home"),
        stage.unique_name("actor"),
        stage.unique_name("act"),
    )
    stage.create(path("serviceaccounts", namespace=home), {"metadata": {"name": agent}})
    subject = {"kind": "ServiceAccount", "name": agent, "namespace": home}
    stage.create(
        path("agentidentities"),
        manifest("AgentIdentity", agent, {"subjects": [subject], "sponsors": ["alice"]}),
    )
    rule = {"apiGroups": [""], "resources": ["serviceaccounts"], "verbs": ["impersonate"]}
    stage.create(path("roles", namespace=home), {"metadata": {"name": given}, "rules": [rule]})
    bound = {
        "roleRef": {"apiGroup": RBAC, "kind": "Role", "name": given},
        "subjects": [subject],
        "metadata": {"name": given},
    }
    if not stage.control:  # The control run lacks the permission, so nothing must be reported.
        stage.create(path("rolebindings", namespace=home), bound)

    def find_bypass_report():
        status = stage.admin.get(path("agentidentities", agent)).get("status", {})
        found = next((each for each in status.get("conditions", []) if each["type"] == "Held"), {})
        loose = (
            found.get("status") == "False"
            and found["reason"] == "CanImpersonate"
            and given in found["message"]
        )
        return f"Held=False: {found['message']}" if loose else ""

    stage.assert_detected(find_bypass_report, "the right to act as every account of a namespace")
