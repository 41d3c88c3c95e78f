"""Words the status of write access that has ended. `show`, the web UI and notifications print it."""

from dataclasses import replace
from datetime import datetime

from countersign.api import sentences
from countersign.api.outcomes import Outcome
from countersign.api.types import ChangeRequest
from countersign.decision.quorum import RequestState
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
    if not request.target.is_write_access or outcome.outcome is Outcome.APPROVED:
        return outcome
    tally = state.tally
    if tally.quorum_at is None or tally.usable_until is None:
        earlier = _describe_lost_quorum(request, stored_status, now)
        return replace(outcome, message=f"{earlier} {outcome.message}".lstrip())

    rejection = tally.rejection
    ended_at = now
    if rejection and rejection.meta.created:
        ended_at = rejection.meta.created
    at = format_time(min(ended_at, tally.usable_until))
    if rejection and ended_at < tally.usable_until:
        comment = quote_comment(rejection.comment) or "no comment"
        end = f"{rejection.reviewer} ended it at {at}: {comment}"
    elif request.withdrawn_by:
        end = f"{request.withdrawn_by} ended it at {at}."
    elif ended_at >= tally.usable_until:
        end = f"Its time ran out at {at}."
    else:
        end = f"It ended at {at}. {outcome.message}"
    approvers = tuple(vote.reviewer for vote in tally.votes if vote.at <= tally.quorum_at)
    granted = describe_granted_access(request, approvers)
    return replace(outcome, message=f"{granted} at {format_time(tally.quorum_at)}. {end}")


def _describe_lost_quorum(request: ChangeRequest, stored_status: JsonObject, now: datetime) -> str:
    """Describes access that ended with its quorum, as when a key was removed; otherwise "".

    The request is then pending again, and only its stored status shows that it was ever approved.
    """
    before = parse_change_request_view({"status": stored_status})
    if before.outcome != Outcome.APPROVED:
        return sentences.parse_lost_quorum(before.message)
    granted = describe_granted_access(request, tuple(before.approvers))
    approved_at = before.settled_at or now
    return f"{granted} at {format_time(approved_at)}. It ended at {format_time(now)}, {sentences.LOST_QUORUM}"
