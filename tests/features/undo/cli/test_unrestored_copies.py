"""A copy that `undo` does not restore is named, and is never marked as undone."""

import re

import pytest

from tests.features.undo.cli._deletions import PRUNE, create, delete
from tests.features.undo.cli._history import build
from tests.support.objects import KIRO

KEY = build("Secret", "key")


def find_commands(shop):
    """The name and the options of each command that `undo` has printed for a copy."""
    found = re.findall(r"this copy, run: .* undo (change-\w+)( --replace)?", shop.shown)
    return [(name, {"replace": bool(option)}) for name, option in dict.fromkeys(found)]


def read_value(shop):
    return shop.read(KEY).get("data", {}).get("a")


@pytest.mark.parametrize("created", [False, True])
@pytest.mark.parametrize("updates_again", [False, True])
def test_placeholder_that_a_person_has_filled_is_named(shop, created, updates_again):
    key = create(shop, "key", by=KIRO)
    shop.update(key, by="", data={"a": "cmVhbA=="})
    if updates_again:
        shop.update(key, data={"a": "cmVhbA==", "b": ""})
    shop.delete(key)
    for _ in range(2):
        assert shop.undo(created=created) == 1
        assert "already in their previous state" not in shop.shown
    [(name, options)] = find_commands(shop)
    assert (shop.undo(name, **options), read_value(shop)) == (0, "cmVhbA==")
    assert (shop.undo(), read_value(shop)) == (0, "cmVhbA==")


def test_scratch_object_stays_deleted(shop):
    key = create(shop, "key", by=KIRO)
    shop.update(key, data={"a": "bmV3"})
    shop.update(key, by="", metadata={"annotations": {"seen": "by a controller"}})
    shop.delete(key)
    assert (shop.undo(), read_value(shop), find_commands(shop)) == (0, None, [])


def test_scratch_object_that_kubernetes_has_scaled_stays_deleted(shop):
    web = shop.create(build("Deployment", "web", spec={"replicas": 1}), KIRO)
    manager = {"manager": "kube-controller-manager", "fieldsV1": {"f:spec": {"f:replicas": {}}}}
    shop.update(web, by="", spec={"replicas": 5}, metadata={"managedFields": [manager]})
    shop.delete(web)
    assert (shop.undo(), shop.read(web)) == (0, {})


@pytest.mark.parametrize("header", [{"agents": ("codex",)}, {"is_approved": True}], ids=str)
@pytest.mark.parametrize(("created", "value"), [(False, "b2xk"), (True, None)])
def test_approved_or_anothers_deletion_is_restored_without_a_record(shop, header, created, value):
    key = create(shop, "key", by=KIRO)
    shop.record("DELETE", shop.read(key), {}, **header)
    shop.delete(key, by="")
    assert (shop.undo(namespace="shop", created=created), read_value(shop)) == (0, value)


@pytest.mark.parametrize("replace", [False, True])
def test_earlier_copy_of_one_name_is_named(shop, replace):
    first = delete(shop, create(shop, "key"))
    delete(shop, create(shop, "key", value="bmV3"))
    for _ in range(2):
        assert (shop.undo(**PRUNE, replace=replace), read_value(shop)) == (1, "bmV3")
        assert find_commands(shop) == [(first, {"replace": True})]
    assert (shop.undo(first, replace=True), read_value(shop)) == (0, "b2xk")


def test_equal_copies_of_one_name_are_restored_together(shop):
    for _ in range(2):
        delete(shop, create(shop, "key"))
    assert (shop.undo(**PRUNE), read_value(shop)) == (0, "b2xk")


def test_changed_replacement_is_named_while_the_original_returns(shop):
    shop.delete(create(shop, "key"))
    replacement = create(shop, "key", by=KIRO, value="")
    shop.update(replacement, by="", data={"a": "bmV3"})
    shop.delete(replacement)
    assert (shop.undo(), read_value(shop)) == (1, "b2xk")
    [(name, options)] = find_commands(shop)
    assert (shop.undo(name, **options), read_value(shop)) == (0, "bmV3")


def test_scratch_object_that_is_undone_does_not_hide_an_earlier_copy(shop):
    shop.delete(create(shop, "key"))
    since = shop.now()
    shop.delete(create(shop, "key", by=KIRO, value=""))
    assert (shop.undo(since=since), read_value(shop)) == (0, None)
    assert (shop.undo(), read_value(shop)) == (0, "b2xk")
