"""A database's disk survives an approved deletion, although its operator deletes the PVC."""

from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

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


class OrdinaryDisk(Disk):
    """No environment retains it in advance."""

    def wait_for(self, phase, _label):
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


def test_undo_restores_the_disk_of_a_pvc_that_the_operator_deleted(cluster, databases, tmp_path):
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
    workload["spec"]["template"]["spec"]["volumes"] = [mount]
    cluster.api.create(path("statefulsets", namespace=home), workload)
    waiting.until(lambda: cluster.delete("kiro", url).outcome == "Pending", "the agent's role")

    request = cluster.delete("kiro", url).held()
    cluster.approve(request)
    cluster.wait_for(request, "Approved")
    cluster.delete("kiro", url).passed()
    cluster.api.wait_gone(path("statefulsets", "db", namespace=home))
    cluster.api.request("DELETE", disk.claim)
    disk.wait_for("Released", "true")

    alice = ShellUser.at(cluster.paths, "alice", tmp_path)
    shown = " ".join(run_plugin(alice, f"show {request}").split())
    assert f"PVCs that may go with it, since its workloads use them: {home}/data." in shown
    run_plugin(alice, f"undo {home}/db --yes")
    assert cluster.api.get(disk.claim)["spec"]["volumeName"] == disk.name
    assert disk.read() == ("Bound", "true", "Retain")
    assert disk.ledger.read_text() == "what nobody has in Git"
