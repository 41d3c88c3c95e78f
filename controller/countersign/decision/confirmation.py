"""A confirmation lets a person's own request through: they touch a key, which no agent with their
login can do (docs/rules.md, Confirmations).

It is no approval. It counts only for the person who asked, only where each environment that holds
them accepts it, and never for an agent, a machine or a change of Countersign's own settings.
"""

from collections.abc import Iterable
from datetime import datetime

from countersign.api.names import GROUP
from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import (
    ChangeRequest,
    ProtectedEnvironment,
    Reviewer,
    ReviewerKey,
    Target,
)
from countersign.decision.identify import Actor, Human
from countersign.decision.passkeys import site_fault
from countersign.decision.snapshot import Snapshot
from countersign.decision.votes import ApprovalRefused, Fault, Vote, check_request, prove, readable
from countersign.signatures.statement import timestamp


def confirmer(
    request: ChangeRequest,
    environments: Iterable[ProtectedEnvironment],
    snapshot: Snapshot,
    now: datetime,
    who: Actor | None = None,
) -> Reviewer | None:
    """The person who may confirm the request: the one who asked, if one of their keys counts now.

    `who` asks now, None if that is unknown.
    """
    asker = who or snapshot.directory.named(request.requester.username)
    if request.requester.agents or asker.username != request.requester.username:
        return None
    return may_confirm(asker, request.target, environments, snapshot, now)


def may_confirm(
    who: Actor,
    target: Target,
    environments: Iterable[ProtectedEnvironment],
    snapshot: Snapshot,
    now: datetime,
) -> Reviewer | None:
    """The requester, as a person whose own touch would let a change of this target through now."""
    held = tuple(environments)
    if (
        not isinstance(who, Human)
        or target.group == GROUP
        or not held
        or not all(each.people_confirm for each in held)
    ):
        return None
    reviewer = snapshot.reviewers.get(who.reviewer)
    return (
        reviewer
        if reviewer is not None
        and any(_counts(key, held, snapshot, now) for key in reviewer.confirming_keys)
        else None
    )


def _counts(
    key: ReviewerKey,
    environments: Iterable[ProtectedEnvironment],
    snapshot: Snapshot,
    now: datetime,
) -> bool:
    """Whether the key has not expired, belongs to this cluster's page if it is a passkey, and is
    one that these environments accept.
    """
    public = readable(key.public_key)
    if (
        public is None
        or (key.not_after is not None and now >= key.not_after)
        or site_fault(public, snapshot.page)
    ):
        return False
    return accepts(environments, hardware=public.hardware)


def accepts(environments: Iterable[ProtectedEnvironment], *, hardware: bool) -> bool:
    """Whether people may confirm with such a key there: a passkey may be a copy, so
    `hardwareKeysOnly` leaves it out.
    """
    return hardware or not any(each.approvals.hardware_keys_only for each in environments)


def confirmed(
    request: ChangeRequest,
    by: Reviewer | None,
    environments: Iterable[ProtectedEnvironment],
    snapshot: Snapshot,
    now: datetime,
) -> Vote | None:
    """The earliest confirmation that counts."""
    if by is None:
        return None
    votes, held = [], tuple(environments)
    for approval in snapshot.approvals.get(request.meta.name, ()):
        created = approval.meta.created
        if (
            approval.verdict is not ReviewerVerdict.CONFIRM
            or approval.reviewer != by.meta.name
            or created is None
        ):
            continue
        try:
            key, public = prove(approval, by, check_request(request, snapshot), now, snapshot.page)
        except ApprovalRefused:
            continue
        if created <= request.expires_at and accepts(held, hardware=public.hardware):
            votes.append(Vote(approval.meta.name, by.meta.name, key.name, public.hardware, created))
    return min(votes, key=lambda vote: vote.at, default=None)


def check_confirmer(
    name: str, by: Reviewer | None, request: ChangeRequest, now: datetime
) -> Reviewer:
    """Whether this Reviewer may confirm the request now. Raises ApprovalRefused."""
    if by is None:
        raise ApprovalRefused(
            Fault.NOT_OWN,
            f"The change request {request.meta.name} cannot be confirmed by its requester. Ask a reviewer to approve it. "
            "You can confirm only your own change, with a registered confirming key, in an environment that sets peopleConfirm.",
        )
    if by.meta.name != name:
        raise ApprovalRefused(
            Fault.NOT_OWN,
            f"Only {by.meta.name}, who requested this change, can confirm it. You can approve or reject it.",
        )
    if now >= request.expires_at:
        raise ApprovalRefused(
            Fault.ENDED,
            f"The change request {request.meta.name} expired at {timestamp(request.expires_at)}. Run the denied command again to create a new one.",
        )
    return by
