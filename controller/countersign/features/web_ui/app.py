"""The web UI in which reviewers read change requests, and approve them with a passkey.

It makes no admission decisions. See docs/administration/set-up-web-ui.md.
"""

import logging
from base64 import b64encode
from collections.abc import Callable, Sequence
from datetime import timedelta
from http import HTTPStatus
from typing import Annotated, Final

from fastapi import FastAPI, Query, Request
from fastapi.exception_handlers import http_exception_handler
from fastapi.exceptions import RequestValidationError
from fastapi.responses import JSONResponse, PlainTextResponse, Response
from pydantic import Base64Bytes, BaseModel, Field
from starlette.exceptions import HTTPException

from countersign.api.names import MAX_REQUESTS_PER_SIGNATURE
from countersign.api.outcomes import ReviewerVerdict
from countersign.features.web_ui import session
from countersign.features.web_ui.cache import WebUiCache
from countersign.features.web_ui.middleware import SecurityMiddleware
from countersign.features.web_ui.rendering import read_static_file
from countersign.features.web_ui.signing import ApprovalSubmitter
from countersign.features.web_ui.views import EndedRequestsQuery, PageRenderer
from countersign.kube.api import ApiError, Clock
from countersign.kube.document import JsonObject
from countersign.kube.errors import CountersignError
from countersign.kube.times import render_time
from countersign.presentation.batches import can_be_approved_in_batch
from countersign.presentation.printable import sanitize_for_display
from countersign.presentation.request_view import parse_change_request_view
from countersign.signatures.passkey import PasskeyAssertion

_log = logging.getLogger(__name__)

_COOKIE: Final = "__Host-countersign"
_TYPES: Final = {"page.css": "text/css", "page.js": "text/javascript", "icon.svg": "image/svg+xml"}
_YEAR: Final = 365 * 24 * 3600

_Search = Annotated[str, Query(max_length=253)]


class PasskeyAssertionBody(BaseModel):
    """A browser's WebAuthn assertion, in base64."""

    client_data: Annotated[Base64Bytes, Field(max_length=2048)]
    authenticator_data: Annotated[Base64Bytes, Field(max_length=1024)]
    signature: Annotated[Base64Bytes, Field(max_length=256)]

    @property
    def assertion(self) -> PasskeyAssertion:
        return PasskeyAssertion(self.client_data, self.authenticator_data, self.signature)


class SignInBody(PasskeyAssertionBody):
    at: Annotated[str, Field(max_length=64)]


class VerdictBody(PasskeyAssertionBody):
    names: Annotated[list[str], Field(min_length=1, max_length=MAX_REQUESTS_PER_SIGNATURE)]
    verdict: ReviewerVerdict
    comment: Annotated[str, Field(max_length=1000)] = ""
    as_list: bool = False


def create_web_ui_app(
    cache: WebUiCache,
    submitter: ApprovalSubmitter,
    clock: Clock,
    *,
    host: str,
    local: int,
    ready: Callable[[], str],
    cool_off: timedelta,
) -> FastAPI:
    """Create the web UI's FastAPI application, to be served by `HttpServer`.

    `local` is the read-only port for `kubectl port-forward`. `ready` returns why the cache is not
    ready yet, or "".
    """
    app = FastAPI(
        docs_url=None,
        redoc_url=None,
        openapi_url=None,
        telemetry={"tracing": False, "metrics": False, "logs": False},
    )
    app.add_middleware(SecurityMiddleware, host=host, local=local, clock=clock)
    views = PageRenderer(cache, clock, host, cool_off)

    def identify_viewer(request: Request) -> str | None:
        """Returns the name of the signed-in Reviewer.

        Returns "" for somebody at a forwarded port, and None for anybody else.
        """
        if request.state.local:
            return ""
        return (
            session.authenticate_cookie(cache, host, request.cookies.get(_COOKIE, ""), clock.now())
            or None
        )

    def show_sign_in(request: Request) -> Response:
        """Show the sign-in page.

        Browsers do not send a SameSite=Strict cookie when a link in a notification leads here. So a
        cross-site request first gets a page that reloads itself.
        """
        if request.headers.get("sec-fetch-site") == "cross-site" and _COOKIE not in request.cookies:
            return views.render_template("again.html")
        at = render_time(clock.now())
        asked = b64encode(session.build_sign_in_challenge(host, at)).decode("ascii")
        return views.render_template(
            "sign-in.html", HTTPStatus.UNAUTHORIZED, at=at, challenge=asked
        )

    @app.get("/")
    async def show_pending_requests(request: Request, search: _Search = "") -> Response:
        me = identify_viewer(request)
        return show_sign_in(request) if me is None else views.render_inbox(me, search)

    @app.get("/requests/{name}")
    async def show_request(request: Request, name: str) -> Response:
        me = identify_viewer(request)
        if me is None:
            return show_sign_in(request)
        return views.render_change_request_page(me, await _fetch_job(name, submitter, views))

    @app.get("/together/{name}")
    async def show_request_group(request: Request, name: str, search: _Search = "") -> Response:
        me = identify_viewer(request)
        if me is None:
            return show_sign_in(request)
        documents = await submitter.fetch_requests(
            views.find_requests_in_same_batch(me, name, search)
        )
        # Filter the freshly read requests again: the cache may not know yet that one concerns
        # production, which excludes it from batch approval.
        batchable = [
            each for each in documents if can_be_approved_in_batch(parse_change_request_view(each))
        ]
        return views.render_change_request_page(
            me, batchable or await _fetch_job(name, submitter, views)
        )

    @app.get("/states")
    async def get_request_states(
        request: Request, name: Annotated[list[str], Query(max_length=MAX_REQUESTS_PER_SIGNATURE)]
    ) -> Response:
        """Returns the state of some change requests.

        An open page polls this every second, so it answers from the cache.
        """
        me = identify_viewer(request)
        return (
            JSONResponse({}, HTTPStatus.UNAUTHORIZED)
            if me is None
            else JSONResponse(views.build_request_states(me, name))
        )

    @app.get("/registered")
    async def is_passkey_registered(fingerprint: _Search) -> Response:
        """Says whether a passkey is registered and has not expired.

        A browser asks this after it has created a passkey, while it cannot sign in yet. The
        response does not say whose passkey it is.
        """
        return JSONResponse(
            any(
                passkey.key.fingerprint == fingerprint
                for passkey in cache.list_valid_passkeys(clock.now())
            )
        )

    @app.get("/happened")
    async def show_ended_requests(
        request: Request, wanted: Annotated[EndedRequestsQuery, Query()]
    ) -> Response:
        me = identify_viewer(request)
        return show_sign_in(request) if me is None else views.render_history(me, wanted)

    @app.get("/passkeys")
    async def show_passkeys(request: Request) -> Response:
        me = identify_viewer(request)
        return (
            show_sign_in(request)
            if me is None
            else views.render_template(
                "passkeys.html",
                me=me,
                passkeys=cache.list_all_passkeys(),
                now=render_time(clock.now()),
            )
        )

    @app.get("/register")
    async def show_passkey_registration(request: Request) -> Response:
        return views.render_template("register.html", local=request.state.local)

    @app.post("/sign-in")
    async def sign_in(touch: SignInBody) -> Response:
        cookie = session.create_session_cookie(cache, host, touch.at, touch.assertion, clock.now())
        if not cookie:
            return _build_message_response(
                "Sign-in failed: this passkey is not registered here or has expired, or it took too long. Try again, or ask your platform team to register it.",
                403,
            )
        response = JSONResponse({})
        response.set_cookie(
            _COOKIE,
            cookie,
            max_age=int(session.SESSION_LIFETIME.total_seconds()),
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
    async def submit_verdict(request: Request, signed: VerdictBody) -> Response:
        me = identify_viewer(request)
        if not me:
            return _build_message_response(
                "You are no longer signed in. To keep your comment, sign in on another tab, then try again here.",
                HTTPStatus.UNAUTHORIZED,
            )
        return _build_message_response(
            await submitter.submit_approvals(
                me,
                signed.names,
                signed.verdict,
                signed.comment,
                signed.assertion,
                as_list=signed.as_list,
            ),
            HTTPStatus.OK,
        )

    @app.get("/livez")
    async def livez() -> Response:
        return PlainTextResponse("ok")

    @app.get("/readyz")
    async def readyz(request: Request) -> Response:
        why = "shutting down" if request.state.connection.web.draining else ready()
        return PlainTextResponse(
            why or "ok", HTTPStatus.SERVICE_UNAVAILABLE if why else HTTPStatus.OK
        )

    @app.get("/static/{name}")
    async def serve_static_file(name: str) -> Response:
        if name not in _TYPES:
            return PlainTextResponse(
                "There is no such file. Check the address, or reload the page.",
                HTTPStatus.NOT_FOUND,
            )
        return Response(
            read_static_file(name),
            media_type=_TYPES[name],
            headers={"cache-control": f"public, max-age={_YEAR}, immutable"},
        )

    _add_exception_handlers(app, views)
    return app


async def _fetch_job(
    name: str, submitter: ApprovalSubmitter, views: PageRenderer
) -> Sequence[JsonObject]:
    """The request, followed by the rest of its Helm uninstallation if that is open."""
    [document] = await submitter.fetch_requests([name])
    others = views.find_rest_of_release(parse_change_request_view(document))
    return [document, *await submitter.fetch_requests(others)]


def _add_exception_handlers(app: FastAPI, views: PageRenderer) -> None:
    """Adds the handlers that show people a message with a remedy.

    The API server's own error text goes only to the log.
    """

    @app.exception_handler(CountersignError)
    async def handle_countersign_error(request: Request, error: CountersignError) -> Response:
        status, message = HTTPStatus.CONFLICT, str(error)
        if isinstance(error, ApiError):
            _log.warning("reading a change request failed: %s", error)
            status, message = (
                HTTPStatus.BAD_GATEWAY,
                "Countersign cannot read the cluster now. Try again. If this persists, tell your platform team.",
            )
        return (
            _build_message_response(message, status)
            if request.method == "POST"
            else views.render_template("error.html", status, fault=message)
        )

    @app.exception_handler(HTTPException)
    async def handle_unknown_path(request: Request, error: HTTPException) -> Response:
        """Answers an HTTP error of FastAPI's own, such as for a path that does not exist.

        Browsers, which accept HTML, get a page; programs get FastAPI's JSON.
        """
        if "text/html" not in request.headers.get("accept", ""):
            return await http_exception_handler(request, error)
        return views.render_template(
            "error.html", error.status_code, fault="There is no such page. Check the address."
        )

    @app.exception_handler(RequestValidationError)
    async def handle_validation_error(request: Request, error: RequestValidationError) -> Response:
        fields = ", ".join(str(each["loc"][-1]) for each in error.errors())
        if request.method != "POST":
            return views.render_template(
                "error.html",
                HTTPStatus.BAD_REQUEST,
                fault=f"These search fields are invalid: {fields}. Go back, and correct them.",
            )
        return _build_message_response(
            f"The browser sent an invalid request ({fields}). Reload the page, and try again.",
            HTTPStatus.BAD_REQUEST,
        )


def _build_message_response(message: str, status: int) -> Response:
    return JSONResponse({"said": sanitize_for_display(message)}, status)
