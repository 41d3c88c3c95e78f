"""Finds out by trial writes whether the history can be written, and reports it."""

from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Final

from countersign.api.history import store_of
from countersign.api.retention import HISTORY_WRITABLE
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.history.storage import trial_write
from countersign.kube.api import Api, Clock
from countersign.operator.reports import Condition, Report
from countersign.operator.status import StatusBoard

_EVERY: Final = timedelta(seconds=3)
_SECONDS: Final = 3.0


class StoreHealth:
    """`gauge` takes whether the last trial failed. `enabled`: whether the history is on."""

    def __init__(
        self,
        api: Api,
        clock: Clock,
        statuses: StatusBoard,
        gauge: Callable[[bool], object],
        *,
        namespace: str,
        enabled: bool = True,
    ) -> None:
        self._api = api
        self._clock = clock
        self._statuses = statuses
        self._gauge = gauge
        self._store = store_of(namespace)
        self._enabled = enabled
        self._tried: datetime | None = None
        self._fault = ""
        self.failed_at: datetime | None = None
        """When a trial of this process last failed."""

    async def fault(self) -> str:
        """Why the history cannot be written, by a trial of the last three seconds; "" if it can."""
        now = self._clock.now()
        if self._enabled and not (self._tried and self._tried <= now < self._tried + _EVERY):
            # One failure may be a connection that has just closed.
            self._fault = await self._trial() and await self._trial()
            self._tried = self._clock.now()
            self.failed_at = self._tried if self._fault else self.failed_at
        return self._fault

    async def _trial(self) -> str:
        return await trial_write(self._api, self._store, self._clock.now(), timeout=_SECONDS)

    async def reconcile(self, snapshot: Snapshot) -> datetime | None:
        """Raises ApiError."""
        fault = await self.fault()
        self._gauge(bool(fault))
        if snapshot.default is not None:
            await self._statuses.report(
                Report("protectedenvironments", snapshot.default.meta, (self._condition(fault),))
            )
        return self._tried + _EVERY if self._tried else None

    def _condition(self, fault: str) -> Condition:
        if not self._enabled:
            return Condition(
                HISTORY_WRITABLE,
                None,
                "Disabled",
                "The history is disabled (the chart's value history.enabled).",
            )
        if fault:
            message = (
                "The history cannot be written, so changes that are made now cannot be undone. Remove the cause, such as a quota or a policy. "
                f"A test write to the namespace {self._store} failed: {fault}"
            )
            return Condition(HISTORY_WRITABLE, holds=False, reason="TrialFailed", message=message)
        message = f"The namespace {self._store} accepts new history entries."
        return Condition(HISTORY_WRITABLE, holds=True, reason="TrialPassed", message=message)
