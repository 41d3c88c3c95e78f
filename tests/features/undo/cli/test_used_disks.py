"""`undo` and `discard` with the disks that a deleted object's workloads used."""

import json

import pytest

from countersign.features.undo.cli import discard
from countersign.kube.times import render_time
from tests.features.undo.cli._deletions import delete
from tests.features.undo.cli._history import FORBIDDEN, build
from tests.features.undo.cli._retained import HOME, UNDO
from tests.support.objects import HOUR

TEMPLATES = [{"metadata": {"name": "data"}}]
EMPTY = "The replicas of StatefulSet shop/db start empty"
DYNAMIC = {"annotations": {"pv.kubernetes.io/bound-by-controller": "yes"}}


def lose_stateful_set(shop, pods=1, **spec):
    spec = {"replicas": 1, "volumeClaimTemplates": TEMPLATES, **spec}
    delete(shop, shop.create(build("StatefulSet", "db", spec=spec, status={"replicas": pods})))


def create_pvc(shop, name="data-db-0", metadata=DYNAMIC, **spec):
    return shop.create(build("PersistentVolumeClaim", name, metadata=metadata, spec=spec))


def undo(shop, **options):
    return shop.undo("shop/db", privileged=True, **options)


def test_stateful_set_without_its_pvcs_fails_every_run(shop):
    create_pvc(shop, "data-db-3")
    lose_stateful_set(shop, pods=2, replicas=2, ordinals={"start": 3})
    assert undo(shop, dry_run=True) == 1
    assert "does not restore them: shop/data-db-4." in " ".join(shop.shown.split())
    assert undo(shop, answers=["y"]) == 1
    assert shop.shown.index(EMPTY) < shop.shown.index("[y/N]")
    for spec in ({}, {"volumeName": "new"}):
        create_pvc(shop, "data-db-4", **spec)
        assert (undo(shop), EMPTY in shop.shown) == (1, True)


@pytest.mark.parametrize(("pods", "replicas"), [(0, 0), (0, 1), (2, 0)])
def test_stateful_set_that_was_scaled_to_zero_or_had_no_pods_loses_nothing(shop, pods, replicas):
    lose_stateful_set(shop, pods, replicas=replicas)
    assert undo(shop) == 0


def test_stateful_set_that_lost_its_pods_with_its_namespace_counts_its_replicas(shop):
    """Kubernetes deletes a namespace's pods first, so the copy's status has none."""
    spec = {"replicas": 1, "volumeClaimTemplates": TEMPLATES}
    stateful_set = shop.create(build("StatefulSet", "db", spec=spec, status={"replicas": 0}))
    delete(shop, stateful_set, "system:serviceaccount:kube-system:namespace-controller")
    assert (undo(shop), EMPTY in shop.shown) == (1, True)


def test_pvc_that_outlived_its_stateful_set_is_no_loss(shop):
    create_pvc(shop, volumeName="old")
    lose_stateful_set(shop)
    assert [undo(shop), undo(shop)] == [0, 0]


@pytest.mark.parametrize(
    "fields", [{"metadata": {}, "volumeName": "old"}, {"dataSource": {"name": "nightly"}}]
)
def test_pvc_that_somebody_has_restored_is_no_loss(shop, fields):
    lose_stateful_set(shop)
    create_pvc(shop, **fields)
    assert undo(shop) == 0


def test_new_pvc_that_got_the_retained_volume_is_no_loss(shop):
    lose_stateful_set(shop)
    add_deleted_ledger(shop, "other", 1, stem="data-db")
    shop.objects["persistentvolumes", "", "pv-shop-1-0"]["status"]["phase"] = "Bound"
    del shop.objects["persistentvolumes", "", "pv-shop-1-1"]
    create_pvc(shop, volumeName="pv-shop-1-0")
    assert undo(shop) == 0, shop.shown


@pytest.mark.parametrize(
    ("error", "status"), [(FORBIDDEN, 0), ("Error from server (InternalError): no", 1)]
)
def test_pvc_that_cannot_be_read_is_not_called_gone(shop, error, status):
    lose_stateful_set(shop)
    shop.errors["get", "persistentvolumeclaims"] = error
    assert undo(shop) == status
    assert "shop/data-db-0" in shop.shown
    assert EMPTY not in shop.shown


def add_deleted_ledger(shop, name, number, **stored):
    """Its record lists the PVCs data-0 and data-1, as does that of every other ledger."""
    ledger = build("Ledger", name)
    target = {"group": "example.com", "resource": "ledgers", "namespace": "shop", "name": name}
    record = shop.add_retained_deletion(
        "shop", target=target | {"uid": name}, copies=[ledger], notCopied=[], **stored
    )
    document = shop.objects.pop(("configmaps", HOME, record))
    details = json.loads(document["data"]["record"])
    details["approved"] = render_time(shop.time + number * HOUR)
    document["data"]["record"] = json.dumps(details)
    document["metadata"]["name"] = record if number == 1 else f"delete-{name}"
    shop.put(document)
    return document["metadata"]["name"]


def test_undo_restores_the_pvc_that_went_and_leaves_the_other_alone(shop):
    add_deleted_ledger(shop, "db", 1)
    survivor = build("PersistentVolumeClaim", "data-1", spec={"volumeName": "pv-shop-1-1"})
    survivor["metadata"]["uid"] = "uid-shop-1-1"
    shop.put(survivor | {"status": {"phase": "Bound"}})
    shop.objects["persistentvolumes", "", "pv-shop-1-1"]["status"]["phase"] = "Bound"
    assert undo(shop) == 0
    assert "Result: 2 restored." in shop.shown
    assert shop.get_bound_pvcs() == {"data-0": "pv-shop-1-0", "data-1": "pv-shop-1-1"}
    assert "data-1" not in [name for _, name in shop.calls]
    shop.calls.clear()
    assert (undo(shop), shop.calls) == (0, [])


def test_undo_of_one_deletion_does_not_begin_that_of_another_with_the_same_disks(shop):
    other = add_deleted_ledger(shop, "other", 2)
    add_deleted_ledger(shop, "db", 1)
    assert undo(shop) == 0
    assert UNDO not in shop.objects["configmaps", HOME, other]["metadata"]["annotations"]


def test_discard_names_the_disks_that_another_record_keeps(shop, monkeypatch):
    monkeypatch.setattr(discard, "SystemClock", lambda: shop)
    other = add_deleted_ledger(shop, "other", 2)
    add_deleted_ledger(shop, "db", 1)
    assert shop.discard("shop/db") == 0
    shown = " ".join(shop.shown.split())
    assert f"(shared) PVC shop/data-0, 50Gi (volume pv-shop-1-0), retained for {other}" in shown
    assert "Volumes deleted: 0." in shown
