"""Notifications over a world in memory, and real servers on loopback that take them."""

import json
import socketserver
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Executor, Future
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import timedelta
from email import message_from_bytes, policy
from email.message import EmailMessage
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from countersign.features.notifications.address_changes import AddressChanges
from countersign.features.notifications.change_requests import PeopleTold
from countersign.features.notifications.known_addresses import KnownAddresses
from countersign.features.notifications.outbox import Outbox
from countersign.features.notifications.signatures import SignaturesTold
from countersign.kube.owner import ChartRole
from countersign.operator.reports import News
from tests.support.operator import ROLE, Operator
from tests.support.world import World


class AtOnce(Executor):
    """Runs what it is given before it returns."""

    def submit(self, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> "Future[Any]":
        future = Future[Any]()
        try:
            future.set_result(fn(*args, **kwargs))
        except Exception as error:  # noqa: BLE001  # as the real ones do
            future.set_exception(error)
        return future


@dataclass
class MemoryPost:
    """The `Post` port: keeps what is sent. `broken` URLs take nothing."""

    sent: list[tuple[str, News]] = field(default_factory=list)
    broken: set[str] = field(default_factory=set)
    attempts: int = 0

    def fault(self, url: str) -> str:
        return "" if "://" in url else "is no address"

    def send(self, url: str, news: News) -> str:
        self.attempts += 1
        if url in self.broken:
            return "no answer"
        self.sent.append((url, news))
        return ""

    def take(self) -> dict[str, str]:
        """What each URL got since the last time."""
        found: dict[str, str] = {}
        for url, news in self.sent:
            found[url] = found.get(url, "") + f"{news.title}\n{news.text}\n"
        self.sent.clear()
        return found


class Notifying:
    """The operator's part that tells people.

    Another one over the same world is the same after a restart.
    """

    def __init__(self, world: World, folder: Path, post: MemoryPost) -> None:
        if ROLE not in world.objects:
            world.put(ROLE, {})
        self.operator, self.folder, self.post = Operator(world), folder, post
        api, clock, metrics = self.operator.api, self.operator.clock, self.operator.metrics
        outbox = Outbox(post, AtOnce(), metrics)
        known = KnownAddresses(api, ChartRole(api), namespace="countersign")
        self.addresses = AddressChanges(
            clock, post, outbox, known, self.operator.notices, metrics, folder=folder
        )
        self.signatures, self.approvals = (
            SignaturesTold(clock, self.operator.statuses, outbox, lambda: self.addresses.book),
            set[str](),
        )
        self.told = PeopleTold(clock, self.operator.statuses, outbox, lambda: self.addresses.book)

    def write(self, **entries: str) -> None:
        """The Secret of addresses as the kubelet mounts it. An empty entry is removed."""
        for name, text in entries.items():
            if text:
                (self.folder / name).write_text(text)
            else:
                (self.folder / name).unlink()

    def run(self, seconds: int = 60, *, every: int = 5) -> dict[str, str]:
        """Rounds `every` few seconds. What each URL got."""
        for _ in range(0, seconds, every):
            self.operator.clock.forward(timedelta(seconds=every))
            for document in self.operator.world.listed("changerequests"):
                self.told.observe("MODIFIED", document)
            for document in self.operator.world.listed("approvals"):
                is_new = document["metadata"]["name"] not in self.approvals
                self.approvals.add(document["metadata"]["name"])
                self.signatures.observe("ADDED" if is_new else "MODIFIED", document)
            for service in (self.operator.lifecycle, self.addresses, self.signatures, self.told):
                self.operator.look(service)
        return self.post.take()


class _Mail(socketserver.StreamRequestHandler):
    """As much of SMTP (RFC 5321) as a client needs that neither logs in nor encrypts."""

    def handle(self) -> None:
        self._say("220 localhost")
        while line := self.rfile.readline():
            verb = line[:4].upper()
            if verb == b"DATA":
                self._say("354 go on")
                lines = list(iter(self.rfile.readline, b".\r\n"))
                text = b"".join(line.removeprefix(b".") for line in lines)
                self.server.received.append(message_from_bytes(text, policy=policy.default))
            self._say("221 bye" if verb == b"QUIT" else "250 fine")

    def _say(self, reply: str) -> None:
        self.wfile.write(f"{reply}\r\n".encode())


@contextmanager
def mail_server() -> Iterator[tuple[int, list[EmailMessage]]]:
    """Its port, and the mail that it has taken."""
    received: list[EmailMessage] = []
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), _Mail) as server:
        server.received = received
        with _served(server):
            yield server.server_address[1], received


@contextmanager
def http_server(status: int = 200) -> Iterator[tuple[int, list[tuple[str, Any]]]]:
    """Its port, and the path and JSON of each POST that it has answered with `status`."""
    received: list[tuple[str, Any]] = []

    class Hook(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            received.append(
                (self.path, json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            )
            self.send_response(status)
            self.send_header("Content-Length", "0")
            self.end_headers()

        def do_CONNECT(self) -> None:
            """As a proxy that lets nobody through."""
            received.append((self.path, None))
            self.send_error(HTTPStatus.FORBIDDEN)

        def log_message(self, *_: Any) -> None: ...

    with ThreadingHTTPServer(("127.0.0.1", 0), Hook) as server, _served(server):
        yield server.server_address[1], received


@contextmanager
def _served(server: socketserver.BaseServer) -> Iterator[None]:
    thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
    thread.start()
    try:
        yield
    finally:
        server.shutdown()
        thread.join()
