"""The operator's reconcile loops.

Each runs after each event that concerns it, and every few seconds without one.

The guards have their own loop, so that they never wait for messages to people.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Sequence
from datetime import datetime, timedelta
from functools import partial
from typing import Final, Protocol

from countersign.cache.views import State
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import Clock
from countersign.kube.errors import CountersignError
from countersign.operator.metrics import OperatorMetrics


class Definitions(Protocol):
    async def ensure(self) -> None:
        """Bring our CRDs to the version of this package. Raises ApiError."""


PERIOD: Final = 5.0

SETTLE: Final = 0.05  # seconds to wait for further events before a round

_SHORTEST_PAUSE: Final = 0.1

_log = logging.getLogger(__name__)

Step = Callable[[], Awaitable[datetime | None]]


class Reconciler(Protocol):
    async def reconcile(self, snapshot: Snapshot) -> datetime | None:
        """Returns when it must run again, or None. Raises CountersignError."""


class Upkeep:
    """Runs the `reconcilers` in order.

    A failure does not stop the next one. Setting `woken` starts a round.
    """

    def __init__(
        self,
        name: str,
        state: State,
        reconcilers: Sequence[Reconciler],
        clock: Clock,
        meter: OperatorMetrics,
        woken: asyncio.Event,
        *,
        definitions: Definitions | None = None,
    ) -> None:
        """`definitions`: the CRDs, which each round checks first, since nothing else works without
        them.
        """
        self._name = name
        self._state = state
        self._definitions = definitions
        self._reconcilers = reconcilers
        self._clock = clock
        self._meter = meter
        self._woken = woken
        self._failures = 0
        self.done_once = False

    async def run(self) -> None:
        """Run forever."""
        while True:
            self._woken.clear()
            pause = await self.round()
            try:
                await asyncio.wait_for(self._woken.wait(), pause)
                await asyncio.sleep(SETTLE)
            except TimeoutError:
                continue

    async def round(self) -> float:
        """Run once. Returns the seconds until the next round."""
        due = self._clock.now() + timedelta(seconds=PERIOD)
        errors: dict[str, None] = {}  # a dict, so that each message is logged once
        steps: list[Step] = [partial(self._reconcile, each) for each in self._reconcilers]
        if self._definitions is not None:
            steps.insert(0, self._definitions.ensure)
        for step in steps:
            try:
                due = min(due, await step() or due)
            except CountersignError as error:
                errors[str(error)] = None
            except Exception as error:  # noqa: BLE001  # the operator must outlive one bad object
                _log.exception("a reconciler failed")
                errors[repr(error)] = None
        for message in errors:
            _log.warning("reconciling failed: %s", message)
        now = self._clock.now()
        self._meter.reconciled(self._name, done=not errors, timestamp=now.timestamp())
        if errors:
            # Never longer than after a success: what a failed round left undone may be a guard.
            self._failures += 1
            return float(min(PERIOD, _SHORTEST_PAUSE * 2 ** min(self._failures, 10)))
        self._failures = 0
        self.done_once = True
        # The clock may have been corrected in this round.
        return min(PERIOD, max(_SHORTEST_PAUSE, (due - now).total_seconds()))

    async def _reconcile(self, reconciler: Reconciler) -> datetime | None:
        return await reconciler.reconcile(self._state.snapshot())
