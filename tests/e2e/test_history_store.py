"""Tests the history store on a real API server: a policy that blocks writes to it, and whose
changes are recorded.
"""

from contextlib import contextmanager

import pytest

from countersign.kube.document import parse_json
from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.cluster import build_environment_label
from tests.controlplane.objects import build_crd, manifest, pod, unique_name
from tests.e2e._store import STORE, list_history_entries, wait_for_store
from tests.support.person import ShellUser

POLICIES = "admissionregistration.k8s.io/v1"


@contextmanager
def deny_secret_writes(cluster):
    name = unique_name("require-labels")
    rule = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["CREATE"],
        "resources": ["secrets"],
    }
    spec = {
        "matchConstraints": {
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": STORE}},
            "resourceRules": [rule],
        },
        "validations": [{"expression": "false", "message": "the label cost-centre is required"}],
    }
    binding = {"policyName": name, "validationActions": ["Deny"]}
    with (
        cluster.api.temporary(
            path("validatingadmissionpolicies"),
            manifest("ValidatingAdmissionPolicy", name, spec, api=POLICIES),
        ),
        cluster.api.temporary(
            path("validatingadmissionpolicybindings"),
            manifest("ValidatingAdmissionPolicyBinding", name, binding, api=POLICIES),
        ),
    ):
        wait_for_store(cluster, "False")
        yield
    wait_for_store(cluster, "True")


@pytest.mark.nightly(reason="blocks the history for all")
def test_approved_deletion_is_denied_while_a_policy_blocks_saving_the_undo_history(cluster):
    name = cluster.namespace("shop")
    cluster.api.create(path("secrets", namespace=name), manifest("Secret", "key"))
    cluster.approve(request := cluster.delete_namespace("kiro", name).held())
    assert "with Secrets" in cluster.wait_for(request, "Approved")["kept"]
    with deny_secret_writes(cluster):
        denied = cluster.delete_namespace("kiro", name)
        assert (denied.ok, "cost-centre" in denied.message) == (False, True), denied.message
    cluster.delete_namespace("kiro", name).passed()
    cluster.api.wait_gone(path("namespaces", name), timeout=120)
    assert "secrets" in {
        each.place.qualified_resource for each in list_history_entries(cluster, name)
    }


@pytest.mark.nightly(reason="waits for a namespace's deletion")
def test_undo_history_has_every_object_of_a_deleted_namespace_whoever_deleted_it(cluster):
    name = cluster.namespace("shop")
    for each in ("pruned", "collected"):
        cluster.api.create(path("configmaps", namespace=name), manifest("ConfigMap", each))
    cluster.approve(request := cluster.delete_namespace("kiro", name).held())
    cluster.wait_for(request, "Approved")
    cluster.delete_namespace("kiro", name).passed()
    # The namespace controller starts deleting after five seconds.
    cluster.api.request("DELETE", path("configmaps", "pruned", namespace=name))
    record = path("configmaps", request, namespace="countersign")
    waiting.until(
        lambda: "lost" in cluster.api.get(record)["data"], "it was to be checked", timeout=120
    )
    data = cluster.api.get(record)["data"]
    assert data["lost"] == "[]"
    everything = {name, "pruned", "collected"}
    assert {each["name"] for each in parse_json(data["inventory"])["objects"]} == everything
    assert {each.place.name for each in list_history_entries(cluster, name)} >= everything


@pytest.mark.nightly(reason="waits for a new API group")
def test_scaling_a_custom_resource_is_recorded_in_the_undo_history(cluster):
    name, group = cluster.namespace("shop"), f"{unique_name('rollouts')}.example.com"
    kind = build_crd("Rollout", group)
    kind["spec"]["versions"][0]["subresources"] = {
        "scale": {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}
    }
    rules = [{"apiGroups": [group], "resources": ["rollouts/scale"], "verbs": ["get", "patch"]}]
    labels = {"kube-countersign.dev/aggregate-to-agent": "true"}
    rollouts = f"/apis/{group}/v1/namespaces/{name}/rollouts"
    replicas = iter(range(2, 10_000))

    def is_recorded():
        cluster.patch("kiro", f"{rollouts}/web/scale", {"spec": {"replicas": next(replicas)}})
        return any(
            each.place.resource == "rollouts" for each in list_history_entries(cluster, name)
        )

    with (
        cluster.api.temporary(path("customresourcedefinitions"), kind),
        cluster.api.temporary(
            path("clusterroles"), manifest("ClusterRole", group, labels=labels, rules=rules)
        ),
    ):
        waiting.until(lambda: cluster.api.request("GET", rollouts).ok, "it was to be served")
        cluster.api.create(rollouts, manifest("Rollout", "web", {"replicas": 1}, api=f"{group}/v1"))
        waiting.until(is_recorded, "the scaling was to be recorded")


def test_cleaner_of_unused_objects_cannot_delete_entries_but_discard_can(cluster, tmp_path):
    name = cluster.namespace("shop")
    cluster.api.create(path("secrets", namespace=name), manifest("Secret", "key"))
    cluster.delete("rogue", path("secrets", "key", namespace=name)).passed()
    [entry] = list_history_entries(cluster, name)
    cleaner = cluster.new_service_account("cleaner", "cluster-admin", namespace=name)
    try:
        for plural in ("configmaps", "secrets"):
            for user in (cleaner, "alice"):
                denied = cluster.delete(user, path(plural, entry.name, namespace=STORE))
                assert "Exclude the namespaces" in denied.message
        pipeline = ShellUser.at(cluster.paths, cleaner, tmp_path)
        ran = pipeline.run(f"kubectl countersign discard {entry.name} --yes")
        assert (ran.code, list_history_entries(cluster, name)) == (0, []), ran.text
    finally:
        cluster.api.request("DELETE", path("serviceaccounts", "cleaner", namespace=name))


def test_each_connection_to_a_pod_is_recorded_without_its_arguments(cluster):
    """The pod has no node, so the requests fail after admission."""
    name = cluster.namespace("shop")
    cluster.api.create(path("pods", namespace=name), pod("db"))
    url = path("pods", "db", namespace=name)
    subresources = ["attach", "exec", "portforward"]
    for each in subresources:
        cluster.api_as("rogue").request(
            "POST", f"{url}/{each}", params={"command": "password", "stdout": "true"}
        )
    waiting.until(lambda: len(list_history_entries(cluster, name)) >= 3, "they were to be recorded")
    found = sorted((each.subresource, each.size) for each in list_history_entries(cluster, name))
    assert found == [(each, 0) for each in subresources]


@pytest.mark.nightly(reason="creates an environment")
@pytest.mark.parametrize("is_machine", [False, True])
def test_approved_update_that_unprotects_a_namespace_is_recorded(cluster, is_machine):
    user = "alice"
    if is_machine:
        user = cluster.new_service_account(
            unique_name("pipeline"), "cluster-admin", namespace=cluster.namespace()
        )
    with cluster.protected(protect_from="Everyone") as environment:
        namespace = cluster.inside(environment)
        patch = {"metadata": {"labels": {build_environment_label(environment): None}}}

        def list_updates():
            entries = list_history_entries(cluster, namespace)
            return [entry for entry in entries if entry.operation == "UPDATE"]

        request = cluster.patch(user, path("namespaces", namespace), patch).held()
        cluster.approve(request, *(["bob", "carol"] if is_machine else ["bob"]))
        assert list_updates() == []
        cluster.patch(user, path("namespaces", namespace), patch).passed()
        waiting.until(list_updates, "the update was to be recorded")
