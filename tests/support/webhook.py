"""The real server and application in a thread of their own, over TLS, around a service that does as
the name in the review says.
"""

import asyncio
import base64
import http.client
import json
import socket
import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import uvloop

from countersign.certificates.serving import ServingCertificate
from countersign.decision.request import Request, UserInfo
from countersign.decision.response import Answer, Reason
from countersign.features.authorizer.endpoint import build_authorizer_router
from countersign.features.authorizer.metrics import AccessCounters
from countersign.features.authorizer.rule import Access, Deny, NoOpinion, Opinion
from countersign.http.server import Server
from countersign.kube.clock import SystemClock
from countersign.kube.errors import UnableError
from countersign.rbac.bypasses import Ground
from countersign.webhook.app import create_app
from countersign.webhook.metrics import PrometheusMetrics
from countersign.webhook.routes import build_decision_router, build_heartbeat_router
from tests.support.pems import Authority, Issued, ec_key
from tests.support.world import MemoryApi

SECRET = "/api/v1/namespaces/countersign/secrets/countersign-webhook-tls"
HEAD = b"POST /validate HTTP/1.1\r\nhost: x\r\n"


def review(name: str = "payments", *, padding: int = 0) -> bytes:
    tree = {
        "apiVersion": "admission.k8s.io/v1",
        "kind": "AdmissionReview",
        "request": {
            "uid": "the-uid",
            "name": name,
            "resource": {"group": "", "version": "v1", "resource": "namespaces"},
            "operation": "DELETE",
            "userInfo": {"username": "alice"},
            "oldObject": {"metadata": {"name": name}, "data": "x" * padding},
        },
    }
    return json.dumps(tree).encode()


def request(body: bytes, extra: bytes = b"") -> bytes:
    return HEAD + extra + b"content-length: %d\r\n\r\n" % len(body) + body


class ScriptedService:
    """`sleep-SECONDS` waits; `raise` raises; `allow` allows; `deadline` tells how much time it has;
    `unable` cannot decide. Else a refusal.
    """

    async def review(self, request: Request, *, deadline: float, rules: bool) -> Answer:
        verb, _, rest = request.name.partition("-")
        match verb:
            case "sleep":
                await asyncio.sleep(float(rest))
            case "raise":
                raise RuntimeError("a bug")
            case "allow":
                return Answer(allowed=True, reason=Reason.NOT_HELD)
            case "unable":
                return Answer(allowed=False, reason=Reason.UNABLE, message="it cannot decide")
            case "badaudit":
                return Answer(allowed=True, reason=Reason.NOT_HELD, audit={"not/a/key": "v"})
            case "deadline":
                return Answer(
                    allowed=False,
                    reason=Reason.PENDING,
                    message=f"{deadline - SystemClock().monotonic():.1f}",
                )
            case _:
                pass
        return Answer(
            allowed=False,
            reason=Reason.PENDING,
            message=f"held{' by a rule' * rules}: {request.name}",
        )


class ScriptedAuthorizer:
    """Denies impersonation; fails for the users that say so."""

    def authorize(self, user: UserInfo, access: Access) -> Opinion:
        match user.username:
            case "unable":
                raise UnableError("agentidentities are not synced yet.")
            case "broken":
                raise RuntimeError("a bug")
            case _:
                return (
                    Deny(Ground.IMPERSONATION, "no")
                    if access.verb == "impersonate"
                    else NoOpinion(Ground.ORDINARY)
                )


class Webhook:
    """`drain`, `idle` and `most` are the server's, what else there is the application's.

    `access`: whether /authorize is served.
    """

    def __init__(
        self, *, access: bool = False, client_authorities: str = "", **options: Any
    ) -> None:
        of_server = {
            name: options.pop(name) for name in ("drain", "idle", "most") if name in options
        }
        self.authority = Authority()
        metrics, self._api = PrometheusMetrics(version="test"), MemoryApi()
        self._certificate = ServingCertificate(
            self._api,
            SystemClock(),
            namespace="countersign",
            name="localhost",
            client_authorities=client_authorities,
        )
        counters = AccessCounters(metrics.registry)
        routers = [build_decision_router(ScriptedService(), metrics), build_heartbeat_router()]
        if access:
            routers.append(build_authorizer_router(ScriptedAuthorizer(), counters))
        app = create_app(routers, metrics, readiness_checks=[self._certificate.ready], **options)
        self.web = Server(app, self._certificate.context, **of_server)
        self.listening = socket.create_server(("127.0.0.1", 0))
        self.port: int = self.listening.getsockname()[1]
        self._open: list[socket.socket] = []

    def serve(self, pair: Issued | None) -> None:
        """Put a pair into the Secret, and have it read."""
        if pair is not None:
            parts = {"tls.crt": pair.chain, "tls.key": pair.key, "ca.crt": pair.authority}
            self._api.world.put(
                SECRET,
                {"data": {name: base64.b64encode(part).decode() for name, part in parts.items()}},
            )
        asyncio.run(self._certificate.refresh())

    def run(self) -> None:
        """Until it is told to end."""
        with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
            runner.run(self.web.serve(sockets=[self.listening]))

    def close(self) -> None:
        self.web.should_exit = True
        for each in self._open:
            each.close()

    def trusting(self) -> ssl.SSLContext:
        if SECRET not in self._api.objects:
            return ssl._create_unverified_context()
        return ssl.create_default_context(cadata=self.authority.pem.decode())

    def client(self, context: ssl.SSLContext | None = None) -> http.client.HTTPSConnection:
        return http.client.HTTPSConnection(
            "127.0.0.1", self.port, context=context or self.trusting(), timeout=10
        )

    def silent(self) -> socket.socket:
        """A connection on which nothing was said yet, not even TLS."""
        self._open.append(socket.create_connection(("127.0.0.1", self.port), timeout=5))
        return self._open[-1]

    def raw(self) -> ssl.SSLSocket:
        """A TLS connection on which nothing was said yet."""
        wrapped = self.trusting().wrap_socket(self.silent(), server_hostname="127.0.0.1")
        self._open[-1] = wrapped
        return wrapped

    def ask(
        self,
        method: str,
        path: str,
        body: bytes | None = None,
        context: ssl.SSLContext | None = None,
    ) -> tuple[int, str]:
        client = self.client(context)
        try:
            client.request(method, path, body)
            answer = client.getresponse()
            return answer.status, answer.read().decode()
        finally:
            client.close()

    def answer(self, name: str) -> dict[str, Any]:
        status, text = self.ask("POST", "/validate?timeout=10s", review(name))
        assert status == 200, text
        response: dict[str, Any] = json.loads(text)["response"]
        assert response["uid"] == "the-uid"
        return response


@contextmanager
def webhook(*, certificate: bool = True, **options: Any) -> Iterator[Webhook]:
    """Until the block ends. `certificate=False`: before its Secret exists."""
    started = Webhook(**options)
    started.serve(started.authority.issue(ec_key()) if certificate else None)
    thread = threading.Thread(target=started.run)
    thread.start()
    try:
        yield started
    finally:
        started.close()
        thread.join()


def until_closed(connection: ssl.SSLSocket) -> bytes:
    """What comes until the other side closes. Fails when it does not within 5 s."""
    data = b""
    try:
        while chunk := connection.recv(65536):
            data += chunk
    except (ConnectionResetError, ssl.SSLEOFError):
        pass
    return data


def one_answer(connection: ssl.SSLSocket) -> tuple[bytes, bytes]:
    """Head and body."""
    head = b""
    with connection.makefile("rb") as incoming:
        while not head.endswith(b"\r\n\r\n"):
            line = incoming.readline()
            assert line, f"closed after {head!r}"
            head += line
        return head, incoming.read(int(head.lower().partition(b"content-length: ")[2].split()[0]))
