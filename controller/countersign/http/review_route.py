"""The FastAPI route class for endpoints that the API server calls.

Before an endpoint runs, and before anything is parsed, the route checks the client certificate and
the limits on size, memory and time. Endpoints take the raw body and not a pydantic model, since
digests need numbers exactly as they were written.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Any, ClassVar, Final, Protocol, override

from fastapi import APIRouter, Request, Response
from fastapi.routing import APIRoute
from starlette.convertors import PathConvertor, register_url_convertor

from countersign.api.names import MANUAL
from countersign.decision.request import Request as ReviewRequest
from countersign.http.admission_review import (
    MAX_REVIEW_BYTES,
    TOO_MANY_PARTS,
    InvalidReviewError,
    decode_review_header,
    estimate_decoding_bytes,
    measure_unescaped_json_length,
)
from countersign.http.memory_queue import MemoryQueue
from countersign.http.server import Connection

MAX_BODIES_BYTES: Final = 72 * 1024 * 1024
"""The memory for all bodies that are being received or answered.

When it is used up, only bodies up to _SMALL_BODY_BYTES are answered.
"""

_SMALL_BODY_BYTES: Final = 128 * 1024

type _Handler = Callable[[Request], Coroutine[Any, Any, Response]]
type AnswerUnreadable = Callable[[ReviewRequest, HTTPStatus], Awaitable[Response | None]]
"""Answers a review whose objects cannot be read.

It receives the review's header and an HTTP error status. If it returns None, the API server gets
that error.
"""
_UNREADABLE: Final = (
    HTTPStatus.BAD_REQUEST,
    HTTPStatus.REQUEST_ENTITY_TOO_LARGE,
    HTTPStatus.TOO_MANY_REQUESTS,
)


class HttpReply(Response):
    """`decided=False` closes the connection, so that the API server tries another replica next."""

    def __init__(
        self, status: int, body: bytes, media_type: str = "application/json", decided: bool = True
    ) -> None:
        super().__init__(body, status, None if decided else {"connection": "close"}, media_type)


class EndpointCounters(Protocol):
    def count_request(self) -> None:
        """Count a request to the route."""

    def count_malformed_request(self, status: int) -> None:
        """Count a request that was answered with an HTTP error."""


@dataclass(slots=True)
class ReviewLimits:
    """Shared by all review routes of an application, as `app.state.review_limits`."""

    callers: frozenset[str]
    """The common names that the client certificate may have. Empty: no certificate is needed."""
    seconds: float
    """The time to receive and answer one body."""
    reserved_bytes: int = 0
    """The memory that the bodies in progress take."""
    queue: MemoryQueue = field(default_factory=MemoryQueue)


def create_admission_review_router(
    counters: EndpointCounters | None = None,
    *,
    answer_unreadable: AnswerUnreadable | None = None,
    report_loss: Callable[[], None] | None = None,
) -> APIRouter:
    """A router whose routes are ReviewRoutes, and count their requests in `counters`.

    `report_loss` is for reviews that nobody would send again. These wait for memory, for as many
    seconds as `request.state.waited` then says, and it is called for each that gets an HTTP error,
    unless its caller lacks the client certificate.
    """
    members = {
        "counters": counters,
        "answer_unreadable": answer_unreadable,
        "report_loss": report_loss,
    }
    return APIRouter(route_class=type("ReviewRoute", (ReviewRoute,), members))


class _SubpathConvertor(PathConvertor):
    """Matches nothing, or a slash and whatever follows it."""

    regex = r"(?s:/.*)?\Z"


register_url_convertor("subpath", _SubpathConvertor())


class ReviewRoute(APIRoute):
    """A route that checks the caller and the limits before its endpoint runs.

    It also answers below its path: the webhook's URLs end in advice for agents, which the API
    server prints when it gets no answer. Every HTTP method gets the same checks and error messages.

    An endpoint raises InvalidReviewError for a body that it cannot answer.
    """

    counters: ClassVar[EndpointCounters | None] = None
    answer_unreadable: ClassVar[AnswerUnreadable | None] = None
    report_loss: ClassVar[Callable[[], None] | None] = None

    def __init__(self, path: str, endpoint: Callable[..., Any], **options: Any) -> None:
        options |= {"methods": set(), "operation_id": path}
        super().__init__(path + "{advice:subpath}", endpoint, **options)

    @override
    def get_route_handler(self) -> _Handler:
        call_endpoint = super().get_route_handler()
        counters = self.counters
        # Read from the class, since `self` would bind the function as a method.
        answer_unreadable = type(self).answer_unreadable
        report_loss = type(self).report_loss

        async def handle_admission_review(request: Request) -> Response:
            if counters is not None:
                counters.count_request()
            try:
                response = await _call_within_limits(
                    call_endpoint, request, answer_unreadable, may_wait=report_loss is not None
                )
            except InvalidReviewError as error:
                if report_loss is not None and error.status is not HTTPStatus.FORBIDDEN:
                    report_loss()
                if counters is not None:
                    counters.count_malformed_request(error.status)
                message = str(error).encode("utf-8", "backslashreplace")
                response = HttpReply(error.status, message, "text/plain", decided=False)
            if _get_connection(request).web.draining:
                response.headers["connection"] = "close"
            return response

        return handle_admission_review


async def _call_within_limits(
    call_endpoint: _Handler,
    request: Request,
    answer_unreadable: AnswerUnreadable | None,
    *,
    may_wait: bool,
) -> Response:
    limits: ReviewLimits = request.app.state.review_limits
    _check_client_certificate(_get_connection(request), limits.callers)
    memory = _MemoryReservation(limits)
    reader = _BodyReader(request)
    length = int(request.headers.get("content-length", 0)) if may_wait else 0
    arrived = time.monotonic()
    try:
        async with asyncio.timeout(limits.seconds), limits.queue.reserve(length) as own_bytes:
            memory.own_bytes = own_bytes
            try:
                body = await reader.read(memory)
                request.state.waited = time.monotonic() - arrived
                memory.reserve(estimate_decoding_bytes(body))
                return await call_endpoint(_ReceivedRequest(request, body))
            except InvalidReviewError as error:
                if answer_unreadable is None or error.status not in _UNREADABLE:
                    raise
                is_busy = error.status is not HTTPStatus.REQUEST_ENTITY_TOO_LARGE
                header = decode_review_header(reader.start, is_busy=is_busy)
                if header is None:
                    raise
                response = await answer_unreadable(header, error.status)
                if response is None:
                    raise
                await reader.skip_rest()
                return response
    except TimeoutError as error:
        raise InvalidReviewError(
            f"The review did not arrive, or was not decided, within {limits.seconds:g} seconds. Retry the request; if it persists, tell your platform team.",
            HTTPStatus.REQUEST_TIMEOUT,
        ) from error
    finally:
        memory.release()


def _get_connection(request: Request) -> Connection:
    connection: Connection = request.scope["state"]["connection"]
    return connection


def _check_client_certificate(connection: Connection, callers: frozenset[str]) -> None:
    name = connection.client_name
    if not callers or name in callers:
        return
    presented = f"the certificate of {name[:64]!a}" if name else "no client certificate"
    raise InvalidReviewError(
        f"Countersign only accepts reviews from the API server, and this connection shows {presented} ({MANUAL}security/restrict-webhook-access.md).",
        # answer 403 rather than 401, because the API server does not pass on the text of a 401
        HTTPStatus.FORBIDDEN,
    )


class _MemoryReservation:
    """One request's share of MAX_BODIES_BYTES. It first uses up its `own_bytes`."""

    def __init__(self, limits: ReviewLimits) -> None:
        self._limits = limits
        self._bytes = 0
        self.own_bytes = 0

    def reserve(self, size: int) -> None:
        """Raises InvalidReviewError."""
        own = min(size, self.own_bytes)
        self.own_bytes -= own
        size -= own
        self._bytes += size
        self._limits.reserved_bytes += size
        if self._bytes > MAX_BODIES_BYTES:
            raise InvalidReviewError(TOO_MANY_PARTS, HTTPStatus.REQUEST_ENTITY_TOO_LARGE)
        if self._bytes > _SMALL_BODY_BYTES and self._limits.reserved_bytes > MAX_BODIES_BYTES:
            raise InvalidReviewError(
                "Too many large reviews at once: send this one again.",
                HTTPStatus.TOO_MANY_REQUESTS,
            )

    def release(self) -> None:
        self._limits.reserved_bytes -= self._bytes


class _BodyReader:
    """Receives the body of one request. `start` holds its first bytes, also after an error."""

    def __init__(self, request: Request) -> None:
        self._request = request
        self._has_more = True
        self.start = b""

    async def read(self, memory: _MemoryReservation) -> bytes:
        """Raises InvalidReviewError."""
        received = bytearray()
        size = 0
        while self._has_more:
            chunk = await self._receive_chunk()
            received += chunk
            self.start += chunk[: _SMALL_BODY_BYTES - len(self.start)]
            # for the buffer, for the body, and for the copy in which it is measured
            memory.reserve(3 * len(chunk))
            size += measure_unescaped_json_length(chunk)
            if size > MAX_REVIEW_BYTES:
                raise InvalidReviewError(
                    f"No API server sends more than {MAX_REVIEW_BYTES} bytes.",
                    HTTPStatus.REQUEST_ENTITY_TOO_LARGE,
                )
        return bytes(received)

    async def skip_rest(self) -> None:
        """Receive and discard the rest of the body.

        The API server may ignore an answer that arrives before it has sent the whole body.
        """
        while self._has_more:
            await self._receive_chunk()

    async def _receive_chunk(self) -> bytes:
        # If the client has disconnected, the body ends here, and is not valid JSON.
        message = await self._request.receive()
        _get_connection(self._request).record_activity()
        self._has_more = bool(message.get("more_body"))
        chunk: bytes = message.get("body", b"")
        return chunk


class _ReceivedRequest(Request):
    """A request whose body was already received within the limits."""

    def __init__(self, request: Request, body: bytes) -> None:
        super().__init__(request.scope, request.receive)
        self._received = body

    @override
    async def body(self) -> bytes:
        return self._received
