"""Adds to the evidence of recording (coverage.py) what no webhook replica can know.

The operator notes when recording was off, and when the API server could not reach the webhook. It
learns that from the live webhook configuration, and from the *heartbeat*, a dry run that the API
server sends on to the webhook (operator/webhook_probe.py).
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from datetime import datetime, timedelta
from functools import partial
from typing import Final, NamedTuple

from countersign.api.history import NAME
from countersign.features.undo.history.coverage import (
    BEGINNING,
    FAILOVER_TIME,
    FOREVER,
    LONGEST_SILENCE,
    RENEWAL_INTERVAL,
    UNREACHABLE,
    Coverage,
    Gap,
    Period,
)
from countersign.features.undo.history.coverage_store import CoverageStore
from countersign.features.undo.history.webhook_configuration import BURST_TIMEOUT
from countersign.kube.api import Clock
from countersign.kube.document import JsonObject, get_list, get_name, get_string
from countersign.kube.errors import CannotDecideError
from countersign.operator.webhook_probe import WebhookHealthReconciler

_TICK: Final = 0.5  # seconds
_IDLE_INTERVAL: Final = timedelta(hours=1)
_CLOCK_LAG: Final = timedelta(seconds=1)  # The API server tells its time in whole seconds.


class _Facts(NamedTuple):
    is_off: bool
    is_failing: bool


class CoverageMonitor:
    """Writes the operator's observations whenever they change, and at regular intervals.

    `get_horizon` returns how far back the history reaches, or raises CannotDecideError.
    """

    def __init__(
        self,
        store: CoverageStore,
        clock: Clock,
        health: WebhookHealthReconciler,
        get_horizon: Callable[[], datetime],
    ) -> None:
        self._store = store
        self._clock = clock
        self._health = health
        self._get_horizon = get_horizon
        # The timeouts of the webhook entries `always*`, or None without a webhook configuration.
        self._timeouts: set[int] | None = None
        self._stored_outages = 0
        self._tried: _Facts | None = None
        self._due = 0.0

    def handle_webhook_configuration_event(self, event: str, document: JsonObject) -> None:
        if get_name(document) != NAME:
            return
        self._timeouts = None
        if event != "DELETED":
            self._timeouts = set()
            for entry in get_list(document, "webhooks"):
                if get_string(entry, "name").startswith("always"):
                    self._timeouts.add(entry["timeoutSeconds"])

    async def run(self) -> None:
        while True:
            await self.check()
            await asyncio.sleep(_TICK)

    async def check(self) -> None:
        outages = self._health.outages
        has_outage = self._health.is_in_outage or outages > self._stored_outages
        facts = _Facts(
            is_off=self._timeouts == set(),
            is_failing=has_outage or self._timeouts != {BURST_TIMEOUT},
        )
        if facts == self._tried and self._clock.monotonic() < self._due:
            return
        self._tried = facts
        is_stored = await self._store.update(partial(self._apply, facts))
        pause = _IDLE_INTERVAL if is_stored and facts.is_off else RENEWAL_INTERVAL
        self._due = self._clock.monotonic() + pause.total_seconds()
        if is_stored:
            self._stored_outages = outages

    def _apply(self, facts: _Facts, coverage: Coverage) -> None:
        now = self._clock.now()
        coverage.end_open_gaps(now + _CLOCK_LAG)
        if facts.is_off:
            coverage.unknown.append(Period(now, FOREVER))
        elif facts.is_failing and coverage.is_kept:
            start = coverage.checked - LONGEST_SILENCE  # The heartbeat takes that long to fail.
            coverage.gaps.append(Gap(start, FOREVER, UNREACHABLE))
        elif not facts.is_failing and self._health.condition.holds:
            coverage.unknown = [Period(start, min(end, now)) for start, end in coverage.unknown]
        coverage.checked = now
        coverage.settle(now - FAILOVER_TIME)
        with suppress(CannotDecideError):
            horizon = self._get_horizon()
            coverage.gaps = [gap for gap in coverage.gaps if gap.end >= horizon]
            # An outage that still lasts is inferred from the last period, which must stay known.
            oldest = min([horizon, *(period.end - _CLOCK_LAG for period in coverage.served)])
            coverage.unknown.append(Period(BEGINNING, oldest))
