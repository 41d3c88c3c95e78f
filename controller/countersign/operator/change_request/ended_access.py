"""Words the status of write access that has ended. `show`, the web UI and notifications print it."""

from dataclasses import replace
from datetime import datetime

from countersign.api import sentences
from countersign.api.outcomes import Outcome
from countersign.api.types import Approval, ChangeRequest
from countersign.decision.quorum import MAX_ACCESS, RequestState
from countersign.kube.document import JsonObject
from countersign.kube.times import format_time
from countersign.operator.change_request.status import (
    RequestOutcome,
    describe_granted_access,
    quote_comment,
)
from countersign.presentation.request_view import parse_change_request_view


def describe_ended_access(
    outcome: RequestOutcome,
    request: ChangeRequest,
    state: RequestState,
    stored_status: JsonObject,
    now: datetime,
) -> RequestOutcome:
    """Lets the message say who had approved the access and when, and what ended it and when.

    An end without a time of its own, such as a withdrawal, gets the time at which we see it.
    """
    if not request.target.is_write_access:
        return outcome
    before = parse_change_request_view({"status": stored_status})
    was_open = before.outcome == Outcome.APPROVED
    # A request that loses its quorum, as with a reviewer's key, is pending again. Only its message
    # then shows that it was ever approved, so that part is kept.
    earlier = sentences.parse_lost_quorum(before.message)
    message = outcome.message
    approved_at = state.tally.quorum_at
    if approved_at is None and was_open:
        approved_at = before.settled_at or now
        ended_at = min(now, approved_at + MAX_ACCESS)
        granted = describe_granted_access(request, tuple(before.approvers))
        message = f"{granted} at {format_time(approved_at)}. It ended at {format_time(ended_at)}, {sentences.LOST_QUORUM} {message}"
    elif approved_at and outcome.outcome is not Outcome.APPROVED:
        deadline = state.tally.usable_until or now
        if was_open and format_time(deadline) not in before.message:
            # `useWithin` has just been shortened, so the access was open beyond its new end.
            deadline = max(deadline, min(now, approved_at + MAX_ACCESS))
        approvers = tuple(vote.reviewer for vote in state.tally.votes if vote.at <= approved_at)
        end = _describe_end(outcome, request, state.tally.rejection, deadline, now)
        message = (
            f"{describe_granted_access(request, approvers)} at {format_time(approved_at)}. {end}"
        )
    return replace(outcome, message=f"{earlier} {message}".lstrip())


def _describe_end(
    outcome: RequestOutcome,
    request: ChangeRequest,
    rejection: Approval | None,
    deadline: datetime,
    now: datetime,
) -> str:
    if rejection and (rejected_at := rejection.meta.created or now) < deadline:
        comment = quote_comment(rejection.comment) or "no comment"
        return f"{rejection.reviewer} ended it at {format_time(rejected_at)}: {comment}"
    if request.withdrawn_by:
        return f"{request.withdrawn_by} ended it at {format_time(min(now, deadline))}."
    if now >= deadline:
        return f"Its time ran out at {format_time(deadline)}."
    return f"It ended at {format_time(now)}. {outcome.message}"
