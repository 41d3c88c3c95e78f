"""What the name in `undo NAME` means, and that the list prints names that select their rows."""

import pytest

from countersign.api.names import API_VERSION
from countersign.kube.document import get_uid
from countersign.kube.errors import CountersignError
from tests.features.undo.cli._deletions import (
    create,
    delete,
    find_arguments,
    list_deletions,
    list_names,
)
from tests.features.undo.cli._history import FORBIDDEN, build, locate
from tests.features.undo.history._recorded import COLLECTOR
from tests.support.objects import HOUR, KIRO

REQUEST = "delete-deployment-web-0123abcd"


def open_request(shop, document, operation="DELETE"):
    target = {**locate(document)._asdict(), "uid": get_uid(document)}
    request = build("ChangeRequest", REQUEST, "", spec={"operation": operation, "target": target})
    shop.create(request | {"apiVersion": API_VERSION})


def delete_before_the_operator_sees_it(shop, document, *, is_approved=True):
    shop.record("DELETE", shop.read(document), {}, is_approved=is_approved)
    shop.delete(document, by="")


@pytest.mark.parametrize("by", [None, "kiro"])
def test_request_without_a_record_selects_the_approved_deletion_of_its_target(shop, by):
    web = create(shop, "web", "Deployment", value="first")
    open_request(shop, web)
    child = create(shop, "child", owner=web)
    delete_before_the_operator_sees_it(shop, web)
    delete(shop, child, COLLECTOR)
    delete_before_the_operator_sees_it(shop, create(shop, "web", "Deployment", value="second"))
    delete(shop, create(shop, "web", "Service"), "erin")
    for _ in range(2):
        assert shop.undo(REQUEST, by=by, privileged=True) == 0
        assert list_names(shop) == ["child", "web"]
        assert shop.read(web)["data"] == {"a": "first"}


@pytest.mark.parametrize("case", ["not approved", "another object", "an update", "unreadable"])
def test_request_selects_no_other_deletion(shop, case):
    web = create(shop, "web", "Deployment")
    open_request(shop, web, "UPDATE" if case == "an update" else "DELETE")
    if case == "another object":
        shop.delete(web, by="")
        web = create(shop, "web", "Deployment")
    if case == "unreadable":
        shop.errors["get", "/changerequests/"] = FORBIDDEN
    delete_before_the_operator_sees_it(shop, web, is_approved=case != "not approved")
    with pytest.raises(CountersignError, match=f"retained deletion matches '{REQUEST}'"):
        shop.undo(REQUEST)


@pytest.mark.parametrize("lose", [delete, lambda shop, document: shop.delete(document)])
def test_namespace_that_is_named_like_a_kind_comes_first(shop, lose):
    shop.add_namespace("secrets")
    settings = shop.create(build("ConfigMap", "db", "secrets"))
    key = create(shop, "db")
    lose(shop, settings)
    lose(shop, key)
    assert shop.undo("secrets/db") == 0
    assert (bool(shop.read(settings)), bool(shop.read(key))) == (True, False)
    assert (shop.undo("secret/db"), bool(shop.read(key))) == (0, True)


def list_arguments(shop):
    list_deletions(shop)
    return find_arguments(shop.shown)


def test_row_has_its_objects_name_also_if_a_dependent_of_that_name_went_later(shop):
    database = create(shop, "db", "Ledger")
    service = create(shop, "db", "Service", owner=database)
    delete(shop, database, "erin")
    delete(shop, service, COLLECTOR)
    assert list_arguments(shop) == ["shop/db"]
    assert (shop.undo("shop/db", privileged=True), list_names(shop)) == (0, ["db", "db"])


@pytest.mark.parametrize("is_approved_last", [False, True])
def test_only_the_row_of_the_latest_deletion_has_the_name_that_two_rows_share(
    shop, is_approved_last
):
    if is_approved_last:
        change = delete(shop, create(shop, "db"), "erin")
    service = create(shop, "db", "Service")
    record = shop.approve_deletion(service)
    shop.delete(service)
    if is_approved_last:
        assert list_arguments(shop) == ["shop/db", change]
    else:
        shop.time += HOUR
        delete(shop, create(shop, "db"), "erin")
        assert list_arguments(shop) == ["shop/db", record]


def lose_cluster_role_with_a_secret(shop):
    role = shop.create(build("ClusterRole", "db", ""))
    part = create(shop, "part", owner=role)
    change = shop.delete(role)
    delete(shop, part, COLLECTOR)
    return change, role, part


def test_change_of_a_cluster_scoped_owner_restores_it_again_after_an_unrecorded_deletion(shop):
    change, *lost = lose_cluster_role_with_a_secret(shop)
    for _ in range(2):
        assert (shop.undo(change, privileged=True), all(map(shop.read, lost))) == (0, True)
        for document in lost:
            shop.delete(document, by="")


def test_row_of_a_cluster_scoped_owner_selects_it_also_after_it_was_created_again(shop):
    _, role, part = lose_cluster_role_with_a_secret(shop)
    shop.create(role, KIRO)
    [name] = list_arguments(shop)
    assert (shop.undo(name, privileged=True), bool(shop.read(part))) == (0, True)


def test_namespace_that_is_named_like_a_change_is_still_understood(shop):
    change = shop.delete(create(shop, "key"))
    shop.approve_deletion(shop.add_namespace(change))
    with pytest.raises(CountersignError, match="Nothing was deleted with the approval"):
        shop.undo(change)


def test_row_of_a_deletion_that_is_open_again_does_not_have_a_name_that_selects_nothing(shop):
    owner = create(shop, "db", "Ledger")
    child = create(shop, "child", owner=owner)
    delete(shop, owner, "erin")
    delete(shop, child, COLLECTOR)
    assert shop.undo("shop/db", privileged=True, without=["secret/child"]) == 0
    shop.delete(owner, by="")
    [name] = list_arguments(shop)
    assert (shop.undo(name, privileged=True), list_names(shop)) == (0, ["child", "db"])
