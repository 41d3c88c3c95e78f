"""Reports stopped watches and unreadable objects, in conditions and a metric.

It runs beside the reconcile loops, because they do nothing while their cache is stale. The webhook
reports its watches in its answer to the probe (webhook_probe.py). The web UI cannot report, but it
is not ready while one of its watches has stopped.
"""

import asyncio
import logging
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from countersign.api.names import API_ROOT, DEFAULT_ENVIRONMENT, WATCH_STOPPED
from countersign.api.status import read_conditions
from countersign.kube.api import ApiError
from countersign.kube.document import get_list, get_string
from countersign.kube.errors import CannotDecideError
from countersign.kube.times import parse_time
from countersign.kube.words import format_truncated_list
from countersign.operator.context import OperatorContext
from countersign.operator.manager import PERIOD
from countersign.operator.reports import Condition, StatusReport
from countersign.operator.status import WATCH_DEPENDENT_CONDITIONS

_log = logging.getLogger(__name__)

_ENVIRONMENTS: Final = "protectedenvironments"
_WATCHES_RUNNING: Final = "WatchesRunning"
_OBJECTS_READABLE: Final = "ObjectsReadable"
_MAX_LISTED: Final = 5


class WatchHealthReporter:
    def __init__(
        self, context: OperatorContext, describe_webhook_watches: Callable[[], str]
    ) -> None:
        self._context = context
        self._statuses = context.statuses
        self._describe_webhook_watches = describe_webhook_watches
        self._usable_at = context.clock.monotonic()

    async def run(self) -> None:
        self._usable_at = self._context.clock.monotonic()  # A standby has waited until now.
        while True:
            await asyncio.sleep(PERIOD)
            try:
                await self.report()
            except Exception:  # noqa: BLE001  # one malformed object must not crash the operator
                _log.exception("reporting on the watches failed")

    async def report(self) -> None:
        """Reports stopped watches and unreadable objects in conditions. Raises ApiError."""
        self._statuses.watch_fault = self._find_watch_fault()
        # No other condition depends on the web UI.
        fault = self._statuses.watch_fault or await self._find_web_ui_fault()
        self._context.metrics.set_watch_stopped(bool(fault))
        conditions = []
        if fault:
            conditions.append(Condition(_WATCHES_RUNNING, False, WATCH_STOPPED, fault))
        if unreadable := self._context.watches.list_unreadable_objects():
            message = f"Countersign cannot read these objects in full, and assumes the worst about them: {format_truncated_list(unreadable, _MAX_LISTED)}."
            conditions.append(Condition(_OBJECTS_READABLE, False, "Unreadable", message))
        await self._write_to_default(conditions)
        if self._statuses.watch_fault:
            for plural in WATCH_DEPENDENT_CONDITIONS:
                for meta in self._statuses.list_cached_objects(plural):
                    await self._statuses.write_status(StatusReport(plural, meta, ()))

    def _find_watch_fault(self) -> str:
        """Why the operator or the webhook does not know the cluster's current state, or ""."""
        now = self._context.clock.monotonic()
        unusable = ""
        try:
            self._context.state.snapshot()
            self._usable_at = now
        except CannotDecideError as error:
            unusable = str(error)
        if stopped := self._context.watches.list_stopped_watches():
            return f"These watches of the operator have stopped: {format_truncated_list(stopped, _MAX_LISTED)}."
        if now - self._usable_at > self._context.settings.stale_after.total_seconds():
            return f"The operator has stopped reconciling: {unusable}"
        if of_webhook := self._describe_webhook_watches():
            return f"These watches of the webhook have stopped: {of_webhook}."
        return ""

    async def _find_web_ui_fault(self) -> str:
        settings = self._context.settings
        if settings.page is None:
            return ""
        try:
            deployment = await self._context.api.get(
                f"/apis/apps/v1/namespaces/{settings.namespace}/deployments/countersign-page"
            )
        except ApiError:
            return ""
        for condition in get_list(deployment, "status", "conditions"):
            if (condition["type"], condition["status"]) == ("Available", "False"):
                since = parse_time(get_string(condition, "lastTransitionTime"))
                if self._context.clock.now() - since > settings.stale_after:
                    return f"The web UI is not ready, so its watches of changerequests and reviewers may have stopped. For the error, run: kubectl -n {settings.namespace} logs deployment/countersign-page"
        return ""

    async def _write_to_default(self, conditions: list[Condition]) -> None:
        """Both conditions are absent while there is nothing to report."""
        if conditions and not self._statuses.list_cached_objects(_ENVIRONMENTS):
            with suppress(ApiError):  # Their watch may never have synced.
                path = f"{API_ROOT}/{_ENVIRONMENTS}/{DEFAULT_ENVIRONMENT}"
                default = await self._context.api.get(path)
                self._statuses.handle_watch_event(_ENVIRONMENTS, "MODIFIED", default)
        for meta in self._statuses.list_cached_objects(_ENVIRONMENTS):
            if meta.name != DEFAULT_ENVIRONMENT:
                continue
            status = self._statuses.get_cached_status(_ENVIRONMENTS, meta.name, meta.uid)
            stored = read_conditions(status).keys() & {_WATCHES_RUNNING, _OBJECTS_READABLE}
            removed = tuple(stored - {each.type for each in conditions})
            if conditions or removed:
                await self._statuses.write_status(
                    StatusReport(_ENVIRONMENTS, meta, tuple(conditions), removed=removed)
                )
