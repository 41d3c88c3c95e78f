"""Stores the records of one process in the background.

A decision only adds its line to a queue, so no failure here can delay or deny a request.
"""

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Mapping
from functools import partial
from itertools import takewhile
from typing import Final

from countersign.api.log_segment import SEGMENT_BYTES
from countersign.decision_log.record import ChainHead
from countersign.decision_log.stored.ring import Ring
from countersign.decision_log.stored.segment import MAX_RECORD_LENGTH, BatchHeader
from countersign.decision_log.stored.shares import ReservedRecords, Share
from countersign.kube.api import Api, ApiError, Clock, ConflictError
from countersign.kube.errors import CountersignError
from countersign.kube.times import render_time

FLUSH_SECONDS: Final = 3.0
BYTES_PER_MINUTE: Final = 2**20
"""How much one process may write to one share. etcd keeps each write until its next compaction."""
MAX_QUEUE_BYTES: Final = 4 * 2**20
FAILURE_SECONDS: Final = 30.0
"""How long writes must fail before that is reported. During an upgrade, the CRD may come late."""

_STOP_SECONDS: Final = 10.0  # The pod's grace period has room for this after the server's drain
_STOP_RETRY_SECONDS: Final = 0.5

_log: Final = logging.getLogger(__name__)


class _Queue:
    """The records that wait for one share. They have consecutive numbers, from `first` on."""

    def __init__(self) -> None:
        self.lines: deque[str] = deque()
        self.first = 0
        self._size = 0

    @property
    def end(self) -> int:
        return self.first + len(self.lines)

    def add(self, line: str) -> None:
        self.lines.append(line)
        self._size += len(line)
        while self._size > MAX_QUEUE_BYTES:
            self.remove_before(self.first + 1)

    def list_next_lines(self) -> list[str]:
        """Drops overlong records from the front, and returns the lines up to the next such one."""
        while self.lines and len(self.lines[0]) > MAX_RECORD_LENGTH:
            self.remove_before(self.first + 1)
        return list(takewhile(lambda line: len(line) <= MAX_RECORD_LENGTH, self.lines))

    def remove_before(self, number: int) -> None:
        while self.first < number:
            self._size -= len(self.lines.popleft())
            self.first += 1


class _Budget:
    """A token bucket for the bytes that may be written."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._left: float = BYTES_PER_MINUTE
        self._updated = clock.monotonic()

    def allows_write(self) -> bool:
        now = self._clock.monotonic()
        earned = (now - self._updated) / 60 * BYTES_PER_MINUTE
        self._left = min(self._left + earned, BYTES_PER_MINUTE)
        self._updated = now
        return self._left >= SEGMENT_BYTES

    def spend(self, size: int) -> None:
        self._left -= size


class _ShareWriter:
    """Moves the records of one process from a queue into one share."""

    def __init__(self, ring: Ring, clock: Clock, count_dropped: Callable[[int], object]) -> None:
        self.queue = _Queue()
        self._ring = ring
        self._clock = clock
        self._count_dropped = count_dropped
        self._budget = _Budget(clock)
        self._stored_end = 0
        self._stored_at = ""

    async def flush(self, chain: ChainHead, *, stopping: bool) -> None:
        """Stores the queued records. Raises CountersignError.

        A batch whose write failed may be stored twice; readers skip the repeated records by their
        numbers.
        """
        end = self.queue.end
        while self._stored_end < end:
            if not stopping and not self._budget.allows_write():
                # Drop the queued records, so that the next batch shows the gap. If they waited for
                # the budget, a killed process would lose minutes unnoticed.
                self.queue.remove_before(end)
                return
            await self._write_batch(chain, stopped=False)

    async def write_stop(self, chain: ChainHead) -> None:
        """Raises CountersignError."""
        while not await self._write_batch(chain, stopped=True):
            continue

    async def _write_batch(self, chain: ChainHead, *, stopped: bool) -> bool:
        """Returns whether a batch was stored."""
        lines = self.queue.list_next_lines()
        header = BatchHeader(
            replica=chain.replica,
            process=chain.process,
            time=render_time(self._clock.now()),
            first=self.queue.first,
            after=self._stored_end,
            previous=self._stored_at,
            stopped=stopped,
        )
        appended = await self._ring.append(header, lines)
        self._budget.spend(appended.size)
        if appended.records is None:
            return False
        self._count_dropped(header.first - header.after)
        self._stored_end = header.first + appended.records
        self._stored_at = header.time
        self.queue.remove_before(self._stored_end)
        return True


class StoredLogWriter:
    """Stores the records of this process, which `add` takes one by one.

    Run `run` in a task, and call `stop` after cancelling it. With a `size_mib` of 0, nothing is
    stored.
    """

    def __init__(
        self,
        api: Api,
        clock: Clock,
        *,
        size_mib: int,
        count_dropped: Callable[[Share, int], object] = lambda _share, _count: None,
    ) -> None:
        self._clock = clock
        self._is_enabled = size_mib > 0
        self._reserved = ReservedRecords()
        self._writers = {
            share: _ShareWriter(
                Ring(api, clock, share, share.count_slots(size_mib)),
                clock,
                partial(count_dropped, share),
            )
            for share in (Share.RESERVED, Share.ALL)
        }
        self._chain: ChainHead | None = None
        self._error = ""
        self._failing_since = 0.0

    def add(self, chain: ChainHead, record: Mapping[str, object], line: str) -> None:
        if not self._is_enabled:
            return
        self._chain = chain
        self._writers[Share.ALL].queue.add(line)
        if self._reserved.select(record, line, self._clock.monotonic()):
            self._writers[Share.RESERVED].queue.add(line)

    def get_failure(self) -> str:
        """Why writes have been failing for `FAILURE_SECONDS`, or ""."""
        if self._clock.monotonic() - self._failing_since < FAILURE_SECONDS:
            return ""
        return self._error

    async def run(self) -> None:
        while True:
            begun = self._clock.monotonic()
            await self.flush()
            await asyncio.sleep(FLUSH_SECONDS - (self._clock.monotonic() - begun))

    async def flush(self) -> None:
        """Stores what is queued. After a failure, the records stay in their queues."""
        if self._chain is None:
            return
        error = ""
        for writer in self._writers.values():
            try:
                await writer.flush(self._chain, stopping=False)
            except Exception as failure:  # noqa: BLE001  # the process must go on deciding, whatever fails here
                error = str(failure) or repr(failure)
        if error and not self._error:
            self._failing_since = self._clock.monotonic()
            _log.warning("storing the decision log failed, and will be retried: %s", error)
        self._error = error

    async def stop(self) -> None:
        """Stores what is left, whatever the budget, and marks the end of this process."""
        try:
            async with asyncio.timeout(_STOP_SECONDS):
                while not await self._try_to_stop():  # noqa: ASYNC110  # there is no event to wait for
                    await asyncio.sleep(_STOP_RETRY_SECONDS)
        except (TimeoutError, CountersignError) as error:
            _log.warning("the end of the decision log was not stored: %r", error)

    async def _try_to_stop(self) -> bool:
        """Returns False if another attempt may succeed. Raises CountersignError."""
        if self._chain is None:
            return True
        try:
            for writer in self._writers.values():
                await writer.flush(self._chain, stopping=True)
            await self._writers[Share.ALL].write_stop(self._chain)
        except ApiError as error:
            if error.is_transient or isinstance(error, ConflictError):
                return False
            raise
        return True
