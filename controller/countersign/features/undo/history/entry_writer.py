"""Writes entries into the history's namespace."""

import asyncio
import logging
from typing import Final, NamedTuple, Protocol, override

from prometheus_client import CollectorRegistry, Counter

from countersign.api.history import METADATA_DROPPED
from countersign.features.undo.history.creations import CreationLookup
from countersign.features.undo.history.drafts import Draft
from countersign.features.undo.history.entry import CREATE, UPDATE
from countersign.features.undo.history.storage import (
    build_entry_config_map,
    build_secret_for_entry_body,
    generate_entry_name,
    is_metadata_dropped_error,
    is_permanent_write_error,
    is_too_large_error,
)
from countersign.kube.api import ALREADY_EXISTS, Api, ApiError
from countersign.kube.document import JsonObject

_log: Final = logging.getLogger(__name__)

_WRITE_TIMEOUT: Final = 4.0
# The limit on writes that continue after the admission response. Beyond that, updates and creations
# wait for their write, which bounds memory use.
_MAX_BACKGROUND_WRITES: Final = 16


class HistoryWriteFailure(NamedTuple):
    """A failed history write.

    It omits the API server's message, since a policy that denies a Secret may quote its contents.
    `status` is 0 if there is no answer yet.
    """

    status: int
    is_permanent: bool = False
    is_too_large: bool = False
    is_metadata_dropped: bool = False

    @property
    def description(self) -> str:
        if self.is_metadata_dropped:
            return f"{METADATA_DROPPED} from the history's entries"
        if not self.status:
            return "the history has not answered in time"
        return "the history could not be written"

    @override
    def __str__(self) -> str:
        if self.is_metadata_dropped or not self.status:
            return self.description
        return f"writing the history failed with HTTP status {self.status}"


class EntryWriter(Protocol):
    """Gets entries stored: `HistoryEntryWriter` writes them, and `CopyWaiter` waits for that."""

    async def write(
        self, draft: Draft, *, timeout: float | None = None
    ) -> HistoryWriteFailure | None:
        """Return None once the entry is stored, or else why it is not."""

    async def write_in_background(self, draft: Draft) -> None:
        """Return without knowing whether the entry is stored."""


def create_changes_counter(registry: CollectorRegistry) -> Counter:
    counter = Counter(
        "countersign_history_changes_total",
        "Changes for the history, by whether they were recorded.",
        ["kept"],
        registry=registry,
    )
    counter.labels("false")
    counter.labels("true")
    return counter


class HistoryEntryWriter:
    def __init__(
        self,
        api: Api,
        changes_counter: Counter,
        creations: CreationLookup,
        *,
        store: str,
        write_timeout: float = _WRITE_TIMEOUT,
    ) -> None:
        self._api = api
        self._write_timeout = write_timeout
        self._creations = creations
        self._root = f"/api/v1/namespaces/{store}"
        self._writing: dict[str, asyncio.Task[HistoryWriteFailure | None]] = {}
        self._changes_counter = changes_counter

    async def write(
        self, draft: Draft, *, timeout: float | None = None
    ) -> HistoryWriteFailure | None:
        """Write an entry. The write continues after the timeout, and if the caller is cancelled."""
        task = self._start_write(draft)
        await asyncio.wait([task], timeout=timeout)
        return task.result() if task.done() else HistoryWriteFailure(0)

    async def write_in_background(self, draft: Draft) -> None:
        task = self._start_write(draft)
        if len(self._writing) > _MAX_BACKGROUND_WRITES:
            await asyncio.wait([task])

    async def drain(self) -> None:
        """Wait for the writes that continue after their review was answered."""
        await asyncio.gather(*self._writing.values())

    def get_running_write(self, name: str) -> asyncio.Task[HistoryWriteFailure | None] | None:
        return self._writing.get(name)

    def _start_write(self, draft: Draft) -> asyncio.Task[HistoryWriteFailure | None]:
        """Return the task that writes the entry, and start it unless it is already running.

        Two webhook entries may report the same deletion, and then share one write.
        """
        name = draft.entry.name
        if draft.entry.operation == CREATE:
            self._creations.remember(name)
        if name not in self._writing:
            task = asyncio.create_task(self._create_config_map_and_secret(draft))
            self._writing[name] = task
            task.add_done_callback(lambda _: self._writing.pop(name))
        return self._writing[name]

    async def _create_config_map_and_secret(self, draft: Draft) -> HistoryWriteFailure | None:
        entry = draft.entry
        try:
            stored = await self._create_config_map(draft)
            if entry.sealed:
                await self._create_entry_secret(stored, draft)
        except ApiError as error:
            _log.error(
                "not kept: %s of %a by %a: HTTP status %d",
                entry.operation,
                entry.place.key,
                entry.username,
                error.status,
            )
            self._changes_counter.labels("false").inc()
            return HistoryWriteFailure(
                error.status,
                is_permanent_write_error(error),
                is_too_large_error(error),
                is_metadata_dropped=is_metadata_dropped_error(error),
            )
        self._changes_counter.labels("false" if entry.lost else "true").inc()
        return None

    async def _create_config_map(self, draft: Draft) -> JsonObject:
        """Return the entry's stored ConfigMap, which another call may have created."""
        entry = draft.entry
        collection = f"{self._root}/configmaps"
        body = build_entry_config_map(entry, draft.body, draft.environments, draft.labels)
        try:
            return await self._api.create(collection, body, timeout=self._write_timeout)
        except ApiError as error:
            if error.reason != ALREADY_EXISTS:
                raise
        if entry.operation == UPDATE or entry.object_count:
            # The earlier attempt has other contents: it suspended the same GitOps object in another
            # way (agent_rules/deployer_suspensions.py), or counted other objects of the same CRD.
            renamed = entry._replace(name=generate_entry_name())
            return await self._create_config_map(draft._replace(entry=renamed))
        return await self._api.get(f"{collection}/{entry.name}", timeout=self._write_timeout)

    async def _create_entry_secret(self, owner_config_map: JsonObject, draft: Draft) -> None:
        body = build_secret_for_entry_body(
            owner_config_map, draft.body, draft.labels, draft.entry.body_key
        )
        try:
            await self._api.create(f"{self._root}/secrets", body, timeout=self._write_timeout)
        except ApiError as error:
            # If the Secret exists, an earlier write was stored, and only its response was lost.
            if error.reason != ALREADY_EXISTS:
                raise
