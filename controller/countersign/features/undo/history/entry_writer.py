"""Writes entries into the history's namespace."""

import asyncio
import logging
from typing import Final, NamedTuple

from prometheus_client import CollectorRegistry, Counter

from countersign.api.history import METADATA_DROPPED
from countersign.features.undo.history.creations import CreationLookup
from countersign.features.undo.history.drafts import Draft
from countersign.features.undo.history.entry import CREATE, DELETE, UPDATE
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
_MAX_INCOMPLETE_ENTRIES: Final = 1000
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

    def __str__(self) -> str:
        if self.is_metadata_dropped:
            return self.description
        return f"writing the history failed with HTTP status {self.status}"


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
        self._writing: dict[object, asyncio.Task[HistoryWriteFailure | None]] = {}
        # History ConfigMaps whose accompanying Secret could not be created. They are reused, since
        # a controller retries for an hour and must not add a ConfigMap each time.
        self._incomplete_entries: dict[object, JsonObject] = {}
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

    def _start_write(self, draft: Draft) -> asyncio.Task[HistoryWriteFailure | None]:
        """Return the task that writes the entry, and start it unless it is already running.

        Two webhook entries may report the same deletion, and then share one write. Cluster copies
        of different times share none: their time links a CRD's objects to the attempt that counted
        them.
        """
        entry = draft.entry
        key: object = entry.name
        if entry.operation == DELETE and entry.uid:
            attempt = entry.at if entry.is_cluster_copy else None
            key = (entry.uid, entry.based_on, entry.username, entry.destroys, attempt)
        if entry.operation == CREATE:
            self._creations.remember(entry.name)
        if key not in self._writing:
            task = asyncio.create_task(self._create_config_map_and_secret(key, draft))
            self._writing[key] = task
            task.add_done_callback(lambda _: self._writing.pop(key))
        return self._writing[key]

    async def _create_config_map_and_secret(
        self, retry_key: object, draft: Draft
    ) -> HistoryWriteFailure | None:
        entry = draft.entry
        stored = self._incomplete_entries.pop(retry_key, None)
        try:
            stored = stored or await self._api.create(
                f"{self._root}/configmaps",
                build_entry_config_map(entry, draft.body, draft.environments, draft.labels),
                timeout=self._write_timeout,
            )
            if entry.sealed:
                await self._create_entry_secret(stored, draft)
        except ApiError as error:
            is_taken = error.reason == ALREADY_EXISTS and not stored
            if is_taken and entry.operation == CREATE:
                return None  # Another replica has recorded the same creation (routing.py).
            if is_taken and entry.operation == UPDATE:
                # An earlier attempt to suspend the same GitOps resource already used this history
                # entry's name, so generate a new name (agent_rules/deployer_suspensions.py).
                renamed = entry._replace(name=generate_entry_name())
                return await self.write(draft._replace(entry=renamed))
            if stored and len(self._incomplete_entries) >= _MAX_INCOMPLETE_ENTRIES:
                del self._incomplete_entries[next(iter(self._incomplete_entries))]
            if stored and not entry.destroys:  # An agent may retry after that entry has expired.
                self._incomplete_entries[retry_key] = stored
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
