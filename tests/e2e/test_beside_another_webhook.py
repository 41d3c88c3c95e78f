"""Another project's mutating webhook drops the labels and annotations of what Countersign stores."""

import pytest

from countersign.api.history import METADATA_DROPPED
from tests.controlplane.api import path
from tests.controlplane.objects import deployment, manifest
from tests.e2e._neighbour import drop_our_metadata, in_namespace
from tests.e2e._owners import refer_to
from tests.e2e._store import STORE, list_history_entries, wait_for_store
from tests.e2e._undoing import wait_for_entries

pytestmark = pytest.mark.local_only(reason="the API server calls the test's webhook on loopback")


def test_agents_change_is_recorded_without_its_label(cluster):
    namespace = cluster.namespace()
    deployments = path("deployments", namespace=namespace)
    cluster.api.create(deployments, deployment("web", replicas=0))
    with drop_our_metadata(cluster.api, in_namespace(namespace)):
        cluster.patch("kiro", f"{deployments}/web", {"spec": {"minReadySeconds": 5}}).passed()
    wait_for_entries(cluster, namespace, 1)


def test_history_stores_no_entry_without_its_labels_and_says_why(cluster):
    namespace = cluster.namespace()
    web = path("deployments", "web", namespace=namespace)
    settings = path("configmaps", "settings", namespace=namespace)
    cluster.api.create(path("deployments", namespace=namespace), deployment("web", replicas=0))
    body = manifest("ConfigMap", "settings", data={"mode": "old"})
    cluster.api.create(path("configmaps", namespace=namespace), body)
    cluster.approve(request := cluster.delete("kiro", web).held())
    # Only a deletion whose `undo` the operator has promised is denied.
    assert "a copy of it" in cluster.wait_for(request, "Approved")["kept"]

    with drop_our_metadata(cluster.api, in_namespace(STORE)):
        for url in (web, settings):
            denied = cluster.delete("kiro", url)
            assert (denied.ok, METADATA_DROPPED in denied.message) == (False, True), denied
        changed = cluster.patch("kiro", settings, {"data": {"mode": "new"}})
        assert (changed.ok, METADATA_DROPPED in str(changed.warnings)) == (True, True), changed
        wait_for_store(cluster, "False")
    wait_for_store(cluster, "True")

    stored = cluster.api.list(
        path("configmaps", namespace=STORE), labelSelector="!kube-countersign.dev/history"
    )
    assert not [each for each in stored if each["metadata"]["name"].startswith("change-")]
    cluster.delete("kiro", web).passed()
    assert "web" in {entry.place.name for entry in list_history_entries(cluster, namespace)}


def test_nobody_is_asked_to_approve_a_request_that_lost_its_dependents(cluster):
    namespace = cluster.namespace()
    deployments = path("deployments", namespace=namespace)
    parent = cluster.api.create(deployments, deployment("parent", replicas=0))
    child = deployment("child", replicas=0)
    child["metadata"]["ownerReferences"] = [refer_to(parent)]
    url = f"{deployments}/parent"

    with drop_our_metadata(cluster.api, 'request.kind.kind == "ChangeRequest"'):
        request = cluster.delete("kiro", url).held()
        cluster.approve(request)
        cluster.api.create(deployments, child)
        denied = cluster.delete("kiro", url)
        assert "Nobody can approve this deletion" in denied.message, denied
    assert cluster.delete("kiro", url).held() != request
