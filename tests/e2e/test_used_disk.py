"""A database's disk and key survive an approved deletion, although its operator deletes both."""

from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from countersign.features.undo.history.entry import parse_history_entry
from tests.controlplane import waiting
from tests.controlplane.api import OURS, path
from tests.controlplane.objects import build_crd, deployment, manifest, unique_name
from tests.e2e._disks import Disk
from tests.e2e._undoing import run_plugin
from tests.support.person import ShellUser

pytestmark = pytest.mark.local_only(
    reason="looks at the folders that kube-controller-manager deletes"
)

GROUP = "scylla.scylladb.com"
AS_OPERATOR = {
    "Impersonate-User": "system:serviceaccount:operators:scylla",
    "Impersonate-Group": "system:masters",
}


class OrdinaryDisk(Disk):
    """No environment retains it in advance."""

    def wait_for(self, phase, *_):
        waiting.until(lambda: self.read()[0] == phase, f"the volume was to be {phase}", timeout=60)


@pytest.fixture
def databases(cluster):
    role = manifest(
        "ClusterRole",
        unique_name("databases-for-agents"),
        labels={f"{OURS}/aggregate-to-agent": "true"},
        rules=[{"apiGroups": [GROUP], "resources": ["scyllaclusters"], "verbs": ["delete"]}],
    )
    with (
        cluster.api.temporary(path("customresourcedefinitions"), build_crd("ScyllaCluster", GROUP)),
        cluster.api.temporary(path("clusterroles"), role),
        TemporaryDirectory(prefix="countersign-used-", dir="/tmp") as folder,
    ):
        yield Path(folder)


@pytest.mark.nightly(reason="another way to lose a disk")
def test_undo_restores_the_disk_and_the_key_that_the_operator_deleted(cluster, databases, tmp_path):
    home = cluster.namespace("database")
    disk = OrdinaryDisk(cluster, databases, home)
    collection = f"/apis/{GROUP}/v1/namespaces/{home}/scyllaclusters"
    url = f"{collection}/db"
    body = manifest("ScyllaCluster", "db", api=f"{GROUP}/v1")
    waiting.until(lambda: cluster.api.request("POST", collection, body).ok, "a new kind")
    owner = {"apiVersion": f"{GROUP}/v1", "kind": "ScyllaCluster", "name": "db"}
    workload = deployment("db", kind="StatefulSet", replicas=0)
    workload["metadata"]["ownerReferences"] = [
        owner | {"uid": cluster.api.get(url)["metadata"]["uid"]}
    ]
    mount = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
    workload["spec"]["template"]["spec"]["volumes"] = [
        mount,
        {"name": "key", "secret": {"secretName": "key"}},
    ]
    key = path("secrets", "key", namespace=home)
    cluster.api.create(
        path("secrets", namespace=home), manifest("Secret", "key", data={"key": "b2xk"})
    )
    cluster.api.create(path("statefulsets", namespace=home), workload)
    waiting.until(lambda: cluster.delete("kiro", url).outcome == "Pending", "the agent's role")

    request = cluster.delete("kiro", url).held()
    cluster.approve(request)
    cluster.wait_for(request, "Approved")
    cluster.delete("kiro", url).passed()
    assert cluster.api.request("DELETE", key, headers=AS_OPERATOR).ok
    cluster.api.wait_gone(path("statefulsets", "db", namespace=home))
    cluster.api.request("DELETE", disk.claim)
    disk.wait_for("Released", "true")

    alice = ShellUser.at(cluster.paths, "alice", tmp_path)
    shown = " ".join(run_plugin(alice, f"show {request}").split())
    assert f"in case its operator deletes them: {home}/data." in shown
    run_plugin(alice, f"undo {request} --yes")
    assert cluster.api.get(key)["data"] == {"key": "b2xk"}
    entries = cluster.api.list(path("configmaps", namespace="countersign-history"))
    [copy] = [
        entry
        for entry in map(parse_history_entry, entries)
        if entry and entry.always and entry.place.key == f"secrets {home}/key"
    ]
    assert copy.is_beside_approval
    assert cluster.api.get(disk.claim)["spec"]["volumeName"] == disk.name
    assert disk.read() == ("Bound", "true", "Retain")
    assert disk.ledger.read_text() == "what nobody has in Git"
