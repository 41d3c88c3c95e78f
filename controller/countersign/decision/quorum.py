"""Which signatures count for a change request.

The webhook decides by this rule, and the operator shows its result.

The rule applies the keys, reviewers, sponsors and environments as they are now. It also applies
`required`, `sponsors`, `environments` and `losses` as the request has them (docs/rules.md, Quorum
and its time).
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Final

from countersign.api.names import LOGIN, OUTDATED
from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import (
    Approval,
    ChangeRequest,
    Losses,
    ProtectedEnvironment,
    Requester,
)
from countersign.api.usernames import folded
from countersign.decision.confirmation import accepts, check_confirmer, confirmed, confirmer
from countersign.decision.coverage import cloud_accounts
from countersign.decision.identify import Agent, Human, Machine
from countersign.decision.open_requests import environments_now
from countersign.decision.request import Operation, UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.decision.votes import (
    ApprovalRefused,
    Fault,
    Vote,
    borrows_unregistered_login,
    check_bearer,
    check_creator,
    check_request,
    is_page,
    prove,
    sponsors_now,
)
from countersign.signatures import diagnosis
from countersign.signatures.ssh_signature import SignatureFault, parse_signature
from countersign.signatures.statement import act_of, timestamp

MOST_APPROVALS: Final = 1000
"""The most approvals that count for one request, the earliest first.

This limits the work. Each person can add only one.
"""


@dataclass(frozen=True, slots=True)
class EnvironmentTally:
    """The result for one environment."""

    environment: str
    required: int
    votes: tuple[Vote, ...]
    quorum_at: datetime | None
    use_within: timedelta

    @property
    def satisfied(self) -> bool:
        return self.quorum_at is not None


@dataclass(frozen=True, slots=True)
class Tally:
    votes: tuple[Vote, ...]
    required: int
    environments: tuple[EnvironmentTally, ...]
    refused: Mapping[str, str]
    """The reason for each approval that does not count."""
    rejection: Approval | None
    eligible: tuple[str, ...]
    quorum_at: datetime | None
    usable_until: datetime | None
    """None until the quorum is reached."""
    confirmer: str = ""
    """The Reviewer who may let the request through alone, by a touch."""
    confirmation: Vote | None = None
    """That touch."""

    @property
    def signed(self) -> tuple[Vote, ...]:
        """All signatures that count: other people's, and the requester's own confirmation."""
        return (*self.votes, self.confirmation) if self.confirmation else self.votes

    @property
    def counted(self) -> int:
        """The number of signatures to show.

        It stays below `required` while any environment still waits.
        """
        missing = max(
            self.required - len(self.votes),
            *(each.required - len(each.votes) for each in self.environments),
            0,
        )
        return max(self.required - missing, 0)


class Phase(StrEnum):
    PENDING = "Pending"
    USABLE = "Approved"
    REJECTED = "Rejected"
    ENDED = "Expired"


@dataclass(frozen=True, slots=True)
class Standing:
    """The state of a round at one moment; `why` explains how it ended."""

    phase: Phase
    tally: Tally
    why: str = ""


def standing(
    request: ChangeRequest,
    snapshot: Snapshot,
    now: datetime,
    *,
    environments: Iterable[ProtectedEnvironment] = (),
    who: Agent | Human | Machine | None = None,
    losses: Losses | None = None,
) -> Standing:
    """The state of the round.

    `environments` match now, `who` asks now; `losses` is None when they were not recounted.
    """
    result = tally(request, snapshot, environments=environments, who=who, now=now)
    if result.rejection is not None:
        return Standing(Phase.REJECTED, result, f"{result.rejection.reviewer} rejected it")
    if request.withdrawn_by:
        return Standing(Phase.ENDED, result, f"it was withdrawn by {request.withdrawn_by}")
    if request.expired_as == OUTDATED:
        return Standing(Phase.ENDED, result, "its target object was changed")
    if request.undone:
        return Standing(Phase.ENDED, result, "the change was undone")
    if request.executed and request.operation != Operation.DELETE:
        return Standing(Phase.ENDED, result, "the change was made")
    if losses is not None and losses.exceed(request.losses):
        return Standing(
            Phase.ENDED, result, "the deletion would now destroy more than was approved"
        )
    if now >= request.expires_at:
        return Standing(Phase.ENDED, result, f"it expired at {timestamp(request.expires_at)}")
    if result.usable_until is None:
        return Standing(Phase.PENDING, result)
    if now >= result.usable_until:
        return Standing(
            Phase.ENDED,
            result,
            f"it was approved, but not used before {timestamp(result.usable_until)}",
        )
    return Standing(Phase.USABLE, result)


def tally(
    request: ChangeRequest,
    snapshot: Snapshot,
    *,
    now: datetime,
    environments: Iterable[ProtectedEnvironment] = (),
    who: Agent | Human | Machine | None = None,
) -> Tally:
    """Count the signatures on a request: one per person, verified against the keys as they are
    now.
    """
    barred_people = _barred(request, snapshot, who)
    judged = _judged(request, snapshot, environments)
    approvals = sorted(snapshot.approvals.get(request.meta.name, ()), key=_by_time)
    votes: dict[str, Vote] = {}
    signed: dict[str, str] = {}  # by folded username, since one person may have two Reviewers
    keys: set[bytes] = set()
    refused: dict[str, str] = {}
    rejection = next(
        (approval for approval in approvals if approval.verdict is ReviewerVerdict.REJECT), None
    )
    for approval in approvals[:MOST_APPROVALS]:
        if approval.verdict is not ReviewerVerdict.APPROVE:
            continue
        usernames = _known_as(approval.reviewer, snapshot)
        if before := next((signed[username] for username in usernames if username in signed), ""):
            refused[approval.meta.name] = (
                f"{before} has already approved, and each person counts once. Ask another reviewer."
            )
            continue
        try:
            vote, key = _vote(approval, request, snapshot, barred_people, now)
            _check_use(vote, judged, snapshot)
        except ApprovalRefused as refusal:
            refused[approval.meta.name] = str(refusal)
            continue
        if key in keys:
            refused[approval.meta.name] = (
                f"The key {vote.key} of {vote.reviewer} was already used by another reviewer, and each key counts once. Use a key of your own."
            )
            continue
        keys.add(key)
        votes[approval.reviewer] = vote
        signed |= dict.fromkeys(usernames, approval.reviewer)
    more = _further_signatures(request, snapshot, who)
    tallies = tuple(
        _judge(environment, tuple(votes.values()), snapshot, more) for environment in judged
    )
    required = max([request.required, *(each.required for each in tallies)])
    by = confirmer(request, judged, snapshot, now, who)
    confirmation = confirmed(request, by, judged, snapshot, now)
    quorum_at = _quorum(tuple(votes.values()), required, tallies)
    if confirmation and quorum_at and quorum_at > confirmation.at:
        confirmation = None  # the later of the two may be used for longer
    elif confirmation:
        quorum_at = confirmation.at
    window = min((each.use_within for each in tallies), default=timedelta(hours=1))
    window = min(window, timedelta(hours=1)) if request.target.is_access else window
    if request.target.resource == LOGIN:
        window = min(
            (
                each.use_within
                for each in cloud_accounts(request.target.namespace, request.target.name, snapshot)
            ),
            default=window,
        )
    return Tally(
        votes=tuple(votes.values()),
        required=required,
        environments=tallies,
        refused=refused,
        rejection=rejection,
        eligible=_eligible(request, snapshot, barred_people, judged),
        quorum_at=quorum_at,
        usable_until=min(request.expires_at, quorum_at + window) if quorum_at else None,
        confirmer=by.meta.name if by else "",
        confirmation=confirmation,
    )


def check(
    approval: Approval,
    request: ChangeRequest | None,
    creator: UserInfo,
    snapshot: Snapshot,
    now: datetime,
) -> Vote:
    """Whether this Approval may be created by this API user now.

    Raises ApprovalRefused with the exact reason.

    This check gives early feedback. Every decision verifies the signature again (invariant 4).
    """
    # 1. The request exists, is unchanged, and is still open.
    if request is None:
        raise ApprovalRefused(
            Fault.NO_REQUEST,
            f"There is no change request {approval.change_request!r}. Copy the name from the denial, or list the names with: kubectl get changerequests",
        )
    statement = check_request(request, snapshot)
    # 2. The reviewer creates it in person.
    check_creator(approval, creator, snapshot)
    # 3. This person may sign for this requester.
    reviewer = snapshot.reviewers.get(approval.reviewer)
    confirms, now_holding = (
        approval.verdict is ReviewerVerdict.CONFIRM,
        environments_now(request, snapshot),
    )
    judged = _judged(request, snapshot, now_holding)
    if confirms:
        reviewer = check_confirmer(
            approval.reviewer, confirmer(request, judged, snapshot, now), request, now
        )
    else:
        check_bearer(
            approval.reviewer, reviewer, request, snapshot, _barred(request, snapshot, None)
        )
    assert reviewer is not None
    # 4. The signature is valid, by a key that is registered now.
    try:
        key, public = prove(approval, reviewer, statement, now, snapshot.page)
    except ApprovalRefused as refused:
        if refused.signature != SignatureFault.BAD_SIGNATURE:
            raise
        if approval.statements:
            why = diagnosis.explain_list(request)
        else:
            why = diagnosis.explain(
                parse_signature(approval.signature), request, snapshot.requests.values()
            )
        raise ApprovalRefused(refused.fault, why, signature=refused.signature) from refused
    if is_page(creator, snapshot) and not public.site:
        raise ApprovalRefused(
            Fault.SERVICE_ACCOUNT,
            f"The web UI accepts only passkeys, and the key {key.name} is not one. Use kubectl countersign approve with this key.",
        )
    vote = Vote(approval.meta.name, reviewer.meta.name, key.name, public.hardware, now)
    # 5. It counts for at least one environment.
    if not confirms:
        _check_use(vote, judged, snapshot)
    elif not accepts(judged, hardware=vote.hardware):
        raise _no_hardware(vote)
    # 6. The round is still open.
    state = standing(request, snapshot, now, environments=now_holding)
    if state.phase in (Phase.REJECTED, Phase.ENDED):
        raise ApprovalRefused(
            Fault.ENDED,
            f"The change request {request.meta.name} has ended: {state.why}. If the change is still needed, its requester must run the command again, which creates a new change request.",
        )
    later = max(
        snapshot.rounds.get(act_of(request), ()), key=lambda each: each.round, default=request
    )
    if later.round > request.round:
        raise ApprovalRefused(
            Fault.ENDED,
            f"The change request {request.meta.name} has ended. Review the one that replaces it: {later.meta.name}.",
        )
    # 7. It adds something.
    if approval.verdict is ReviewerVerdict.APPROVE:
        before = next(
            (
                vote
                for vote in state.tally.votes
                if not reviewer.known_as.isdisjoint(_known_as(vote.reviewer, snapshot))
            ),
            None,
        )
        _check_adds(before, request, len(snapshot.approvals.get(request.meta.name, ())))
    return vote


def _check_adds(before: Vote | None, request: ChangeRequest, present: int) -> None:
    """`before`: this person's vote, if there is one."""
    if before is not None:
        raise ApprovalRefused(
            Fault.AGAIN,
            f"{before.reviewer} has already approved {request.meta.name} ({before.approval}), and each person counts once. To revoke the approval, reject the change request.",
        )
    if present >= MOST_APPROVALS:
        raise ApprovalRefused(
            Fault.CROWDED,
            f"{request.meta.name} has {present} Approvals, which is the limit. Reject it; the requester can then create a new change request.",
        )


def _known_as(reviewer: str, snapshot: Snapshot) -> frozenset[str]:
    person = snapshot.reviewers.get(reviewer)
    return person.known_as if person else frozenset()


def _vote(
    approval: Approval,
    request: ChangeRequest,
    snapshot: Snapshot,
    barred_people: frozenset[str],
    now: datetime,
) -> tuple[Vote, bytes]:
    """The vote, and the key that signed it."""
    created = approval.meta.created
    if created is None or created > request.expires_at:
        raise ApprovalRefused(
            Fault.LATE,
            f"The Approval was created after the change request expired ({timestamp(request.expires_at)}). The requester must run the command again to create a new one.",
        )
    statement = check_request(request, snapshot)
    reviewer = snapshot.reviewers.get(approval.reviewer)
    check_bearer(approval.reviewer, reviewer, request, snapshot, barred_people)
    assert reviewer is not None
    key, public = prove(approval, reviewer, statement, now, snapshot.page)
    return Vote(
        approval.meta.name, reviewer.meta.name, key.name, public.hardware, created
    ), public.blob


def _check_use(
    vote: Vote, environments: tuple[ProtectedEnvironment, ...], snapshot: Snapshot
) -> None:
    if not environments or any(
        _counts(vote, environment, snapshot) for environment in environments
    ):
        return
    if not any(_in_team(vote.reviewer, environment, snapshot) for environment in environments):
        teams = sorted(
            {team for environment in environments for team in environment.approvals.teams}
        )
        raise ApprovalRefused(
            Fault.WRONG_TEAM,
            f"{vote.reviewer} is in none of the teams that may approve this change: {', '.join(teams)}. Ask a member of one of them.",
        )
    raise _no_hardware(vote)


def _no_hardware(vote: Vote) -> ApprovalRefused:
    return ApprovalRefused(
        Fault.SOFTWARE_KEY,
        f"This environment accepts only SSH hardware keys (sk-…), and the key {vote.key} is not one. Approve in a terminal, with a hardware key.",
    )


def _judged(
    request: ChangeRequest, snapshot: Snapshot, environments: Iterable[ProtectedEnvironment]
) -> tuple[ProtectedEnvironment, ...]:
    """The environments that match now, and those that the request names and that still exist."""
    by_name = {environment.meta.name: environment for environment in environments}
    for name in request.environments:
        if name in snapshot.environments:
            by_name.setdefault(name, snapshot.environments[name])
    return tuple(by_name[name] for name in sorted(by_name))


def _judge(
    environment: ProtectedEnvironment, votes: tuple[Vote, ...], snapshot: Snapshot, more: int
) -> EnvironmentTally:
    counting = tuple(vote for vote in votes if _counts(vote, environment, snapshot))
    required = environment.approvals.required + more
    quorum_at = counting[required - 1].at if len(counting) >= required else None
    return EnvironmentTally(
        environment.meta.name, required, counting, quorum_at, environment.approvals.use_within
    )


def _counts(vote: Vote, environment: ProtectedEnvironment, snapshot: Snapshot) -> bool:
    return _in_team(vote.reviewer, environment, snapshot) and (
        vote.hardware or not environment.approvals.hardware_keys_only
    )


def _in_team(reviewer: str, environment: ProtectedEnvironment, snapshot: Snapshot) -> bool:
    teams = environment.approvals.teams
    person = snapshot.reviewers.get(reviewer)
    return not teams or (person is not None and any(team in teams for team in person.teams))


def _quorum(
    votes: tuple[Vote, ...], required: int, tallies: tuple[EnvironmentTally, ...]
) -> datetime | None:
    """When the last quorum was reached: of each environment, and of the largest number required."""
    if len(votes) < required:
        return None
    moments = [votes[required - 1].at]
    for each in tallies:
        if each.quorum_at is None:
            return None
        moments.append(each.quorum_at)
    return max(moments)


def _further_signatures(
    request: ChangeRequest, snapshot: Snapshot, who: Agent | Human | Machine | None
) -> int:
    """1 for a machine or an unregistered human, such as a shared admin account, else 0: the person
    who uses such an account may sign too (invariant 3).
    """
    if isinstance(who, Machine) or (isinstance(who, Human) and not who.reviewer):
        return 1
    if request.requester.agents:
        asking = (
            Requester(who.username, who.key, sponsors=who.sponsors)
            if isinstance(who, Agent)
            else request.requester
        )
        return int(borrows_unregistered_login(asking, snapshot))
    return (
        0
        if any(
            request.requester.username in reviewer.usernames
            for reviewer in snapshot.reviewers.values()
        )
        else 1
    )


def _barred(
    request: ChangeRequest, snapshot: Snapshot, who: Agent | Human | Machine | None
) -> frozenset[str]:
    """The folded names of those who may not sign: the sponsors then and now, and who asks now.

    Also their other names, since one person may have two Reviewers.
    """
    barred = frozenset(
        map(
            folded,
            (*request.requester.sponsors, *sponsors_now(request, snapshot), *_barred_by(who)),
        )
    )
    people = barred | {folded(request.requester.username)}
    theirs = (
        each.known_as
        for each in snapshot.reviewers.values()
        if each.meta.name in barred or not people.isdisjoint(each.known_as)
    )
    return barred.union(*theirs)


def _barred_by(who: Agent | Human | Machine | None) -> tuple[str, ...]:
    """The names of the requester who asks now.

    They may differ from the first requester's, since agents that match by globs or groups share an
    act.
    """
    match who:
        case Agent(username=username, sponsors=sponsors):
            return (username, *sponsors)
        case Human(username=username) | Machine(username=username):
            return (username,)
        case None:
            return ()


def _eligible(
    request: ChangeRequest,
    snapshot: Snapshot,
    barred_people: frozenset[str],
    environments: tuple[ProtectedEnvironment, ...],
) -> tuple[str, ...]:
    names = []
    for name, reviewer in sorted(snapshot.reviewers.items()):
        try:
            check_bearer(name, reviewer, request, snapshot, barred_people)
        except ApprovalRefused:
            continue
        if reviewer.keys and (
            not environments
            or any(_in_team(name, environment, snapshot) for environment in environments)
        ):
            names.append(name)
    return tuple(names)


def _by_time(approval: Approval) -> tuple[float, str]:
    created = approval.meta.created
    return (created.timestamp() if created else float("inf"), approval.meta.name)
