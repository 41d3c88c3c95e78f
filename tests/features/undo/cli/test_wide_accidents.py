"""An accident in many namespaces has one row, one command and a short plan."""

import pytest

from tests.features.undo.cli._deletions import (
    attempt,
    create,
    delete,
    delete_namespace,
    list_rows,
    record_always,
    run_printed,
)
from tests.features.undo.cli._history import build, build_binding
from tests.support.objects import HOUR, KIRO, MINUTE, NOW

TEAMS = [f"team-{number:02}" for number in range(34)]


@pytest.fixture(autouse=True)
def _recording(shop):
    record_always(shop)


def add_keys(shop, namespaces, names=("key",)):
    for namespace in namespaces:
        shop.add_namespace(namespace)
    return [shop.create(build("Secret", name, own)) for own in namespaces for name in names]


def delete_namespaces(shop, namespaces):
    keys = add_keys(shop, namespaces)
    for namespace in namespaces:
        delete_namespace(shop, namespace)
    return keys


def prune(shop, namespaces):
    keys = add_keys(shop, namespaces, ("first", "second"))
    for key in keys:
        delete(shop, key)
    return keys


def test_one_row_restores_all_and_older_rows_are_still_listed(shop):
    theirs = create(shop, "theirs")
    delete(shop, theirs, "erin")
    keys = delete_namespaces(shop, TEAMS) + prune(shop, ["a", "b"])
    assert len(list_rows(shop, list_all=True)) == 37
    row, older = list_rows(shop)
    assert "106 objects in 34 deleted namespaces and 2 other namespaces (team-00, " in shop.shown
    assert "incomplete" not in shop.shown
    assert row.startswith("--by argo --since ")
    assert run_printed(shop, row) == run_printed(shop, row) == 0
    assert all(map(shop.read, keys))
    assert (list_rows(shop), shop.read(theirs)) == ([older], {})


@pytest.mark.parametrize("delay", [2 * MINUTE, HOUR])
def test_previews_that_were_cleaned_up_later_stay_deleted(shop, delay):
    keys = delete_namespaces(shop, ["a", "b"])
    shop.time += delay
    [preview] = delete_namespaces(shop, ["preview"])
    assert list_rows(shop) == ["preview", "a b"]
    assert run_printed(shop, "a b") == 0
    assert (all(map(shop.read, keys)), shop.read(preview)) == (True, {})


@pytest.mark.parametrize("work", ["update", "create", "delete"])
def test_other_work_is_not_selected_even_in_a_namespace_without_a_row(shop, work):
    key = create(shop, "key")
    delete_namespaces(shop, ["a", "b"])
    if work == "update":
        shop.update(key, "argo", data={"a": "bmV3"})
    elif work == "create":
        create(shop, "new", by="argo")
    else:
        shop.delete(key, "argo")
    assert list_rows(shop) == ["a b"]


@pytest.mark.parametrize("extra", ["restored", "recreated", "denied", "another user's"])
def test_what_undo_would_not_touch_does_not_split_the_row(shop, extra):
    prune(shop, ["a", "b"])
    key = create(shop, "key")
    if extra == "denied":
        attempt(shop, key)
    elif extra == "another user's":
        shop.update(key, KIRO, data={"a": "bmV3"})
    else:
        delete(shop, key)
    if extra == "restored":
        assert shop.undo("shop/key") == 0
    if extra == "recreated":
        create(shop, "key")
    [row] = list_rows(shop)
    assert run_printed(shop, row) == 0
    assert "4 restored" in shop.shown


def test_rows_that_no_command_joins_are_called_incomplete(shop):
    prune(shop, TEAMS)
    shop.time += HOUR
    delete_namespaces(shop, ["preview"])
    rows = list_rows(shop)
    assert (len(rows), "This list is incomplete" in shop.shown) == (30, True)
    assert all(row.startswith("-n team-") for row in rows[1:])


@pytest.mark.parametrize(("minutes", "rows"), [(0.25, 1), (0.85, 2)])
def test_slow_loop_is_one_accident_for_half_an_hour(shop, minutes, rows):
    for namespace in TEAMS:
        delete_namespaces(shop, [namespace])
        shop.time += minutes * MINUTE
    assert len(list_rows(shop)) == rows


def test_later_deletion_in_a_pruned_namespace_does_not_bridge_the_pause(shop):
    [late] = add_keys(shop, ["a"], ["late"])
    delete(shop, shop.create(build("Secret", "early", "a")))
    delete_namespaces(shop, ["b", "c"])
    shop.time += 4 * MINUTE
    delete(shop, late)
    assert "b c" in list_rows(shop)
    delete_namespaces(shop, ["preview"])
    assert {"preview", "b c"} < set(list_rows(shop))


def test_what_an_operator_deleted_in_turn_returns_too(shop):
    keys = add_keys(shop, ["a", "b"], ["db"])
    for namespace, key in zip("ab", keys, strict=True):
        delete(shop, shop.create(build("Ledger", "db", namespace)))
        delete(shop, key, "system:serviceaccount:tools:operator")
    assert list_rows(shop) == ["a/db b/db"]
    assert (run_printed(shop, "a/db b/db"), "4 restored" in shop.shown) == (0, True)


def test_command_does_not_fail_over_what_was_restored_and_then_retired(shop):
    delete_namespaces(shop, ["a", "b"])
    key = create(shop, "key")
    delete(shop, key)
    assert shop.undo("shop/key") == 0
    shop.delete(key, by="")
    assert list_rows(shop) == ["a b"]


def test_misspelt_user_is_sent_to_the_list(shop):
    prune(shop, ["a"])
    assert shop.undo(by="argoo", since=NOW) == 0
    assert "with their usernames, run: countersign undo\n" in shop.shown


def list_plan(shop):
    lines = [" ".join(line.split()) for line in shop.shown.splitlines()]
    return [line for line in lines if line.startswith(("restore ", "revert ", "skip ", "delete "))]


@pytest.mark.parametrize(("count", "rows"), [(30, 30), (31, 1)])
def test_only_a_long_plan_is_shortened_and_never_a_dry_run(shop, count, rows):
    for name in TEAMS[:count]:
        shop.add_deleted_configmap(name)
    assert shop.undo(dry_run=True) == 0
    assert list_plan(shop) == [f"restore ConfigMap shop/{name}" for name in TEAMS[:count]]
    assert (shop.undo(), len(list_plan(shop))) == (0, rows)
    assert ("ConfigMap shop/team-04 and 26 more" in shop.shown) == (rows == 1)


def test_long_plan_names_what_was_deleted_directly_and_each_note_once(shop):
    for namespace in TEAMS[:11]:
        shop.add_namespace(namespace)
        shop.create(build("Job", "migrate", namespace, spec={}))
        delete_namespace(shop, namespace)
    assert shop.undo(by="argo", since=NOW) == 0
    assert list_plan(shop) == [
        f"restore 3 objects in {name} deleted directly: Namespace {name}" for name in TEAMS[:11]
    ]
    assert shop.shown.count("restored as suspended") == 1


@pytest.mark.parametrize("action", ["skip", "delete"])
def test_long_plan_hides_nothing_that_needs_attention(shop, action):
    for name in TEAMS:
        shop.add_deleted_configmap(name)
        shop.delete(shop.create(build_binding(name)))
    shop.update(create(shop, "edited"), data={"a": "bmV3"})
    create(shop, "new", by=KIRO)
    topic = shop.create(build("KafkaTopic", "orders", spec={"partitions": 1}))
    shop.update(topic, spec={"partitions": 2})
    shop.delete(topic)
    shop.undo(created=action == "delete")
    assert [" ".join(line.split()[:3]) for line in list_plan(shop)] == [
        "restore 68 objects",
        "restore KafkaTopic shop/orders",
        "revert Secret shop/edited",
        f"{action} Secret shop/new",
    ]
    before_the_question = shop.shown.partition("could have forged")[0]
    assert all(f"RoleBinding shop/{name}" in before_the_question for name in TEAMS)
