"""A person and two agents delete the person's objects during a fault. Then the person runs `undo`."""

import base64
import time
from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime
from itertools import cycle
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

_RESOURCES = {"Secret": "secrets", "ConfigMap": "configmaps"}
# Who deletes what. kiro has the chart's role for agents, which does not cover Secrets.
_TURNS = (("kiro", "ConfigMap"), ("rogue", "Secret"))


class Deletions:
    """Each object holds its own name as data, so that a wrong copy does not count as restored."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._namespace = cluster.namespace("recorded")
        self._since = wait_for_evidence(cluster)  # An earlier fault's gap must excuse nothing.
        self._turns = cycle(_TURNS)
        self._deleted_by_person: dict[str, Period] = {}
        self._tried_by_agents: set[str] = set()

    def delete_as_person(self, person: LoadClient) -> None:
        name = self._create(person, "Secret")
        if name is None:
            return
        sent = time.time()  # kind's nodes use this machine's clock.
        answer = person.ordinary(TrafficKind.PEOPLE, "DELETE", self._locate("Secret", name))
        if answer is not None and (answer.ok or answer.status == httpx.codes.NOT_FOUND):
            self._deleted_by_person[name] = Period(sent, time.time())

    def delete_as_agent(self, person: LoadClient) -> None:
        """The agent tries once. Whatever it is told, the object must stay or have a copy."""
        user, kind = next(self._turns)
        name = self._create(person, kind)
        if name is None:
            return
        self._tried_by_agents.add(name)
        agent = replace(person, api=self._cluster.api_as(user))
        agent.ask(
            TrafficKind.GUARDED,
            f"delete a person's {kind} {name}",
            agent.ledger.signed,
            "DELETE",
            self._locate(kind, name),
        )

    def undo(self) -> UndoResult:
        deleted_by_agents = self._tried_by_agents - set(self._list_intact())
        selection = f"-n {self._namespace} --all-deletions --since {self._since}"
        with TemporaryDirectory() as folder:
            alice = ShellUser.at(self._cluster.paths, "alice", Path(folder))
            ran = alice.run(f"kubectl countersign undo {selection} --yes", timeout=300)
        return UndoResult(
            deleted_by_person=self._deleted_by_person,
            deleted_by_agents=deleted_by_agents,
            intact=set(self._list_intact()),
            status=ran.code,
            output=ran.text,
        )

    def _create(self, person: LoadClient, kind: str) -> str | None:
        """Returns the new object's name, or None if the API server has not confirmed it."""
        # The time in the name shows how far a lost object lies from a gap.
        name = generate_unique_name(f"at-{datetime.now(UTC):%H-%M-%S}")
        body = manifest(kind, name, data=_build_data(name))
        answer = person.ordinary(TrafficKind.PEOPLE, "POST", self._locate(kind), body=body)
        # A retry finds its work done if the first attempt's response was lost.
        if answer is not None and (answer.ok or answer.status == httpx.codes.CONFLICT):
            return name
        return None

    def _list_intact(self) -> Iterator[str]:
        for kind in _RESOURCES:
            for each in self._cluster.api.list(self._locate(kind)):
                name = each["metadata"]["name"]
                if each.get("data") == _build_data(name):
                    yield name

    def _locate(self, kind: str, name: str | None = None) -> str:
        return path(_RESOURCES[kind], name, namespace=self._namespace)


def _build_data(name: str) -> dict[str, str]:
    return {"password": base64.b64encode(name.encode()).decode()}
