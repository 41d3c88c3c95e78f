"""The facts about a change request that follow its key facts: its status, labels and reviewers."""

from collections import Counter
from collections.abc import Iterable, Mapping
from datetime import datetime

from countersign.api.outcomes import TOO_FEW_REVIEWERS
from countersign.api.shortfalls import describe_restriction, describe_shortfalls
from countersign.api.status_types import Cause
from countersign.kube.words import format_count, format_truncated_list
from countersign.presentation.change_requests import format_short_duration
from countersign.presentation.request_view import RequestView
from countersign.presentation.text import Code, Fact, drop_empty_facts, make_titled_fact
from countersign.presentation.warnings import describe_label_change


def format_approval_progress(change_request: RequestView) -> str:
    return f"{change_request.approved} of {format_count(change_request.required, 'approval')}"


def format_time_left(change_request: RequestView, now: datetime) -> str:
    return format_short_duration(change_request.expires_at - now)


def format_status_message(change_request: RequestView) -> str:
    """`status.message`, but without an error of the API server, which is for the platform team."""
    if change_request.is_pending and change_request.cause is Cause.RETENTION_FAILED:
        return (
            "Approved, but Countersign could not retain the data yet, so the deletion is still "
            "denied. It keeps trying. If this persists, tell your platform team."
        )
    return change_request.message


def describe_open_access(change_request: RequestView) -> str:
    """Says who has the access, until when, and whether a suspension pauses it."""
    return f"{change_request.message} {change_request.suspension}".strip()


def describe_status(change_request: RequestView, now: datetime) -> Fact:
    """Returns the request's state, with its approvals and the time left if it is pending.

    An approved request has a deadline of its own, which its status message names.
    """
    if not change_request.is_pending:
        return make_titled_fact(
            "Status", change_request.state, format_status_message(change_request)
        )
    names = f" ({', '.join(change_request.approvers)})" if change_request.approved else ""
    left = format_time_left(change_request, now)
    progress = f"Pending, {format_approval_progress(change_request)}{names}, expires in {left}"
    return make_titled_fact("Status", progress, _explain_uncounted_approvals(change_request))


def _explain_uncounted_approvals(change_request: RequestView) -> str:
    """The displayed count is that of the environment which lacks the most approvals."""
    uncounted = len(change_request.approvers) - change_request.approved
    if uncounted <= 0 or not change_request.shortfalls:
        return ""
    shortfall = max(change_request.shortfalls, key=lambda each: each.missing)
    whose = ", ".join(change_request.approvers)
    if change_request.approved:
        whose = f"{uncounted} of these reviewers"
    return f"The approval by {whose} does not count for environment {shortfall.environment}, which accepts only approvals{describe_restriction(shortfall)}."


def describe_missing_approvals(change_request: RequestView) -> Fact:
    if not change_request.is_pending:
        return Fact("Missing", [])
    notes = describe_shortfalls(change_request.shortfalls)
    if change_request.why_extra_approval:
        notes.append(change_request.why_extra_approval.note)
    if change_request.has_too_few_reviewers:
        notes.append(TOO_FEW_REVIEWERS)
    return make_titled_fact("Missing", *notes)


def list_request_details(
    change_request: RequestView, states_of_other_requests: Iterable[str], now: datetime
) -> list[Fact]:
    """Returns the details that reviewers see about a change request.

    `states_of_other_requests` are the states of the same requester's other requests.
    """
    review = change_request.review
    others = ", ".join(
        f"{count} {state.lower()}" for state, count in Counter(states_of_other_requests).items()
    )
    repeat = ""
    if change_request.round > 1:
        repeat = f"{change_request.round}: an earlier request for this change has ended"
    can_approve = ""
    if change_request.is_pending:
        can_approve = format_truncated_list(change_request.remaining_reviewers)
    return drop_empty_facts(
        _describe_labels("Labels", review.labels),
        _describe_labels("Namespace labels", review.namespace_labels),
        Fact("Label changes", [describe_label_change(each, now) for each in review.label_changes]),
        make_titled_fact(
            "Username", change_request.requester.username if change_request.requester.agents else ""
        ),
        make_titled_fact("Other requests", others and f"{others}, by the same requester"),
        make_titled_fact("Round", repeat),
        describe_missing_approvals(change_request),
        make_titled_fact("Can approve", can_approve),
        make_titled_fact("Request", change_request.name),
    )


def _describe_labels(title: str, labels: Mapping[str, str] | None) -> Fact:
    return Fact(title, [(Code(f"{key}={value}"),) for key, value in (labels or {}).items()])
