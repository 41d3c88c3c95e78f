"""The admission decision: one pure function of all known facts.

It denies by default (invariant "denied unless a rule allows it"). Its verdict is not yet the
answer: the webhook can still deny an allowed change (webhook/allows.py), and allows some dry runs
that lack approval.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Final, assert_never

from countersign.api.overlap import Reach, find_reach
from countersign.api.protected_kinds import get_fixed_losses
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
    find_environments_for_access,
    find_environments_for_deletion,
    find_environments_for_write_access,
    select_applicable_environments,
)
from countersign.decision.emergency import get_active_lockdown, is_break_glass_active
from countersign.decision.identify import Actor, Agent, Human, Machine
from countersign.decision.open_requests import find_current_environments
from countersign.decision.own_work import OwnWorkCheck
from countersign.decision.queues import build_requester_queue_key
from countersign.decision.quorum import (
    RequestPhase,
    RequestState,
    evaluate_change_request,
    get_own_rejection,
)
from countersign.decision.rejections import find_rejection_in_cool_off, is_withdrawn_by_sponsor
from countersign.decision.request import Operation, UserInfo
from countersign.decision.response import Reason
from countersign.decision.snapshot import Snapshot
from countersign.decision.verdict import (
    AllowVerdict,
    AwaitingApproval,
    Denial,
    Forbidden,
    LockedDown,
    NeedsChangeRequest,
    Rejected,
    Verdict,
)
from countersign.signatures.statement import Act

_AGENT_WRITES_CONFIG: Final = "Agents may not create, change or delete Reviewers, AgentIdentities or ProtectedEnvironments, even with approval. Ask the person you work for to do it."

_DEFAULT_MISSING: Final = (
    "Registering a Reviewer requires approval, but the ProtectedEnvironment `default`, which says who may approve that, is missing. "
    "Restore it with `helm upgrade --set default.registration=Closed`, then retry."
)

_UNREGISTERED_AGENT: Final = (
    "This requires approval, and only a registered agent can request that. "
    "Tell the person you work for that an administrator must register your ServiceAccount as an agent."
)

_SUSPENDED: Final = (
    "A suspended agent has no write access. Stop your task, and tell the person you work for."
)

_GENERATED_NAME: Final = "This requires approval, and reviewers cannot approve a generated name. Set metadata.name instead of generateName, and retry."


@dataclass(frozen=True, slots=True)
class DecisionFacts:
    """The inputs of a decision."""

    who: Actor
    change: ProtectedChange
    snapshot: Snapshot
    now: datetime
    cool_off: timedelta
    """How long after a rejection its act, and any that destroys its object, cannot be requested."""
    applicable: ApplicableEnvironments
    namespace: Namespace | None = None
    """The namespace that contains the target. None for a cluster-scoped target."""
    created: datetime | None = None
    """The target's creationTimestamp."""
    losses: Mapping[Target, Losses] = field(default_factory=dict)
    """The losses of the target and of its namespace, if they have been counted."""
    unapprovable: bool = False
    """Nobody can approve this write to our custom resources, as when `default` is missing."""

    @property
    def act(self) -> Act:
        """What reviewers have to approve."""
        change = self.change
        digests = change.digests
        if isinstance(change, Deletion) and change.scale_to_zero:
            digests = change.scale_to_zero
        operation = get_change_operation(change)
        return Act(self.snapshot.cluster.uid, operation, change.target, digests, self.who.key)

    @property
    def is_scale_to_zero(self) -> bool:
        return isinstance(self.change, Deletion) and self.change.scale_to_zero is not None

    @property
    def reach(self) -> Reach:
        """What the change would destroy, as far as its losses are counted."""
        losses = get_losses(self) or Losses()
        return find_reach(get_change_operation(self.change), self.change.target, losses.dependents)

    @property
    def workload_deletion(self) -> Act | None:
        """For a scale to zero: the deletion of the same workload, whose approval covers it too."""
        if not self.is_scale_to_zero:
            return None
        return replace(self.act, operation=Operation.DELETE, change=self.change.digests)

    @property
    def namespace_deletion(self) -> Act | None:
        """For a deletion: the deletion of the target's namespace, whose approval covers it too."""
        if not isinstance(self.change, Deletion):
            return None
        if self.namespace is None or not self.change.target.namespace:
            return None
        meta = self.namespace.meta
        return Act(
            self.snapshot.cluster.uid,
            Operation.DELETE,
            Target("", "v1", "namespaces", meta.name, uid=meta.uid),
            Change(self.namespace.digest),
            self.who.key,
        )


@dataclass(frozen=True, slots=True)
class _Round:
    """The latest change request for an act, and its state in the environments that apply now."""

    request: ChangeRequest
    state: RequestState

    @property
    def is_approved(self) -> bool:
        return self.state.phase is RequestPhase.USABLE

    @property
    def reason(self) -> Reason:
        """Why this round allows its act, once it is approved."""
        if self.request.target.is_write_access:
            return Reason.HAS_ACCESS
        if self.state.tally.confirmation:
            return Reason.CONFIRMED
        return Reason.APPROVED


def decide_admission(facts: DecisionFacts) -> Verdict:
    """Allow or deny a protected change. The first rule that applies decides.

    1. Deny a write to our custom resources if an agent makes it, or if nobody could approve it.
    2. Allow if no environment requires approval from this requester.
    3. Deny everything that an environment enforces to an unregistered agent, and in a lockdown to
       every agent. Deny write access to a suspended one. During break-glass, allow humans everything.
    4. Allow the requester's own work.
    5. Allow if there is an approval or confirmation for this act, for deleting the workload that
       it scales to zero, or for deleting its namespace.
    6. Allow if only environments in Audit mode would deny it.
    7. Deny everything else.
    """
    # Rule 1: our custom resources
    if isinstance(facts.change, ConfigResourceWrite) and isinstance(facts.who, Agent):
        return Forbidden(sentence=_AGENT_WRITES_CONFIG)
    if facts.unapprovable:
        return Forbidden(sentence=_DEFAULT_MISSING)

    # Rule 2: no approval is required
    applicable = facts.applicable.environments
    if not applicable and facts.applicable.excepted:
        return AllowVerdict(Reason.EXCEPTED, facts.applicable.excepted)
    if not applicable:
        return AllowVerdict(Reason.NOT_HELD)

    # Rule 3: unregistered agents, lockdown and break-glass
    enforced = _select_enforcing(applicable)  # Audit mode never denies, even in a lockdown.
    if enforced and (denial := _deny_agent_despite_approval(facts, enforced)):
        return denial
    if isinstance(facts.who, Human) and is_break_glass_active(facts.snapshot, facts.now):
        return AllowVerdict(Reason.GLASS_BROKEN, applicable)

    # Rule 4: own work. Each environment has its own terms for it.
    remaining = tuple(each for each in applicable if not _is_own_work(each, facts))
    if not remaining:
        return AllowVerdict(Reason.OWN_WORK, applicable)

    # Rule 5: approvals. Environments in Audit mode add nothing to the quorum.
    enforcing = _select_enforcing(remaining)
    current = _evaluate_current_round(facts, enforcing)
    if current and current.is_approved:
        return AllowVerdict(current.reason, enforcing, current.request, current.state)
    if covering := _find_covering_approval(facts.workload_deletion, facts, enforcing):
        return AllowVerdict(covering.reason, enforcing, covering.request, covering.state)
    if covering := _find_covering_approval(facts.namespace_deletion, facts, enforcing):
        return AllowVerdict(Reason.COVERED, enforcing, covering.request, covering.state)

    # Rule 6: Audit mode
    if not enforcing:
        return AllowVerdict(Reason.AUDIT, remaining)

    # Rule 7: everything else
    return _deny(facts, enforcing, current)


def _select_enforcing(environments: Environments) -> Environments:
    return tuple(each for each in environments if each.mode is Mode.ENFORCE)


def _deny_agent_despite_approval(facts: DecisionFacts, environments: Environments) -> Denial | None:
    if not isinstance(facts.who, Agent):
        return None
    if not facts.who.is_registered:
        # It has no sponsor, so whoever runs it could approve its requests.
        return Forbidden(environments, sentence=_UNREGISTERED_AGENT)
    if lockdown := get_active_lockdown(facts.snapshot):
        return LockedDown(environments, lockdown=lockdown)
    # A policy denies the writes of a suspended agent, but only once the operator has written it.
    identities = (facts.snapshot.identities[name] for name in facts.who.identities)
    if facts.change.target.is_write_access and any(each.suspension for each in identities):
        return Forbidden(environments, sentence=_SUSPENDED)
    return None


def _is_own_work(environment: ProtectedEnvironment, facts: DecisionFacts) -> bool:
    if not isinstance(facts.change, Deletion):
        return False
    check = OwnWorkCheck(
        deletion=facts.change,
        created=facts.created,
        who=facts.who,
        now=facts.now,
        losses=facts.losses.get(facts.change.target),
        snapshot=facts.snapshot,
    )
    return check.passes_in(environment) and not _has_agent_asked_for_it(facts)


def _has_agent_asked_for_it(facts: DecisionFacts) -> bool:
    """Whether the change would destroy an object for which the agent has an unexpired request.

    Otherwise the agent could turn that object into own work, as by unmounting a PVC. This is only
    checked after the live read, which also finds the other reasons that a denial names.
    """
    snapshot = facts.snapshot
    if not (isinstance(facts.who, Agent) and snapshot.is_live):
        return False
    queued = snapshot.queues.list_unexpired(build_requester_queue_key(facts.who.key), facts.now)
    rounds = snapshot.rounds.get(facts.act.digest, ())  # Unlike the queue, these are read live.
    reach = facts.reach
    for request in (*queued, *rounds):
        asked_at = request.meta.created
        is_for_earlier_object = asked_at and facts.created and asked_at < facts.created
        if request.executed or facts.now >= request.expires_at or is_for_earlier_object:
            continue
        if reach.contains(request.reach) and not is_withdrawn_by_sponsor(request, snapshot):
            return True
    return False


def _evaluate_current_round(facts: DecisionFacts, environments: Environments) -> _Round | None:
    request = find_latest_change_request(facts.act.digest, facts.snapshot)
    if request is None:
        return None
    return _evaluate_round(request, facts, environments, get_losses(facts))


def _find_covering_approval(
    deletion: Act | None, facts: DecisionFacts, environments: Environments
) -> _Round | None:
    """The approved round of a deletion that includes this change, if there is one."""
    if deletion is None:
        return None
    request = find_latest_change_request(deletion.digest, facts.snapshot)
    if request is None:
        return None
    covering = _evaluate_round(request, facts, environments, facts.losses.get(request.target))
    if covering.is_approved:
        return covering
    return None


def _evaluate_round(
    request: ChangeRequest, facts: DecisionFacts, environments: Environments, losses: Losses | None
) -> _Round:
    state = evaluate_change_request(
        request, facts.snapshot, facts.now, environments=environments, who=facts.who, losses=losses
    )
    return _Round(request, state)


def _deny(facts: DecisionFacts, environments: Environments, current: _Round | None) -> Denial:
    """Choose the kind of denial for a change that lacks approval."""
    if isinstance(facts.change, ConfigResourceWrite) and facts.change.generated:
        return Forbidden(environments, sentence=_GENERATED_NAME)
    if rejection := find_rejection_in_cool_off(
        facts.reach, facts.who.key, facts.cool_off, facts.snapshot, facts.now
    ):
        state = evaluate_change_request(rejection.request, facts.snapshot, facts.now)
        until = rejection.at + facts.cool_off
        return Rejected(environments, change_request=rejection.request, state=state, until=until)
    if current is None:
        return NeedsChangeRequest(environments)
    request = current.request
    state = current.state
    match state.phase:
        case RequestPhase.PENDING if _is_shown_as_approved(request, facts):
            # Nobody would review it again. The next round records what applies now.
            return NeedsChangeRequest(environments, request, state)
        # USABLE cannot occur here, because rule 5 has returned for it.
        case RequestPhase.PENDING | RequestPhase.USABLE:
            return AwaitingApproval(environments, change_request=request, state=state)
        case RequestPhase.ENDED:
            return NeedsChangeRequest(environments, request, state)
        case RequestPhase.REJECTED:
            until = _compute_end_of_cool_off(request, state, facts)
            if facts.now >= until:
                return NeedsChangeRequest(environments, request, state)
            return Rejected(environments, change_request=request, state=state, until=until)


def _is_shown_as_approved(request: ChangeRequest, facts: DecisionFacts) -> bool:
    """Whether the operator counts it as approved. It sees neither the target nor who retries."""
    if request.meta.name not in facts.snapshot.approvals:
        return False
    known = find_current_environments(request, facts.snapshot)
    state = evaluate_change_request(request, facts.snapshot, facts.now, environments=known)
    return state.phase is RequestPhase.USABLE


def _compute_end_of_cool_off(
    request: ChangeRequest, state: RequestState, facts: DecisionFacts
) -> datetime:
    """That is now for a request that has ended with another one."""
    if state.tally.rejection is None:
        # The cache lacks the rejection that the status reports. No cool-off ends later than this.
        return request.expires_at + facts.cool_off
    if rejection := get_own_rejection(request, state):
        return (rejection.meta.created or facts.now) + facts.cool_off
    return facts.now


def find_environments_requiring_approval(
    change: ProtectedChange,
    who: Actor,
    user: UserInfo,
    snapshot: Snapshot,
    profile: Profile = Profile.STANDARD,
    losses: Losses | None = None,
) -> ApplicableEnvironments:
    """The environments that require approval from this requester for the change.

    `losses` are the target's, or None if they were not counted. A write to our custom resources
    is not accepted here: `config_changes.py` has its rules. Raises CannotDecideError.
    """
    match change:
        case Deletion():
            covering = find_environments_for_deletion(change, snapshot, who, profile, losses)
        case NamespaceRelabel():
            covering = find_environments_exited_by_label_change(change, snapshot)
        case AccessRequest(target=target) if target.is_write_access:
            covering = find_environments_for_write_access(target.namespace, who, snapshot)
        case AccessRequest():
            covering = find_environments_for_access(change.target.namespace, snapshot)
        case ConfigResourceWrite():
            raise TypeError("our custom resources have rules of their own")
        case _:
            assert_never(change)
    return select_applicable_environments(covering, who, user)


def is_dry_run_allowed(facts: DecisionFacts) -> bool:
    """Whether a dry run that only lacks approval is allowed with a warning.

    Flux sends the real request, which opens the change request, only after its dry run has
    succeeded. A dry run stores nothing, so it needs no live read.
    """
    if isinstance(facts.change, ConfigResourceWrite):
        return not isinstance(facts.who, Agent)
    return isinstance(facts.change, NamespaceRelabel) and isinstance(facts.who, Machine)


def get_change_operation(change: ProtectedChange) -> Operation:
    """The operation that the change's act and its change request name."""
    match change:
        case Deletion(scale_to_zero=None):
            return Operation.DELETE
        case Deletion() | NamespaceRelabel():
            return Operation.UPDATE
        case AccessRequest():
            return Operation.CREATE
        case ConfigResourceWrite():
            return change.operation


def find_latest_change_request(act_digest: str, snapshot: Snapshot) -> ChangeRequest | None:
    """The act's change request with the highest round number."""
    rounds = snapshot.rounds.get(act_digest, ())
    return max(rounds, key=lambda request: request.round, default=None)


def get_losses(facts: DecisionFacts) -> Losses | None:
    """The PVCs and load balancers that the change deletes. None if they are not counted yet."""
    if not isinstance(facts.change, Deletion) or facts.is_scale_to_zero:
        return Losses(volumes=0, load_balancers=0)  # It deletes nothing.
    target = facts.change.target
    return facts.losses.get(target, get_fixed_losses(target))


def is_approved_everywhere(facts: DecisionFacts) -> bool:
    """Whether the act's approvals suffice even if no environment counts it as own work."""
    current = _evaluate_current_round(facts, _select_enforcing(facts.applicable.environments))
    return current is not None and current.is_approved


def may_be_own_work(facts: DecisionFacts) -> bool:
    """Whether an environment may allow the change as own work.

    Such an environment requires no approval (rule 4). So a live read must confirm the own work even
    if the change is approved for the other environments (webhook/live_decision.py).
    """
    return any(_is_own_work(each, facts) for each in facts.applicable.environments)
