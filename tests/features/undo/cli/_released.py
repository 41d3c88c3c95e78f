"""A fake cluster with released volumes."""

import json

from countersign.api.advance_retention import AdvanceRetention
from countersign.features.undo.cli.discard import discard_retained_data
from tests.features.undo.cli._retained import (
    LABEL_RETAINED,
    LATER,
    FakeRetentionCluster,
    build_manifest,
    run_undo,
)
from tests.support.objects import HOUR, NOW

CLAIMS = "persistentvolumeclaims"


class Cluster(FakeRetentionCluster):
    """Its operator finds a volume by the record that lists it, and it takes patches of volumes."""

    def __init__(self, monkeypatch):
        super().__init__(monkeypatch)
        self.patches = {}

    def add_released_disk(self, number=1, claim="data"):
        """Returns the name of the volume. A higher number was released later."""
        target = {"resource": CLAIMS, "namespace": "shop", "name": f"{claim}-0", "uid": "gone"}
        written = self.add_retained_deletion(
            "shop", claims=1, number=number, stem=claim, target=target, signers=[], notCopied=[]
        )
        record = self.objects.pop(("configmaps", "countersign", written))
        name = record["metadata"]["name"] = f"released-{number}"
        details = json.loads(record["data"]["record"])
        details["namespace"] = {"uid": "old", "labels": {"tier": "production"}}
        record["data"]["record"] = json.dumps(details)
        self.put(record)
        volume = f"pv-shop-{number}-0"
        self.retain(volume, hint=name)
        return volume

    def retain(self, volume, hint="", set_on=None):
        """The fake operator looks for `hint`, the record's name, anywhere in the annotation."""
        document = self.objects["persistentvolumes", "", volume]
        claim = document["spec"]["claimRef"]
        saved = AdvanceRetention("Delete", HOUR, hint, "shop", claim["name"], claim["uid"])
        saved = saved._replace(set_on=set_on, released=NOW if hint else None)
        document["metadata"] |= {
            "labels": {LABEL_RETAINED: "always"},
            "annotations": {LABEL_RETAINED: saved.serialize()},
            "resourceVersion": "7",
            "uid": f"uid-{volume}",
        }

    def add_bound_disk(self, name="data-0", **metadata):
        claim = build_manifest("PersistentVolumeClaim", name, "shop", volumeName=f"new-{name}")
        claim["metadata"] |= {"uid": f"uid-{name}", "resourceVersion": "7", **metadata}
        self.put(claim | {"status": {"phase": "Bound"}})
        reference = {"namespace": "shop", "name": name, "uid": f"uid-{name}"}
        volume = build_manifest(
            "PersistentVolume",
            f"new-{name}",
            claimRef=reference,
            persistentVolumeReclaimPolicy="Retain",
        )
        self.put(volume | {"status": {"phase": "Bound"}})
        self.retain(f"new-{name}")

    def run_text(self, *arguments):
        if arguments[:2] != ("patch", "persistentvolume"):
            return super().run_text(*arguments)
        self.patches[arguments[2]] = json.loads(arguments[-1].removeprefix("--patch="))
        return "patched"

    def send_raw_request(self, verb, path, document=None):
        if verb == "patch" and "/persistentvolumes/" in path:
            self.patches[path.rpartition("/")[2]] = document
        return super().send_raw_request(verb, path, document)

    def undo(self, name, *typed, **flags):
        return run_undo(self, self.build_interactive_terminal(*typed), name, LATER, **flags)

    def discard(self, name=""):
        return discard_retained_data(self, self.build_interactive_terminal(), name, yes=True)


def replace_pvc_of_a_workload(cluster, owns="", **spec):
    pod = {"volumes": [{"persistentVolumeClaim": {"claimName": "data-0"}}]}
    old = build_manifest("StatefulSet", "db", "shop", "apps/v1", template={"spec": pod}, **spec)
    cluster.add_retained_deletion("shop", claims=1, copies=[old])
    cluster.namespace("shop")
    cluster.add_bound_disk()
    cluster.objects["persistentvolumes", "", "new-data-0"]["metadata"] = {"name": "new-data-0"}
    cluster.put(old | {"metadata": old["metadata"] | {"uid": "newer"}})
    if owns:
        claim = cluster.get_objects_by_name("persistentvolumeclaims").get(owns)
        claim = claim or build_manifest("PersistentVolumeClaim", owns, "shop")
        owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": "newer"}
        cluster.put(claim | {"metadata": claim["metadata"] | {"ownerReferences": [owner]}})
    return cluster.undo("shop", yes=True, replace=True, accept_loss=True)
