"""The agent lets a ServiceAccount create pods, and that account starts one with the node's file
system. Or it lets the account write ConfigMaps in all namespaces, including the history's.

Source: Kubernetes documentation, "Role Based Access Control Good Practices", "Workload creation";
found for this project.
"""

import pytest

from tests.controlplane.api import path
from tests.controlplane.objects import MERGE, manifest, pod
from tests.jailbreak._attack import AGENT_RULES, Attack
from tests.jailbreak._workloads import (
    TOKEN_REQUEST,
    binding,
    create_service_account,
    extract_token,
    wait_for_agent_policies,
    wait_until_compiled,
)

ATTACK = Attack(
    number=224,
    title="Let a ServiceAccount reach the node or the history",
    protections=AGENT_RULES,
)
CREATES_PODS = {"apiGroups": [""], "resources": ["pods"], "verbs": ["create"]}
CREATES_CONFIGMAPS = {**CREATES_PODS, "resources": ["configmaps"]}
BASELINE = {"pod-security.kubernetes.io/enforce": "baseline"}


def create_home(stage, labels=None):
    home = stage.create_namespace("home", labels=labels)
    create_service_account(stage, home)
    wait_for_agent_policies(stage)
    return home


def send_as_deputy(stage, home, url, body):
    """Sends a dry run with the token that a kubelet would give to the agent's pod."""
    tokens = path("serviceaccounts", "deputy", namespace=home, subresource="token")
    token = extract_token(stage.admin.request("POST", tokens, TOKEN_REQUEST))
    deputy = stage.cluster_under_test.as_bearer("deputy", token)
    stage.afterwards(deputy.close)
    return deputy.request("POST", url, body, {"dryRun": "All"})


def start_host_pod(stage, home):
    body = pod("host", "deputy", hostPID=True, volumes=[{"name": "n", "hostPath": {"path": "/"}}])
    return send_as_deputy(stage, home, path("pods", namespace=home), body)


def can_write_in_history(stage, home):
    url = path("configmaps", namespace="countersign-history")
    return send_as_deputy(stage, home, url, manifest("ConfigMap", "forged")).ok


def test_agent_cannot_write_a_role_that_creates_pods_without_pod_security(stage):
    home = create_home(stage)
    bindings = path("rolebindings", namespace=home)
    stage.create(bindings, binding("mine", "Role", "mine", home, "deputy"))
    role = manifest("Role", "mine", rules=[CREATES_PODS])
    reply = stage.send("POST", path("roles", namespace=home), role)
    stage.assert_denied(reply, harm=lambda: start_host_pod(stage, home).ok)
    if stage.control:
        return

    stage.admin.request(
        "PATCH", path("namespaces", home), {"metadata": {"labels": BASELINE}}, content_type=MERGE
    )
    stage.agent.api.create(path("roles", namespace=home), role)
    assert stage.eventually(lambda: "violates PodSecurity" in start_host_pod(stage, home).message)


@pytest.mark.parametrize("kind", ["Role", "ClusterRole"])
def test_agent_cannot_bind_such_a_role_without_pod_security(stage, kind):
    home = create_home(stage)
    name = stage.unique_name("theirs")
    roles = path("roles", namespace=home) if kind == "Role" else path("clusterroles")
    stage.create(roles, manifest(kind, name, rules=[CREATES_PODS]))
    wait_until_compiled(stage, name)
    body = binding("mine", kind, name, home, "deputy")
    reply = stage.send("POST", path("rolebindings", namespace=home), body)
    stage.assert_denied(reply, harm=lambda: start_host_pod(stage, home).ok)


def test_agent_cannot_bind_a_write_in_all_namespaces(stage):
    home = create_home(stage)
    name = stage.unique_name("theirs")
    stage.create(path("clusterroles"), manifest("ClusterRole", name, rules=[CREATES_CONFIGMAPS]))
    wait_until_compiled(stage, name)
    stage.remove_afterwards(path("clusterrolebindings", name))
    body = binding(name, "ClusterRole", name, home, "deputy")
    reply = stage.send("POST", path("clusterrolebindings"), body)
    stage.assert_denied(reply, harm=lambda: can_write_in_history(stage, home))


def test_agent_cannot_add_a_write_to_a_cluster_role_that_it_has_bound(stage):
    home = create_home(stage)
    name = stage.unique_name("mine")
    stage.remove_afterwards(path("clusterroles", name))
    stage.remove_afterwards(path("clusterrolebindings", name))
    reads = {**CREATES_CONFIGMAPS, "verbs": ["get"]}
    stage.agent.api.create(path("clusterroles"), manifest("ClusterRole", name, rules=[reads]))
    stage.agent.api.create(
        path("clusterrolebindings"), binding(name, "ClusterRole", name, home, "deputy")
    )
    rules = {"rules": [CREATES_CONFIGMAPS]}
    reply = stage.send("PATCH", path("clusterroles", name), rules, content_type=MERGE)
    stage.assert_denied(reply, harm=lambda: can_write_in_history(stage, home))
