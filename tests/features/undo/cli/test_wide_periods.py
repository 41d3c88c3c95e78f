"""A period that has both a change and its opposite, such as an object's creation and deletion."""

import pytest

from tests.features.undo.cli._deletions import create, delete
from tests.features.undo.cli._history import FORBIDDEN, TIMEOUT, build
from tests.support.objects import KIRO

KEY = build("Secret", "key")


def read_value(shop):
    return shop.read(KEY).get("data", {}).get("a")


# --- what stays open for a later run ---


@pytest.mark.parametrize("created", [False, True])
def test_later_period_restores_what_a_wider_one_left_deleted(shop, created):
    key = create(shop, "key", by=KIRO)
    later = shop.now()
    shop.delete(key)
    assert (shop.undo(created=created), read_value(shop)) == (0, None)
    assert (shop.undo(since=later), read_value(shop)) == (0, "b2xk")
    assert (shop.undo(since=later), shop.undo(), read_value(shop)) == (0, 0, "b2xk")


def test_approved_deletion_that_was_left_with_the_flag_created_returns_without_it(shop):
    key = create(shop, "key", by=KIRO)
    shop.record("DELETE", shop.read(key), {}, is_approved=True)
    shop.delete(key, by="")
    assert (shop.undo(created=True), read_value(shop)) == (0, None)
    assert (shop.undo(), read_value(shop)) == (0, "b2xk")


def test_deleted_replacement_stays_open_although_the_original_has_returned(shop):
    shop.delete(create(shop, "key"))
    deletion = shop.delete(create(shop, "key", by=KIRO, value="bmV3"))
    assert (shop.undo(), shop.undo(), read_value(shop)) == (0, 0, "b2xk")
    assert (shop.undo(deletion, replace=True), read_value(shop)) == (0, "bmV3")


def test_update_of_a_new_object_stays_open_while_the_object_is_absent(shop):
    key = create(shop, "key", by=KIRO)
    update = shop.update(key, data={"a": "bmV3"})
    deletion = delete(shop, key, "erin")
    assert (shop.undo(), shop.undo(deletion), read_value(shop)) == (0, 0, "bmV3")
    assert (shop.undo(update), read_value(shop)) == (0, "b2xk")


def test_later_period_reverts_an_update_that_cancelled_an_earlier_one(shop):
    key = create(shop, "key")
    shop.update(key, data={"a": "bmV3"})
    later = shop.now()
    shop.update(key, data=key["data"])
    assert (shop.undo(), read_value(shop)) == (0, "b2xk")
    assert (shop.undo(since=later), read_value(shop)) == (0, "bmV3")


# --- the workloads that need what stays deleted ---


def build_workload(kind="Deployment", secret="key", **reference):
    container = {"name": "web", "envFrom": [{"secretRef": {"name": secret, **reference}}]}
    spec = {"template": {"spec": {"containers": [container]}}}
    if kind == "CronJob":
        return build(kind, "web", spec={"jobTemplate": {"spec": spec}}) | {"apiVersion": "batch/v1"}
    return build(kind, "web", spec=spec)


@pytest.mark.parametrize("dry_run", [False, True])
@pytest.mark.parametrize("creator", [KIRO, ""], ids=["the agent's", "a person's"])
@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet", "CronJob"])
def test_object_that_a_surviving_workload_needs_is_named(shop, kind, creator, dry_run):
    shop.create(build_workload(kind), creator)
    deletion = shop.delete(create(shop, "key", by=KIRO))
    for _ in range(2):
        assert shop.undo(dry_run=dry_run) == 1
        assert f"Missing: Secret shop/key, which the pods of {kind} shop/web use." in shop.shown
        assert f" undo {deletion}\n" in shop.shown
    assert (shop.undo(deletion), shop.undo(), read_value(shop)) == (0, 0, "b2xk")


def test_workload_needs_the_object_although_another_of_its_fields_is_reverted(shop):
    web = shop.create(build_workload())
    shop.update(web, spec=web["spec"] | {"replicas": 5})
    shop.delete(create(shop, "key", by=KIRO))
    assert (shop.undo(), shop.read(web)["spec"]) == (1, web["spec"])
    assert "Missing: Secret shop/key" in shop.shown


@pytest.mark.parametrize("why", ["optional", "other", "reverted", "deleted", "excepted"])
def test_object_that_no_workload_needs_afterwards_is_no_failure(shop, why):
    shop.delete(create(shop, "key", by=KIRO))
    secret = "other" if why in ("other", "reverted") else "key"
    creator = KIRO if why == "deleted" else ""
    web = shop.create(build_workload(secret=secret, optional=why == "optional"), creator)
    if why == "reverted":
        create(shop, "other")
        shop.update(web, spec=build_workload()["spec"])
    without = ["secret/key"] if why == "excepted" else []
    assert shop.undo(created=why == "deleted", without=without) == 0
    assert "Missing" not in shop.shown


@pytest.mark.parametrize(("error", "status"), [(FORBIDDEN, 0), (TIMEOUT, 1)])
def test_workloads_that_cannot_be_listed_are_not_taken_for_absent(shop, error, status):
    shop.delete(create(shop, "key", by=KIRO))
    shop.errors["get", "/deployments"] = error
    assert shop.undo() == status
    assert "cannot tell whether a workload needs Secret shop/key" in shop.shown
