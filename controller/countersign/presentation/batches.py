"""Groups change requests into batches, and describes them.

A reviewer reads a batch as one list, and covers it with one signature. The requests of a Helm
uninstallation are always a batch of their own.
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
    select_explained,
)
from countersign.presentation.comments import COMMENTS, list_comments
from countersign.presentation.contents import describe_custom_resources, describe_secrets
from countersign.presentation.facts import (
    DELETES,
    REQUESTER,
    USAGE,
    WARNING,
    describe_denied_workaround_attempts,
    describe_earlier_deletions,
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
    Strong,
    drop_empty_facts,
    make_titled_fact,
)
from countersign.presentation.titles import (
    format_job_title,
    format_qualified_resource,
    format_target,
    format_title,
)
from countersign.presentation.warnings import list_warnings

_MAX_GAP: Final = timedelta(minutes=5)
"""Between two requests that belong to the same work."""


class BatchRow(NamedTuple):
    request: RequestView
    title: str
    lines: Sequence[Line]

    def to_numbered_fact(self, position: int) -> Fact:
        return Fact(f"{position}.", [(Strong(self.title),), *self.lines])


class Batch(NamedTuple):
    """A row only states what differs between the requests, so that the odd one stands out."""

    title: str
    rows: Sequence[BatchRow]
    shared: Sequence[Fact]
    caveats: Sequence[Line]
    """The lines of `shared` that make sense only after the rows."""


class _Common(NamedTuple):
    """What all requests of a batch have in common. It is stated once, and left out of the rows."""

    warnings: Sequence[Line]
    losses: Sequence[str]
    deadline: str
    """For a Helm release: until when its objects without data are restorable, if all agree."""
    comments: Sequence[Line]
    has_one_requester: bool
    has_one_reason: bool


def can_be_approved_in_batch(change_request: RequestView) -> bool:
    """Whether one line describes the whole change, and the target does not look like production.

    A request of a Helm uninstallation is mixed with no others.

    Changes of Countersign's resources are reviewed alone, except registrations of keys that only
    confirm their owner's changes: a team may have forty of them.
    """
    lines = change_request.change_lines
    if change_request.target.is_countersign_resource:
        return adds_only_self_confirmation_keys(change_request)
    if change_request.is_triggered_deletion or change_request.uninstallation:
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
    if requests[0].uninstallation:
        return format_job_title(requests[0])
    requesters = list(dict.fromkeys(each.requester.short_name for each in requests))
    return f"{len(requests)} requests by {format_truncated_list(requesters, 2)}"


def describe_batch(requests: Sequence[RequestView], now: datetime) -> Batch:
    """Returns a row for each request, and the facts that apply to the whole batch."""
    common = _find_common(requests, now)
    title_counts = Counter(map(format_title, requests))
    rows = []
    for request in requests:
        title = format_title(request)
        lines = _list_row_lines(request, common, now, is_repeated=title_counts[title] > 1)
        if request.uninstallation and request.is_deletion:  # The batch's title has the verb.
            title = format_target(request.target)
        rows.append(BatchRow(request, title, lines))
    caveats: list[Line] = []
    if namespaces := [each for each in requests if each.is_deletion and each.target.is_namespace]:
        caveats = [(describe_custom_resources(namespaces, now),), (describe_secrets(namespaces),)]
    shared = _list_shared_facts(requests, common, caveats, now)
    return Batch(format_batch_title(requests), rows, shared, caveats)


def _describe_rest_of_release(requests: Sequence[RequestView]) -> Fact:
    """Counts the objects that Helm deletes too, although none of these requests names them."""
    mark = requests[0].uninstallation
    if mark is None:
        return Fact("Helm", [])
    others = Counter(dict(mark.contents)) - Counter(request.target.kind for request in requests)
    counts = [f"{count} {format_qualified_resource(kind)}" for kind, count in others.items()]
    rest = ", ".join(counts)
    if not mark.contents:  # A stored mark may lack them.
        rest = "the release's other objects"
    return make_titled_fact(
        "Helm", f"Also runs hooks, and deletes {rest}." if rest else "Also runs hooks."
    )


def _find_common(requests: Sequence[RequestView], now: datetime) -> _Common:
    losses = []
    for request in requests:
        recoverability = assess_recoverability(request, now)
        losses.append(recoverability.lost if recoverability else ())
    comments = [list_comments(request.approvals) for request in requests]
    warnings = [_list_warning_lines(request, now) for request in requests]
    reasons = {request.reason for request in requests}
    if requests[0].uninstallation:  # One reason is about the whole release.
        reasons.discard("")
    deadlines = {_get_deadline_of_plain_part(request, now) for request in requests} - {""}
    return _Common(
        deadline=deadlines.pop() if len(deadlines) == 1 else "",
        warnings=[line for line in warnings[0] if all(line in others for others in warnings)],
        losses=[loss for loss in losses[0] if all(loss in others for others in losses)],
        comments=[line for line in comments[0] if all(line in others for others in comments)],
        has_one_requester=len({format_requester(request) for request in requests}) == 1,
        has_one_reason=len(reasons) <= 1,
    )


def _get_deadline_of_plain_part(request: RequestView, now: datetime) -> str:
    """Until when this object of a Helm release is restorable, or "" if there is more to say."""
    recoverability = assess_recoverability(request, now)
    if not (request.uninstallation and recoverability and recoverability.are_objects_restorable):
        return ""
    has_loss = recoverability.data or recoverability.lost or recoverability.is_manifest_only
    return "" if has_loss or request.target.is_namespace else recoverability.deadline


def _list_warning_lines(request: RequestView, now: datetime) -> list[Line]:
    lines = [warning.line for warning in list_warnings(request, now)]
    if request.review.is_protected_from_people:
        lines.insert(0, (Alert("Protected from people."),))
    return lines


def _list_row_lines(
    request: RequestView, common: _Common, now: datetime, *, is_repeated: bool
) -> list[Line]:
    """`is_repeated` means that another request of the batch has the same title."""
    lines = [line for line in _list_warning_lines(request, now) if line not in common.warnings]
    lines += _describe_effect_of_change(request, now, common)
    if not common.has_one_requester:
        lines.append((f"{REQUESTER}: {format_requester(request)}",))
    if not common.has_one_reason:
        lines.append((Muted(f"Reason: {quote_requester_reason(request) or 'none given'}"),))
    if is_repeated:
        lines.append((f"Requested more than once, here as {request.name}.",))
    lines += [line for line in list_comments(request.approvals) if line not in common.comments]
    return [line for line in lines if line]


def _list_shared_facts(
    requests: Sequence[RequestView], common: _Common, caveats: Sequence[Line], now: datetime
) -> list[Fact]:
    deletes: list[Line] = []
    if common.losses:
        deletes.append((Alert("Permanently lost with each:"), f" {'; '.join(common.losses)}."))
    if common.deadline:
        deletes.append((f"Restorable {common.deadline}, unless a row says otherwise.",))
    facts = [
        Fact(WARNING, common.warnings),
        Fact(DELETES, [*deletes, *caveats]),
        _describe_rest_of_release(requests),
    ]
    if common.has_one_requester:
        facts.append(make_titled_fact(REQUESTER, format_requester(requests[0])))
    if common.has_one_reason:
        facts.append(describe_requester_reason(select_explained(requests)))
    facts.append(Fact(COMMENTS, common.comments))
    facts.append(describe_earlier_deletions(requests))
    facts.append(describe_denied_workaround_attempts(list(requests)))
    usage_checked_at = [
        request.review.at for request in requests if get_usage_state(request) and request.review.at
    ]
    if usage_checked_at:
        oldest = min(usage_checked_at)
        facts.append(make_titled_fact(USAGE, f"Checked {format_time_ago(oldest, now)}."))
    return drop_empty_facts(*facts)


def _describe_effect_of_change(
    change_request: RequestView, now: datetime, common: _Common
) -> list[Line]:
    if get_usage_state(change_request) is None:
        return [(line,) for line in change_request.change_lines]
    effect = summarize_effect_of_change(change_request, now, common.losses)
    if common.deadline and _get_deadline_of_plain_part(change_request, now):
        effect = ()
    if get_usage_state(change_request) is UsageState.UNUSED:
        return [("Idle. ", *effect)]
    [usage] = describe_whether_target_is_in_use(change_request, now).lines
    return [tuple(part for part in usage if not isinstance(part, Muted)), effect]
