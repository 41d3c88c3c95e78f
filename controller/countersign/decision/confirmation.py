"""A confirmation allows a person's own request: they touch a key, which an agent that uses their
credentials cannot do (docs/rules.md, Confirmations).

It is not an approval. It counts only for the requester, and only if every environment that applies
accepts confirmations. It never counts for an agent, a machine, or a change to our custom resources.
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
from countersign.decision.passkeys import check_passkey_host
from countersign.decision.snapshot import Snapshot
from countersign.decision.votes import (
    ApprovalFault,
    ApprovalRefused,
    Vote,
    rebuild_statement,
    try_parse_public_key,
    verify_approval_signature,
)
from countersign.signatures.statement import format_timestamp


def find_request_confirmer(
    request: ChangeRequest,
    environments: Iterable[ProtectedEnvironment],
    snapshot: Snapshot,
    now: datetime,
    who: Actor | None = None,
) -> Reviewer | None:
    """The Reviewer who may confirm the change request: its requester, if one of their confirming
    keys is currently valid.

    `actor` is the user who sends the admission request now, or None if that is unknown.
    """
    asker = who or snapshot.directory.identify_username(request.requester.username)
    if request.requester.agents or asker.username != request.requester.username:
        return None
    return find_eligible_confirmer(asker, request.target, environments, snapshot, now)


def find_eligible_confirmer(
    actor: Actor,
    target: Target,
    environments: Iterable[ProtectedEnvironment],
    snapshot: Snapshot,
    now: datetime,
) -> Reviewer | None:
    """The requester's Reviewer, if their own confirmation would currently allow a change to this
    target; otherwise None.
    """
    held = tuple(environments)
    if (
        not isinstance(actor, Human)
        or target.group == GROUP
        or not held
        or not all(each.people_confirm for each in held)
    ):
        return None
    reviewer = snapshot.reviewers.get(actor.reviewer)
    return (
        reviewer
        if reviewer is not None
        and any(
            _is_valid_confirming_key(key, held, snapshot, now) for key in reviewer.confirming_keys
        )
        else None
    )


def _is_valid_confirming_key(
    key: ReviewerKey,
    environments: Iterable[ProtectedEnvironment],
    snapshot: Snapshot,
    now: datetime,
) -> bool:
    """Whether the key has not expired, is accepted by these environments and, if it is a passkey,
    belongs to this cluster's web UI.
    """
    public = try_parse_public_key(key.public_key)
    if (
        public is None
        or (key.not_after is not None and now >= key.not_after)
        or check_passkey_host(public, snapshot.page)
    ):
        return False
    return is_key_type_accepted(environments, hardware=public.hardware)


def is_key_type_accepted(environments: Iterable[ProtectedEnvironment], *, hardware: bool) -> bool:
    """Whether these environments accept such a key for confirmations. A passkey may be a copy, so
    `hardwareKeysOnly` excludes it.
    """
    return hardware or not any(each.approvals.hardware_keys_only for each in environments)


def find_valid_confirmation(
    request: ChangeRequest,
    reviewer: Reviewer | None,
    environments: Iterable[ProtectedEnvironment],
    snapshot: Snapshot,
    now: datetime,
) -> Vote | None:
    """The earliest valid confirmation, or None."""
    if reviewer is None:
        return None
    votes, held = [], tuple(environments)
    for approval in snapshot.approvals.get(request.meta.name, ()):
        created = approval.meta.created
        if (
            approval.verdict is not ReviewerVerdict.CONFIRM
            or approval.reviewer != reviewer.meta.name
            or created is None
        ):
            continue
        try:
            key, public = verify_approval_signature(
                approval, reviewer, rebuild_statement(request, snapshot), now, snapshot.page
            )
        except ApprovalRefused:
            continue
        if created <= request.expires_at and is_key_type_accepted(held, hardware=public.hardware):
            votes.append(
                Vote(approval.meta.name, reviewer.meta.name, key.name, public.hardware, created)
            )
    return min(votes, key=lambda vote: vote.at, default=None)


def check_confirmer(
    name: str, eligible: Reviewer | None, request: ChangeRequest, now: datetime
) -> Reviewer:
    """Raises ApprovalRefused unless the Reviewer `name` may confirm the request now."""
    if eligible is None:
        raise ApprovalRefused(
            ApprovalFault.NOT_OWN,
            f"The change request {request.meta.name} cannot be confirmed by its requester. Ask a reviewer to approve it. "
            "You can confirm only your own change, with a registered confirming key, in an environment that sets peopleConfirm. A confirming key is a security key or passkey that you registered for your own changes.",
        )
    if eligible.meta.name != name:
        raise ApprovalRefused(
            ApprovalFault.NOT_OWN,
            f"Only {eligible.meta.name}, who requested this change, can confirm it. You can approve or reject it.",
        )
    if now >= request.expires_at:
        raise ApprovalRefused(
            ApprovalFault.ENDED,
            f"The change request {request.meta.name} expired at {format_timestamp(request.expires_at)}. Run the denied command again to create a new one.",
        )
    return eligible
