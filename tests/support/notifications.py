"""Runs the notification reconcilers on an in-memory cluster, and provides real SMTP and HTTP
servers on loopback that receive notifications.
"""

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

from countersign.features.notifications.address_changes import AddressChangeReconciler
from countersign.features.notifications.change_requests import RequestNotificationReconciler
from countersign.features.notifications.deletions import DeletionNotificationReconciler
from countersign.features.notifications.known_addresses import KnownAddressStore
from countersign.features.notifications.outbox import Outbox
from countersign.features.notifications.signatures import ApprovalNotificationReconciler
from countersign.kube.owner import ChartRole
from countersign.operator.reports import Notification
from tests.support.operator import ROLE, OperatorHarness
from tests.support.world import InMemoryCluster


class InlineExecutor(Executor):
    """An executor that runs each function synchronously in `submit`."""

    def submit(self, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        future = Future[Any]()
        try:
            future.set_result(fn(*args, **kwargs))
        except Exception as error:  # noqa: BLE001  # real executors also catch every exception
            future.set_exception(error)
        return future


@dataclass
class FakeNotificationSender:
    """A NotificationSender that records what is sent. Sending to a URL in `broken` fails."""

    sent: list[tuple[str, Notification]] = field(default_factory=list)
    broken: set[str] = field(default_factory=set)
    attempts: int = 0

    def check_url(self, url: str) -> str:
        return "" if "://" in url else "is no address"

    def send(self, url: str, notification: Notification) -> str:
        self.attempts += 1
        if url in self.broken:
            return "no answer"
        self.sent.append((url, notification))
        return ""

    def take_sent_messages(self) -> dict[str, str]:
        """Returns what each URL received since the last call."""
        found: dict[str, str] = {}
        for url, news in self.sent:
            found[url] = found.get(url, "") + f"{news.title}\n{news.text}\n"
        self.sent.clear()
        return found


class NotificationHarness:
    """The operator's notification components.

    A second instance on the same fake cluster simulates a restart.
    """

    def __init__(self, world: InMemoryCluster, folder: Path, post: FakeNotificationSender) -> None:
        if ROLE not in world.objects:
            world.put(ROLE, {})
        self.operator, self.folder, self.post = OperatorHarness(world), folder, post
        api, clock, metrics = self.operator.api, self.operator.clock, self.operator.metrics
        outbox = Outbox(post, InlineExecutor(), metrics)
        deletions_outbox = Outbox(post, InlineExecutor(), metrics)
        known = KnownAddressStore(api, ChartRole(api), namespace="countersign")
        self.addresses = AddressChangeReconciler(
            clock,
            post,
            outbox,
            known,
            self.operator.event_recorder,
            metrics,
            folder=folder,
            deletions_outbox=deletions_outbox,
        )
        self.deletions = DeletionNotificationReconciler(
            clock,
            deletions_outbox,
            known,
            self.addresses.get_deletion_addresses,
            self.operator.accidents,
        )
        self.signatures, self.approvals = (
            ApprovalNotificationReconciler(
                clock, self.operator.statuses, outbox, lambda: self.addresses.recipients
            ),
            set[str](),
        )
        self.request_reconciler = RequestNotificationReconciler(
            clock, self.operator.statuses, outbox, lambda: self.addresses.recipients
        )

    def write_addresses(self, **entries: str) -> None:
        """Writes the files of the address Secret as the kubelet mounts them. An empty value removes
        the entry.
        """
        for name, text in entries.items():
            if text:
                (self.folder / name).write_text(text)
            else:
                (self.folder / name).unlink()

    def run(self, seconds: int = 60, *, every: int = 5) -> dict[str, str]:
        """Reconciles every `every` seconds for `seconds` seconds, and returns what each URL
        received.
        """
        for _ in range(0, seconds, every):
            self.operator.clock.forward(timedelta(seconds=every))
            for document in self.operator.world.list_objects("changerequests"):
                self.request_reconciler.handle_request_event("MODIFIED", document)
            for document in self.operator.world.list_objects("approvals"):
                is_new = document["metadata"]["name"] not in self.approvals
                self.approvals.add(document["metadata"]["name"])
                self.signatures.handle_approval_event("ADDED" if is_new else "MODIFIED", document)
            for service in (
                self.operator.lifecycle,
                self.addresses,
                self.signatures,
                self.request_reconciler,
            ):
                self.operator.reconcile_once(service)
        return self.post.take_sent_messages()


class _SmtpHandler(socketserver.StreamRequestHandler):
    """Implements enough of SMTP (RFC 5321) for a client that uses neither authentication nor TLS."""

    def handle(self) -> None:
        self._send_reply("220 localhost")
        while line := self.rfile.readline():
            verb = line[:4].upper()
            if verb == b"DATA":
                self._send_reply("354 go on")
                lines = list(iter(self.rfile.readline, b".\r\n"))
                text = b"".join(line.removeprefix(b".") for line in lines)
                self.server.received.append(message_from_bytes(text, policy=policy.default))
            self._send_reply("221 bye" if verb == b"QUIT" else "250 fine")

    def _send_reply(self, reply: str) -> None:
        self.wfile.write(f"{reply}\r\n".encode())


@contextmanager
def run_mail_server() -> Iterator[tuple[int, list[EmailMessage]]]:
    """Yields the server's port, and the list of mails that it has received."""
    received: list[EmailMessage] = []
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), _SmtpHandler) as server:
        server.received = received
        with _serve_in_thread(server):
            yield server.server_address[1], received


@contextmanager
def run_http_server(status: int = 200) -> Iterator[tuple[int, list[tuple[str, Any]]]]:
    """Yields the server's port, and the path and JSON body of each POST that it has answered with
    `status`.
    """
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
            """Acts as a proxy that rejects every connection."""
            received.append((self.path, None))
            self.send_error(HTTPStatus.FORBIDDEN)

        def log_message(self, *_: Any) -> None: ...

    with ThreadingHTTPServer(("127.0.0.1", 0), Hook) as server, _serve_in_thread(server):
        yield server.server_address[1], received


@contextmanager
def _serve_in_thread(server: socketserver.BaseServer) -> Iterator[None]:
    thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
    thread.start()
    try:
        yield
    finally:
        server.shutdown()
        thread.join()
