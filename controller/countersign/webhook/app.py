"""The webhook's FastAPI application: the review routes (webhook/routes.py), probes and metrics."""

from collections.abc import Callable, Mapping, Sequence
from hmac import compare_digest
from http import HTTPStatus
from typing import Final

from fastapi import APIRouter, FastAPI, Request
from fastapi.responses import PlainTextResponse, Response
from starlette.types import ASGIApp, Receive, Scope, Send

from countersign.http.review_route import ReviewLimits
from countersign.webhook.metrics import PrometheusMetrics

REQUEST_SECONDS: Final = 9.0
"""The API server gives up after 10 seconds, and must still receive the reason for a denial."""


def create_app(
    routers: Sequence[APIRouter],
    metrics: PrometheusMetrics,
    *,
    readiness_checks: Sequence[Callable[[], str]] = (),
    callers: frozenset[str] = frozenset(),
    seconds: float = REQUEST_SECONDS,
    secret_paths: Mapping[str, Callable[[], str]] | None = None,
) -> FastAPI:
    """The application for an `HttpServer`.

    Each of the `readiness_checks` returns why the replica is not ready, or an empty text.
    `callers` and `seconds`: see `ReviewLimits`. `secret_paths` has a function for each route with a
    secret, which returns the only path at which that route answers.
    """
    app = FastAPI(
        docs_url=None,
        redoc_url=None,
        openapi_url=None,
        telemetry={"tracing": False, "metrics": False, "logs": False},
    )
    app.state.review_limits = ReviewLimits(callers, seconds)
    app.add_middleware(_reset_idle_timer)
    for route, get_path in (secret_paths or {}).items():
        app.add_middleware(_require_secret_path, route=route, get_path=get_path)
    for router in routers:
        app.include_router(router)

    @app.get("/livez")
    async def livez() -> Response:
        return PlainTextResponse("ok")

    @app.get("/readyz")
    async def readyz(request: Request) -> Response:
        draining = "shutting down" if request.state.connection.web.draining else ""
        reasons = [
            reason for reason in (draining, *(check() for check in readiness_checks)) if reason
        ]
        if reasons:
            return PlainTextResponse("\n".join(reasons), status_code=HTTPStatus.SERVICE_UNAVAILABLE)
        return PlainTextResponse("ok")

    @app.get("/metrics")
    async def expose_metrics() -> Response:
        body, content_type = metrics.render_metrics()
        return Response(body, headers={"content-type": content_type})

    return app


def _reset_idle_timer(app: ASGIApp) -> ASGIApp:
    """Middleware: reports each request to its connection, so that it is not closed as idle."""

    async def handle_request(scope: Scope, receive: Receive, send: Send) -> None:
        scope["state"]["connection"].record_activity()
        await app(scope, receive, send)

    return handle_request


def _require_secret_path(app: ASGIApp, route: str, get_path: Callable[[], str]) -> ASGIApp:
    """Middleware: the route answers only at its whole path, which ends in a secret."""

    async def handle_request(scope: Scope, receive: Receive, send: Send) -> None:
        path = scope["path"]
        if path.startswith(route) and not compare_digest(ascii(path), ascii(get_path())):
            not_found = Response(status_code=HTTPStatus.NOT_FOUND, headers={"connection": "close"})
            await not_found(scope, receive, send)
        else:
            await app(scope, receive, send)

    return handle_request
