"""Checks with dry-run writes whether the history can be written.

It reports the result in a condition and a metric.
"""

from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Final

from countersign.api.history import get_history_namespace
from countersign.api.retention import HISTORY_WRITABLE
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.history.storage import is_permanent_write_error, probe_history_store
from countersign.kube.api import Api, Clock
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
        self._fault = ""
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
            self._fault = await self._probe_history_store()
            self._probed_at = self._clock.now()
            self.failed_at = self._probed_at if self._fault else self.failed_at
        return self._fault

    async def _probe_history_store(self) -> str:
        now = self._clock.now()
        error = await probe_history_store(self._api, self._store, now, timeout=_PROBE_TIMEOUT)
        # A rollback takes this permission from the operator while it still runs. That says nothing
        # about the webhook's writes, and an operator without this probe would never clear the
        # warning. A full quota has the reason Forbidden too, so only the message tells them apart.
        if error is None or 'cannot create resource "secrets"' in str(error):
            self._failing_since = None
            return ""
        self._failing_since = self._failing_since or now
        # A busy API server only delays an approved deletion until its objects are recorded.
        is_busy = error.is_transient and not is_permanent_write_error(error)
        if is_busy and now < self._failing_since + _BUSY_TOLERATED:
            return ""
        return str(error)

    async def reconcile(self, snapshot: Snapshot) -> datetime | None:
        """Report whether the history is writable, and return when to probe next.

        Raises ApiError.
        """
        fault = await self.get_write_error()
        condition = self._build_history_writable_condition(fault)
        self._gauge(condition.holds is False)
        if snapshot.default_environment is not None:
            await self._statuses.write_status(
                StatusReport(
                    "protectedenvironments", snapshot.default_environment.meta, (condition,)
                )
            )
        return self._probed_at + _PROBE_INTERVAL if self._probed_at else None

    def _build_history_writable_condition(self, write_error: str) -> Condition:
        if not self._enabled:
            return Condition(
                HISTORY_WRITABLE,
                None,
                "Disabled",
                "The history is disabled (the chart's value history.enabled). "
                "Changes are not recorded for undo until you set it to true.",
            )
        if write_error:
            message = (
                "The history cannot be written, so changes that are made now cannot be undone. "
                "Remove the cause, such as a quota or a policy. "
                f"A test write to the namespace {self._store} failed: {write_error}"
            )
            return Condition(HISTORY_WRITABLE, holds=False, reason="TrialFailed", message=message)
        if error := self._get_webhook_error():
            message = (
                f"Changes may not be recorded, and then cannot be undone. Remove the cause: {error}"
            )
            return Condition(HISTORY_WRITABLE, holds=False, reason="WebhookFailed", message=message)
        message = f"The namespace {self._store} accepts new history entries."
        return Condition(HISTORY_WRITABLE, holds=True, reason="TrialPassed", message=message)
