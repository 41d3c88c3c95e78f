"""Changes the stored evidence (coverage.py), which several processes write."""

import logging
from collections.abc import Callable
from typing import Final

from countersign.features.undo.history.coverage import (
    COVERAGE,
    Coverage,
    build_coverage_config_map,
    parse_coverage,
)
from countersign.kube.api import Api, ApiError, Clock, ConflictError, NotFoundError
from countersign.kube.document import Json

_log: Final = logging.getLogger(__name__)

_ATTEMPTS: Final = 5
_TIMEOUT: Final = 3.0


class CoverageStore:
    def __init__(self, api: Api, clock: Clock, *, store: str) -> None:
        self._api = api
        self._clock = clock
        self._collection = f"/api/v1/namespaces/{store}/configmaps"
        # The ConfigMap's last metadata, while evidence is kept. If the ConfigMap disappears, this
        # is parsed instead. It has no data, so the evidence counts as damaged.
        self._remains: Json = {}

    async def update(self, change: Callable[[Coverage], object]) -> bool:
        """Apply `change`, and return whether it is stored. A conflict calls `change` again."""
        for _ in range(_ATTEMPTS):
            try:
                await self._update_once(change)
            except ConflictError:
                continue
            except ApiError as error:
                _log.warning("cannot store the evidence of recording: %s", error)
                return False
            return True
        return False

    async def _update_once(self, change: Callable[[Coverage], object]) -> None:
        path = f"{self._collection}/{COVERAGE}"
        try:
            stored = await self._api.get(path, timeout=_TIMEOUT)
        except NotFoundError:
            stored = {}
        coverage = parse_coverage(stored or self._remains, self._clock.now())
        change(coverage)
        if stored:
            self._remains = {"metadata": stored["metadata"]} if coverage.is_kept else {}
        wanted = build_coverage_config_map(coverage, stored)
        if not stored and coverage.is_kept:
            await self._api.create(self._collection, wanted, timeout=_TIMEOUT)
        elif stored and wanted["data"] != stored.get("data"):
            await self._api.replace(path, wanted, timeout=_TIMEOUT)
