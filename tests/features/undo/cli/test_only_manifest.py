"""`undo` with a custom resource whose finalizer may delete data elsewhere."""

import re

import pytest

from countersign.api.names import ANNOTATION_EXEMPT_FINALIZERS
from tests.features.undo.cli._databases import delete_claim, delete_database, owned_by
from tests.features.undo.cli._deletions import PRUNE, delete, delete_namespace
from tests.features.undo.cli._history import build
from tests.features.undo.history._recorded import COLLECTOR, STORE
from tests.support.objects import KIRO, MINUTE

FINALIZER = "example.com/delete-instance"
ONLY_MANIFEST = "nly the manifest returns"


def create(shop, name="orders", finalizer=FINALIZER, by="", kind="Ledger"):
    return shop.create(build(kind, name, metadata={"finalizers": [finalizer]}), by)


def exempt(shop, names):
    binding = shop.objects["clusterrolebindings", "", STORE]
    binding["metadata"]["annotations"][ANNOTATION_EXEMPT_FINALIZERS] = names


def test_named_object_fails_in_a_dry_run_before_the_question_and_in_a_second_run(shop):
    ledger = create(shop)
    delete(shop, ledger)
    assert shop.undo("shop/orders", dry_run=True) == 1
    assert shop.undo("shop/orders", answers=["y"]) == 1
    assert shop.shown.index(ONLY_MANIFEST) < shop.shown.index("[y/N]")
    assert shop.read(ledger)
    assert (shop.undo("shop/orders"), ONLY_MANIFEST in shop.shown) == (1, True)


@pytest.mark.parametrize("dry_run", [True, False])
@pytest.mark.parametrize("kind", ["Ledger", "KafkaTopic"])
def test_last_line_states_no_loss_that_undo_cannot_know(shop, kind, dry_run):
    delete(shop, create(shop, kind=kind))
    assert shop.undo("shop/orders", dry_run=dry_run) == 1
    assert "Something may be lost" in shop.shown
    assert "stays lost" not in shop.shown


def test_last_line_states_a_certain_loss_beside_a_possible_one(shop):
    account = {"annotations": {"kubernetes.io/service-account.uid": "old"}}
    token = build("Secret", "token", metadata=account, type="kubernetes.io/service-account-token")
    delete(shop, shop.create(token))
    delete(shop, create(shop))
    assert shop.undo("shop/orders", "shop/token", privileged=True) == 1
    assert ONLY_MANIFEST in shop.shown
    assert "Something stays lost" in shop.shown


def test_object_that_gitops_has_created_again_has_still_lost_its_data(shop):
    delete(shop, create(shop))
    create(shop)
    assert (shop.undo("shop/orders"), ONLY_MANIFEST in shop.shown) == (1, True)


@pytest.mark.parametrize("is_named", [True, False])
def test_approved_target_fails_however_it_is_selected(shop, is_named):
    ledger = create(shop)
    record = shop.approve_deletion(ledger)
    shop.delete(ledger)
    for _ in range(2):
        assert (shop.undo(record) if is_named else shop.undo()) == 1
        assert ONLY_MANIFEST in shop.shown


@pytest.mark.parametrize(("is_owned", "status"), [(True, 0), (False, 1)])
def test_only_its_own_workload_makes_it_a_warning(shop, is_owned, status):
    ledger = create(shop)
    between = shop.create(build("ConfigMap", "between", metadata=owned_by(ledger)))
    web = shop.create(build("Deployment", "web", metadata=owned_by(between) if is_owned else {}))
    delete(shop, ledger)
    delete(shop, between, COLLECTOR)
    delete(shop, web)
    assert [shop.undo("shop/orders", "shop/web") for _ in range(2)] == [status] * 2
    assert shop.read(web)
    assert ONLY_MANIFEST in shop.shown


@pytest.mark.parametrize("is_namespace", [True, False])
def test_larger_accident_gets_one_warning(shop, is_namespace):
    ledgers = [create(shop, name) for name in ("orders", "invoices")]
    if is_namespace:
        delete_namespace(shop)
        assert shop.undo("shop") == 0
    else:
        for ledger in ledgers:
            delete(shop, ledger)
        assert shop.undo(**PRUNE) == 0
    assert shop.shown.count(ONLY_MANIFEST) == 1


@pytest.mark.parametrize(
    ("kind", "finalizer", "names"),
    [
        ("ConfigMap", FINALIZER, ""),
        ("Ledger", "finalizer.keda.sh", ""),
        ("Ledger", FINALIZER, f"other {FINALIZER}"),
        ("Ledger", FINALIZER, "*"),
    ],
)
def test_harmless_object_is_restored_and_deleted_like_any_other(shop, kind, finalizer, names):
    exempt(shop, names)
    delete(shop, create(shop, finalizer=finalizer, kind=kind))
    assert (shop.undo("shop/orders"), ONLY_MANIFEST in shop.shown) == (0, False)
    create(shop, "new", finalizer, KIRO, kind)
    assert shop.undo(created=True, dry_run=True) == 0
    assert "1 to delete" in shop.shown


def test_created_leaves_the_object_as_it_leaves_a_pvc(shop):
    ledger = shop.create(build("Ledger", "orders"), KIRO)
    shop.update(ledger, "", metadata={"finalizers": [FINALIZER]})
    assert "it may hold data" in shop.changes()
    assert (shop.undo(), "--created" in shop.shown) == (0, False)
    assert shop.undo(created=True) == 1
    assert "may contain other people's data" in " ".join(shop.shown.split())
    assert "deletionTimestamp" not in shop.read(ledger)["metadata"]


@pytest.mark.parametrize("has_disk", [True, False])
def test_operators_disk_gets_a_warning(shop, has_disk):
    record = delete_database(shop)
    if has_disk:
        delete_claim(shop, listed_by=record)
    assert shop.undo(record) == 0
    assert ("as its operator left it" in shop.shown) == has_disk


def test_approved_target_whose_disk_returns_fails_in_no_run(shop):
    ledger = create(shop)
    record = shop.approve_deletion(ledger)
    shop.delete(ledger)
    delete_claim(shop, listed_by=record)
    assert [shop.undo(record), shop.undo(record)] == [0, 0]


def test_named_snapshot_fails_because_not_even_its_manifest_returns(shop):
    snapshot = build("VolumeSnapshot", "nightly", metadata={"finalizers": [FINALIZER]})
    delete(shop, shop.create(snapshot | {"apiVersion": "snapshot.storage.k8s.io/v1"}))
    assert shop.undo("shop/nightly") == 1
    assert "Neither VolumeSnapshot shop/nightly nor its data returns" in shop.shown
    assert ONLY_MANIFEST not in shop.shown


def test_denied_attempt_is_not_the_time_of_the_deletion(shop):
    ledger = create(shop)
    record = shop.approve_deletion(ledger)
    shop.record("DELETE", ledger, {})
    shop.time += 30 * MINUTE
    shop.delete(ledger)
    shop.undo(record, dry_run=True)
    assert re.search(r"Deleted +\d+s ago", shop.shown)


def test_denied_attempt_in_another_api_version_hides_no_change(shop):
    ledger = create(shop)
    shop.record("CREATE", {}, ledger | {"apiVersion": "example.com/v1beta1"})
    shop.record("DELETE", shop.read(ledger), {})
    assert "shop/orders" in shop.changes()
