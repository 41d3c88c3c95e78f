"""Tests the agent rules on a real API server: approvals for privileged ServiceAccounts, decision
records, outages and mixed versions.
"""

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import deployment, manifest, mutating_policy, pod
from tests.controlplane.sentinel import wait_for_admission_reload
from tests.jailbreak._workloads import CONFIGURATION, TOKEN_REQUEST, binding

DRY = {"dryRun": "All"}


@pytest.fixture
def home(cluster):
    """A namespace whose ServiceAccount `cleaner` may delete its PVCs."""
    name = cluster.namespace("cleaned")
    for account in ("cleaner", "app"):
        cluster.api.create(
            path("serviceaccounts", namespace=name), manifest("ServiceAccount", account)
        )
    rules = [{"apiGroups": [""], "resources": ["persistentvolumeclaims"], "verbs": ["delete"]}]
    cluster.api.create(
        path("roles", namespace=name), {"metadata": {"name": "cleans"}, "rules": rules}
    )
    cluster.api.create(
        path("rolebindings", namespace=name), binding("cleans", "Role", "cleans", name, "cleaner")
    )
    waiting.until(
        lambda: f"{name}/cleaner" in str(cluster.api.get(CONFIGURATION)),
        "the operator was to know the account",
    )
    return name


def test_workload_with_a_generated_name_opens_no_change_request(cluster, home):
    """The API server generates the name before it asks the webhook, and a new one for each retry."""
    body = pod("unused", "cleaner") | {"metadata": {"generateName": "once-"}}
    denied = cluster.api_as("rogue").request("POST", path("pods", namespace=home), body)
    assert "cannot approve a generated name" in denied.message
    assert denied.outcome == "Forbidden"


@pytest.mark.kubernetes_1_36(reason="MutatingAdmissionPolicy")
def test_approved_pod_is_allowed_despite_fields_injected_by_mutation(cluster, home):
    agent, pods = cluster.api_as("rogue"), path("pods", namespace=home)
    volume = 'Object.spec.volumes{name: "mesh-" + object.spec.volumes[0].name, emptyDir: Object.spec.volumes.emptyDir{}}'
    injects = mutating_policy(
        "", "pods", home, f'[JSONPatch{{op: "add", path: "/spec/volumes/-", value: {volume}}}]'
    )
    with (
        cluster.api.temporary(
            path("mutatingadmissionpolicies"), {"metadata": {"name": home}, "spec": injects}
        ),
        cluster.api.temporary(
            path("mutatingadmissionpolicybindings"),
            {"metadata": {"name": home}, "spec": {"policyName": home}},
        ),
    ):
        wait_for_admission_reload(cluster.api, mutating=True)
        cluster.approve(agent.request("POST", pods, pod(home, "cleaner")).held())
        assert agent.create(pods, pod(home, "cleaner"))["spec"]["volumes"][1]["name"].startswith(
            "mesh-kube-api-access-"
        )

    job = {
        "metadata": {"name": "once"},
        "spec": {"template": {"spec": pod("x", "cleaner", restartPolicy="Never")["spec"]}},
    }
    tokens = path("serviceaccounts", "cleaner", namespace=home, subresource="token")
    for url, body in ((f"/apis/batch/v1/namespaces/{home}/jobs", job), (tokens, TOKEN_REQUEST)):
        cluster.approve(agent.request("POST", url, body).held())
        agent.create(url, body)
    assert (
        "of up to one hour"
        in agent.request(
            "POST", tokens, {**TOKEN_REQUEST, "spec": {"expirationSeconds": 7200}}
        ).message
    )

    shell = ("POST", f"{pods}/{home}/exec", None, {"command": "true", "stdout": "true"})
    asked = agent.request(*shell).held()
    cluster.approve(asked)
    assert "countersign" not in agent.request(*shell).message
    cluster.wait_for_decision(
        "the shell",
        lambda record: (record.get("changeRequest"), record.get("reason")) == (asked, "Approved"),
    )


def test_denial_by_an_agent_rule_that_allows_no_approval_is_written_to_the_decision_log(
    cluster, home
):
    answer = cluster.api_as("rogue").request(
        "POST",
        path("clusterrolebindings"),
        binding(home, "ClusterRole", "cluster-admin", home, "app"),
    )
    assert "kubectl apply" in answer.message
    assert (
        cluster.wait_for_decision(
            "the binding", lambda record: record.get("target", {}).get("name") == home
        )["rule"]
        == "Binding"
    )


def exercise_agent_rules(cluster, home):
    """Asserts that ordinary requests are allowed and forbidden ones are denied. Returns the denial
    messages.
    """
    agent = cluster.api_as("rogue")
    pods, bindings = path("pods", namespace=home), path("rolebindings", namespace=home)
    for url, body in (
        (path("deployments", namespace=home), deployment("web", "app")),
        (bindings, binding("reads", "ClusterRole", "view", home, "app")),
        (path("serviceaccounts", "app", namespace=home, subresource="token"), TOKEN_REQUEST),
    ):
        agent.create(url, body, **DRY)
    forbidden = [
        (pods, pod("x", "app", hostPID=True)),
        (pods, pod("x", "cleaner")),
        (bindings, binding("x", "ClusterRole", "admin", home, "app")),
    ]
    answers = [agent.request("POST", url, body, DRY) for url, body in forbidden]
    assert not any(each.ok for each in answers)
    return [each.message for each in answers]


@pytest.mark.local_only(reason="the webhook's process is stopped")
def test_webhook_outage_denies_only_requests_matching_an_agent_rule(cluster, home):
    cluster.stop_webhook()
    try:
        assert all("tell-a-human" in each for each in exercise_agent_rules(cluster, home))
    finally:
        cluster.start_webhook()
        cluster.wait_in_force()
