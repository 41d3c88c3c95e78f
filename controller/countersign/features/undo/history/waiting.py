"""Waits at /ready-to-copy until /history, on any replica, has stored a deletion's copy (writes.py)."""

import asyncio
import math
from contextlib import suppress
from datetime import timedelta
from http import HTTPStatus
from typing import Final

from countersign.features.undo.history.drafts import Draft
from countersign.features.undo.history.entry_writer import HistoryEntryWriter, HistoryWriteFailure
from countersign.features.undo.history.storage import (
    build_secret_for_entry_body,
    is_permanent_write_error,
    name_deletion_entry,
)
from countersign.kube.api import ALREADY_EXISTS, Api, ApiError, Clock

# Seconds.
_MAX_WAIT: Final = 4.0
_FIRST_PAUSE: Final = 0.002
_MAX_PAUSE: Final = 0.25
_ETCD_CHECK_INTERVAL: Final = 2.0

_CLOCK_DIFFERENCE: Final = timedelta(seconds=10)
"""By how much the times may differ at which two replicas get the same deletion."""
_EXISTING_CONFIG_MAP: Final = "kube-root-ca.crt"


class CopyWaiter:
    """An `EntryWriter` for deletions that waits until /history, on any replica, has written the entry.

    `writer` is that of this replica.
    """

    def __init__(self, api: Api, clock: Clock, writer: HistoryEntryWriter, *, store: str) -> None:
        self._api = api
        self._clock = clock
        self._writer = writer
        self._root = f"/api/v1/namespaces/{store}"
        self._etcd_checked_at = -math.inf
        self._is_etcd_full = False

    async def write(
        self, draft: Draft, *, timeout: float | None = None
    ) -> HistoryWriteFailure | None:
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout or _MAX_WAIT):
                return await self._wait_for_entry(draft)
        return HistoryWriteFailure(0)

    async def write_in_background(self, draft: Draft) -> None:
        """Do nothing, since nobody waits for such an entry."""

    async def _wait_for_entry(self, draft: Draft) -> HistoryWriteFailure | None:
        entry = draft.entry
        # Around a full minute, the other call may have chosen another name.
        times = (entry.at - _CLOCK_DIFFERENCE, entry.at + _CLOCK_DIFFERENCE)
        other_names = {name_deletion_entry(entry._replace(at=time)) for time in times}
        names = [entry.name, *(other_names - {entry.name})]
        pause = _FIRST_PAUSE
        while True:
            await asyncio.sleep(pause)
            for name in names:
                if running := self._writer.get_running_write(name):
                    return await asyncio.shield(running)
                if await self._is_stored(name, draft):
                    return None
            if self._is_etcd_full or pause == _MAX_PAUSE:
                await self._check_etcd()
            if self._is_etcd_full:
                return HistoryWriteFailure(HTTPStatus.INTERNAL_SERVER_ERROR, is_permanent=True)
            pause = min(3 * pause, _MAX_PAUSE)

    async def _is_stored(self, name: str, draft: Draft) -> bool:
        """Whether the entry's ConfigMap exists, and its Secret if it has one."""
        try:
            config_map = await self._api.get(f"{self._root}/configmaps/{name}")
            if not draft.entry.sealed:
                return True
            # We may not read Secrets, but a dry run says whether the name is taken.
            secret = build_secret_for_entry_body(config_map, b"", draft.labels)
            await self._api.create(f"{self._root}/secrets?dryRun=All", secret)
        except ApiError as error:
            return error.reason == ALREADY_EXISTS
        return False

    async def _check_etcd(self) -> None:
        """Find out whether etcd is full, so that no replica can write the entry.

        A dry run does not reach etcd. Creating an object that exists does, and stores nothing.
        """
        now = self._clock.monotonic()
        if now < self._etcd_checked_at + _ETCD_CHECK_INTERVAL:
            return
        self._etcd_checked_at = now
        collection = f"{self._root}/configmaps"
        metadata = {"name": _EXISTING_CONFIG_MAP}
        duplicate = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}
        try:
            await self._api.get(f"{collection}/{_EXISTING_CONFIG_MAP}")
            await self._api.create(collection, duplicate)
        except ApiError as error:
            self._is_etcd_full = is_permanent_write_error(error)
