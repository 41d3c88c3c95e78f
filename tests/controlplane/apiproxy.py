"""An HTTPS proxy before the API server whose answers can be withheld: a broken watch, a frozen
cache, a dead connection.

It ends TLS itself (its certificate is of the cluster's CA), since only so can it tell a watch from
a read. It asks the API server to close each connection after its answer, so that no later request
shares a frozen one.
"""

import asyncio
import contextlib
import ssl
import threading
from collections.abc import Coroutine, Iterator
from typing import Any, Self
from urllib.parse import urlsplit

from tests.controlplane.pki import Pair

CHUNK = 1 << 16
PATIENCE = 10.0


class ApiProxy:
    """Runs in a thread of its own; use it as a context manager.

    Its methods may be called from any thread.
    """

    def __init__(self, upstream: str, authority: bytes, pair: Pair) -> None:
        self._upstream = urlsplit(upstream)
        self._to_upstream = ssl.create_default_context(cadata=authority.decode())
        self._own_tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        pair.load_into(self._own_tls)
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._open: set[asyncio.StreamWriter] = set()
        self._watches_frozen = False
        self._all_frozen = False
        self.url = ""

    def __enter__(self) -> Self:
        self._thread.start()
        self._call(self._listen())
        return self

    def __exit__(self, *_: object) -> None:
        self._call(self._close())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join(PATIENCE)
        self._loop.close()

    def freeze_watches(self) -> None:
        """From now on no watch, open or new, says anything; every other request goes on."""
        self._call(self._set(watches=True, everything=self._all_frozen))

    def freeze(self) -> None:
        """From now on nothing is answered, and nothing is closed."""
        self._call(self._set(watches=self._watches_frozen, everything=True))

    def thaw(self) -> None:
        """Everything flows again, what was withheld first."""
        self._call(self._set(watches=False, everything=False))

    def cut(self) -> None:
        """Drops every connection that is open now; new ones are served."""
        self._call(self._cut())

    # --- in the thread ------------------------------------------------------------------------

    def _call(self, coroutine: Coroutine[Any, Any, None]) -> None:
        asyncio.run_coroutine_threadsafe(coroutine, self._loop).result(PATIENCE)

    async def _set(self, *, watches: bool, everything: bool) -> None:
        """In the thread, so that what had arrived before passes before."""
        self._watches_frozen, self._all_frozen = watches, everything

    async def _listen(self) -> None:
        self._server = await asyncio.start_server(self._serve, "127.0.0.1", 0, ssl=self._own_tls)
        self.url = f"https://127.0.0.1:{self._server.sockets[0].getsockname()[1]}"

    async def _close(self) -> None:
        self._server.close()
        await self._cut()
        others = asyncio.all_tasks() - {asyncio.current_task()}
        for task in others:
            task.cancel()
        await asyncio.gather(*others, return_exceptions=True)

    async def _cut(self) -> None:
        for writer in self._open:
            writer.transport.abort()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """One request. Where the client or the API server has gone, the other side sees it by the
        closing.
        """
        with (
            contextlib.suppress(OSError, asyncio.IncompleteReadError, asyncio.LimitOverrunError),
            self._closing(writer),
        ):
            head = await reader.readuntil(b"\r\n\r\n")
            host, port = self._upstream.hostname, self._upstream.port
            answers, upstream = await asyncio.open_connection(host, port, ssl=self._to_upstream)
            with self._closing(upstream):
                upstream.write(head.replace(b"\r\n", b"\r\nConnection: close\r\n", 1))
                sending = asyncio.create_task(_pump(reader, upstream))
                try:
                    await self._answer(
                        answers,
                        writer,
                        is_watch=b"watch=true" in head.partition(b"\r\n")[0].lower(),
                    )
                finally:
                    sending.cancel()

    @contextlib.contextmanager
    def _closing(self, writer: asyncio.StreamWriter) -> Iterator[None]:
        self._open.add(writer)
        try:
            yield
        finally:
            self._open.discard(writer)
            writer.close()

    async def _answer(
        self, answers: asyncio.StreamReader, client: asyncio.StreamWriter, *, is_watch: bool
    ) -> None:
        """What comes back passes only while nothing is frozen, and so does the end of it."""
        while True:
            data = await answers.read(CHUNK)
            while self._all_frozen or (self._watches_frozen and is_watch):  # noqa: ASYNC110  # a twentieth of a second does not matter
                await asyncio.sleep(0.05)
            if not data:
                return
            client.write(data)
            await client.drain()


async def _pump(source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
    """The request's body, and the client's hanging up."""
    while data := await source.read(CHUNK):
        sink.write(data)
        await sink.drain()
    sink.transport.abort()
