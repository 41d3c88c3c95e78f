"""A real disk: kube-controller-manager deletes the folder of a hostPath volume under /tmp."""

from tests.controlplane import waiting
from tests.controlplane.api import OURS, path
from tests.controlplane.objects import claim, unique_name, volume

KEPT = f"{OURS}/kept"


def is_marked(volume):
    return KEPT in volume["metadata"].get("labels", {})


def wait_until_marked(cluster, name):
    url = path("persistentvolumes", name)
    waiting.until(
        lambda: is_marked(cluster.api.get(url)), f"the volume {name} was to be marked", timeout=60
    )


class Disk:
    """A folder with data, its volume, and the PVC `data` that `creator` makes for it."""

    def __init__(self, cluster, parent, namespace, creator="admin"):
        self.cluster = cluster
        self.name = unique_name("disk")
        self.url = path("persistentvolumes", self.name)
        self.claim = path("persistentvolumeclaims", "data", namespace=namespace)
        self.ledger = parent / self.name / "ledger"
        self.ledger.parent.mkdir()
        self.ledger.write_text("what nobody has in Git")
        body = claim(labels={"app": "ledger"})
        body["spec"]["volumeName"] = self.name
        cluster.api_as(creator).create(path("persistentvolumeclaims", namespace=namespace), body)
        reference = {"namespace": namespace, "name": "data"}
        body = volume(self.name, policy="Delete", claimRef=reference)
        body["spec"]["hostPath"] = {"path": str(self.ledger.parent)}
        cluster.api.create(path("persistentvolumes"), body)
        # Otherwise Kubernetes checks only every 15 seconds.
        cluster.api.patch(self.claim, {"metadata": {"annotations": {"bind": "now"}}})
        self.wait_for("Bound", "always", "Delete")

    def read(self):
        """Returns the phase, the value of our label, and the reclaim policy."""
        found = self.cluster.api.get(self.url)
        label = found["metadata"].get("labels", {}).get(KEPT)
        return found["status"]["phase"], label, found["spec"]["persistentVolumeReclaimPolicy"]

    def wait_for(self, phase, label, policy="Retain"):
        waiting.until(
            lambda: self.read() == (phase, label, policy),
            f"the volume was to be {phase}, with the label {label} and the policy {policy}",
            timeout=60,
        )

    def wait_for_record(self, prefix):
        uid = self.cluster.api.get(self.url)["spec"]["claimRef"]["uid"]
        url = path("configmaps", f"{prefix}-{uid}", namespace="countersign")
        waiting.until(lambda: self.cluster.api.request("GET", url).ok, f"{url} was to exist")
        return url

    def wait_until_deleted(self):
        waiting.until(lambda: not self.ledger.exists(), "the disk was to be deleted", timeout=60)
