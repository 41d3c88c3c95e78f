"""A failed read takes away no row of the list, and fails only a name that chooses its object."""

import pytest

from countersign.kube.errors import CountersignError
from tests.features.undo.cli._databases import delete_claim, delete_database
from tests.features.undo.cli._deletions import attempt, create, delete, list_deletions, list_rows
from tests.features.undo.cli._history import FORBIDDEN, STORE, TIMEOUT, build, build_helm_revision
from tests.support.objects import HOUR


def delete_with_approval(shop, document):
    made = shop.create(document)
    record = shop.approve_deletion(made)
    shop.delete(made)
    return record


@pytest.mark.parametrize(("error", "words"), [(FORBIDDEN, "you may not"), (TIMEOUT, "undo cannot")])
@pytest.mark.parametrize(
    ("failing", "unknown"),
    [
        ("deployments", "it"),
        ("ledgers", "it"),
        ("/apis/example.com", "it"),
        ("statefulsets", "StatefulSet shop/db"),
        ("persistentvolumes", "its volumes"),
        ("bank/secrets", "it"),
    ],
)
def test_row_stays_and_says_what_is_unknown(shop, failing, unknown, error, words):
    shop.add_namespace("bank")
    delete_with_approval(shop, build("Deployment", "old", "bank"))
    delete_claim(shop, listed_by=delete_database(shop))
    shop.time += HOUR
    delete(shop, shop.create(build("Secret", "key", "bank")))
    delete(shop, create(shop, "web", "Service"), "alice")
    rows = list_rows(shop)
    assert (len(rows), "unknown" in shop.shown) == (4, False)
    shop.errors["get", failing] = error
    assert list_rows(shop) == rows
    assert shop.shown.count("unknown") == 1
    assert f"(state unknown: {words} read {unknown})" in shop.shown


def test_row_stays_if_its_copies_cannot_be_read(shop):
    delete(shop, shop.create(build_helm_revision(1, "uninstalling")))
    shop.errors["get", f"{STORE}/secrets"] = TIMEOUT
    assert "(state unknown: undo cannot read its copies)" in list_deletions(shop)


@pytest.mark.parametrize("error", [FORBIDDEN, TIMEOUT])
def test_unused_approval_is_not_shown_as_certain_and_not_discarded(shop, error):
    record = shop.approve_deletion(create(shop, "web", "Deployment"))
    assert list_rows(shop) == []
    shop.errors["get", "deployments"] = error
    assert "(state unknown: " in list_deletions(shop)
    for command in (shop.discard, shop.undo):
        with pytest.raises(CountersignError, match=r"Forbidden|timed out"):
            command(record)
    assert shop.objects["configmaps", "countersign", record]["metadata"]["annotations"] == {}


@pytest.mark.parametrize("is_approved", [False, True])
def test_name_ignores_an_unreadable_kind_that_once_had_it(shop, is_approved):
    if is_approved:
        delete_with_approval(shop, build("Ledger", "api"))
    else:
        delete(shop, create(shop, "api", "Ledger"))
    shop.time += HOUR
    delete(shop, create(shop, "api", "Service"))
    shop.errors["get", "ledgers"] = TIMEOUT
    assert (shop.undo("shop/api"), shop.calls[0]) == (0, ("create", "api"))


def test_name_fails_over_an_object_of_its_deletion_so_another_row_avoids_it(shop):
    attempt(shop, create(shop, "api", "Ledger"), "erin")
    change = delete(shop, create(shop, "api", "Service"), "alice")
    delete(shop, create(shop, "later"), "bob")
    shop.errors["get", "ledgers"] = TIMEOUT
    with pytest.raises(CountersignError, match=r"Cannot read ledgers\.example\.com shop/api"):
        shop.undo("shop/api")
    assert (list_rows(shop)[1], shop.calls) == (change, [])
    assert shop.undo(change) == 0


def test_own_row_is_certain_beside_many_namespaces_that_are_hidden(shop):
    for number in range(6):
        shop.add_namespace(f"team-{number}")
        delete(shop, shop.create(build("Deployment", "web", f"team-{number}")))
    delete(shop, create(shop, "web", "Deployment"))
    shop.errors = {("get", "apps/v1/deployments"): FORBIDDEN, ("get", "/team-"): FORBIDDEN}
    assert list_deletions(shop).count("state unknown") == 6
