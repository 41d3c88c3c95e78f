"""Answers the reviews of the writes that need no approval, but may be denied or recorded.

/history gets each write of an agent, and each other write that the history records. It denies an
agent's write that belongs to a denied `helm uninstall` (uninstallations.py), that lacks access
(write_access.py), or that gets a follow-up denial (follow_up.py). It passes any other write to the
history, if that is enabled.

Only /history stores or logs anything, because only its path has a secret. Its webhook entries fail
open, since the error of a failed call would show that path. So a write that must not pass unanswered
also goes to /ready-to-copy, which fails closed. That call may reach another replica, and waits
until /history has stored its verdict or its copy.
"""

import logging
from http import HTTPStatus
from typing import Final

from fastapi import APIRouter, Response
from fastapi import Request as HttpRequest

from countersign.api.history import PATH, READY_PATH
from countersign.decision.denial import deny_on_internal_error
from countersign.decision.request import Operation, Request
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.http.admission_review import (
    InvalidReviewError,
    decode_admission_review,
    encode_admission_response,
)
from countersign.http.review_route import HttpReply, create_admission_review_router
from countersign.kube.errors import CannotDecideError, CountersignError
from countersign.policies.secret_paths import build_secret_path
from countersign.webhook.admission import Admission
from countersign.webhook.attempt_log import AttemptLog
from countersign.webhook.denials import answer_after_error
from countersign.webhook.dependencies import WriteHistory
from countersign.webhook.extension import WebhookContext
from countersign.webhook.follow_up import FollowUpDenier
from countersign.webhook.uninstallations import UninstallationJudge

_log: Final = logging.getLogger(__name__)

_ALLOW: Final = AdmissionAnswer(allowed=True, reason=Reason.NOT_GUARDED)
_WAIT_FOR_ACCESS_CHECK: Final = 1.8  # Seconds, less than the API server waits for /history.


class WriteEndpoint:
    """Answers at /history, or with `only_waits` at /ready-to-copy."""

    def __init__(
        self,
        context: WebhookContext,
        follow_ups: FollowUpDenier,
        uninstallations: UninstallationJudge,
        history: WriteHistory | None,
        *,
        only_waits: bool,
    ) -> None:
        self._dependencies = context.dependencies
        self._namespace = context.settings.namespace
        self._write_access = context.write_access
        self._follow_ups = follow_ups
        self._uninstallations = uninstallations
        self._history = history
        self._only_waits = only_waits

    def get_path(self, route: str = PATH) -> str:
        """Return the route's path with its secret, or "" while that is unknown."""
        try:
            return build_secret_path(self._dependencies.state.snapshot(), self._namespace, route)
        except CannotDecideError:
            return ""

    async def answer_review(self, request: Request) -> HttpReply:
        """Return the reply for the API server.

        Raises InvalidReviewError if it cannot be answered now. The API server then allows ordinary
        work, and controllers that carry out an approved deletion retry.
        """
        try:
            answer = await self._answer(request)
        except CannotDecideError as error:
            raise InvalidReviewError(
                f"Countersign cannot record this change for undo now: {str(error).rstrip('.')}. "
                "Retry; if it persists, tell your platform team.",
                HTTPStatus.SERVICE_UNAVAILABLE,
            ) from error
        except Exception:
            # An agent may have written the object so that copying fails.
            if reply := self._deny_if_copy_is_owed(request, HTTPStatus.INTERNAL_SERVER_ERROR):
                _log.exception("review %s: copying failed, so it was denied", request.uid)
                return reply
            raise
        return HttpReply(HTTPStatus.OK, encode_admission_response(request.uid, answer))

    async def answer_unreadable_review(
        self, header: Request, status: HTTPStatus
    ) -> HttpReply | None:
        """Answer a review whose objects do not fit into memory, now or ever.

        `header` is the request without their contents. A write that needs a copy is denied. Any
        other that can never fit is answered as one without a copy, so that its loss is recorded.
        """
        denial = self._deny_if_copy_is_owed(header, status)
        if denial or status is HTTPStatus.TOO_MANY_REQUESTS or not header.alterations:
            return denial
        return await self.answer_review(header)

    async def _answer(self, request: Request) -> AdmissionAnswer:
        if self._only_waits and not self.get_path():
            return deny_on_internal_error("the history cannot record this change for undo now.")
        started = self._dependencies.clock.monotonic()
        if denial := await self._find_denial(request):
            return self._log_denial(request, denial, started)
        if self._history is None:
            return _ALLOW
        if self._only_waits:
            return await self._history.wait_for_copy(request)
        answer = await self._history.record_write(request)
        if answer.reason is Reason.NO_COPY:  # /rules or /validate logs any other denial.
            return self._log_denial(request, answer, started)
        return answer

    async def _find_denial(self, request: Request) -> AdmissionAnswer | None:
        """Return the denial of a write that the agent may not make now, even with a copy."""
        denial, begun_release = await self._uninstallations.check(
            request, only_waits=self._only_waits
        )
        if denial or (self._only_waits and request.operation is not Operation.DELETE):
            return denial
        return await self._deny_without_access(request) or await self._follow_ups.find_denial(
            request, begun_release=begun_release, notes_attempt=not self._only_waits
        )

    async def _deny_without_access(self, request: Request) -> AdmissionAnswer | None:
        """Return a denial if the requester lacks the write access that it needs, or else None.

        If the cache shows no access, an error denies too, since /access may know better.
        """
        deadline = self._dependencies.clock.monotonic() + _WAIT_FOR_ACCESS_CHECK
        admission = Admission(request, deadline, self._dependencies)
        try:
            return await self._write_access.find_denial(admission)
        except CountersignError as error:
            return answer_after_error(admission, deny_on_internal_error(str(error)))

    def _deny_if_copy_is_owed(self, request: Request, status: HTTPStatus) -> HttpReply | None:
        started = self._dependencies.clock.monotonic()
        try:
            denial = self._history and self._history.deny_if_copy_is_owed(request, status)
        except CannotDecideError:
            return None
        if not denial:
            return None
        answer = self._log_denial(request, denial, started)
        return HttpReply(HTTPStatus.OK, encode_admission_response(request.uid, answer))

    def _log_denial(
        self, request: Request, answer: AdmissionAnswer, started: float
    ) -> AdmissionAnswer:
        if self._only_waits:
            return answer
        seconds = self._dependencies.clock.monotonic() - started
        self._dependencies.metrics.observe_decision(
            allowed=False, reason=answer.reason.value, seconds=seconds
        )
        return self._dependencies.record_decision(request, answer, seconds) or answer


def build_write_router(endpoint: WriteEndpoint, attempts: AttemptLog) -> APIRouter:
    router = create_admission_review_router(answer_unreadable=endpoint.answer_unreadable_review)

    @router.post(PATH)
    async def answer_write(request: HttpRequest) -> Response:
        review = decode_admission_review(await request.body())
        attempts.log_attempted_agent_write(review)
        return await endpoint.answer_review(review)

    return router


def build_waiting_router(endpoint: WriteEndpoint) -> APIRouter:
    router = create_admission_review_router(answer_unreadable=endpoint.answer_unreadable_review)

    @router.post(READY_PATH)
    async def wait_for_answer(request: HttpRequest) -> Response:
        return await endpoint.answer_review(decode_admission_review(await request.body()))

    return router
