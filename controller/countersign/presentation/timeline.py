"""What has happened to a change request, oldest first, and what it waits for."""

from datetime import datetime
from typing import NamedTuple

from countersign.api.outcomes import Outcome
from countersign.kube.times import parse_optional_time
from countersign.kube.words import format_count
from countersign.presentation.comments import quote_comment
from countersign.presentation.details import format_status_message, format_time_left
from countersign.presentation.request_view import WITHDRAWN, RequestView
from countersign.presentation.text import Line


class TimelineEvent(NamedTuple):
    state: str
    """Requested, Restored, or one of the request's states."""
    text: str
    at: datetime | None = None
    note: Line = ()


def build_timeline(change_request: RequestView, now: datetime) -> list[TimelineEvent]:
    requested = f"{change_request.requester.short_name} requested the change"
    events = [
        TimelineEvent("Requested", requested, change_request.created_at),
        *(
            TimelineEvent(
                Outcome.APPROVED, f"{each.reviewer} approved", each.at, quote_comment(each)
            )
            for each in sorted(change_request.approvals, key=lambda each: each.at or now)
        ),
        _describe_current_state(change_request, now),
    ]
    if change_request.outcome == Outcome.REJECTED and change_request.withdrawn_by:
        events.append(TimelineEvent(WITHDRAWN, f"{change_request.withdrawn_by} withdrew it"))
    if change_request.retention.is_restored:
        restored_at = parse_optional_time(change_request.retention.restored_at)
        events.append(TimelineEvent("Restored", "An undo began", restored_at))
    return events


def _describe_current_state(change_request: RequestView, now: datetime) -> TimelineEvent:
    state = change_request.state
    missing = change_request.required - change_request.approved
    if change_request.is_pending:
        if change_request.confirmer:
            awaited = f"{change_request.confirmer} to confirm"
        elif missing > 0:
            noun = "more approval" if change_request.approved else "approval"
            awaited = format_count(missing, noun)
        else:
            awaited = "Countersign to retain the data"
        left = format_time_left(change_request, now)
        return TimelineEvent(state, f"Waiting for {awaited}", note=(f"Expires in {left}",))
    if state == Outcome.APPROVED and change_request.is_write_access:
        return TimelineEvent(state, "Write access is open", note=(change_request.message,))
    if state == Outcome.APPROVED:
        return TimelineEvent(Outcome.PENDING, "Waiting for the requester to retry")
    if state == Outcome.EXECUTED:
        return TimelineEvent(state, "The change was made")
    note = (format_status_message(change_request),)
    return TimelineEvent(state, state, change_request.outcome_at, note)
