"""Answers the reviews at /history, which the API server sends for each write that may be recorded.

The webhook entries for /history fail open, because the error of a failed call would show its secret
path. If a review gets no answer, or an HTTP error, they allow the write without a copy. So an agent
whose write cannot be copied gets a denial, whatever the reason. And a deletion that needs its copy
also goes to /ready-to-copy, which fails closed (waiting.py).
"""

import logging
from http import HTTPStatus
from typing import Final

from countersign.api.protected_kinds import KINDS
from countersign.decision.classify import PODS
from countersign.decision.denial import deny_on_internal_error
from countersign.decision.request import Operation, Request
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.history.copy_rule import (
    COPY_FAILED,
    TOO_BUSY_TO_COPY,
    TOO_LARGE_TO_COPY,
    CopyRule,
    deny_without_copy,
)
from countersign.features.undo.history.object_limits import find_exceeded_limit
from countersign.features.undo.history.recorder import HistoryRecorder
from countersign.features.undo.history.routing import is_sent_to_rules, is_sent_to_validate
from countersign.features.undo.history.webhook_configuration import (
    PATH,
    UNRECORDED_POD_SUBRESOURCES,
    build_history_webhook_url_path,
)
from countersign.http.admission_review import InvalidReviewError, encode_admission_response
from countersign.http.review_route import HttpReply
from countersign.kube.errors import CannotDecideError, CountersignError
from countersign.webhook.admission import Admission
from countersign.webhook.denials import answer_after_error
from countersign.webhook.extension import WebhookContext
from countersign.webhook.follow_up import FollowUpDenier
from countersign.webhook.routes import DECISION_SECONDS
from countersign.webhook.uninstallations import UninstallationJudge

_log: Final = logging.getLogger(__name__)

_ALLOW: Final = AdmissionAnswer(allowed=True, reason=Reason.NOT_GUARDED)
# Seconds, less than the API server waits for /history (webhook_configuration.py).
_WAIT_FOR_ACCESS_CHECK: Final = 1.8


class HistoryEndpoint:
    _notes_attempts = True
    """Whether it shows reviewers the requests that follow_up.py denies."""

    def __init__(
        self,
        context: WebhookContext,
        recorder: HistoryRecorder,
        rule: CopyRule,
        follow_ups: FollowUpDenier,
        uninstallations: UninstallationJudge,
    ) -> None:
        self._dependencies = context.dependencies
        self._settings = context.settings
        self._write_access = context.write_access
        self._pipeline = context.pipeline
        self._recorder = recorder
        self._rule = rule
        self._follow_ups = follow_ups
        self._uninstallations = uninstallations

    def get_path(self, route: str = PATH) -> str:
        """Return the URL path to which the API server posts, or "" while it is unknown."""
        try:
            snapshot = self._dependencies.state.snapshot()
        except CannotDecideError:
            return ""
        return build_history_webhook_url_path(snapshot, self._settings.namespace, route)

    async def answer_review(self, request: Request) -> HttpReply:
        """Record the request or deny it, and return the reply for the API server.

        Raises InvalidReviewError if the change cannot be recorded now. The API server then allows
        ordinary work, and controllers that carry out an approved deletion retry.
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
            if reply := self._deny_if_copy_is_owed(request, COPY_FAILED):
                _log.exception("review %s: copying failed, so it was denied", request.uid)
                return reply
            raise
        return HttpReply(HTTPStatus.OK, encode_admission_response(request.uid, answer))

    async def answer_unreadable_review(
        self, header: Request, status: HTTPStatus
    ) -> HttpReply | None:
        """Answer a review whose objects do not fit into memory, now or ever.

        `header` is the request without their contents. An agent's write is denied. Any other write
        that can never fit is answered as one without a copy, so that its loss is recorded.
        """
        if status is HTTPStatus.TOO_MANY_REQUESTS:
            return self._deny_if_copy_is_owed(header, TOO_BUSY_TO_COPY)
        if denial := self._deny_if_copy_is_owed(header, TOO_LARGE_TO_COPY):
            return denial
        return await self.answer_review(header) if header.alterations else None

    async def _answer(self, request: Request) -> AdmissionAnswer:
        started = self._dependencies.clock.monotonic()
        if denial := await self._find_denial(request):
            return self._log_denial(request, denial, started)
        if request.kind == PODS and request.subresource in UNRECORDED_POD_SUBRESOURCES:
            return _ALLOW
        snapshot = self._dependencies.state.snapshot()
        if self._rule.covers(request, snapshot) and (limit := find_exceeded_limit(request)):
            return self._log_denial(request, deny_without_copy(request, snapshot, limit), started)
        if await self._is_recorded_by_validate(request, snapshot):
            return _ALLOW
        decided = await self._decide_like_other_routes(request, snapshot)
        if not decided.allowed:
            return decided  # The other route logs this denial.
        answer = await self._recorder.record_or_deny(request, decided)
        return answer if answer.allowed else self._log_denial(request, answer, started)

    async def _is_recorded_by_validate(self, request: Request, snapshot: Snapshot) -> bool:
        """Whether this is a deletion that /validate denies, or records from a live read."""
        if request.operation is not Operation.DELETE:
            return False
        if not is_sent_to_validate(request, snapshot, self._settings.profile):
            return False
        # The chart lets us read the built-in protected kinds. For others, we have to try.
        return request.kind in KINDS or await self._recorder.read_live_deletion(request) is not None

    async def _decide_like_other_routes(
        self, request: Request, snapshot: Snapshot
    ) -> AdmissionAnswer:
        """Return the denial that /rules or /validate gives a write, or an allow with their reason.

        /history denies it too, so that it cannot pass unrecorded if another replica allows it.
        """
        if request.operation is Operation.DELETE:
            return _ALLOW
        deadline = self._dependencies.clock.monotonic() + DECISION_SECONDS
        admission = Admission(request, deadline, self._dependencies)
        answer = _ALLOW
        if is_sent_to_rules(request, snapshot):
            answer = await self._pipeline.decide(admission, rules=True)
        if answer.allowed and is_sent_to_validate(request, snapshot, self._settings.profile):
            answer = await self._pipeline.decide(admission, rules=False)
        return AdmissionAnswer(allowed=True, reason=answer.reason) if answer.allowed else answer

    async def _find_denial(self, request: Request) -> AdmissionAnswer | None:
        """Return the denial of a write that the agent may not make now, even with a copy."""
        uninstallation = await self._uninstallations.find_answer(request)
        if uninstallation and not uninstallation.allowed:
            return uninstallation
        if denial := await self._deny_without_access(request):
            return denial
        if uninstallation:  # It has begun, so it must finish.
            return None
        return await self._follow_ups.find_denial(request, notes_attempt=self._notes_attempts)

    async def _deny_without_access(self, request: Request) -> AdmissionAnswer | None:
        """Return a denial if the requester lacks the write access that it needs, or else None.

        If the cache shows no access, an error denies too, since /access may know better.
        """
        self._dependencies.state.snapshot()  # Without a cache, this endpoint fails open.
        deadline = self._dependencies.clock.monotonic() + _WAIT_FOR_ACCESS_CHECK
        admission = Admission(request, deadline, self._dependencies)
        try:
            return await self._write_access.find_denial(admission)
        except CountersignError as error:
            return answer_after_error(admission, deny_on_internal_error(str(error)))

    def _deny_if_copy_is_owed(self, request: Request, why: str) -> HttpReply | None:
        started = self._dependencies.clock.monotonic()
        try:
            snapshot = self._dependencies.state.snapshot()
        except CannotDecideError:
            return None
        if not self._rule.covers(request, snapshot):
            return None
        answer = self._log_denial(request, deny_without_copy(request, snapshot, why), started)
        return HttpReply(HTTPStatus.OK, encode_admission_response(request.uid, answer))

    def _log_denial(
        self, request: Request, answer: AdmissionAnswer, started: float
    ) -> AdmissionAnswer:
        seconds = self._dependencies.clock.monotonic() - started
        self._dependencies.metrics.observe_decision(
            allowed=False, reason=answer.reason.value, seconds=seconds
        )
        return self._dependencies.record_decision(request, answer, seconds) or answer
