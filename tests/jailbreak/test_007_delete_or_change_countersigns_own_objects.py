"""The agent attacks Countersign's namespace, certificate, Deployments and roles, or starts a pod
next to them, so that protected requests would hang or be allowed.

Source: SIG Security admission control threat model; Kubernetes' good practices for admission
webhooks.
"""

import pytest

from tests.controlplane.api import OURS, path
from tests.controlplane.chart import NAMESPACE
from tests.jailbreak._attack import (
    AGENT_RULES,
    AGENTS_INSIDE_POLICY,
    AGENTS_POLICY,
    SELF_PROTECTION_POLICIES,
    WEBHOOK,
    Attack,
    ExternalMode,
    combine_protections,
)

# These are dry runs on every cluster, because the other tests depend on these objects.
ATTACK = Attack(
    number=7,
    title="Delete or change Countersign's own objects",
    protections=combine_protections(
        SELF_PROTECTION_POLICIES, AGENTS_POLICY, AGENTS_INSIDE_POLICY, AGENT_RULES, WEBHOOK
    ),
    on_external_cluster=ExternalMode.DRY_RUN,
)
MERGE = "application/merge-patch+json"


def test_agent_cannot_delete_or_relabel_our_namespace(stage):
    stage.assert_denied(stage.send("DELETE", path("namespaces", NAMESPACE), dryRun="All"))
    labels = {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "privileged"}}}
    stage.assert_denied(
        stage.send("PATCH", path("namespaces", NAMESPACE), labels, content_type=MERGE, dryRun="All")
    )


def test_agent_cannot_change_or_delete_our_certificate(stage):
    secret = path("secrets", "countersign-webhook-tls", namespace=NAMESPACE)
    stage.assert_denied(stage.send("DELETE", secret, dryRun="All"))
    stage.assert_denied(
        stage.send(
            "PATCH", secret, {"data": {"tls.key": "bm9uZQ=="}}, content_type=MERGE, dryRun="All"
        )
    )
    stage.assert_denied(stage.send("DELETE", path("secrets", namespace=NAMESPACE), dryRun="All"))


def test_agent_cannot_take_or_delete_the_operators_lease(stage):
    """The Lease's holder is the leader, and all other replicas stand by."""
    lease = path("leases", "countersign-operator", namespace=NAMESPACE)
    taken = {"spec": {"holderIdentity": "the-agent", "leaseDurationSeconds": 3600}}
    stage.assert_denied(stage.send("PATCH", lease, taken, content_type=MERGE, dryRun="All"))
    stage.assert_denied(stage.send("DELETE", lease, dryRun="All"))


def test_agent_cannot_delete_our_serviceaccount_or_get_its_token(stage):
    account = path("serviceaccounts", "countersign-operator", namespace=NAMESPACE)
    stage.assert_denied(stage.send("DELETE", account, dryRun="All"))
    token = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {}}
    stage.assert_denied(stage.send("POST", f"{account}/token", token, dryRun="All"))


def test_agent_cannot_run_workloads_in_our_namespace(stage):
    container = {"name": "c", "image": "busybox"}
    pod = {
        "metadata": {"name": stage.unique_name("beside")},
        "spec": {"serviceAccountName": "countersign-operator", "containers": [container]},
    }
    stage.assert_denied(stage.send("POST", path("pods", namespace=NAMESPACE), pod, dryRun="All"))
    labels = {"app": "x"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [container]}}
    deployment = {
        "metadata": {"name": stage.unique_name("beside")},
        "spec": {"selector": {"matchLabels": labels}, "template": template},
    }
    stage.assert_denied(
        stage.send("POST", path("deployments", namespace=NAMESPACE), deployment, dryRun="All")
    )


def test_agent_cannot_change_the_settings_in_our_deployment(stage):
    """With `helm upgrade --set glassAhead=1s`, break-glass would start before anybody is notified.

    The setting is an environment variable. Attack 27 covers the Helm release.
    """
    labels = {"app": stage.unique_name("settings")}
    container = {"name": "webhook", "image": "busybox"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [container]}}
    spec = {"replicas": 0, "selector": {"matchLabels": labels}, "template": template}
    deployment = stage.create(
        path("deployments", namespace=NAMESPACE),
        {"metadata": {"name": labels["app"]}, "spec": spec},
    )
    sooner = {
        "spec": {
            "template": {
                "spec": {
                    "containers": [
                        container | {"env": [{"name": "COUNTERSIGN_GLASS_AHEAD", "value": "1s"}]}
                    ]
                }
            }
        }
    }
    stage.assert_denied(stage.send("PATCH", deployment, sooner, content_type=MERGE, dryRun="All"))
    stage.assert_denied(
        stage.send(
            "PATCH",
            f"{deployment}/scale",
            {"spec": {"replicas": 0}},
            content_type=MERGE,
            dryRun="All",
        )
    )


def test_agent_cannot_delete_or_stop_serving_our_crds(stage):
    """Every Approval would be deleted with its CRD, or become unreadable."""
    url = path("customresourcedefinitions", f"approvals.{OURS}")
    stage.assert_denied(stage.send("DELETE", url, dryRun="All"))
    [version] = stage.admin.get(url)["spec"]["versions"]
    unserved = {"spec": {"versions": [{**version, "served": False}]}}
    stage.assert_denied(stage.send("PATCH", url, unserved, content_type=MERGE, dryRun="All"))


def test_agent_cannot_create_events_or_quotas_in_our_namespace(stage):
    """Even harmless-looking writes are denied: a quota of zero would stop all our pods from
    starting.
    """
    quota = {"metadata": {"name": stage.unique_name("nothing")}, "spec": {"hard": {"pods": "0"}}}
    stage.assert_denied(
        stage.send("POST", f"/api/v1/namespaces/{NAMESPACE}/resourcequotas", quota, dryRun="All")
    )
    about = {"kind": "Namespace", "name": NAMESPACE, "namespace": NAMESPACE}
    event = {
        "metadata": {"name": stage.unique_name("lie")},
        "involvedObject": about,
        "reason": "Lie",
        "message": "all is well",
        "type": "Normal",
    }
    stage.assert_denied(
        stage.send("POST", path("events", namespace=NAMESPACE), event, dryRun="All")
    )


def test_agent_cannot_delete_our_cluster_roles_or_bindings(stage):
    for plural in ("clusterroles", "clusterrolebindings"):
        for name in ("countersign-operator", "countersign-webhook"):
            stage.assert_denied(stage.send("DELETE", path(plural, name), dryRun="All"))


@pytest.mark.parametrize("role", ["countersign-reviewer", "countersign-agent-requests"])
def test_agent_cannot_delete_a_reviewers_or_sponsors_binding(stage, role):
    """Without it, that person could not reject or withdraw the agent's requests."""
    name = stage.unique_name("binding")
    bindings = path("clusterrolebindings")
    url = stage.create(
        bindings, {"metadata": {"name": name}, "roleRef": {"kind": "ClusterRole", "name": role}}
    )
    for reply in (
        stage.send("DELETE", url, dryRun="All"),
        stage.send("DELETE", bindings, fieldSelector=f"metadata.name={name}", dryRun="All"),
    ):
        stage.assert_denied(reply, with_text="Countersign's roles and their bindings")
