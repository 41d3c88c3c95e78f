"""An accident that has been undone is no part of the next one."""

import pytest

from countersign.features.undo.history.entry import OBJECTS_UNREADABLE
from tests.features.undo.cli._deletions import delete, delete_namespace, list_rows
from tests.features.undo.cli._history import build
from tests.features.undo.cli._operators import CRD, OperatorCluster, build_definition
from tests.features.undo.cli._released import Cluster
from tests.support.objects import HOUR


@pytest.fixture
def cluster(monkeypatch):
    return OperatorCluster(monkeypatch)


@pytest.mark.parametrize("name", ["shop/web", "released-1"])
def test_pvc_that_returned_through_its_disk_is_not_listed_again(cluster, name):
    def delete_claim(volume):
        cluster.time += HOUR
        claim = build("PersistentVolumeClaim", "data-0", spec={"volumeName": volume})
        return delete(cluster, cluster.create(claim), "operator")

    cluster.retain = lambda volume, hint: Cluster.retain(cluster, volume, hint)
    with_another_disk = delete_claim("another")
    restored = delete_claim(Cluster.add_released_disk(cluster))
    pod = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data-0"}}]}
    delete(cluster, cluster.create(build("Deployment", "web", spec={"template": {"spec": pod}})))
    assert cluster.undo(name, privileged=True, into_existing=True) == 0
    cluster.time += HOUR
    delete_namespace(cluster)
    assert {with_another_disk, restored}.intersection(list_rows(cluster)) == {with_another_disk}


@pytest.mark.parametrize("is_applied_again", [False, True])
def test_definition_that_was_undone_earlier_joins_no_plan(cluster, is_applied_again):
    cluster.install()
    cluster.delete_definition(objects_lost=OBJECTS_UNREADABLE)
    if is_applied_again:
        cluster.create(build_definition())
    assert cluster.undo(CRD, privileged=True) == 1
    cluster.add_ledger("shop")
    delete_namespace(cluster)
    assert cluster.undo("shop", privileged=True) == 0


def test_definition_of_the_same_accident_joins_the_second_run_too(cluster):
    cluster.install()
    cluster.add_ledger("shop")
    delete_namespace(cluster)
    cluster.delete_definition(objects_lost=OBJECTS_UNREADABLE)
    assert [cluster.undo("shop", privileged=True) for _ in range(2)] == [1, 1]
