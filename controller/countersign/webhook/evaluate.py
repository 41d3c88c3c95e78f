"""From a request and a snapshot to a verdict, without I/O. It runs once from memory, and again
after a live look.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from typing import Final, Protocol

from countersign.api.protected_kinds import NAMESPACES, REVIEWERS, fixed_losses
from countersign.api.types import (
    AgentIdentity,
    Approval,
    Losses,
    Profile,
    ProtectedEnvironment,
    Reviewer,
    Target,
)
from countersign.cache.views import Question
from countersign.decision.classify import (
    Access,
    Deletion,
    GuardedChange,
    Relabelling,
    Setting,
    gives_up_address,
    stops,
)
from countersign.decision.config_changes import SettingHold, Writable, notes, setting_hold
from countersign.decision.config_validation import (
    NOTHING_FOUND,
    Findings,
    check_environment,
    check_identity,
    check_reviewer,
)
from countersign.decision.coverage import Hold
from countersign.decision.decide import (
    Facts,
    Permit,
    Verdict,
    Withhold,
    current_round,
    decide,
    holding,
    may_be_own_work,
)
from countersign.decision.emergency import glass_faults
from countersign.decision.identify import Actor, Agent
from countersign.decision.registration import registration_is_closed
from countersign.decision.request import Operation, Request, UserInfo
from countersign.decision.response import Reason
from countersign.decision.scale_to_zero import as_asked
from countersign.decision.snapshot import Snapshot
from countersign.decision.undo_window import kept_for, own_work_times
from countersign.kube.document import JsonObject, mapping, text
from countersign.signatures.statement import Act, act_of


class Parsers(Protocol):
    """Our own kinds from the JSON of a review.

    Raises CountersignError that names the field and the remedy.
    """

    def setting(
        self, resource: str, document: JsonObject
    ) -> AgentIdentity | Reviewer | ProtectedEnvironment: ...

    def approval(self, document: JsonObject) -> Approval: ...

    def without_room(self, identities: Iterable[AgentIdentity]) -> tuple[str, ...]:
        """The identities for which the guards have no room.

        The API server limits the length of an expression.
        """


_NO_DEFAULT: Final = (
    "Registering a Reviewer requires approval, but the ProtectedEnvironment `default`, which says who may approve that, is missing. "
    "Restore it with `helm upgrade --set default.registration=Closed`, then retry."
)

_NO_ROOM: Final = (
    "The AgentIdentities would list more names than the API server can match. "
    "Name agents by a group, a glob or all ServiceAccounts of a namespace, or delete unused AgentIdentities."
)

_BY_A_CONTROLLER: Final = "countersign: after this update, a controller would delete the object, so the update requires the same approval as a deletion"

_UNADDRESSED: Final = "countersign: without its load balancer, the Service permanently loses its address, so the update requires the same approval as a deletion"

_NO_EFFECT: Final = "spec.whenAgentsCanImpersonate has no effect. Set spec.protectFrom to also require approval from the people and ServiceAccounts that an agent could impersonate."

_LAST: Final = datetime.max.replace(tzinfo=UTC)


@dataclass(frozen=True, slots=True)
class Terms:
    """The settings of the installation that decisions depend on."""

    cool_off: timedelta
    our_namespace: str
    profile: Profile = Profile.STANDARD
    glass_ahead: timedelta = timedelta(minutes=5)


@dataclass(frozen=True, slots=True)
class ProtectedRequest:
    """A request that may require approval. `rule`: the agent rule that matched it, if any."""

    request: Request
    change: GuardedChange
    snapshot: Snapshot
    rule: str = ""


@dataclass(frozen=True, slots=True)
class Judged:
    """`findings`: the result of validating a setting.

    An error in them refuses the request, even if the verdict allows it.
    """

    facts: Facts
    verdict: Verdict
    findings: Findings = NOTHING_FOUND


@dataclass(frozen=True, slots=True)
class _Setting:
    """A parsed and validated change to one of our settings."""

    old: Writable | None
    new: Writable | None
    result: SettingHold
    findings: Findings


class Judge:
    def __init__(self, parsers: Parsers, terms: Terms) -> None:
        self._parsers = parsers
        self._terms = terms

    def judge(
        self,
        request: Request,
        change: GuardedChange,
        snapshot: Snapshot,
        now: datetime,
        losses: Mapping[Target, Losses],
    ) -> Judged:
        """Raises UnableError if the snapshot lacks what the rule needs, and CountersignError for an
        unreadable object of ours.
        """
        who = snapshot.directory.identify(request.user)
        findings, setting = NOTHING_FOUND, None
        if isinstance(change, Deletion):
            change = as_asked(change, request, who.key, snapshot, now)
        # Agents may never do this, so there is no need to parse it.
        if isinstance(change, Setting) and not isinstance(who, Agent):
            setting = self._setting(request, change, who, snapshot, now)
            hold, findings, closed_for_good = (
                setting.result.hold,
                setting.findings,
                setting.result.closed_for_good,
            )
        elif isinstance(change, Setting):
            hold, closed_for_good = Hold((), ()), False
        else:
            # Scaling to zero deletes no claims.
            counted = None if stops(request) else losses.get(change.target)
            hold, closed_for_good = (
                holding(change, who, request.user, snapshot, self._terms.profile, counted),
                False,
            )
        facts = Facts(
            who=who,
            user=request.user,
            change=change,
            snapshot=snapshot,
            now=now,
            cool_off=self._terms.cool_off,
            hold=hold,
            namespace=snapshot.namespaces.get(change.target.namespace)
            if change.target.namespace
            else None,
            created=_created(request),
            losses=losses,
        )
        verdict = (
            Withhold(Reason.FORBIDDEN, sentence=_NO_DEFAULT) if closed_for_good else decide(facts)
        )
        if (
            isinstance(verdict, Withhold)
            and isinstance(change, Deletion)
            and request.operation is Operation.UPDATE
            and not change.stop
        ):
            findings = Findings(
                warnings=(_UNADDRESSED if gives_up_address(request) else _BY_A_CONTROLLER,)
            )
        if setting is not None:
            told = notes(
                setting.old,
                setting.new,
                setting.result.weaker,
                passes=isinstance(verdict, Permit) and not request.dry_run,
            )
            findings = replace(
                findings, warnings=(*findings.warnings, *(f"countersign: {note}" for note in told))
            )
        return Judged(facts, verdict, findings)

    def _setting(
        self, request: Request, change: Setting, who: Actor, snapshot: Snapshot, now: datetime
    ) -> "_Setting":
        old = (
            self._parsers.setting(request.resource, request.old_object)
            if request.old_object is not None
            else None
        )
        new = (
            self._parsers.setting(request.resource, request.object)
            if request.object is not None
            else None
        )
        if change.operation is Operation.DELETE:
            new = None
        result: SettingHold = setting_hold(change, old, new, who, request.user, snapshot, now)
        findings = (
            self._check(new, snapshot, now, request.user) if new is not None else NOTHING_FOUND
        )
        if old is not None and findings.errors:
            known = set(self._check(old, snapshot, now, request.user).errors)
            findings = Findings(
                tuple(error for error in findings.errors if error not in known), findings.warnings
            )
        if isinstance(new, ProtectedEnvironment):
            before = old if isinstance(old, ProtectedEnvironment) else None
            faults = glass_faults(before, new, who, request.user, now, self._terms.glass_ahead)
            idle = (
                (_NO_EFFECT,)
                if "whenAgentsCanImpersonate" in mapping(request.object, "spec")
                else ()
            )
            findings = replace(
                findings, errors=(*findings.errors, *faults), warnings=(*findings.warnings, *idle)
            )
        return _Setting(old, new, result, findings)

    def _check(
        self,
        new: AgentIdentity | Reviewer | ProtectedEnvironment,
        snapshot: Snapshot,
        now: datetime,
        by: UserInfo,
    ) -> Findings:
        match new:
            case AgentIdentity():
                return self._with_room(
                    new,
                    snapshot,
                    check_identity(new, snapshot, our_namespace=self._terms.our_namespace, by=by),
                )
            case Reviewer():
                return check_reviewer(new, snapshot, now)
            case ProtectedEnvironment():
                return check_environment(
                    new, snapshot, closed=registration_is_closed(snapshot, now), now=now
                )

    def _with_room(self, new: AgentIdentity, snapshot: Snapshot, findings: Findings) -> Findings:
        """Refuse a new identity if it does not fit into the guards.

        Wider guards would send us other people's requests (invariant 8).
        """
        known = snapshot.identities.get(new.meta.name)
        # The API server sets creationTimestamp after admission. Without one, the new object would
        # count as the oldest.
        placed = replace(new, meta=known.meta if known else replace(new.meta, created=_LAST))
        if new.meta.name not in self._parsers.without_room(
            {**snapshot.identities, new.meta.name: placed}.values()
        ):
            return findings
        return replace(findings, errors=(*findings.errors, _NO_ROOM))


def question(judged: Judged) -> Question:
    """What the live look must read: the current and the next round, both for this act and for the
    deletion of the namespace.

    A look has read enough when the verdict that follows from it needs nothing more. Only then the
    current round is certainly the last one.
    """
    facts, target = judged.facts, judged.facts.change.target
    own_work = (
        isinstance(judged.verdict, Permit)
        and judged.verdict.reason is not Reason.GLASS_BROKEN
        and may_be_own_work(facts)
    )
    wanted = [*_names(facts.act, facts.snapshot)]
    losses = (
        (target,)
        if isinstance(facts.change, Deletion) and (own_work or fixed_losses(target) is None)
        else ()
    )
    if facts.deletion_act:
        wanted += _names(facts.deletion_act, facts.snapshot)
    if (act := facts.namespace_act) and (around := current_round(act.digest, facts.snapshot)):
        wanted += _names(act, facts.snapshot)
        losses = (*losses, around.target)
    return Question(
        tuple(wanted),
        _namespace(facts),
        losses,
        makers=own_work,
        all_requests=_may_register_freely(facts),
        disks=target if must_be_kept(judged) else None,
        replaced=_in_the_place_of_others(facts) if own_work else (),
    )


def _in_the_place_of_others(facts: Facts) -> tuple[Target, ...]:
    """The target and its namespace.

    What replaces something that people signed for is no own work.
    """
    target, around = facts.change.target, facts.namespace
    return (
        (target,)
        if around is None
        else (target, Target("", "v1", "namespaces", around.meta.name, uid=around.meta.uid))
    )


def must_be_kept(judged: Judged) -> bool:
    """Whether the deletion is approved or own work, and an environment says that its data must be
    kept.
    """
    if judged.facts.stop:
        return False
    if judged.verdict.reason is Reason.OWN_WORK:
        return own_work_times(judged.verdict.held)[1] > timedelta()
    approved = judged.verdict.request if isinstance(judged.verdict, Permit) else None
    return (
        approved is not None
        and isinstance(judged.facts.change, Deletion)
        and kept_for(approved, judged.facts.snapshot) > timedelta()
    )


def _names(act: Act, snapshot: Snapshot) -> Iterator[str]:
    """The current round's name, and those that the next round may have."""
    current = current_round(act.digest, snapshot)
    if current is not None:
        yield current.meta.name
    for name in act.names(current.round + 1 if current else 1):
        yield name
        holder = snapshot.requests.get(name)
        if holder is None or act_of(holder) == act.digest:
            return


def _may_register_freely(facts: Facts) -> bool:
    change = facts.change
    return (
        isinstance(change, Setting)
        and change.kind == REVIEWERS
        and not registration_is_closed(facts.snapshot, facts.now)
    )


def _namespace(facts: Facts) -> str:
    match facts.change:
        case Deletion(target=target, held_in=held_in) as deletion:
            return target.name if deletion.kind == NAMESPACES else held_in
        case Relabelling(target=target):
            return target.name
        case Access(target=target):
            return target.namespace
        case Setting():
            return ""


def _created(request: Request) -> datetime | None:
    written = text(request.old_object, "metadata", "creationTimestamp")
    try:
        return datetime.fromisoformat(written).astimezone(UTC) if written else None
    except ValueError:
        return None


def needs_count(judged: Judged) -> bool:
    """A change request is about to be opened, and which environments hold the deletion depends on
    the claims that go with it.
    """
    change, verdict = judged.facts.change, judged.verdict
    is_new = isinstance(verdict, Withhold) and verdict.next_round > 0
    return (
        is_new
        and isinstance(change, Deletion)
        and change.kind != NAMESPACES
        and fixed_losses(change.target) is None
    )


def is_forbidden(judged: Judged) -> bool:
    return isinstance(judged.verdict, Withhold) and judged.verdict.reason is Reason.FORBIDDEN
