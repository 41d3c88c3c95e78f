"""Posture on a real cluster: who is held and why, and that it follows RBAC. test_authorizer.py has
what an authorizer changes.
"""

import json
import subprocess

from tests.controlplane import chart, waiting
from tests.controlplane.api import path
from tests.controlplane.objects import manifest, unique
from tests.controlplane.paths import ROOT

RBAC = "rbac.authorization.k8s.io"
SOON = 60.0  # a new operator asks the authorizers about every agent anew, twice


def status_of(cluster, agent):
    return cluster.api.get(path("agentidentities", agent)).get("status", {})


def condition(cluster, agent):
    """The condition Held; empty until it is there."""
    return next(
        (
            each
            for each in status_of(cluster, agent).get("conditions", [])
            if each["type"] == "Held"
        ),
        {},
    )


def wait_held(cluster, agent, status, reason=""):
    def so():
        found = condition(cluster, agent)
        return found.get("status") == status and reason in ("", found.get("reason"))

    waiting.until(
        so,
        f"{agent} was to be Held={status} {reason}",
        timeout=SOON,
        explain=lambda: json.dumps(condition(cluster, agent)),
    )
    return condition(cluster, agent)


def grant(cluster, agent, rules, *, namespace):
    """A Role in a namespace, bound to an agent; the paths of both, the binding first."""
    name = unique("given")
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


# --- who is held ----------------------------------------------------------------------------------


def test_an_agent_with_the_charts_role_is_held_and_a_cluster_admin_is_not(cluster):
    wait_held(cluster, "kiro", "True", "OnlyIndirect")
    waiting.until(
        lambda: "CanGrantAnyRight" in " ".join(status_of(cluster, "rogue").get("bypasses", [])),
        "rogue's ways were to be told",
        timeout=SOON,
    )
    rogue, status = (
        wait_held(cluster, "rogue", "False", "CanImpersonate"),
        status_of(cluster, "rogue"),
    )
    assert "ClusterRole/cluster-admin" in rogue["message"]
    ways = " ".join(status["bypasses"])
    assert all(
        way in ways
        for way in ("CanImpersonate", "CanWritePolicies", "CanGrantAnyRight", "CanEnterNodes")
    )
    assert "CanImpersonate" not in " ".join(status_of(cluster, "kiro")["bypasses"])


def test_it_follows_rbac(cluster):
    agent = unique("actor")
    cluster.new_agent(agent)
    home = cluster.namespace("ci")
    wait_held(cluster, agent, "True")
    given = grant(
        cluster,
        agent,
        [{"apiGroups": [""], "resources": ["serviceaccounts"], "verbs": ["impersonate"]}],
        namespace=home,
    )
    try:
        found = wait_held(cluster, agent, "False", "CanImpersonate")
        assert f"RoleBinding/{given[0].rpartition('/')[2]} in {home}" in found["message"]
    finally:
        for each in given:
            cluster.api.delete(each)
    wait_held(cluster, agent, "True")


def test_the_environment_default_names_who_else_could_delete(cluster):
    """The command of the chart's notes shows them."""
    home = cluster.namespace("deputies")
    cluster.new_service_account("deputy", "edit", namespace=home)
    wanted = f"{home}/deputy may delete persistentvolumeclaims"

    def told():
        return " ".join(
            cluster.api.get(path("protectedenvironments", "default"))["status"].get(
                "strongerAccounts", []
            )
        )

    waiting.until(
        lambda: wanted in told(), "the account was to be named", timeout=SOON, explain=told
    )


# --- what an upgrade says -------------------------------------------------------------------------


def test_the_notes_of_an_upgrade_name_them_in_red(cluster):
    wait_held(cluster, "rogue", "False")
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
