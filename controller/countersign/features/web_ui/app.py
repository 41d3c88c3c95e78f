"""The page on which reviewers read change requests, and sign them with a passkey (docs/page.md).

It decides nothing.
"""

import logging
from base64 import b64encode
from collections.abc import Callable
from http import HTTPStatus
from typing import Annotated, Final

from fastapi import FastAPI, Query, Request
from fastapi.exception_handlers import http_exception_handler
from fastapi.exceptions import RequestValidationError
from fastapi.responses import JSONResponse, PlainTextResponse, Response
from pydantic import Base64Bytes, BaseModel, Field
from starlette.exceptions import HTTPException

from countersign.api.names import MOST_AT_ONCE
from countersign.api.outcomes import ReviewerVerdict
from countersign.features.web_ui import session
from countersign.features.web_ui.cache import Book
from countersign.features.web_ui.middleware import Border
from countersign.features.web_ui.rendering import static_file
from countersign.features.web_ui.signing import Desk
from countersign.features.web_ui.views import Views, Wanted
from countersign.kube.api import ApiError, Clock
from countersign.kube.errors import CountersignError
from countersign.kube.times import render_time
from countersign.presentation.batches import is_batchable
from countersign.presentation.printable import printable
from countersign.presentation.request_view import read_request
from countersign.signatures.passkey import Answer

_log = logging.getLogger(__name__)

_COOKIE: Final = "__Host-countersign"
_TYPES: Final = {"page.css": "text/css", "page.js": "text/javascript", "icon.svg": "image/svg+xml"}
_YEAR: Final = 365 * 24 * 3600

_Search = Annotated[str, Query(max_length=253)]


class Touch(BaseModel):
    """A browser's answer to a challenge, in base64."""

    client_data: Annotated[Base64Bytes, Field(max_length=2048)]
    authenticator_data: Annotated[Base64Bytes, Field(max_length=1024)]
    signature: Annotated[Base64Bytes, Field(max_length=256)]

    @property
    def answer(self) -> Answer:
        return Answer(self.client_data, self.authenticator_data, self.signature)


class SignIn(Touch):
    at: Annotated[str, Field(max_length=64)]


class Signed(Touch):
    names: Annotated[list[str], Field(min_length=1, max_length=MOST_AT_ONCE)]
    verdict: ReviewerVerdict
    comment: Annotated[str, Field(max_length=1000)] = ""
    as_list: bool = False


def application(
    book: Book, desk: Desk, clock: Clock, *, host: str, local: int, ready: Callable[[], str]
) -> FastAPI:
    """The page's application, for an `http.server.Server`.

    `local`: the port for those who may only look. `ready`: why it knows nothing yet, or "".
    """
    app = FastAPI(
        docs_url=None,
        redoc_url=None,
        openapi_url=None,
        telemetry={"tracing": False, "metrics": False, "logs": False},
    )
    app.add_middleware(Border, host=host, local=local, clock=clock)
    views = Views(book, clock, host)

    def reader(request: Request) -> str | None:
        """The name of the Reviewer who looks, "" for somebody at a forwarded port, None for anybody
        else.
        """
        if request.state.local:
            return ""
        return session.who(book, host, request.cookies.get(_COOKIE, ""), clock.now()) or None

    def closed(request: Request) -> Response:
        """Browsers keep a strict cookie back when a link in a message leads here.

        So the page first comes back to itself.
        """
        if request.headers.get("sec-fetch-site") == "cross-site" and _COOKIE not in request.cookies:
            return views.show("again.html")
        at = render_time(clock.now())
        asked = b64encode(session.challenge(host, at)).decode("ascii")
        return views.show("sign-in.html", HTTPStatus.UNAUTHORIZED, at=at, challenge=asked)

    @app.get("/")
    async def waiting(request: Request, search: _Search = "") -> Response:
        me = reader(request)
        return closed(request) if me is None else views.render_inbox(me, search)

    @app.get("/requests/{name}")
    async def one(request: Request, name: str) -> Response:
        me = reader(request)
        return closed(request) if me is None else views.render_review(me, await desk.read([name]))

    @app.get("/together/{name}")
    async def several(request: Request, name: str, search: _Search = "") -> Response:
        me = reader(request)
        if me is None:
            return closed(request)
        documents = await desk.read(views.find_batch(me, name, search))
        # The cache may not know yet that a target looks like production.
        batchable = [each for each in documents if is_batchable(read_request(each))]
        return views.render_review(me, batchable or documents[:1])

    @app.get("/states")
    async def states(
        request: Request, name: Annotated[list[str], Query(max_length=MOST_AT_ONCE)]
    ) -> Response:
        """An open page asks each second, so this answers from memory."""
        me = reader(request)
        return (
            JSONResponse({}, HTTPStatus.UNAUTHORIZED)
            if me is None
            else JSONResponse(views.states(me, name))
        )

    @app.get("/registered")
    async def registered(fingerprint: _Search) -> Response:
        """For the browser that has made a passkey, and cannot sign in yet.

        It does not say whose the passkey is.
        """
        return JSONResponse(
            any(passkey.key.fingerprint == fingerprint for passkey in book.passkeys(clock.now()))
        )

    @app.get("/happened")
    async def happened(request: Request, wanted: Annotated[Wanted, Query()]) -> Response:
        me = reader(request)
        return closed(request) if me is None else views.render_history(me, wanted)

    @app.get("/passkeys")
    async def passkeys(request: Request) -> Response:
        me = reader(request)
        return (
            closed(request)
            if me is None
            else views.show(
                "passkeys.html", me=me, passkeys=book.all_passkeys(), now=render_time(clock.now())
            )
        )

    @app.get("/register")
    async def register(request: Request) -> Response:
        return views.show("register.html", local=request.state.local)

    @app.post("/sign-in")
    async def sign_in(touch: SignIn) -> Response:
        cookie = session.begin(book, host, touch.at, touch.answer, clock.now())
        if not cookie:
            return _told(
                "Sign-in failed: this passkey is not registered here or has expired, or it took too long. Try again, or ask your platform team to register it.",
                403,
            )
        response = JSONResponse({})
        response.set_cookie(
            _COOKIE,
            cookie,
            max_age=int(session.STAYS.total_seconds()),
            secure=True,
            httponly=True,
            samesite="strict",
        )
        return response

    @app.post("/sign-out")
    async def sign_out() -> Response:
        response = JSONResponse({})
        response.delete_cookie(_COOKIE, secure=True, httponly=True, samesite="strict")
        return response

    @app.post("/sign")
    async def sign(request: Request, signed: Signed) -> Response:
        me = reader(request)
        if not me:
            return _told(
                "You are no longer signed in. To keep your comment, sign in on another tab, then try again here.",
                HTTPStatus.UNAUTHORIZED,
            )
        return _told(
            await desk.sign(
                me,
                signed.names,
                signed.verdict,
                signed.comment,
                signed.answer,
                as_list=signed.as_list,
            ),
            HTTPStatus.OK,
        )

    @app.get("/livez")
    async def livez() -> Response:
        return PlainTextResponse("ok")

    @app.get("/readyz")
    async def readyz(request: Request) -> Response:
        why = "shutting down" if request.state.connection.web.leaving else ready()
        return PlainTextResponse(
            why or "ok", HTTPStatus.SERVICE_UNAVAILABLE if why else HTTPStatus.OK
        )

    @app.get("/static/{name}")
    async def static(name: str) -> Response:
        if name not in _TYPES:
            return PlainTextResponse("There is no such file.", HTTPStatus.NOT_FOUND)
        return Response(
            static_file(name),
            media_type=_TYPES[name],
            headers={"cache-control": f"public, max-age={_YEAR}, immutable"},
        )

    _explain_errors(app, views)
    return app


def _explain_errors(app: FastAPI, views: Views) -> None:
    """People read a sentence with a remedy. The API server's words go to the log."""

    @app.exception_handler(CountersignError)
    async def failed(request: Request, error: CountersignError) -> Response:
        status, said = HTTPStatus.CONFLICT, str(error)
        if isinstance(error, ApiError):
            _log.warning("reading a change request failed: %s", error)
            status, said = (
                HTTPStatus.BAD_GATEWAY,
                "Countersign cannot read the cluster now. Try again. If this persists, tell your platform team.",
            )
        return (
            _told(said, status)
            if request.method == "POST"
            else views.show("error.html", status, fault=said)
        )

    @app.exception_handler(HTTPException)
    async def unknown(request: Request, error: HTTPException) -> Response:
        """An address that the page does not have.

        Browsers name HTML first; programs get FastAPI's JSON.
        """
        if "text/html" not in request.headers.get("accept", ""):
            return await http_exception_handler(request, error)
        return views.show("error.html", error.status_code, fault="There is no such page.")

    @app.exception_handler(RequestValidationError)
    async def unreadable(request: Request, error: RequestValidationError) -> Response:
        fields = ", ".join(str(each["loc"][-1]) for each in error.errors())
        if request.method != "POST":
            return views.show(
                "error.html",
                HTTPStatus.BAD_REQUEST,
                fault=f"These search fields are invalid: {fields}. Go back, and correct them.",
            )
        return _told(
            f"The browser sent an invalid request ({fields}). Reload the page, and try again.",
            HTTPStatus.BAD_REQUEST,
        )


def _told(sentence: str, status: int) -> Response:
    return JSONResponse({"said": printable(sentence)}, status)
