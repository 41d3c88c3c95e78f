"""`undo NAMESPACE` and `discard NAMESPACE` do what is meant, or name the command that does."""

import pytest

from countersign.kube.errors import CountersignError
from tests.features.undo.cli._history import build
from tests.support.objects import KIRO

WEB = build("Deployment", "web")


def uninstall(shop):
    """Deletes a ConfigMap without approval, and a Deployment with it."""
    lost = shop.add_deleted_configmap()
    record = shop.approve_deletion(shop.create(WEB))
    shop.delete(WEB)
    return lost, record


def list_recorded_namespaces(shop):
    return [each.get("kube-countersign.dev/namespace", "a copy") for each in shop.list_entries()]


def test_undo_of_a_namespace_that_exists_names_the_commands(shop):
    lost, record = uninstall(shop)
    with pytest.raises(CountersignError) as caught:
        shop.undo("shop")
    for words in ("ConfigMap shop/settings", "undo -n shop\n", "undo NAME` with: shop/web"):
        assert words in str(caught.value)
    assert (shop.undo(namespace="shop"), bool(shop.read(lost)), bool(shop.read(WEB))) == (
        0,
        True,
        True,
    )
    assert "bob approved its deletion" in shop.shown
    assert (
        "kube-countersign.dev/undo"
        in shop.get_objects_by_name("configmaps")[record]["metadata"]["annotations"]
    )


def test_undo_of_a_name_without_changes_gives_no_advice_on_other_namespaces(shop):
    uninstall(shop)
    with pytest.raises(CountersignError, match="No recorded change or retained deletion matches"):
        shop.undo("other")


def test_undo_of_a_namespace_that_the_agent_created_names_the_command_for_its_contents(shop):
    shop.add_namespace("preview", KIRO)
    shop.add_deleted_configmap(namespace="preview")
    assert (shop.undo("preview"), shop.calls) == (0, [])
    assert "undo -n preview" in shop.shown


def test_undo_of_one_deletion_names_what_is_still_missing(shop):
    uninstall(shop)
    assert (shop.undo("shop/web"), shop.calls) == (0, [("create", "web")])
    assert "which are not undone: ConfigMap shop/settings." in shop.shown
    assert "Objects:" not in shop.shown
    shop.undo("shop/settings")
    assert (shop.undo("shop/web"), "more deletions" in shop.shown) == (0, False)


def test_discard_deletes_all_entries_of_a_namespace_after_its_name_is_typed(shop):
    shop.add_namespace("other")
    shop.add_deleted_configmap(namespace="other")
    shop.add_deleted_configmap()
    shop.delete(shop.create(build("Secret", "db")))
    with pytest.raises(CountersignError, match="Nothing was changed"):
        shop.discard("shop", answers=["y"])
    assert len(shop.list_entries()) == 4
    assert (shop.discard("shop", answers=["shop"]), list_recorded_namespaces(shop)) == (
        0,
        ["other"],
    )
    assert "history entries: 2" in shop.shown


def test_discard_of_a_deleted_namespace_includes_its_earlier_entries(shop):
    shop.add_deleted_configmap()
    namespace = shop.read(build("Namespace", "shop", ""))
    record = shop.approve_deletion(namespace)
    shop.delete(namespace)
    assert (shop.discard("shop"), shop.list_entries()) == (0, [])
    assert "History entries       2," in shop.shown
    assert record not in shop.get_objects_by_name("configmaps")


def test_discard_all_names_the_recorded_objects_of_a_deletion_without_volumes(shop):
    namespace = shop.read(build("Namespace", "shop", ""))
    shop.approve_deletion(namespace)
    shop.delete(namespace)
    with pytest.raises(CountersignError, match="Nothing was changed"):
        shop.discard("", answers=["0"])
    shown = " ".join(shop.shown.split())
    assert "the recorded objects of namespace shop, including any Secrets" in shown
    assert "volumes" not in shown


def test_discard_keeps_other_deletions_restorable_and_names_their_command(shop):
    _, record = uninstall(shop)
    for status in (0, 1):
        assert (shop.discard("shop"), len(shop.list_entries())) == (status, 1)
        assert f"discard {record}" in shop.shown
    assert (shop.undo("shop/web"), bool(shop.read(WEB))) == (0, True)


def test_discard_ignores_an_approval_that_was_not_used(shop):
    shop.add_deleted_configmap()
    shop.approve_deletion(shop.create(WEB))
    assert (shop.discard("shop"), shop.list_entries(), "Still retained" in shop.shown) == (
        0,
        [],
        False,
    )


def test_discard_prefers_a_cluster_scoped_object_to_a_namespace_of_the_same_name(shop):
    shop.add_deleted_configmap()
    shop.update(shop.create(build("Node", "shop", "")), spec={"unschedulable": True})
    assert (shop.discard("shop"), list_recorded_namespaces(shop)) == (0, ["shop"])


def test_discard_of_one_object_keeps_the_rest_of_its_namespace(shop):
    shop.add_deleted_configmap("one")
    shop.add_deleted_configmap("two")
    assert (shop.discard("shop/one"), len(shop.list_entries())) == (0, 1)
    with pytest.raises(CountersignError, match="No recorded change"):
        shop.discard("other")
