"""`discard` says which disks stay because another volume names them, and does not wait for them."""

import pytest

from countersign.kube.times import render_time
from tests.features.undo.cli._released import Cluster
from tests.features.undo.cli._retained import build_manifest
from tests.support.objects import HOUR, NOW

FOLDER = {"nfs": {"server": "nas", "path": "/export/shop-data"}}


class SharingCluster(Cluster):
    """Its operator leaves the volumes in `spared` on Retain."""

    spared = ()

    def run_controllers(self):
        volumes = self.get_objects_by_name("persistentvolumes")
        super().run_controllers()
        for name in self.spared:
            self.put(volumes[name])

    def get_volume(self, name):
        return self.objects["persistentvolumes", "", name]


@pytest.fixture
def cluster(monkeypatch):
    return SharingCluster(monkeypatch)


def read_output(cluster):
    return " ".join(cluster.shown.split())


@pytest.mark.parametrize("is_efs", [False, True])
def test_discard_names_the_volume_that_shares_the_disk(cluster, is_efs):
    old = cluster.add_released_disk()
    cluster.add_bound_disk()
    for name in (old, "new-data-0"):
        access_point = {"csi": {"driver": "efs.csi.aws.com", "volumeHandle": f"fs-1::{name}"}}
        cluster.get_volume(name)["spec"] |= access_point if is_efs else FOLDER
    cluster.get_volume("new-data-0")["metadata"] = {"name": "new-data-0"}
    parameters = {"ensureUniqueDirectory": "false", "subPathPattern": "${.PVC.name}"}
    # The fake saves the name of the record as the volume's class.
    cluster.put(build_manifest("StorageClass", "released-1") | {"parameters": parameters})
    cluster.spared = [old]
    assert cluster.discard(old) == 0
    deleted, staying = read_output(cluster).split("Not deleted (shared)")
    assert old not in deleted
    assert f"(volume {old}), whose disk also holds the data of volume new-data-0" in staying
    assert "Volumes deleted: 0." in staying


def test_discard_of_two_volumes_with_one_folder_announces_that_the_later_one_erases_it(cluster):
    first = cluster.add_released_disk()
    last = cluster.add_released_disk(2)
    for name in (first, last):
        cluster.get_volume(name)["spec"] |= FOLDER
    cluster.get_volume(last)["metadata"]["creationTimestamp"] = render_time(NOW + 2 * HOUR)
    cluster.retain(last, hint="released-2", set_on=f"uid-{last}")
    cluster.spared = [first]
    assert cluster.discard() == 0
    deleted, staying = read_output(cluster).split("Not deleted (shared)")
    assert (first in deleted, last in deleted) == (False, True)
    assert "Volumes deleted: 1." in staying


def test_discard_reports_a_disk_that_became_shared_after_the_question(cluster):
    old = cluster.add_released_disk()
    cluster.spared = [old]
    assert cluster.discard(old) == 0
    assert "Volumes deleted: 0." in read_output(cluster)
    assert f"could erase another volume's data: {old}." in read_output(cluster)
