"""Runs the real webhook server and application over TLS in their own thread, with a fake service
whose behaviour depends on the object name in the review.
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
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.features.authorizer.endpoint import build_authorizer_router
from countersign.features.authorizer.metrics import AuthorizerMetrics
from countersign.features.authorizer.rule import DenyOpinion, NoOpinion, Opinion, ResourceAttributes
from countersign.http.server import HttpServer
from countersign.kube.clock import SystemClock
from countersign.kube.errors import CannotDecideError
from countersign.rbac.bypasses import AuthorizerReason
from countersign.webhook.app import create_app
from countersign.webhook.metrics import PrometheusMetrics
from countersign.webhook.routes import build_decision_router, build_heartbeat_router
from tests.support.pems import FakeCertificateAuthority, IssuedCertificate, generate_ec_key
from tests.support.world import MemoryApi

SECRET = "/api/v1/namespaces/countersign/secrets/countersign-webhook-tls"
HEAD = b"POST /validate HTTP/1.1\r\nhost: x\r\n"


def build_admission_review(name: str = "payments", *, padding: int = 0) -> bytes:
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


def build_http_request(body: bytes, extra: bytes = b"") -> bytes:
    return HEAD + extra + b"content-length: %d\r\n\r\n" % len(body) + body


class ScriptedService:
    """The object's name selects the behaviour: `sleep-SECONDS` waits, `raise` raises, `allow`
    allows, `deadline` reports the deadline, `unable` cannot decide, and `revocation` allows only a
    revocation. Any other name is denied.
    """

    def deny_oversized_request(self, _header: Request) -> None:
        return None

    async def answer_admission_request(
        self, request: Request, *, deadline: float, rules: bool
    ) -> AdmissionAnswer:
        verb, _, rest = request.name.partition("-")
        match verb:
            case "sleep":
                await asyncio.sleep(float(rest))
            case "raise":
                raise RuntimeError("a bug")
            case "allow":
                return AdmissionAnswer(allowed=True, reason=Reason.NOT_HELD)
            case "revocation":
                return AdmissionAnswer(allowed=request.is_revocation, reason=Reason.UNCHECKED)
            case "unable":
                return AdmissionAnswer(
                    allowed=False, reason=Reason.UNABLE, message="it cannot decide"
                )
            case "badaudit":
                return AdmissionAnswer(
                    allowed=True, reason=Reason.NOT_HELD, audit={"not/a/key": "v"}
                )
            case "deadline":
                return AdmissionAnswer(
                    allowed=False,
                    reason=Reason.PENDING,
                    message=str(deadline),
                )
            case _:
                pass
        outcome = "held by a rule" if rules else "held"
        return AdmissionAnswer(
            allowed=False, reason=Reason.PENDING, message=f"{outcome}: {request.name}"
        )


class ScriptedAuthorizer:
    """Denies impersonation, and fails for special usernames such as `unable`."""

    def authorize(self, user: UserInfo, resource_attributes: ResourceAttributes) -> Opinion:
        match user.username:
            case "unable":
                raise CannotDecideError("agentidentities are not synced yet.")
            case "broken":
                raise RuntimeError("a bug")
            case _:
                return (
                    DenyOpinion(AuthorizerReason.IMPERSONATION, "no")
                    if resource_attributes.verb == "impersonate"
                    else NoOpinion(AuthorizerReason.ORDINARY)
                )


class WebhookServerHarness:
    """`drain`, `idle` and `most` configure the server, and all other options configure the
    application.

    `access` says whether /authorize is served.
    """

    def __init__(
        self, *, access: bool = False, client_authorities: str = "", **options: Any
    ) -> None:
        of_server = {
            name: options.pop(name) for name in ("drain", "idle", "most") if name in options
        }
        self.authority = FakeCertificateAuthority()
        metrics, self._api = PrometheusMetrics(version="test"), MemoryApi()
        self._certificate = ServingCertificate(
            self._api,
            SystemClock(),
            namespace="countersign",
            name="localhost",
            client_authorities=client_authorities,
        )
        counters = AuthorizerMetrics(metrics.registry)
        routers = [build_decision_router(ScriptedService(), metrics), build_heartbeat_router()]
        if access:
            routers.append(build_authorizer_router(ScriptedAuthorizer(), counters))
        app = create_app(
            routers, metrics, readiness_checks=[self._certificate.check_readiness], **options
        )
        self.web = HttpServer(app, self._certificate.context, **of_server)
        self.listening = socket.create_server(("127.0.0.1", 0))
        self.port: int = self.listening.getsockname()[1]
        self._open: list[socket.socket] = []

    def install_certificate(self, pair: IssuedCertificate | None) -> None:
        """Writes a key pair into the TLS Secret, and makes the server load it."""
        if pair is not None:
            parts = {"tls.crt": pair.chain, "tls.key": pair.key, "ca.crt": pair.authority}
            self._api.world.put(
                SECRET,
                {"data": {name: base64.b64encode(part).decode() for name, part in parts.items()}},
            )
        asyncio.run(self._certificate.reload_certificate())

    def run(self) -> None:
        """Runs the server until it is stopped."""
        with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
            runner.run(self.web.serve(sockets=[self.listening]))

    def close(self) -> None:
        self.web.should_exit = True
        for each in self._open:
            each.close()

    def build_client_tls_context(self) -> ssl.SSLContext:
        if SECRET not in self._api.objects:
            return ssl._create_unverified_context()
        return ssl.create_default_context(cadata=self.authority.pem.decode())

    def open_https_connection(
        self, context: ssl.SSLContext | None = None
    ) -> http.client.HTTPSConnection:
        return http.client.HTTPSConnection(
            "127.0.0.1", self.port, context=context or self.build_client_tls_context(), timeout=30
        )

    def open_tcp_connection(self) -> socket.socket:
        """Opens a TCP connection and sends nothing, not even a TLS handshake."""
        self._open.append(socket.create_connection(("127.0.0.1", self.port), timeout=30))
        return self._open[-1]

    def open_tls_connection(self) -> ssl.SSLSocket:
        """Opens a TLS connection and sends no request yet."""
        wrapped = self.build_client_tls_context().wrap_socket(
            self.open_tcp_connection(), server_hostname="127.0.0.1"
        )
        self._open[-1] = wrapped
        return wrapped

    def send_http_request(
        self,
        method: str,
        path: str,
        body: bytes | None = None,
        context: ssl.SSLContext | None = None,
    ) -> tuple[int, str]:
        client = self.open_https_connection(context)
        try:
            client.request(method, path, body)
            answer = client.getresponse()
            return answer.status, answer.read().decode()
        finally:
            client.close()

    def get_admission_response(self, name: str) -> dict[str, Any]:
        status, text = self.send_http_request(
            "POST", "/validate?timeout=10s", build_admission_review(name)
        )
        assert status == 200, text
        response: dict[str, Any] = json.loads(text)["response"]
        assert response["uid"] == "the-uid"
        return response


@contextmanager
def run_webhook_server(
    *, certificate: bool = True, **options: Any
) -> Iterator[WebhookServerHarness]:
    """Runs the server until the block ends. With `certificate=False`, its TLS Secret does not exist
    yet.
    """
    started = WebhookServerHarness(**options)
    started.install_certificate(started.authority.issue(generate_ec_key()) if certificate else None)
    thread = threading.Thread(target=started.run)
    thread.start()
    try:
        yield started
    finally:
        started.close()
        thread.join()


def read_until_closed(connection: ssl.SSLSocket) -> bytes:
    """Returns everything received until the peer closes the connection. Fails if that takes more
    than 30 s.
    """
    data = b""
    try:
        while chunk := connection.recv(65536):
            data += chunk
    except ConnectionResetError, ssl.SSLEOFError:
        pass
    return data


def read_http_response(connection: ssl.SSLSocket) -> tuple[bytes, bytes]:
    """Reads one HTTP response, and returns its header block and its body."""
    head = b""
    with connection.makefile("rb") as incoming:
        while not head.endswith(b"\r\n\r\n"):
            line = incoming.readline()
            assert line, f"closed after {head!r}"
            head += line
        return head, incoming.read(int(head.lower().partition(b"content-length: ")[2].split()[0]))
