"""The core's routes that the API server posts AdmissionReviews to.

A route that decides never answers a failure with an allow. A review that is unreadable or exceeds a
limit gets a 4xx with a short explanation, and a failed decision gets an AdmissionReview with
`allowed: false`. After an HTTP error, the API server applies the webhook's failure policy, which
lets labelling, revocations and the logging of removals fail open.

http/review_route.py has the checks that run before these functions. writes.py has /history and
/ready-to-copy. Features add the routes for recorded deletions, and /authorize.
"""

import logging
import time
from collections.abc import Callable
from dataclasses import replace
from http import HTTPStatus
from typing import Final, Protocol

from fastapi import APIRouter, Response
from fastapi import Request as HttpRequest

from countersign.api.log_segment import NOT_STORED_WARNING
from countersign.api.names import (
    AGENT_RULES_PATH,
    HEARTBEAT,
    HEARTBEAT_RESPONSE,
    STOPPED_WATCHES_WARNING,
    WRITE_ACCESS_PATH,
)
from countersign.decision import denial
from countersign.decision.request import Request
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.http.admission_review import (
    TOO_MANY_PARTS,
    InvalidReviewError,
    decode_admission_review,
    encode_admission_response,
)
from countersign.http.review_route import (
    EndpointCounters,
    HttpReply,
    create_admission_review_router,
)
from countersign.kube.decoder import Oddity
from countersign.policies.label_webhook import PATH as LABEL
from countersign.policies.objects import REMOVAL_PATH, REVOCATION_PATH
from countersign.presentation.printable import sanitize_line
from countersign.webhook.dependencies import WebhookDependencies
from countersign.webhook.labelling import Labeller
from countersign.webhook.removal_log import log_removal

PATH: Final = "/validate"
DECISION_SECONDS: Final = 8.0
_MAX_FAILURE_LENGTH: Final = 1000

_log: Final = logging.getLogger(__name__)


class ReviewService(Protocol):
    async def answer_admission_request(
        self, request: Request, *, deadline: float, rules: bool = False
    ) -> AdmissionAnswer:
        """Decide, record and answer before `deadline` (on the clock of `time.monotonic`).

        It answers and records its own errors. If it raises all the same, the route denies the
        request without a record.
        """

    def deny_oversized_request(self, header: Request) -> AdmissionAnswer | None:
        """The recorded denial of a review that is too large, or None for an HTTP error."""


class EndpointMetrics(EndpointCounters, Protocol):
    """The routes count requests. The service counts decisions."""

    def count_internal_error(self) -> None:
        """Count a decision that ended in an exception, and so in a denial."""


def build_decision_router(service: ReviewService, metrics: EndpointMetrics) -> APIRouter:
    async def answer_unreadable(header: Request, status: HTTPStatus) -> Response | None:
        is_oversized = status is HTTPStatus.REQUEST_ENTITY_TOO_LARGE
        if is_oversized and (answer := service.deny_oversized_request(header)):
            return HttpReply(HTTPStatus.OK, encode_admission_response(header.uid, answer))
        return None

    router = create_admission_review_router(metrics, answer_unreadable=answer_unreadable)

    @router.post(PATH)
    async def validate(request: HttpRequest) -> Response:
        """Decide on a change that may require approval. REVOCATION_PATH is routed here too."""
        review = decode_admission_review(await request.body())
        if request.scope["path"] == REVOCATION_PATH:
            review = replace(review, is_revocation=True)
        return await _reply(service, metrics, review, rules=False)

    @router.post(AGENT_RULES_PATH)
    async def apply_agent_rules(request: HttpRequest) -> Response:
        """Decide on a request that matches an agent rule."""
        review = decode_admission_review(await request.body())
        return await _reply(service, metrics, review, rules=True)

    @router.post(WRITE_ACCESS_PATH)
    async def check_write_access(request: HttpRequest) -> Response:
        """Decide on an agent's write in an environment with `agentWrites`."""
        review = decode_admission_review(await request.body())
        return await _reply(service, metrics, replace(review, is_access_check=True), rules=False)

    return router


def build_label_router(labeller: Labeller) -> APIRouter:
    router = create_admission_review_router()

    @router.post(LABEL)
    async def label(request: HttpRequest) -> Response:
        """Set our labels, on clusters without a MutatingAdmissionPolicy."""
        return await labeller.handle_admission_review(await request.body())

    return router


def build_removal_router(dependencies: WebhookDependencies) -> APIRouter:
    router = create_admission_review_router()

    @router.post(REMOVAL_PATH)
    async def answer_removal(request: HttpRequest) -> Response:
        """Log the deletion of one of our custom resources that needs no approval, and allow it."""
        review = decode_admission_review(await request.body())
        answer = log_removal(dependencies, review)
        return HttpReply(HTTPStatus.OK, encode_admission_response(review.uid, answer))

    return router


def build_heartbeat_router(
    get_log_failure: Callable[[], str] = str, list_stopped_watches: Callable[[], list[str]] = list
) -> APIRouter:
    """Builds the route that answers the operator's probe.

    `get_log_failure` says why this replica cannot store its decision log, or returns "".
    """
    router = create_admission_review_router()

    @router.post(f"/{HEARTBEAT}")
    async def answer_heartbeat(request: HttpRequest) -> Response:
        """Answer the operator's probe (operator/webhook_probe.py).

        This is not a decision: nothing is recorded, and only dry runs are allowed.
        """
        review = decode_admission_review(await request.body())
        warnings = [HEARTBEAT_RESPONSE]
        if failure := get_log_failure():
            # The API server discards a warning with a control character.
            warnings.append(NOT_STORED_WARNING + sanitize_line(failure)[:_MAX_FAILURE_LENGTH])
        if stopped := list_stopped_watches():
            warnings.append(STOPPED_WATCHES_WARNING + ", ".join(stopped)[:_MAX_FAILURE_LENGTH])
        answer = AdmissionAnswer(allowed=True, reason=Reason.NOT_GUARDED, warnings=tuple(warnings))
        if not review.dry_run:
            answer = denial.deny_on_internal_error("only dry runs are answered here.")
        return HttpReply(HTTPStatus.OK, encode_admission_response(review.uid, answer))

    return router


async def _reply(
    service: ReviewService, metrics: EndpointMetrics, request: Request, *, rules: bool
) -> HttpReply:
    if Oddity.TOO_MANY_VALUES in request.alterations:  # No rule can judge by the metadata alone.
        raise InvalidReviewError(TOO_MANY_PARTS, HTTPStatus.REQUEST_ENTITY_TOO_LARGE)
    try:
        deadline = time.monotonic() + DECISION_SECONDS
        answer = await service.answer_admission_request(request, deadline=deadline, rules=rules)
        encoded = encode_admission_response(request.uid, answer)
    except Exception:  # noqa: BLE001  # an error must never allow a request
        metrics.count_internal_error()
        _log.exception("review %s: deciding failed, so it was refused", request.uid)
        answer = denial.deny_on_internal_error("an internal error; see the webhook's log.")
        encoded = encode_admission_response(request.uid, answer)
    return HttpReply(HTTPStatus.OK, encoded, decided=answer.reason is not Reason.UNABLE)
