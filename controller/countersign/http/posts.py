"""The endpoints that the API server calls, in raw ASGI. With the framework's routes, an answer
would take several times as long.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from http import HTTPStatus
from typing import Final, NamedTuple, Protocol

from starlette.types import ASGIApp, Receive, Scope, Send

from countersign.api.names import MANUAL
from countersign.http.admission_review import MAX_REVIEW_BYTES, ReviewRefused
from countersign.http.server import Connection

MAX_BODIES_BYTES: Final = 128 * 1024 * 1024
"""The most memory for all bodies that arrive or are being answered.

With more, only bodies up to _SMALL are answered.
"""

_SMALL: Final = 128 * 1024


class Reply(NamedTuple):
    """`decided`: False closes the connection, so that the API server asks another replica next."""

    status: int
    body: bytes
    content_type: bytes = b"application/json"
    decided: bool = True


Answer = Callable[[bytes], Awaitable[Reply]]
"""Answers one body. Raises ReviewRefused if the body is no review."""


class Counters(Protocol):
    def received(self) -> None:
        """Something was asked of the path."""

    def unreadable(self, status: int) -> None:
        """It was answered with a 4xx."""


class Posts:
    """Answers requests at its `paths` and below them, and passes all other requests to the
    application. A path may have no counters.

    `callers`: the client must show a certificate with one of these common names; empty: every
    client may ask.
    `seconds`: the most time to receive and answer a body.
    """

    def __init__(
        self,
        app: ASGIApp,
        *,
        paths: Mapping[str, tuple[Counters | None, Answer]],
        callers: frozenset[str] = frozenset(),
        seconds: float,
    ) -> None:
        self._app, self._paths, self._callers, self._seconds = app, paths, callers, seconds
        self._taken = 0

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        connection: Connection = scope["state"]["connection"]
        connection.heard()
        path = "/".join(scope["path"].split("/", 2)[:2])
        if path not in self._paths:
            await self._app(scope, receive, send)
            return
        counters, answer = self._paths[path]
        if counters is not None:
            counters.received()
        try:
            reply = await self._answer(answer, connection, receive)
        except ReviewRefused as refusal:
            if counters is not None:
                counters.unreadable(refusal.status)
            reply = Reply(
                refusal.status,
                str(refusal).encode("utf-8", "backslashreplace"),
                b"text/plain; charset=utf-8",
                decided=False,
            )
        headers = [
            (b"content-type", reply.content_type),
            (b"content-length", b"%d" % len(reply.body)),
        ]
        if connection.web.leaving or not reply.decided:
            headers.append((b"connection", b"close"))
        await send({"type": "http.response.start", "status": reply.status, "headers": headers})
        await send({"type": "http.response.body", "body": reply.body})

    async def _answer(self, answer: Answer, connection: Connection, receive: Receive) -> Reply:
        if self._callers and connection.client_name not in self._callers:
            shown = (
                f"the certificate of {connection.client_name[:64]!a}"
                if connection.client_name
                else "no client certificate"
            )
            message = f"Countersign only accepts reviews from the API server, and this connection shows {shown} ({MANUAL}webhook-hardening.md)."
            # Not 401: the API server does not pass its text on.
            raise ReviewRefused(message, HTTPStatus.FORBIDDEN)
        taken = 0

        def take(size: int) -> None:
            nonlocal taken
            taken += size
            self._taken += size
            if taken > MAX_BODIES_BYTES:
                raise ReviewRefused(
                    "The objects in this review have too many parts.",
                    HTTPStatus.REQUEST_ENTITY_TOO_LARGE,
                )
            if taken > _SMALL and self._taken > MAX_BODIES_BYTES:
                raise ReviewRefused(
                    "Too many large reviews at once: send this one again.",
                    HTTPStatus.TOO_MANY_REQUESTS,
                )

        try:
            async with asyncio.timeout(self._seconds):
                body = await self._read(connection, receive, take)
                take(parsed_size(body))
                return await answer(body)
        except TimeoutError as error:
            message = (
                f"The review did not arrive, or was not decided, within {self._seconds:g} seconds."
            )
            raise ReviewRefused(message, HTTPStatus.REQUEST_TIMEOUT) from error
        finally:
            self._taken -= taken

    async def _read(
        self, connection: Connection, receive: Receive, take: Callable[[int], None]
    ) -> bytes:
        pieces, size = [], 0
        while True:
            # If the client has disconnected, the body ends here, and is no valid JSON.
            message = await receive()
            connection.heard()
            pieces.append(message.get("body", b""))
            take(2 * len(pieces[-1]))  # once for the pieces, once for the joined body
            size += text_size(pieces[-1])
            if size > MAX_REVIEW_BYTES:
                raise ReviewRefused(
                    f"No API server sends more than {MAX_REVIEW_BYTES} bytes.",
                    HTTPStatus.REQUEST_ENTITY_TOO_LARGE,
                )
            if not message.get("more_body"):
                return b"".join(pieces)


_CONTAINER: Final = 250  # bytes of a parsed object or list, with what is made of it for a digest
_FEW: Final = 50_000
_PIECE: Final = 65_536


def text_size(piece: bytes) -> int:
    """The length, with each escape counted as one character.

    The API server writes `<`, `>` and `&` as six characters, so a review may be longer than the
    object.
    """
    return len(piece) - 5 * piece.count(b"\\u00")


def parsed_size(body: bytes) -> int:
    """The memory for the objects and lists in a body.

    The fast count includes brackets in strings; if it is high, the exact count leaves them out.
    """
    opened = _opened(body)
    return _CONTAINER * (opened if opened <= _FEW else _opened_outside_strings(body))


def _opened(body: bytes) -> int:
    return body.count(b"{") + body.count(b"[")


def _opened_outside_strings(body: bytes) -> int:
    plain, opened, within = body.replace(b"\\\\", b"").replace(b'\\"', b""), 0, 0
    for start in range(0, len(plain), _PIECE):
        parts = plain[start : start + _PIECE].split(b'"')  # outside and within, by turns
        opened += _opened(b"".join(parts[within::2]))
        within = (within + len(parts) - 1) % 2
    return opened
