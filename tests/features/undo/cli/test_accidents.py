"""One accident is one row of `undo`'s list, and one command."""

import re
from datetime import timedelta

import pytest

from countersign.features.undo.cli.undo import undo_command
from countersign.kube.errors import CountersignError
from tests.features.undo.cli._databases import OPERATOR
from tests.features.undo.cli._deletions import (
    PRUNE,
    create,
    delete,
    list_names,
    list_rows,
    record_always,
    run_printed,
)
from tests.features.undo.cli._history import HistoryCluster, build
from tests.support.objects import HOUR, NOW

MINUTE = timedelta(minutes=1)
EVERYTHING = {"namespace": "shop", "since": NOW, "all_deletions": True}


@pytest.fixture
def cluster(monkeypatch):
    return HistoryCluster(monkeypatch)


def list_kinds(cluster):
    return sorted(key[0] for key in cluster.objects if key[1] == "shop")


def delete_database(cluster, password="password"):
    """Its operator sets no owner references."""
    delete(cluster, create(cluster, "db", "Ledger"), "alice")
    for kind, name in (("StatefulSet", "db"), ("Secret", password), ("Service", "db")):
        delete(cluster, create(cluster, name, kind), OPERATOR)


def test_name_means_all_kinds_that_went_together_and_the_rest_is_offered(cluster):
    delete(cluster, create(cluster, "db", "ConfigMap"), OPERATOR)
    cluster.time += HOUR
    delete_database(cluster)
    assert cluster.undo("shop/db", privileged=True) == 0
    assert list_kinds(cluster) == ["ledgers", "services", "statefulsets"]
    assert "alice deleted ledgers.example.com shop/db" in cluster.shown
    assert "which are still absent: Secret shop/password." in cluster.shown
    [command] = re.findall(r"same accident, run: .* undo (.*)", cluster.shown)
    assert run_printed(cluster, command) == 0
    assert list_kinds(cluster) == ["ledgers", "secrets", "services", "statefulsets"]
    assert "same accident" not in cluster.shown


def test_name_with_a_kind_means_only_that_kind(cluster):
    delete_database(cluster)
    assert (cluster.undo("service/db", namespace="shop"), list_kinds(cluster)) == (0, ["services"])


@pytest.mark.parametrize(("password", "row"), [("db", "shop/db"), ("key", "--all-deletions")])
def test_deletion_and_an_operators_reaction_are_one_row(cluster, password, row):
    delete_database(cluster, password)
    [listed] = list_rows(cluster)
    assert row in listed
    assert f"alice, {OPERATOR}" in cluster.shown
    assert run_printed(cluster, listed) == 0
    assert list_kinds(cluster) == ["ledgers", "secrets", "services", "statefulsets"]
    assert list_rows(cluster) == []


def test_no_row_selects_another_persons_later_deletion(cluster):
    delete_database(cluster)
    cluster.time += HOUR
    delete(cluster, create(cluster, "leaked"), "erin")
    for row in list_rows(cluster):
        if row != "shop/leaked":
            assert run_printed(cluster, row) == 0
    assert list_names(cluster) == ["db", "db", "db", "password"]


def delete_with_approval(cluster, kind):
    document = create(cluster, "db", kind)
    record = cluster.approve_deletion(document)
    cluster.delete(document)
    return record


@pytest.mark.parametrize("is_recorded_always", [False, True])
def test_name_of_an_approved_deletion_also_means_its_namesakes(cluster, is_recorded_always):
    delete_with_approval(cluster, "Service")
    if is_recorded_always:
        delete(cluster, create(cluster, "db", "StatefulSet"), OPERATOR)
    else:
        delete_with_approval(cluster, "StatefulSet")
    assert len(list_rows(cluster)) == 1
    assert cluster.undo("shop/db", privileged=True) == 0
    assert list_kinds(cluster) == ["services", "statefulsets"]


def test_rows_of_unrelated_namesakes_each_select_their_own(cluster):
    record = delete_with_approval(cluster, "Service")
    cluster.time += HOUR
    delete(cluster, create(cluster, "db", "ConfigMap"))
    assert list_rows(cluster) == ["shop/db", record]
    assert (cluster.undo(record), list_kinds(cluster)) == (0, ["services"])
    assert (cluster.undo("shop/db"), list_kinds(cluster)) == (0, ["configmaps", "services"])


def test_row_does_not_select_an_agents_later_update_of_a_namesake(cluster):
    delete(cluster, create(cluster, "db"))
    cluster.update(create(cluster, "db", "ConfigMap"), data={"a": "new"})
    [row] = list_rows(cluster)
    assert (cluster.undo(row), list_kinds(cluster)) == (0, ["configmaps", "secrets"])


def test_name_that_matches_nothing_to_undo_fails_but_an_empty_filter_does_not(cluster):
    key = create(cluster, "key")
    delete(cluster, key)
    assert cluster.undo("shop/key") == 0
    cluster.delete(key, by="")  # as with its CRD, which no webhook sees
    with pytest.raises(CountersignError, match="matches 'shop/key'"):
        cluster.undo("shop/key")
    record_always(cluster)
    assert cluster.undo(**EVERYTHING | {"since": cluster.now()}) == 0


def test_all_deletions_are_everybodys_in_that_namespace_since_that_time(cluster):
    cluster.add_namespace("other")
    delete(cluster, create(cluster, "earlier"))
    since = cluster.now()
    delete(cluster, cluster.create(build("Secret", "elsewhere", "other")))
    delete(cluster, create(cluster, "by-erin"), "erin")
    cluster.add_deleted_configmap("by-agent")
    delete_with_approval(cluster, "Service")
    updated = create(cluster, "updated")
    cluster.update(updated, data={"a": "bmV3"})
    for _ in range(2):
        assert cluster.undo(**EVERYTHING | {"since": since}) == 0
        assert list_names(cluster) == ["by-agent", "by-erin", "db", "updated"]
    assert cluster.read(updated)["data"] == {"a": "bmV3"}
    assert not cluster.read(build("Secret", "elsewhere", "other"))


@pytest.mark.parametrize(
    "arguments", ["-n shop", "--since 1h", "-n shop --since 1h --by kiro", "-n shop --since 1h db"]
)
def test_all_deletions_needs_a_namespace_and_a_time_and_nothing_else(arguments, capsys):
    with pytest.raises(SystemExit):
        undo_command(["--all-deletions", *arguments.split()])
    assert "argument --all-deletions: " in capsys.readouterr().err


def test_nothing_is_offered_that_is_back_or_went_at_another_time(cluster):
    delete(cluster, create(cluster, "earlier"), "erin")
    cluster.time += 6 * MINUTE
    delete(cluster, create(cluster, "pruned"))
    delete(cluster, create(cluster, "back"), "erin")
    create(cluster, "back")
    assert cluster.undo(**PRUNE) == 0
    assert "same accident" not in cluster.shown


@pytest.mark.parametrize(
    ("kind", "by", "pause", "value", "is_listed"),
    [
        ("ConfigMap", OPERATOR, 0, "bmV3", False),
        ("Secret", OPERATOR, 0, "b2xk", False),
        ("Secret", OPERATOR, 0, "bmV3", True),
        ("ConfigMap", OPERATOR, 10, "bmV3", True),
        ("ConfigMap", "alice", 0, "bmV3", True),
    ],
)
def test_list_leaves_out_what_a_controller_has_made_again(
    cluster, kind, by, pause, value, is_listed
):
    delete(cluster, create(cluster, "key", kind), by)
    cluster.time += pause * MINUTE
    create(cluster, "key", kind, value=value)
    assert bool(list_rows(cluster)) is is_listed


def test_endpoint_slices_that_kubernetes_replaces_are_neither_listed_nor_restored(cluster):
    controller = "system:serviceaccount:kube-system:endpointslice-controller"
    delete(cluster, create(cluster, "web-x7k2p", "EndpointSlice"), controller)
    delete(cluster, create(cluster, "by-hand", "EndpointSlice"), "alice")
    assert list_rows(cluster) == ["shop/by-hand"]
    assert (cluster.undo(**EVERYTHING), list_names(cluster)) == (0, ["by-hand"])
    assert "same accident" not in cluster.shown
