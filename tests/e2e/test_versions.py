"""Tests the oldest supported Kubernetes and the upgrade to the newest, with one API server that
emulates both.

It rejects what the older version does not support, including newer CEL (KEP-4330). The `kubernetes`
workflow runs each real version.
"""

import json
import os
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.cluster import Cluster
from tests.controlplane.objects import AGENT, CREATED_BY, deployment, manifest
from tests.controlplane.paths import Layout
from tests.controlplane.progress import Progress
from tests.e2e._denying import deny_writes

pytestmark = [
    pytest.mark.local_only(reason="flags of the API server, on a control plane of its own"),
    pytest.mark.kubernetes_1_36(reason="the API server that emulates the older one"),
    pytest.mark.nightly(reason="the oldest Kubernetes, and its upgrade"),
]
NEWEST = "1.36"
# Each Kubernetes version can emulate the three before it.
OLDEST = "1.35" if os.environ.get("KUBERNETES_VERSION") == "1.38" else "1.34"
WEBHOOK = path("mutatingwebhookconfigurations", "countersign-label")
MUTATING = path("mutatingadmissionpolicies")


def set_emulated_version(cluster, version):
    cluster._require_local_backend("a flag of the API server").plane.flags_file.write_text(
        json.dumps({"emulated-version": version})
    )


@pytest.fixture
def own(tmp_path_factory):
    layout = Layout(tmp_path_factory.mktemp("versions") / "cluster")
    layout.state.mkdir(parents=True)
    (layout.state / "api-server-flags.json").write_text(json.dumps({"emulated-version": OLDEST}))
    quiet = Progress(quiet=True)
    cluster = Cluster.up("local", progress=quiet, layout=layout)
    yield cluster
    cluster.down(quiet)


def get_server_version(cluster):
    said = cluster.api.get("/version")
    return (
        f"{said.get('emulationMajor', said['major'])}.{said.get('emulationMinor', said['minor'])}"
    )


def serves_mutating_policies(cluster):
    return cluster.api.request("GET", MUTATING).ok


def probe_agent_metadata(cluster, name):
    """Has an agent create and delete a Role, and returns the labels and annotations that it
    received.
    """
    agent = cluster.api_as("rogue")
    made = agent.create(path("roles", namespace="agents"), manifest("Role", name, rules=[]))
    agent.delete(path("roles", name, namespace="agents"))
    return {**made["metadata"].get("labels", {}), **made["metadata"].get("annotations", {})}


def assert_protection_active(cluster):
    """Asserts that every supported admission policy exists without CEL warnings, that agents
    require approval, and that others do not.
    """
    policies = cluster.api.list(path("validatingadmissionpolicies"))
    assert {"countersign-guards", "countersign-agents", "countersign-label"} <= {
        policy["metadata"]["name"] for policy in policies
    }
    warned = [
        policy["metadata"]["name"]
        for policy in policies
        if policy.get("status", {}).get("typeChecking", {}).get("expressionWarnings")
    ]
    assert not warned
    refused = cluster.kubectl("kiro", "delete", "namespace", "agents", "--dry-run=server")
    assert refused.returncode != 0
    assert "would need 1 approval" in refused.stderr
    assert (
        cluster.kubectl("admin", "delete", "namespace", "agents", "--dry-run=server").returncode
        == 0
    )
    dry = ("delete", "clusterrole", "countersign-operator", "--dry-run=server")
    waiting.until(
        lambda: "denied request" in cluster.kubectl("rogue", *dry).stderr,
        "the guards were to be in force",
        timeout=20,
    )


def check_oldest_version_labels_by_webhook(own):
    assert get_server_version(own) == OLDEST
    assert not serves_mutating_policies(own)
    assert_protection_active(own)
    assert probe_agent_metadata(own, "by-webhook") == {"kube-countersign.dev/agent": "rogue"}
    restored = manifest("Namespace", "restored")
    restored["metadata"]["annotations"] = {CREATED_BY: "system:serviceaccount:agents:kiro"}
    assert not own.api.create(path("namespaces"), restored)["metadata"].get("annotations")
    assert 'countersign_operator_reconciles_total{result="failed"} 0.0' in own.operator_metrics(), (
        own.log("operator")
    )


def switch_to_hardened_profile(own):
    own.reconfigure(profile="hardened")
    emptying = path("validatingadmissionpolicies", "countersign-hardened-emptying")
    waiting.until(
        lambda: own.api.exists(emptying),
        "the hardened profile's policies were to be written",
        timeout=60,
    )
    assert_protection_active(own)


def upgrade_kubernetes_without_label_gap(own):
    agent, namespace = own.api_as("rogue"), own.namespace()
    deployments = path("deployments", namespace=namespace)
    agent.create(deployments, deployment("before"))
    own.stop_operator()
    set_emulated_version(own, NEWEST)
    own.restart_api_server()
    assert get_server_version(own) == NEWEST
    waiting.until(lambda: probe_agent_metadata(own, "restarted"), "the webhook was to answer again")
    assert own.api.exists(WEBHOOK)
    with ThreadPoolExecutor() as pool:
        starting = pool.submit(own.start_operator)
        assert_labelling_until(own, lambda: not own.api.exists(WEBHOOK), "the webhook was to go")
        starting.result()
    assert own.api.exists(f"{MUTATING}/countersign-label")
    assert_protection_active(own)
    agent.delete(f"{deployments}/before")  # The Deployment is still the agent's own work.


def check_webhook_replaces_rejected_policy(own):
    """AKS Automatic serves the MutatingAdmissionPolicy API, but rejects our policy."""
    url = path("clusterroles", "countersign-operator")
    role = own.api.get(url)
    for rule in role["rules"]:
        if "mutatingadmissionpolicies" in rule.get("resources", ()) and "create" in rule["verbs"]:
            rule["verbs"].remove("create")
            others = [each for each in rule["resources"] if each != "mutatingadmissionpolicies"]
            role["rules"].append({**rule, "resources": others, "verbs": ["create"]})
    own.api.replace(url, role)
    own.api.delete(f"{MUTATING}/countersign-label")
    waiting.until(lambda: own.api.exists(WEBHOOK), "the webhook was to take over", timeout=60)
    waiting.until(lambda: probe_agent_metadata(own, "fallback"), "the webhook was to set the label")
    assert_protection_active(own)


def check_protection_if_the_webhook_is_rejected_too(own):
    """AKS Automatic also rejects our mutating webhook configuration."""
    default = path("protectedenvironments", "default")
    with deny_writes(own, "mutatingwebhookconfigurations"):
        own.restart_operator()
        waiting.until(
            lambda: own.condition(default, "LabelsSet")["status"] == "False",
            "the condition was to report the rejection",
        )
        with own.protected(protect_from="People") as environment:
            own.wait_for_protection_label(own.inside(environment), "People")
    waiting.until(
        lambda: "LabelsSet" not in str(own.api.get(default)["status"]), "the condition was to go"
    )


def assert_labelling_until(cluster, done, what):
    def is_done():
        assert probe_agent_metadata(cluster, "meanwhile") == {AGENT: "rogue"}
        return done()

    waiting.until(is_done, what, timeout=60, pause=0.02)


@pytest.mark.timeout(900)
def test_protection_holds_on_the_oldest_kubernetes_and_through_its_upgrade(own):
    check_oldest_version_labels_by_webhook(own)
    switch_to_hardened_profile(own)
    upgrade_kubernetes_without_label_gap(own)
    check_webhook_replaces_rejected_policy(own)
    check_protection_if_the_webhook_is_rejected_too(own)
