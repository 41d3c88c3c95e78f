"""A simulated API server for the fake cluster, with real TLS, for testing the adapters that use
HTTP.

In addition to what `MemoryApi` supports, it has watches with bookmarks and 410 Gone, and bearer
tokens. Tests can set the responses to the next requests, silence its watches, and break them.
"""

import asyncio
import json
import re
import ssl
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Any

from aiohttp import web

from countersign.kube.api import ApiError
from tests.support.pems import FakeCertificateAuthority, IssuedCertificate, generate_ec_key
from tests.support.world import InMemoryCluster, Json, MemoryApi


@dataclass
class ReceivedRequest:
    method: str
    path: str
    query: dict[str, str]
    headers: dict[str, str]
    body: Any


@dataclass
class CannedResponse:
    """A fixed response to the next requests whose path matches the pattern."""

    pattern: str
    status: int
    body: bytes | Json
    times: int = 1
    content_type: str = "application/json"
    headers: Mapping[str, str] = field(default_factory=dict)
    breaks_off: bool = False


@dataclass
class SimulatedApi:
    world: InMemoryCluster
    url: str = ""
    token: str = "the-token"
    ca_file: Path = Path()
    token_file: Path = Path()
    asked: list[ReceivedRequest] = field(default_factory=list)
    canned: list[CannedResponse] = field(default_factory=list)
    delay: float = 0.0
    silent: bool = False
    forgets: int = 0
    """A watch cannot start from a resourceVersion older than this."""
    watching: int = 0
    """How many watches are open."""
    _cut: asyncio.Event = field(default_factory=asyncio.Event)
    _over: asyncio.Event = field(default_factory=asyncio.Event)

    def cut_watches(self) -> None:
        """Drops every watch connection in the middle of its stream."""
        self._cut.set()
        self._cut = asyncio.Event()

    def end_watches(self) -> None:
        """Ends every watch normally, as if it had timed out."""
        self._over.set()
        self._over = asyncio.Event()

    def queue_response(
        self,
        pattern: str,
        status: int,
        body: bytes | Json,
        *,
        times: int = 1,
        content_type: str = "application/json",
        headers: Mapping[str, str] | None = None,
        breaks_off: bool = False,
    ) -> None:
        self.canned.append(
            CannedResponse(pattern, status, body, times, content_type, headers or {}, breaks_off)
        )

    async def handle(self, request: web.Request) -> web.StreamResponse:
        raw = await request.read()
        self.asked.append(
            ReceivedRequest(
                request.method,
                request.raw_path.partition("?")[0],
                dict(request.query),
                dict(request.headers),
                json.loads(raw) if raw else None,
            )
        )
        if request.headers.get("Authorization") != f"Bearer {self.token}":
            return _build_failure_response(ApiError(401, "Unauthorized", "Unauthorized"))
        for each in self.canned:
            if each.times and re.search(each.pattern, request.path_qs):
                each.times -= 1
                body = each.body if isinstance(each.body, bytes) else json.dumps(each.body).encode()
                if each.breaks_off:
                    broken = web.StreamResponse(
                        status=each.status, headers={"Content-Length": str(len(body) + 1)}
                    )
                    await broken.prepare(request)
                    await broken.write(body)
                    if request.transport is not None:
                        request.transport.close()
                    return broken
                return web.Response(
                    status=each.status,
                    body=body,
                    content_type=each.content_type,
                    headers=each.headers,
                )
        if self.delay:
            await asyncio.sleep(self.delay)
        if request.query.get("watch") == "true":
            self.watching += 1
            try:
                return await self._watch(request, request.path.rpartition("/")[2])
            finally:
                self.watching -= 1
        api = MemoryApi(world=self.world)
        try:
            if request.method == "POST":
                return web.json_response(
                    await api.create(request.path, json.loads(raw)), status=201
                )
            return web.json_response(
                await api.get(
                    request.path, query=dict(request.query), accept=request.headers["Accept"]
                )
            )
        except ApiError as error:
            return _build_failure_response(error)

    async def _watch(self, request: web.Request, plural: str) -> web.StreamResponse:
        since, at, cut, over = int(request.query["resourceVersion"]), 0, self._cut, self._over
        response = web.StreamResponse(headers={"Content-Type": "application/json"})
        await response.prepare(request)
        loop = asyncio.get_running_loop()
        ends = loop.time() + float(request.query["timeoutSeconds"])
        if since < self.forgets:
            await _write_watch_event(
                response,
                "ERROR",
                {
                    "kind": "Status",
                    "code": 410,
                    "reason": "Expired",
                    "message": "too old resource version",
                },
            )
            return response
        while loop.time() < ends and not over.is_set():
            if cut.is_set():
                await response.write(b'{"type": "MODI')
                assert request.transport is not None
                request.transport.abort()
                return response
            while at < len(self.world.events) and not self.silent:
                kind, what, document = self.world.events[at]
                at += 1
                if what == plural and int(document["metadata"]["resourceVersion"]) > since:
                    await _write_watch_event(response, kind, document)
            await asyncio.sleep(0.005)
        if not self.silent:
            await _write_watch_event(
                response, "BOOKMARK", {"metadata": {"resourceVersion": str(self.world.latest)}}
            )
        return response


async def _write_watch_event(response: web.StreamResponse, kind: str, document: Json) -> None:
    await response.write(json.dumps({"type": kind, "object": document}).encode() + b"\n")


def _build_failure_response(error: ApiError) -> web.Response:
    status = {
        "kind": "Status",
        "apiVersion": "v1",
        "status": "Failure",
        "message": str(error),
        "reason": error.reason,
        "code": error.status,
    }
    return web.json_response(status, status=error.status)


@asynccontextmanager
async def run_simulated_api(world: InMemoryCluster, folder: Path) -> AsyncIterator[SimulatedApi]:
    """Runs the server on a free port of 127.0.0.1 until the block ends."""
    api = SimulatedApi(world, ca_file=folder / "ca.crt", token_file=folder / "token")
    authority, issued = _get_certificates()
    api.ca_file.write_bytes(authority)
    api.token_file.write_text(api.token + "\n")
    (folder / "tls.crt").write_bytes(issued.chain)
    (folder / "tls.key").write_bytes(issued.key)
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(folder / "tls.crt", folder / "tls.key")
    application = web.Application(client_max_size=2**24)
    application.router.add_route("*", "/{path:.*}", api.handle)
    runner = web.AppRunner(application, shutdown_timeout=0.1)
    await runner.setup()
    site = web.TCPSite(runner, "127.0.0.1", 0, ssl_context=context)
    await site.start()
    port: int = runner.addresses[0][1]
    api.url = f"https://127.0.0.1:{port}"
    try:
        yield api
    finally:
        await runner.cleanup()


@cache
def _get_certificates() -> tuple[bytes, IssuedCertificate]:
    """The certificates are generated once per process."""
    authority = FakeCertificateAuthority(old=True)
    return authority.pem, authority.issue(generate_ec_key())


async def wait_until(predicate: Callable[[], bool], *, seconds: float = 60) -> None:
    """Polls until the predicate is true. Raises TimeoutError."""
    async with asyncio.timeout(seconds):
        while not predicate():  # noqa: ASYNC110  # there is no local event to wait for, so we poll
            await asyncio.sleep(0.01)
