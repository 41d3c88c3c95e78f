"""What every request to the page must pass, and what every answer says to browsers.

The page shows what people sign, so it is worth attacking.
"""

import re
from http import HTTPStatus
from typing import Final

from starlette.types import ASGIApp, Message, Receive, Scope, Send

from countersign.http.server import Connection
from countersign.kube.api import Clock

MOST_BYTES: Final = 64 * 1024
"""Of one request: 100 names and a comment fit."""
_EACH_SECOND: Final = 10
"""How many signatures all people together may send, on average.

Verifying one takes a millisecond at most.
"""
_AT_ONCE: Final = 50

_HEADERS: Final = {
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
_FOR_BROWSERS: Final = [(name.encode(), value.encode()) for name, value in _HEADERS.items()]
_OF_THE_KUBELET: Final = ("/livez", "/readyz")
_AS_IT_IS: Final = b"no-store, no-transform"
"""Without the second word, Cloudflare hides the mail addresses of those who ask."""
_AN_ADDRESS: Final = re.compile(r"([0-9.]+|\[[0-9a-fA-F:.]+\])(:[0-9]+)?|")
"""The header Host of a load balancer's health check: a pod's address, or nothing."""
_LOCAL: Final = ("localhost", "127.0.0.1", "[::1]")


class Border:
    """`local`: the port at which `kubectl port-forward` arrives.

    There people can look, and nobody signs.
    """

    def __init__(self, app: ASGIApp, *, host: str, local: int, clock: Clock) -> None:
        self._app, self._host, self._local, self._clock = app, host, local, clock
        self._left, self._counted = float(_AT_ONCE), clock.monotonic()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        connection: Connection = scope["state"]["connection"]
        connection.heard()
        scope["state"]["local"] = scope["server"][1] == self._local
        headers = {
            name.decode("latin-1"): value.decode("latin-1") for name, value in scope["headers"]
        }
        if (
            (scope["method"], scope["path"]) == ("GET", "/")
            and not scope["state"]["local"]
            and _AN_ADDRESS.fullmatch(headers.get("host", ""))
        ):
            scope["path"] = "/readyz"

        async def dressed(message: Message) -> None:
            if message["type"] == "http.response.start":
                own = {name for name, _ in message["headers"]}
                more = [(b"cache-control", _AS_IT_IS)] if b"cache-control" not in own else []
                closing = [(b"connection", b"close")] if connection.web.leaving else []
                message["headers"] = [*message["headers"], *_FOR_BROWSERS, *more, *closing]
            await send(message)

        if fault := self._fault(scope, headers):
            status, sentence = fault
            await dressed(
                {
                    "type": "http.response.start",
                    "status": status,
                    "headers": [(b"content-type", b"text/plain; charset=utf-8")],
                }
            )
            await dressed({"type": "http.response.body", "body": f"{sentence}\n".encode()})
            return
        await self._app(scope, _limited(receive, connection), dressed)

    def _fault(self, scope: Scope, headers: dict[str, str]) -> tuple[int, str] | None:
        if scope["path"] in _OF_THE_KUBELET:
            return None
        host = headers.get("host", "").lower()
        if scope["state"]["local"]:
            if host.rpartition(":")[0] not in _LOCAL and host not in _LOCAL:
                return HTTPStatus.MISDIRECTED_REQUEST, "Open this page as localhost."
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
                    "This request was denied because it came from another site.",
                )
            if not self._has_room():
                return (
                    HTTPStatus.TOO_MANY_REQUESTS,
                    "Too many requests at once. Try again in a few seconds.",
                )
        return None

    def _has_room(self) -> bool:
        now = self._clock.monotonic()
        self._left = min(_AT_ONCE, self._left + (now - self._counted) * _EACH_SECOND)
        self._counted = now
        if self._left < 1:
            return False
        self._left -= 1
        return True


def _limited(receive: Receive, connection: Connection) -> Receive:
    """A request that is longer than any of ours ends as if the browser had gone."""
    taken = 0

    async def receiving() -> Message:
        nonlocal taken
        message = await receive()
        connection.heard()
        taken += len(message.get("body", b""))
        return message if taken <= MOST_BYTES else {"type": "http.disconnect"}

    return receiving
