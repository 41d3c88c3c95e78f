"""Lets large reviews wait for memory, unread, if nobody would send them again."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Final

_SIZE: Final = 24 * 2**20
_BYTES_PER_BODY_BYTE: Final = 6  # enough to receive and decode a large Secret
_SMALL_BODY_BYTES: Final = 4 * 2**10
# The buffers of a waiting connection hold a part of its body.
_MAX_WAITING_BYTES: Final = 32 * 2**20
_MAX_WAIT: Final = 7.0  # seconds


class MemoryQueue:
    def __init__(self) -> None:
        self._free = _SIZE
        self._waiting_bytes = 0
        self._turn = asyncio.Lock()
        self._released = asyncio.Event()

    @asynccontextmanager
    async def reserve(self, length: int) -> AsyncIterator[int]:
        """Yield the bytes for a body of this length: 0 if it is small, or cannot wait any longer."""
        size = 0
        if _SMALL_BODY_BYTES < length <= _MAX_WAITING_BYTES - self._waiting_bytes:
            with suppress(TimeoutError):
                size = await self._wait(length)
        try:
            yield size
        finally:
            self._free += size
            self._released.set()

    async def _wait(self, length: int) -> int:
        size = min(length * _BYTES_PER_BODY_BYTE, _SIZE)
        self._waiting_bytes += length
        try:
            async with asyncio.timeout(_MAX_WAIT), self._turn:
                while self._free < size:
                    self._released.clear()
                    await self._released.wait()
        finally:
            self._waiting_bytes -= length
        self._free -= size
        return size
