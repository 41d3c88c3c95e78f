"""The facts about a change request that follow its key facts: its status, labels and reviewers."""

from collections import Counter
from collections.abc import Iterable, Mapping
from datetime import datetime

from countersign.api.status_types import Cause
from countersign.presentation.change_requests import format_short_duration, join_truncated
from countersign.presentation.request_view import RequestView
from countersign.presentation.text import Code, Fact, drop_empty, format_count, make_fact
from countersign.presentation.warnings import describe_label_change


def format_progress(request: RequestView) -> str:
    return f"{request.approved} of {format_count(request.required, 'approval')}"


def format_time_left(request: RequestView, now: datetime) -> str:
    return format_short_duration(request.expires_at - now)


def format_status_message(request: RequestView) -> str:
    """`status.message`, but without an error of the API server, which is for the platform team."""
    if request.is_pending and request.cause is Cause.RETENTION_FAILED:
        return (
            "Approved, but Countersign could not retain the data yet, so the deletion is still "
            "denied. It keeps trying. If this persists, tell your platform team."
        )
    return request.message


def describe_status(request: RequestView, now: datetime) -> Fact:
    """An approved request has a deadline of its own, which its message names."""
    if not request.is_pending:
        return make_fact("Status", request.state, format_status_message(request))
    names = f" ({', '.join(request.approvers)})" if request.approvers else ""
    left = format_time_left(request, now)
    return make_fact("Status", f"Pending, {format_progress(request)}{names}, expires in {left}")


def list_details(request: RequestView, other_states: Iterable[str], now: datetime) -> list[Fact]:
    """`other_states`: those of the requester's other requests."""
    review = request.review
    others = ", ".join(f"{count} {state.lower()}" for state, count in Counter(other_states).items())
    is_repeat = request.round > 1
    return drop_empty(
        _describe_labels("Labels", review.labels),
        _describe_labels("Namespace labels", review.namespace_labels),
        Fact("Label changes", [describe_label_change(each, now) for each in review.label_changes]),
        make_fact("Username", request.requester.username if request.requester.agents else ""),
        make_fact("Other requests", others and f"{others}, by the same requester"),
        make_fact(
            "Round", f"{request.round}: an earlier request for this change has ended" * is_repeat
        ),
        make_fact("Can approve", join_truncated(request.remaining_reviewers) * request.is_pending),
        make_fact("Request", request.name),
    )


def _describe_labels(title: str, labels: Mapping[str, str] | None) -> Fact:
    return Fact(title, [(Code(f"{key}={value}"),) for key, value in (labels or {}).items()])
