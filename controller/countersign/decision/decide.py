"""The admission decision: one pure function of all known facts, which denies by default (invariant
1).
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Final, TypeAlias

from countersign.api.protected_kinds import get_static_losses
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
from countersign.decision.classify import (
    AccessRequest,
    ConfigResourceWrite,
    Deletion,
    NamespaceRelabel,
    ProtectedChange,
)
from countersign.decision.coverage import (
    ApplicableEnvironments,
    Environments,
    find_environments_for_access,
    find_environments_for_deletion,
    find_environments_left_by_relabel,
    select_applicable_environments,
)
from countersign.decision.emergency import get_active_lockdown, is_break_glass_active
from countersign.decision.identify import Actor, Agent, Human, Machine
from countersign.decision.own_work import is_own_work, list_creator_names
from countersign.decision.quorum import RequestPhase, RequestState, evaluate_change_request
from countersign.decision.request import Operation, UserInfo
from countersign.decision.response import Reason
from countersign.decision.snapshot import Snapshot
from countersign.signatures.statement import Act


@dataclass(frozen=True, slots=True)
class DecisionFacts:
    """The inputs of a decision. `losses` are those of the target and of its namespace, if a live
    read counted them.

    They never come from the cache.

    `namespace` is the target's namespace, if it has one. `created` is the target's
    creationTimestamp.
    """

    who: Actor
    user: UserInfo
    change: ProtectedChange
    snapshot: Snapshot
    now: datetime
    cool_off: timedelta
    applicable: ApplicableEnvironments
    namespace: Namespace | None = None
    created: datetime | None = None
    losses: Mapping[Target, Losses] = field(default_factory=dict)

    @property
    def act(self) -> Act:
        """The change that reviewers have to approve."""
        return Act(
            self.snapshot.cluster.uid,
            get_change_operation(self.change),
            self.change.target,
            self.scale_to_zero or self.change.change,
            self.who.key,
        )

    @property
    def scale_to_zero(self) -> Change | None:
        return self.change.stop if isinstance(self.change, Deletion) else None

    @property
    def deletion_act(self) -> Act | None:
        """For a scale to zero: the deletion of the same object, whose approval also covers scaling
        to zero.
        """
        return (
            replace(self.act, operation=Operation.DELETE, change=self.change.change)
            if self.scale_to_zero
            else None
        )

    @property
    def namespace_deletion_act(self) -> Act | None:
        """The deletion of the target's namespace by the same requester.

        Its approval also covers the target.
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
class AllowVerdict:
    """Allow the request, if a live read confirms the decision. `request` is the approved change
    request.
    """

    reason: Reason
    environments: Environments = ()
    request: ChangeRequest | None = None
    standing: RequestState | None = None


@dataclass(frozen=True, slots=True)
class DenyVerdict:
    """Deny the request. `request` is the current round's change request; `next_round` is set when a
    new one must be opened.
    """

    reason: Reason
    environments: Environments = ()
    request: ChangeRequest | None = None
    standing: RequestState | None = None
    next_round: int = 0
    sentence: str = ""
    until: datetime | None = None


Verdict: TypeAlias = AllowVerdict | DenyVerdict

_AGENT_ON_SETTINGS: Final = "Agents may not create, change or delete Reviewers, AgentIdentities or ProtectedEnvironments, even with approval. Ask the person you work for to do it."

_GENERATED: Final = "This requires approval, and reviewers cannot approve a generated name. Set metadata.name, and retry."


def decide_admission(facts: DecisionFacts) -> Verdict:
    """The first rule that applies decides:

    1. Deny agents' writes to our custom resources, even with approval.

    2. Allow if no environment requires approval from this requester.

    3. In a lockdown, deny agents everything that an environment enforces. During break-glass, allow
    humans everything.

    4. Allow the requester's own work.

    5. Allow if there is an approval or confirmation for this act, for deleting the workload that it
    scales to zero, or for deleting its namespace.

    6. Allow if only environments in Audit mode would deny it.

    7. Deny everything else.
    """
    # Rule 1: agents never write our custom resources
    if isinstance(facts.change, ConfigResourceWrite) and isinstance(facts.who, Agent):
        return DenyVerdict(Reason.FORBIDDEN, sentence=_AGENT_ON_SETTINGS)
    if not facts.applicable.environments:  # Rule 2: no environment requires approval
        return AllowVerdict(
            Reason.EXCEPTED if facts.applicable.excepted else Reason.NOT_HELD,
            facts.applicable.excepted,
        )
    enforcing = tuple(
        environment
        for environment in facts.applicable.environments
        if environment.mode is Mode.ENFORCE
    )
    # Rule 3: lockdown and break-glass
    if enforcing and isinstance(facts.who, Agent) and get_active_lockdown(facts.snapshot):
        return DenyVerdict(Reason.LOCKED, enforcing)
    if isinstance(facts.who, Human) and is_break_glass_active(facts.snapshot, facts.now):
        return AllowVerdict(Reason.GLASS_BROKEN, facts.applicable.environments)
    remaining = tuple(
        environment
        for environment in facts.applicable.environments
        if not _is_own_work(environment, facts)
    )
    if not remaining:  # Rule 4: the requester's own work
        return AllowVerdict(Reason.OWN_WORK, facts.applicable.environments)
    enforced = tuple(environment for environment in remaining if environment.mode is Mode.ENFORCE)
    current = find_current_round(facts.act.digest, facts.snapshot)
    state = _evaluate_own_request(current, facts, enforced) if current else None
    # Rule 5: approved or confirmed
    if (
        current
        and state
        and state.phase is RequestPhase.USABLE
        and _satisfies_all_environments(state, enforced)
    ):
        return AllowVerdict(
            Reason.CONFIRMED if state.tally.confirmation else Reason.APPROVED,
            enforced,
            current,
            state,
        )
    if covering := _find_covering_approval(facts.deletion_act, facts, enforced):
        return AllowVerdict(
            Reason.CONFIRMED if covering[1].tally.confirmation else Reason.APPROVED,
            enforced,
            *covering,
        )
    if covering := _find_covering_approval(facts.namespace_deletion_act, facts, enforced):
        return AllowVerdict(Reason.COVERED, enforced, *covering)
    if not enforced:  # Rule 6: only environments in Audit mode apply
        return AllowVerdict(Reason.AUDIT, remaining)
    # Rule 7: deny everything else
    if isinstance(facts.change, ConfigResourceWrite) and facts.change.generated:
        return DenyVerdict(Reason.FORBIDDEN, enforced, sentence=_GENERATED)
    return _build_deny_verdict(facts, enforced, current, state)


def find_environments_requiring_approval(
    change: ProtectedChange,
    actor: Actor,
    user: UserInfo,
    snapshot: Snapshot,
    profile: Profile = Profile.STANDARD,
    losses: Losses | None = None,
) -> ApplicableEnvironments:
    """The environments that require approval for a deletion or a namespace relabel;
    `setting_changes.py` handles our custom resources. Raises CannotDecideError.

    `losses` are the target's, or None if they were not counted. A deletion that destroys no data
    requires approval if the target's kind is listed.
    """
    match change:
        case Deletion():
            return select_applicable_environments(
                find_environments_for_deletion(change, snapshot, actor, profile, losses),
                actor,
                user,
            )
        case NamespaceRelabel():
            return select_applicable_environments(
                find_environments_left_by_relabel(change, snapshot), actor, user
            )
        case AccessRequest(target=target):
            return select_applicable_environments(
                find_environments_for_access(target.namespace, snapshot), actor, user
            )
        case ConfigResourceWrite():
            raise TypeError("settings have rules of their own")


def is_dry_run_allowed(facts: DecisionFacts) -> bool:
    """Whether a dry run that only lacks approval is allowed with a warning.

    It stores nothing, so it needs no live read.

    Flux sends the real request, which opens the change request, only after its dry run has
    succeeded.
    """
    if isinstance(facts.change, ConfigResourceWrite):
        return not isinstance(facts.who, Agent)
    return isinstance(facts.change, NamespaceRelabel) and isinstance(facts.who, Machine)


def get_change_operation(change: ProtectedChange) -> Operation:
    match change:
        case Deletion():
            return Operation.UPDATE if change.stop else Operation.DELETE
        case NamespaceRelabel():
            return Operation.UPDATE
        case AccessRequest():
            return Operation.CREATE
        case ConfigResourceWrite(operation=operation):
            return operation


def find_current_round(digest: str, snapshot: Snapshot) -> ChangeRequest | None:
    """The change request with the highest round number for the act with this digest."""
    return max(snapshot.rounds.get(digest, ()), key=lambda request: request.round, default=None)


def get_change_losses(facts: DecisionFacts) -> Losses | None:
    """What the change would destroy permanently. None if that has not been counted yet."""
    if not isinstance(facts.change, Deletion) or facts.scale_to_zero:
        return Losses(volumes=0, load_balancers=0)
    fixed = get_static_losses(facts.change.target)
    return facts.losses.get(facts.change.target) if fixed is None else fixed


def may_be_own_work(facts: DecisionFacts) -> bool:
    """Whether an environment may allow the change as own work.

    A live read must confirm that, even if the change is allowed for another reason.
    """
    return any(_is_own_work(environment, facts) for environment in facts.applicable.environments)


def _is_own_work(environment: ProtectedEnvironment, facts: DecisionFacts) -> bool:
    change = facts.change
    return isinstance(change, Deletion) and is_own_work(
        environment,
        change,
        facts.created,
        list_creator_names(facts.who, facts.user.username),
        facts.now,
        facts.losses.get(change.target),
        facts.snapshot,
    )


def _evaluate_own_request(
    request: ChangeRequest, facts: DecisionFacts, environments: Environments
) -> RequestState:
    return evaluate_change_request(
        request,
        facts.snapshot,
        facts.now,
        environments=environments,
        who=facts.who,
        losses=get_change_losses(facts),
    )


def _satisfies_all_environments(state: RequestState, environments: Environments) -> bool:
    satisfied = {each.environment for each in state.tally.environments if each.satisfied}
    return state.tally.confirmation is not None or all(
        environment.meta.name in satisfied for environment in environments
    )


def _find_covering_approval(
    act: Act | None, facts: DecisionFacts, environments: Environments
) -> tuple[ChangeRequest, RequestState] | None:
    """The approved change request for a wider act of the same requester.

    It covers this change for as long as it is valid.
    """
    request = find_current_round(act.digest, facts.snapshot) if act else None
    if request is None:
        return None
    losses = facts.losses.get(request.target)
    state = evaluate_change_request(
        request, facts.snapshot, facts.now, environments=environments, who=facts.who, losses=losses
    )
    return (
        (request, state)
        if state.phase is RequestPhase.USABLE and _satisfies_all_environments(state, environments)
        else None
    )


def _build_deny_verdict(
    facts: DecisionFacts,
    environments: Environments,
    current: ChangeRequest | None,
    state: RequestState | None,
) -> DenyVerdict:
    if current is None or state is None:
        return DenyVerdict(Reason.PENDING, environments, next_round=1)
    match state.phase:
        case RequestPhase.REJECTED:
            rejected = state.tally.rejection.meta.created if state.tally.rejection else None
            until = rejected + facts.cool_off if rejected else None
            if until is None or facts.now < until:
                return DenyVerdict(
                    Reason.REJECTED, environments, current, state, sentence=state.why, until=until
                )
            return DenyVerdict(
                Reason.PENDING, environments, current, state, next_round=current.round + 1
            )
        case RequestPhase.ENDED:
            return DenyVerdict(
                Reason.PENDING, environments, current, state, next_round=current.round + 1
            )
        case RequestPhase.PENDING | RequestPhase.USABLE:
            return DenyVerdict(Reason.PENDING, environments, current, state)
