"""Checks with dry-run writes whether the history can be written.

It reports the result in a condition and a metric.
"""

from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Final

from countersign.api.history import get_history_namespace
from countersign.api.retention import HISTORY_WRITABLE, REASON_METADATA_DROPPED
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.history.storage import (
    is_metadata_dropped_error,
    is_permanent_write_error,
    probe_history_store,
)
from countersign.kube.api import Api, ApiError, Clock
from countersign.operator.reports import Condition, StatusReport
from countersign.operator.status import StatusWriter

_PROBE_INTERVAL: Final = timedelta(seconds=3)
_PROBE_TIMEOUT: Final = 3.0
_BUSY_TOLERATED: Final = timedelta(minutes=1)


class HistoryHealthReconciler:
    """Probes the history store, and reports whether changes can be recorded.

    `gauge` receives True if the probe fails or the history's webhook is not configured. `enabled`
    says whether the history is on. `get_webhook_error` says why its webhook is not configured.
    """

    def __init__(
        self,
        api: Api,
        clock: Clock,
        statuses: StatusWriter,
        gauge: Callable[[bool], object],
        *,
        namespace: str,
        get_webhook_error: Callable[[], str],
        enabled: bool = True,
    ) -> None:
        self._api = api
        self._clock = clock
        self._statuses = statuses
        self._gauge = gauge
        self._store = get_history_namespace(namespace)
        self._get_webhook_error = get_webhook_error
        self._enabled = enabled
        self._probed_at: datetime | None = None
        self._error: ApiError | None = None
        self._failing_since: datetime | None = None
        self.failed_at: datetime | None = None
        """When a probe by this process last failed."""

    async def get_write_error(self) -> str:
        """Return why the history cannot be written, or "" if it can or is disabled.

        The result is at most three seconds old.
        """
        now = self._clock.now()
        if self._enabled and not (
            self._probed_at and self._probed_at <= now < self._probed_at + _PROBE_INTERVAL
        ):
            self._error = await self._probe_history_store()
            self._probed_at = self._clock.now()
            self.failed_at = self._probed_at if self._error else self.failed_at
        return str(self._error) if self._error else ""

    async def _probe_history_store(self) -> ApiError | None:
        now = self._clock.now()
        error = await probe_history_store(self._api, self._store, now, timeout=_PROBE_TIMEOUT)
        if error is None:
            self._failing_since = None
            return None
        self._failing_since = self._failing_since or now
        # A busy API server only delays an approved deletion until its objects are recorded.
        is_busy = error.is_transient and not is_permanent_write_error(error)
        if is_busy and now < self._failing_since + _BUSY_TOLERATED:
            return None
        return error

    async def reconcile(self, snapshot: Snapshot) -> datetime | None:
        """Report whether the history is writable, and return when to probe next.

        Raises ApiError.
        """
        await self.get_write_error()
        condition = self._build_history_writable_condition()
        self._gauge(condition.holds is False)
        if snapshot.default_environment is not None:
            await self._statuses.write_status(
                StatusReport(
                    "protectedenvironments", snapshot.default_environment.meta, (condition,)
                )
            )
        return self._probed_at + _PROBE_INTERVAL if self._probed_at else None

    def _build_history_writable_condition(self) -> Condition:
        if not self._enabled:
            return Condition(
                HISTORY_WRITABLE,
                None,
                "Disabled",
                "The history is disabled (the chart's value history.enabled). "
                "Changes are not recorded for undo until you set it to true.",
            )
        if self._error:
            message = (
                "The history cannot be written, so changes that are made now cannot be undone. "
                "Remove the cause, such as a quota or a policy. "
                f"A test write to the namespace {self._store} failed: {self._error}"
            )
            is_dropped = is_metadata_dropped_error(self._error)
            reason = REASON_METADATA_DROPPED if is_dropped else "TrialFailed"
            return Condition(HISTORY_WRITABLE, holds=False, reason=reason, message=message)
        if error := self._get_webhook_error():
            message = (
                f"Changes may not be recorded, and then cannot be undone. Remove the cause: {error}"
            )
            return Condition(HISTORY_WRITABLE, holds=False, reason="WebhookFailed", message=message)
        message = f"The namespace {self._store} accepts new history entries."
        return Condition(HISTORY_WRITABLE, holds=True, reason="TrialPassed", message=message)
