"""Protection holds even if a third-party admission policy denies the operator's writes and the
webhook configuration is deleted.
"""

import os
import signal
from contextlib import ExitStack, contextmanager

import pytest

from tests.controlplane import processes, waiting
from tests.controlplane.api import path
from tests.controlplane.chart import NAMESPACE
from tests.controlplane.errors import format_last_lines
from tests.controlplane.localbackend import PROCESS_READY_WITHIN
from tests.controlplane.objects import MERGE, manifest, mutating_policy, unique_name
from tests.controlplane.sentinel import wait_for_admission_reload

CONFIGURATION = path("validatingwebhookconfigurations", "countersign")
BINDINGS = path("validatingadmissionpolicybindings")
REFUSED = {
    "coordination.k8s.io": "leases",
    "admissionregistration.k8s.io": "validatingwebhookconfigurations",
}


@contextmanager
def block_operator_writes(cluster):
    """Makes the API server deny the operator's writes to its Lease and the webhook configuration."""
    name = unique_name("silence")
    rules = [
        {
            "apiGroups": [group],
            "apiVersions": ["*"],
            "operations": ["CREATE", "UPDATE"],
            "resources": [plural],
        }
        for group, plural in REFUSED.items()
    ]
    spec = {
        "matchConstraints": {"resourceRules": rules},
        "validations": [
            {
                "expression": f'!request.userInfo.username.startsWith("system:serviceaccount:{NAMESPACE}:")'
            }
        ],
    }
    operator = cluster.api_as(cluster.create_process_user("operator"))
    with ExitStack() as both:
        bound = {"policyName": name, "validationActions": ["Deny"]}
        for kind, url, body in (
            ("ValidatingAdmissionPolicyBinding", BINDINGS, bound),
            ("ValidatingAdmissionPolicy", path("validatingadmissionpolicies"), spec),
        ):
            both.enter_context(cluster.api.temporary(url, manifest(kind, name, body)))
        waiting.until(
            lambda: (
                name
                in operator.request("PATCH", CONFIGURATION, {}, {"dryRun": "All"}, MERGE).message
            ),
            "the operator was to be refused",
        )
        yield name


def list_fallback_policies(cluster):
    return {name for name in cluster.list_admission_objects() if "countersign-stand-in-" in name}


def wait_until_repaired(cluster):
    cluster.wait_in_force()
    waiting.until(
        lambda: not list_fallback_policies(cluster), "what stood in was to go", timeout=60
    )
    wait_for_admission_reload(cluster.api)


@contextmanager
def kill_operator(cluster):
    """Kills the operator, so that it does not release its Lease. Starts a new one afterwards."""
    record = cluster.paths.run / "operator"
    os.kill(processes.read_pid_file(record).pid, signal.SIGKILL)
    try:
        waiting.until(lambda: not processes.is_alive(record), "the operator was to end")
        yield
    finally:
        cluster.relaunch_operator()


@pytest.mark.local_only(reason="the operator's process is stopped for a moment")
@pytest.mark.parametrize("is_killed", [False, True], ids=["same process", "new process"])
def test_fallback_policies_deny_agents_while_operator_writes_are_blocked(cluster, is_killed):
    wait_until_repaired(cluster)
    precious = cluster.namespace("precious")
    lost_before = cluster.count_lost_leases()

    def has_restarted():
        # On a slow machine, even a short pause can cost the operator its Lease.
        return is_killed or cluster.count_lost_leases() > lost_before

    def is_denied():
        return not cluster.delete_namespace("kiro", precious, dry_run=True).ok

    def explain():
        return format_last_lines(cluster.log("operator"))

    with ExitStack() as afterwards:
        afterwards.callback(cluster.revive_operator)
        # Stop the operator first. Otherwise any denied write would create the fallback policies
        # too early.
        with kill_operator(cluster) if is_killed else cluster.operator_paused():
            for name in ("countersign-guards", "countersign-guards-2"):
                cluster.api.delete(f"{BINDINGS}/{name}")
            silence = afterwards.enter_context(block_operator_writes(cluster))
            waiting.until(
                lambda: cluster.api.request("DELETE", CONFIGURATION).ok,
                "the webhook configuration was to go",
            )
            waiting.until_allowed(
                lambda: cluster.delete_namespace("kiro", precious, dry_run=True), "the deletion"
            )

        waiting.until(
            lambda: is_denied() or has_restarted(), "a policy was to stand in", explain=explain
        )
        waiting.until(
            is_denied,
            "the restarted operator was to create a fallback policy",
            timeout=PROCESS_READY_WITHIN,
            explain=explain,
        )
        refused = cluster.delete_namespace("kiro", precious)
        assert "countersign-stand-in-agents-0" in refused.message
        assert not cluster.api.request("GET", CONFIGURATION).ok
        assert silence in cluster.log("operator")


@pytest.mark.kubernetes_1_36(reason="MutatingAdmissionPolicy")
def test_fallback_policies_are_created_if_a_mutating_policy_keeps_breaking_the_webhook_config(
    cluster,
):
    """This is the variant of attack 52 that leaves the webhook configuration's structure intact."""
    wait_until_repaired(cluster)
    precious = cluster.namespace("precious")
    never = '[JSONPatch{op: "replace", path: "/webhooks/0/matchConditions/1/expression", value: "false"}]'
    spec = mutating_policy(
        "admissionregistration.k8s.io", "validatingwebhookconfigurations", "countersign", never
    )
    with (
        cluster.api.temporary(
            path("mutatingadmissionpolicies"), {"metadata": {"name": precious}, "spec": spec}
        ),
        cluster.api.temporary(
            path("mutatingadmissionpolicybindings"),
            {"metadata": {"name": precious}, "spec": {"policyName": precious}},
        ),
    ):
        wait_for_admission_reload(cluster.api, mutating=True)
        cluster.api_as(cluster.create_process_user("operator")).patch(
            CONFIGURATION, {"metadata": {"annotations": {"a": "b"}}}
        )
        waiting.until(
            lambda: (
                "countersign-stand-in-agents-0"
                in cluster.delete_namespace("kiro", precious, dry_run=True).message
            ),
            "a policy was to stand in",
        )


def test_fallback_policies_are_removed_once_the_operator_can_repair_the_webhook_config(cluster):
    wait_until_repaired(cluster)
    cluster.delete_namespace("kiro", cluster.namespace("precious")).held()
