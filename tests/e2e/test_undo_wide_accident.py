"""One accident takes one command, however many namespaces it hit."""

import shlex
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.bench.measuring import measure_command
from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import deployment, manifest
from tests.controlplane.paths import ROOT
from tests.e2e import _life, _versions
from tests.e2e._disks import Disk
from tests.e2e._recording import wait_for_evidence
from tests.e2e._undo_output import UNDO, list_rows
from tests.support.person import ShellUser

pytestmark = [
    pytest.mark.local_only(reason="its disks are folders on this machine"),
    pytest.mark.nightly(reason="deletes 40 namespaces on a control plane of its own"),
    pytest.mark.timeout(900),
]


@pytest.fixture
def own(tmp_path):
    with _life.bare_cluster(tmp_path / "cluster") as cluster:
        _versions.install(cluster, ROOT)
        yield cluster


@pytest.fixture
def folder():
    with TemporaryDirectory(prefix="countersign-wide-", dir="/tmp") as name:
        yield Path(name)


def create_teams(cluster, prefix, count):
    names = [cluster.namespace(name=f"{prefix}-{number}") for number in range(count)]
    for name in names:
        cluster.api.create(path("deployments", namespace=name), deployment("web"))
        for number in range(10):
            secret = manifest("Secret", f"key-{number}", data=_versions.OLD)
            cluster.api.create(path("secrets", namespace=name), secret)
    return names


def delete_namespaces(cluster, names):
    for name in names:
        cluster.delete_namespace("alice", name).passed()
    for name in names:
        cluster.api.wait_gone(path("namespaces", name), timeout=300)


def check_restored(cluster, names, disks):
    for name in names:
        assert cluster.api.exists(path("deployments", "web", namespace=name))
        secrets = cluster.api.list(path("secrets", namespace=name))
        assert [secret["data"] for secret in secrets] == [_versions.OLD] * 10
    for disk in disks:
        claim = cluster.api.get(disk.claim)
        assert (claim["spec"]["volumeName"], claim["status"]["phase"]) == (disk.name, "Bound")
        assert disk.ledger.exists()


@pytest.mark.parametrize("count", [4, 40])
def test_listed_command_restores_all_namespaces_on_one_screen(own, folder, tmp_path, count):
    alice = ShellUser.at(own.paths, "alice", tmp_path)
    deleted = create_teams(own, "team", count)
    pruned = create_teams(own, "pruned", 5)
    [other] = create_teams(own, "other", 1)
    disks = [Disk(own, folder, name) for name in deleted[::4]]
    theirs = path("secrets", "key-0", namespace=other)
    wait_for_evidence(own)
    for name in pruned:
        own.delete("alice", path("secrets", "key-0", namespace=name)).passed()
    own.delete("admin", theirs).passed()
    delete_namespaces(own, deleted)

    listed = measure_command(alice, *UNDO.split())
    [command] = list_rows(listed.output, ["team-", "pruned-"])
    restored = measure_command(
        alice, *shlex.split(command), "--yes"
    )  # It raises unless that passes.
    for run in (listed, restored):
        print(
            f"{run.output}{run.seconds:.1f} s, CPU {run.cpu_seconds:.1f} s, {run.megabytes:.0f} MiB"
        )
    assert len(restored.output.splitlines()) <= 80
    check_restored(own, [*deleted, *pruned], disks)
    again = alice.run(f"{command} --yes")
    assert (again.code, "Nothing was changed" in again.text) == (0, True), again.text
    assert not own.api.exists(theirs)
    waiting.until(lambda: "team-" not in alice.run(UNDO).text, "the row was to go", pause=2)

    disks[0].wait_for("Bound", "always", "Delete")
    delete_namespaces(own, deleted[:2])
    by_names = alice.run(f"{UNDO} {' '.join(deleted[:2])} --yes")
    assert by_names.code == 0, by_names.text
    check_restored(own, deleted[:2], disks)
