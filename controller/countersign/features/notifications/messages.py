"""The texts of messages to people.

Text from strangers never becomes a link, a mention or markup in any service.
"""

from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import Final

from countersign.api.outcomes import Outcome, ReviewerVerdict
from countersign.api.protected_kinds import NAMESPACES, SCALED, SERVICES
from countersign.api.types import Approval, ChangeRequest
from countersign.api.v1alpha1 import render_change_request
from countersign.features.notifications.recipients import Address
from countersign.kube.document import JsonObject
from countersign.operator.reports import News
from countersign.presentation.facts import (
    describe_deletion,
    describe_environments,
    describe_undo,
    describe_usage,
    describe_warnings,
)
from countersign.presentation.markup import harmless
from countersign.presentation.request_view import read_request
from countersign.presentation.text import Fact
from countersign.presentation.titles import format_title_with_cluster

_SHOWN: Final = 10  # the most pieces of news in one message
_NAMED: Final = 5  # the most changes of one request


def news_of(
    request: ChangeRequest, status: JsonObject, reason: str, now: datetime, page: str = ""
) -> News:
    """`reason`: the reason that the agent gave, or "". `page`: the host on which people sign with
    passkeys, or "".
    """
    what, link = harmless(_what(request)), _link(request, page)
    view = read_request({**render_change_request(request), "status": status})
    outcome = view.outcome
    fate = _sentences([describe_deletion(view, now)])
    if outcome == Outcome.EXECUTED and view.is_deletion:
        undo = describe_undo(view, now)
        return News(
            f"{_deleted(request)}: {what.partition(' ')[2]}",
            "\n".join([harmless(view.message), *fate, *undo, *link]),
        )
    if outcome != Outcome.PENDING:
        return News(f"{outcome}: {what}", "\n".join([harmless(view.message), *link]))
    requester = request.requester
    who = " and ".join(requester.agents) or requester.username
    sponsors = f", run by {' and '.join(requester.sponsors)}," if requester.sponsors else ""
    lines = [
        *(
            _sentences(
                [
                    describe_environments(view),
                    describe_warnings(view, now),
                    describe_usage(view, now),
                ]
            )
            if view.is_deletion or view.is_scale_to_zero
            else [harmless(_change(request))]
        ),
        harmless(f"{who}{sponsors} requested it."),
        *fate,
        f"Review it before {request.expires_at:%Y-%m-%d %H:%M} UTC:",
        *link,
        f"kubectl countersign approve {request.meta.name}",
    ]
    if reason:  # last, since some services cut long messages at the end
        lines.append(
            f'Reason given by the requester (not verified): "{harmless(reason).replace(chr(34), chr(39))}"'
        )
    return News(f"Approval needed: {what}", "\n".join(lines), waits=True)


def unconfirmed(request: ChangeRequest, page: str) -> News:
    """For the person whose login asked for it, and for the others if it is asked for again and
    again.
    """
    lines = [
        f"{harmless(request.requester.username)} requested this change, and has not confirmed it with a confirming key.",
        "If that is your username but you did not request it, an AI agent or somebody else is using your credentials. Do not confirm it, and tell your platform team.",
        *_link(request, page),
    ]
    return News(f"Not confirmed: {harmless(_what(request))}", "\n".join(lines), waits=True)


def signed_in_your_name(approval: Approval, request: ChangeRequest, page: str) -> News:
    """For the reviewer.

    Only an approval can still be stopped by them: nobody rejects their own change.
    """
    what = harmless(_what(request))
    if approval.verdict is not ReviewerVerdict.APPROVE:
        verb = "confirmed" if approval.verdict is ReviewerVerdict.CONFIRM else "rejected"
        warning = "If that was not you, somebody has your key: tell your platform team now."
        return News(f"You {verb} this: {what}", "\n".join([warning, *_link(request, page)]))
    lines = [
        "If that was not you, reject it now, and tell your platform team that somebody has your key:",
        *_link(request, page),
        f"kubectl countersign reject {request.meta.name}",
    ]
    return News(f"You approved this: {what}", "\n".join(lines))


def _link(request: ChangeRequest, page: str) -> list[str]:
    return [f"https://{page}/requests/{request.meta.name}"] if page else []


def added(address: Address, cluster: str) -> News:
    """To an address that is new."""
    return News(
        f"Notifications for {address.name} about {cluster} now go to this address",
        "Countersign sends one when a change request needs approval, and when it is decided.\nTo list the pending ones: kubectl countersign",
    )


def removed(address: Address, cluster: str) -> News:
    """The last message to an address, so that nobody can silence it secretly."""
    return News(
        f"Notifications for {address.name} about {cluster} no longer go to this address",
        "Somebody removed this address from Countersign's Secret. If you did not expect that, tell your platform team.\n"
        "To list pending change requests: kubectl countersign",
    )


def together(news: Sequence[News]) -> News:
    """One message for all of it, beginning with what waits."""
    if len(news) == 1:
        return news[0]
    ordered = sorted(news, key=lambda each: not each.waits)
    parts = [f"{each.title}\n{each.text}" for each in ordered[:_SHOWN]]
    if sum(each.waits for each in news) > 1:
        parts.insert(0, "To review related requests together: kubectl countersign")
    if len(news) > _SHOWN:
        parts.append(
            f"And {len(news) - _SHOWN} more. To list all pending change requests: kubectl countersign"
        )
    return News(
        f"{ordered[0].title}, and {len(news) - 1} more", "\n\n".join(parts), waits=ordered[0].waits
    )


def _what(request: ChangeRequest) -> str:
    title = format_title_with_cluster(read_request(render_change_request(request)))
    return title[0].lower() + title[1:]


def _sentences(facts: Iterable[Fact]) -> list[str]:
    return [harmless(fact.sentence) for fact in facts if fact.lines]


def _deleted(request: ChangeRequest) -> str:
    """The signature for a deletion also covers scaling to zero, and giving up an address.

    The status does not say which was done.
    """
    if request.target.kind in SCALED and request.change.replicas is None:
        return "Deleted or scaled to zero"
    return (
        "Deleted, or load balancer removed"
        if request.target.kind == SERVICES and request.losses.load_balancers
        else "Deleted"
    )


def _change(request: ChangeRequest) -> str:
    """The loss of protection comes first, since an agent could hide it behind other changes."""
    if request.target.is_access:
        return " ".join([*request.change.lines[:1], _listed(request.change.lines[1:])])
    left = (
        f"The namespace leaves {_listed(request.environments)}, which no longer protects it. "
        if _relabels(request)
        else ""
    )
    return f"{left}What changes: {_listed(request.change.lines)}"


def _relabels(request: ChangeRequest) -> bool:
    """Whether the request takes a namespace out of environments.

    Other updates of namespaces need no signatures.
    """
    return request.operation == "UPDATE" and request.target.kind == NAMESPACES


def _listed(parts: Sequence[str]) -> str:
    return "; ".join(parts[:_NAMED]) + (
        f"; and {len(parts) - _NAMED} more" if len(parts) > _NAMED else ""
    )
