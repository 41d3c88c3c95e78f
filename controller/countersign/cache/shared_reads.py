"""Lets concurrent admission requests share a live read.

Helm sends all objects of a kind at once, and each live read lists every AgentIdentity.

A request joins only a read that has not begun. So it still sees every revocation that was stored
before it arrived (invariant "only after a live read").
"""

import asyncio
from collections.abc import Awaitable, Callable, Hashable
from functools import partial

from countersign.cache.views import LiveReader, LiveReadQuery, LiveReadResult
from countersign.kube.errors import CannotDecideError, CountersignError


class SharedReads[T]:
    """Lets concurrent callers with the same key share one read, whose result they must not change.

    For each key, at most one read runs, and one waits for it to end.
    """

    def __init__(self) -> None:
        self._running: dict[Hashable, asyncio.Task[T | CountersignError]] = {}
        self._waiting: dict[Hashable, asyncio.Task[T | CountersignError]] = {}

    async def join(self, key: Hashable, read: Callable[[], Awaitable[T]]) -> T:
        """Returns the result of a read that begins after this call, or raises its error."""
        if key not in self._waiting:
            self._waiting[key] = asyncio.create_task(self._read_next(key, read))
        result = await asyncio.shield(self._waiting[key])
        if isinstance(result, CountersignError):
            raise result
        return result

    async def _read_next(
        self, key: Hashable, read: Callable[[], Awaitable[T]]
    ) -> T | CountersignError:
        """Returns an error instead of raising it, because no caller may be left to catch it."""
        if running := self._running.get(key):
            await asyncio.wait([running])
        self._running[key] = self._waiting.pop(key)
        try:
            return await read()
        except CountersignError as error:
            return error
        finally:
            del self._running[key]


class SharedLiveReads:
    """Lets concurrent requests with the same query share one live read."""

    def __init__(self, live: LiveReader, *, timeout: float) -> None:
        """`timeout` limits each read, however little time the request that began it has left."""
        self._live = live
        self._timeout = timeout
        self._reads = SharedReads[LiveReadResult]()

    async def read_live(self, query: LiveReadQuery, *, timeout: float) -> LiveReadResult:
        """Returns the result of a read that begins after this call. Raises CannotDecideError."""
        read = partial(self._live.read_live, query, timeout=self._timeout)
        try:
            async with asyncio.timeout(timeout):
                return await self._reads.join(query, read)
        except TimeoutError as error:
            raise CannotDecideError("the live read of the cluster took too long.") from error
