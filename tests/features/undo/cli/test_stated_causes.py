"""`undo` and `changes` say what they have seen, and do not guess who or what caused it."""

import json
from itertools import permutations

import pytest

from tests.features.undo.cli._history import FORBIDDEN, NOT_SERVED, STORE, build
from tests.support.objects import KIRO

RESOURCES = [
    {"limits": {"memory": "128Mi"}},
    {"limits": {"memory": "512Mi", "cpu": "1"}},
    {},
    {"limits": {"memory": "1Gi"}, "claims": [{"name": "gpu", "request": "a"}]},
    {"claims": [{"name": "gpu", "request": "b"}, {"name": "disk"}]},
]


def build_spec(resources):
    return {"containers": [{"name": "web", "resources": resources}]}


@pytest.mark.parametrize(
    "versions",
    list(permutations(RESOURCES, 3)),
    ids=lambda each: "".join(str(RESOURCES.index(one)) for one in each),
)
def test_changes_of_a_field_and_of_its_parent_are_reverted_without_a_conflict(shop, versions):
    first, *later = map(build_spec, versions)
    ledger = shop.create(build("Ledger", "web", spec=first))
    for each in later:
        shop.update(ledger, spec=each)
    assert (shop.undo(), shop.read(ledger)["spec"]) == (0, first), shop.shown


def test_field_inside_a_removed_parent_is_still_reported(shop):
    ledger = shop.create(build("Ledger", "web", spec=build_spec(RESOURCES[0])))
    shop.update(ledger, spec=build_spec(RESOURCES[1]))
    shop.update(ledger, by="", spec={"containers": []})
    assert shop.undo() == 1
    assert "not reverted: spec.containers[web].resources.limits.memory." in shop.shown


def test_later_change_by_the_same_agent_is_not_blamed_on_somebody_else(shop):
    settings = shop.create(build("ConfigMap", "settings", data={"a": "1"}))
    first = shop.update(settings, data={"a": "2"})
    shop.update(settings, data={"a": "3"})
    assert shop.undo(first) == 1
    assert "not reverted: data.a." in shop.shown
    assert "somebody" not in shop.shown + shop.changes(first)


def change_ledger(shop):
    shop.add_deleted_configmap()
    shop.update(shop.create(build("Ledger", "main", spec={"a": 1})), spec={"a": 2})


def read_states(shop, capsys):
    shop.changes(output_format="json")
    return [
        (each["undoState"], each["undo"]) for each in json.loads(capsys.readouterr().out)["changes"]
    ]


@pytest.mark.parametrize(
    ("answer", "said", "state"),
    [
        (FORBIDDEN, "you may not read it", "Unreadable"),
        (
            "Error from server: conversion webhook failed",
            "it cannot be read: Error from server: conversion",
            "Unknown",
        ),
        (
            NOT_SERVED,
            "the history has it in the version v1, but the API server serves v2",
            "Unknown",
        ),
        ("Error from server (NotFound): 404 page not found", "the API server serves v2", "Unknown"),
    ],
)
def test_object_that_cannot_be_read_is_not_called_deleted(shop, capsys, answer, said, state):
    change_ledger(shop)
    shop.errors["get", "/v1/namespaces/shop/ledgers"] = answer
    shop.discovery["/apis/example.com"] = {"versions": [{"version": "v2"}]}
    shop.discovery["/apis/example.com/v2"] = {"resources": [{"name": "ledgers"}]}
    assert read_states(shop, capsys)[1][0] == state
    assert (shop.undo(), shop.calls) == (1, [("create", "settings")])
    assert said in shop.shown


def test_object_of_a_kind_that_is_gone_was_not_found(shop, capsys):
    change_ledger(shop)
    shop.errors["get", "ledgers"] = NOT_SERVED
    shop.discovery["/apis/example.com"] = {"versions": [{"version": "v2"}]}
    shop.discovery["/apis/example.com/v2"] = {"resources": [{"name": "others"}]}
    assert read_states(shop, capsys)[1][0] == "Gone"
    assert shop.undo() == 1
    assert "shop/main, because it was not found" in shop.shown


def test_missing_copy_may_never_have_been_stored(shop, capsys):
    name = shop.delete(shop.create(build("Secret", "db")))
    del shop.objects["secrets", STORE, name]
    assert "discarded, or never stored" in shop.changes()
    assert (shop.undo(), "discarded, or never stored" in shop.shown) == (1, True)
    assert read_states(shop, capsys) == [("NotRecorded", "no: its old contents were discarded")]


@pytest.mark.parametrize(
    ("answer", "said"),
    [
        (FORBIDDEN, "the write to the history was denied"),
        ("Error from server (InternalError): etcd is full", "the write to the history failed"),
    ],
)
def test_copy_that_fails_names_the_step_that_failed(shop, answer, said):
    shop.create(build("Ledger", "new"), KIRO)
    shop.errors["create", f"{STORE}/secrets"] = answer
    assert (shop.undo(created=True), shop.calls) == (1, [])
    assert said in shop.shown
