"""Gathers the facts of a decision from a request and a snapshot, and decides, without I/O.

It runs first on the cache, and again on each live read of step 3 (webhook/review.py).
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from typing import Final, Protocol

from countersign.api.types import (
    AgentIdentity,
    Approval,
    Losses,
    Mode,
    Profile,
    ProtectedEnvironment,
    Reviewer,
    Target,
)
from countersign.cache.views import LiveReadResult
from countersign.decision.classify import (
    ConfigResourceWrite,
    Deletion,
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
from countersign.decision.coverage import ApplicableEnvironments, add_protecting_finalizers
from countersign.decision.decide import (
    DecisionFacts,
    decide_admission,
    find_environments_requiring_approval,
)
from countersign.decision.emergency import validate_break_glass
from countersign.decision.identify import Actor, Agent
from countersign.decision.lockout import People
from countersign.decision.registration import do_new_reviewers_need_approval
from countersign.decision.request import Operation, Request, UserInfo
from countersign.decision.response import Reason
from countersign.decision.scale_to_zero import bind_workload_deletion
from countersign.decision.snapshot import Snapshot
from countersign.decision.undo_window import get_own_work_retention, get_retention_period
from countersign.decision.verdict import (
    AllowVerdict,
    DenyVerdict,
    Verdict,
)
from countersign.decision.write_access import build_write_access
from countersign.kube.document import JsonObject, get_mapping, get_string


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
    """How long after a rejection the same act cannot be requested again."""
    own_namespace: str
    profile: Profile = Profile.STANDARD
    glass_ahead: timedelta = timedelta(minutes=5)
    """How long before its start break-glass must be announced."""


@dataclass(frozen=True, slots=True)
class ProtectedRequest:
    """A request that may require approval."""

    request: Request
    """For the subresource `scale`, its old object is the workload itself."""
    change: ProtectedChange
    snapshot: Snapshot
    rule: str = ""
    """The agent rule that matched the request, if any."""


@dataclass(frozen=True, slots=True)
class Evaluation:
    """A verdict, and the facts behind it."""

    facts: DecisionFacts
    verdict: Verdict
    findings: ValidationFindings = NO_FINDINGS
    """Warnings for the requester, and the errors in a custom resource that they write.

    An error denies the request, even if the verdict allows it.
    """
    live_read: LiveReadResult | None = None
    """The live read that has confirmed the verdict. None until `decide_live` has run."""
    log_fields: Mapping[str, object] = field(default_factory=dict)
    """What the decision log says about the change, if it is allowed."""

    @property
    def is_allowed(self) -> bool:
        return isinstance(self.verdict, AllowVerdict)

    @property
    def is_enforced(self) -> bool:
        """Whether an environment in Enforce mode applies."""
        return any(each.mode is Mode.ENFORCE for each in self.facts.applicable.environments)

    @property
    def is_own_work(self) -> bool:
        """AUDIT counts too: any environment in Enforce mode has allowed the change as own work."""
        verdict = self.verdict
        return isinstance(verdict, AllowVerdict) and verdict.reason in (
            Reason.OWN_WORK,
            Reason.AUDIT,
        )

    @property
    def needs_retention(self) -> bool:
        """Whether the verdict allows a deletion whose data must be retained.

        That data is its volumes and, if it is approved, the history's copies of its objects.
        """
        verdict = self.verdict
        if not isinstance(verdict, AllowVerdict) or self.facts.is_scale_to_zero:
            return False
        if self.is_own_work:
            return get_own_work_retention(self.facts.applicable.environments) > timedelta()
        if verdict.change_request is None or not isinstance(self.facts.change, Deletion):
            return False
        return get_retention_period(verdict.change_request, self.facts.snapshot) > timedelta()


@dataclass(frozen=True, slots=True)
class _ConfigChange:
    """A parsed and validated change to an AgentIdentity, Reviewer or ProtectedEnvironment."""

    old: ConfigResource | None
    new: ConfigResource | None
    requirement: ConfigApprovalRequirement
    findings: ValidationFindings


class ChangeEvaluator:
    """Prepares the facts for `decide_admission`, and adds warnings and errors to its verdict.

    `read_people` returns the administrators and reviewers that RBAC names. With them, it checks
    that an AgentIdentity does not lock people out (decision/lockout.py).
    """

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
        snapshot: Snapshot,
        now: datetime,
        losses: Mapping[Target, Losses],
    ) -> Evaluation:
        """Find the environments that require approval for the change, and decide.

        `losses` has what has been counted so far, by target.

        Raises CannotDecideError if the snapshot lacks data that the decision needs, and
        CountersignError if one of our custom resources cannot be parsed.
        """
        who = snapshot.identify(request.user)
        counted = losses.get(change.target)

        # 1. Choose a workload's digests, so that a new replica count does not make a new act.
        # Access names the namespace's UID, which a live read may have corrected.
        if change.target.is_write_access:
            change = build_write_access(request, snapshot)
        elif isinstance(change, Deletion):
            change = add_protecting_finalizers(change, request, who, snapshot)
            change = bind_workload_deletion(change, request, who.key, snapshot, now)
            if change.scale_to_zero is not None:
                # What a deletion would take along has no bearing on which environments apply.
                counted = None

        # 2. Find the environments. Our custom resources have rules of their own.
        config = None
        if not isinstance(change, ConfigResourceWrite):
            applicable = find_environments_requiring_approval(
                change, who, request.user, snapshot, self._settings.profile, counted
            )
        elif isinstance(who, Agent):
            # Rule 1 of `decide_admission` denies this, so the object is not even parsed.
            applicable = ApplicableEnvironments((), ())
        else:
            config = self._evaluate_config_change(request, change, who, snapshot, now)
            applicable = config.requirement.applicable

        # 3. Decide.
        facts = DecisionFacts(
            who=who,
            change=change,
            snapshot=snapshot,
            now=now,
            cool_off=self._settings.cool_off,
            applicable=applicable,
            namespace=snapshot.namespaces.get(change.target.namespace),
            created=_parse_creation_time(request),
            losses=losses,
            unapprovable=config is not None and config.requirement.unapprovable,
        )
        verdict = decide_admission(facts)

        # 4. Add what the requester and the decision log should know.
        if config is not None:
            findings = _add_config_warnings(request, config, verdict)
            return Evaluation(facts, verdict, findings, log_fields=_describe_update(change, config))
        if isinstance(verdict, DenyVerdict):
            return Evaluation(facts, verdict, _warn_if_update_deletes(request, change))
        return Evaluation(facts, verdict)

    def _evaluate_config_change(
        self,
        request: Request,
        change: ConfigResourceWrite,
        who: Actor,
        snapshot: Snapshot,
        now: datetime,
    ) -> _ConfigChange:
        user = request.user
        old = self._parse_config_resource(request.resource, request.old_object)
        new = self._parse_config_resource(request.resource, request.object)
        if change.operation is Operation.DELETE:
            new = None
        requirement = find_approval_needed_for_config_change(
            change, old, new, who, user, snapshot, now
        )
        if new is None:
            return _ConfigChange(old, new, requirement, NO_FINDINGS)
        findings = self._validate_config_resource(new, snapshot, now, user)
        errors = findings.errors
        warnings = findings.warnings
        if old is not None and errors:
            # An error that the object already has must not block a change to something else.
            old_errors = set(self._validate_config_resource(old, snapshot, now, user).errors)
            errors = tuple(error for error in errors if error not in old_errors)
        if isinstance(new, ProtectedEnvironment):
            before = old if isinstance(old, ProtectedEnvironment) else None
            errors += validate_break_glass(before, new, who, user, now, self._settings.glass_ahead)
            if "whenAgentsCanImpersonate" in get_mapping(request.object, "spec"):
                warnings += (_OBSOLETE_FIELD_WARNING,)
        return _ConfigChange(old, new, requirement, ValidationFindings(errors, warnings))

    def _parse_config_resource(
        self, plural: str, document: JsonObject | None
    ) -> ConfigResource | None:
        if document is None:
            return None
        return self._parsers.parse_config_resource(plural, document)

    def _validate_config_resource(
        self, resource: ConfigResource, snapshot: Snapshot, now: datetime, user: UserInfo
    ) -> ValidationFindings:
        match resource:
            case AgentIdentity():
                findings = validate_agent_identity(
                    resource,
                    snapshot,
                    our_namespace=self._settings.own_namespace,
                    by=user,
                    bound=self._read_people(),
                )
                if self._fits_match_conditions(resource, snapshot):
                    return findings
                return replace(findings, errors=(*findings.errors, _TOO_MANY_AGENTS_DENIAL))
            case Reviewer():
                return validate_reviewer(resource, snapshot, now)
            case ProtectedEnvironment():
                return validate_environment(
                    resource,
                    snapshot,
                    new_reviewers_need_approval=do_new_reviewers_need_approval(snapshot, now),
                    now=now,
                )

    def _fits_match_conditions(self, identity: AgentIdentity, snapshot: Snapshot) -> bool:
        """Whether the match conditions have room for an AgentIdentity, after all older ones.

        The operator leaves out one that does not fit (policies/shards.py). It does not widen the
        conditions, because other users' requests would then depend on the webhook (invariant "fail
        closed").
        """
        name = identity.meta.name
        if stored := snapshot.identities.get(name):
            meta = stored.meta
        else:
            # Older identities get their room first, so the new one must sort after all of them.
            meta = replace(identity.meta, created=_MAX_DATETIME)
        identities = {**snapshot.identities, name: replace(identity, meta=meta)}
        return name not in self._parsers.find_identities_over_cel_size_limit(identities.values())


def _add_config_warnings(
    request: Request, config: _ConfigChange, verdict: Verdict
) -> ValidationFindings:
    is_allowed = isinstance(verdict, AllowVerdict) and not request.dry_run
    notes = build_config_change_warnings(
        config.old, config.new, config.requirement.weakenings, is_allowed=is_allowed
    )
    warnings = (*config.findings.warnings, *(f"countersign: {note}" for note in notes))
    return replace(config.findings, warnings=warnings)


def _describe_update(change: ProtectedChange, config: _ConfigChange) -> dict[str, object]:
    """The log's fields for an update of an environment or an agent."""
    weakens = config.requirement.weakens
    match config.old, config.new:
        case ProtectedEnvironment(), ProtectedEnvironment():
            return {"weakens": weakens, "changes": list(change.digests.lines)}
        case AgentIdentity(), AgentIdentity():
            return {"weakens": weakens}
        case _:
            return {}


def _warn_if_update_deletes(request: Request, change: ProtectedChange) -> ValidationFindings:
    """Tell the requester why an update is denied like a deletion."""
    if request.operation is not Operation.UPDATE:
        return NO_FINDINGS
    if not isinstance(change, Deletion) or change.scale_to_zero:
        return NO_FINDINGS
    if is_load_balancer_removal(request):
        return ValidationFindings(warnings=(_ADDRESS_LOSS_WARNING,))
    return ValidationFindings(warnings=(_CASCADE_WARNING,))


def _parse_creation_time(request: Request) -> datetime | None:
    written = get_string(request.old_object, "metadata", "creationTimestamp")
    if not written:
        return None
    try:
        return datetime.fromisoformat(written).astimezone(UTC)
    except ValueError:
        return None
