"""Which volumes name one disk: api/volume_locations.py."""

import pytest

from countersign.api.volume_locations import locate_volume


def nfs(path, server="nas"):
    return {"nfs": {"server": server, "path": path}}


def csi(driver, handle, **attributes):
    return {"csi": {"driver": driver, "volumeHandle": handle, "volumeAttributes": attributes}}


def csi_nfs(handle, **attributes):
    return csi("nfs.csi.k8s.io", handle, **{"server": "nas", "share": "/export", **attributes})


def smb(handle, **attributes):
    return csi("smb.csi.k8s.io", handle, **{"source": "//nas/export", **attributes})


def on_node(node, kind="local", path="/mnt/disk"):
    term = {"matchExpressions": [{"key": "kubernetes.io/hostname", "values": [node]}]}
    return {kind: {"path": path}, "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}


AZURE_FILES = "file.csi.azure.com"
AZURE_BLOB = "blob.csi.azure.com"


@pytest.mark.parametrize(
    ("one", "other"),
    [
        (nfs("/export/data"), nfs("/export//./data/", server="NAS")),
        (nfs("/export/data"), csi_nfs("a", subdir="data")),
        (csi_nfs("a", subDir="data"), csi_nfs("b", subdir="data")),
        (csi_nfs("a", subDir="data"), csi_nfs("by-hand", share="/export/data")),
        (smb("a", subDir="data"), smb("by-hand", source="//nas/export/data")),
        (on_node("a"), on_node("a", "hostPath")),
        (csi("ebs.csi.aws.com", "vol-1"), csi("ebs.csi.aws.com", "vol-1", type="gp3")),
        (csi(AZURE_FILES, "rg#acct#data##pvc-1#ns"), csi(AZURE_FILES, "rg#acct#data##pvc-2#ns")),
        (csi(AZURE_BLOB, "rg#acct#data#pvc-1#ns#"), csi(AZURE_BLOB, "rg#acct#data#pvc-2#ns#")),
    ],
)
def test_two_spellings_of_one_disk_have_one_location(one, other):
    assert locate_volume(one) == locate_volume(other) != ""


@pytest.mark.parametrize(
    ("one", "other"),
    [
        (nfs("/export/data"), nfs("/export/data-2")),
        (nfs("/export/data"), nfs("/export/data", server="other")),
        (nfs("/export/data"), nfs("/export")),
        (csi_nfs("a", subdir="data"), csi_nfs("b", subdir="data", share="/other")),
        (smb("a", subdir="data"), smb("b", subdir="data", source="//other/export")),
        (on_node("a"), on_node("b")),
        (on_node("a" * 2000), on_node("a" * 2000, path="/mnt/other")),
        (csi("one.example.com", "1"), csi("other.example.com", "1")),
        (csi("one.example.com", "1", subdir="x"), csi("one.example.com", "2", subdir="x")),
        (csi("one.example.com", "1", server="x"), csi("one.example.com", "2", server="x")),
        (csi(AZURE_FILES, "rg#acct#pvc-1###ns"), csi(AZURE_FILES, "rg#acct#pvc-2###ns")),
    ],
)
def test_disk_does_not_contain_another_that_only_looks_alike(one, other):
    assert not locate_volume(other).startswith(locate_volume(one))


def test_location_of_a_very_long_path_is_short_and_still_contains_its_folders():
    long = nfs("/a" * 100_000)
    assert len(locate_volume(long)) <= 1024
    assert locate_volume(nfs("/a" * 100_001)).startswith(locate_volume(long))
