"""The routes that pass deletions to always.py, and allow them."""

import time
from http import HTTPStatus

from fastapi import APIRouter, Request, Response

from countersign.decision.request import Request as ReviewRequest
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.features.undo.history.always import AlwaysRecorder
from countersign.features.undo.history.coverage_reporter import CoverageReporter
from countersign.features.undo.history.webhook_configuration import BURST_TIMEOUT
from countersign.http.admission_review import decode_admission_review, encode_admission_response
from countersign.http.review_route import HttpReply, create_admission_review_router
from countersign.http.server import Connection


def build_deletion_router(
    always: AlwaysRecorder,
    coverage: CoverageReporter,
    *paths: str,
    is_beside_approval: bool = False,
) -> APIRouter:
    async def record_and_allow(review: ReviewRequest, waited: float) -> Response:
        await always.record(review, is_beside_approval=is_beside_approval, waited=waited)
        allow = AdmissionAnswer(allowed=True, reason=Reason.NOT_GUARDED)
        return HttpReply(HTTPStatus.OK, encode_admission_response(review.uid, allow))

    async def record_deletion(request: Request) -> Response:
        review = decode_admission_review(await request.body())
        connection: Connection = request.state.connection
        is_burst = connection.web.is_in_burst  # Otherwise a caller that hangs up means Ctrl-C.
        reply = await record_and_allow(review, request.state.waited)
        # A call that ends before it gets here leaves no trace. So assume a loss if the server
        # recently had too many connections, or if this caller hung up during a burst.
        has_overflowed = time.monotonic() - connection.web.overflowed_at < BURST_TIMEOUT
        if has_overflowed or (is_burst and connection not in connection.web.open):
            report_loss()
        return reply

    def report_loss() -> None:
        coverage.report_gap("the webhook did not answer every request", seconds=BURST_TIMEOUT)

    router = create_admission_review_router(
        # If there is no memory for the object, the rest of the review can record the loss.
        answer_unreadable=lambda header, _status: record_and_allow(header, BURST_TIMEOUT),
        report_loss=report_loss,
    )
    for path in paths:
        router.post(path)(record_deletion)
    return router
