"""The HTTP server of the webhook and the web UI: uvicorn, plus limits that it lacks.

uvicorn waits forever for an incomplete request, accepts headers of any size and any number of
connections, does not expose the client's certificate, and closes its port at the first SIGTERM.
`Connection` only overrides methods of asyncio.Protocol.
"""

import asyncio
import math
import signal
import socket
import ssl
import time
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from types import FrameType
from typing import Any, Final, override

import uvicorn
from starlette.types import ASGIApp
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

IDLE_TIMEOUT: Final = 120
"""Seconds after which the server closes an idle connection.

This must exceed the 90 s for which the API server keeps an idle connection, because the API server
never retries a POST on a closed one.
"""

MAX_CONNECTIONS: Final = 500
# the listen backlog plus MAX_CONNECTIONS stays below 1024, the usual limit of open files
BACKLOG: Final = 128

SHUTDOWN_TIMEOUT: Final = 9
"""Seconds to wait for in-flight requests after the drain period: as long as one request may take.
"""

MAX_UNREAD_BYTES: Final = 128 * 1024
"""The limit on received bytes that the application leaves unread.

uvicorn stops reading a body at half of this, so any more bytes are oversized headers, or were sent
after the response.
"""

# By default, each connection's TLS buffers grow to about a megabyte, which a burst multiplies.
_READ_AHEAD_BYTES: Final = 32 * 1024
_IDLE_CONNECTIONS: Final = 75  # what three API servers keep open


class HttpServer(uvicorn.Server):
    """A uvicorn server that keeps answering for `drain` seconds after SIGTERM.

    It closes connections that have had no request for `idle` seconds. With more than `most`
    connections, it closes the one that has been idle longest.
    """

    def __init__(
        self,
        app: ASGIApp,
        context: ssl.SSLContext | None,
        *,
        drain: float = 0,
        idle: float = IDLE_TIMEOUT,
        most: int = MAX_CONNECTIONS,
    ) -> None:
        self.context = context
        self.drain = drain
        self.idle = idle
        self.most = most
        self.draining = False
        self.open: set[Connection] = set()
        self.overflowed_at = -math.inf
        """When it last closed a connection to make room for another."""
        config = uvicorn.Config(
            app,
            http=partial(AcceptProtocol, self),  # type: ignore[arg-type]  # uvicorn expects a protocol class but only calls it, so a factory works too
            ws="none",
            lifespan="off",
            log_config=None,
            access_log=False,
            proxy_headers=False,
            backlog=BACKLOG,
            timeout_keep_alive=IDLE_TIMEOUT,
            timeout_graceful_shutdown=SHUTDOWN_TIMEOUT,
        )
        super().__init__(config)

    @property
    def is_in_burst(self) -> bool:
        return len(self.open) > _IDLE_CONNECTIONS

    @override
    def handle_exit(self, sig: int, frame: FrameType | None) -> None:
        self.draining = True
        loop = asyncio.get_running_loop()
        loop.call_soon_threadsafe(
            loop.call_later,
            self.drain if sig == signal.SIGTERM else 0,
            setattr,
            self,
            "should_exit",
            True,
        )


class AcceptProtocol(asyncio.Protocol):
    """Accepts a TCP connection and hands it to a `Connection` before the TLS handshake.

    We do the handshake ourselves, so that stalled clients count towards the connection limit.
    """

    def __init__(self, web: HttpServer, **kwargs: Any) -> None:
        self._connection = Connection(web, **kwargs)

    @override
    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]  # a listening socket always gives a full Transport
        self._connection.start_handshake(transport.get_extra_info("socket").dup())
        # This closes only uvicorn's descriptor. The duplicate keeps the TCP connection open.
        transport.abort()


class Connection(HttpToolsProtocol):
    """One client connection. The application finds it in the `state` of a request's ASGI scope.

    The application must call `record_activity` each time it has read something.
    """

    def __init__(self, web: HttpServer, *, app_state: dict[str, Any], **kwargs: Any) -> None:
        super().__init__(app_state={**app_state, "connection": self}, **kwargs)
        self.web = web
        self.client_name = ""  # the common name in the client's certificate
        self._tls: asyncio.Transport | None = None
        self._unread = 0
        self._idle_since = time.monotonic()

    def record_activity(self) -> None:
        self._unread = 0
        self._idle_since = time.monotonic()

    def start_handshake(self, client_socket: socket.socket) -> None:
        self._socket = client_socket
        if self.web.is_in_burst:  # Otherwise it would only slow down a distant API server.
            client_socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _READ_AHEAD_BYTES)
        self.web.open.add(self)
        if len(self.web.open) > self.web.most:
            self.web.overflowed_at = time.monotonic()
            min(self.web.open, key=lambda each: each._idle_since)._close_connection()  # noqa: SLF001  (others of our own)
        self._close_when_idle()
        self._greeting = asyncio.create_task(self._run_tls_handshake())

    async def _run_tls_handshake(self) -> None:
        try:
            await asyncio.get_running_loop().connect_accepted_socket(
                lambda: self,
                self._socket,
                ssl=self.web.context,
                ssl_shutdown_timeout=1.0 if self.web.context else None,
            )
        except OSError:  # OSError includes ssl.SSLError
            self._close_connection()

    def _close_when_idle(self) -> None:
        left = self._idle_since + self.web.idle - time.monotonic()
        if left > 0:
            self._timer = asyncio.get_running_loop().call_later(left, self._close_when_idle)
        else:
            self._close_connection()

    def _close_connection(self) -> None:
        self._remove_from_open_connections()
        if self._tls is not None:
            self._tls.abort()
        else:
            with suppress(OSError):  # the socket is already closed
                self._socket.shutdown(socket.SHUT_RDWR)

    def _remove_from_open_connections(self) -> None:
        self._timer.cancel()
        self.web.open.discard(self)

    @override
    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]  # uvicorn narrows the parameter's type in the same way
        self._tls = transport
        if set_limits := getattr(transport, "set_read_buffer_limits", None):  # only with TLS
            set_limits(high=_READ_AHEAD_BYTES)
        self.client_name = get_common_name(transport.get_extra_info("peercert"))
        super().connection_made(transport)

    @override
    def data_received(self, data: bytes | memoryview) -> None:
        if self._unread > MAX_UNREAD_BYTES:
            self._close_connection()
            return
        self._unread += len(data)
        super().data_received(data)

    @override
    def connection_lost(self, exc: Exception | None) -> None:
        self._remove_from_open_connections()
        super().connection_lost(exc)
        # These refer back to this object, whose buffers would stay until a full garbage collection.
        self.app_state.clear()
        self.scope = self.cycle = None  # type: ignore[assignment]  # as before the first request


def get_common_name(certificate: Mapping[str, Any] | None) -> str:
    """Returns the common name in a verified certificate.

    `certificate` is what `getpeercert` returns. The result is "" without a certificate, or if it
    has no common name or several.
    """
    subject = (certificate or {}).get("subject", ())
    names = [value for part in subject for kind, value in part if kind == "commonName"]
    return names[0] if len(names) == 1 else ""
