"""Stores what the webhook has answered to each agent's recent `helm uninstall`.

Helm ignores a denial of its first request, and sends the next ones milliseconds later, perhaps to
another replica. No cache has to show the reason by then, and in a lockdown or at the limit of
requests no change request does. So all replicas read the verdict from one ConfigMap.

That ConfigMap is no record. If it cannot be written, the stop still protects a release whose
change requests are pending (decision/blocks.py).
"""

import logging
from collections import Counter
from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime
from functools import partial
from typing import Final

from pydantic import BaseModel, ValidationError

from countersign.api.digests import hash_canonical_json
from countersign.cache.shared_reads import SharedReads
from countersign.kube.api import Api, ApiError, Clock, ConflictError, NotFoundError
from countersign.kube.document import JsonObject, get_string_map

_log: Final = logging.getLogger(__name__)

_NAME: Final = "uninstallations"
_MAX_VERDICTS: Final = 100  # So many always fit into the ConfigMap.
_TIMEOUT: Final = 3.0


class UninstallationVerdict(BaseModel, frozen=True):
    username: str
    release: str
    attempt: str = ""
    """As in the mark of its change requests (api/helm.py)."""
    update: str
    """A digest of the update of the release's record that was judged."""
    record_uid: str
    plan: str
    """A digest of the record's `UninstallPlan`."""
    hooks: tuple[str, ...]
    """A short digest of each of `UninstallPlan.hook_names`."""
    at: datetime
    until: datetime
    denial: str = ""
    """The message, or "" if the uninstallation may finish."""
    causes: tuple[tuple[str, str], ...] = ()


class VerdictStore:
    """Only `list_verdicts` raises ApiError. The other methods log it."""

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
        changes: dict[str, str | None] = {}
        with suppress(ApiError):
            stored = await self._read()
            changes = dict.fromkeys(stored.keys() - self._select_current(stored).keys())
        changes[_build_key(verdict.username, verdict.release)] = verdict.model_dump_json()
        await self._write(changes)

    async def forget(self, username: str, release: str) -> None:
        key = _build_key(username, release)
        with suppress(ApiError):
            if key in await self._read():
                await self._write({key: None})

    def _select_current(self, stored: Mapping[str, str]) -> dict[str, UninstallationVerdict]:
        """The verdicts that have not expired, by key. Each user's newest comes first.

        If they are too many, the users who have most lose their oldest.
        """
        now = self._clock.now()
        verdicts = {}
        for key, text in stored.items():
            with suppress(ValidationError):
                verdicts[key] = UninstallationVerdict.model_validate_json(text)
        counts = Counter[str]()
        ranks = {}
        for key in sorted(verdicts, key=lambda key: verdicts[key].at, reverse=True):
            if now < verdicts[key].until:
                counts[verdicts[key].username] += 1
                ranks[key] = counts[verdicts[key].username]
        return {key: verdicts[key] for key in sorted(ranks, key=ranks.__getitem__)[:_MAX_VERDICTS]}

    async def _read(self) -> Mapping[str, str]:
        read = partial(self._api.get, self._path, timeout=_TIMEOUT)
        try:
            return get_string_map(await self._reads.join(self._path, read), "data")
        except NotFoundError:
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
