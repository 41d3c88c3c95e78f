"""What the tests of kept deletions have in common: disks, rounds of the operator, and the
records.
"""

from datetime import timedelta
from typing import Any

from tests.support.objects import HOUR, MINUTE
from tests.support.operator import Operator
from tests.support.replicas import Story
from tests.support.world import Json, World, path_of
from tests.webhook._reviews import approved

DAY = 24 * HOUR
MARK = "kube-countersign.dev/kept"


def disk(world: World, claim: str = "ledger", *, policy: str = "Delete", **metadata: Any) -> str:
    """A bound claim, and the name of its volume."""
    name = f"pv-{claim}"
    spec, capacity = {"volumeName": name, "storageClassName": "fast"}, {"storage": "50Gi"}
    path = path_of("persistentvolumeclaims", claim, namespace="payments")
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


def see(operator: Operator, *, after: timedelta = timedelta()) -> Json:
    """A round of both; the status of the newest change request."""
    operator.clock.forward(after)
    for service in (operator.lifecycle, operator.keeping, operator.keeping):
        operator.watches.tell_all()
        operator.look(service)
    for document in operator.world.listed("changerequests"):
        operator.statuses.observe("changerequests", "MODIFIED", document)
    found: Json = [{}, *operator.world.listed("changerequests")][-1].get("status", {})
    return found


def policy(world: World, volume: str) -> tuple[str, bool]:
    """Its reclaim policy, and whether it is marked."""
    found = world.get("persistentvolumes", volume) or {}
    metadata = found["metadata"]
    marks = [MARK in metadata.get(member, {}) for member in ("labels", "annotations")]
    assert marks[0] == marks[1]
    return found["spec"]["persistentVolumeReclaimPolicy"], marks[0]


def phase(world: World, volume: str, now: str, uid: str = "") -> None:
    """As kube-controller-manager writes it; with `uid`, for a claim that it has bound."""

    def write(document: Json) -> None:
        document["status"] = {"phase": now}
        if uid:
            document["spec"]["claimRef"]["uid"] = uid

    world.update("persistentvolumes", volume, write)


def record(world: World, name: str) -> Json | None:
    return world.get("configmaps", name, namespace="countersign")


def annotate(world: World, name: str, **notes: str) -> None:
    marks = {f"kube-countersign.dev/{key}": value for key, value in notes.items()}
    world.update(
        "configmaps",
        name,
        lambda document: document["metadata"].setdefault("annotations", {}).update(marks),
        namespace="countersign",
    )


def deleted(story: Story, operator: Operator, *volumes: str) -> str:
    """The namespace payments, signed for, kept and deleted. Returns its change request."""
    request = approved(story)
    assert see(operator)["outcome"] == "Approved"
    assert story.delete().allowed
    story.world.delete("namespaces", "payments")
    for volume in volumes:
        phase(story.world, volume, "Released")
    assert see(operator, after=MINUTE)["outcome"] == "Executed"
    return request
