"""What people sign away is kept, on real volumes: kube-controller-manager deletes the folder of a
hostPath volume below /tmp with it.
"""

import shutil
import tempfile
from pathlib import Path

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import DEFAULT, claim, deployment, unique, volume
from tests.demo.person import Person

pytestmark = pytest.mark.local_only(
    reason="looks at the folders that kube-controller-manager deletes"
)
CONTENT = "what nobody has in Git"


@pytest.fixture
def disks():
    folder = Path(tempfile.mkdtemp(prefix="countersign-kept-", dir="/tmp"))
    yield folder
    shutil.rmtree(folder, ignore_errors=True)


def disk(cluster, disks, namespace, name="data", *, claimed=True):
    """A folder with data, on a volume that the claim of this name gets.

    `claimed`: make that claim, too.
    """
    folder = disks / unique("disk")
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


def phase(cluster, folder):
    return str(
        cluster.api.get(path("persistentvolumes", folder.name)).get("status", {}).get("phase")
    )


def has_data(folder):
    return (folder / "ledger").is_file() and (folder / "ledger").read_text() == CONTENT


def delete_signed(cluster, url):
    """As an agent that waits for the signature. Returns the change request."""
    request = cluster.delete("kiro", url).held()
    cluster.approve(request)
    cluster.wait_for(request, "Approved")
    cluster.delete("kiro", url).passed()
    cluster.api.wait_gone(url)
    return request


def record(request):
    return path("configmaps", request, namespace="countersign")


def undo(cluster, request, home):
    ran = Person.at(cluster.paths, "alice", home).run(f"kubectl countersign undo {request} --yes")
    assert ran.code == 0, ran.text


def test_a_claim_comes_back_and_its_volume_is_deleted_by_nobody(cluster, disks, tmp_path):
    name = cluster.namespace("kept")
    folder = disk(cluster, disks, name)
    request = delete_signed(cluster, path("persistentvolumeclaims", "data", namespace=name))
    waiting.until(lambda: phase(cluster, folder) == "Released", "the volume was to be released")
    cluster.delete("admin", path("persistentvolumes", folder.name)).refused(
        "would orphan its disk", f"countersign discard {request}"
    )
    undo(cluster, request, tmp_path)
    assert phase(cluster, folder) == "Bound"
    assert has_data(folder)


def test_a_stateful_set_that_takes_its_claims_along(cluster, disks, tmp_path):
    name = cluster.namespace("kept")
    folder = disk(cluster, disks, name, "data-db-0", claimed=False)
    retention = {"whenDeleted": "Delete", "whenScaled": "Retain"}
    body = deployment(
        "db",
        kind="StatefulSet",
        volumeClaimTemplates=[claim()],
        persistentVolumeClaimRetentionPolicy=retention,
    )
    cluster.api.create(path("statefulsets", namespace=name), body)
    held = path("persistentvolumeclaims", "data-db-0", namespace=name)
    waiting.until(lambda: phase(cluster, folder) == "Bound", "the set was to get its volume")
    waiting.until(
        lambda: bool(cluster.api.get(held)["metadata"].get("ownerReferences")),
        "the set was to own its claim",
    )
    request = delete_signed(cluster, path("statefulsets", "db", namespace=name))
    cluster.api.wait_gone(held)
    waiting.until(lambda: phase(cluster, folder) == "Released", "the volume was to be released")
    undo(cluster, request, tmp_path)
    assert phase(cluster, folder) == "Bound"
    assert has_data(folder)


def test_when_the_time_is_over_the_data_is_gone(cluster, disks):
    name = cluster.namespace("kept")
    folder = disk(cluster, disks, name)
    with cluster.api.patched(DEFAULT, {"keepDeleted": "5s", "approvals": {"useWithin": "15s"}}):
        request = delete_signed(cluster, path("namespaces", name))
        assert has_data(folder)
        waiting.until(lambda: not folder.exists(), "the folder was to go", timeout=60)
    cluster.api.wait_gone(record(request))


def test_while_the_operator_is_down_an_approved_deletion_waits(cluster, disks):
    name = cluster.namespace("kept")
    folder = disk(cluster, disks, name)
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
    waiting.until(lambda: phase(cluster, folder) == "Released", "the volume was to be released")
    assert has_data(folder)


def test_an_agents_own_volume_comes_back(cluster, disks, tmp_path):
    name = cluster.namespace("kept")
    url = path("persistentvolumeclaims", "data", namespace=name)
    with cluster.api.patched(DEFAULT, {"ownWork": "24h"}):
        cluster.api_as("kiro").create(path("persistentvolumeclaims", namespace=name), claim())
        folder = disk(cluster, disks, name, claimed=False)
        # Otherwise Kubernetes looks only every 15 seconds.
        cluster.api.patch(url, {"metadata": {"labels": {"bind": "now"}}})
        waiting.until(
            lambda: cluster.api.get(url)["status"]["phase"] == "Bound", "the claim was to be bound"
        )
        waiting.until(
            lambda: cluster.delete("kiro", url).outcome != "NotKept", "the volume was to be kept"
        )
        cluster.api.wait_gone(url)
    undo(cluster, f"{name}/data", tmp_path)
    assert (phase(cluster, folder), has_data(folder)) == ("Bound", True)
