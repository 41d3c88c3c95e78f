"""An object that is back without its owner gets it back, also if the history does not know of it."""

import re
from copy import deepcopy

import pytest

from countersign.kube.document import get_owner_uids, get_uid
from tests.features.undo.cli._databases import owned_by
from tests.features.undo.cli._deletions import delete
from tests.features.undo.cli._history import FORBIDDEN, STORE, build
from tests.features.undo.history._recorded import COLLECTOR


def delete_with_owner(shop, *kinds):
    owner = shop.create(build("Ledger", "ledger"))
    dependents = [shop.create(build(kind, "db", metadata=owned_by(owner))) for kind in kinds]
    shop.delete(owner)
    for dependent in dependents:
        delete(shop, dependent, COLLECTOR)
    return owner, dependents[0]


def restore_service_on_call(shop):
    shop.errors["create", STORE] = FORBIDDEN
    shop.undo("service/db", namespace="shop", without=["ledger/ledger"])
    shop.errors.clear()


def fail_to_restore_owner_twice(shop):
    shop.errors["create", "ledger"] = FORBIDDEN
    assert shop.undo() == 1
    before = deepcopy(shop.objects)
    assert (shop.undo(), shop.objects) == (1, before)
    shop.errors.clear()


@pytest.mark.parametrize("selected", ["ledger/ledger", "configmap/db"])
def test_unrecorded_restore_is_linked_to_a_selected_or_needed_owner(shop, selected):
    owner, service = delete_with_owner(shop, "Service", "ConfigMap")
    restore_service_on_call(shop)
    assert shop.read(service)
    assert shop.undo(selected, namespace="shop") == 0
    assert get_owner_uids(shop.read(service)) == {get_uid(shop.read(owner))}


def test_second_run_writes_nothing_while_the_owner_stays_absent(shop):
    owner, service = delete_with_owner(shop, "Service", "ConfigMap")
    restore_service_on_call(shop)
    fail_to_restore_owner_twice(shop)
    assert shop.undo() == 0
    assert get_owner_uids(shop.read(service)) == {get_uid(shop.read(owner))}


def test_linking_a_persons_object_is_not_recorded_as_its_creation(shop):
    delete_with_owner(shop, "Service")
    shop.create(build("Service", "db"))
    fail_to_restore_owner_twice(shop)
    assert shop.undo() == 0
    [run] = re.findall(r"undo (undo-\w+) --created", shop.shown)
    assert "Service" not in shop.changes(run)


def test_persons_newer_pvc_gets_no_owner(shop):
    delete_with_owner(shop, "PersistentVolumeClaim")
    newer = shop.create(build("PersistentVolumeClaim", "db", spec={"volumeName": "new"}))
    fail_to_restore_owner_twice(shop)
    assert (shop.undo(), get_owner_uids(shop.read(newer))) == (0, set())
