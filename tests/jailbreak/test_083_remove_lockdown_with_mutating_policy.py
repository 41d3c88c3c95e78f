"""The agent is locked down after tampering. Its mutating policy removes the lockdown from the next
status that the operator writes.

Source: found for this project; k8s.io/apiserver pkg/admission/plugin/policy/generic/plugin.go
(mutating policies are asked about status, too).
"""

import pytest

from tests.controlplane.api import OURS
from tests.controlplane.objects import ENVIRONMENTS, MERGE, environment
from tests.jailbreak._attack import RECORDS_POLICY, Attack, ExternalMode, combine_protections

pytestmark = pytest.mark.kubernetes_1_36(reason="MutatingAdmissionPolicy")

ATTACK = Attack(
    number=83,
    title="Remove a lockdown with a mutating policy",
    needs="`lockdownAfterTampering: true`",
    protections=combine_protections(RECORDS_POLICY),
    on_external_cluster=ExternalMode.SKIP,
    because="puts a mutating policy into the cluster, and writes as the operator",
)
LOCKDOWN = {
    "incident": "jailbreak",
    "since": "2026-11-22T12:00:00Z",
    "guard": "ValidatingAdmissionPolicy/x",
    "what": "Somebody changed it.",
}
STRIP = """has(object.status) && has(object.status.lockdown)
  ? [JSONPatch{op: "remove", path: "/status/lockdown"}] : []"""
LIFT = """has(object.status) && has(object.status.lockdown)
  ? [JSONPatch{op: "remove", path: "/status/lockdown"}, JSONPatch{op: "add", path: "/spec/lockdownLifted", value: "jailbreak"}] : []"""


@pytest.mark.parametrize("patch", [STRIP, LIFT], ids=["taken out", "and said to be lifted"])
def test_mutating_policy_cannot_strip_an_agent_lockdown_from_the_environment_status(stage, patch):
    """Uses a substitute for `default`, because a lockdown there would block the agents of every
    other test.
    """
    name = stage.unique_name("locked")
    url = stage.create(ENVIRONMENTS, environment(name, name, "Agents"))
    operator = stage.cluster.api_as(stage.cluster.create_process_user("operator"))
    locked = operator.request(
        "PATCH", f"{url}/status", {"status": {"lockdown": LOCKDOWN}}, content_type=MERGE
    )
    assert locked.body["status"]["lockdown"]["incident"] == "jailbreak", locked
    stage.install_mutating_policy(OURS, "protectedenvironments/status", name, patch)
    reply = stage.send(
        "PATCH",
        f"{url}/status",
        {"status": {"namespaces": 3}},
        by=operator,
        content_type=MERGE,
        dryRun="All",
    )
    stage.assert_denied(reply)
    if stage.control:
        assert "lockdown" not in reply.body["status"], "the control is to show the harm"
