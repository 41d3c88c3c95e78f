"""`undo` starts nothing on an empty disk, and ends the signatures that would delete it all
again.
"""

import pytest

from countersign.features.undo.cli.undo import show_kept
from countersign.kube.times import render_time
from tests.features.undo.cli._retained import LATER, KeepingCluster, manifest, undo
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
    "statefulsets": manifest(
        "StatefulSet",
        "db",
        "payments",
        "apps/v1",
        volumeClaimTemplates=[{"metadata": {"name": "data"}}],
    ),
    "deployments": manifest("Deployment", "db", "payments", "apps/v1", template=MOUNT),
    "cronjobs": manifest(
        "CronJob", "db", "payments", "batch/v1", jobTemplate={"spec": {"template": MOUNT}}
    ),
    "clusters": manifest("Cluster", "db", "payments", "postgresql.cnpg.io/v1", instances=1),
}


@pytest.fixture
def cluster(monkeypatch):
    return KeepingCluster(monkeypatch)


def keep_alone(cluster, plural):
    target = {
        **CLAIM,
        "group": USERS[plural]["apiVersion"].partition("/")[0],
        "resource": plural,
        "name": "db",
        "uid": "db",
    }
    cluster.keep(claims=0, number=2, target=target, copies=[USERS[plural]])


@pytest.mark.parametrize("plural", USERS)
@pytest.mark.parametrize("taken", [False, True])
def test_kept_claims_come_first_or_it_is_not_started(cluster, plural, taken):
    cluster.keep(claims=1, stem="data-db", target=CLAIM)
    keep_alone(cluster, plural)
    cluster.namespace("payments", created=render_time(NOW - HOUR))
    if taken:
        cluster.put(manifest("PersistentVolumeClaim", "data-db-0", "payments", volumeName="empty"))
    assert undo(cluster, cluster.typing("y"), "payments/db", LATER) == int(taken)
    assert [each["kind"] for _, each in cluster.written] == (
        [] if taken else ["PersistentVolumeClaim", USERS[plural]["kind"]]
    )


def test_a_set_whose_volume_is_gone_is_not_started(cluster):
    cluster.keep(stem="data-db", copies=[USERS["statefulsets"]])
    del cluster.objects["persistentvolumes", "", "pv-payments-1-0"]
    assert undo(cluster, cluster.typing("y"), "payments", LATER) == 1
    assert (list(cluster.named("statefulsets")), list(cluster.named("deployments"))) == (
        [],
        ["api"],
    )
    assert (
        "Not restored: statefulsets.apps payments/db. It would start without the data"
        in cluster.shown
    )


def test_a_namespace_that_was_only_emptied_comes_back(cluster):
    cluster.keep(claims=0, is_made=False)
    del cluster.objects["deployments", "payments", "api"]
    show_kept(cluster, cluster.typing(), LATER)
    assert "\npayments " in cluster.shown
    assert undo(cluster, cluster.typing("y"), "payments", LATER) == 0
    assert "api" in cluster.named("deployments")


def test_the_signature_for_the_namespace_around_it_ends_too(cluster):
    around, other = cluster.keep(claims=0, is_made=False), cluster.keep("shop", is_made=False)
    keep_alone(cluster, "deployments")
    assert undo(cluster, cluster.typing("y"), "payments/db", LATER) == 0
    notes = {
        name: list(each["metadata"]["annotations"])
        for name, each in cluster.named("configmaps").items()
    }
    assert (notes[around], notes[other]) == (["kube-countersign.dev/revoked"], [])
