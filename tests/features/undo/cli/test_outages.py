"""The plan names the workloads that `--replace` stops, and the pods that must go."""

import re

import pytest

from tests.features.undo.cli._history import build
from tests.features.undo.cli._released import Cluster, replace_pvc_of_a_workload

MOUNTS = {"volumes": [{"persistentVolumeClaim": {"claimName": "data-0"}}]}


@pytest.fixture
def cluster(monkeypatch):
    return Cluster(monkeypatch)


def read_plan(cluster):
    return " ".join(cluster.shown.partition("The newer data")[0].split())


def add_pod(cluster, name, spec, **metadata):
    cluster.put(build("Pod", name, metadata=metadata, spec=spec))


def test_unchanged_workload_that_stops_for_its_pvc_is_named_and_counted(cluster):
    replace_pvc_of_a_workload(cluster)
    plan = read_plan(cluster)
    assert "StatefulSet shop/db: stop and recreate; its pods are deleted" in plan
    assert "Result: 3 restored, 1 already in their previous state" in cluster.shown


@pytest.mark.parametrize("dry_run", [False, True])
def test_pod_of_an_unselected_workload_is_named(cluster, dry_run):
    cluster.namespace("shop", uid="old")
    cluster.add_released_disk()
    cluster.add_bound_disk()
    add_pod(cluster, "db-0", MOUNTS | {"nodeName": "a"})
    cluster.undo("shop/data-0", yes=True, replace=True, accept_loss=True, dry_run=dry_run)
    plan = read_plan(cluster)
    assert "Pod shop/db-0: delete yourself; it uses PersistentVolumeClaim shop/data-0" in plan


def test_pods_that_go_anyway_or_block_nothing_are_not_named(cluster):
    running = MOUNTS | {"nodeName": "a"}
    owner = {"kind": "StatefulSet", "name": "db", "uid": "newer", "controller": True}
    add_pod(cluster, "db-0", running, ownerReferences=[owner])
    add_pod(cluster, "ending", running, deletionTimestamp="2026-01-01T00:00:00Z")
    add_pod(cluster, "pending", MOUNTS)
    add_pod(cluster, "other", {"nodeName": "a"})
    add_pod(cluster, "backup", running)
    replace_pvc_of_a_workload(cluster)
    assert re.findall(r"Pod shop/([\w-]+)", cluster.shown) == ["backup"]


def test_pods_that_cannot_be_listed_are_not_taken_for_absent(cluster):
    cluster.unreadable.add("pods")
    replace_pvc_of_a_workload(cluster)
    assert "you must delete any other pods that use it, which undo cannot list" in read_plan(
        cluster
    )


@pytest.mark.parametrize(("app", "action"), [("web", "replace"), ("new", "stop and recreate")])
def test_workload_stops_only_if_it_cannot_be_updated(shop, app, action):
    shop.delete(shop.create(build("Deployment", "web", spec={"selector": {"app": "web"}})))
    shop.create(build("Deployment", "web", spec={"selector": {"app": app}, "replicas": 2}))
    shop.undo(replace=True, dry_run=True)
    assert re.search(f"^{action} +Deployment shop/web", shop.shown, re.MULTILINE)
