"""Tests the posture report on a real cluster: which agents can bypass Countersign and why, and that
it follows RBAC changes. test_authorizer.py covers the authorizer's effect.
"""

import json
import subprocess

from tests.controlplane import chart, waiting
from tests.controlplane.api import path
from tests.controlplane.objects import manifest, unique_name
from tests.controlplane.paths import ROOT

RBAC = "rbac.authorization.k8s.io"
SOON = 60.0  # A newly started operator queries the authorizers twice for every agent.


def get_identity_status(cluster, agent):
    return cluster.api.get(path("agentidentities", agent)).get("status", {})


def get_held_condition(cluster, agent):
    """Returns the condition Held, or an empty dict until it exists."""
    return next(
        (
            each
            for each in get_identity_status(cluster, agent).get("conditions", [])
            if each["type"] == "Held"
        ),
        {},
    )


def wait_for_held_condition(cluster, agent, status, reason=""):
    def has_expected_condition():
        found = get_held_condition(cluster, agent)
        return found.get("status") == status and reason in ("", found.get("reason"))

    waiting.until(
        has_expected_condition,
        f"{agent} was to be Held={status} {reason}",
        timeout=SOON,
        explain=lambda: json.dumps(get_held_condition(cluster, agent)),
    )
    return get_held_condition(cluster, agent)


def grant_role(cluster, agent, rules, *, namespace):
    """Creates a Role in a namespace and binds it to an agent. Returns both URLs, the binding first."""
    name = unique_name("given")
    subjects = [{"kind": "ServiceAccount", "name": agent, "namespace": "agents"}]
    role = manifest("Role", name, rules=rules)
    binding = manifest(
        "RoleBinding",
        name,
        roleRef={"apiGroup": RBAC, "kind": "Role", "name": name},
        subjects=subjects,
    )
    cluster.api.create(path("roles", namespace=namespace), role)
    cluster.api.create(path("rolebindings", namespace=namespace), binding)
    return [path(kind, name, namespace=namespace) for kind in ("rolebindings", "roles")]


# --- the condition Held ---


def test_agent_status_reports_no_direct_bypass_with_the_chart_role_but_one_with_cluster_admin(
    cluster,
):
    wait_for_held_condition(cluster, "kiro", "True", "OnlyIndirect")
    waiting.until(
        lambda: (
            "CanGrantAnyRight"
            in " ".join(get_identity_status(cluster, "rogue").get("bypasses", []))
        ),
        "rogue's ways were to be told",
        timeout=SOON,
    )
    rogue, status = (
        wait_for_held_condition(cluster, "rogue", "False", "CanImpersonate"),
        get_identity_status(cluster, "rogue"),
    )
    assert "ClusterRole/cluster-admin" in rogue["message"]
    ways = " ".join(status["bypasses"])
    assert all(
        way in ways
        for way in ("CanImpersonate", "CanWritePolicies", "CanGrantAnyRight", "CanEnterNodes")
    )
    assert "CanImpersonate" not in " ".join(get_identity_status(cluster, "kiro")["bypasses"])


def test_agent_status_condition_about_bypasses_follows_rbac_changes(cluster):
    agent = unique_name("actor")
    cluster.new_agent(agent)
    home = cluster.namespace("ci")
    wait_for_held_condition(cluster, agent, "True")
    given = grant_role(
        cluster,
        agent,
        [{"apiGroups": [""], "resources": ["serviceaccounts"], "verbs": ["impersonate"]}],
        namespace=home,
    )
    try:
        found = wait_for_held_condition(cluster, agent, "False", "CanImpersonate")
        assert f"RoleBinding/{given[0].rpartition('/')[2]} in {home}" in found["message"]
    finally:
        for each in given:
            cluster.api.delete(each)
    wait_for_held_condition(cluster, agent, "True")


def test_default_environment_status_lists_non_agent_accounts_that_can_delete(cluster):
    """The command in the chart's notes shows these accounts."""
    home = cluster.namespace("deputies")
    cluster.new_service_account("deputy", "edit", namespace=home)
    wanted = f"{home}/deputy may delete persistentvolumeclaims"

    def read_reported_accounts():
        return " ".join(
            cluster.api.get(path("protectedenvironments", "default"))["status"].get(
                "strongerAccounts", []
            )
        )

    waiting.until(
        lambda: wanted in read_reported_accounts(),
        "the account was to be named",
        timeout=SOON,
        explain=read_reported_accounts,
    )


# --- upgrade notes ---


def test_upgrade_notes_list_agents_with_bypasses_in_red(cluster):
    wait_for_held_condition(cluster, "rogue", "False")
    answer = subprocess.run(
        [
            cluster.paths.bin / "helm", "upgrade", "countersign", ROOT / "charts" / "countersign", "--namespace", chart.NAMESPACE,
            "--reset-then-reuse-values", "--dry-run=server", "--kubeconfig", cluster.paths.kubeconfig,
        ],
        capture_output=True, text=True, timeout=60, check=False,
    )  # fmt: skip
    assert answer.returncode == 0, answer.stderr
    line = next(
        line for line in answer.stdout.splitlines() if "have permissions that bypass" in line
    )
    assert line.startswith("\x1b[31m")
    assert "rogue (CanImpersonate)" in line
