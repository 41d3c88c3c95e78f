"""The Kubernetes API in its own JSON, over the asyncio client of the `kubernetes` package.

We use its transport only. Its models reject unknown fields, which a newer API server may send
(https://github.com/kubernetes-client/python/pull/2631). And digests need numbers exactly as
received.
"""

import asyncio
from collections.abc import AsyncGenerator, Mapping
from datetime import timedelta
from email.utils import parsedate_to_datetime
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlencode

import aiohttp
from aiohttp.http_exceptions import HttpProcessingError
from kubernetes.aio.client.configuration import Configuration
from kubernetes.aio.client.rest import RESTClientObject

from countersign.kube.api import (
    ApiError,
    Clock,
    ConflictError,
    GoneError,
    NotFoundError,
    Part,
    part_of_list,
)
from countersign.kube.document import JsonObject, parse, text
from countersign.kube.trust import with_older_authorities

MOST_OBJECTS: Final = 250
"""The most objects in one part of a list."""

# Bytes in one part, if it holds more than one object. Parsed JSON takes twelve times as much
# memory.
_MOST_BYTES: Final = 2_000_000
_CACHED: Final = {"resourceVersion": "1", "resourceVersionMatch": "NotOlderThan"}
"""Without these parameters, the API server waits until its cache has all earlier writes. It asks
etcd for that at most every 100 ms (apiserver pkg/storage/cacher/progress).
"""

_TOKEN_AGE: Final = 10.0  # seconds; the kubelet renews a token long before it expires
_NOT_FOUND, _CONFLICT, _GONE = 404, 409, 410
_BUSY: Final = frozenset({429, 503})
_BROKEN: Final = (aiohttp.ClientError, HttpProcessingError, OSError)
"""All errors that aiohttp raises for a connection or an answer.

TimeoutError and SSLError are OSErrors.
"""

# Every read has our own timeout. aiohttp loses its timeouts after an answer that it cannot parse,
# and the read would never end.
_CONNECT: Final = aiohttp.ClientTimeout(total=None, sock_connect=10)
_ERRORS: Final[Mapping[int, type[ApiError]]] = {
    _NOT_FOUND: NotFoundError,
    _CONFLICT: ConflictError,
    _GONE: GoneError,
}


class _TooLargeError(Exception):
    """The answer was too large to read."""


class _BusyError(ApiError):
    """The API server has done nothing, and wants to be asked again after `pause` seconds."""

    def __init__(self, status: int, message: str, pause: int) -> None:
        super().__init__(status, message)
        self.pause = pause


class KubernetesApi:
    """The `Api` port. One instance per process; `close` it at the end."""

    def __init__(
        self,
        *,
        server: str,
        ca_file: Path,
        token_file: Path,
        user_agent: str,
        clock: Clock | None = None,
    ) -> None:
        configuration = Configuration(host=server, ssl_ca_cert=str(ca_file))
        configuration.retries = None
        # By default, the client uses HTTPS_PROXY and ~/.netrc. We turn that off, so that no proxy
        # is between us and the API server.
        configuration.client_session_kwargs = {"trust_env": False}
        self._rest = RESTClientObject(configuration)
        with_older_authorities(self._rest.ssl_context)
        self._server = server
        self._token_file = token_file
        self._token = ""
        self._token_read = float("-inf")
        self._user_agent = user_agent
        self._clock = clock
        self.clock_ahead = timedelta()
        """The difference between our clock and the API server's, from the Date header of its last
        answer (whole seconds).
        """

    async def close(self) -> None:
        await self._rest.close()

    async def get(
        self,
        path: str,
        *,
        query: Mapping[str, str] | None = None,
        accept: str = "application/json",
        timeout: float = 10,
    ) -> JsonObject:
        return await self._json("GET", path, query=query, accept=accept, timeout=timeout)

    async def parts(
        self,
        path: str,
        *,
        accept: str = "application/json",
        timeout: float = 10,
        cached: bool = False,
    ) -> AsyncGenerator[Part, None]:
        """API concepts, "Retrieving large results sets in chunks". A part that is too large is
        requested again in smaller ones.
        """
        limit, rest = MOST_OBJECTS, _CACHED if cached else {}
        while True:
            try:
                page = await self._json(
                    "GET",
                    path,
                    query={"limit": str(limit), **rest},
                    accept=accept,
                    timeout=timeout,
                    most=_MOST_BYTES if limit > 1 else 0,
                )
            except _TooLargeError:
                limit = max(limit // 4, 1)
                continue
            objects, following = part_of_list(page)
            yield Part(objects, text(page, "metadata", "resourceVersion"))
            if not following:
                return
            rest = {"continue": following}
            del page, objects  # one object may take a third of our memory
            limit = min(limit * 2, MOST_OBJECTS)

    async def create(self, path: str, body: JsonObject, *, timeout: float = 10) -> JsonObject:
        return await self._json("POST", path, body=body, timeout=timeout)

    async def replace(self, path: str, body: JsonObject, *, timeout: float = 10) -> JsonObject:
        return await self._json("PUT", path, body=body, timeout=timeout)

    async def patch(
        self,
        path: str,
        body: Any,
        *,
        content_type: str = "application/merge-patch+json",
        timeout: float = 10,
    ) -> JsonObject:
        return await self._json(
            "PATCH", path, body=body, content_type=content_type, timeout=timeout
        )

    async def dry_patch(self, path: str, *, timeout: float = 10) -> tuple[str, ...]:
        """The warnings on a dry run that changes nothing. Raises ApiError."""
        kind = "application/merge-patch+json"
        response = await self._send(
            "PATCH", path, query={"dryRun": "All"}, body={}, content_type=kind, timeout=timeout
        )
        response.release()
        return tuple(response.headers.getall("Warning", ()))

    async def delete(self, path: str, *, uid: str = "", timeout: float = 10) -> None:
        body = {
            "kind": "DeleteOptions",
            "apiVersion": "v1",
            **({"preconditions": {"uid": uid}} if uid else {}),
        }
        await self._json("DELETE", path, body=body, timeout=timeout)

    async def watch(
        self, path: str, *, resource_version: str, seconds: int, accept: str = "application/json"
    ) -> AsyncGenerator[JsonObject, None]:
        query = {
            "watch": "true",
            "allowWatchBookmarks": "true",
            "resourceVersion": resource_version,
            "timeoutSeconds": str(seconds),
        }
        most = seconds + 5.0  # the server ends the watch before
        response = await self._send("GET", path, query=query, accept=accept, timeout=most)
        try:
            async for line in _lines(response, most):
                yield _event(line)
        except _BROKEN as error:
            raise ApiError(0, f"The watch of {path} broke: {error!r}.") from error
        finally:
            response.close()

    async def _json(
        self, method: str, path: str, *, timeout: float, most: int = 0, **parts: Any
    ) -> JsonObject:
        try:
            async with asyncio.timeout(timeout):
                response = await self._send(method, path, timeout=timeout, **parts)
                try:
                    return _parse(await _read(response, most))
                finally:
                    response.release()
        except _BROKEN as error:
            raise ApiError(
                0, f"{method} {path}: no answer from the API server ({error!r})."
            ) from error

    async def _send(
        self, method: str, path: str, *, timeout: float, **parts: Any
    ) -> aiohttp.ClientResponse:
        """If the API server is busy and says when to come back, ask once more, unless `timeout`
        ends before.
        """
        now = asyncio.get_running_loop().time
        ends = now() + timeout
        try:
            return await self._ask(method, path, timeout=timeout, **parts)
        except _BusyError as busy:
            if now() + busy.pause >= ends:
                raise
            await asyncio.sleep(busy.pause)
        return await self._ask(method, path, timeout=ends - now(), **parts)

    async def _ask(
        self,
        method: str,
        path: str,
        *,
        timeout: float,
        query: Mapping[str, str] | None = None,
        accept: str = "application/json",
        body: Any = None,
        content_type: str = "application/json",
    ) -> aiohttp.ClientResponse:
        headers = {
            "Accept": accept,
            # A small compressed answer could unpack to more than fits into memory.
            "Accept-Encoding": "identity",
            "Authorization": f"Bearer {await self._fresh_token()}",
            "Content-Type": content_type,
            "User-Agent": self._user_agent,
        }
        url = f"{self._server}{path}?{urlencode(query)}" if query else f"{self._server}{path}"
        status, fault = 0, "the API server is out of reach"
        try:
            async with asyncio.timeout(timeout):
                answer = await self._rest.request(  # type: ignore[no-untyped-call]  # generated code without annotations
                    method, url, headers=headers, body=body, _request_timeout=_CONNECT
                )
                response: aiohttp.ClientResponse = answer.response
                self._compare_clocks(response.headers.get("Date", ""))
                if response.ok:
                    return response
                status, fault = (
                    response.status,
                    f"HTTP status {response.status}, and its body broke off",
                )
                async with response:
                    refusal = _refused(status, await response.read())
        except _BROKEN as error:
            raise ApiError(status, f"{method} {path}: {fault} ({error!r}).") from error
        pause = response.headers.get("Retry-After", "")
        raise (
            _BusyError(status, str(refusal), int(pause))
            if status in _BUSY and pause.isdecimal()
            else refusal
        )

    def _compare_clocks(self, date: str) -> None:
        if self._clock is None or not date:
            return
        try:
            self.clock_ahead = self._clock.now() - parsedate_to_datetime(date)
        except (ValueError, TypeError):  # TypeError: a date without a zone
            return

    async def _fresh_token(self) -> str:
        now = asyncio.get_running_loop().time()
        if now - self._token_read > _TOKEN_AGE:
            try:
                self._token = (await asyncio.to_thread(self._token_file.read_text)).strip()
            except OSError as error:
                raise ApiError(
                    0, f"The token file {self._token_file} cannot be read: {error}."
                ) from error
            self._token_read = now
        return self._token


async def _lines(
    response: aiohttp.ClientResponse, timeout: float
) -> AsyncGenerator[bytearray, None]:
    """The lines of an answer, with any length. aiohttp only reads lines up to 4 MiB, and the event
    of a large Role is longer. `timeout`: for each read.
    """
    line = bytearray()
    while True:
        async with asyncio.timeout(timeout):
            piece = await response.content.readany()
        if not piece:
            break
        rest, *begun = piece.split(b"\n")
        line += rest
        for each in begun:
            yield line
            line = bytearray(each)
    if line:
        yield line


async def _read(response: aiohttp.ClientResponse, most: int) -> bytes:
    """`most`: bytes, 0 for any number. Raises _TooLargeError."""
    raw = bytearray()
    async for piece in response.content.iter_any():
        raw += piece
        if most and len(raw) > most:
            raise _TooLargeError
    return bytes(raw)


def _event(line: bytes | bytearray) -> JsonObject:
    event = _parse(line)
    if event.get("type") == "ERROR":
        raise _error(event.get("object"))
    return event


def _parse(raw: bytes | bytearray) -> JsonObject:
    try:
        tree = parse(raw)
    except ValueError as error:
        raise ApiError(0, f"The API server's answer is not JSON: {error}.") from error
    return tree if isinstance(tree, dict) else {}


def _refused(status: int, body: bytes) -> ApiError:
    """The error for an HTTP status and its body.

    A 404 from a proxy does not mean that an object is absent.
    """
    try:
        answer = _parse(body)
    except ApiError:
        answer = {}
    if answer.get("code") == status:
        return _error(answer)
    return ApiError(
        status, f"HTTP status {status}, and not in the API server's words: {body[:100]!r}."
    )


def _error(status: Any) -> ApiError:
    code = status.get("code", 0) if isinstance(status, Mapping) else 0
    return _ERRORS.get(code, ApiError)(
        code, text(status, "message") or f"The API server answered {code}."
    )
