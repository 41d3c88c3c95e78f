"""The operator's reconcile loops.

Each runs after every event that concerns it, and every few seconds without one.

The admission objects have their own loop, so that restoring them never waits for notifications to
be sent.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Sequence
from datetime import datetime, timedelta
from functools import partial
from typing import Final, Protocol

from countersign.cache.views import CachedState
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import Clock
from countersign.kube.errors import CountersignError
from countersign.operator.metrics import OperatorMetrics


class CrdUpdater(Protocol):
    async def ensure_crds(self) -> None:
        """Update our CRDs to the version in this package. Raises ApiError."""


PERIOD: Final = 5.0

DEBOUNCE: Final = 0.05  # seconds to wait for further events before a reconcile pass

_SHORTEST_PAUSE: Final = 0.1

_log = logging.getLogger(__name__)

type ReconcileStep = Callable[[], Awaitable[datetime | None]]


class Reconciler(Protocol):
    async def reconcile(self, snapshot: Snapshot, /) -> datetime | None:
        """Reconcile once. Return when to run again, or None. Raises CountersignError."""


class ReconcileLoop:
    """Runs the `reconcilers` in order, again and again.

    A failure of one does not stop the next. Setting `woken` starts a pass.
    """

    def __init__(
        self,
        name: str,
        state: CachedState,
        reconcilers: Sequence[Reconciler],
        clock: Clock,
        metrics: OperatorMetrics,
        woken: asyncio.Event,
        *,
        definitions: CrdUpdater | None = None,
    ) -> None:
        """`definitions` updates the CRDs.

        Each pass runs it first, since nothing else works without them.
        """
        self._name = name
        self._state = state
        self._definitions = definitions
        self._reconcilers = reconcilers
        self._clock = clock
        self._metrics = metrics
        self._woken = woken
        self._failures = 0
        self.done_once = False

    async def run(self) -> None:
        """Run forever."""
        while True:
            self._woken.clear()
            pause = await self.run_once()
            try:
                await asyncio.wait_for(self._woken.wait(), pause)
                await asyncio.sleep(DEBOUNCE)
            except TimeoutError:
                continue

    async def run_once(self) -> float:
        """Run every reconciler once. Return the seconds until the next pass."""
        due = self._clock.now() + timedelta(seconds=PERIOD)
        errors: dict[str, None] = {}  # a dict, so that each message is logged once
        steps: list[ReconcileStep] = [
            partial(self._run_reconciler, each) for each in self._reconcilers
        ]
        if self._definitions is not None:
            steps.insert(0, self._definitions.ensure_crds)
        for step in steps:
            try:
                due = min(due, await step() or due)
            except CountersignError as error:
                errors[str(error)] = None
            except Exception as error:  # noqa: BLE001  # one malformed object must not crash the operator
                _log.exception("a reconciler failed")
                errors[repr(error)] = None
        for message in errors:
            _log.warning("reconciling failed: %s", message)
        now = self._clock.now()
        self._metrics.count_reconcile(self._name, succeeded=not errors, timestamp=now.timestamp())
        if errors:
            # Back off, but never wait longer than after a success: the failed reconcile may have
            # left a tampered admission policy unrepaired.
            self._failures += 1
            return float(min(PERIOD, _SHORTEST_PAUSE * 2 ** min(self._failures, 10)))
        self._failures = 0
        self.done_once = True
        # Cap the pause, since the clock may have been adjusted during this pass.
        return min(PERIOD, max(_SHORTEST_PAUSE, (due - now).total_seconds()))

    async def _run_reconciler(self, reconciler: Reconciler) -> datetime | None:
        return await reconciler.reconcile(self._state.snapshot())
