"""Deletes a database in a HistoryCluster, and retains its disks."""

import base64
import gzip
import json
from datetime import timedelta

from countersign.api.names import RELEASED_PREFIX
from countersign.features.undo.history.kinds import CLAIMS
from countersign.kube.document import get_uid
from countersign.kube.times import render_time
from tests.features.undo.cli._deletions import create
from tests.features.undo.cli._history import build, refer_to
from tests.features.undo.cli._retained import HOME, LABEL_RETAINED
from tests.features.undo.history._recorded import COLLECTOR
from tests.support.objects import HOUR

OPERATOR = "system:serviceaccount:operators:postgres"
CLAIM = "data-db-0"


def owned_by(*owners):
    return {"ownerReferences": list(map(refer_to, owners))}


def build_claim(name="db-1", volume="", **metadata):
    return build("PersistentVolumeClaim", name, metadata=metadata, spec={"volumeName": volume})


def retain(shop, name="db-1", prefix=RELEASED_PREFIX, ago=timedelta(), stored=None, **metadata):
    """The operator retains the volume `old-NAME` of a PVC that was deleted `ago`."""
    at = render_time(shop.time - ago)
    record = {
        "target": {"resource": CLAIMS, "namespace": "shop", "name": name, "uid": name},
        "approved": at,
        "until": render_time(shop.time + HOUR),
        "volumes": [{"name": f"old-{name}", "claim": f"shop/{name}", "size": "1Gi"}],
        "omitted": [],
    }
    packed = gzip.compress(json.dumps([build_claim(name, f"old-{name}", **metadata)]).encode())
    marks = {"labels": {LABEL_RETAINED: "true"}, "annotations": {LABEL_RETAINED: prefix + name}}
    config_map = build("ConfigMap", prefix + name, HOME, metadata=marks)
    fields = {key: value for key, value in (record | (stored or {})).items() if value is not None}
    config_map["data"] = {"record": json.dumps(fields)}
    shop.put(config_map | {"binaryData": {"objects.json.gz": base64.b64encode(packed).decode()}})
    volume = build("PersistentVolume", f"old-{name}", "", metadata=marks)
    volume["spec"] = {"claimRef": {"namespace": "shop", "name": name, "uid": name}}
    shop.put(volume | {"status": {"phase": "Released", "lastPhaseTransitionTime": at}})


def delete_database(shop, *parts, name="db"):
    """An agent deletes a Ledger with approval, and Kubernetes its StatefulSet and other `parts`."""
    ledger = create(shop, name, "Ledger")
    spec = {"replicas": 0, "volumeClaimTemplates": [{"metadata": {"name": "data"}}]}
    owned = [
        shop.create(part | {"metadata": part["metadata"] | owned_by(ledger)})
        for part in (build("StatefulSet", name, spec=spec), *parts)
    ]
    record = shop.approve_deletion(ledger)
    shop.delete(ledger)
    for part in owned:
        shop.record("DELETE", part, {}, COLLECTOR, owners=(get_uid(ledger),))
        shop.delete(part, by="")
    return record


def delete_claim(shop, name=CLAIM, by=OPERATOR, *, listed_by=""):
    """Its disk has a record of its own, unless the record `listed_by` lists it."""
    if by:
        claim = build_claim(name, f"old-{name}", uid=name)
        shop.record("DELETE", claim, {}, by, always=True)
    retain(shop, name)
    if not listed_by:
        return
    own = shop.objects.pop(("configmaps", HOME, f"released-{name}"))
    [volume] = json.loads(own["data"]["record"])["volumes"]
    record = shop.objects["configmaps", HOME, listed_by]
    stored = json.loads(record["data"]["record"]) | {"volumes": [volume | {"uid": name}]}
    record["data"]["record"] = json.dumps(stored)
    packed = gzip.compress(json.dumps([build_claim(name, f"old-{name}")]).encode())
    record["binaryData"] = {"objects.json.gz": base64.b64encode(packed).decode()}
    disk = shop.objects["persistentvolumes", "", f"old-{name}"]
    disk["metadata"]["annotations"] = {LABEL_RETAINED: listed_by}
