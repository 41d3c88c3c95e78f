"""Stores what the webhook has answered to each agent's `helm uninstall` in the last minute.

Helm ignores a denial of its first request, and sends the next ones milliseconds later, perhaps to
another replica. No cache has to show the reason by then, and in a lockdown or at the limit of
requests no change request does. So all replicas read the verdict from one ConfigMap.

That ConfigMap is no record. If it cannot be used, the stop still protects a release whose change
requests are pending (decision/stop.py).
"""

import logging
from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime, timedelta
from functools import partial
from typing import Final

from pydantic import BaseModel, ValidationError

from countersign.api.digests import hash_canonical_json
from countersign.cache.shared_reads import SharedReads
from countersign.kube.api import Api, ApiError, Clock, ConflictError, NotFoundError
from countersign.kube.document import JsonObject, get_string_map

_log: Final = logging.getLogger(__name__)

LIFETIME: Final = timedelta(minutes=1)
_NAME: Final = "uninstallations"
_MAX_VERDICTS: Final = 100  # The newest ones stay, so that they always fit into the ConfigMap.
_TIMEOUT: Final = 3.0


class UninstallationVerdict(BaseModel, frozen=True):
    username: str
    release: str
    until: datetime
    hooks: tuple[str, ...]
    """See `UninstallPlan.hooks`."""
    denial: str = ""
    """The message, or "" if the uninstallation may finish."""
    causes: tuple[tuple[str, str], ...] = ()


class VerdictStore:
    """Its methods log an error of the API server, and do not raise it."""

    def __init__(self, api: Api, clock: Clock, *, store: str) -> None:
        self._api = api
        self._clock = clock
        self._collection = f"/api/v1/namespaces/{store}/configmaps"
        self._path = f"{self._collection}/{_NAME}"
        self._reads = SharedReads[JsonObject]()

    async def list_verdicts(self, username: str) -> list[UninstallationVerdict]:
        """The user's current verdicts, the newest first."""
        current = self._select_current(await self._read())
        return [verdict for verdict in current.values() if verdict.username == username]

    async def put(self, verdict: UninstallationVerdict) -> None:
        stored = await self._read()
        current = self._select_current(stored)
        changes: dict[str, str | None] = dict.fromkeys(stored.keys() - current.keys())
        changes[_build_key(verdict.username, verdict.release)] = verdict.model_dump_json()
        await self._write(changes)

    async def forget(self, username: str, release: str) -> None:
        key = _build_key(username, release)
        if key in await self._read():
            await self._write({key: None})

    def _select_current(self, stored: Mapping[str, str]) -> dict[str, UninstallationVerdict]:
        """The verdicts that have not expired, by key, the newest first."""
        verdicts = {}
        for key, text in stored.items():
            with suppress(ValidationError):
                verdicts[key] = UninstallationVerdict.model_validate_json(text)
        keys = sorted(verdicts, key=lambda key: verdicts[key].until, reverse=True)
        now = self._clock.now()
        return {key: verdicts[key] for key in keys[:_MAX_VERDICTS] if now < verdicts[key].until}

    async def _read(self) -> Mapping[str, str]:
        try:
            read = partial(self._api.get, self._path, timeout=_TIMEOUT)
            return get_string_map(await self._reads.join(self._path, read), "data")
        except NotFoundError:
            return {}
        except ApiError as error:
            _log.warning("reading the verdicts on Helm uninstallations failed: %s", error)
            return {}

    async def _write(self, changes: Mapping[str, str | None]) -> None:
        """Changes only these keys, so that replicas never conflict. None removes a key."""
        empty = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": _NAME}}
        try:
            try:
                await self._api.patch(self._path, {"data": changes}, timeout=_TIMEOUT)
            except NotFoundError:
                with suppress(ConflictError):
                    await self._api.create(self._collection, empty, timeout=_TIMEOUT)
                await self._api.patch(self._path, {"data": changes}, timeout=_TIMEOUT)
        except ApiError as error:
            _log.warning("storing the verdict on a Helm uninstallation failed: %s", error)


def _build_key(username: str, release: str) -> str:
    return hash_canonical_json([username, release])
