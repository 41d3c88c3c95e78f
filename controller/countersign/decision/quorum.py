"""Counts the approvals of a change request, and determines whether they reach the quorum.

The webhook decides by this rule, and the operator shows its result.

The rule uses the current keys, reviewers, sponsors and environments. It also uses `required`,
`sponsors`, `environments` and `losses` as recorded in the request (docs/rules.md, Quorum and its
time).
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Final

from countersign.api.names import CLOUD_LOGIN_RESOURCE, REASON_TARGET_CHANGED
from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import (
    Approval,
    ChangeRequest,
    Losses,
    ProtectedEnvironment,
    Requester,
)
from countersign.api.usernames import casefold_username
from countersign.decision.confirmation import (
    check_reviewer_may_self_confirm,
    find_reviewer_who_may_self_confirm,
    find_valid_self_confirmation,
    is_key_type_accepted,
)
from countersign.decision.coverage import find_protected_cloud_accounts
from countersign.decision.identify import Agent, Human, Machine
from countersign.decision.open_requests import find_current_environments
from countersign.decision.request import Operation, UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.decision.votes import (
    ApprovalFault,
    ApprovalRefused,
    Vote,
    check_approval_creator,
    check_reviewer_may_approve,
    compute_rejection_digest,
    find_current_sponsors,
    is_web_ui_account,
    rebuild_request_text_to_verify,
    uses_unregistered_human_username,
    verify_approval_signature,
)
from countersign.kube.times import format_time
from countersign.signatures import diagnosis
from countersign.signatures.ssh_signature import SignatureFault, parse_signature
from countersign.signatures.statement import compute_requested_change_digest

MAX_APPROVALS: Final = 1000
"""The maximum number of approvals that count for one request, the earliest first.

This limits the verification work. Each person can add only one.
"""


@dataclass(frozen=True, slots=True)
class EnvironmentTally:
    """The approvals that count for one environment, and whether they reach its quorum."""

    environment: str
    required: int
    votes: tuple[Vote, ...]
    quorum_at: datetime | None
    use_within: timedelta

    @property
    def has_enough_approvals(self) -> bool:
        return self.quorum_at is not None


@dataclass(frozen=True, slots=True)
class ApprovalTally:
    votes: tuple[Vote, ...]
    required: int
    environments: tuple[EnvironmentTally, ...]
    invalid: Mapping[str, str]
    """Why each invalid approval does not count, by its name."""
    rejection: Approval | None
    eligible: tuple[str, ...]
    quorum_at: datetime | None
    usable_until: datetime | None
    """None until the quorum is reached."""
    confirmer: str = ""
    """The Reviewer who may confirm the request alone, by touching their key."""
    confirmation: Vote | None = None
    """The requester's own confirmation, if they have given it."""

    @property
    def approvals_and_self_confirmation(self) -> tuple[Vote, ...]:
        """All votes that count: other people's approvals, and the requester's own confirmation."""
        return (*self.votes, self.confirmation) if self.confirmation else self.votes

    @property
    def remaining_reviewers(self) -> tuple[str, ...]:
        """The eligible reviewers who have not approved yet."""
        approvers = {vote.reviewer for vote in self.votes}
        return tuple(name for name in self.eligible if name not in approvers)

    @property
    def displayed_approval_count(self) -> int:
        """The number of approvals to display.

        It stays below `required` while any environment still lacks its quorum.
        """
        missing = max(
            self.required - len(self.votes),
            *(each.required - len(each.votes) for each in self.environments),
            0,
        )
        return max(self.required - missing, 0)


class RequestPhase(StrEnum):
    PENDING = "Pending"
    USABLE = "Approved"
    REJECTED = "Rejected"
    ENDED = "Expired"


@dataclass(frozen=True, slots=True)
class RequestState:
    """The state of a change request at one moment; `why` explains how it ended."""

    phase: RequestPhase
    tally: ApprovalTally
    why: str = ""


def evaluate_change_request(
    request: ChangeRequest,
    snapshot: Snapshot,
    now: datetime,
    *,
    environments: Iterable[ProtectedEnvironment] = (),
    who: Agent | Human | Machine | None = None,
    losses: Losses | None = None,
) -> RequestState:
    """The state of the change request at `now`.

    `environments` are those that apply now, and `actor` sends the admission request now. `losses`
    is None if they were not recounted.
    """
    result = count_approvals(request, snapshot, environments=environments, who=who, now=now)
    if result.rejection is not None:
        return RequestState(
            RequestPhase.REJECTED, result, f"{result.rejection.reviewer} rejected it"
        )
    if request.withdrawn_by:
        return RequestState(
            RequestPhase.ENDED, result, f"it was withdrawn by {request.withdrawn_by}"
        )
    if request.expiry_reason == REASON_TARGET_CHANGED:
        return RequestState(RequestPhase.ENDED, result, "its target object was changed")
    if request.undone:
        return RequestState(RequestPhase.ENDED, result, "the change was undone")
    if request.executed and request.operation != Operation.DELETE:
        return RequestState(RequestPhase.ENDED, result, "the change was made")
    if losses is not None and losses.exceed_approved_losses(request.losses):
        return RequestState(
            RequestPhase.ENDED, result, "the deletion would now destroy more than was approved"
        )
    if now >= request.expires_at:
        return RequestState(
            RequestPhase.ENDED, result, f"it expired at {format_time(request.expires_at)}"
        )
    if result.usable_until is None:
        return RequestState(RequestPhase.PENDING, result)
    if now >= result.usable_until:
        return RequestState(
            RequestPhase.ENDED,
            result,
            f"it was approved, but not used before {format_time(result.usable_until)}",
        )
    return RequestState(RequestPhase.USABLE, result)


def count_approvals(
    request: ChangeRequest,
    cluster_state: Snapshot,
    *,
    now: datetime,
    environments: Iterable[ProtectedEnvironment] = (),
    who: Agent | Human | Machine | None = None,
) -> ApprovalTally:
    """Counts the approvals of a change request: one per person, each verified against the current
    keys.
    """
    barred_people = _find_ineligible_approvers(request, cluster_state, who)
    quorum_environments = _collect_environments_needing_quorum(request, cluster_state, environments)
    approvals = sorted(
        cluster_state.approvals.get(request.meta.name, ()), key=_get_creation_sort_key
    )
    votes: dict[str, Vote] = {}
    # Keyed by normalized username, because one person may have two Reviewers
    signed: dict[str, str] = {}
    keys: set[bytes] = set()
    rejection, invalid_approvals = _find_valid_rejection(
        approvals, request, cluster_state, quorum_environments, now
    )
    for approval in approvals[:MAX_APPROVALS]:
        if approval.verdict is not ReviewerVerdict.APPROVE:
            continue
        usernames = _get_reviewer_usernames(approval.reviewer, cluster_state)
        if before := next((signed[username] for username in usernames if username in signed), ""):
            invalid_approvals[approval.meta.name] = (
                f"{before} has already approved, and each person counts once. Ask another reviewer."
            )
            continue
        try:
            vote, key = _verify_approval(approval, request, cluster_state, barred_people, now)
            _check_counts_for_any_environment(vote, quorum_environments, cluster_state)
        except ApprovalRefused as refusal:
            invalid_approvals[approval.meta.name] = str(refusal)
            continue
        if key in keys:
            invalid_approvals[approval.meta.name] = (
                f"The key {vote.key} of {vote.reviewer} was already used by another reviewer, and each key counts once. Use a key of your own."
            )
            continue
        keys.add(key)
        votes[approval.reviewer] = vote
        signed |= dict.fromkeys(usernames, approval.reviewer)
    more = _count_extra_approvals_required(request, cluster_state, who)
    tallies = tuple(
        _count_approvals_for_environment(environment, tuple(votes.values()), cluster_state, more)
        for environment in quorum_environments
    )
    required = max([request.required, *(each.required for each in tallies)])
    by = find_reviewer_who_may_self_confirm(request, quorum_environments, cluster_state, now, who)
    confirmation = find_valid_self_confirmation(
        request, by, quorum_environments, cluster_state, now
    )
    quorum_at = _find_when_quorum_was_reached(tuple(votes.values()), required, tallies)
    if confirmation and quorum_at and quorum_at > confirmation.at:
        # Count from the later of the requester's own confirmation and the reviewers' quorum,
        # because the later one stays valid longer.
        confirmation = None
    elif confirmation:
        quorum_at = confirmation.at
    window = min((each.use_within for each in tallies), default=timedelta(hours=1))
    window = min(window, timedelta(hours=1)) if request.target.is_service_account_access else window
    if request.target.resource == CLOUD_LOGIN_RESOURCE:
        window = min(
            (
                each.use_within
                for each in find_protected_cloud_accounts(
                    request.target.namespace, request.target.name, cluster_state
                )
            ),
            default=window,
        )
    return ApprovalTally(
        votes=tuple(votes.values()),
        required=required,
        environments=tallies,
        invalid=invalid_approvals,
        rejection=rejection,
        eligible=_list_eligible_reviewers(
            request, cluster_state, barred_people, quorum_environments
        ),
        quorum_at=quorum_at,
        usable_until=min(request.expires_at, quorum_at + window) if quorum_at else None,
        confirmer=by.meta.name if by else "",
        confirmation=confirmation,
    )


def _find_valid_rejection(
    approvals: Iterable[Approval],
    request: ChangeRequest,
    snapshot: Snapshot,
    environments: tuple[ProtectedEnvironment, ...],
    now: datetime,
) -> tuple[Approval | None, dict[str, str]]:
    """The first rejection that counts, and why those before it do not.

    The webhook may not have seen a rejection (policies/revocations.py). Once it or the operator has
    verified one, it stays valid, whatever happens to the reviewer's keys.
    """
    invalid: dict[str, str] = {}
    for approval in approvals:
        if approval.verdict is not ReviewerVerdict.REJECT:
            continue
        if approval.counted or compute_rejection_digest(approval) == request.verified_rejection:
            return approval, invalid
        try:
            barred = _find_ineligible_approvers(request, snapshot, None)
            vote, _ = _verify_approval(approval, request, snapshot, barred, now)
            _check_counts_for_any_environment(vote, environments, snapshot)
        except ApprovalRefused as refusal:
            invalid[approval.meta.name] = str(refusal)
        else:
            return approval, invalid
    return None, invalid


def validate_new_approval(
    approval: Approval,
    request: ChangeRequest | None,
    creator: UserInfo,
    cluster_state: Snapshot,
    now: datetime,
) -> Vote:
    """Checks that this API user may create this Approval now.

    Raises ApprovalRefused with the exact reason.

    This check only gives early feedback. Every decision verifies the signature again (invariant 4).
    """
    # 1. The change request must exist, and be unchanged and open.
    if request is None:
        raise ApprovalRefused(
            ApprovalFault.NO_REQUEST,
            f"There is no change request {approval.change_request!r}. Copy the name from the denial, or list the names with: kubectl get changerequests",
        )
    statement = rebuild_request_text_to_verify(request, cluster_state)
    # 2. The reviewer must create the Approval themselves.
    check_approval_creator(approval, creator, cluster_state)
    # 3. The reviewer must be allowed to approve for this requester.
    reviewer = cluster_state.reviewers.get(approval.reviewer)
    confirms, current_environments = (
        approval.verdict is ReviewerVerdict.CONFIRM,
        find_current_environments(request, cluster_state),
    )
    quorum_environments = _collect_environments_needing_quorum(
        request, cluster_state, current_environments
    )
    if confirms:
        reviewer = check_reviewer_may_self_confirm(
            approval.reviewer,
            find_reviewer_who_may_self_confirm(request, quorum_environments, cluster_state, now),
            request,
            now,
        )
    else:
        check_reviewer_may_approve(
            approval.reviewer,
            reviewer,
            request,
            cluster_state,
            _find_ineligible_approvers(request, cluster_state, None),
        )
    assert reviewer is not None
    # 4. The signature must be valid, and made with a currently registered key.
    try:
        key, public = verify_approval_signature(
            approval, reviewer, statement, now, cluster_state.page
        )
    except ApprovalRefused as refused:
        if refused.signature != SignatureFault.BAD_SIGNATURE:
            raise
        if approval.statements:
            why = diagnosis.explain_list_signature_mismatch(request)
        else:
            why = diagnosis.explain_signature_mismatch(
                parse_signature(approval.signature), request, cluster_state.requests.values()
            )
        raise ApprovalRefused(refused.fault, why, signature=refused.signature) from refused
    if is_web_ui_account(creator, cluster_state) and not public.site:
        raise ApprovalRefused(
            ApprovalFault.SERVICE_ACCOUNT,
            f"The web UI accepts only passkeys, and the key {key.name} is not one. Use kubectl countersign approve with this key.",
        )
    vote = Vote(approval.meta.name, reviewer.meta.name, key.name, public.hardware, now)
    # 5. The approval must count for at least one environment.
    if not confirms:
        _check_counts_for_any_environment(vote, quorum_environments, cluster_state)
    elif not is_key_type_accepted(quorum_environments, is_hardware_key=vote.hardware):
        raise _build_hardware_key_error(vote)
    # 6. The change request must not have been rejected or have ended.
    state = evaluate_change_request(request, cluster_state, now, environments=current_environments)
    if state.phase in (RequestPhase.REJECTED, RequestPhase.ENDED):
        raise ApprovalRefused(
            ApprovalFault.ENDED,
            f"The change request {request.meta.name} has ended: {state.why}. If the change is still needed, its requester must run the command again, which creates a new change request.",
        )
    later = max(
        cluster_state.rounds.get(compute_requested_change_digest(request), ()),
        key=lambda each: each.round,
        default=request,
    )
    if later.round > request.round:
        raise ApprovalRefused(
            ApprovalFault.ENDED,
            f"The change request {request.meta.name} has ended. Review the one that replaces it: {later.meta.name}.",
        )
    # 7. The approval must come from a reviewer who has not been counted yet.
    if approval.verdict is ReviewerVerdict.APPROVE:
        before = next(
            (
                vote
                for vote in state.tally.votes
                if not reviewer.known_as.isdisjoint(
                    _get_reviewer_usernames(vote.reviewer, cluster_state)
                )
            ),
            None,
        )
        _check_approval_is_not_duplicate(
            before, request, len(cluster_state.approvals.get(request.meta.name, ()))
        )
    return vote


def _check_approval_is_not_duplicate(
    previous_vote: Vote | None, request: ChangeRequest, approval_count: int
) -> None:
    """`previous_vote` is this person's earlier vote, if there is one."""
    if previous_vote is not None:
        raise ApprovalRefused(
            ApprovalFault.AGAIN,
            f"{previous_vote.reviewer} has already approved {request.meta.name} ({previous_vote.approval}), and each person counts once. To revoke the approval, reject the change request.",
        )
    if approval_count >= MAX_APPROVALS:
        raise ApprovalRefused(
            ApprovalFault.CROWDED,
            f"{request.meta.name} has {approval_count} Approvals, which is the limit. Reject it; the requester can then create a new change request.",
        )


def _get_reviewer_usernames(reviewer: str, cluster_state: Snapshot) -> frozenset[str]:
    person = cluster_state.reviewers.get(reviewer)
    return person.known_as if person else frozenset()


def _verify_approval(
    approval: Approval,
    request: ChangeRequest,
    cluster_state: Snapshot,
    ineligible_approvers: frozenset[str],
    now: datetime,
) -> tuple[Vote, bytes]:
    """Returns the approval's vote, and the public key that signed it."""
    created = approval.meta.created
    if created is None or created > request.expires_at:
        raise ApprovalRefused(
            ApprovalFault.LATE,
            f"The Approval was created after the change request expired ({format_time(request.expires_at)}). The requester must run the command again to create a new one.",
        )
    statement = rebuild_request_text_to_verify(request, cluster_state)
    reviewer = cluster_state.reviewers.get(approval.reviewer)
    check_reviewer_may_approve(
        approval.reviewer, reviewer, request, cluster_state, ineligible_approvers
    )
    assert reviewer is not None
    key, public = verify_approval_signature(approval, reviewer, statement, now, cluster_state.page)
    return Vote(
        approval.meta.name, reviewer.meta.name, key.name, public.hardware, created, approval.comment
    ), public.blob


def _check_counts_for_any_environment(
    vote: Vote, environments: tuple[ProtectedEnvironment, ...], cluster_state: Snapshot
) -> None:
    if not environments or any(
        _is_vote_valid_for_environment(vote, environment, cluster_state)
        for environment in environments
    ):
        return
    if not any(
        _is_in_approving_team(vote.reviewer, environment, cluster_state)
        for environment in environments
    ):
        teams = sorted(
            {team for environment in environments for team in environment.approvals.teams}
        )
        raise ApprovalRefused(
            ApprovalFault.WRONG_TEAM,
            f"{vote.reviewer} is in none of the teams that may approve this change: {', '.join(teams)}. Ask a member of one of them.",
        )
    raise _build_hardware_key_error(vote)


def _build_hardware_key_error(vote: Vote) -> ApprovalRefused:
    return ApprovalRefused(
        ApprovalFault.SOFTWARE_KEY,
        f"This environment accepts only SSH hardware keys (sk-…), and the key {vote.key} is not one. Approve in a terminal, with a hardware key.",
    )


def _collect_environments_needing_quorum(
    request: ChangeRequest, cluster_state: Snapshot, environments: Iterable[ProtectedEnvironment]
) -> tuple[ProtectedEnvironment, ...]:
    """The environments that match now, and those that the request names and that still exist."""
    by_name = {environment.meta.name: environment for environment in environments}
    for name in request.environments:
        if name in cluster_state.environments:
            by_name.setdefault(name, cluster_state.environments[name])
    return tuple(by_name[name] for name in sorted(by_name))


def _count_approvals_for_environment(
    environment: ProtectedEnvironment,
    votes: tuple[Vote, ...],
    cluster_state: Snapshot,
    extra_approvals_required: int,
) -> EnvironmentTally:
    counting = tuple(
        vote for vote in votes if _is_vote_valid_for_environment(vote, environment, cluster_state)
    )
    required = environment.approvals.required + extra_approvals_required
    quorum_at = counting[required - 1].at if len(counting) >= required else None
    return EnvironmentTally(
        environment.meta.name, required, counting, quorum_at, environment.approvals.use_within
    )


def _is_vote_valid_for_environment(
    vote: Vote, environment: ProtectedEnvironment, cluster_state: Snapshot
) -> bool:
    return _is_in_approving_team(vote.reviewer, environment, cluster_state) and (
        vote.hardware or not environment.approvals.hardware_keys_only
    )


def _is_in_approving_team(
    reviewer: str, environment: ProtectedEnvironment, cluster_state: Snapshot
) -> bool:
    teams = environment.approvals.teams
    person = cluster_state.reviewers.get(reviewer)
    return not teams or (person is not None and any(team in teams for team in person.teams))


def _find_when_quorum_was_reached(
    votes: tuple[Vote, ...],
    required_approvals: int,
    counts_per_environment: tuple[EnvironmentTally, ...],
) -> datetime | None:
    """The time when the last quorum was reached, among those of each environment and the overall
    required number.
    """
    if len(votes) < required_approvals:
        return None
    moments = [votes[required_approvals - 1].at]
    for each in counts_per_environment:
        if each.quorum_at is None:
            return None
        moments.append(each.quorum_at)
    return max(moments)


def _count_extra_approvals_required(
    request: ChangeRequest, cluster_state: Snapshot, actor: Agent | Human | Machine | None
) -> int:
    """Returns 1 for a machine or an unregistered human, such as a shared admin account, and
    otherwise 0. The person behind such an account might be one of the approvers (invariant 3).
    """
    if isinstance(actor, Machine) or (isinstance(actor, Human) and not actor.reviewer):
        return 1
    if request.requester.agents:
        asking = (
            Requester(actor.username, actor.key, sponsors=actor.sponsors)
            if isinstance(actor, Agent)
            else request.requester
        )
        return int(uses_unregistered_human_username(asking, cluster_state))
    return (
        0
        if any(
            request.requester.username in reviewer.usernames
            for reviewer in cluster_state.reviewers.values()
        )
        else 1
    )


def _find_ineligible_approvers(
    request: ChangeRequest, cluster_state: Snapshot, actor: Agent | Human | Machine | None
) -> frozenset[str]:
    """The normalized names of those who may not approve: the sponsors at request time and now, and
    the current requester.

    Their other names are included, because one person may have two Reviewers.
    """
    barred = frozenset(
        map(
            casefold_username,
            (
                *request.requester.sponsors,
                *find_current_sponsors(request, cluster_state),
                *_list_requester_and_sponsors(actor),
            ),
        )
    )
    people = barred | {casefold_username(request.requester.username)}
    theirs = (
        each.known_as
        for each in cluster_state.reviewers.values()
        if each.meta.name in barred or not people.isdisjoint(each.known_as)
    )
    return barred.union(*theirs)


def _list_requester_and_sponsors(actor: Agent | Human | Machine | None) -> tuple[str, ...]:
    """The names of the current requester and its sponsors.

    They may differ from the original requester's, because agents that match by globs or groups
    share an act.
    """
    match actor:
        case Agent(username=username, sponsors=sponsors):
            return (username, *sponsors)
        case Human(username=username) | Machine(username=username):
            return (username,)
        case None:
            return ()


def _list_eligible_reviewers(
    request: ChangeRequest,
    cluster_state: Snapshot,
    ineligible_approvers: frozenset[str],
    environments: tuple[ProtectedEnvironment, ...],
) -> tuple[str, ...]:
    names = []
    for name, reviewer in sorted(cluster_state.reviewers.items()):
        try:
            check_reviewer_may_approve(name, reviewer, request, cluster_state, ineligible_approvers)
        except ApprovalRefused:
            continue
        if reviewer.keys and (
            not environments
            or any(
                _is_in_approving_team(name, environment, cluster_state)
                for environment in environments
            )
        ):
            names.append(name)
    return tuple(names)


def _get_creation_sort_key(approval: Approval) -> tuple[float, str]:
    created = approval.meta.created
    return (created.timestamp() if created else float("inf"), approval.meta.name)
