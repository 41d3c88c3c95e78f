"""Writes entries into the history's namespace."""

import asyncio
import logging
from collections.abc import Mapping
from typing import Final, NamedTuple

from prometheus_client import CollectorRegistry, Counter

from countersign.features.undo.history.entry import DELETE, UPDATE, Entry
from countersign.features.undo.history.storage import (
    config_map,
    is_permanent,
    new_name,
    sealed_body,
)
from countersign.kube.api import Api, ApiError, ConflictError
from countersign.kube.document import JsonObject

_log: Final = logging.getLogger(__name__)

_SECONDS: Final = 4.0
_MOST_UNSEALED: Final = 1000


class Failure(NamedTuple):
    """Without the API server's message, since a policy that denies a Secret may quote it."""

    status: int
    is_permanent: bool

    def __str__(self) -> str:
        return f"writing the history failed with HTTP status {self.status}"


class EntryWriter:
    def __init__(self, api: Api, registry: CollectorRegistry, *, store: str) -> None:
        self._api = api
        self._root = f"/api/v1/namespaces/{store}"
        self._writing: dict[object, asyncio.Task[Failure | None]] = {}
        # ConfigMaps whose Secret failed. A controller retries for an hour, and must not add a
        # ConfigMap each time.
        self._unsealed: dict[object, JsonObject] = {}
        self._counted = Counter(
            "countersign_history_changes_total",
            "Changes for the history, by whether they were recorded.",
            ["kept"],
            registry=registry,
        )
        self._counted.labels("false")

    async def write(
        self, entry: Entry, packed: bytes, environments: str, labels: Mapping[str, str]
    ) -> Failure | None:
        """The write goes on if the caller is cancelled.

        Two entries of the webhook configuration may show one deletion; they share one write.
        """
        is_deletion = entry.operation == DELETE and entry.uid
        key = (entry.uid, entry.based_on, entry.username) if is_deletion else entry.name
        if key not in self._writing:
            task = asyncio.create_task(self._write(key, entry, packed, environments, labels))
            self._writing[key] = task
            task.add_done_callback(lambda _: self._writing.pop(key))
        return await asyncio.shield(self._writing[key])

    async def _write(
        self, key: object, entry: Entry, packed: bytes, environments: str, labels: Mapping[str, str]
    ) -> Failure | None:
        stored = self._unsealed.pop(key, None)
        try:
            stored = stored or await self._api.create(
                f"{self._root}/configmaps",
                config_map(entry, packed, environments, labels),
                timeout=_SECONDS,
            )
            if entry.sealed:
                await self._seal(stored, packed, labels)
        except ApiError as error:
            if "already exists" in str(error) and not stored and entry.operation == UPDATE:
                # An earlier attempt at the same suspension has the name (agent_rules/deployer_suspensions.py).
                return await self.write(
                    entry._replace(name=new_name()), packed, environments, labels
                )
            if stored and len(self._unsealed) >= _MOST_UNSEALED:
                del self._unsealed[next(iter(self._unsealed))]
            if stored:
                self._unsealed[key] = stored
            _log.error(
                "not kept: %s of %a by %a: HTTP status %d",
                entry.operation,
                entry.place.words,
                entry.username,
                error.status,
            )
            self._counted.labels("false").inc()
            return Failure(error.status, is_permanent(error))
        self._counted.labels("false" if entry.lost else "true").inc()
        return None

    async def _seal(self, owner: JsonObject, packed: bytes, labels: Mapping[str, str]) -> None:
        body = sealed_body(owner, packed, labels)
        try:
            await self._api.create(f"{self._root}/secrets", body, timeout=_SECONDS)
        except ConflictError as error:
            # Otherwise an earlier write was stored, although its answer was lost.
            if "already exists" not in str(error):
                raise
