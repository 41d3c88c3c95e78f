"""With `retainVolumes: Always`, a disk survives whoever deletes its PVC.

The volumes are real: kube-controller-manager deletes the folder of a hostPath volume under /tmp
together with the volume.
"""

import json
import re
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from countersign.api.status import read_condition
from tests.controlplane import waiting
from tests.controlplane.api import OURS, path
from tests.controlplane.objects import DEFAULT, claim, volume
from tests.e2e._disks import KEPT, Disk, wait_until_marked
from tests.support.person import ShellUser

pytestmark = pytest.mark.local_only(
    reason="looks at the folders that kube-controller-manager deletes"
)
SET_RETAIN = json.dumps({"spec": {"persistentVolumeReclaimPolicy": "Retain"}})


@pytest.fixture
def disks():
    with TemporaryDirectory(prefix="countersign-always-", dir="/tmp") as folder:
        yield Path(folder)


@pytest.fixture
def run(cluster, tmp_path):
    def run_plugin(command, code=0):
        ran = ShellUser.at(cluster.paths, "alice", tmp_path).run(f"kubectl countersign {command}")
        assert ran.code == code, ran.text
        return " ".join(ran.text.split())

    return run_plugin


@contextmanager
def retaining_namespace(cluster, run):
    """Yields the name of a namespace, and of the environment that retains its volumes."""
    name = cluster.namespace("always")
    cluster.api.patch(path("namespaces", name), {"metadata": {"labels": {"tier": "production"}}})
    run(f"protect {name} --required 1 --retain-volumes Always --yes")
    try:
        yield name
    finally:
        cluster.api.request("DELETE", path("protectedenvironments", name))


@pytest.mark.nightly(reason="it restarts the operator twice, and waits for a watch to go stale")
def test_stopped_watch_fails_doctor_and_recovers_without_a_restart(cluster, disks, run):
    role = path("clusterroles", "countersign-operator")
    rules = cluster.api.get(role)["rules"]
    without_pvcs = [
        {**rule, "resources": [r for r in rule["resources"] if r != "persistentvolumeclaims"]}
        for rule in rules
    ]

    def wait_for_retained(status):
        def has_status():
            found = cluster.api.get(path("protectedenvironments", name))["status"]
            return read_condition(found, "VolumesRetained").status == status

        waiting.until(has_status, f"VolumesRetained was to be {status}", timeout=60)

    def passes_doctor():
        return (
            ShellUser.at(cluster.paths, "alice", disks).run("kubectl countersign doctor").code == 0
        )

    cluster.stop_operator()
    cluster.start_operator(COUNTERSIGN_STALE_AFTER="6s")
    try:
        with retaining_namespace(cluster, run) as name:
            wait_for_retained("True")
            assert "stay for 7d" in run("doctor")
            cluster.api.patch(role, {"rules": without_pvcs})
            wait_for_retained("Unknown")
            said = run("doctor", code=1)
            assert "have stopped: persistentvolumeclaims (" in said
            assert "forbidden" in said
            assert "stay for 7d" not in said
            assert "countersign_watch_stopped 1.0" in cluster.operator_metrics()
            cluster.api.patch(role, {"rules": rules})
            wait_for_retained("True")
            Disk(cluster, disks, name)  # It waits until the new volume is retained.
            waiting.until(passes_doctor, "doctor was to pass again", timeout=60)
            assert "countersign_watch_stopped 0.0" in cluster.operator_metrics()
    finally:
        cluster.api.patch(role, {"rules": rules})
        cluster.stop_operator()
        cluster.start_operator()
        cluster.wait_in_force()


def test_disk_survives_the_pruning_of_its_namespace_and_environment_while_countersign_is_down(
    cluster, disks, run
):
    with retaining_namespace(cluster, run) as name:
        disk = Disk(cluster, disks, name)
        for member in ("labels", "annotations"):
            cluster.patch("kiro", disk.url, {"metadata": {member: {KEPT: None}}}).refused(KEPT)
        cluster.delete("admin", disk.url, dry_run=True).passed()
        cluster.stop_operator()
        try:
            cluster.delete("admin", path("protectedenvironments", name)).passed()
            cluster.stop_webhook()
            cluster.delete_namespace("admin", name).passed()
            cluster.api.wait_gone(path("namespaces", name), timeout=120)
            release = {"status": {"phase": "Released"}}
            cluster.patch("admin", f"{disk.url}/status", release).refused("Countersign holds")
            assert disk.read() == ("Bound", "always", "Delete")
        finally:
            cluster.start_webhook()
            cluster.start_operator()
    record = disk.wait_for_record("released")
    patched = cluster.kubectl("admin", "patch", "pv", disk.name, "-p", SET_RETAIN)
    assert "Retain is temporary" in patched.stderr
    cluster.delete("admin", disk.url).refused("would orphan its disk", f"discard {disk.name}")
    assert f"{name}/data" in run("undo")
    assert "Nothing else returns" in run(f"undo {name} --yes")
    restored = cluster.api.get(disk.claim)
    assert restored["spec"]["volumeName"] == disk.name
    assert restored["metadata"]["labels"]["app"] == "ledger"
    assert cluster.api.get(path("namespaces", name))["metadata"]["labels"]["tier"] == "production"
    assert disk.ledger.exists()
    waiting.until(
        lambda: f"{OURS}/undone" in cluster.api.get(record)["metadata"]["annotations"],
        "the operator was to see that the undo is finished",
    )

    cluster.delete("admin", disk.claim).passed()
    disk.wait_for("Released", "always")
    disk.wait_for_record("released")
    run(f"discard {disk.name} --yes")
    assert not disk.ledger.exists()


def test_discard_spares_the_folder_that_a_recreated_pvc_uses(cluster, disks, run):
    with retaining_namespace(cluster, run) as name:
        old = Disk(cluster, disks, name)
        provisioned = {"pv.kubernetes.io/provisioned-by": "kubernetes.io/host-path"}
        cluster.api.patch(old.url, {"metadata": {"annotations": provisioned}})
        cluster.delete("admin", old.url).refused("Delete only its PVC")
        cluster.delete("admin", old.claim).passed()
        old.wait_for("Released", "always")
        old.wait_for_record("released")

        body = volume(f"{old.name}-new", claimRef={"namespace": name, "name": "data"})
        body["spec"]["hostPath"] = {"path": str(old.ledger.parent)}
        cluster.api.create(path("persistentvolumes"), body)
        cluster.api.create(path("persistentvolumeclaims", namespace=name), claim())
        wait_until_marked(cluster, f"{old.name}-new")
        said = run(f"discard {old.name} --yes")
    assert f"also holds the data of volume {old.name}-new" in said
    assert old.read() == ("Released", None, "Retain")
    cluster.delete("admin", old.url).passed()
    cluster.api.wait_gone(old.url)
    assert old.ledger.exists()


def test_unretain_sets_a_held_volume_to_retain(cluster, disks, run):
    with retaining_namespace(cluster, run) as name:
        held = Disk(cluster, disks, name)
        cluster.stop_operator()
        try:
            cluster.delete("admin", held.claim).passed()
            cluster.api.wait_gone(held.claim)
            run("unretain --yes")
            held.wait_for("Released", "always")
        finally:
            cluster.start_operator()
    assert held.ledger.exists()
    cluster.api.patch(held.url, {"metadata": {"labels": {KEPT: None}, "annotations": {KEPT: None}}})
    cluster.delete("admin", held.url).passed()


@pytest.mark.nightly
def test_disk_is_deleted_after_keep_deleted_unless_a_person_sets_retain(
    cluster, disks, run, tmp_path
):
    admin = ShellUser.at(cluster.paths, "admin", tmp_path)

    def follow_warning(disk):
        set_retain = f"kubectl patch pv {disk.name} -p '{SET_RETAIN}'"
        warned = admin.run(set_retain)
        assert warned.code == 0, warned.text
        [printed] = re.findall(r"Retain is temporary.* can run: (.*)", warned.text)
        for command in (printed, printed, set_retain):
            ran = admin.run(command)
            assert (ran.code, "Warning" in ran.text) == (0, False), ran.text

    with retaining_namespace(cluster, run) as name:
        url = path("protectedenvironments", name)
        generation = cluster.api.patch(url, {"spec": {"keepDeleted": "10s"}})["metadata"][
            "generation"
        ]
        waiting.until(
            lambda: (
                cluster.condition(url, "VolumesRetained").get("observedGeneration") == generation
            ),
            "the operator was to see keepDeleted",
        )
        bound = Disk(cluster, disks, name)
        assert cluster.kubectl("admin", "patch", "pv", bound.name, "-p", SET_RETAIN).stderr == ""
        cluster.delete("admin", bound.claim).passed()
        bound.wait_for_record("released")

        archive = Disk(cluster, disks, name)
        cluster.delete("admin", archive.claim).passed()
        archive.wait_for_record("released")
        follow_warning(archive)

        scratch = Disk(cluster, disks, name)
        cluster.delete("admin", scratch.claim).passed()
        scratch.wait_until_deleted()
        for disk in (bound, archive):
            disk.wait_for("Released", None)
            assert disk.ledger.exists()
            cluster.delete("admin", disk.url).passed()


@pytest.mark.nightly
def test_own_work_that_its_creator_deletes_goes_to_its_own_record(cluster, disks, run):
    with (
        cluster.api.patch_temporarily(DEFAULT, {"ownWork": "24h"}),
        retaining_namespace(cluster, run) as name,
    ):
        cluster.api.patch(path("protectedenvironments", name), {"spec": {"ownWork": "24h"}})
        disk = Disk(cluster, disks, name, creator="kiro")
        disk.wait_for_record("own-work")
        waiting.until_allowed(
            lambda: cluster.delete("kiro", disk.claim, dry_run=True), "deleting own work"
        )
        cluster.delete("kiro", disk.claim).passed()
        disk.wait_for("Released", "true")
        run(f"discard {name}/data --yes")


@pytest.mark.nightly
def test_original_disk_replaces_the_empty_one_that_a_tool_has_made(cluster, disks, run):
    with retaining_namespace(cluster, run) as name:
        retained = []
        for _ in range(2):
            retained.append(Disk(cluster, disks, name))
            cluster.delete("admin", retained[-1].claim).passed()
            retained[-1].wait_for_record("released")
        original, empty = retained
        newest = Disk(cluster, disks, name)
        said = run(f"undo {name} --yes", code=1)
        assert original.name in said
        assert empty.name in said
        assert "--replace" in run(f"undo {original.name} --yes", code=1)
        run(f"undo {original.name} --replace --yes")
        assert cluster.api.get(original.claim)["spec"]["volumeName"] == original.name
        waiting.until(lambda: newest.read()[0] == "Released", "the newer volume was to be released")
        run(f"discard {name} --yes")
        assert [each.ledger.exists() for each in (original, empty, newest)] == [True, False, True]
        cluster.delete("admin", newest.url).passed()
