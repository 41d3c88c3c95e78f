"""`countersign webhook`: the API server posts AdmissionReviews to /validate, and gets answers.

Every failure is a refusal: a 4xx with a sentence for an unreadable review, otherwise a
refusal with its uid.
"""

import logging
import time
from collections.abc import Callable, Mapping, Sequence
from hmac import compare_digest
from http import HTTPStatus
from typing import Final, Protocol

from fastapi import FastAPI
from fastapi import Request as HttpRequest
from fastapi.responses import PlainTextResponse, Response
from starlette.types import ASGIApp, Receive, Scope, Send

from countersign.api.names import HEARD, HEARTBEAT
from countersign.decision import denial
from countersign.decision.request import Request
from countersign.decision.response import Answer, Reason
from countersign.http import posts
from countersign.http.admission_review import decode, encode

PATH: Final = "/validate"
DECISION: Final = 8.0
"""The most seconds for one decision."""

SECONDS: Final = 9.0
"""The most seconds for a whole request.

The API server gives up after 10, and must still receive our reason.
"""

_log: Final = logging.getLogger(__name__)


class ReviewService(Protocol):
    async def review(self, request: Request, *, deadline: float) -> Answer:
        """Decide, record and answer before `deadline` (on the clock of `time.monotonic`).

        An exception becomes a refusal without a record.
        """

    def ready(self) -> str:
        """Empty when the service can decide, otherwise the reason why not."""


class EndpointMetrics(posts.Counters, Protocol):
    """Counted here; the service counts decisions."""

    def failed(self) -> None:
        """Count a decision that ended in an exception, and so in a refusal."""

    def exposition(self) -> tuple[bytes, str]:
        """The metrics as text, and its content type."""


def application(
    service: ReviewService,
    metrics: EndpointMetrics,
    *,
    ready: Sequence[Callable[[], str]] = (),
    others: Mapping[str, tuple[posts.Counters | None, posts.Answer]] | None = None,
    callers: frozenset[str] = frozenset(),
    seconds: float = SECONDS,
    secret_paths: Mapping[str, Callable[[], str]] | None = None,
) -> FastAPI:
    """The webhook's application, for an `http.server.Server`.

    `ready`: further checks for /readyz, each like `ReviewService.ready`.

    `others`: further endpoints for POST requests, by path. `callers` and `seconds`: see `Posts`.

    `secret_paths`: see `WebhookExtension`.
    """
    app = FastAPI(
        docs_url=None,
        redoc_url=None,
        openapi_url=None,
        telemetry={"tracing": False, "metrics": False, "logs": False},
    )
    paths: dict[str, tuple[posts.Counters | None, posts.Answer]] = {
        PATH: (metrics, reviewing(service, metrics)),
        f"/{HEARTBEAT}": (None, heartbeat),
        **(others or {}),
    }
    app.add_middleware(posts.Posts, paths=paths, callers=callers, seconds=seconds)
    for route, path in (secret_paths or {}).items():
        app.add_middleware(_only_at, route=route, path=path)

    @app.get("/livez")
    async def livez() -> Response:
        return PlainTextResponse("ok")

    @app.get("/readyz")
    async def readyz(request: HttpRequest) -> Response:
        leaving = "shutting down" if request.state.connection.web.leaving else ""
        reasons = [
            reason for reason in (leaving, service.ready(), *(check() for check in ready)) if reason
        ]
        if reasons:
            return PlainTextResponse("\n".join(reasons), status_code=HTTPStatus.SERVICE_UNAVAILABLE)
        return PlainTextResponse("ok")

    @app.get("/metrics")
    async def exposition() -> Response:
        body, content_type = metrics.exposition()
        return Response(body, headers={"content-type": content_type})

    return app


def _only_at(app: ASGIApp, route: str, path: Callable[[], str]) -> ASGIApp:
    """The route answers only at its whole path."""

    async def checked(scope: Scope, receive: Receive, send: Send) -> None:
        is_wrong = scope["path"].startswith(route) and not compare_digest(
            ascii(scope["path"]), ascii(path())
        )
        await (
            Response(status_code=HTTPStatus.NOT_FOUND, headers={"connection": "close"})
            if is_wrong
            else app
        )(scope, receive, send)

    return checked


def reviewing(service: ReviewService, metrics: EndpointMetrics) -> posts.Answer:
    async def answer(body: bytes) -> posts.Reply:
        request = decode(body)
        try:
            answer = await service.review(request, deadline=time.monotonic() + DECISION)
            return posts.Reply(
                HTTPStatus.OK,
                encode(request.uid, answer),
                decided=answer.reason is not Reason.UNABLE,
            )
        except Exception:  # noqa: BLE001  (an error must never allow a request)
            metrics.failed()
            _log.exception("review %s: deciding failed, so it was refused", request.uid)
            return posts.Reply(
                HTTPStatus.OK,
                encode(request.uid, denial.unable("an internal error; see the webhook's log.")),
                decided=False,
            )

    return answer


async def heartbeat(body: bytes) -> posts.Reply:
    """Answer the operator's test requests (operator/webhook_probe.py).

    These answers are not decisions: nothing is recorded, and only dry runs are allowed.
    """
    request = decode(body)
    heard = Answer(allowed=True, reason=Reason.NOT_GUARDED, warnings=(HEARD,))
    return posts.Reply(
        HTTPStatus.OK,
        encode(
            request.uid,
            heard if request.dry_run else denial.unable("only dry runs are answered here."),
        ),
    )
