"""The facts that decide a review, in the order in which every interface shows them.

1. Warnings.  2. Usage and origin.  3. What is deleted or changed.  4. Who asks, and why.

A phone shows `list_key_facts` without scrolling. Warnings come before the lines of a change, since
an agent could hide them behind many lines.
"""

from datetime import datetime
from typing import Final

from countersign.api.outcomes import Outcome, UsageState
from countersign.kube.words import format_truncated_list
from countersign.presentation.change_requests import format_time_ago
from countersign.presentation.contents import (
    SECRETS_UNLISTED,
    may_hold_only_secrets,
    summarize_objects,
)
from countersign.presentation.recoverability import Recoverability, assess_recoverability
from countersign.presentation.request_view import RequestView
from countersign.presentation.severity import get_usage_state
from countersign.presentation.text import Alert, Fact, Line, Muted, Strong, drop_empty, make_fact
from countersign.presentation.warnings import list_warnings

WARNING: Final = "Warning"
USAGE: Final = "Usage"
DELETES: Final = "Deletes"
CHANGES: Final = "Changes"
REQUESTER: Final = "Requester"
REASON: Final = "Reason"
UNDO: Final = "Undo"
ALSO_TRIED: Final = "Also tried"

PERMANENTLY_LOST: Final = Alert("Permanently lost:")


def list_key_facts(request: RequestView, now: datetime) -> list[Fact]:
    return drop_empty(
        make_fact(UNDO, *describe_undo(request, now)),
        describe_warnings(request, now),
        describe_usage(request, now),
        _describe_origin(request, now),
        describe_deletion(request, now),
        describe_changes(request),
        make_fact(REQUESTER, format_requester(request)),
        describe_reason(request),
        describe_follow_ups([request]),
    )


def describe_warnings(request: RequestView, now: datetime) -> Fact:
    return Fact(WARNING, [each.line for each in list_warnings(request, now)])


def describe_environments(request: RequestView) -> Fact:
    """The web UI shows it as badges."""
    names = format_truncated_list(request.environments, 5)
    if request.review.is_protected_from_people:
        return Fact("Environment", [(f"{names}, ", Alert("also protected from people"))])
    return make_fact("Environment", names)


def label_usage(request: RequestView) -> str:
    """A word or two; "" if usage does not apply to this request."""
    return {None: "", UsageState.UNUSED: "Idle", UsageState.UNKNOWN: Alert("Usage unknown")}.get(
        get_usage_state(request), Alert("In use")
    )


def describe_usage(request: RequestView, now: datetime) -> Fact:
    label, review = label_usage(request), request.review
    if not label:
        return Fact(USAGE, [])
    checked = (
        (Muted(f" Checked {format_time_ago(review.at, now)}."),)
        if review.usage and review.at
        else ()
    )
    return Fact(USAGE, [(label, f": {review.usage}." if review.usage else ".", *checked)])


def _describe_origin(request: RequestView, now: datetime) -> Fact:
    review = request.review
    creator = f" by {review.created_by}" if review.created_by else ""
    # The history may have lost a change of labels, but the object keeps the agent's label.
    if review.modified_by and review.created_by != request.requester.username:
        creator += f"; modified by agent {review.modified_by}"
    return make_fact(
        "Created",
        f"{format_time_ago(review.created_at, now)}{creator}" if review.created_at else "",
    )


def describe_deletion(request: RequestView, now: datetime) -> Fact:
    recoverability = assess_recoverability(request, now)
    if recoverability is None:
        return Fact(DELETES, [])
    lines: list[Line] = [(recoverability.ended,)] if recoverability.ended else []
    if recoverability.data:
        what = (
            f"Access to {recoverability.data}."
            if recoverability.are_disks_retained
            else f"{recoverability.data}."
        )
        lines.append((Strong(what), " ", *_describe_data_recovery(recoverability)))
    elif not recoverability.is_known:
        lines.append((Alert("Not counted yet:"), " assume that it cannot be restored."))
    if recoverability.lost:
        lines.append((PERMANENTLY_LOST, f" {'; '.join(recoverability.lost)}."))
    if recoverability.is_known and request.is_deletion and not request.retention.is_restored:
        lines += _describe_objects(request, recoverability)
    return Fact("Deleted" if request.outcome == Outcome.EXECUTED else DELETES, lines)


def _describe_data_recovery(recoverability: Recoverability) -> Line:
    if not recoverability.is_known:
        return (Alert("Not checked yet:"), " assume that it cannot be restored.")
    if recoverability.are_disks_retained:
        restorable = (
            f" Restorable {recoverability.deadline}." if recoverability.is_data_restorable else ""
        )
        return (f"The data stays on its disk (reclaim policy Retain).{restorable}",)
    if recoverability.is_data_restorable:
        return (f"Restorable {recoverability.deadline}, then lost.",)
    return (Alert("Permanently lost."),)


def _describe_objects(request: RequestView, recoverability: Recoverability) -> list[Line]:
    target = request.target
    if target.kind in ("persistentvolumeclaims", "persistentvolumes") and recoverability.data:
        return []
    objects = summarize_objects(request, skip_claims=bool(recoverability.data))
    restorable = (
        ""
        if not recoverability.are_objects_restorable
        else " Also restorable."
        if recoverability.is_data_restorable and not recoverability.lost
        else f" Restorable {recoverability.deadline}, then lost."
    )
    emphasis = str if recoverability.data else Strong
    lines: list[Line] = [(emphasis(f"{objects or 'No workloads or Services'}."), restorable)]
    if target.kind == "services" and request.load_balancers:
        lines.append(
            (
                "Changing its type, such as to ClusterIP, also loses the address, so this approval covers that too.",
            )
        )
    if not target.is_namespace:
        return lines
    if may_hold_only_secrets(request):
        warning = " It looks empty, but may hold the only copy of a key or password."
        return [*lines, (Alert(f"Secrets: {SECRETS_UNLISTED}."), warning)]
    return [*lines, (f"Secrets: {SECRETS_UNLISTED}.",)]


def describe_changes(request: RequestView) -> Fact:
    """The signed lines, unless the title or a warning already shows them."""
    if request.is_deletion or request.is_scale_to_zero:
        return Fact(CHANGES, [])
    if request.is_access:
        return make_fact("Details", *request.change_lines[1:])
    return make_fact(CHANGES, *request.change_lines)


def format_requester(request: RequestView) -> str:
    """Such as "Agent kiro, sponsored by alice"."""
    requester = request.requester
    who = f"Agent {requester.short_name}" if requester.agents else requester.username
    sponsors = format_truncated_list(requester.sponsors, 3)
    return f"{who}, sponsored by {sponsors}" if sponsors else who


def quote_reason(request: RequestView) -> str:
    """The reason cannot close its own quotation marks. Empty if there is none."""
    reason = request.reason.replace('"', "'")
    return reason and f'"{reason}"'


def describe_reason(request: RequestView) -> Fact:
    if not request.reason:
        return make_fact(REASON, "None given.")
    return Fact(REASON, [(quote_reason(request), Muted(" (not verified)"))])


def describe_follow_ups(requests: list[RequestView]) -> Fact:
    """What the agent was denied because these are pending. It needs no approval of its own."""
    tried = [line for each in requests if each.is_pending for line in each.also_tried]
    return Fact(
        ALSO_TRIED, [(Alert("Allowed once you approve:"), f" {', '.join(tried)}")] if tried else []
    )


def describe_undo(request: RequestView, now: datetime) -> list[str]:
    """Who can restore an executed deletion, and the command. Empty if nothing is restorable."""
    recoverability = assess_recoverability(request, now)
    if recoverability is None or not recoverability.deadline or request.outcome != Outcome.EXECUTED:
        return []
    return [
        "A cluster administrator can restore it. The ClusterRole countersign-undo allows a partial restore.",
        f"kubectl countersign undo {request.name}",
    ]
