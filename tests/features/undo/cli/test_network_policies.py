"""A namespace that `undo` recreates gets its network policies back before any workload."""

import pytest

from tests.features.undo.cli._deletions import SHOP, delete_namespace, record_always
from tests.features.undo.cli._history import FORBIDDEN, TIMEOUT, build
from tests.support.objects import HOUR

POLICY = build("NetworkPolicy", "only-us", spec={"podSelector": {}})
REDIS = build("Deployment", "redis", spec={"replicas": 0})


@pytest.fixture(autouse=True)
def database(shop):
    record_always(shop)
    shop.create(POLICY)
    shop.create(REDIS)


def list_existing(shop):
    return [each["kind"] for each in (SHOP, POLICY, REDIS) if shop.read(each)]


def test_policy_is_shown_and_returns_before_the_workload(shop):
    delete_namespace(shop)
    written = []
    shop.admit = lambda _verb, document: written.append(document["kind"])
    assert shop.undo("shop/redis") == 0
    assert "it restricted the traffic" in shop.shown
    assert list(dict.fromkeys(written)) == ["Namespace", "NetworkPolicy", "Deployment"]
    assert shop.undo("shop/redis") == 0


@pytest.mark.parametrize("verb", ["create", "get"])
@pytest.mark.parametrize("error", [FORBIDDEN, TIMEOUT], ids=["forbidden", "timeout"])
def test_workload_waits_for_its_policy_also_in_the_next_run(shop, verb, error):
    delete_namespace(shop)
    shop.errors[verb, "networkpolicies"] = error
    for _ in range(2):
        assert (shop.undo("shop/redis"), bool(shop.read(REDIS))) == (1, False)
    shop.errors.clear()
    assert shop.undo("shop/redis") == 0
    assert list_existing(shop) == ["Namespace", "NetworkPolicy", "Deployment"]


def test_policy_without_a_copy_holds_the_workload_back_unless_it_is_excepted(shop):
    shop.record("DELETE", shop.read(POLICY), {}, "alice", body={"object": {}}, lost="too large")
    shop.delete(POLICY, by="")
    delete_namespace(shop)
    assert (shop.undo("shop/redis"), bool(shop.read(REDIS))) == (1, False)
    shop.undo("shop/redis", without=["shop/only-us"])
    assert list_existing(shop) == ["Namespace", "Deployment"]


@pytest.mark.parametrize(("pause", "returns"), [(HOUR / 60, True), (HOUR, False)])
def test_policy_that_was_deleted_first_returns_only_as_part_of_a_prune(shop, pause, returns):
    shop.delete(POLICY, "alice")
    shop.time += pause
    delete_namespace(shop)
    assert (shop.undo("shop/redis"), bool(shop.read(POLICY))) == (0, returns)


def test_policy_returns_with_a_workload_that_was_deleted_long_before(shop):
    shop.delete(REDIS)
    shop.time += HOUR
    delete_namespace(shop)
    assert shop.undo() == 0
    assert list_existing(shop) == ["Namespace", "NetworkPolicy", "Deployment"]


def test_namespace_that_was_never_deleted_gets_no_policy(shop):
    shop.delete(POLICY, "alice")
    shop.delete(REDIS)
    assert (shop.undo(), list_existing(shop)) == (0, ["Namespace", "Deployment"])
