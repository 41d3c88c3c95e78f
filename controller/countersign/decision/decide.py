"""The rule. One pure function over everything that is known; its last line refuses (invariant
1).
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Final, TypeAlias

from countersign.api.protected_kinds import fixed_losses
from countersign.api.types import (
    Change,
    ChangeRequest,
    Losses,
    Mode,
    Namespace,
    Profile,
    ProtectedEnvironment,
    Target,
)
from countersign.decision.classify import Access, Deletion, GuardedChange, Relabelling, Setting
from countersign.decision.coverage import Environments, Hold, guarding, hold, losing, matching
from countersign.decision.emergency import glass_is_broken, lockdown_in
from countersign.decision.identify import Actor, Agent, Human, Machine
from countersign.decision.own_work import is_own_work, notes_of
from countersign.decision.quorum import Phase, Standing, standing
from countersign.decision.request import Operation, UserInfo
from countersign.decision.response import Reason
from countersign.decision.snapshot import Snapshot
from countersign.signatures.statement import Act


@dataclass(frozen=True, slots=True)
class Facts:
    """`losses`: those of the target and of its namespace, if a live look counted them.

    They never come from memory.

    `namespace`: the target's namespace, if it has one. `created`: the target's creationTimestamp.
    """

    who: Actor
    user: UserInfo
    change: GuardedChange
    snapshot: Snapshot
    now: datetime
    cool_off: timedelta
    hold: Hold
    namespace: Namespace | None = None
    created: datetime | None = None
    losses: Mapping[Target, Losses] = field(default_factory=dict)

    @property
    def act(self) -> Act:
        """The change that people have to approve."""
        return Act(
            self.snapshot.cluster.uid,
            operation_of(self.change),
            self.change.target,
            self.stop or self.change.change,
            self.who.key,
        )

    @property
    def stop(self) -> Change | None:
        return self.change.stop if isinstance(self.change, Deletion) else None

    @property
    def deletion_act(self) -> Act | None:
        """For a stop, the deletion of the same object. An approval of this covers the stop too."""
        return (
            replace(self.act, operation=Operation.DELETE, change=self.change.change)
            if self.stop
            else None
        )

    @property
    def namespace_act(self) -> Act | None:
        """The deletion of the target's namespace by the same requester.

        An approval of this covers the target too.
        """
        if (
            self.namespace is None
            or not isinstance(self.change, Deletion)
            or not self.change.target.namespace
        ):
            return None
        namespace = Target(
            "", "v1", "namespaces", self.namespace.meta.name, uid=self.namespace.meta.uid
        )
        return Act(
            self.snapshot.cluster.uid,
            Operation.DELETE,
            namespace,
            Change(self.namespace.digest),
            self.who.key,
        )


@dataclass(frozen=True, slots=True)
class Permit:
    """Allow, if a live look agrees. `request` is the approved change request."""

    reason: Reason
    held: Environments = ()
    request: ChangeRequest | None = None
    standing: Standing | None = None


@dataclass(frozen=True, slots=True)
class Withhold:
    """Refuse. `request` is the current round; `next_round` is set when a new one must be opened."""

    reason: Reason
    held: Environments = ()
    request: ChangeRequest | None = None
    standing: Standing | None = None
    next_round: int = 0
    sentence: str = ""
    until: datetime | None = None


Verdict: TypeAlias = Permit | Withhold

_AGENT_ON_SETTINGS: Final = "Agents may not create, change or delete Reviewers, AgentIdentities or ProtectedEnvironments, even with approval. Ask the person you work for to do it."

_GENERATED: Final = "This requires approval, and reviewers cannot approve a generated name. Set metadata.name, and retry."


def decide(facts: Facts) -> Verdict:
    """
    1. Agents never write Countersign's settings, even with signatures.
    2. No environment holds this requester back.
    3. A lockdown refuses agents everything that an environment enforces. Broken glass allows humans
       everything.
    4. The requester created it lately.
    5. An approval or a confirmation: of this act, of the deletion of what it stops, or of the
       deletion of the namespace around it.
    6. Only environments in Audit mode would refuse it.
    7. Everything else is refused.
    """
    if isinstance(facts.change, Setting) and isinstance(facts.who, Agent):  # 1
        return Withhold(Reason.FORBIDDEN, sentence=_AGENT_ON_SETTINGS)
    if not facts.hold.environments:  # 2
        return Permit(
            Reason.EXCEPTED if facts.hold.excepted else Reason.NOT_HELD, facts.hold.excepted
        )
    enforcing = tuple(
        environment for environment in facts.hold.environments if environment.mode is Mode.ENFORCE
    )
    if enforcing and isinstance(facts.who, Agent) and lockdown_in(facts.snapshot):  # 3
        return Withhold(Reason.LOCKED, enforcing)
    if isinstance(facts.who, Human) and glass_is_broken(facts.snapshot, facts.now):
        return Permit(Reason.GLASS_BROKEN, facts.hold.environments)
    remaining = tuple(
        environment
        for environment in facts.hold.environments
        if not _is_own_work(environment, facts)
    )
    if not remaining:  # 4
        return Permit(Reason.OWN_WORK, facts.hold.environments)
    enforced = tuple(environment for environment in remaining if environment.mode is Mode.ENFORCE)
    current = current_round(facts.act.digest, facts.snapshot)
    state = _standing(current, facts, enforced) if current else None
    if current and state and state.phase is Phase.USABLE and _holds_all(state, enforced):  # 5
        return Permit(
            Reason.CONFIRMED if state.tally.confirmation else Reason.APPROVED,
            enforced,
            current,
            state,
        )
    if covering := _covering(facts.deletion_act, facts, enforced):
        return Permit(
            Reason.CONFIRMED if covering[1].tally.confirmation else Reason.APPROVED,
            enforced,
            *covering,
        )
    if covering := _covering(facts.namespace_act, facts, enforced):
        return Permit(Reason.COVERED, enforced, *covering)
    if not enforced:  # 6
        return Permit(Reason.AUDIT, remaining)
    if isinstance(facts.change, Setting) and facts.change.generated:  # 7
        return Withhold(Reason.FORBIDDEN, enforced, sentence=_GENERATED)
    return _withhold(facts, enforced, current, state)


def holding(
    change: GuardedChange,
    who: Actor,
    user: UserInfo,
    snapshot: Snapshot,
    profile: Profile = Profile.STANDARD,
    losses: Losses | None = None,
) -> Hold:
    """The environments that hold back a deletion or a relabelling; `setting_changes.py` judges
    settings. Raises UnableError.

    `losses`: of the target, None if they were not counted. A target whose deletion takes no data
    with it is held if its kind is listed.
    """
    match change:
        case Deletion():
            return hold(matching(change, snapshot, who, profile, losses), who, user)
        case Relabelling():
            return hold(losing(change, snapshot), who, user)
        case Access(target=target):
            return hold(guarding(target.namespace, snapshot), who, user)
        case Setting():
            raise TypeError("settings have rules of their own")


def dry_run_passes(facts: Facts) -> bool:
    """Whether a dry run that only lacks signatures passes with a warning.

    It stores nothing, so it needs no live look.

    Flux sends the real request, which opens the change request, only after its dry run has passed.
    """
    if isinstance(facts.change, Setting):
        return not isinstance(facts.who, Agent)
    return isinstance(facts.change, Relabelling) and isinstance(facts.who, Machine)


def operation_of(change: GuardedChange) -> Operation:
    match change:
        case Deletion():
            return Operation.UPDATE if change.stop else Operation.DELETE
        case Relabelling():
            return Operation.UPDATE
        case Access():
            return Operation.CREATE
        case Setting(operation=operation):
            return operation


def current_round(digest: str, snapshot: Snapshot) -> ChangeRequest | None:
    """The highest round that exists for an act."""
    return max(snapshot.rounds.get(digest, ()), key=lambda request: request.round, default=None)


def losses_of(facts: Facts) -> Losses | None:
    """What the change would destroy for good. None if nobody has counted it yet."""
    if not isinstance(facts.change, Deletion) or facts.stop:
        return Losses(volumes=0, load_balancers=0)
    fixed = fixed_losses(facts.change.target)
    return facts.losses.get(facts.change.target) if fixed is None else fixed


def may_be_own_work(facts: Facts) -> bool:
    """Whether an environment may allow the change as own work.

    A live look must confirm that, even if the change is allowed for another reason.
    """
    return any(_is_own_work(environment, facts) for environment in facts.hold.environments)


def _is_own_work(environment: ProtectedEnvironment, facts: Facts) -> bool:
    change = facts.change
    return isinstance(change, Deletion) and is_own_work(
        environment,
        change,
        facts.created,
        notes_of(facts.who, facts.user.username),
        facts.now,
        facts.losses.get(change.target),
        facts.snapshot,
    )


def _standing(request: ChangeRequest, facts: Facts, environments: Environments) -> Standing:
    return standing(
        request,
        facts.snapshot,
        facts.now,
        environments=environments,
        who=facts.who,
        losses=losses_of(facts),
    )


def _holds_all(state: Standing, environments: Environments) -> bool:
    satisfied = {each.environment for each in state.tally.environments if each.satisfied}
    return state.tally.confirmation is not None or all(
        environment.meta.name in satisfied for environment in environments
    )


def _covering(
    act: Act | None, facts: Facts, environments: Environments
) -> tuple[ChangeRequest, Standing] | None:
    """The approved request for a wider act of the same requester.

    It covers this one for the same window.
    """
    request = current_round(act.digest, facts.snapshot) if act else None
    if request is None:
        return None
    losses = facts.losses.get(request.target)
    state = standing(
        request, facts.snapshot, facts.now, environments=environments, who=facts.who, losses=losses
    )
    return (
        (request, state)
        if state.phase is Phase.USABLE and _holds_all(state, environments)
        else None
    )


def _withhold(
    facts: Facts, held: Environments, current: ChangeRequest | None, state: Standing | None
) -> Withhold:
    if current is None or state is None:
        return Withhold(Reason.PENDING, held, next_round=1)
    match state.phase:
        case Phase.REJECTED:
            rejected = state.tally.rejection.meta.created if state.tally.rejection else None
            until = rejected + facts.cool_off if rejected else None
            if until is None or facts.now < until:
                return Withhold(
                    Reason.REJECTED, held, current, state, sentence=state.why, until=until
                )
            return Withhold(Reason.PENDING, held, current, state, next_round=current.round + 1)
        case Phase.ENDED:
            return Withhold(Reason.PENDING, held, current, state, next_round=current.round + 1)
        case Phase.PENDING | Phase.USABLE:
            return Withhold(Reason.PENDING, held, current, state)
