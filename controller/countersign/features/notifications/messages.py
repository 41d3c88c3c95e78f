"""Builds the text of notifications.

Untrusted text never becomes a link, a mention or markup in any service.
"""

from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import Final

from countersign.api.outcomes import ExtraApproval, Outcome, ReviewerVerdict
from countersign.api.protected_kinds import SCALABLE_KINDS, SERVICES
from countersign.api.types import Approval, ChangeRequest
from countersign.api.usernames import omit_short_names
from countersign.api.v1alpha1 import render_change_request
from countersign.features.notifications.recipients import ON_DELETION, Address
from countersign.kube.document import JsonObject
from countersign.kube.times import format_time
from countersign.kube.words import format_truncated_list, truncate_list
from countersign.operator.accidents import Accident
from countersign.operator.reports import Notification
from countersign.presentation.details import describe_missing_approvals
from countersign.presentation.facts import (
    WARNING,
    describe_access_notes,
    describe_changes,
    describe_deletion,
    describe_environments,
    describe_how_to_undo,
    describe_whether_target_is_in_use,
)
from countersign.presentation.markup import escape_markup
from countersign.presentation.request_view import RequestView, parse_change_request_view
from countersign.presentation.text import Fact, make_titled_fact, truncate
from countersign.presentation.titles import format_target, format_title_with_cluster
from countersign.presentation.warnings import list_warnings

# The maximum number of notifications that are combined into one message
_MAX_BATCH_SHOWN: Final = 10
_MAX_CHANGES_LISTED: Final = 5  # The maximum number of changes listed for one request
# This includes the title. With its last lines and apprise's escaping, a message about accidents
# then fits the 1,000 characters of Rocket.Chat, and the 1,024 of PagerDuty.
_MAX_ACCIDENTS_LENGTH: Final = 850
_MAX_OBJECTS_NAMED: Final = 3
_MAX_NAME_LENGTH: Final = 150


def build_request_notification(
    request: ChangeRequest, status: JsonObject, agent_reason: str, now: datetime, page: str = ""
) -> Notification:
    """Builds the notification for a change request's current outcome.

    `agent_reason` is the reason that the agent gave, or "". `page` is the host of the web UI where
    reviewers approve with passkeys, or "".
    """
    what, link = escape_markup(_describe_request(request)), _format_ui_link(request, page)
    view = parse_change_request_view({**render_change_request(request), "status": status})
    outcome = view.outcome
    recoverability = _format_request_details([describe_deletion(view, now)])
    if outcome == Outcome.EXECUTED and view.is_deletion:
        undo = describe_how_to_undo(view, now)
        target = escape_markup(f"{format_target(view.target)} on {view.cluster}")
        return Notification(
            f"{_describe_executed_deletion(request)}: {target}",
            "\n".join([escape_markup(view.message), *recoverability, *undo, *link]),
            tone="success",
        )
    if outcome != Outcome.PENDING:
        is_approved = outcome in (Outcome.APPROVED, Outcome.EXECUTED)
        return Notification(
            f"{view.state}: {what}",
            "\n".join([escape_markup(view.message), *link]),
            tone="success" if is_approved else "info",
        )
    requester = request.requester
    who = " and ".join(requester.agents) or requester.username
    people = " and ".join(omit_short_names(requester.sponsors))
    sponsors = f", sponsored by {people}," if people else ""
    lines = [
        *_format_request_details(_list_facts(view, now)),
        escape_markup(f"{who}{sponsors} requested it."),
        *recoverability,
        f"Review it before {format_time(request.expires_at)}:",
        *link,
        f"kubectl countersign approve {request.meta.name}",
    ]
    # The requester's reason comes last, because some services truncate long messages
    if agent_reason:
        lines.append(
            f'Reason given by the requester (not verified): "{escape_markup(agent_reason).replace(chr(34), chr(39))}"'
        )
    return Notification(f"Approval needed: {what}", "\n".join(lines), needs_action=True)


def build_unconfirmed_change_notification(request: ChangeRequest, ui_host: str) -> Notification:
    """Builds the notification that a person has not confirmed their own change.

    It goes to the person whose identity made the request, and to the other recipients if the
    request is made repeatedly.
    """
    lines = [
        f"{escape_markup(request.requester.username)} requested this change, and has not confirmed it with a confirming key (their own security key or passkey).",
        "If that is your username but you did not request it, an AI agent or somebody else is using your credentials. Do not confirm it, and tell your platform team.",
        *_format_ui_link(request, ui_host),
    ]
    return Notification(
        f"Not confirmed: {escape_markup(_describe_request(request))}",
        "\n".join(lines),
        needs_action=True,
    )


def build_key_was_used_notification(
    approval: Approval, request: ChangeRequest, ui_host: str
) -> Notification:
    """Builds the notification that tells a reviewer that their key has signed a decision.

    Only an approval can still be stopped by that reviewer, because nobody can reject their own
    change.
    """
    what = escape_markup(_describe_request(request))
    if approval.verdict is not ReviewerVerdict.APPROVE:
        verb = "confirmed" if approval.verdict is ReviewerVerdict.CONFIRM else "rejected"
        warning = "If that was not you, somebody has your key: tell your platform team now."
        return Notification(
            f"You {verb} this: {what}", "\n".join([warning, *_format_ui_link(request, ui_host)])
        )
    lines = [
        "If that was not you, reject it now, and tell your platform team that somebody has your key:",
        *_format_ui_link(request, ui_host),
        f"kubectl countersign reject {request.meta.name}",
    ]
    return Notification(f"You approved this: {what}", "\n".join(lines))


def _format_ui_link(request: ChangeRequest, ui_host: str) -> list[str]:
    return [f"https://{ui_host}/requests/{request.meta.name}"] if ui_host else []


def build_address_added_notification(address: Address, cluster: str) -> Notification:
    """The first notification to a new address."""
    text = "Countersign sends one when a change request needs approval, and when it is decided.\nTo list the pending ones: kubectl countersign"
    if address.name == ON_DELETION:
        text = "Where recordDeletions is Always, Countersign sends one when a namespace, PVC or CRD is deleted without approval."
    return Notification(
        f"Notifications for {address.name} about {cluster} now go to this address",
        text,
    )


def build_address_removed_notification(address: Address, cluster: str) -> Notification:
    """The last notification to a removed address, so that nobody can remove it unnoticed."""
    return Notification(
        f"Notifications for {address.name} about {cluster} no longer go to this address",
        "Somebody removed this address from Countersign's Secret. If you did not expect that, tell your platform team.\n"
        "To list pending change requests: kubectl countersign",
        tone="warning",
    )


def build_accidents_notification(accidents: Sequence[Accident], cluster: str) -> Notification:
    """The longest-lived objects come first, so that short-lived ones do not push them out."""
    ordered = sorted(accidents, key=lambda accident: accident.lifetime, reverse=True)
    others = f", and {len(ordered) - 1} more" if len(ordered) > 1 else ""
    first = truncate(ordered[0].objects[0], _MAX_NAME_LENGTH)
    title = escape_markup(f"Deleted without approval on {cluster}: {first}{others}")
    parts: list[str] = []
    for part in map(_describe_accident, ordered):
        if parts and sum(map(len, [title, *parts, part])) > _MAX_ACCIDENTS_LENGTH:
            break
        parts.append(part)
    if hidden := ordered[len(parts) :]:
        until = format_time(min(accident.until for accident in hidden))
        parts.append(
            f"And {len(hidden)} more, of which the first expires at {until}. To list deletions:\nkubectl countersign undo"
        )
    return Notification(title, "\n\n".join(parts), tone="warning")


def _describe_accident(accident: Accident) -> str:
    who = truncate(accident.who, _MAX_NAME_LENGTH)
    deleted = accident.causes or accident.objects
    summary = f"{who} deleted {_format_objects(deleted)} at {format_time(accident.at)}."
    known = set(deleted)
    if dependents := [name for name in accident.objects if name not in known]:
        summary += f" {_format_objects(dependents)} went with that, through owner references."
    lines = [
        escape_markup(summary),
        f"A cluster administrator can restore what was saved until {format_time(accident.until)}:",
        f"kubectl countersign undo {accident.undo_arguments}".rstrip(),
    ]
    return "\n".join(lines)


def _format_objects(objects: Sequence[str]) -> str:
    names = [truncate(name, _MAX_NAME_LENGTH) for name in objects]
    return format_truncated_list(names, _MAX_OBJECTS_NAMED)


def combine_notifications(notifications: Sequence[Notification]) -> Notification:
    """Combines the notifications into one, beginning with those that need action, then warnings."""
    if len(notifications) == 1:
        return notifications[0]
    ordered = sorted(notifications, key=lambda each: (not each.needs_action, not each.is_warning))
    parts = [f"{each.title}\n{each.text}" for each in ordered[:_MAX_BATCH_SHOWN]]
    needing_action = [notification for notification in notifications if notification.needs_action]
    if len(needing_action) > 1:
        parts.insert(0, "To review related requests together: kubectl countersign")
    if len(notifications) > _MAX_BATCH_SHOWN:
        parts.append(
            f"And {len(notifications) - _MAX_BATCH_SHOWN} more. To list all pending change requests: kubectl countersign"
        )
    return Notification(
        f"{ordered[0].title}, and {len(notifications) - 1} more",
        "\n\n".join(parts),
        needs_action=ordered[0].needs_action,
        tone=ordered[0].tone,
    )


def _describe_request(request: ChangeRequest) -> str:
    title = format_title_with_cluster(parse_change_request_view(render_change_request(request)))
    return title[0].lower() + title[1:]


def _format_request_details(details: Iterable[Fact]) -> list[str]:
    return [escape_markup(fact.sentence) for fact in details if fact.lines]


def _describe_executed_deletion(request: ChangeRequest) -> str:
    """Returns the words with which the title of an executed deletion begins.

    An approved deletion also covers scaling to zero, and releasing a load balancer's address. The
    status does not say which of these happened.
    """
    if request.target.kind in SCALABLE_KINDS and request.change.replicas is None:
        return "Deleted or scaled to zero"
    return (
        "Deleted, or load balancer removed"
        if request.target.kind == SERVICES and request.losses.load_balancers
        else "Deleted"
    )


def _list_facts(request: RequestView, now: datetime) -> list[Fact]:
    """Returns the facts that the notification of a pending request shows.

    Each warning has its own line, so that a long one cannot push another out. The warnings come
    before the changes, behind which an agent could hide them.
    """
    changes = describe_changes(request)
    listed = "; ".join(
        truncate_list(["".join(line) for line in changes.lines], _MAX_CHANGES_LISTED)
    )
    return [
        describe_environments(request),
        make_titled_fact(
            "Approvals", ExtraApproval.SHARED_AGENT.note if request.is_from_shared_agent else ""
        ),
        describe_missing_approvals(request),
        *(Fact(WARNING, [each.line]) for each in list_warnings(request, now)),
        describe_access_notes(request),
        describe_whether_target_is_in_use(request, now),
        make_titled_fact(changes.title, listed),
    ]
