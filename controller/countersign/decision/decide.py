"""The admission decision: one pure function of all known facts, which denies by default (invariant
1).
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Final, TypeAlias

from countersign.api.protected_kinds import get_losses_known_without_counting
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
    find_environments_exited_by_label_change,
    find_environments_for_deletion,
    find_environments_for_service_account_use,
    select_applicable_environments,
)
from countersign.decision.emergency import get_active_lockdown, is_break_glass_active
from countersign.decision.identify import Actor, Agent, Human, Machine
from countersign.decision.own_work import is_recently_created_by_requester, list_creator_names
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
    def change_to_approve(self) -> Act:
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
    def equivalent_deletion_to_approve(self) -> Act | None:
        """For a scale to zero: the deletion of the same object, whose approval also covers scaling
        to zero.
        """
        return (
            replace(self.change_to_approve, operation=Operation.DELETE, change=self.change.change)
            if self.scale_to_zero
            else None
        )

    @property
    def namespace_deletion_to_approve(self) -> Act | None:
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


def decide_admission(decision_inputs: DecisionFacts) -> Verdict:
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
    if isinstance(decision_inputs.change, ConfigResourceWrite) and isinstance(
        decision_inputs.who, Agent
    ):
        return DenyVerdict(Reason.FORBIDDEN, sentence=_AGENT_ON_SETTINGS)
    # Rule 2: allow if no environment requires approval
    if not decision_inputs.applicable.environments:
        return AllowVerdict(
            Reason.EXCEPTED if decision_inputs.applicable.excepted else Reason.NOT_HELD,
            decision_inputs.applicable.excepted,
        )
    enforcing = tuple(
        environment
        for environment in decision_inputs.applicable.environments
        if environment.mode is Mode.ENFORCE
    )
    # Rule 3: deny agents during a lockdown, and allow people during break-glass
    if (
        enforcing
        and isinstance(decision_inputs.who, Agent)
        and get_active_lockdown(decision_inputs.snapshot)
    ):
        return DenyVerdict(Reason.LOCKED, enforcing)
    if isinstance(decision_inputs.who, Human) and is_break_glass_active(
        decision_inputs.snapshot, decision_inputs.now
    ):
        return AllowVerdict(Reason.GLASS_BROKEN, decision_inputs.applicable.environments)
    remaining = tuple(
        environment
        for environment in decision_inputs.applicable.environments
        if not _is_recently_created_by_requester(environment, decision_inputs)
    )
    if not remaining:  # Rule 4: allow deleting objects that the requester recently created
        return AllowVerdict(Reason.OWN_WORK, decision_inputs.applicable.environments)
    enforced = tuple(environment for environment in remaining if environment.mode is Mode.ENFORCE)
    current = find_latest_change_request(
        decision_inputs.change_to_approve.digest, decision_inputs.snapshot
    )
    state = (
        _evaluate_requesters_change_request(current, decision_inputs, enforced) if current else None
    )
    # Rule 5: allow if reviewers approved the change, or its requester confirmed it with their key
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
    if covering := _find_approval_of_broader_change(
        decision_inputs.equivalent_deletion_to_approve, decision_inputs, enforced
    ):
        return AllowVerdict(
            Reason.CONFIRMED if covering[1].tally.confirmation else Reason.APPROVED,
            enforced,
            *covering,
        )
    if covering := _find_approval_of_broader_change(
        decision_inputs.namespace_deletion_to_approve, decision_inputs, enforced
    ):
        return AllowVerdict(Reason.COVERED, enforced, *covering)
    if not enforced:  # Rule 6: allow if all environments that apply are in Audit mode
        return AllowVerdict(Reason.AUDIT, remaining)
    # Rule 7: deny everything else
    if isinstance(decision_inputs.change, ConfigResourceWrite) and decision_inputs.change.generated:
        return DenyVerdict(Reason.FORBIDDEN, enforced, sentence=_GENERATED)
    return _build_deny_verdict(decision_inputs, enforced, current, state)


def find_environments_requiring_approval(
    change: ProtectedChange,
    actor: Actor,
    user: UserInfo,
    cluster_state: Snapshot,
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
                find_environments_for_deletion(change, cluster_state, actor, profile, losses),
                actor,
                user,
            )
        case NamespaceRelabel():
            return select_applicable_environments(
                find_environments_exited_by_label_change(change, cluster_state), actor, user
            )
        case AccessRequest(target=target):
            return select_applicable_environments(
                find_environments_for_service_account_use(target.namespace, cluster_state),
                actor,
                user,
            )
        case ConfigResourceWrite():
            raise TypeError("settings have rules of their own")


def is_dry_run_allowed(decision_inputs: DecisionFacts) -> bool:
    """Whether a dry run that only lacks approval is allowed with a warning.

    It stores nothing, so it needs no live read.

    Flux sends the real request, which opens the change request, only after its dry run has
    succeeded.
    """
    if isinstance(decision_inputs.change, ConfigResourceWrite):
        return not isinstance(decision_inputs.who, Agent)
    return isinstance(decision_inputs.change, NamespaceRelabel) and isinstance(
        decision_inputs.who, Machine
    )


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


def find_latest_change_request(change_digest: str, cluster_state: Snapshot) -> ChangeRequest | None:
    """The change request with the highest round number for the act with this digest."""
    return max(
        cluster_state.rounds.get(change_digest, ()), key=lambda request: request.round, default=None
    )


def get_permanent_losses_of_change(decision_inputs: DecisionFacts) -> Losses | None:
    """What the change would destroy permanently. None if that has not been counted yet."""
    if not isinstance(decision_inputs.change, Deletion) or decision_inputs.scale_to_zero:
        return Losses(volumes=0, load_balancers=0)
    fixed = get_losses_known_without_counting(decision_inputs.change.target)
    return decision_inputs.losses.get(decision_inputs.change.target) if fixed is None else fixed


def may_be_allowed_as_deletion_by_creator(decision_inputs: DecisionFacts) -> bool:
    """Whether an environment may allow the change as own work.

    A live read must confirm that, even if the change is allowed for another reason.
    """
    return any(
        _is_recently_created_by_requester(environment, decision_inputs)
        for environment in decision_inputs.applicable.environments
    )


def _is_recently_created_by_requester(
    environment: ProtectedEnvironment, decision_inputs: DecisionFacts
) -> bool:
    change = decision_inputs.change
    return isinstance(change, Deletion) and is_recently_created_by_requester(
        environment,
        change,
        decision_inputs.created,
        list_creator_names(decision_inputs.who, decision_inputs.user.username),
        decision_inputs.now,
        decision_inputs.losses.get(change.target),
        decision_inputs.snapshot,
    )


def _evaluate_requesters_change_request(
    request: ChangeRequest, decision_inputs: DecisionFacts, environments: Environments
) -> RequestState:
    return evaluate_change_request(
        request,
        decision_inputs.snapshot,
        decision_inputs.now,
        environments=environments,
        who=decision_inputs.who,
        losses=get_permanent_losses_of_change(decision_inputs),
    )


def _satisfies_all_environments(request_state: RequestState, environments: Environments) -> bool:
    satisfied = {
        each.environment for each in request_state.tally.environments if each.has_enough_approvals
    }
    return request_state.tally.confirmation is not None or all(
        environment.meta.name in satisfied for environment in environments
    )


def _find_approval_of_broader_change(
    requested_change: Act | None, decision_inputs: DecisionFacts, environments: Environments
) -> tuple[ChangeRequest, RequestState] | None:
    """The approved change request for a wider act of the same requester.

    It covers this change for as long as it is valid.
    """
    request = (
        find_latest_change_request(requested_change.digest, decision_inputs.snapshot)
        if requested_change
        else None
    )
    if request is None:
        return None
    losses = decision_inputs.losses.get(request.target)
    state = evaluate_change_request(
        request,
        decision_inputs.snapshot,
        decision_inputs.now,
        environments=environments,
        who=decision_inputs.who,
        losses=losses,
    )
    return (
        (request, state)
        if state.phase is RequestPhase.USABLE and _satisfies_all_environments(state, environments)
        else None
    )


def _build_deny_verdict(
    decision_inputs: DecisionFacts,
    environments: Environments,
    latest_request: ChangeRequest | None,
    request_state: RequestState | None,
) -> DenyVerdict:
    if latest_request is None or request_state is None:
        return DenyVerdict(Reason.PENDING, environments, next_round=1)
    match request_state.phase:
        case RequestPhase.REJECTED:
            rejected = (
                request_state.tally.rejection.meta.created
                if request_state.tally.rejection
                else None
            )
            until = rejected + decision_inputs.cool_off if rejected else None
            if until is None or decision_inputs.now < until:
                return DenyVerdict(
                    Reason.REJECTED,
                    environments,
                    latest_request,
                    request_state,
                    sentence=request_state.why,
                    until=until,
                )
            return DenyVerdict(
                Reason.PENDING,
                environments,
                latest_request,
                request_state,
                next_round=latest_request.round + 1,
            )
        case RequestPhase.ENDED:
            return DenyVerdict(
                Reason.PENDING,
                environments,
                latest_request,
                request_state,
                next_round=latest_request.round + 1,
            )
        case RequestPhase.PENDING | RequestPhase.USABLE:
            return DenyVerdict(Reason.PENDING, environments, latest_request, request_state)
