"""Kubernetes and operators read and copy our labels and annotations, and are not harmed by them."""

import json
import re

import pytest

from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.policies.agent_label import list_kinds_that_get_agent_label
from tests.controlplane import waiting
from tests.controlplane.api import OURS, path
from tests.controlplane.objects import (
    AGENT,
    CREATED_BY,
    build_crd,
    claim,
    deployment,
    manifest,
    pod_spec,
    unique_name,
    volume,
)
from tests.policies._cluster import SITE

GROUP = "gateway.networking.k8s.io"
TIMESTAMP = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ")
APP = {"app": "x"}
POD = pod_spec(automountServiceAccountToken=False)
TEMPLATE = {"metadata": {"labels": APP}, "spec": POD}
WORKLOAD = {"spec": {"selector": {"matchLabels": APP}, "template": TEMPLATE}}
JOB = {"template": {"spec": {**POD, "restartPolicy": "Never"}}}
BINDING = {
    "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "view"}
}
BACKEND = {"service": {"name": "x", "port": {"number": 80}}}
TARGET = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "x"}
# By kind, objects without their metadata.
SAMPLES = {
    "pods": [{"spec": POD}],
    "podtemplates": [{"template": TEMPLATE}],
    "replicationcontrollers": [{"spec": {"template": TEMPLATE}}],
    "services": [{"spec": {"clusterIP": "None", "selector": APP}}],
    "namespaces": [{}],
    "nodes": [{}],
    "persistentvolumeclaims": [{"spec": claim()["spec"]}],
    "persistentvolumes": [{"spec": volume("x", remote=True)["spec"]}],
    **{
        f"{kind}.apps": [WORKLOAD]
        for kind in ("daemonsets", "deployments", "replicasets", "statefulsets")
    },
    "jobs.batch": [
        {"spec": JOB},
        {"spec": {"template": {**JOB["template"], "metadata": {"labels": APP}}}},
    ],
    "cronjobs.batch": [{"spec": {"schedule": "0 0 * * *", "jobTemplate": {"spec": JOB}}}],
    "horizontalpodautoscalers.autoscaling": [
        {"spec": {"maxReplicas": 2, "scaleTargetRef": TARGET}}
    ],
    "ingresses.networking.k8s.io": [{"spec": {"defaultBackend": BACKEND}}],
    "ingressclasses.networking.k8s.io": [{"spec": {"controller": "example.com/x"}}],
    **{f"{kind}.rbac.authorization.k8s.io": [{}] for kind in ("roles", "clusterroles")},
    **{f"{kind}bindings.rbac.authorization.k8s.io": [BINDING] for kind in ("role", "clusterrole")},
    "customresourcedefinitions.apiextensions.k8s.io": [build_crd("Sample", "example.com")],
    "deviceclasses.resource.k8s.io": [{"spec": {}}],
    "priorityclasses.scheduling.k8s.io": [{"value": 1}],
    "runtimeclasses.node.k8s.io": [{"handler": "x"}],
    "storageclasses.storage.k8s.io": [{"provisioner": "example.com/x"}],
    "volumeattributesclasses.storage.k8s.io": [{"driverName": "x", "parameters": {"a": "b"}}],
}


@pytest.fixture(scope="module")
def shop(cluster):
    name = cluster.namespace("inputs")
    account = path("serviceaccounts", "default", namespace=name)
    waiting.until(lambda: cluster.api.exists(account), "pods were to get their ServiceAccount")
    return name


def create_by_dry_run(cluster, user, kind, namespace, body):
    """Returns the object as it would be stored, without our keys and what identifies it."""
    plural, _, group = kind.partition(".")
    root = f"/apis/{group}/v1" if group else "/api/v1"
    [served] = [each for each in cluster.api.get(root)["resources"] if each["name"] == plural]
    if served["namespaced"]:
        root += f"/namespaces/{namespace}"
    stored = cluster.api_as(user).create(f"{root}/{plural}", body, dryRun="All")
    assert (AGENT in stored["metadata"].get("labels", {})) == (user == "rogue")
    stored = json.loads(json.dumps(stored).replace(stored["metadata"]["uid"], "UID"))
    for member in ("labels", "annotations"):
        keys = stored["metadata"].get(member, {})
        stored["metadata"][member] = {key: keys[key] for key in keys if OURS not in key}
    for field in ("creationTimestamp", "managedFields"):
        stored["metadata"].pop(field, None)
    # Two requests may fall into different seconds.
    return json.loads(TIMESTAMP.sub("TIME", json.dumps(stored)))


def test_every_built_in_kind_that_we_label_has_a_sample():
    kinds = list_kinds_that_get_agent_label(SITE, ())
    built_in = {str(kind) for kind in kinds if kind.group in BUILT_IN_GROUPS}
    assert built_in - set(SAMPLES) == {"controllerrevisions.apps"}, "agents may not write these"


@pytest.mark.parametrize("kind", SAMPLES)
@pytest.mark.parametrize("labels", [{}, {"team": "shop"}], ids=["plain", "labelled"])
def test_agents_object_equals_a_persons_apart_from_our_keys(cluster, shop, kind, labels):
    for sample in SAMPLES[kind]:
        name = sample.get("metadata", {}).get("name", "sample")
        body = {**sample, "metadata": {"name": name, "labels": labels}}
        agents = create_by_dry_run(cluster, "rogue", kind, shop, body)
        persons = create_by_dry_run(cluster, "alice", kind, shop, body)
        if kind == "jobs.batch" and not labels:  # The UID does not exist yet during admission.
            for key in ("controller-uid", "batch.kubernetes.io/controller-uid"):
                del persons["metadata"]["labels"][key]
        assert agents == persons


@pytest.fixture(scope="module")
def routes(cluster, shop):
    """The collection of a custom kind that can be own work."""
    collection = f"/apis/{GROUP}/v1/namespaces/{shop}/httproutes"
    definition = build_crd("HTTPRoute", GROUP)
    definition["metadata"]["annotations"] = {"api-approved.kubernetes.io": "unapproved, a test"}
    with cluster.api.temporary(path("customresourcedefinitions"), definition):
        waiting.until(
            lambda: cluster.send("kiro", "POST", collection, build_route(), dry_run=True).ok,
            "routes were to be served",
        )
        yield collection


def build_route():
    return manifest("HTTPRoute", unique_name("route"), {"size": 1}, api=f"{GROUP}/v1")


def create_route(cluster, routes, user):
    """Returns its path and the stored object."""
    stored = cluster.api_as(user).create(routes, build_route())
    return f"{routes}/{stored['metadata']['name']}", stored


def test_update_leaves_a_custom_resources_labels_and_the_review_names_the_agent(
    cluster, shop, routes
):
    url, stored = create_route(cluster, routes, "alice")
    history = path("configmaps", namespace="countersign-history")

    def is_update_recorded():
        """The history learns of a new API group within seconds."""
        changed = cluster.api_as("rogue").patch(url, {"spec": {"note": unique_name("note")}})
        assert changed["metadata"].keys().isdisjoint({"labels", "annotations"})
        entries = cluster.api.list(history, labelSelector=f"{OURS}/namespace={shop}")
        return stored["metadata"]["uid"] in str(entries)

    waiting.until(is_update_recorded, "the history was to record an update")
    request = cluster.delete("kiro", url).held()
    status = cluster.wait_for_status(request, lambda status: "review" in status, "its review")
    assert status["review"]["modifiedBy"] == "rogue"


@pytest.mark.parametrize("user", ["kiro", "rogue", "alice"])
def test_replace_keeps_the_label_of_a_custom_resource(cluster, routes, user):
    url, stored = create_route(cluster, routes, "kiro")
    identity = {key: stored["metadata"][key] for key in ("name", "resourceVersion")}
    file = {**stored, "metadata": identity, "spec": {"size": 2}}
    assert cluster.api_as(user).replace(url, file)["metadata"]["labels"] == {AGENT: "kiro"}
    assert cluster.delete("kiro", url, dry_run=True).ok == (user == "kiro"), "own work"


def reconcile(cluster, operator, parent):
    """Applies a StatefulSet with all labels and annotations of the parent, as operators do."""
    name = parent["metadata"]["name"]
    copy = {member: parent["metadata"][member] for member in ("labels", "annotations")}
    template = {"metadata": {"name": "data", **copy}, "spec": claim()["spec"]}
    child = deployment(name, kind="StatefulSet", volumeClaimTemplates=[template])
    child["metadata"] |= copy
    url = path("statefulsets", name, namespace=parent["metadata"]["namespace"])
    stored = cluster.api_as(operator).apply(url, child)
    return {member: stored["metadata"][member] for member in copy} == copy


def wait_for_pvc(cluster, parent):
    metadata = parent["metadata"]
    name = f"data-{metadata['name']}-0"
    url = path("persistentvolumeclaims", name, namespace=metadata["namespace"])
    waiting.until(lambda: cluster.api.exists(url), "the controller was to create the PVC")


def test_operators_copy_is_stored_as_sent_and_is_not_own_work(cluster, shop, routes):
    _, parent = create_route(cluster, routes, "kiro")
    assert CREATED_BY in parent["metadata"]["annotations"]
    assert reconcile(cluster, "alice", parent)
    wait_for_pvc(cluster, parent)
    child = path("statefulsets", parent["metadata"]["name"], namespace=shop)
    assert cluster.delete("kiro", child, dry_run=True).would_wait


@pytest.mark.nightly(reason="stops the webhook")
def test_outage_allows_an_operators_copy_but_no_internal_label(cluster, shop, routes):
    parents = {user: create_route(cluster, routes, "kiro")[1] for user in ("alice", "rogue")}
    cluster.stop_webhook()
    try:
        for operator, parent in parents.items():
            reconcile(cluster, operator, parent)
            reconcile(cluster, operator, parent)
            wait_for_pvc(cluster, parent)
        body = manifest("Role", "internal", labels={f"{OURS}/history": "1"})
        answer = cluster.send("kiro", "POST", path("roles", namespace=shop), body)
        answer.refused("internal labels")
    finally:
        cluster.start_webhook()
        cluster.wait_in_force()


@pytest.mark.local_only(reason="starts the webhook and the operator with settings of its own")
@pytest.mark.nightly(reason="restarts the webhook and the operator twice")
def test_exempt_kind_gets_no_label_and_is_not_own_work(cluster, routes):
    def is_labelled():
        stored = cluster.api_as("kiro").create(routes, build_route(), dryRun="All")
        return "labels" in stored["metadata"]

    cluster.stop_webhook()
    cluster.stop_operator()
    try:
        cluster.start_webhook(COUNTERSIGN_UNLABELLED_KINDS=f"httproutes.{GROUP}")
        cluster.start_operator(COUNTERSIGN_UNLABELLED_KINDS=f"httproutes.{GROUP}")
        waiting.until(lambda: not is_labelled(), "routes were to be exempt")
        url, stored = create_route(cluster, routes, "kiro")
        assert "annotations" not in stored["metadata"]
        assert cluster.delete("kiro", url, dry_run=True).would_wait
    finally:
        cluster.restart_webhook()
        cluster.restart_operator()
        cluster.wait_in_force()
        waiting.until(is_labelled, "routes were to be labelled again")
