"""Confirmations, with which a person allows their own request.

The person touches a key, which an agent that uses their credentials cannot do
(docs/reference/decision-rules.md, Confirmations).

A confirmation is not an approval. It counts only for the requester, and only if every environment
whose quorum the request needs accepts confirmations. It never counts for an agent, a machine, or a
change to our custom resources.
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
from countersign.decision.passkeys import explain_foreign_passkey
from countersign.decision.snapshot import Snapshot
from countersign.decision.votes import (
    ApprovalFault,
    ApprovalRefused,
    Vote,
    rebuild_statement,
    try_parse_public_key,
    verify_approval_signature,
)
from countersign.kube.times import format_time


def find_confirmer_of_request(
    request: ChangeRequest,
    environments: Iterable[ProtectedEnvironment],
    snapshot: Snapshot,
    now: datetime,
    who: Actor | None = None,
) -> Reviewer | None:
    """The Reviewer of the change request's requester, if that person may confirm it now.

    `who` sends the admission request now, and is None outside of a decision.
    """
    requester = request.requester
    if who is None:
        who = snapshot.directory.identify_username(requester.username)
    if requester.agents or who.username != requester.username:
        return None
    return find_confirmer(who, request.target, environments, snapshot, now)


def find_confirmer(
    who: Actor,
    target: Target,
    environments: Iterable[ProtectedEnvironment],
    snapshot: Snapshot,
    now: datetime,
) -> Reviewer | None:
    """The requester's Reviewer, if their confirmation would now allow a change to this target."""
    if not isinstance(who, Human) or target.group == GROUP:
        return None
    environments = tuple(environments)
    if not environments or not all(each.people_confirm for each in environments):
        return None
    reviewer = snapshot.reviewers.get(who.reviewer)
    if reviewer is None:
        return None
    if any(_can_confirm_with(key, environments, snapshot, now) for key in reviewer.confirming_keys):
        return reviewer
    return None


def _can_confirm_with(
    key: ReviewerKey,
    environments: Iterable[ProtectedEnvironment],
    snapshot: Snapshot,
    now: datetime,
) -> bool:
    """Whether the key is unexpired, usable in this cluster, and of a type that is accepted.

    It is known to require a touch: config_validation.py checked that when it was registered.
    """
    if key.not_after is not None and now >= key.not_after:
        return False
    public = try_parse_public_key(key.public_key)
    if public is None or explain_foreign_passkey(public, snapshot.web_ui):
        return False
    return is_key_type_accepted(environments, is_hardware_key=public.hardware)


def is_key_type_accepted(
    environments: Iterable[ProtectedEnvironment], *, is_hardware_key: bool
) -> bool:
    """Whether these environments accept such a key for confirmations.

    A passkey can be synced to other devices, so `hardwareKeysOnly` excludes it.
    """
    return is_hardware_key or not any(each.approvals.hardware_keys_only for each in environments)


def find_valid_self_confirmation(
    request: ChangeRequest,
    reviewer: Reviewer | None,
    environments: Iterable[ProtectedEnvironment],
    snapshot: Snapshot,
    now: datetime,
) -> Vote | None:
    """The earliest valid confirmation by `reviewer`, the result of `find_confirmer_of_request`."""
    if reviewer is None:
        return None
    environments = tuple(environments)
    votes = []
    for approval in snapshot.approvals.get(request.meta.name, ()):
        if approval.verdict is not ReviewerVerdict.CONFIRM:
            continue
        if approval.reviewer != reviewer.meta.name:
            continue
        created = approval.meta.created
        if created is None or created > request.expires_at:
            continue
        try:
            statement = rebuild_statement(request, snapshot)
            key, public = verify_approval_signature(
                approval, reviewer, statement, now, snapshot.web_ui
            )
        except ApprovalRefused:
            continue
        if is_key_type_accepted(environments, is_hardware_key=public.hardware):
            votes.append(
                Vote(approval.meta.name, reviewer.meta.name, key.name, public.hardware, created)
            )
    return min(votes, key=lambda vote: vote.at, default=None)


def check_reviewer_may_self_confirm(
    reviewer_name: str, eligible_reviewer: Reviewer | None, request: ChangeRequest, now: datetime
) -> Reviewer:
    """Raises ApprovalRefused unless the Reviewer `reviewer_name` may confirm the request now.

    `eligible_reviewer` is the result of `find_confirmer_of_request`.
    """
    if eligible_reviewer is None:
        raise ApprovalRefused(
            ApprovalFault.NOT_OWN,
            f"The change request {request.meta.name} cannot be confirmed by its requester. Ask a reviewer to approve it. "
            "You can confirm only your own change, with a registered confirming key, in an environment that sets peopleConfirm. A confirming key is a security key or passkey that you registered for your own changes.",
        )
    if eligible_reviewer.meta.name != reviewer_name:
        raise ApprovalRefused(
            ApprovalFault.NOT_OWN,
            f"Only {eligible_reviewer.meta.name}, who requested this change, can confirm it. You can approve or reject it.",
        )
    if now >= request.expires_at:
        raise ApprovalRefused(
            ApprovalFault.ENDED,
            f"The change request {request.meta.name} expired at {format_time(request.expires_at)}. Run the denied command again to create a new one.",
        )
    return eligible_reviewer
