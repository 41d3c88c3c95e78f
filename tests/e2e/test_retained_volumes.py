"""Volumes deleted with approval are retained. These tests use real volumes: kube-controller-manager
deletes the folder of a hostPath volume under /tmp together with the volume.
"""

import shutil
import tempfile
from pathlib import Path

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import DEFAULT, claim, deployment, unique_name, volume
from tests.support.person import ShellUser

pytestmark = pytest.mark.local_only(
    reason="looks at the folders that kube-controller-manager deletes"
)
CONTENT = "what nobody has in Git"


@pytest.fixture
def disks():
    folder = Path(tempfile.mkdtemp(prefix="countersign-kept-", dir="/tmp"))
    yield folder
    shutil.rmtree(folder, ignore_errors=True)


def create_volume_with_data(cluster, disks, namespace, name="data", *, claimed=True):
    """Creates a folder with data, and a volume for it that binds to the PVC of this name.

    With `claimed`, it also creates that PVC.
    """
    folder = disks / unique_name("disk")
    folder.mkdir()
    (folder / "ledger").write_text(CONTENT)
    body = volume(folder.name, policy="Delete", claimRef={"namespace": namespace, "name": name})
    body["spec"]["hostPath"] = {"path": str(folder)}
    cluster.api.create(path("persistentvolumes"), body)
    if claimed:
        cluster.api.create(path("persistentvolumeclaims", namespace=namespace), claim(name))
        held = path("persistentvolumeclaims", name, namespace=namespace)
        waiting.until(
            lambda: cluster.api.get(held)["status"]["phase"] == "Bound", "the claim was to be bound"
        )
    return folder


def get_volume_phase(cluster, folder):
    return str(
        cluster.api.get(path("persistentvolumes", folder.name)).get("status", {}).get("phase")
    )


def has_data(folder):
    return (folder / "ledger").is_file() and (folder / "ledger").read_text() == CONTENT


def delete_with_approval(cluster, url):
    """Deletes the object as an agent that waits for approval. Returns the change request."""
    request = cluster.delete("kiro", url).held()
    cluster.approve(request)
    cluster.wait_for(request, "Approved")
    cluster.delete("kiro", url).passed()
    cluster.api.wait_gone(url)
    return request


def build_retention_record_url(request):
    return path("configmaps", request, namespace="countersign")


def run_undo(cluster, request, home):
    ran = ShellUser.at(cluster.paths, "alice", home).run(
        f"kubectl countersign undo {request} --yes"
    )
    assert ran.code == 0, ran.text


def test_deleted_pvc_is_restored_and_its_retained_volume_is_undeletable(cluster, disks, tmp_path):
    name = cluster.namespace("kept")
    folder = create_volume_with_data(cluster, disks, name)
    request = delete_with_approval(cluster, path("persistentvolumeclaims", "data", namespace=name))
    waiting.until(
        lambda: get_volume_phase(cluster, folder) == "Released", "the volume was to be released"
    )
    cluster.delete("admin", path("persistentvolumes", folder.name)).refused(
        "would orphan its disk", f"countersign discard {request}"
    )
    run_undo(cluster, request, tmp_path)
    assert get_volume_phase(cluster, folder) == "Bound"
    assert has_data(folder)


@pytest.mark.parametrize("plural", ["persistentvolumeclaims", "namespaces"])
@pytest.mark.nightly(reason="another way to delete a PVC")
def test_data_that_a_tool_deletes_after_an_approved_annotation_is_restored(
    cluster, disks, tmp_path, plural
):
    name = cluster.namespace("kept")
    folder = create_volume_with_data(cluster, disks, name)
    url = path(plural, name) if plural == "namespaces" else path(plural, "data", namespace=name)
    # As in a Helm upgrade. No Application has this name.
    release = {"metadata": {"labels": {"app.kubernetes.io/instance": name}}}
    cluster.patch("kiro", url, release).passed()
    expiry = {"metadata": {"annotations": {"janitor/ttl": "1m"}}}
    request = cluster.patch("kiro", url, expiry).held()
    cluster.approve(request)
    cluster.wait_for(request, "Approved")
    cluster.patch("kiro", url, expiry).passed()
    cluster.delete(
        cluster.new_service_account("janitor", "cluster-admin", namespace="tools"), url
    ).passed()
    cluster.api.wait_gone(url)
    cluster.wait_for(request, "Executed")
    run_undo(cluster, request, tmp_path)
    assert get_volume_phase(cluster, folder) == "Bound"
    assert has_data(folder)


@pytest.mark.nightly(reason="another way to delete a PVC")
def test_pvcs_deleted_with_their_statefulset_are_restored(cluster, disks, tmp_path):
    name = cluster.namespace("kept")
    folder = create_volume_with_data(cluster, disks, name, "data-db-0", claimed=False)
    retention = {"whenDeleted": "Delete", "whenScaled": "Retain"}
    body = deployment(
        "db",
        kind="StatefulSet",
        volumeClaimTemplates=[claim()],
        persistentVolumeClaimRetentionPolicy=retention,
    )
    cluster.api.create(path("statefulsets", namespace=name), body)
    held = path("persistentvolumeclaims", "data-db-0", namespace=name)
    waiting.until(
        lambda: get_volume_phase(cluster, folder) == "Bound", "the set was to get its volume"
    )
    waiting.until(
        lambda: bool(cluster.api.get(held)["metadata"].get("ownerReferences")),
        "the set was to own its claim",
    )
    request = delete_with_approval(cluster, path("statefulsets", "db", namespace=name))
    cluster.api.wait_gone(held)
    waiting.until(
        lambda: get_volume_phase(cluster, folder) == "Released", "the volume was to be released"
    )
    run_undo(cluster, request, tmp_path)
    assert get_volume_phase(cluster, folder) == "Bound"
    assert has_data(folder)


def test_retained_data_is_deleted_when_the_retention_period_ends(cluster, disks):
    name = cluster.namespace("kept")
    folder = create_volume_with_data(cluster, disks, name)
    with cluster.api.patch_temporarily(
        DEFAULT, {"keepDeleted": "5s", "approvals": {"useWithin": "15s"}}
    ):
        request = delete_with_approval(cluster, path("namespaces", name))
        assert has_data(folder)
        waiting.until(lambda: not folder.exists(), "the folder was to go", timeout=60)
    cluster.api.wait_gone(build_retention_record_url(request))


def test_approved_pvc_deletion_is_denied_while_the_operator_is_down(cluster, disks):
    name = cluster.namespace("kept")
    folder = create_volume_with_data(cluster, disks, name)
    url = path("persistentvolumeclaims", "data", namespace=name)
    request = cluster.delete("kiro", url).held()
    cluster.stop_operator()
    try:
        cluster.approve(request)
        answer = cluster.delete("kiro", url)
        assert answer.outcome == "NotKept", str(answer)
        assert folder.name in answer.message
    finally:
        cluster.start_operator()
    cluster.wait_for(request, "Approved")
    cluster.delete("kiro", url).passed()
    waiting.until(
        lambda: get_volume_phase(cluster, folder) == "Released", "the volume was to be released"
    )
    assert has_data(folder)


def test_volume_that_its_creator_deleted_without_approval_can_be_restored(cluster, disks, tmp_path):
    name = cluster.namespace("kept")
    url = path("persistentvolumeclaims", "data", namespace=name)
    with cluster.api.patch_temporarily(DEFAULT, {"ownWork": "24h"}):
        cluster.api_as("kiro").create(path("persistentvolumeclaims", namespace=name), claim())
        folder = create_volume_with_data(cluster, disks, name, claimed=False)
        # Otherwise Kubernetes checks only every 15 seconds.
        cluster.api.patch(url, {"metadata": {"labels": {"bind": "now"}}})
        waiting.until(
            lambda: cluster.api.get(url)["status"]["phase"] == "Bound", "the claim was to be bound"
        )
        waiting.until(
            lambda: cluster.delete("kiro", url).outcome != "NotKept", "the volume was to be kept"
        )
        cluster.api.wait_gone(url)
    run_undo(cluster, f"{name}/data", tmp_path)
    assert (get_volume_phase(cluster, folder), has_data(folder)) == ("Bound", True)
