"""An HTTPS proxy in front of the API server that can hold back responses, to simulate a broken
watch, a stale cache or a dead connection.

It terminates TLS with a certificate from the cluster's CA, because only then can it distinguish a
watch from a read. It asks the API server to close each connection after the response, so that no
later request shares a frozen connection.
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
    """The proxy runs in its own thread; use it as a context manager.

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
        """Stops delivering events on open and new watches. All other requests still work."""
        self._call(self._set_frozen(watches=True, everything=self._all_frozen))

    def freeze(self) -> None:
        """Stops delivering all responses, without closing any connection."""
        self._call(self._set_frozen(watches=self._watches_frozen, everything=True))

    def thaw(self) -> None:
        """Resumes delivery, starting with the data that was held back."""
        self._call(self._set_frozen(watches=False, everything=False))

    def drop_connections(self) -> None:
        """Drops every connection that is open now; new ones are served."""
        self._call(self._cut())

    # --- Code that runs in the proxy's thread ---

    def _call(self, coroutine: Coroutine[Any, Any, None]) -> None:
        asyncio.run_coroutine_threadsafe(coroutine, self._loop).result(PATIENCE)

    async def _set_frozen(self, *, watches: bool, everything: bool) -> None:
        """This runs in the proxy's thread, so that data that has already arrived is delivered
        first.
        """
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
        """Handles one request. If either side disconnects, the proxy closes the other side's
        connection.
        """
        with (
            contextlib.suppress(OSError, asyncio.IncompleteReadError, asyncio.LimitOverrunError),
            self._closing(writer),
        ):
            head = await reader.readuntil(b"\r\n\r\n")
            await self._exchange(head, reader, writer)

    async def _exchange(
        self, head: bytes, body: asyncio.StreamReader, client: asyncio.StreamWriter | None
    ) -> None:
        """Sends the request to the API server. Without a `client`, the response is dropped."""
        host, port = self._upstream.hostname, self._upstream.port
        answers, upstream = await asyncio.open_connection(host, port, ssl=self._to_upstream)
        with self._closing(upstream):
            upstream.write(head.replace(b"\r\n", b"\r\nConnection: close\r\n", 1))
            sending = asyncio.create_task(_forward_request_body(body, upstream))
            try:
                if client is None:
                    await answers.read()
                else:
                    is_watch = b"watch=true" in head.partition(b"\r\n")[0].lower()
                    await self._forward_response(answers, client, is_watch=is_watch)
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

    async def _forward_response(
        self, answers: asyncio.StreamReader, client: asyncio.StreamWriter, *, is_watch: bool
    ) -> None:
        """Forwards the response, and the end of the connection, only while the proxy is not frozen."""
        while True:
            data = await answers.read(CHUNK)
            while self._all_frozen or (self._watches_frozen and is_watch):  # noqa: ASYNC110  # Polling every 0.05 seconds is precise enough.
                await asyncio.sleep(0.05)
            if not data:
                return
            client.write(data)
            await client.drain()


async def _forward_request_body(source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
    """Forwards the request's body, and the client's disconnect."""
    while data := await source.read(CHUNK):
        sink.write(data)
        await sink.drain()
    sink.transport.abort()
