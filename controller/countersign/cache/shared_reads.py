"""Lets concurrent admission requests share a live read.

Helm sends all objects of a kind at once, and each live read lists every AgentIdentity.

A request joins only a read that has not begun. So it still sees every revocation that was stored
before it arrived (invariant 6).
"""

import asyncio

from countersign.cache.views import LiveReader, LiveReadQuery, LiveReadResult
from countersign.kube.errors import CannotDecideError


class SharedLiveReads:
    """Lets concurrent requests with the same query share one live read.

    For each query, at most one read runs, and one waits for it to end.
    """

    def __init__(self, live: LiveReader, *, timeout: float) -> None:
        """`timeout` limits each read, however little time the request that began it has left."""
        self._live = live
        self._timeout = timeout
        self._running: dict[LiveReadQuery, asyncio.Task[LiveReadResult | str]] = {}
        self._waiting: dict[LiveReadQuery, asyncio.Task[LiveReadResult | str]] = {}

    async def read_live(self, query: LiveReadQuery, *, timeout: float) -> LiveReadResult:
        """Returns the result of a read that begins after this call. Raises CannotDecideError."""
        if query not in self._waiting:
            self._waiting[query] = asyncio.create_task(self._read_next(query))
        read = self._waiting[query]
        await asyncio.wait([read], timeout=timeout)  # This never cancels the read.
        if not read.done():
            raise CannotDecideError("the live read of the cluster took too long.")
        result = read.result()
        if isinstance(result, str):
            raise CannotDecideError(result)
        return result

    async def _read_next(self, query: LiveReadQuery) -> LiveReadResult | str:
        """Returns an error as its text, because no request may be left to catch it."""
        if running := self._running.get(query):
            await asyncio.wait([running])
        self._running[query] = self._waiting.pop(query)
        try:
            return await self._live.read_live(query, timeout=self._timeout)
        except CannotDecideError as error:
            return str(error)
        finally:
            del self._running[query]
