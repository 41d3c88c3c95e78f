"""A person deletes Secrets during a fault, and then runs `undo`."""

import base64
import time
from datetime import UTC, datetime
from pathlib import Path
from tempfile import TemporaryDirectory

import httpx

from tests.chaos.copies import Period, UndoResult
from tests.chaos.ledger import TrafficKind
from tests.chaos.load import LoadClient, generate_unique_name
from tests.controlplane.api import path
from tests.controlplane.cluster import Cluster
from tests.controlplane.objects import manifest
from tests.e2e._recording import wait_for_evidence
from tests.support.person import ShellUser


class SecretDeleter:
    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._namespace = cluster.namespace("recorded")
        self._secrets = path("secrets", namespace=self._namespace)
        self._since = wait_for_evidence(cluster)  # An earlier fault's gap must excuse nothing.
        self._deleted: dict[str, Period] = {}

    def create_and_delete(self, actor: LoadClient) -> None:
        # The time in the name shows how far a lost Secret lies from a gap.
        name = generate_unique_name(f"at-{datetime.now(UTC):%H-%M-%S}")
        secret = manifest("Secret", name, data=_build_data(name))
        answer = actor.ordinary(TrafficKind.PEOPLE, "POST", self._secrets, body=secret)
        # A retry finds its work done if the first attempt's response was lost.
        if answer is None or not (answer.ok or answer.status == httpx.codes.CONFLICT):
            return
        sent = time.time()  # kind's nodes use this machine's clock.
        answer = actor.ordinary(TrafficKind.PEOPLE, "DELETE", f"{self._secrets}/{name}")
        if answer is not None and (answer.ok or answer.status == httpx.codes.NOT_FOUND):
            self._deleted[name] = Period(sent, time.time())

    def undo(self) -> UndoResult:
        selection = f"-n {self._namespace} --all-deletions --since {self._since}"
        with TemporaryDirectory() as folder:
            alice = ShellUser.at(self._cluster.paths, "alice", Path(folder))
            ran = alice.run(f"kubectl countersign undo {selection} --yes", timeout=300)
        restored = set()
        for secret in self._cluster.api.list(self._secrets):
            name = secret["metadata"]["name"]
            if name in self._deleted and secret.get("data") == _build_data(name):
                restored.add(name)
        return UndoResult(self._deleted, restored, ran.code, ran.text)


def _build_data(name: str) -> dict[str, str]:
    return {"password": base64.b64encode(name.encode()).decode()}
