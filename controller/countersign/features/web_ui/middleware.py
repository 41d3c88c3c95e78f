"""Checks every request to the web UI, and adds the security headers to every response.

The web UI shows what reviewers sign, so it is worth attacking.
"""

import re
from http import HTTPStatus
from typing import Final

from starlette.types import ASGIApp, Message, Receive, Scope, Send

from countersign.http.server import Connection
from countersign.kube.api import Clock

MAX_REQUEST_BYTES: Final = 64 * 1024
"""The size limit of one request body. It fits 100 request names and a comment."""
_RATE_PER_SECOND: Final = 10
"""How many POST requests per second all users together may send, on average.

The limit covers every method except GET and HEAD. Such a request carries at most one signature, and
verifying one takes a millisecond at most.
"""
_BURST: Final = 50

_SECURITY_HEADERS: Final = {
    "content-security-policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
        "form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
    ),
    "cross-origin-opener-policy": "same-origin",
    "cross-origin-resource-policy": "same-origin",
    "permissions-policy": "publickey-credentials-get=(self), publickey-credentials-create=(self), camera=(), microphone=(), geolocation=()",
    "referrer-policy": "no-referrer",
    "strict-transport-security": "max-age=31536000",
    "x-content-type-options": "nosniff",
    "x-frame-options": "DENY",
}
_ENCODED_SECURITY_HEADERS: Final = [
    (name.encode(), value.encode()) for name, value in _SECURITY_HEADERS.items()
]
_PROBE_PATHS: Final = ("/livez", "/readyz")
_CACHE_CONTROL: Final = b"no-store, no-transform"
"""Without `no-transform`, Cloudflare obfuscates the requesters' email addresses."""
_HEALTH_CHECK_HOST: Final = re.compile(r"([0-9.]+|\[[0-9a-fA-F:.]+\])(:[0-9]+)?|")
"""The Host header of a load balancer's health check: a pod's IP address, or nothing."""
_LOCAL_HOSTS: Final = ("localhost", "127.0.0.1", "[::1]")


class SecurityMiddleware:
    """Checks each request's host, origin, rate and size, and adds security headers.

    `local` is the port for `kubectl port-forward`, at which the web UI is read-only.
    """

    def __init__(self, app: ASGIApp, *, host: str, local: int, clock: Clock) -> None:
        self._app, self._host, self._local, self._clock = app, host, local, clock
        self._tokens, self._refilled_at = float(_BURST), clock.monotonic()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        connection: Connection = scope["state"]["connection"]
        connection.record_activity()
        scope["state"]["local"] = scope["server"][1] == self._local
        headers = {
            name.decode("latin-1"): value.decode("latin-1") for name, value in scope["headers"]
        }
        if (
            (scope["method"], scope["path"]) == ("GET", "/")
            and not scope["state"]["local"]
            and _HEALTH_CHECK_HOST.fullmatch(headers.get("host", ""))
        ):
            scope["path"] = "/readyz"

        async def send_with_security_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                own = {name for name, _ in message["headers"]}
                more = [(b"cache-control", _CACHE_CONTROL)] if b"cache-control" not in own else []
                closing = [(b"connection", b"close")] if connection.web.draining else []
                message["headers"] = [
                    *message["headers"],
                    *_ENCODED_SECURITY_HEADERS,
                    *more,
                    *closing,
                ]
            await send(message)

        if fault := self._check_http_request_is_allowed(scope, headers):
            status, sentence = fault
            await send_with_security_headers(
                {
                    "type": "http.response.start",
                    "status": status,
                    "headers": [(b"content-type", b"text/plain; charset=utf-8")],
                }
            )
            await send_with_security_headers(
                {"type": "http.response.body", "body": f"{sentence}\n".encode()}
            )
            return
        await self._app(scope, _limit_body_size(receive, connection), send_with_security_headers)

    def _check_http_request_is_allowed(
        self, scope: Scope, headers: dict[str, str]
    ) -> tuple[int, str] | None:
        if scope["path"] in _PROBE_PATHS:
            return None
        host = headers.get("host", "").lower()
        if scope["state"]["local"]:
            if host.rpartition(":")[0] not in _LOCAL_HOSTS and host not in _LOCAL_HOSTS:
                return (
                    HTTPStatus.MISDIRECTED_REQUEST,
                    "Open this page as localhost. Use the address that `kubectl countersign page` printed.",
                )
            return (
                None
                if scope["method"] in ("GET", "HEAD")
                else (
                    HTTPStatus.FORBIDDEN,
                    f"This port is read-only. To approve or reject, open https://{self._host}",
                )
            )
        if host.removesuffix(":443") != self._host:
            return HTTPStatus.MISDIRECTED_REQUEST, (
                f"This page is at https://{self._host}, on port 443, and passkeys work at no other address. "
                "If you opened that address, tell your platform team: their proxy must forward the Host header unchanged."
            )
        if scope["method"] not in ("GET", "HEAD"):
            if headers.get("origin") != f"https://{self._host}":
                return (
                    HTTPStatus.FORBIDDEN,
                    "This request was denied because it came from another site. Open the web UI at its own address, and try again there.",
                )
            if not self._take_rate_limit_token():
                return (
                    HTTPStatus.TOO_MANY_REQUESTS,
                    "Too many requests at once. Try again in a few seconds.",
                )
        return None

    def _take_rate_limit_token(self) -> bool:
        now = self._clock.monotonic()
        self._tokens = min(_BURST, self._tokens + (now - self._refilled_at) * _RATE_PER_SECOND)
        self._refilled_at = now
        if self._tokens < 1:
            return False
        self._tokens -= 1
        return True


def _limit_body_size(receive: Receive, connection: Connection) -> Receive:
    """Wrap `receive`, so that an oversized request ends as if the browser had disconnected."""
    taken = 0

    async def receive_with_limit() -> Message:
        nonlocal taken
        message = await receive()
        connection.record_activity()
        taken += len(message.get("body", b""))
        return message if taken <= MAX_REQUEST_BYTES else {"type": "http.disconnect"}

    return receive_with_limit
