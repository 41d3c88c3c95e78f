"""The chart grants the webhook and the operator all the permissions that they need, and no others."""

import pytest

from countersign.api import protected_kinds
from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.chart import NAMESPACE
from tests.controlplane.objects import unique_name
from tests.controlplane.sentinel import serves_mutating_policies

PATIENCE = 30.0
PROCESSES = ("webhook", "operator")
OUR_SETTINGS = ("agentidentities", "reviewers", "protectedenvironments")
POLICY_KINDS = (
    "validatingadmissionpolicies",
    "validatingadmissionpolicybindings",
    "validatingwebhookconfigurations",
)

ADMISSION, OURS, FLOWS = (
    "admissionregistration.k8s.io",
    "kube-countersign.dev",
    "flowcontrol.apiserver.k8s.io",
)
GUARDS = (*POLICY_KINDS, "mutatingadmissionpolicies", "mutatingadmissionpolicybindings")
Right = tuple[str, str]
"""A verb, and a resource as `resource/subresource.group`."""

RUNNING = [
    str(kind) if kind.group else f"{kind.resource}." for kind in protected_kinds.RUNNING_KINDS
]
SHARED = [f"{kind.resource}.{kind.group}" for kind in protected_kinds.SHARED_INFRASTRUCTURE_KINDS]
USERS_OF_PVCS = {
    (verb, kind): "which PVCs a custom resource's workloads use"
    for kind in ("jobs.batch", "replicasets.apps", "replicationcontrollers.")
    for verb in ("get", "list")
}

SELDOM = {
    "webhook": {
        **USERS_OF_PVCS,
        **{
            ("get", f"{kind}.{OURS}"): "a live look at what memory does not have in this version"
            for kind in OUR_SETTINGS
        },
        ("create", f"decisionlogsegments.{OURS}"): "it is the first to write into a slot",
        ("get", f"changerequests.{OURS}"): "another replica has opened it a moment before",
        **{
            ("get", f"{kind}."): "is the target there"
            for kind in ("persistentvolumeclaims", "persistentvolumes", "namespaces")
        },
        ("list", "persistentvolumes."): "are they all kept, where many claims go",
        ("get", "customresourcedefinitions.apiextensions.k8s.io"): "is the target there",
        ("get", "configmaps."): "it owns a claim or a workload",
        ("get", "pods."): "an agent enters one",
        ("list", "pods."): "a refused agent cordons a node",
        **{
            ("list", f"{kind}.source.toolkit.fluxcd.io"): "an agent changes a source of Flux"
            for kind in ("externalartifacts", "gitrepositories", "helmcharts")
        },
        ("list", "artifactgenerators.source.extensions.fluxcd.io"): "the same",
        ("patch", f"changerequests.{OURS}"): "a refused agent tries another way",
        **{
            ("get", f"{kind}.cert-manager.io"): "whose work"
            for kind in ("certificates", "certificaterequests", "orders.acme", "challenges.acme")
        },
        **{
            ("get", f"{kind}.rbac.authorization.k8s.io"): "an agent binds one"
            for kind in ("roles", "clusterroles")
        },
        ("create", "subjectaccessreviews.authorization.k8s.io"): "an agent uses an account",
        **{("get", kind): "is the target there" for kind in (*RUNNING, *SHARED)},
        **{("list", kind): "whose work is in a namespace" for kind in RUNNING},
        **{
            ("list", f"{kind}."): "what would be lost"
            for kind in ("persistentvolumeclaims", "services")
        },
    },
    "operator": {
        **USERS_OF_PVCS,
        **{
            (verb, "leases.coordination.k8s.io"): "the audit log leaves Leases out"
            for verb in ("get", "create", "update")
        },
        ("create", f"decisionlogsegments.{OURS}"): "it is the first to write into a slot",
        ("delete", f"decisionlogsegments.{OURS}"): "a segment has expired",
        ("create", "events."): "the audit log leaves Events out",
        **{
            (
                verb,
                f"mutatingwebhookconfigurations.{ADMISSION}",
            ): "the labelling webhook, below 1.36"
            for verb in ("get", "create", "patch", "delete")
        },
        ("patch", "namespaces."): "an environment holds more than agents",
        **{
            (verb, f"{kind}.{FLOWS}"): "the first start, or the jail where it is chosen"
            for kind in ("flowschemas", "prioritylevelconfigurations")
            for verb in ("get", "create", "patch", "delete")
        },
        **{
            ("get", f"{kind}.{OURS}"): "is the target gone"
            for kind in (*OUR_SETTINGS, "changerequests")
        },
        **{
            ("get", f"{kind}."): "is the target gone"
            for kind in ("persistentvolumeclaims", "persistentvolumes", "namespaces")
        },
        **{
            ("delete", f"{kind}.{OURS}"): "what has ended and was kept long enough"
            for kind in ("changerequests", "approvals")
        },
        **{
            ("patch", f"{kind}/status.{OURS}"): "once there is one"
            for kind in ("approvals", "changerequests", "reviewers")
        },
        ("patch", f"protectedenvironments.{OURS}"): "registration is closed once",
        ("patch", "persistentvolumes."): "people have signed for a deletion of data",
        **{
            (verb, "configmaps."): "the record of a signed deletion"
            for verb in ("get", "create", "patch", "delete")
        },
        **{
            (
                verb,
                f"{kind}.{ADMISSION}",
            ): "a guard that somebody changed, or that another profile or number of agents no longer needs"
            for kind in GUARDS
            for verb in ("patch", "delete")
            if (verb, kind) != ("delete", "validatingwebhookconfigurations")
        },
        **{
            (verb, "customresourcedefinitions.apiextensions.k8s.io"): "an upgrade, or lost"
            for verb in ("get", "create", "update")
        },
        ("update", "secrets."): "a certificate is renewed",
        **{("get", f"{kind}."): "it owns a claim" for kind in ("configmaps", "pods")},
        **{("get", kind): "is the target gone" for kind in (*RUNNING, *SHARED)},
        ("create", "subjectaccessreviews.authorization.k8s.io"): "an agent's rights are looked at",
        **{
            ("list", f"{kind}."): "what would go with a namespace"
            for kind in ("configmaps", "persistentvolumeclaims", "pods", "services")
        },
        **{
            ("list", f"{kind}.apps"): "what would go with a namespace"
            for kind in ("daemonsets", "deployments", "statefulsets")
        },
        **{
            ("list", f"{kind}.batch"): "what would go with a namespace"
            for kind in ("cronjobs", "jobs")
        },
        ("list", "ingresses.networking.k8s.io"): "what would go with a namespace",
    },
}
"""Permissions that a test run may not use, each with the situation that needs it."""
"""Method, path, body."""


@pytest.mark.parametrize("process", PROCESSES)
def test_rbac_denied_no_request_of_the_webhook_or_operator(cluster, process):
    """Covers all tests run so far. Requests that this module sent with the processes' credentials
    are excluded by user agent.

    A permission that was allowed at another time is not missing, because a restarted API server
    denies everything while it loads the roles. The example.com kinds are read through a role that a
    test removes on purpose.
    """
    own = _list_process_requests(cluster, process)
    allowed = {
        _extract_permission(event) for event in own if _get_authorization_decision(event) == "allow"
    }
    refused = {
        _extract_permission(event)
        for event in own
        if _get_authorization_decision(event) == "forbid"
    } - allowed
    assert allowed
    assert not {right for right in refused if not right[1].endswith("example.com")}


@pytest.mark.parametrize("process", PROCESSES)
def test_every_granted_permission_is_used_or_justified(cluster, process):
    """A permission is unnecessary if neither the earlier tests nor the denial of an agent uses it."""
    refused_once = cluster.delete_namespace("kiro", cluster.namespace("asked"))
    assert not refused_once.ok
    # A watch appears in the audit log only after it ends.
    (cluster.restart_webhook if process == "webhook" else cluster.restart_operator)()
    held = _list_granted_permissions(cluster, process)
    usable = held
    if not serves_mutating_policies(cluster.api):
        usable = {right for right in held if not right[1].startswith("mutatingadmissionpolic")}

    def find_unused_permissions():
        used = {
            _extract_permission(event)
            for event in _list_process_requests(cluster, process)
            if _get_authorization_decision(event) == "allow"
        }
        return usable - used - SELDOM[process].keys()

    waiting.until(
        lambda: not find_unused_permissions(),
        "every right was to be used: take these away, or say when they are",
        timeout=PATIENCE,
        explain=lambda: str(sorted(find_unused_permissions())),
    )
    assert SELDOM[process].keys() - held == set(), "these are not granted any more"


def _list_process_requests(cluster, process):
    username = f"system:serviceaccount:{NAMESPACE}:countersign-{process}"
    events = cluster.audit(username)
    asked = [event for event in events if event["user"].get("username") == username]
    assert asked, "the audit log holds nothing of it: the audit policy leaves it out"
    return [
        event for event in asked if not event["userAgent"].startswith(("python-httpx", "kubectl"))
    ]


def _list_granted_permissions(cluster, process):
    """Reads the permissions from the process's two roles in the cluster."""
    name = f"countersign-{process}"
    rules = [
        *cluster.api.get(path("clusterroles", name))["rules"],
        *cluster.api.get(path("roles", name, namespace=NAMESPACE))["rules"],
    ]
    return {
        (verb, f"{resource}.{group}")
        for rule in rules
        for verb in rule["verbs"]
        for group in rule["apiGroups"]
        for resource in rule["resources"]
    }


def _get_authorization_decision(event):
    return str(event.get("annotations", {}).get("authorization.k8s.io/decision", ""))


def _extract_permission(event):
    """The verb, and the resource as `resource/subresource.group`."""
    target = event.get("objectRef", {})
    resource = "/".join(
        part for part in (target.get("resource", ""), target.get("subresource", "")) if part
    )
    return event["verb"], f"{resource}.{target.get('apiGroup', '')}"


def test_operator_leaves_other_operators_kopf_finalizer_in_place(cluster):
    """By default, kopf removes the finalizer that all kopf-based operators share."""
    others = "kopf.zalando.org/KopfFinalizerMarker"
    name = unique_name("of-another-operator")
    url = path("namespaces", name)
    cluster.api.create(
        path("namespaces"),
        {
            "apiVersion": "v1",
            "kind": "Namespace",
            "metadata": {"name": name, "finalizers": [others]},
        },
    )
    try:
        waiting.until(cluster.create_operator_probe(), "the operator was to have heard of it")
        assert cluster.api.get(url)["metadata"]["finalizers"] == [others]
    finally:
        cluster.api.patch(url, {"metadata": {"finalizers": None}})
        cluster.api.delete(url)
