"""Every way of selecting reports an eviction, also if no entry is left. So does `doctor`."""

import json

import pytest

from countersign.cli.commands.doctor.setup import ClusterObjects, FindingState
from countersign.features.undo.cli.doctor import check_undo
from countersign.kube.errors import CountersignError
from countersign.kube.times import format_time, render_time_microseconds
from tests.cli.commands._team import build_environment
from tests.features.undo.cli._deletions import (
    PRUNE,
    create,
    delete,
    delete_namespace,
    record_always,
)
from tests.features.undo.cli._history import STORE, HistoryCluster, build
from tests.features.undo.cli._released import Cluster
from tests.features.undo.history._recorded import COLLECTOR
from tests.support.objects import HOUR, KIRO, NOW


@pytest.fixture
def cluster(monkeypatch):
    return HistoryCluster(monkeypatch)


def evict(cluster, pool, key, at=NOW + HOUR):
    reach = json.dumps({pool: {key: render_time_microseconds(at)}})
    cluster.put(build("ConfigMap", "reach", STORE, data={"reach": reach}))


@pytest.mark.parametrize(
    ("pool", "key", "choice", "status"),
    [
        ("always", "shop/argo", PRUNE, 1),
        ("routine", "shop/argo", PRUNE, 1),
        ("always", "bank/argo", PRUNE, 0),
        ("always", "shop/flux", PRUNE, 0),
        ("always", "bank/argo", {"by": "argo", "since": NOW}, 1),
        ("always", "/argo", {"by": "argo", "since": NOW}, 1),
        ("always", "bank/flux", {"by": "argo", "since": NOW}, 0),
        ("always", "bank/argo", {"by": "argo", "since": NOW + 2 * HOUR}, 0),
        ("always", "shop/argo", {**PRUNE, "since": NOW + 2 * HOUR}, 0),
        ("always", "shop/argo", {"namespace": "shop"}, 0),
        ("namespaces", "shop/kiro", {"namespace": "shop"}, 1),
        ("namespaces", "shop/kiro", {"namespace": "shop", "by": "Kiro"}, 1),
        ("namespaces", "shop/kiro", {"namespace": "shop", "by": "codex"}, 0),
        ("namespaces", "bank/kiro", {"namespace": "shop"}, 0),
        ("deletions", "kiro", {"by": "kiro"}, 1),
        ("updates", "kiro", {"by": "", "since": NOW}, 1),
        ("updates", "kiro", {"by": "codex"}, 0),
    ],
)
def test_filter_of_which_no_entry_is_left(cluster, pool, key, choice, status):
    record_always(cluster)
    evict(cluster, pool, key)
    assert (cluster.undo(**choice), "evicted" in cluster.shown) == (status, bool(status))


def test_agent_that_is_selected_by_its_username(cluster):
    cluster.add_deleted_configmap()
    evict(cluster, "namespaces", "shop/kiro")
    assert cluster.undo(by=KIRO, namespace="shop") == 1


@pytest.mark.parametrize(("name", "is_named"), [("shop", True), ("shop/key", True), ("b", False)])
@pytest.mark.parametrize("section", ["always", "routine"])
def test_name_of_which_no_entry_is_left(cluster, section, name, is_named):
    evict(cluster, section, "shop/argo")
    with pytest.raises(CountersignError) as raised:
        cluster.undo(name)
    assert ("evicted copies of what argo" in str(raised.value)) == is_named


@pytest.mark.parametrize(("name", "status"), [("shop/owner", 1), ("shop/key", 0)])
def test_part_of_a_cascade_is_incomplete_only_if_something_went_with_it(cluster, name, status):
    root = create(cluster, "root")
    owner = create(cluster, "owner", owner=root)
    key = create(cluster, "key", owner=owner)
    delete(cluster, root)
    delete(cluster, owner, COLLECTOR)
    delete(cluster, key, COLLECTOR)
    evict(cluster, "always", "shop/argo")
    cluster.undo(name)
    assert ("evicted" in cluster.shown) == bool(status)


@pytest.mark.parametrize(("section", "status"), [("routine", 0), ("always", 1)])
def test_later_routine_deletions_of_the_same_user_leave_an_object_whole(cluster, section, status):
    delete(cluster, create(cluster, "key"))
    evict(cluster, section, "shop/argo")
    assert (cluster.undo("shop/key"), "evicted" in cluster.shown) == (status, bool(status))


@pytest.mark.parametrize("key", ["shop/argo", "/argo"])
def test_short_lived_object_that_was_deleted_beside_a_namespace_may_be_evicted(cluster, key):
    delete_namespace(cluster)
    evict(cluster, "routine", key)
    assert (cluster.undo("shop"), "evicted" in cluster.shown) == (1, True)


@pytest.mark.parametrize(
    ("key", "hours", "user"),
    [("/argo", 1, "argo"), ("/", 1, "an unknown user"), ("/flux", 1, ""), ("/argo", -1, "")],
)
def test_cluster_scoped_copies_of_the_same_accident_may_be_evicted(cluster, key, hours, user):
    delete_namespace(cluster)
    evict(cluster, "always", key, NOW + hours * HOUR)
    status = cluster.undo("shop")
    assert (status, f"evicted copies of what {user}" in cluster.shown) == (bool(user), bool(user))


def test_cluster_scoped_name_of_which_no_entry_is_left(cluster):
    evict(cluster, "always", "/")
    with pytest.raises(CountersignError, match="evicted copies of what an unknown user deleted"):
        cluster.undo("validatingwebhookconfiguration/policy")


def test_another_users_eviction_leaves_a_namespace_whole(cluster):
    delete_namespace(cluster)
    evict(cluster, "always", "shop/operator")
    assert cluster.undo("shop") == 0


@pytest.mark.parametrize(("name", "status"), [("shop", 1), ("shop/data-0", 0)])
def test_namespace_of_which_only_a_disk_is_left(monkeypatch, name, status):
    cluster = Cluster(monkeypatch)
    cluster.put(build("ClusterRoleBinding", STORE, "", subjects=[{"namespace": "countersign"}]))
    volume = cluster.add_released_disk()
    evict(cluster, "always", "shop/argo")
    assert (cluster.undo(name, yes=True), "evicted" in cluster.shown) == (status, bool(status))
    assert cluster.get_bound_pvcs() == {"data-0": volume}


@pytest.mark.parametrize(
    ("spec", "pool", "hours", "is_reported"),
    [
        ({"recordDeletions": "Always"}, "always", 100, True),
        ({"recordDeletions": "Always"}, "always", 200, False),
        ({"recordDeletions": "Always", "keepDeleted": "30d"}, "always", 200, True),
        ({"recordDeletions": "Always", "keepDeleted": "1d"}, "always", 100, False),
        ({"recordDeletions": "Always"}, "namespaces", 100, False),
        ({}, "always", 100, False),
    ],
)
def test_doctor_says_how_far_back_recorded_deletions_reach(cluster, spec, pool, hours, is_reported):
    evict(cluster, pool, "shop/argo", NOW - hours * HOUR)
    environments = [build_environment("default", **spec)]
    objects = ClusterObjects("countersign", environments, [], [], [], cluster, NOW)
    reach = f"complete only after {format_time(NOW - hours * HOUR)} in namespace shop"
    assert [reach in each.message for each in check_undo(objects)] == (
        [True] if is_reported else []
    )


@pytest.mark.parametrize(
    ("pool", "key", "part"),
    [
        ("always", "/argo", "for cluster-scoped objects"),
        ("routine", "shop/argo", "in namespace shop"),
        ("always", "/", "for cluster-scoped objects"),
        ("deletions", "kiro", "for kiro"),
        ("deletions", "", "for the built-in controllers"),
        ("signed", "", "for approved deletions"),
        ("updates", "kiro", ""),
        ("connections", "kiro", ""),
    ],
)
def test_doctor_warns_of_every_evicted_deletion_until_it_would_have_expired(
    cluster, pool, key, part
):
    evict(cluster, pool, key, NOW)
    environments = [build_environment("default", recordDeletions="Always")]

    def check(now):
        objects = ClusterObjects("countersign", environments, [], [], [], cluster, now)
        return [
            (found.state, found.message.partition(" after ")[2]) for found in check_undo(objects)
        ]

    warning = (FindingState.CHECK, f"{format_time(NOW)} {part}.")
    assert check(NOW + HOUR) == ([warning] if part else [])
    assert check(NOW + 7 * 24 * HOUR) == []
