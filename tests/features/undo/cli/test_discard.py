"""`kubectl countersign discard`: what is kept is deleted before its time."""

import pytest

from countersign.features.undo.cli.discard import discard
from countersign.kube.errors import CountersignError
from tests.features.undo.cli._retained import LATER, KeepingCluster, undo


@pytest.fixture
def cluster(monkeypatch):
    return KeepingCluster(monkeypatch)


def test_whoever_types_the_name_deletes_what_is_kept_of_it_alone(cluster):
    cluster.keep()
    cluster.keep("shop")
    with pytest.raises(CountersignError, match="Nothing was changed"):
        discard(cluster, cluster.typing("y"), "payments")
    assert len(cluster.named("persistentvolumes")) == 4
    assert discard(cluster, cluster.typing("payments"), "payments") == 0
    assert list(cluster.named("persistentvolumes")) == ["pv-shop-1-0", "pv-shop-1-1"]
    assert list(cluster.named("configmaps")) == ["delete-namespace-shop-00000001"]
    assert (
        "Permanently deleted   PVC payments/data-0, 50Gi (volume pv-payments-1-0)\n"
        in cluster.shown
    )


def test_before_uninstalling_all_of_it_and_what_is_in_use_stays(cluster):
    cluster.keep()
    cluster.keep("alive", is_made=False)
    assert discard(cluster, cluster.typing("2")) == 0
    assert list(cluster.named("persistentvolumes")) == ["pv-alive-1-0", "pv-alive-1-1"]
    assert cluster.named("configmaps") == {}
    assert (
        "Volumes deleted: 2. Volumes still in use, with their original reclaim policy restored: 2."
        in cluster.shown
    )
    assert discard(cluster, cluster.typing("0")) == 0


def test_volumes_that_the_operator_leaves_are_named(cluster):
    cluster.keep()
    cluster.operator_works = False
    with pytest.raises(
        CountersignError, match="Remaining volumes: pv-payments-1-0, pv-payments-1-1"
    ):
        discard(cluster, cluster.typing(), yes=True)
    with pytest.raises(CountersignError, match="which is being deleted now"):
        undo(cluster, cluster.typing(), "payments", LATER)
    cluster.operator_works = True
    assert discard(cluster, cluster.typing("payments"), "payments") == 0
    assert cluster.named("persistentvolumes") == {}


def test_disks_that_a_team_keeps_itself_are_named(cluster):
    own = {
        "name": "archive",
        "claim": "payments/archive",
        "size": "1Ti",
        "uid": "1",
        "policy": "Retain",
    }
    cluster.keep(claims=0, volumes=[own])
    assert discard(cluster, cluster.typing("payments"), "payments") == 0
    assert "Not deleted (own Retain policy)   PVC payments/archive, 1Ti\n" in cluster.shown
