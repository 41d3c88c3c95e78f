"""A Kubernetes API client that works with plain JSON.

It is built on the asyncio client of the `kubernetes` package, and uses only its transport. That
package's models reject unknown fields, which a newer API server may send
(https://github.com/kubernetes-client/python/pull/2631). Also, digests need numbers exactly as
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
    ListPage,
    NotFoundError,
    parse_list_page,
)
from countersign.kube.decoder import parse_api_json
from countersign.kube.document import JsonObject, get_string
from countersign.kube.trust import allow_legacy_ca_certificates

MAX_PAGE_OBJECTS: Final = 250
"""The maximum number of objects in one page of a list."""

# The size limit of one page of a list response, unless it has only one object. Parsed JSON takes
# twelve times as much memory.
_MAX_PAGE_BYTES: Final = 2_000_000
_WATCH_CACHE_QUERY: Final = {"resourceVersion": "1", "resourceVersionMatch": "NotOlderThan"}
"""The query parameters that let the API server answer a list from its cache at once.

Without them, it waits until its cache has all earlier writes. It asks etcd for that at most every
100 ms (apiserver pkg/storage/cacher/progress).
"""

_TOKEN_RELOAD_INTERVAL: Final = 10.0  # seconds; the kubelet renews a token long before it expires
_NOT_FOUND, _CONFLICT, _GONE = 404, 409, 410
_BUSY_STATUSES: Final = frozenset({429, 503})
_TRANSPORT_ERRORS: Final = (aiohttp.ClientError, HttpProcessingError, OSError)
"""All errors that aiohttp raises for a connection or a response.

TimeoutError and SSLError are OSErrors.
"""

# We wrap every read in our own timeout. aiohttp loses its timeouts after a response that it cannot
# parse, and the read would never end.
_CONNECT_TIMEOUT: Final = aiohttp.ClientTimeout(total=None, sock_connect=10)
_ERRORS: Final[Mapping[int, type[ApiError]]] = {
    _NOT_FOUND: NotFoundError,
    _CONFLICT: ConflictError,
    _GONE: GoneError,
}


class _TooLargeError(Exception):
    """The response exceeded the size limit."""


class _BusyError(ApiError):
    """The API server did not process the request, and asks for a retry after `pause` seconds."""

    def __init__(self, error: ApiError, pause: int) -> None:
        super().__init__(error.status, str(error), error.reason)
        self.pause = pause


class KubernetesApi:
    """The real implementation of `Api`. Use one instance per process, and `close` it at the end."""

    def __init__(
        self,
        *,
        server: str,
        ca_file: Path,
        token_file: Path,
        user_agent: str,
        clock: Clock | None = None,
        write_timeout: float = 10,
    ) -> None:
        configuration = Configuration(host=server, ssl_ca_cert=str(ca_file))
        configuration.retries = None
        # By default, the client uses HTTPS_PROXY and ~/.netrc. We turn that off, so that no proxy
        # is between us and the API server.
        configuration.client_session_kwargs = {"trust_env": False}
        self._rest = RESTClientObject(configuration)
        allow_legacy_ca_certificates(self._rest.ssl_context)
        self._server = server
        self._token_file = token_file
        self._token = ""
        self._token_read = float("-inf")
        self._user_agent = user_agent
        self._clock = clock
        self._write_timeout = write_timeout
        self.clock_ahead = timedelta()
        """How far our clock is ahead of the API server's.

        It is computed from the Date header of the last response, which has only whole seconds.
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
        return await self._request_json("GET", path, query=query, accept=accept, timeout=timeout)

    async def list_pages(
        self,
        path: str,
        *,
        selectors: Mapping[str, str] | None = None,
        accept: str = "application/json",
        timeout: float = 10,
        cached: bool = False,
        first_limit: int | None = None,
    ) -> AsyncGenerator[ListPage]:
        """List a collection in pages.

        This follows the Kubernetes API concepts, "Retrieving large results sets in chunks". A page
        that is too large is requested again with a lower limit, which rises only after a small page.
        """
        limit = first_limit or MAX_PAGE_OBJECTS
        rest = _WATCH_CACHE_QUERY if cached else {}
        while True:
            try:
                raw = await self._request_bytes(
                    "GET",
                    path,
                    query={"limit": str(limit), **(selectors or {}), **rest},
                    accept=accept,
                    timeout=timeout,
                    most=_MAX_PAGE_BYTES if limit > 1 else 0,
                )
            except _TooLargeError:
                limit = max(limit // 4, 1)
                continue
            if 2 * len(raw) <= _MAX_PAGE_BYTES:
                limit = min(limit * 2, MAX_PAGE_OBJECTS)
            page = _parse_response(raw)
            objects, following = parse_list_page(page)
            version = get_string(page, "metadata", "resourceVersion")
            # Keep no reference while suspended, so that the caller can free the page. One object
            # may take a third of the process's memory.
            unread = [ListPage(objects, version, has_more=bool(following))]
            del raw, page, objects
            yield unread.pop()
            if not following:
                return
            rest = {"continue": following}

    async def create(
        self, path: str, body: JsonObject, *, timeout: float | None = None
    ) -> JsonObject:
        return await self._request_json("POST", path, body=body, timeout=timeout)

    async def replace(
        self, path: str, body: JsonObject, *, timeout: float | None = None
    ) -> JsonObject:
        return await self._request_json("PUT", path, body=body, timeout=timeout)

    async def patch(
        self,
        path: str,
        body: Any,
        *,
        content_type: str = "application/merge-patch+json",
        timeout: float | None = None,
    ) -> JsonObject:
        return await self._request_json(
            "PATCH", path, body=body, content_type=content_type, timeout=timeout
        )

    async def collect_dry_run_warnings(self, path: str, *, timeout: float = 10) -> tuple[str, ...]:
        """Send an empty patch as a dry run, and return the response's warnings. Raises ApiError."""
        kind = "application/merge-patch+json"
        response = await self._send_with_retry(
            "PATCH", path, query={"dryRun": "All"}, body={}, content_type=kind, timeout=timeout
        )
        response.release()
        return tuple(response.headers.getall("Warning", ()))

    async def delete(
        self, path: str, *, uid: str = "", version: str = "", timeout: float | None = None
    ) -> None:
        body: dict[str, object] = {"kind": "DeleteOptions", "apiVersion": "v1"}
        expected = {"uid": uid, "resourceVersion": version}
        if preconditions := {key: value for key, value in expected.items() if value}:
            body["preconditions"] = preconditions
        await self._request_json("DELETE", path, body=body, timeout=timeout)

    async def watch(
        self, path: str, *, resource_version: str, seconds: int, accept: str = "application/json"
    ) -> AsyncGenerator[JsonObject]:
        query = {
            "watch": "true",
            "allowWatchBookmarks": "true",
            "resourceVersion": resource_version,
            "timeoutSeconds": str(seconds),
        }
        # our timeout is longer than the watch's, so that the server ends the watch first
        most = seconds + 5.0
        response = await self._send_with_retry(
            "GET", path, query=query, accept=accept, timeout=most
        )
        try:
            async for line in _read_lines(response, most):
                yield _parse_watch_event(line)
        except _TRANSPORT_ERRORS as error:
            raise ApiError(0, f"The watch of {path} broke: {error!r}.") from error
        finally:
            response.close()

    async def _request_json(
        self, method: str, path: str, *, timeout: float | None, **parts: Any
    ) -> JsonObject:
        if timeout is None:
            timeout = self._write_timeout
        return _parse_response(await self._request_bytes(method, path, timeout=timeout, **parts))

    async def _request_bytes(
        self, method: str, path: str, *, timeout: float, most: int = 0, **parts: Any
    ) -> bytes:
        try:
            async with asyncio.timeout(timeout):
                response = await self._send_with_retry(method, path, timeout=timeout, **parts)
                try:
                    return await _read_body(response, most)
                finally:
                    response.release()
        except _TRANSPORT_ERRORS as error:
            raise ApiError(
                0, f"{method} {path}: no answer from the API server ({error!r})."
            ) from error

    async def _send_with_retry(
        self, method: str, path: str, *, timeout: float, **parts: Any
    ) -> aiohttp.ClientResponse:
        """Send a request, and retry it once if the API server is busy and sends Retry-After.

        There is no retry if `timeout` would expire first.
        """
        now = asyncio.get_running_loop().time
        ends = now() + timeout
        try:
            return await self._send_request(method, path, timeout=timeout, **parts)
        except _BusyError as busy:
            if now() + busy.pause >= ends:
                raise
            await asyncio.sleep(busy.pause)
        return await self._send_request(method, path, timeout=ends - now(), **parts)

    async def _send_request(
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
            # A small compressed response could decompress to more than fits into memory.
            "Accept-Encoding": "identity",
            "Authorization": f"Bearer {await self._load_token()}",
            "Content-Type": content_type,
            "User-Agent": self._user_agent,
        }
        url = f"{self._server}{path}?{urlencode(query)}" if query else f"{self._server}{path}"
        status, fault = 0, "the API server is out of reach"
        try:
            async with asyncio.timeout(timeout):
                answer = await self._rest.request(  # type: ignore[no-untyped-call]  # generated code without annotations
                    method, url, headers=headers, body=body, _request_timeout=_CONNECT_TIMEOUT
                )
                response: aiohttp.ClientResponse = answer.response
                self._update_clock_skew(response.headers.get("Date", ""))
                if response.ok:
                    return response
                status, fault = (
                    response.status,
                    f"HTTP status {response.status}, and its body broke off",
                )
                async with response:
                    failure = _build_http_error(status, await response.read())
        except _TRANSPORT_ERRORS as error:
            raise ApiError(status, f"{method} {path}: {fault} ({error!r}).") from error
        pause = response.headers.get("Retry-After", "")
        if status in _BUSY_STATUSES and pause.isdecimal():
            raise _BusyError(failure, int(pause))
        raise failure

    def _update_clock_skew(self, date_header: str) -> None:
        if self._clock is None or not date_header:
            return
        try:
            self.clock_ahead = self._clock.now() - parsedate_to_datetime(date_header)
        except ValueError, TypeError:  # a date without a time zone raises TypeError
            return

    async def _load_token(self) -> str:
        now = asyncio.get_running_loop().time()
        if now - self._token_read > _TOKEN_RELOAD_INTERVAL:
            try:
                self._token = (await asyncio.to_thread(self._token_file.read_text)).strip()
            except OSError as error:
                raise ApiError(
                    0, f"The token file {self._token_file} cannot be read: {error}."
                ) from error
            self._token_read = now
        return self._token


async def _read_lines(
    response: aiohttp.ClientResponse, timeout: float
) -> AsyncGenerator[bytearray]:
    """Yield the lines of a response, whatever their length. `timeout` applies to each read.

    aiohttp only reads lines up to 4 MiB, and the watch event of a large Role is longer.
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


async def _read_body(response: aiohttp.ClientResponse, max_bytes: int) -> bytes:
    """Read the response's body. Raises _TooLargeError above `max_bytes`, where 0 means no limit."""
    raw = bytearray()
    async for piece in response.content.iter_any():
        raw += piece
        if max_bytes and len(raw) > max_bytes:
            raise _TooLargeError
    return bytes(raw)


def _parse_watch_event(line: bytes | bytearray) -> JsonObject:
    event = _parse_response(line)
    if event.get("type") == "ERROR":
        raise _build_status_error(event.get("object"))
    return event


def _parse_response(raw: bytes | bytearray) -> JsonObject:
    try:
        tree = parse_api_json(raw)
    except ValueError as error:
        raise ApiError(0, f"The API server's answer is not JSON: {error}.") from error
    return tree if isinstance(tree, dict) else {}


def _build_http_error(status: int, body: bytes) -> ApiError:
    """The ApiError for an HTTP status and its body.

    Only the API server's own Status body gives a specific error, since a 404 from a proxy does not
    mean that the object is absent. Nor does the 404 for a path that is not served, which has a
    Status from Kubernetes 1.38 on.
    """
    try:
        answer = _parse_response(body)
    except ApiError:
        answer = {}
    if answer.get("code") == status and answer.get("message") != "404 page not found":
        return _build_status_error(answer)
    return ApiError(
        status, f"HTTP status {status}, and not in the API server's words: {body[:100]!r}."
    )


def _build_status_error(status: Any) -> ApiError:
    code = status.get("code", 0) if isinstance(status, Mapping) else 0
    message = get_string(status, "message") or f"The API server answered {code}."
    error_type = _ERRORS.get(code, ApiError)
    # A webhook chooses the reason of its denial, but the API server begins the message.
    is_from_webhook = message.startswith('admission webhook "')
    return error_type(code, message, "" if is_from_webhook else get_string(status, "reason"))
