"""States for one webhook replica when it was ready, and what it has missed (coverage.py)."""

import asyncio
from collections.abc import Callable
from datetime import datetime, timedelta
from functools import partial
from typing import Final
from uuid import uuid4

from countersign.features.undo.history.coverage import (
    ANY_NAMESPACE,
    FAILOVER_TIME,
    MAX_ITEMS,
    RENEWAL_INTERVAL,
    STALLED,
    Coverage,
    Gap,
    Period,
    join_periods,
    merge_gaps,
)
from countersign.features.undo.history.coverage_store import CoverageStore
from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.api import Clock

_TICK: Final = 0.25  # seconds
# The API server waits ten seconds, and the reviews that have piled up need the rest.
_LONGEST_STALL: Final = timedelta(seconds=7)
_DELETION_DELAY: Final = timedelta(seconds=1)  # from our answer until the object is deleted


class CoverageReporter:
    def __init__(self, store: CoverageStore, clock: Clock) -> None:
        self._store = store
        self._clock = clock
        self._name = uuid4().hex[:12]  # A container that restarts keeps its pod's name.
        self._observed_at = clock.now()
        self._was_serving = False
        self._served: list[Period] = []
        self._gaps: list[Gap] = []
        self._backlog: dict[asyncio.Task[None], datetime] = {}

    def report_gap(self, cause: str, namespace: str = ANY_NAMESPACE, *, seconds: float = 0) -> None:
        """Note that copies of the last `seconds` may be lost."""
        now = self._clock.now()
        gap = Gap(now - timedelta(seconds=seconds), now + _DELETION_DELAY, cause, namespace)
        self._gaps = merge_gaps([*self._gaps, gap])

    def report_lost_copy(self, place: ObjectLocation, seconds: float = 0) -> None:
        namespace = place.effective_namespace
        where = f"in namespace {namespace}" if namespace else "outside namespaces"
        self.report_gap(f"one {where} could not be stored", namespace, seconds=seconds)

    def report_backlog(self, write: asyncio.Task[None]) -> None:
        """Note that a deletion proceeds before its copy is stored. A crash would lose the copy."""
        self._backlog[write] = self._clock.now()
        write.add_done_callback(self._backlog.pop)

    async def run(self, is_ready: Callable[[], bool], is_draining: Callable[[], bool]) -> None:
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._keep_renewing())
            while True:
                self.observe(is_ready=is_ready(), is_draining=is_draining())
                await asyncio.sleep(_TICK)

    async def _keep_renewing(self) -> None:
        while True:
            await self.renew()
            await asyncio.sleep(RENEWAL_INTERVAL.total_seconds() if self._served else _TICK)

    def observe(self, *, is_ready: bool, is_draining: bool) -> None:
        """Note in memory whether the replica has served or stalled since the previous call."""
        now = self._clock.now()  # Unlike the monotonic clock, it goes on while a machine sleeps.
        elapsed = now - self._observed_at
        is_called = bool(self._served) and now - self._served[-1].end < FAILOVER_TIME
        if (self._was_serving or is_called) and (elapsed > _LONGEST_STALL or not is_ready):
            self.report_gap(STALLED, seconds=elapsed.total_seconds())
        is_serving = is_ready and not is_draining
        if is_serving or self._was_serving:
            start = min(self._observed_at, now) if elapsed <= _LONGEST_STALL else now
            self._served = join_periods([*self._served, Period(start, now)])[-MAX_ITEMS:]
        self._was_serving = is_serving
        self._observed_at = now

    async def renew(self, *, is_last: bool = False) -> None:
        """Store what the replica has observed. `is_last` says that it is stopping cleanly."""
        if not self._served:
            return
        if is_last:
            self.observe(is_ready=True, is_draining=True)
        sent: list[Gap] = []
        ended = self._served[:-1]
        if await self._store.update(partial(self._add_statement, sent, is_last=is_last)):
            self._gaps = [gap for gap in self._gaps if gap not in sent]
            self._served = [period for period in self._served if period not in ended]

    def _add_statement(self, sent: list[Gap], coverage: Coverage, *, is_last: bool) -> None:
        """Add this replica's periods and gaps to `coverage`, and append those gaps to `sent`."""
        was_listed = coverage.replicas.pop(self._name, None)
        if not (coverage.is_kept or was_listed):
            return
        sent += self._gaps
        coverage.gaps += self._gaps
        coverage.served = join_periods([*coverage.served, *self._served])
        now = self._observed_at  # A stall since then is not noted yet.
        if coverage.is_kept and not is_last:
            coverage.replicas[self._name] = Period(min([now, *self._backlog.values()]), now)
        # Usually the operator does this. But the evidence must stay small while it is down.
        if len(coverage.served) + len(coverage.replicas) > MAX_ITEMS:
            coverage.settle(now - FAILOVER_TIME)
