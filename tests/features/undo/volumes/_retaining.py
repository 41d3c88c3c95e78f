"""Shared helpers for the tests of volume retention: they create volumes, run the operator's
reconcilers, and read the retention records.
"""

import base64
import gzip
import json
from datetime import timedelta
from typing import Any

from countersign.kube.document import ALTERED, get_uid
from countersign.kube.times import render_time
from tests.support.objects import HOUR, MINUTE
from tests.support.operator import OperatorHarness
from tests.support.replicas import KIRO_USER, WebhookScenario
from tests.support.world import InMemoryCluster, Json, build_api_path
from tests.webhook._reviews import request_and_approve_deletion

DAY = 24 * HOUR
RETENTION_KEY = "kube-countersign.dev/kept"
CLAIMS = "persistentvolumeclaims"
RETAINED = ("Retain", True)
HELD = ("Delete", True)
FREED = ("Delete", False)
"""RETAINED, HELD and FREED are results of `get_retention_state`."""
OWN_WORK = {
    "labels": {"kube-countersign.dev/agent": "kiro"},
    "annotations": {"kube-countersign.dev/created-by": KIRO_USER.username},
}


def create_bound_pvc(
    world: InMemoryCluster, claim: str = "ledger", *, policy: str = "Delete", **metadata: Any
) -> str:
    """Creates a bound PVC with its PersistentVolume, and returns the volume's name."""
    name = f"pv-{claim}"
    spec, capacity = {"volumeName": name, "storageClassName": "fast"}, {"storage": "50Gi"}
    path = build_api_path("persistentvolumeclaims", claim, namespace="payments")
    kind = {"apiVersion": "v1", "kind": "PersistentVolumeClaim"}
    status = {"phase": "Bound", "capacity": capacity}
    held = world.put(
        path,
        {**kind, "metadata": {"namespace": "payments", **metadata}, "spec": spec, "status": status},
    )
    reference = {
        "namespace": "payments",
        "name": claim,
        "uid": held["metadata"]["uid"],
        "resourceVersion": "7",
    }
    volume = {"persistentVolumeReclaimPolicy": policy, "capacity": capacity, "claimRef": reference}
    world.create("persistentvolumes", name, spec=volume, status={"phase": "Bound"})
    return name


def reconcile_with_retention(operator: OperatorHarness, *, after: timedelta = timedelta()) -> Json:
    """Runs the ChangeRequest and retention reconcilers, and returns the status of the newest change
    request.
    """
    operator.clock.forward(after)
    for service in (operator.lifecycle, operator.retention, operator.retention):
        operator.watches.deliver_pending_events()
        operator.reconcile_once(service)
    for document in operator.world.list_objects("changerequests"):
        operator.statuses.handle_watch_event("changerequests", "MODIFIED", document)
    found: Json = [{}, *operator.world.list_objects("changerequests")][-1].get("status", {})
    return found


def get_retention_state(world: InMemoryCluster, volume: str) -> tuple[str, bool]:
    """Returns the volume's reclaim policy, and whether it has Countersign's retention label and
    annotation.
    """
    found = world.get("persistentvolumes", volume) or {}
    metadata = found["metadata"]
    marks = [RETENTION_KEY in metadata.get(member, {}) for member in ("labels", "annotations")]
    assert marks[0] == marks[1]
    return found["spec"]["persistentVolumeReclaimPolicy"], marks[0]


def set_volume_phase(world: InMemoryCluster, volume: str, new_phase: str, uid: str = "") -> None:
    """Sets the volume's phase as kube-controller-manager does. `uid` is the UID of the PVC that the
    volume is bound to.
    """

    def write_phase(document: Json) -> None:
        document["status"] = {"phase": new_phase, "lastPhaseTransitionTime": render_time(world.now)}
        if uid:
            document["spec"]["claimRef"]["uid"] = uid

    world.update("persistentvolumes", volume, write_phase)


def get_retention_record(world: InMemoryCluster, name: str) -> Json | None:
    return world.get("configmaps", name, namespace="countersign")


def annotate_retention_record(world: InMemoryCluster, name: str, **notes: str) -> None:
    marks = {f"kube-countersign.dev/{key}": value for key, value in notes.items()}
    world.update(
        "configmaps",
        name,
        lambda document: document["metadata"].setdefault("annotations", {}).update(marks),
        namespace="countersign",
    )


def delete_namespace_with_approval(
    story: WebhookScenario, operator: OperatorHarness, *volumes: str
) -> str:
    """Approves the deletion of the namespace `payments`, retains its volumes and deletes it.
    Returns the change request's name.
    """
    request = request_and_approve_deletion(story)
    assert reconcile_with_retention(operator)["outcome"] == "Approved"
    assert story.delete().allowed
    story.world.delete("namespaces", "payments")
    for volume in volumes:
        set_volume_phase(story.world, volume, "Released")
    assert reconcile_with_retention(operator, after=MINUTE)["outcome"] == "Executed"
    return request


def retain_always(story, **spec):
    selector = {"matchLabels": {"tier": "production"}}
    set_labels(story.world, "namespaces", "payments", tier="production")
    story.add_environment("prod", retainVolumes="Always", namespaces={"selector": selector}, **spec)


def set_labels(world, plural, name, namespace="", **labels):
    def write(document):
        document["metadata"].setdefault("labels", {}).update(labels)

    world.update(plural, name, write, namespace=namespace)


def settle(operator, after=timedelta()):
    """Runs enough passes for every write to have had its consequences."""
    reconcile_with_retention(operator, after=after)
    if release_held_volumes(operator.world):
        reconcile_with_retention(operator)
    reconcile_with_retention(operator)


def release_held_volumes(world):
    """Releases the volumes that the hold has kept Bound, once they are on Retain. Returns them."""
    released = []
    for volume in world.list_objects("persistentvolumes"):
        if ALTERED in volume["metadata"] or not is_marked(volume) or is_held(volume):
            continue
        claim = volume["spec"].get("claimRef", {})
        pvc = world.get(CLAIMS, claim.get("name", ""), namespace=claim.get("namespace", ""))
        if volume["status"]["phase"] == "Bound" and get_uid(pvc or {}) != claim.get("uid"):
            set_volume_phase(world, volume["metadata"]["name"], "Released")
            released.append(volume)
    return released


def is_marked(volume):
    return volume["metadata"].get("labels", {}).get(RETENTION_KEY) == "always"


def is_held(volume):
    is_unreleased = volume["status"]["phase"] != "Released"
    is_on_retain = volume["spec"]["persistentVolumeReclaimPolicy"] == "Retain"
    return is_marked(volume) and is_unreleased and not is_on_retain


def delete_pvc(world, volume):
    """Deletes the PVC of a volume from `create_bound_pvc`, and releases it unless it is held."""
    world.delete(CLAIMS, volume.removeprefix("pv-"), namespace="payments")
    if not is_held(world.get("persistentvolumes", volume)):
        set_volume_phase(world, volume, "Released")


def get_annotation(world, volume):
    return world.get("persistentvolumes", volume)["metadata"]["annotations"][RETENTION_KEY]


def get_only_record(world):
    [record] = world.list_objects("configmaps", namespace="countersign")
    return record


def read_record(world):
    """Returns the only retention record's data, and the copies of objects that it holds."""
    record = get_only_record(world)
    packed = base64.b64decode(record["binaryData"]["objects.json.gz"])
    return json.loads(record["data"]["record"]), json.loads(gzip.decompress(packed))
