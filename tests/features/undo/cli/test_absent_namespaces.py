"""An absent namespace returns only as a step of the plan, and with its labels if it has a copy."""

import json
import re

import pytest

from countersign.cli.cluster.kubectl import KubectlError
from countersign.kube.document import get_string_map, get_uid
from countersign.kube.errors import CountersignError
from tests.features.undo.cli._deletions import (
    SHOP,
    delete_namespace,
    list_names,
    list_rows,
    record_always,
)
from tests.features.undo.cli._history import FORBIDDEN, STORE, TIMEOUT, build, build_binding
from tests.features.undo.history._recorded import COLLECTOR

ENFORCE = "pod-security.kubernetes.io/enforce"
LABELS = {ENFORCE: "restricted", "tier": "production"}
ROW = r"(?m)^restore +Namespace shop +it is absent"
SKIPPED = "ConfigMap shop/settings, because its namespace could not be created"
WARNING = "Warning for Namespace shop: the history has no copy of it"


def label(shop, labels, by=""):
    shop.update(SHOP, by, metadata={"labels": labels})


def read_labels(shop):
    return get_string_map(shop.read(SHOP), "metadata", "labels")


@pytest.fixture
def lost(shop):
    """The agent has deleted `settings` in a namespace that has labels, and also contains `other`."""
    record_always(shop)
    label(shop, LABELS)
    shop.create(build("ConfigMap", "other", data={"a": "1"}))
    return shop.add_deleted_configmap()


def test_namespace_is_shown_and_returns_with_its_labels_but_not_its_other_contents(shop, lost):
    delete_namespace(shop)
    assert shop.undo(dry_run=True) == 0
    assert re.search(ROW, shop.shown)
    assert (shop.calls, "2 to restore" in shop.shown) == ([], True)
    assert shop.undo() == 0
    assert re.search(ROW, shop.shown)
    assert (read_labels(shop), list_names(shop)) == (LABELS, ["settings"])
    shop.calls.clear()
    assert (shop.undo(), shop.calls) == (0, [])


def test_list_and_name_still_offer_the_rest(shop, lost):
    delete_namespace(shop)
    shop.undo()
    assert list_rows(shop) == ["shop"]
    assert (shop.undo("shop"), list_names(shop)) == (0, ["other", "settings"])
    assert "created a new namespace" not in shop.shown
    assert list_rows(shop) == []


def test_list_and_name_still_offer_the_rest_of_an_approved_deletion(shop, lost):
    shop.approve_deletion(shop.read(SHOP))
    shop.record("DELETE", shop.read(SHOP), {}, "erin")
    shop.delete(build("ConfigMap", "other"), COLLECTOR)
    shop.delete(SHOP, by="")
    assert (shop.undo(), read_labels(shop), list_names(shop)) == (0, LABELS, ["settings"])
    assert list_rows(shop) == ["shop"]
    assert (shop.undo("shop"), list_names(shop)) == (0, ["other", "settings"])


def test_copy_is_chosen_by_the_uid_that_the_entries_name(shop):
    for team in ("earlier", "ours", "later"):
        label(shop, {"team": team})
        if team == "ours":
            shop.add_deleted_configmap()
        delete_namespace(shop)
        shop.add_namespace("shop")
    shop.delete(SHOP, by="")
    assert (shop.undo(), read_labels(shop)) == (0, {"team": "ours"})


def test_entry_without_the_uid_gets_the_namespace_that_was_deleted_next(shop):
    for team in ("earlier", "ours", "later"):
        label(shop, {"team": team})
        if team == "ours":
            settings = shop.create(build("ConfigMap", "settings"))
            shop.record("DELETE", settings, {}, namespace_uid="")
            shop.delete(settings, by="")
        delete_namespace(shop)
        shop.add_namespace("shop")
    shop.delete(SHOP, by="")
    assert (shop.undo(), read_labels(shop)) == (0, {"team": "ours"})


def test_label_that_the_agent_removed_returns_too(shop, lost):
    shop.update(SHOP, metadata={"labels": {ENFORCE: "restricted"}})
    delete_namespace(shop)
    assert (shop.undo(), read_labels(shop)) == (0, LABELS)


def test_namespace_that_the_agent_created_returns_for_a_persons_object(shop):
    shop.delete(SHOP, by="")
    shop.create(build("Namespace", "shop", "", metadata={"labels": LABELS}), by=shop.agent)
    shop.add_deleted_configmap()
    delete_namespace(shop)
    assert (shop.undo(), read_labels(shop), list_names(shop)) == (0, LABELS, ["settings"])


@pytest.mark.parametrize("has_namesake", [False, True])
def test_namespace_without_a_copy_is_created_bare_with_a_warning(shop, lost, has_namesake):
    shop.delete(SHOP, by="")
    if has_namesake:
        shop.create(build("Namespace", "shop", "", metadata={"labels": {"team": "other"}}))
        delete_namespace(shop)
    assert (shop.undo(dry_run=True), WARNING in shop.shown) == (0, True)
    assert (shop.undo(), shop.shown.count(WARNING)) == (0, 1)
    assert re.search(ROW, shop.shown)
    assert (read_labels(shop), bool(shop.read(lost))) == ({}, True)


@pytest.mark.parametrize("has_copy", [False, True])
def test_same_command_continues_after_ctrl_c(shop, lost, has_copy):
    if has_copy:
        delete_namespace(shop)
    else:
        shop.delete(SHOP, by="")

    def interrupt(_verb, document):
        if document["kind"] == "ConfigMap":
            raise KeyboardInterrupt

    shop.admit = interrupt
    with pytest.raises(KeyboardInterrupt):
        shop.undo()
    shop.admit = lambda _verb, _document: None
    assert (shop.undo(), bool(shop.read(lost))) == (0, True)
    assert "countersign-undo" not in str(shop.read(SHOP))


@pytest.mark.parametrize("has_copy", [False, True])
def test_reversal_knows_the_namespace_and_keeps_it(shop, lost, has_copy):
    if has_copy:
        delete_namespace(shop)
    else:
        shop.delete(SHOP, by="")
    shop.undo()
    [run] = re.findall(r"undo (undo-\w+) --created", shop.shown)
    assert shop.undo(run, created=True) == 1
    assert "Namespace shop, because it is new, but may contain other people's data" in shop.shown
    assert (bool(shop.read(SHOP)), shop.read(lost)) == (True, {})


@pytest.mark.parametrize("dry_run", [False, True])
@pytest.mark.parametrize(
    ("without", "reason"),
    [(["namespace/shop"], "it is absent, and --except skips it"), ([], "you may not create")],
)
def test_only_its_contents_are_skipped_with_a_namespace(shop, lost, without, reason, dry_run):
    delete_namespace(shop)
    shop.add_namespace("bank")
    elsewhere = shop.add_deleted_configmap(namespace="bank")
    shop.may = lambda permission: permission.resource not in ("*", "namespaces")
    assert shop.undo(without=without, dry_run=dry_run) == 1
    assert f"Cannot undo Namespace shop, because {reason}" in shop.shown
    assert SKIPPED in shop.shown
    assert (shop.read(SHOP), bool(shop.read(elsewhere))) == ({}, not dry_run)


def hide_namespace(shop, error):
    """Reading the Namespace fails, but not reading the objects in it."""
    send = shop.send_raw_request

    def send_or_fail(verb, path, document=None):
        if path == "/api/v1/namespaces/shop":
            raise KubectlError(error, error)
        return send(verb, path, document)

    shop.send_raw_request = send_or_fail


@pytest.mark.parametrize(
    ("error", "reason"), [(FORBIDDEN, "you may not read it"), (TIMEOUT, "it cannot be read")]
)
def test_unreadable_namespace_is_not_taken_for_absent(shop, lost, error, reason):
    delete_namespace(shop)
    hide_namespace(shop, error)
    assert (shop.undo(), shop.calls) == (1, [])
    assert f"Cannot undo Namespace shop, because {reason}" in shop.shown
    assert SKIPPED in shop.shown


def test_revert_needs_no_permission_to_read_the_namespace(shop):
    settings = shop.create(build("ConfigMap", "settings", data={"a": "1"}))
    shop.update(settings, data={"a": "2"})
    hide_namespace(shop, FORBIDDEN)
    assert (shop.undo(), shop.read(settings)["data"]) == (0, {"a": "1"})


def test_namespace_is_not_created_bare_if_the_history_cannot_be_read(shop):
    target = {"resource": "persistentvolumeclaims", "namespace": "gone", "name": "data-0"}
    shop.add_retained_deletion("gone", claims=1, target=target | {"uid": "old"})
    shop.errors["get", f"/namespaces/{STORE}/"] = FORBIDDEN
    with pytest.raises(CountersignError, match="nothing in it was restored"):
        shop.undo("gone/data-0")
    assert "Cannot undo Namespace gone, because you may not read the history" in shop.shown
    assert shop.calls == []


def test_record_of_a_retained_disk_serves_as_the_copy(shop, lost):
    target = {"resource": "persistentvolumeclaims", "namespace": "shop", "name": "data-0"}
    name = shop.add_retained_deletion("shop", claims=1, target=target | {"uid": "old"})
    stored = shop.get_objects_by_name("configmaps")[name]["data"]
    saved = {"namespace": {"uid": get_uid(shop.read(SHOP)), "labels": LABELS}}
    stored["record"] = json.dumps(json.loads(stored["record"]) | saved)
    shop.delete(SHOP, by="")
    assert (shop.undo(), read_labels(shop), bool(shop.read(lost))) == (0, LABELS, True)


def test_selected_namespace_that_is_excepted_is_not_created_bare(shop, lost):
    delete_namespace(shop)
    assert (shop.undo("shop", without=["namespace/shop"]), shop.calls) == (1, [])


def test_excepting_a_namespace_that_exists_is_still_an_error(shop, lost):
    with pytest.raises(CountersignError, match="matches none of the selected objects"):
        shop.undo(without=["namespace/shop"])


def test_contents_are_skipped_if_the_namespace_is_declined(shop, lost):
    label(shop, {ENFORCE: "privileged"})
    delete_namespace(shop)
    assert (shop.undo(answers=["y", "n"]), shop.calls) == (1, [])
    assert "Namespace shop, because it is privileged" in shop.shown


@pytest.mark.parametrize("obstacle", ["excepted", "forbidden", "declined"])
def test_namespace_stays_deleted_if_all_its_contents_are_skipped(shop, obstacle):
    shop.delete(shop.create(build_binding()))
    delete_namespace(shop)
    if obstacle == "forbidden":
        shop.may = lambda permission: permission.resource not in ("*", "rolebindings")
    shop.undo(without=["shop/readers"] if obstacle == "excepted" else [])
    assert "Namespace shop, because" not in shop.shown
    assert (shop.calls, shop.read(SHOP)) == ([], {})
