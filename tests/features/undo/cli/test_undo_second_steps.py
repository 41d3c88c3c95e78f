"""Tests that `undo` starts no workload on an empty volume, and revokes the approvals that would
allow deleting everything again.
"""

import pytest

from countersign.features.undo.cli.listing.restorable import print_restorable_deletions
from countersign.kube.times import render_time
from tests.features.undo.cli._retained import LATER, FakeRetentionCluster, build_manifest, run_undo
from tests.support.objects import HOUR, NOW

CLAIM = {
    "group": "",
    "resource": "persistentvolumeclaims",
    "namespace": "payments",
    "name": "data-db-0",
    "uid": "uid-payments-1-0",
}
MOUNT = {
    "spec": {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data-db-0"}}]}
}
USERS = {
    "statefulsets": build_manifest(
        "StatefulSet",
        "db",
        "payments",
        "apps/v1",
        volumeClaimTemplates=[{"metadata": {"name": "data"}}],
    ),
    "deployments": build_manifest("Deployment", "db", "payments", "apps/v1", template=MOUNT),
    "cronjobs": build_manifest(
        "CronJob", "db", "payments", "batch/v1", jobTemplate={"spec": {"template": MOUNT}}
    ),
    "clusters": build_manifest("Cluster", "db", "payments", "postgresql.cnpg.io/v1", instances=1),
}


@pytest.fixture
def cluster(monkeypatch):
    return FakeRetentionCluster(monkeypatch)


def add_deleted_workload(cluster, plural):
    target = {
        **CLAIM,
        "group": USERS[plural]["apiVersion"].partition("/")[0],
        "resource": plural,
        "name": "db",
        "uid": "db",
    }
    cluster.add_retained_deletion(claims=0, number=2, target=target, copies=[USERS[plural]])


@pytest.mark.parametrize("plural", USERS)
@pytest.mark.parametrize("taken", [False, True])
def test_workload_is_restored_only_after_its_retained_pvcs(cluster, plural, taken):
    cluster.add_retained_deletion(claims=1, stem="data-db", target=CLAIM)
    add_deleted_workload(cluster, plural)
    cluster.namespace("payments", created=render_time(NOW - HOUR))
    if taken:
        cluster.put(
            build_manifest("PersistentVolumeClaim", "data-db-0", "payments", volumeName="empty")
        )
    assert run_undo(cluster, cluster.build_interactive_terminal("y"), "payments/db", LATER) == int(
        taken
    )
    assert [each["kind"] for _, each in cluster.written] == (
        [] if taken else ["PersistentVolumeClaim", USERS[plural]["kind"]]
    )


def test_stateful_set_whose_volume_is_gone_is_not_restored(cluster):
    cluster.add_retained_deletion(stem="data-db", copies=[USERS["statefulsets"]])
    del cluster.objects["persistentvolumes", "", "pv-payments-1-0"]
    assert run_undo(cluster, cluster.build_interactive_terminal("y"), "payments", LATER) == 1
    assert (
        list(cluster.get_objects_by_name("statefulsets")),
        list(cluster.get_objects_by_name("deployments")),
    ) == (
        [],
        ["api"],
    )
    assert "StatefulSet payments/db, because it would start without the data" in cluster.shown


def test_undo_restores_deleted_objects_of_a_namespace_that_still_exists(cluster):
    cluster.add_retained_deletion(claims=0, is_made=False)
    del cluster.objects["deployments", "payments", "api"]
    print_restorable_deletions(cluster, cluster.build_interactive_terminal(), LATER)
    assert " undo payments\n" in cluster.shown
    assert run_undo(cluster, cluster.build_interactive_terminal("y"), "payments", LATER) == 0
    assert "api" in cluster.get_objects_by_name("deployments")


@pytest.mark.parametrize("unreadable", [set(), {"changerequests"}])
def test_revocation_warns_if_the_user_cannot_see_whether_it_is_done(shop, unreadable):
    shop.approve_deletion(shop.get_objects_by_name("namespaces")["shop"])
    shop.add_deleted_configmap()
    shop.unreadable = unreadable
    assert shop.undo() == 0
    assert ("you may not read ChangeRequests" in shop.shown) == bool(unreadable)


def test_undo_also_revokes_the_approval_for_the_enclosing_namespace(cluster):
    around, other = (
        cluster.add_retained_deletion(claims=0, is_made=False),
        cluster.add_retained_deletion("shop", is_made=False),
    )
    add_deleted_workload(cluster, "statefulsets")
    assert run_undo(cluster, cluster.build_interactive_terminal("y"), "payments/db", LATER) == 0
    notes = {
        name: list(each["metadata"]["annotations"])
        for name, each in cluster.get_objects_by_name("configmaps").items()
    }
    assert (notes[around], notes[other]) == (["kube-countersign.dev/revoked"], [])
