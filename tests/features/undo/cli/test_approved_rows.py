"""The row of an approved deletion: what shares it, and how long it stays in the list."""

import shlex

import pytest

from countersign.kube.times import render_time
from tests.features.undo.cli._databases import (
    CLAIM,
    OPERATOR,
    build_claim,
    delete_claim,
    delete_database,
)
from tests.features.undo.cli._deletions import (
    SHOP,
    create,
    delete,
    list_deletions,
    list_rows,
    run_printed,
)
from tests.features.undo.cli._history import FORBIDDEN, KIRO, build
from tests.features.undo.cli._retained import HOME, UNDONE
from tests.features.undo.history._recorded import COLLECTOR
from tests.support.objects import HOUR, MINUTE


def mark_records(shop):
    """As the operator does once the volumes are bound, whatever becomes of the other objects."""
    for (_, namespace, _), record in shop.objects.items():
        if namespace == HOME and "kube-countersign.dev/undo" in record["metadata"]["annotations"]:
            record["metadata"]["annotations"][UNDONE] = render_time(shop.time)


def run_row(shop, row):
    if row.startswith("change-"):
        return shop.undo(*shlex.split(row), privileged=True)
    return run_printed(shop, row)


def list_objects(shop):
    return sorted(f"{key[0]}/{key[2]}" for key in shop.objects if key[1] == "shop")


# --- who has deleted it ---


@pytest.mark.parametrize("is_recorded", [False, True])
def test_agent_that_only_asked_is_not_named_for_a_persons_deletion(shop, is_recorded):
    web = create(shop, "web", "Deployment")
    shop.approve_deletion(web)
    if is_recorded:
        delete(shop, web, "erin")
    else:
        shop.delete(web, by="")
    deleter = "erin" if is_recorded else "unknown (approved by bob)"
    assert list_rows(shop) == ["shop/web"]
    assert f"  {deleter}  " in shop.shown
    shop.undo("shop/web", dry_run=True)
    assert "kiro" not in shop.shown


def test_agent_that_uses_the_approval_of_another_is_named(shop):
    web = create(shop, "web", "Deployment")
    shop.approve_deletion(web)
    shop.delete(web, by="system:serviceaccount:agents:other")
    assert "agents:other (approved by bob)" in list_deletions(shop)
    assert shop.undo("shop/web") == 0
    assert "ago by system:serviceaccount:agents:other" in shop.shown


@pytest.mark.parametrize("pause", [MINUTE, 2 * HOUR], ids=["both valid", "the first has lapsed"])
def test_deletion_with_two_approved_requests_is_one_row_until_it_is_restored(shop, pause):
    web = create(shop, "web", "Deployment")
    shop.approve_deletion(web)
    shop.time += pause
    shop.approve_deletion(web)
    shop.delete(web)
    assert list_rows(shop) == ["shop/web"]
    assert run_row(shop, "shop/web") == 0
    assert list_rows(shop) == []


def test_namespace_that_was_emptied_twice_has_two_rows_that_name_the_agent(shop):
    for name in ("first", "second"):
        shop.approve_deletion(shop.read(SHOP))
        shop.add_deleted_configmap(name)
        shop.time += 2 * HOUR
    assert list_deletions(shop).count(f"{KIRO} (approved by bob)") == 2


# --- what an operator deletes because of it ---


@pytest.mark.parametrize("is_listed", [True, False])
@pytest.mark.parametrize(
    ("by", "delay"), [(OPERATOR, MINUTE), (OPERATOR, 3 * HOUR), ("", MINUTE)], ids=str
)
def test_disk_shares_the_row_whose_command_restores_it(shop, by, delay, is_listed):
    record = delete_database(shop)
    shop.time += delay
    delete_claim(shop, by=by, listed_by=record if is_listed else "")
    delete(shop, create(shop, "leaked"), "erin")
    assert list_rows(shop) == ["shop/leaked", "shop/db"]
    assert "1 volume" in shop.shown
    assert run_row(shop, "shop/db") == 0
    assert shop.get_bound_pvcs() == {CLAIM: f"old-{CLAIM}"}
    mark_records(shop)
    assert list_rows(shop) == ["shop/leaked"]


@pytest.mark.parametrize(("name", "by"), [("other", ""), (CLAIM, "erin")])
def test_disk_that_it_never_used_or_that_a_person_deleted_keeps_its_row(shop, name, by):
    delete_database(shop)
    delete_claim(shop, name, by)
    assert sorted(list_rows(shop)) == sorted([f"shop/{name}", "shop/db"])


def test_row_does_not_count_a_listed_disk_that_has_survived(shop):
    delete_claim(shop, by="", listed_by=delete_database(shop))
    shop.objects["persistentvolumes", "", f"old-{CLAIM}"]["status"] = {"phase": "Bound"}
    assert "shop/db with 1 other object 6d" in list_deletions(shop)


@pytest.mark.parametrize(
    ("secret", "later", "form"),
    [("db", [], "shop/db"), ("key", [], "--all-deletions"), ("key", ["shop/leaked"], "change-")],
)
def test_what_an_operator_deletes_without_owners_shares_the_row(shop, secret, later, form):
    delete_database(shop)
    delete(shop, create(shop, secret), OPERATOR)
    if later:
        delete(shop, create(shop, "leaked"), "erin")
    *others, row = list_rows(shop)
    assert (others, form in row) == (later, True)
    assert f"{OPERATOR} (approved by bob)" in shop.shown
    assert run_row(shop, row) == 0
    assert list_objects(shop) == ["ledgers/db", f"secrets/{secret}", "statefulsets/db"]
    assert list_rows(shop) == later


def test_two_databases_of_one_job_share_a_row_with_their_parts(shop):
    for name in ("db", "cache"):
        delete_database(shop, name=name)
    for name in ("db", "cache"):
        delete(shop, create(shop, f"{name}-key"), OPERATOR)
    [row] = list_rows(shop)
    assert run_row(shop, row) == 0
    assert (len(list_objects(shop)), list_rows(shop)) == (6, [])


@pytest.mark.parametrize("cause", ["time", "person"])
def test_reaction_to_something_else_keeps_its_row(shop, cause):
    delete_database(shop)
    if cause == "time":
        shop.time += 6 * MINUTE
    else:
        delete(shop, create(shop, "queue", "Ledger"), "alice")
    delete(shop, create(shop, "queue"), OPERATOR)
    assert list_rows(shop) == ["shop/queue", "shop/db"]


@pytest.mark.parametrize(("by", "names"), [("erin", ["web", "leaked"]), (OPERATOR, ["leaked"])])
def test_row_of_a_built_in_kind_restores_no_deletion_with_another_name(shop, by, names):
    web = create(shop, "web", "Deployment")
    shop.approve_deletion(web)
    shop.delete(web)
    for name in names:
        delete(shop, create(shop, name), by)
    assert sorted(list_rows(shop)) == ["shop/leaked", "shop/web"]


def test_disk_that_returns_alone_denies_no_copy(shop):
    delete_database(shop)
    delete_claim(shop)
    assert shop.undo(f"shop/{CLAIM}") == 0
    assert ("Nothing else returns" in shop.shown, "no copy" in shop.shown) == (True, False)


# --- a deletion that is half restored ---


@pytest.mark.parametrize("kind", ["ledgers", "statefulsets"])
def test_row_stays_after_a_failed_step_until_its_command_succeeds(shop, kind):
    delete_database(shop, build("Service", "db"))
    shop.errors["create", kind] = FORBIDDEN
    assert run_row(shop, "shop/db") == 1
    mark_records(shop)
    assert (list_rows(shop), "(partly restored)" in shop.shown) == (["shop/db"], True)
    shop.errors.clear()
    assert run_row(shop, "shop/db") == 0
    shop.update(build("Service", "db"), by="", spec={"type": "NodePort"})
    shop.delete(build("StatefulSet", "db"), by="")
    assert list_rows(shop) == []


def test_row_counts_only_what_is_left(shop):
    claim = shop.create(build_claim("again"))
    record = shop.approve_deletion(shop.read(SHOP))
    key = create(shop, "key")
    shop.record("DELETE", claim, {}, COLLECTOR)
    shop.update(claim, by="", metadata={"labels": {"a": "b"}})
    for part in (claim, key):
        shop.delete(part, COLLECTOR)
    shop.delete(SHOP)
    assert shop.undo(record, without=["secret/key"]) == 0
    assert "namespace shop with 1 other object (partly restored)" in list_deletions(shop)


def test_row_stays_after_ctrl_c(shop):
    delete_database(shop, build("Service", "db"))

    def interrupt(_verb, document):
        if document["kind"] == "StatefulSet":
            raise KeyboardInterrupt

    shop.admit = interrupt
    with pytest.raises(KeyboardInterrupt):
        run_row(shop, "shop/db")
    mark_records(shop)
    assert list_rows(shop) == ["shop/db"]


@pytest.mark.parametrize(("value", "rows"), [("old", []), ("new", ["shop/db"])])
def test_row_stays_for_a_skipped_copy_unless_that_exists_again(shop, value, rows):
    delete_database(shop, build("ConfigMap", "settings", data={"a": "old"}))
    assert shop.undo("shop/db", privileged=True, without=["cm/settings"]) == 0
    mark_records(shop)
    shop.time += HOUR
    shop.create(build("ConfigMap", "settings", data={"a": value}))
    assert list_rows(shop) == rows


def test_row_does_not_stay_for_what_the_list_leaves_out(shop):
    hook = {"helm.sh/hook": "pre-install", "helm.sh/hook-delete-policy": "hook-succeeded"}
    delete_database(
        shop,
        build("Pod", "bare"),
        build("EndpointSlice", "db-x7k2p"),
        build("ConfigMap", "hook", metadata={"annotations": hook}),
    )
    assert shop.undo("shop/db", privileged=True, without=["shop/db-x7k2p", "cm/hook"]) == 0
    mark_records(shop)
    assert list_rows(shop) == []
