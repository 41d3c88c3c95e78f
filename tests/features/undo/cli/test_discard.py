"""Tests for `kubectl countersign discard`, which deletes retained data before it expires."""

import pytest

from countersign.cli.cluster.kubectl import KubectlError
from countersign.features.undo.cli.discard import discard_retained_data
from countersign.kube.errors import CountersignError
from tests.features.undo.cli._retained import LATER, FakeRetentionCluster, run_undo


@pytest.fixture
def cluster(monkeypatch):
    return FakeRetentionCluster(monkeypatch)


def test_discard_command_asks_to_type_the_name_and_deletes_only_the_named_retained_data(cluster):
    cluster.add_retained_deletion()
    cluster.add_retained_deletion("shop")
    with pytest.raises(CountersignError, match="Nothing was changed"):
        discard_retained_data(cluster, cluster.build_interactive_terminal("y"), "payments")
    assert len(cluster.get_objects_by_name("persistentvolumes")) == 4
    assert (
        discard_retained_data(cluster, cluster.build_interactive_terminal("payments"), "payments")
        == 0
    )
    assert list(cluster.get_objects_by_name("persistentvolumes")) == ["pv-shop-1-0", "pv-shop-1-1"]
    assert list(cluster.get_objects_by_name("configmaps")) == ["delete-namespace-shop-00000001"]
    assert (
        "Permanently deleted   PVC payments/data-0, 50Gi (volume pv-payments-1-0)\n"
        in cluster.shown
    )


def test_discard_all_deletes_retained_data_but_not_volumes_in_use(cluster):
    cluster.add_retained_deletion()
    cluster.add_retained_deletion("alive", is_made=False)
    assert discard_retained_data(cluster, cluster.build_interactive_terminal("all")) == 0
    assert list(cluster.get_objects_by_name("persistentvolumes")) == [
        "pv-alive-1-0",
        "pv-alive-1-1",
    ]
    assert cluster.get_objects_by_name("configmaps") == {}
    assert (
        "Volumes deleted: 2. Volumes still in use, with their original reclaim policy restored: 2."
        in cluster.shown
    )
    assert discard_retained_data(cluster, cluster.build_interactive_terminal("all")) == 0


def test_discard_names_the_volumes_that_the_operator_has_not_released(cluster):
    cluster.add_retained_deletion()
    cluster.operator_works = False
    with pytest.raises(
        CountersignError, match="Remaining volumes: pv-payments-1-0, pv-payments-1-1"
    ):
        discard_retained_data(cluster, cluster.build_interactive_terminal(), yes=True)
    with pytest.raises(CountersignError, match="which is being deleted now"):
        run_undo(cluster, cluster.build_interactive_terminal(), "payments", LATER)
    cluster.operator_works = True
    assert (
        discard_retained_data(cluster, cluster.build_interactive_terminal("payments"), "payments")
        == 0
    )
    assert cluster.get_objects_by_name("persistentvolumes") == {}


def test_failed_read_during_the_wait_is_not_called_a_timeout(cluster, monkeypatch):
    def fail(*_, **__):
        raise KubectlError("etcd is down", "Error from server (InternalError): etcd is down")

    def break_cluster(_):
        cluster.send_raw_request = fail

    cluster.add_retained_deletion()
    cluster.operator_works = False
    monkeypatch.setattr("time.sleep", break_cluster)
    with pytest.raises(KubectlError, match="etcd is down"):
        discard_retained_data(cluster, cluster.build_interactive_terminal(), yes=True)


def test_discard_names_volumes_that_stay_because_their_original_reclaim_policy_is_retain(cluster):
    own = {
        "name": "archive",
        "claim": "payments/archive",
        "size": "1Ti",
        "uid": "1",
        "policy": "Retain",
    }
    cluster.add_retained_deletion(claims=0, volumes=[own])
    assert (
        discard_retained_data(cluster, cluster.build_interactive_terminal("payments"), "payments")
        == 0
    )
    assert "Not deleted (own Retain policy)   PVC payments/archive, 1Ti\n" in cluster.shown


def test_discard_does_not_promise_to_delete_a_volume_that_was_given_to_another_pvc(cluster):
    cluster.add_retained_deletion()
    volume = cluster.get_objects_by_name("persistentvolumes")["pv-payments-1-0"]
    volume["spec"]["claimRef"] = {"namespace": "payments", "name": "other"}
    assert discard_retained_data(cluster, cluster.build_interactive_terminal("all")) == 0
    assert "pv-payments-1-0" not in cluster.shown
    assert "Volumes deleted: 1." in cluster.shown
