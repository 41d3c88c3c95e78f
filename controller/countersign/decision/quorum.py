"""Determines the state of a change request: whether it has its quorum, or has ended, and why.

The webhook decides by this rule, and the operator stores its result.

The rule uses the current keys, reviewers, sponsors and environments. It also uses `required`,
`sponsors`, `environments` and `losses` as recorded in the request
(docs/reference/decision-rules.md, Counting approvals).

A rejection also ends overlapping requests (rejections.py). A withdrawal ends all requests of the
same Helm uninstallation.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Final, NamedTuple

from countersign.api.names import CLOUD_LOGIN_RESOURCE
from countersign.api.outcomes import ExtraApproval, ReviewerVerdict
from countersign.api.shortfalls import Shortfall
from countersign.api.status_types import Cause
from countersign.api.types import (
    Approval,
    ApprovalRules,
    ChangeRequest,
    Losses,
    ProtectedEnvironment,
    Requester,
)
from countersign.decision.approvers import Approvers, find_approvers
from countersign.decision.confirmation import (
    find_confirmer_of_request,
    find_valid_self_confirmation,
)
from countersign.decision.coverage import find_protected_cloud_accounts
from countersign.decision.identify import (
    Actor,
    Agent,
    Human,
    Machine,
    is_machine_username,
    is_shared_agent,
)
from countersign.decision.observation import NOTHING_SEEN, TargetObservation
from countersign.decision.rejections import find_overlapping_rejection, find_own_rejection
from countersign.decision.request import Operation
from countersign.decision.snapshot import Snapshot
from countersign.decision.votes import (
    ApprovalRefused,
    Vote,
    get_creation_order,
)
from countersign.kube.durations import render_duration
from countersign.kube.times import format_time
from countersign.signatures.statement import compute_act_digest

MAX_ACCESS: Final = timedelta(hours=1)
MAX_APPROVALS: Final = 1000
"""Only this many Approvals of one request, the earliest ones, can count towards its quorum.

A rejection counts even if it comes later, so that a flood of Approvals cannot push it out.
"""


@dataclass(frozen=True, slots=True)
class EnvironmentTally:
    """The approvals that count for one environment, and whether they reach its quorum."""

    environment: str
    required: int
    votes: tuple[Vote, ...]
    quorum_at: datetime | None
    rules: ApprovalRules
    candidates: frozenset[str]
    """The Reviewers who have not approved yet, and whose approval would count here."""

    @property
    def missing(self) -> int:
        return max(self.required - len(self.votes), 0)

    @property
    def has_enough_approvals(self) -> bool:
        return self.quorum_at is not None


@dataclass(frozen=True, slots=True)
class ApprovalTally:
    """The Approvals of one change request, counted."""

    votes: tuple[Vote, ...]
    """The approvals that count, the earliest first."""
    required: int
    environments: tuple[EnvironmentTally, ...]
    invalid: Mapping[str, str]
    """Why an approval or rejection does not count, by its name. Only those that were checked."""
    rejection: Approval | None
    """That of the request, or else of one that overlaps it."""
    eligible: tuple[str, ...]
    """The Reviewers who may approve and have a key, including those who have approved."""
    remaining_reviewers: tuple[str, ...]
    """The eligible reviewers whose approval would help. People are told to ask only these."""
    quorum_at: datetime | None
    """When the request was approved or confirmed. Until then it is None, like `usable_until`."""
    usable_until: datetime | None
    confirmer: str = ""
    """The Reviewer who may confirm the request alone, by touching their key."""
    confirmation: Vote | None = None
    """The requester's own confirmation, unless reviewers reached the quorum after it."""
    why_extra_approval: ExtraApproval | None = None
    """If `required` includes an extra approval, the reason for that."""

    @property
    def approvals_and_self_confirmation(self) -> tuple[Vote, ...]:
        """All votes that count: other people's approvals, and the requester's own confirmation."""
        if self.confirmation is None:
            return self.votes
        return (*self.votes, self.confirmation)

    @property
    def shortfalls(self) -> tuple[Shortfall, ...]:
        return tuple(
            Shortfall(
                tally.environment, tally.missing, tally.rules.teams, tally.rules.hardware_keys_only
            )
            for tally in self.environments
            if not tally.has_enough_approvals
        )

    @property
    def has_too_few_reviewers(self) -> bool:
        """Whether a quorum would be missed even if every eligible reviewer approved."""
        if len(self.eligible) < self.required:
            return True
        return any(len(tally.candidates) < tally.missing for tally in self.environments)

    @property
    def displayed_approval_count(self) -> int:
        """The number of approvals to display.

        It stays below `required` while any environment still lacks its quorum.
        """
        missing = max(
            self.required - len(self.votes),
            *(tally.missing for tally in self.environments),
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
    cause: Cause | None = None
    """Set in the phase ENDED."""
    shorter_access: str = ""
    """For pending write access that would last less than an hour, words such as "for only 15m"."""
    was_access_open: bool = False
    """For a rejection: whether it has ended write access."""


class _End(NamedTuple):
    cause: Cause
    why: str


_TARGET_CHANGED: Final = _End(Cause.TARGET_CHANGED, "its target object was changed")


def evaluate_change_request(
    request: ChangeRequest,
    snapshot: Snapshot,
    now: datetime,
    *,
    environments: Iterable[ProtectedEnvironment] = (),
    who: Actor | None = None,
    losses: Losses | None = None,
    seen: TargetObservation = NOTHING_SEEN,
) -> RequestState:
    """The state of the change request at `now`.

    `environments` are those that apply now, and `who` sends the admission request now. `losses`
    is None if they were not recounted.
    """
    tally = count_approvals(request, snapshot, environments=environments, who=who, now=now)
    return determine_state(request, tally, snapshot, now, losses=losses, seen=seen)


def determine_state(
    request: ChangeRequest,
    tally: ApprovalTally,
    snapshot: Snapshot,
    now: datetime,
    *,
    losses: Losses | None = None,
    seen: TargetObservation = NOTHING_SEEN,
) -> RequestState:
    """Like `evaluate_change_request`, for approvals that are counted already.

    The status can end a request, but never approve one (invariant "what has ended stays ended").
    """
    # This comes first, since a rejection may have been too late to stop the change.
    if seen.done and (tally.quorum_at or request.approved):
        return RequestState(RequestPhase.ENDED, tally, "the change was made", Cause.EXECUTED)
    if tally.rejection is not None:
        was_open = request.target.is_write_access and tally.quorum_at is not None
        why = f"{tally.rejection.reviewer} {'ended the access' if was_open else 'rejected it'}"
        why += describe_companion(request, tally.rejection.change_request)
        return RequestState(RequestPhase.REJECTED, tally, why, was_access_open=was_open)
    if request.rejected:  # The cache can get the status before the Approval that it reports.
        return RequestState(RequestPhase.REJECTED, tally, "a reviewer rejected it")
    if end := _find_end(request, tally, snapshot, now, losses, seen):
        return RequestState(RequestPhase.ENDED, tally, end.why, end.cause)
    if tally.usable_until is None:
        shorter = _describe_shorter_access(request, snapshot, tally, now)
        return RequestState(RequestPhase.PENDING, tally, shorter_access=shorter)
    return RequestState(RequestPhase.USABLE, tally)


def _find_end(
    request: ChangeRequest,
    tally: ApprovalTally,
    snapshot: Snapshot,
    now: datetime,
    losses: Losses | None,
    seen: TargetObservation,
) -> _End | None:
    """Why a request that nobody has rejected has ended, if it has."""
    if seen.gone:
        return _End(Cause.TARGET_DELETED, "its target object was deleted")
    for each in snapshot.queues.list_job(request):
        if each.withdrawn_by:
            why = f"it was withdrawn by {each.withdrawn_by}"
            return _End(Cause.WITHDRAWN, why + describe_companion(request, each.meta.name))
    if request.expiry_reason == Cause.TARGET_CHANGED:
        return _TARGET_CHANGED
    if request.undone:
        return _End(Cause.UNDONE, "the change was undone")
    # A deletion's approval outlasts its first use: it names one UID, and a namespace's approval
    # must go on covering its contents.
    is_valid = tally.usable_until is not None and now < tally.usable_until
    if request.executed and not (request.operation == Operation.DELETE and is_valid):
        return _End(Cause.EXECUTED, "the change was made")
    if name := _find_removed_agent(request, snapshot):
        return _End(Cause.AGENT_REMOVED, f"the AgentIdentity {name} was removed")
    if losses is not None and losses.exceed(request.losses):
        return _End(Cause.LOSSES_GREW, "the deletion would now destroy more than the request lists")
    if why := _explain_expiry(request, tally, now):
        return _End(Cause.APPROVAL_LAPSED if tally.quorum_at else Cause.TIMED_OUT, why)
    if later := find_later_round(request, snapshot):
        return _End(Cause.REPLACED, f"it was replaced by {later.meta.name}")
    # Open write access ends too, as when its namespace was deleted. Other approvals stay.
    if seen.why_not_needed and (request.target.is_write_access or not tally.quorum_at):
        return _End(Cause.NOT_NEEDED, f"approval is no longer needed: {seen.why_not_needed}")
    return _TARGET_CHANGED if seen.changed else None


def get_own_rejection(request: ChangeRequest, state: RequestState) -> Approval | None:
    """None if it has ended with another request. The cool-off and the stop are then that one's."""
    rejection = state.tally.rejection
    if rejection and rejection.change_request == request.meta.name:
        return rejection
    return None


def describe_companion(request: ChangeRequest, ended_name: str) -> str:
    """Words to append if the request ends because somebody has ended another one, or else ""."""
    if ended_name == request.meta.name:
        return ""
    return f" together with {ended_name}"


def _find_removed_agent(request: ChangeRequest, snapshot: Snapshot) -> str:
    """The name of an AgentIdentity of the requester that is gone, or newer than the request.

    A later agent with the same username may have another sponsor, and must not inherit approvals.
    """
    for name in request.requester.agents:
        identity = snapshot.identities.get(name)
        if identity is None and snapshot.is_live:  # A cache may not have a new one yet.
            return name
        registered_at = identity.meta.created if identity else None
        if registered_at and request.meta.created and registered_at > request.meta.created:
            return name
    return ""


def _explain_expiry(request: ChangeRequest, tally: ApprovalTally, now: datetime) -> str:
    """Says that the time of the request or its approval is up, or that the status has ended it."""
    if tally.usable_until and now >= tally.usable_until:
        if request.target.is_access:  # We do not see whether access is used.
            return f"its access ended at {format_time(tally.usable_until)}"
        if now < request.expires_at:
            return f"it was approved, but not used before {format_time(tally.usable_until)}"
    if now >= request.expires_at:
        return f"it expired at {format_time(request.expires_at)}"
    # An approval from before an end never counts again.
    had_quorum = tally.quorum_at and request.expired_at and tally.quorum_at <= request.expired_at
    if request.expiry_reason and (had_quorum or not may_wait_again(request, now)):
        return f"it expired at {format_time(request.expired_at or now)}"
    return ""


def may_wait_again(request: ChangeRequest, now: datetime) -> bool:
    """Whether the request ended only because it needed no approval, and its time is not up.

    Such a request becomes pending again if the change needs approval again, except write access.
    """
    is_open = now < request.expires_at and not request.target.is_write_access
    return is_open and request.expiry_reason == Cause.NOT_NEEDED


def find_later_round(request: ChangeRequest, snapshot: Snapshot) -> ChangeRequest | None:
    """The latest change request for the same act, unless that is `request` itself."""
    rounds = snapshot.rounds.get(compute_act_digest(request), ())
    later = [each for each in rounds if each.round > request.round]
    return max(later, key=lambda each: each.round, default=None)


def count_approvals(
    request: ChangeRequest,
    snapshot: Snapshot,
    *,
    now: datetime,
    environments: Iterable[ProtectedEnvironment] = (),
    who: Actor | None = None,
) -> ApprovalTally:
    """Count the Approvals of a change request. See `evaluate_change_request` for the arguments."""
    approvers = find_approvers(request, snapshot, environments, who)
    approvals = sorted(snapshot.approvals.get(request.meta.name, ()), key=get_creation_order)

    # 1. Verify the rejections and the approvals.
    rejection, invalid_rejections = find_own_rejection(
        request, snapshot, now, approvers.environments
    )
    rejection = rejection or find_overlapping_rejection(request, snapshot, now)
    votes, invalid_approvals = _collect_votes(approvals[:MAX_APPROVALS], approvers, now)

    # 2. Each environment needs its own quorum. The total never falls below `request.required`,
    # which reviewers have read. But it can rise, as when the requester's Reviewer is removed.
    why_extra = explain_extra_approval(request.requester, snapshot, who)
    extra = 1 if why_extra else 0
    eligible = approvers.list_eligible()
    undecided = _omit_approvers(eligible, votes, approvers)
    tallies = tuple(
        _count_for(environment, votes, undecided, approvers, extra, now)
        for environment in approvers.environments
    )
    required = max([request.required, *(each.required for each in tallies)])
    quorum_at = _find_quorum_time(votes, required, tallies)

    # 3. A confirmation takes the place of the quorum. If there are both, the time to make the
    # change runs from the later one.
    confirmer = find_confirmer_of_request(request, approvers.environments, snapshot, now, who)
    confirmation = find_valid_self_confirmation(
        request, confirmer, approvers.environments, snapshot, now
    )
    if confirmation and quorum_at and quorum_at > confirmation.at:
        confirmation = None
    if confirmation:
        quorum_at = confirmation.at

    # 4. The change must be made soon after that.
    usable_until = None
    if quorum_at:
        use_within = _compute_use_within(request, snapshot, tallies)
        usable_until = min(request.expires_at, quorum_at + use_within)

    return ApprovalTally(
        votes=votes,
        required=required,
        environments=tallies,
        invalid=invalid_rejections | invalid_approvals,
        rejection=rejection,
        eligible=eligible,
        remaining_reviewers=_list_remaining_reviewers(undecided, required - len(votes), tallies),
        quorum_at=quorum_at,
        usable_until=usable_until,
        confirmer=confirmer.meta.name if confirmer else "",
        confirmation=confirmation,
        why_extra_approval=why_extra,
    )


def _collect_votes(
    approvals: Sequence[Approval], approvers: Approvers, now: datetime
) -> tuple[tuple[Vote, ...], dict[str, str]]:
    """The approvals that count, one per person and per key, and why the others do not."""
    votes: dict[str, Vote] = {}  # by the name of the Reviewer
    invalid: dict[str, str] = {}
    counted_as: dict[str, str] = {}  # for each username, the Reviewer whose vote has counted
    used_keys: set[bytes] = set()
    for approval in approvals:
        if approval.verdict is not ReviewerVerdict.APPROVE:
            continue
        usernames = approvers.get_usernames(approval.reviewer)
        if earlier := [counted_as[each] for each in usernames if each in counted_as]:
            invalid[approval.meta.name] = (
                f"{earlier[0]} has already approved, and each person counts once. Ask another reviewer."
            )
            continue
        try:
            vote, key = approvers.verify(approval, now)
        except ApprovalRefused as error:
            invalid[approval.meta.name] = str(error)
            continue
        if key in used_keys:
            invalid[approval.meta.name] = (
                f"The key {vote.key} of {vote.reviewer} was already used by another reviewer, and each key counts once. Use a key of your own."
            )
            continue
        votes[approval.reviewer] = vote
        counted_as |= dict.fromkeys(usernames, approval.reviewer)
        used_keys.add(key)
    return tuple(votes.values()), invalid


def explain_extra_approval(
    requester: Requester, snapshot: Snapshot, who: Actor | None
) -> ExtraApproval | None:
    """Why an approver might secretly be behind the request (invariant "people, not usernames").

    That is so for four kinds of requester:

    1. A machine.
    2. A person whose username no Reviewer has, as with a shared admin account.
    3. An agent that uses its sponsor's username (`sponsorFrom: Username`), if no Reviewer has it.
    4. A shared agent.

    `requester` is as the change request has recorded it. `who` is the requester as identified now,
    and is None outside of a decision.
    """
    if isinstance(who, Machine):
        return ExtraApproval.MACHINE
    if isinstance(who, Human) and not who.reviewer:
        return ExtraApproval.UNKNOWN_USERNAME
    if _is_shared(requester, snapshot, who):
        return ExtraApproval.SHARED_AGENT
    username = requester.username
    if requester.agents:
        agent = who if isinstance(who, Agent) else requester
        username = agent.username
        if username not in agent.sponsors:
            return None
    if _is_registered(username, snapshot):
        return None
    if is_machine_username(username):
        return ExtraApproval.MACHINE
    return ExtraApproval.UNKNOWN_USERNAME


def _is_shared(requester: Requester, snapshot: Snapshot, who: Actor | None) -> bool:
    """Whether an AgentIdentity that the request names, or that matches its sender now, is shared."""
    named = (snapshot.identities.get(name) for name in requester.agents)
    return (
        any(identity and identity.shared for identity in named)
        or is_shared_agent(snapshot.directory.identify_username(requester.username))
        or is_shared_agent(who)
    )


def _is_registered(username: str, snapshot: Snapshot) -> bool:
    return any(username in reviewer.usernames for reviewer in snapshot.reviewers.values())


def _omit_approvers(
    names: Sequence[str], votes: Sequence[Vote], approvers: Approvers
) -> frozenset[str]:
    """The Reviewers who have not approved. Two Reviewers that share a username are one person."""
    counted: set[str] = set()
    for vote in votes:
        counted |= approvers.get_usernames(vote.reviewer)
    return frozenset(name for name in names if counted.isdisjoint(approvers.get_usernames(name)))


def _count_for(
    environment: ProtectedEnvironment,
    votes: Sequence[Vote],
    undecided: frozenset[str],
    approvers: Approvers,
    extra: int,
    now: datetime,
) -> EnvironmentTally:
    counting = tuple(vote for vote in votes if approvers.counts_for(vote, environment))
    required = environment.approvals.required + extra
    quorum_at = None
    if len(counting) >= required:
        quorum_at = counting[required - 1].at
    candidates = frozenset(
        name for name in undecided if approvers.can_count_for(name, environment, now)
    )
    return EnvironmentTally(
        environment.meta.name, required, counting, quorum_at, environment.approvals, candidates
    )


class _Quorum(NamedTuple):
    missing: int
    candidates: frozenset[str]

    def is_implied_by(self, other: _Quorum) -> bool:
        """Whether `other` is stricter, so that the approvals which it lacks complete both."""
        return other.candidates < self.candidates and other.missing >= self.missing


def _list_remaining_reviewers(
    undecided: frozenset[str], missing_in_total: int, tallies: Sequence[EnvironmentTally]
) -> tuple[str, ...]:
    """The candidates of each unmet quorum that no stricter one implies.

    For example, `default` accepts every reviewer. But while a team's environment lacks as many
    approvals, the team's approvals will count for both, so nobody else's would help.
    """
    quorums = [_Quorum(tally.missing, tally.candidates) for tally in tallies]
    # An approval adds to the total only if it counts for an environment (`check_vote_counts`).
    accepted = undecided
    if tallies:
        accepted = frozenset[str]().union(*(tally.candidates for tally in tallies))
    quorums.append(_Quorum(missing_in_total, accepted))
    remaining: set[str] = set()
    for quorum in quorums:
        if quorum.missing > 0 and not any(quorum.is_implied_by(other) for other in quorums):
            remaining |= quorum.candidates
    return tuple(sorted(remaining))


def _find_quorum_time(
    votes: Sequence[Vote], required: int, tallies: Sequence[EnvironmentTally]
) -> datetime | None:
    """When the request had `required` votes and the quorum of every environment, if it has."""
    if len(votes) < required:
        return None
    moments = [votes[required - 1].at]
    for each in tallies:
        if each.quorum_at is None:
            return None
        moments.append(each.quorum_at)
    return max(moments)


def _compute_use_within(
    request: ChangeRequest, snapshot: Snapshot, tallies: Sequence[EnvironmentTally]
) -> timedelta:
    """How long an approval can be used: the shortest `useWithin` of its environments.

    For the tokens of a cloud account, the account's `useWithin` applies instead. Other access, to
    a ServiceAccount or a namespace, lasts an hour at most.
    """
    target = request.target
    if target.resource == CLOUD_LOGIN_RESOURCE:
        accounts = find_protected_cloud_accounts(target.namespace, target.name, snapshot)
        if accounts:
            return min(each.use_within for each in accounts)
    shortest = min((tally.rules.use_within for tally in tallies), default=timedelta(hours=1))
    if target.is_access:
        return min(shortest, MAX_ACCESS)
    return shortest


def _describe_shorter_access(
    request: ChangeRequest, snapshot: Snapshot, tally: ApprovalTally, now: datetime
) -> str:
    if not request.target.is_write_access:
        return ""
    use_within = _compute_use_within(request, snapshot, tally.environments)
    if request.expires_at < now + use_within:
        return f"only until this request expires at {format_time(request.expires_at)}"
    if use_within < MAX_ACCESS:
        return f"for only {render_duration(use_within)}"
    return ""
