"""Volumes with the reclaim policy Delete, whose PVCs people delete during a fault.

Kubernetes removes such a volume together with its disk, so a disk exists as long as its volume.
Each method raises HarnessError.
"""

import time
from collections.abc import Sequence
from itertools import cycle
from pathlib import Path
from tempfile import TemporaryDirectory

import httpx

from countersign.api.names import RELEASED_PREFIX
from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.chart import NAMESPACE
from tests.controlplane.cluster import Cluster
from tests.controlplane.errors import HarnessError
from tests.controlplane.objects import claim, unique_name, volume
from tests.e2e._disks import KEPT, wait_until_marked
from tests.support.person import ShellUser

_PATIENCE = 90.0


class Disks:
    """Each disk has a volume and a PVC, both with the disk's name."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._namespace = cluster.namespace("disks")
        self._pvcs = path("persistentvolumeclaims", namespace=self._namespace)

    def create(self, count: int) -> list[str]:
        """Returns the names, once the operator has marked each volume."""
        names = [unique_name("disk") for _ in range(count)]
        for name in names:
            body = volume(name, policy="Delete")
            body["spec"]["hostPath"] = {"path": f"/tmp/{name}"}  # Kubernetes deletes no other path.
            self._cluster.api.create(path("persistentvolumes"), body)
            body = claim(name)
            body["spec"]["volumeName"] = name
            self._cluster.api.create(self._pvcs, body)
        for name in names:
            wait_until_marked(self._cluster, name)
        return names

    def delete_pvcs(self, names: Sequence[str], *, pause: float = 0) -> None:
        """Two people take turns. Like any client, they repeat what the API server did not answer."""
        for name, person in zip(names, cycle(("alice", "dave")), strict=False):
            waiting.until(
                lambda name=name, person=person: self._try_to_delete(name, person),
                f"{person} was to delete the PVC {name}",
                timeout=_PATIENCE,
            )
            time.sleep(pause)

    def _try_to_delete(self, name: str, person: str) -> bool:
        try:
            answer = self._cluster.api_as(person).request("DELETE", f"{self._pvcs}/{name}")
        except httpx.TransportError:
            return False
        return answer.ok or answer.status == httpx.codes.NOT_FOUND

    def lose_unmarked_disk(self, name: str) -> None:
        """The control: Kubernetes is at work, and deletes a disk that lacks our mark."""
        url = path("persistentvolumes", name)
        self._cluster.api.patch(url, {"metadata": {"labels": {KEPT: None}}})
        self.delete_pvcs([name])
        self._cluster.api.wait_gone(url, timeout=_PATIENCE)

    def wait_until_held(self, names: Sequence[str]) -> None:
        """The PVCs are gone, and no operator has touched the volumes."""
        for name in names:
            self._cluster.api.wait_gone(f"{self._pvcs}/{name}")
        self._wait_for(names, "Bound", "Delete")

    def restore(self, names: Sequence[str]) -> None:
        self._wait_for(names, "Released", "Retain")
        for name in names:
            self._wait_for_record(name)
        with TemporaryDirectory() as folder:
            alice = ShellUser.at(self._cluster.paths, "alice", Path(folder))
            ran = alice.run(f"kubectl countersign undo {self._namespace} --yes", timeout=300)
        # The exit status says nothing here: it is 1 whenever the history has a gap.
        bound = {
            pvc["spec"]["volumeName"]
            for pvc in self._cluster.api.list(self._pvcs)
            if pvc["status"]["phase"] == "Bound"
        }
        if bound != set(names):
            raise HarnessError(f"undo did not restore each disk:\n{ran.text}")

    def _wait_for_record(self, name: str) -> None:
        """`undo` finds a disk by the record that the operator writes after the release."""
        uid = self._cluster.api.get(path("persistentvolumes", name))["spec"]["claimRef"]["uid"]
        url = path("configmaps", RELEASED_PREFIX + uid, namespace=NAMESPACE)
        waiting.until(lambda: self._cluster.api.exists(url), f"{url} was to exist")

    def _wait_for(self, names: Sequence[str], phase: str, policy: str) -> None:
        def list_others() -> str:
            found = {
                each["metadata"]["name"]: (
                    each["status"]["phase"],
                    each["spec"]["persistentVolumeReclaimPolicy"],
                )
                for each in self._cluster.api.list(path("persistentvolumes"))
            }
            if gone := [name for name in names if name not in found]:
                raise HarnessError(f"{len(gone)} of {len(names)} disks are gone, first: {gone[0]}")
            return ", ".join(
                f"{name} is {found[name]}" for name in names if found[name] != (phase, policy)
            )

        waiting.until_no_obstacle(
            list_others, f"each volume was to be {phase} and on {policy}", timeout=_PATIENCE
        )
