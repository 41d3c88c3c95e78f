"""Computes a verdict from a request and a cluster snapshot, without I/O. It runs once on the cache,
and again after a live read.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from typing import Final, Protocol

from countersign.api.protected_kinds import NAMESPACES, REVIEWERS, get_losses_known_without_counting
from countersign.api.types import (
    AgentIdentity,
    Approval,
    Losses,
    Profile,
    ProtectedEnvironment,
    Reviewer,
    Target,
)
from countersign.cache.views import LiveReadQuery
from countersign.decision.classify import (
    AccessRequest,
    ConfigResourceWrite,
    Deletion,
    NamespaceRelabel,
    ProtectedChange,
    is_load_balancer_removal,
)
from countersign.decision.config_changes import (
    ConfigApprovalRequirement,
    ConfigResource,
    build_config_change_warnings,
    find_approval_needed_for_config_change,
)
from countersign.decision.config_validation import (
    NO_FINDINGS,
    ValidationFindings,
    validate_agent_identity,
    validate_environment,
    validate_reviewer,
)
from countersign.decision.coverage import ApplicableEnvironments
from countersign.decision.decide import (
    DecisionFacts,
    decide_admission,
    find_environments_requiring_approval,
    find_latest_change_request,
    may_be_own_work,
)
from countersign.decision.emergency import validate_break_glass
from countersign.decision.identify import Actor, Agent
from countersign.decision.lockout import People
from countersign.decision.registration import do_new_reviewers_need_approval
from countersign.decision.request import Operation, Request, UserInfo
from countersign.decision.response import Reason
from countersign.decision.scale_to_zero import match_earlier_workload_deletion_request
from countersign.decision.snapshot import Snapshot
from countersign.decision.undo_window import get_own_work_retention, get_retention_period
from countersign.decision.verdict import (
    AllowVerdict,
    DenyVerdict,
    Forbidden,
    NeedsChangeRequest,
    Verdict,
)
from countersign.kube.document import JsonObject, get_mapping, get_string
from countersign.signatures.statement import Act, compute_act_digest


class ResourceParsers(Protocol):
    """Parses Countersign's custom resources from the JSON in an AdmissionReview.

    Raises a CountersignError that names the invalid field and how to fix it.
    """

    def parse_config_resource(
        self, resource: str, document: JsonObject
    ) -> AgentIdentity | Reviewer | ProtectedEnvironment: ...

    def parse_approval(self, document: JsonObject) -> Approval: ...

    def find_identities_over_cel_size_limit(
        self, identities: Iterable[AgentIdentity]
    ) -> tuple[str, ...]:
        """Return the AgentIdentities that do not fit into the match conditions.

        The API server limits the length of a CEL expression.
        """


_TOO_MANY_AGENTS_DENIAL: Final = (
    "The AgentIdentities would list more names than the API server can match. "
    "Name agents by a group, a glob or all ServiceAccounts of a namespace, or delete unused AgentIdentities."
)

_CASCADE_WARNING: Final = "countersign: after this update, a controller would delete the object, so the update requires the same approval as a deletion"

_ADDRESS_LOSS_WARNING: Final = "countersign: without its load balancer, the Service permanently loses its address, so the update requires the same approval as a deletion"

_OBSOLETE_FIELD_WARNING: Final = "spec.whenAgentsCanImpersonate has no effect. Set spec.protectFrom to also require approval from the people and ServiceAccounts that an agent could impersonate."

_MAX_DATETIME: Final = datetime.max.replace(tzinfo=UTC)


@dataclass(frozen=True, slots=True)
class DecisionSettings:
    """The settings of the installation that decisions depend on."""

    cool_off: timedelta
    own_namespace: str
    profile: Profile = Profile.STANDARD
    glass_ahead: timedelta = timedelta(minutes=5)


@dataclass(frozen=True, slots=True)
class ProtectedRequest:
    """A request that may require approval. `rule`: the agent rule that matched it, if any."""

    request: Request
    change: ProtectedChange
    snapshot: Snapshot
    rule: str = ""


@dataclass(frozen=True, slots=True)
class Evaluation:
    """A verdict and the facts behind it. `findings` is the result of validating one of
    Countersign's custom resources.

    An error in `findings` denies the request, even if the verdict allows it.
    """

    facts: DecisionFacts
    verdict: Verdict
    findings: ValidationFindings = NO_FINDINGS


@dataclass(frozen=True, slots=True)
class _ConfigChange:
    """A parsed and validated change to an AgentIdentity, Reviewer or ProtectedEnvironment."""

    old: ConfigResource | None
    new: ConfigResource | None
    result: ConfigApprovalRequirement
    findings: ValidationFindings


class ChangeEvaluator:
    def __init__(
        self,
        parsers: ResourceParsers,
        settings: DecisionSettings,
        read_people: Callable[[], People],
    ) -> None:
        self._read_people = read_people
        self._parsers = parsers
        self._settings = settings

    def evaluate_change(
        self,
        request: Request,
        change: ProtectedChange,
        cluster_state: Snapshot,
        now: datetime,
        losses: Mapping[Target, Losses],
    ) -> Evaluation:
        """Raises CannotDecideError if the snapshot lacks data that the decision needs, and
        CountersignError if one of Countersign's custom resources cannot be parsed.
        """
        who = cluster_state.directory.identify_user(request.user)
        findings, setting = NO_FINDINGS, None
        if isinstance(change, Deletion):
            change = match_earlier_workload_deletion_request(
                change, request, who.key, cluster_state, now
            )
        # Agents may never change Countersign's custom resources, so the object is parsed only for
        # other requesters.
        if isinstance(change, ConfigResourceWrite) and not isinstance(who, Agent):
            setting = self._evaluate_config_resource_change(
                request, change, who, cluster_state, now
            )
            applicable, findings, closed_for_good = (
                setting.result.applicable,
                setting.findings,
                setting.result.unapprovable,
            )
        elif isinstance(change, ConfigResourceWrite):
            applicable, closed_for_good = ApplicableEnvironments((), ()), False
        else:
            # Scaling to zero deletes no PVCs.
            is_stop = isinstance(change, Deletion) and change.scale_to_zero is not None
            counted = None if is_stop else losses.get(change.target)
            applicable, closed_for_good = (
                find_environments_requiring_approval(
                    change, who, request.user, cluster_state, self._settings.profile, counted
                ),
                False,
            )
        facts = DecisionFacts(
            who=who,
            user=request.user,
            change=change,
            snapshot=cluster_state,
            now=now,
            cool_off=self._settings.cool_off,
            applicable=applicable,
            namespace=cluster_state.namespaces.get(change.target.namespace)
            if change.target.namespace
            else None,
            created=_parse_creation_time(request),
            losses=losses,
            unapprovable=closed_for_good,
        )
        verdict = decide_admission(facts)
        if (
            isinstance(verdict, DenyVerdict)
            and isinstance(change, Deletion)
            and request.operation is Operation.UPDATE
            and not change.scale_to_zero
        ):
            findings = ValidationFindings(
                warnings=(
                    _ADDRESS_LOSS_WARNING
                    if is_load_balancer_removal(request)
                    else _CASCADE_WARNING,
                )
            )
        if setting is not None:
            warnings = build_config_change_warnings(
                setting.old,
                setting.new,
                setting.result.weakenings,
                is_allowed=isinstance(verdict, AllowVerdict) and not request.dry_run,
            )
            findings = replace(
                findings,
                warnings=(*findings.warnings, *(f"countersign: {note}" for note in warnings)),
            )
        return Evaluation(facts, verdict, findings)

    def _evaluate_config_resource_change(
        self,
        request: Request,
        change: ConfigResourceWrite,
        requester: Actor,
        cluster_state: Snapshot,
        now: datetime,
    ) -> "_ConfigChange":
        old = (
            self._parsers.parse_config_resource(request.resource, request.old_object)
            if request.old_object is not None
            else None
        )
        new = (
            self._parsers.parse_config_resource(request.resource, request.object)
            if request.object is not None
            else None
        )
        if change.operation is Operation.DELETE:
            new = None
        result: ConfigApprovalRequirement = find_approval_needed_for_config_change(
            change, old, new, requester, request.user, cluster_state, now
        )
        findings = (
            self._validate_config_resource(new, cluster_state, now, request.user)
            if new is not None
            else NO_FINDINGS
        )
        if old is not None and findings.errors:
            known = set(
                self._validate_config_resource(old, cluster_state, now, request.user).errors
            )
            findings = ValidationFindings(
                tuple(error for error in findings.errors if error not in known), findings.warnings
            )
        if isinstance(new, ProtectedEnvironment):
            before = old if isinstance(old, ProtectedEnvironment) else None
            faults = validate_break_glass(
                before, new, requester, request.user, now, self._settings.glass_ahead
            )
            idle = (
                (_OBSOLETE_FIELD_WARNING,)
                if "whenAgentsCanImpersonate" in get_mapping(request.object, "spec")
                else ()
            )
            findings = replace(
                findings, errors=(*findings.errors, *faults), warnings=(*findings.warnings, *idle)
            )
        return _ConfigChange(old, new, result, findings)

    def _validate_config_resource(
        self,
        new_resource: AgentIdentity | Reviewer | ProtectedEnvironment,
        cluster_state: Snapshot,
        now: datetime,
        user: UserInfo,
    ) -> ValidationFindings:
        match new_resource:
            case AgentIdentity():
                return self._check_identity_size_limit(
                    new_resource,
                    cluster_state,
                    validate_agent_identity(
                        new_resource,
                        cluster_state,
                        our_namespace=self._settings.own_namespace,
                        by=user,
                        bound=self._read_people(),
                    ),
                )
            case Reviewer():
                return validate_reviewer(new_resource, cluster_state, now)
            case ProtectedEnvironment():
                return validate_environment(
                    new_resource,
                    cluster_state,
                    new_reviewers_need_approval=do_new_reviewers_need_approval(cluster_state, now),
                    now=now,
                )

    def _check_identity_size_limit(
        self,
        new_identity: AgentIdentity,
        cluster_state: Snapshot,
        validation_findings: ValidationFindings,
    ) -> ValidationFindings:
        """Deny an AgentIdentity that does not fit into the match conditions.

        Broader conditions would send other users' requests to the webhook (invariant 8).
        """
        known = cluster_state.identities.get(new_identity.meta.name)
        # The API server sets creationTimestamp after admission. Without one, the new object would
        # count as the oldest.
        placed = replace(
            new_identity,
            meta=known.meta if known else replace(new_identity.meta, created=_MAX_DATETIME),
        )
        if new_identity.meta.name not in self._parsers.find_identities_over_cel_size_limit(
            {**cluster_state.identities, new_identity.meta.name: placed}.values()
        ):
            return validation_findings
        return replace(
            validation_findings, errors=(*validation_findings.errors, _TOO_MANY_AGENTS_DENIAL)
        )


def list_objects_to_read_uncached(evaluation: Evaluation) -> LiveReadQuery:
    """Return what the live read must fetch: the current and the next round, both for this act and
    for the deletion of its namespace.

    A live read is complete when the resulting verdict needs no further data. Only then is the
    current round known to be the latest.
    """
    facts, target = evaluation.facts, evaluation.facts.change.target
    own_work = (
        isinstance(evaluation.verdict, AllowVerdict)
        and evaluation.verdict.reason is not Reason.GLASS_BROKEN
        and may_be_own_work(facts)
    )
    wanted = [*_list_current_and_next_request_names(facts.act, facts.snapshot)]
    losses = (
        (target,)
        if isinstance(facts.change, Deletion)
        and (own_work or get_losses_known_without_counting(target) is None)
        else ()
    )
    if facts.workload_deletion:
        wanted += _list_current_and_next_request_names(facts.workload_deletion, facts.snapshot)
    if (act := facts.namespace_deletion) and (
        around := find_latest_change_request(act.digest, facts.snapshot)
    ):
        wanted += _list_current_and_next_request_names(act, facts.snapshot)
        losses = (*losses, around.target)
    return LiveReadQuery(
        tuple(wanted),
        _get_affected_namespace(facts),
        losses,
        with_creators=own_work,
        all_requests=_is_initial_reviewer_setup(facts),
        volumes_of=target if needs_data_retention(evaluation) else None,
        recreated=_list_possibly_recreated_targets(facts) if own_work else (),
    )


def _list_possibly_recreated_targets(decision_inputs: DecisionFacts) -> tuple[Target, ...]:
    """Return the target and its namespace.

    An object that was recreated after an approved deletion does not count as own work.
    """
    target, around = decision_inputs.change.target, decision_inputs.namespace
    return (
        (target,)
        if around is None
        else (target, Target("", "v1", "namespaces", around.meta.name, uid=around.meta.uid))
    )


def needs_data_retention(evaluation: Evaluation) -> bool:
    """Whether the deletion is approved or own work, and an environment requires its data to be
    retained.
    """
    if evaluation.facts.scale_to_zero:
        return False
    if evaluation.verdict.reason is Reason.OWN_WORK:
        return get_own_work_retention(evaluation.verdict.environments) > timedelta()
    approved = (
        evaluation.verdict.change_request if isinstance(evaluation.verdict, AllowVerdict) else None
    )
    return (
        approved is not None
        and isinstance(evaluation.facts.change, Deletion)
        and get_retention_period(approved, evaluation.facts.snapshot) > timedelta()
    )


def _list_current_and_next_request_names(
    requested_change: Act, cluster_state: Snapshot
) -> Iterator[str]:
    """Yield the name of the current round's change request, and the names that the next round's may
    have.
    """
    current = find_latest_change_request(requested_change.digest, cluster_state)
    if current is not None:
        yield current.meta.name
    for name in requested_change.list_request_names(current.round + 1 if current else 1):
        yield name
        holder = cluster_state.requests.get(name)
        if holder is None or compute_act_digest(holder) == requested_change.digest:
            return


def _is_initial_reviewer_setup(decision_inputs: DecisionFacts) -> bool:
    change = decision_inputs.change
    return (
        isinstance(change, ConfigResourceWrite)
        and change.kind == REVIEWERS
        and not do_new_reviewers_need_approval(decision_inputs.snapshot, decision_inputs.now)
    )


def _get_affected_namespace(decision_inputs: DecisionFacts) -> str:
    match decision_inputs.change:
        case Deletion(target=target, protecting_namespace=held_in) as deletion:
            return target.name if deletion.kind == NAMESPACES else held_in
        case NamespaceRelabel(target=target):
            return target.name
        case AccessRequest(target=target):
            return target.namespace
        case ConfigResourceWrite():
            return ""


def _parse_creation_time(request: Request) -> datetime | None:
    written = get_string(request.old_object, "metadata", "creationTimestamp")
    try:
        return datetime.fromisoformat(written).astimezone(UTC) if written else None
    except ValueError:
        return None


def must_count_pvcs_before_deciding(evaluation: Evaluation) -> bool:
    """Whether a change request is about to be opened, and the environments that protect the target
    depend on the PVCs that are deleted with it.
    """
    change, verdict = evaluation.facts.change, evaluation.verdict
    return (
        isinstance(verdict, NeedsChangeRequest)
        and isinstance(change, Deletion)
        and change.kind != NAMESPACES
        and get_losses_known_without_counting(change.target) is None
    )


def is_denied_as_forbidden(evaluation: Evaluation) -> bool:
    return isinstance(evaluation.verdict, Forbidden)
