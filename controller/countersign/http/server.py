"""The HTTP server of the webhook and of the page: uvicorn, plus the limits that it has no settings
for.

uvicorn waits forever for an incomplete request, takes headers of any size and any number of
connections, does not tell whose certificate a client has, and closes its port at the first SIGTERM.
`Connection` only overrides methods of asyncio.Protocol.
"""

import asyncio
import signal
import socket
import ssl
import time
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from types import FrameType
from typing import Any, Final

import uvicorn
from starlette.types import ASGIApp
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

IDLE: Final = 120
"""Seconds. The API server keeps an idle connection for 90 s, and never repeats a POST that found it
closed.
"""

CONNECTIONS: Final = 500
BACKLOG: Final = 128  # with CONNECTIONS below 1024, the usual limit of open files

FINISH: Final = 9
"""Seconds for the last answers after the drain: as long as one may take."""

UNREAD: Final = 128 * 1024
"""The most bytes that the application has not read yet. uvicorn stops reading a body at half of
this, so more bytes are very long headers, or follow an answer.
"""


class Server(uvicorn.Server):
    """After SIGTERM, the server still answers for `drain` seconds.

    It closes connections without a request for `idle` seconds. With more than `most` connections,
    it closes the one that has been idle for longest.
    """

    def __init__(
        self,
        app: ASGIApp,
        context: ssl.SSLContext | None,
        *,
        drain: float = 0,
        idle: float = IDLE,
        most: int = CONNECTIONS,
    ) -> None:
        self.context, self.drain, self.idle, self.most = context, drain, idle, most
        self.leaving = False
        self.open: set[Connection] = set()
        config = uvicorn.Config(
            app,
            http=partial(Arrival, self),  # type: ignore[arg-type]  # uvicorn only calls it
            ws="none",
            lifespan="off",
            log_config=None,
            access_log=False,
            proxy_headers=False,
            backlog=BACKLOG,
            timeout_keep_alive=IDLE,
            timeout_graceful_shutdown=FINISH,
        )
        super().__init__(config)

    def handle_exit(self, sig: int, frame: FrameType | None) -> None:  # noqa: ARG002  (the signature of a signal handler)
        self.leaving = True
        loop = asyncio.get_running_loop()
        loop.call_soon_threadsafe(
            loop.call_later,
            self.drain if sig == signal.SIGTERM else 0,
            setattr,
            self,
            "should_exit",
            True,
        )


class Arrival(asyncio.Protocol):
    """A connection before its TLS handshake.

    We do the handshake here, so that stalled clients count towards the limit.
    """

    def __init__(self, web: Server, **kwargs: Any) -> None:
        self._connection = Connection(web, **kwargs)

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]  # what a listener gives
        self._connection.begin(transport.get_extra_info("socket").dup())
        transport.abort()


class Connection(HttpToolsProtocol):
    """The application finds this object in the state of a request's scope.

    It must call `heard` each time it has read something.
    """

    def __init__(self, web: Server, *, app_state: dict[str, Any], **kwargs: Any) -> None:
        super().__init__(app_state={**app_state, "connection": self}, **kwargs)
        self.web = web
        self.client_name = ""  # in the certificate that the client shows
        self._tls: asyncio.Transport | None = None
        self._unread = 0
        self._idle_since = time.monotonic()

    def heard(self) -> None:
        self._unread = 0
        self._idle_since = time.monotonic()

    def begin(self, connected: socket.socket) -> None:
        self._socket = connected
        self.web.open.add(self)
        if len(self.web.open) > self.web.most:
            min(self.web.open, key=lambda each: each._idle_since)._end()  # noqa: SLF001  (others of our own)
        self._end_when_idle()
        self._greeting = asyncio.create_task(self._greet())

    async def _greet(self) -> None:
        try:
            await asyncio.get_running_loop().connect_accepted_socket(
                lambda: self,
                self._socket,
                ssl=self.web.context,
                ssl_shutdown_timeout=1.0 if self.web.context else None,
            )
        except OSError:  # ssl.SSLError is one
            self._end()

    def _end_when_idle(self) -> None:
        left = self._idle_since + self.web.idle - time.monotonic()
        if left > 0:
            self._timer = asyncio.get_running_loop().call_later(left, self._end_when_idle)
        else:
            self._end()

    def _end(self) -> None:
        self._forget()
        if self._tls is not None:
            self._tls.abort()
        else:
            with suppress(OSError):  # it has gone by itself
                self._socket.shutdown(socket.SHUT_RDWR)

    def _forget(self) -> None:
        self._timer.cancel()
        self.web.open.discard(self)

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]  # uvicorn narrows it as well
        self._tls = transport
        self.client_name = common_name(transport.get_extra_info("peercert"))
        super().connection_made(transport)

    def data_received(self, data: bytes) -> None:
        if self._unread > UNREAD:
            self._end()
            return
        self._unread += len(data)
        super().data_received(data)

    def connection_lost(self, exc: Exception | None) -> None:
        self._forget()
        super().connection_lost(exc)


def common_name(certificate: Mapping[str, Any] | None) -> str:
    """The common name in a verified certificate, as `getpeercert` returns it; "" without a
    certificate, or if it has several common names.
    """
    subject = (certificate or {}).get("subject", ())
    names = [value for part in subject for kind, value in part if kind == "commonName"]
    return names[0] if len(names) == 1 else ""
