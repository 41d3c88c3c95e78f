"""Groups change requests into batches, and describes them.

A reviewer reads a batch as one list, and covers it with one signature.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from countersign.api.names import MAX_REQUESTS_PER_SIGNATURE
from countersign.api.outcomes import UsageState
from countersign.kube.words import format_truncated_list
from countersign.presentation.change_requests import (
    TRUNCATION_PATTERN,
    adds_only_self_confirmation_keys,
    format_time_ago,
)
from countersign.presentation.comments import COMMENTS, list_comments
from countersign.presentation.contents import describe_secrets
from countersign.presentation.facts import (
    DELETES,
    REQUESTER,
    USAGE,
    describe_denied_workaround_attempts,
    describe_requester_reason,
    describe_whether_target_is_in_use,
    format_requester,
    quote_requester_reason,
)
from countersign.presentation.production import may_be_production
from countersign.presentation.recoverability import assess_recoverability
from countersign.presentation.request_view import RequestView
from countersign.presentation.severity import get_usage_state
from countersign.presentation.summary import summarize_effect_of_change
from countersign.presentation.text import (
    Alert,
    Fact,
    Line,
    Muted,
    drop_empty_facts,
    make_titled_fact,
)
from countersign.presentation.titles import format_title
from countersign.presentation.warnings import list_warnings

_MAX_GAP: Final = timedelta(minutes=5)
"""Between two requests that belong to the same work."""


class BatchRow(NamedTuple):
    request: RequestView
    title: str
    lines: Sequence[Line]


class Batch(NamedTuple):
    """A row only states what differs between the requests, so that the odd one stands out."""

    title: str
    rows: Sequence[BatchRow]
    shared: Sequence[Fact]


def can_be_approved_in_batch(change_request: RequestView) -> bool:
    """Whether one line describes the whole change, and the target does not look like production.

    Changes of Countersign's resources are reviewed alone, except registrations of keys that only
    confirm their owner's changes: a team may have forty of them.
    """
    lines = change_request.change_lines
    if change_request.target.is_countersign_resource:
        return adds_only_self_confirmation_keys(change_request)
    if change_request.is_triggered_deletion:
        return False
    is_small_update = (
        change_request.operation == "UPDATE"
        and not change_request.target.is_namespace
        and len(lines) == 1
        and not TRUNCATION_PATTERN.search(lines[0])
    )
    return (change_request.operation == "DELETE" or is_small_update) and not may_be_production(
        change_request
    )


def group_into_batches(requests: Iterable[RequestView]) -> list[list[RequestView]]:
    """Requests of one requester that are in one namespace, or were made within minutes."""
    by_requester: dict[str, list[list[RequestView]]] = {}
    # All change requests have the same lifetime, so sorting by expiry sorts them by creation.
    for request in sorted(
        filter(can_be_approved_in_batch, requests), key=lambda each: each.expires_at
    ):
        batches = by_requester.setdefault(request.requester.key, [])
        fitting = (
            batch
            for batch in batches
            if len(batch) < MAX_REQUESTS_PER_SIGNATURE
            and _belongs_to_same_batch(request, batch[-1])
        )
        if (batch := next(fitting, None)) is None:
            batches.append([request])
        else:
            batch.append(request)
    return [batch for batches in by_requester.values() for batch in batches if len(batch) > 1]


def _belongs_to_same_batch(change_request: RequestView, previous: RequestView) -> bool:
    return (
        change_request.target.namespace == previous.target.namespace != ""
        or change_request.expires_at - previous.expires_at <= _MAX_GAP
    )


def format_batch_title(requests: Sequence[RequestView]) -> str:
    requesters = list(dict.fromkeys(each.requester.short_name for each in requests))
    return f"{len(requests)} requests by {format_truncated_list(requesters, 2)}"


def describe_batch(requests: Sequence[RequestView], now: datetime) -> Batch:
    losses = [
        found.lost if (found := assess_recoverability(each, now)) else () for each in requests
    ]
    shared_losses = [each for each in losses[0] if all(each in lost for lost in losses)]
    is_one_requester = len({format_requester(each) for each in requests}) == 1
    is_one_reason = len({each.reason for each in requests}) == 1
    titles = Counter(map(format_title, requests))
    comments = {each.name: list_comments(each.approvals) for each in requests}
    shared_comments = [
        line
        for line in comments[requests[0].name]
        if all(line in lines for lines in comments.values())
    ]
    rows = []
    for request in requests:
        title = format_title(request)
        lines = [
            (Alert("Protected from people."),) * request.review.is_protected_from_people,
            *(each.line for each in list_warnings(request, now)),
            *_describe_effect_of_change(request, now, shared_losses),
            () if is_one_requester else (f"{REQUESTER}: {format_requester(request)}",),
            ()
            if is_one_reason
            else (Muted(f"Reason: {quote_requester_reason(request) or 'none given'}"),),
            (f"Requested more than once, here as {request.name}.",) * (titles[title] > 1),
            *(line for line in comments[request.name] if line not in shared_comments),
        ]
        rows.append(BatchRow(request, title, [line for line in lines if line]))
    checked = [at for each in requests if get_usage_state(each) and (at := each.review.at)]
    namespaces = [each for each in requests if each.is_deletion and each.target.is_namespace]
    deletions: list[Line] = [
        (Alert("Permanently lost with each:"), f" {'; '.join(shared_losses)}.")
        * bool(shared_losses),
        (describe_secrets(namespaces),) * bool(namespaces),
    ]
    shared = drop_empty_facts(
        Fact(DELETES, [line for line in deletions if line]),
        make_titled_fact(REQUESTER, format_requester(requests[0]) * is_one_requester),
        describe_requester_reason(requests[0]) if is_one_reason else Fact("", []),
        Fact(COMMENTS, shared_comments),
        describe_denied_workaround_attempts(list(requests)),
        make_titled_fact(
            USAGE, f"Checked {format_time_ago(min(checked), now)}." if checked else ""
        ),
    )
    return Batch(format_batch_title(requests), rows, shared)


def _describe_effect_of_change(
    change_request: RequestView, now: datetime, shared_losses: Sequence[str]
) -> list[Line]:
    if get_usage_state(change_request) is None:
        return [(line,) for line in change_request.change_lines]
    effect = summarize_effect_of_change(change_request, now, shared_losses)
    if get_usage_state(change_request) is UsageState.UNUSED:
        return [("Idle. ", *effect)]
    [usage] = describe_whether_target_is_in_use(change_request, now).lines
    return [tuple(part for part in usage if not isinstance(part, Muted)), effect]
