"""One admission review, from request to answer.

It never raises, and only a proven case is an allow.

1. identify and classify   2. judge from memory   3. look live before any allow   4. write the change request of a refusal
5. record, then answer
"""

import asyncio
import logging
from collections.abc import Sequence
from dataclasses import dataclass, replace

from countersign.api.protected_kinds import KINDS, NAMESPACES
from countersign.api.types import ChangeRequest, Losses, Target
from countersign.cache.views import Look, Question
from countersign.decision import denial
from countersign.decision.advice import advice
from countersign.decision.classify import (
    Countersigning,
    Deletion,
    Entering,
    GuardedChange,
    Misunderstood,
    NotGuarded,
    Relabelling,
    Setting,
    Shrinking,
    Stopping,
    classify,
    deletion_of,
    leaves_no_replica,
)
from countersign.decision.confirmation import may_confirm
from countersign.decision.decide import Permit, Withhold, dry_run_passes, losses_of, operation_of
from countersign.decision.earlier_signatures import ended_before
from countersign.decision.emergency import lockdown_in
from countersign.decision.identify import Agent
from countersign.decision.limits import Full
from countersign.decision.quorum import standing
from countersign.decision.request import Operation, Request
from countersign.decision.response import Answer, Reason
from countersign.decision.snapshot import Snapshot
from countersign.decision.statefulset_retention import POLICY, claims_of, dropped
from countersign.kube.document import text, uid_of
from countersign.kube.errors import CountersignError, UnableError
from countersign.webhook.agent_rules import Door, by_rule, refused_at_once
from countersign.webhook.annotations import saying, with_context
from countersign.webhook.approvals import JustSigned, NewApprovals
from countersign.webhook.change_requests import Opening, required_signatures
from countersign.webhook.dependencies import LOOK_SECONDS, Outside, StoreUnwritableError
from countersign.webhook.evaluate import (
    Judge,
    Judged,
    is_forbidden,
    must_be_kept,
    needs_count,
    question,
)

_log = logging.getLogger(__name__)

_WRITE_SECONDS = 3.0

_LAST_LOOK = 1.0  # seconds of a decision that remain after it has waited for the operator

_ALTHOUGH_HELD = frozenset({Reason.OWN_WORK, Reason.APPROVED, Reason.CONFIRMED, Reason.COVERED})
"""Why a change passes although an environment that enforces holds the requester back."""

BY_APPROVAL = frozenset({Reason.APPROVED, Reason.CONFIRMED, Reason.COVERED})
"""The history leaves these requests to the decision, which records them when it allows them."""

_ATTEMPTS = 4  # the most looks for one decision; each may find that more must be read


class Review:
    """The service behind /validate and /rules."""

    def __init__(self, outside: Outside, judge: Judge, opening: Opening, door: Door) -> None:
        self._door = door
        self._outside = outside
        self._judge = judge
        self._opening = opening
        self._just_signed = JustSigned(outside.clock)
        self._approvals = NewApprovals(outside, self._just_signed)

    def ready(self) -> str:
        """Why the service cannot answer reviews now, or an empty text."""
        try:
            self._outside.state.snapshot()
        except UnableError as error:
            return str(error)
        return ""

    async def review(self, request: Request, *, deadline: float, rules: bool = False) -> Answer:
        """`deadline` is on the clock's monotonic scale, seconds.

        `rules`: the API server sent it because it meets a row of the table.
        """
        started = self._outside.clock.monotonic()
        answer = await self._safely(request, deadline, rules=rules)
        seconds = self._outside.clock.monotonic() - started
        answer = self._outside.recorded(request, answer, seconds) or self._with_requester(
            request, denial.unable("the decision could not be recorded.")
        )
        if self._outside.history and _is_left_to_us(request, answer, rules=rules):
            await self._outside.history.keep_allowed(request)
        self._outside.metrics.decided(
            allowed=answer.allowed, reason=answer.reason.value, seconds=seconds
        )
        if "rule" in answer.audit and not answer.allowed and not request.dry_run:
            self._outside.metrics.refused_by(answer.audit["rule"])
        if answer.reason is Reason.AUDIT and not request.dry_run:
            self._outside.metrics.would_refuse(answer.audit["environments"].split(","))
        return answer

    async def rehearse(self, dry_run: Request, *, deadline: float, rules: bool) -> Answer:
        """The answer to a dry run that nobody has sent: it is neither recorded nor counted."""
        return await self._safely(dry_run, deadline, rules=rules)

    async def _safely(self, request: Request, deadline: float, *, rules: bool) -> Answer:
        try:
            return await self._answer(request, deadline, rules=rules)
        except UnableError as error:
            return self._with_requester(request, denial.unable(str(error)))
        except CountersignError as error:
            return self._with_requester(request, denial.invalid((str(error),)))
        except Exception:  # noqa: BLE001  # invariant 1: every error is a refusal
            _log.exception("review %s failed", request.uid)
            return self._with_requester(
                request, denial.unable("an internal error; see the webhook's log.")
            )

    def _with_requester(self, request: Request, answer: Answer) -> Answer:
        """A refusal without a verdict, with the requester if it is known."""
        try:
            return with_context(
                request, self._outside.state.snapshot(), Withhold(answer.reason), answer=answer
            )
        # The cluster is not known yet, which usually is the reason of the refusal.
        except UnableError:
            return _without_context(answer)
        except Exception:  # noqa: BLE001  # a refusal stays a refusal, even if we cannot tell who asked
            _log.exception("finding the requester of review %s failed", request.uid)
            return _without_context(answer)

    async def _answer(self, request: Request, deadline: float, *, rules: bool) -> Answer:
        snapshot = self._outside.state.snapshot()
        # At both paths, so that nobody is asked to sign for it.
        if refused := refused_at_once(request, snapshot):
            return refused
        if rules:
            return await self._by_rules(request, deadline)
        match classify(request):  # 1
            case NotGuarded():
                return with_context(request, snapshot, Permit(Reason.NOT_GUARDED))
            case Misunderstood(why=why):
                return with_context(
                    request, snapshot, Withhold(Reason.UNKNOWN), answer=denial.unknown(why)
                )
            case Countersigning():
                return await self._countersigned(request, deadline)
            case Shrinking() as change:
                return await self._shrinking(request, change, snapshot, deadline)
            case Entering():
                return await self._by_rules(request, deadline)
            case Stopping(target=target):
                return await self._stopping(request, target, snapshot, deadline)
            case (Deletion() | Relabelling() | Setting()) as change:
                return await self._guarded(request, change, snapshot, deadline)

    async def _guarded(
        self, request: Request, change: GuardedChange, snapshot: Snapshot, deadline: float
    ) -> Answer:
        judged = self._judge.judge(request, change, snapshot, self._outside.clock.now(), {})  # 2
        if judged.findings.errors and not is_forbidden(judged):
            return with_context(
                request,
                judged.facts.snapshot,
                Withhold(Reason.INVALID),
                answer=denial.invalid(judged.findings.errors),
            )
        if needs_count(judged):
            counted = {change.target: await self._losses(judged, deadline)}
            judged = self._judge.judge(
                request, change, self._outside.state.snapshot(), self._outside.clock.now(), counted
            )
        look: Look | None = None
        if isinstance(judged.verdict, Permit) or self._may_be_signed(judged.verdict):  # 3
            judged, look = await self._look(request, judged, question(judged), deadline)
            if await self._waited(request, judged, deadline):
                # Meanwhile, somebody may have rejected it (invariant 6).
                judged, look = await self._look(request, judged, question(judged), deadline)
        for _ in range(_ATTEMPTS):
            match judged.verdict:
                case Permit() as permit if look is not None:
                    return await self._permitted(request, judged, permit, look, deadline)
                case Withhold() as verdict:
                    answer = await self._withheld(request, judged, verdict, deadline)  # 4
                    if isinstance(answer, Answer):
                        return replace(
                            answer, warnings=(*answer.warnings, *judged.findings.warnings)
                        )
                    judged, look = await self._look(request, judged, answer, deadline)
                case Permit():
                    raise UnableError("an allow without a live look")
        raise UnableError("other requests are changing the same change request at this moment.")

    async def _waited(self, request: Request, judged: Judged, deadline: float) -> bool:
        """Give the operator the time that it needs after a signature. False if it needed none."""
        history, left = self._outside.history, deadline - self._outside.clock.monotonic()
        return (
            history is not None
            and must_be_kept(judged)
            and await history.waited(request, judged.verdict.request, left - _LAST_LOOK)
        )

    async def _permitted(
        self, request: Request, judged: Judged, permit: Permit, look: Look, deadline: float
    ) -> Answer:
        """An allow, unless the object is invalid, or data would go that nobody keeps."""
        snapshot, history = judged.facts.snapshot, self._outside.history
        if errors := judged.findings.errors:
            return with_context(
                request, snapshot, Withhold(Reason.INVALID), answer=denial.invalid(errors)
            )
        if permit.reason in _ALTHOUGH_HELD and (
            dropping := await self._dropping(request, judged, deadline)
        ):
            return dropping
        if must_be_kept(judged):
            if look.disks:
                return _not_kept(request, judged, permit, look.disks)
            try:
                if history and not await history.keep_signed(request, permit.request):
                    return _not_kept(request, judged, permit, ())
            except StoreUnwritableError as error:
                return _not_kept(request, judged, permit, (), fault=str(error))
        allowed = with_context(request, snapshot, permit, judged.findings.warnings)
        if allowed.reason is Reason.AUDIT:
            return saying(allowed, {"losses": _counts(losses_of(judged.facts))}, {})
        return allowed

    def _may_be_signed(self, verdict: Withhold) -> bool:
        return (
            verdict.reason is Reason.PENDING
            and verdict.request is not None
            and verdict.request.meta.name in self._just_signed
        )

    async def _look(
        self, request: Request, judged: Judged, asked: Question, deadline: float
    ) -> tuple[Judged, Look]:
        """Look until the verdict needs nothing more. Raises UnableError."""
        for _ in range(_ATTEMPTS):
            look = await self._outside.live.look(
                asked, timeout=self._outside.left(deadline, LOOK_SECONDS)
            )
            now = self._outside.clock.now()
            judged = self._judge.judge(
                request, judged.facts.change, look.snapshot, now, look.losses
            )
            further = question(judged)
            if asked.answers(further):
                return judged, look
            asked = asked.and_also(further)
        raise UnableError("other requests are changing the same change request at this moment.")

    async def _withheld(
        self, request: Request, judged: Judged, verdict: Withhold, deadline: float
    ) -> Answer | Question:
        """The refusal. If another replica has opened the same request before us, a question for one
        more look instead.
        """
        facts = judged.facts
        case = denial.Case(
            facts.who, request.operation, facts.change.target, facts.snapshot.cluster.name
        )
        current = verdict.request
        if verdict.reason is Reason.LOCKED:
            return with_context(
                request,
                facts.snapshot,
                verdict,
                answer=denial.locked(case, lockdown_in(facts.snapshot)),
            )
        if verdict.reason is Reason.FORBIDDEN:
            return with_context(
                request, facts.snapshot, verdict, answer=denial.forbidden(case, verdict.sentence)
            )
        if verdict.reason is Reason.REJECTED and current is not None:
            answer = denial.rejected(case, current, verdict.sentence, verdict.until)
            return with_context(request, facts.snapshot, verdict, answer=answer)
        if dropping := await self._dropping(request, judged, deadline):
            return dropping
        if request.dry_run:
            name = current.meta.name if current and not verdict.next_round else ""
            touches = (
                may_confirm(facts.who, facts.change.target, verdict.held, facts.snapshot, facts.now)
                is not None
            )
            answer = denial.dry_run(
                case, required_signatures(facts, verdict), name, confirming=touches
            )
            if dry_run_passes(facts):
                passing = Permit(Reason.DRY_RUN, verdict.held, verdict.request)
                return with_context(
                    request, facts.snapshot, passing, (f"countersign: {answer.message}",)
                )
            return with_context(request, facts.snapshot, verdict, answer=answer)
        if not verdict.next_round and current is not None:
            answer = denial.pending(
                case,
                current,
                verdict.standing,
                ended_before(current, facts),
                advice(request, current, facts),
            )
            return with_context(request, facts.snapshot, verdict, answer=answer)
        if full := self._opening.full(facts, verdict):
            known = await self._opening.find(
                facts, verdict, timeout=self._outside.left(deadline, _WRITE_SECONDS)
            )
            if known is not None:
                return _besides(question(judged), known)
            full = await self._opening.recount(
                full,
                facts,
                verdict,
                self._outside.live,
                timeout=self._outside.left(deadline, _WRITE_SECONDS),
            )
        if full:
            return with_context(request, facts.snapshot, verdict, answer=denial.limited(case, full))
        is_there, losses = await asyncio.gather(
            self._is_there(judged, deadline), self._losses(judged, deadline)
        )
        if not is_there:
            return with_context(request, facts.snapshot, verdict, answer=denial.no_target(case))
        opened = await self._opening.open(
            facts, verdict, losses, timeout=self._outside.left(deadline, _WRITE_SECONDS)
        )
        if isinstance(opened, Full):
            return with_context(
                request, facts.snapshot, verdict, answer=denial.limited(case, opened)
            )
        if not opened.created:
            return _besides(question(judged), opened.request)
        state = standing(opened.request, facts.snapshot, facts.now)  # says who can sign
        written = replace(verdict, request=opened.request, standing=state)
        answer = denial.pending(
            case,
            opened.request,
            state,
            ended_before(opened.request, facts),
            advice(request, opened.request, facts),
        )
        return with_context(request, facts.snapshot, written, answer=answer)

    async def _dropping(self, request: Request, judged: Judged, deadline: float) -> Answer | None:
        """The refusal of a scale to zero that would delete claims, signed for or not: nobody has
        counted them, and nobody would keep them.
        """
        old, facts = request.old_object, judged.facts
        deletes = any(
            text(each, *POLICY, "whenScaled") == "Delete" for each in (old, request.object)
        )
        if old is None or not deletes or not leaves_no_replica(request):
            return None
        target = facts.change.target
        lost = claims_of(
            old,
            await self._outside.live.claims(
                target.namespace, timeout=self._outside.left(deadline, LOOK_SECONDS)
            ),
        )
        if not lost:
            return None
        case = denial.Case(facts.who, request.operation, target, facts.snapshot.cluster.name)
        answer = denial.drops_claims(case, f"{target.namespace}/{target.name}", lost)
        return by_rule(
            with_context(request, facts.snapshot, Withhold(Reason.FORBIDDEN), answer=answer),
            "DropsClaims",
        )

    async def _is_there(self, judged: Judged, deadline: float) -> bool:
        """Check that the target exists before a change request is written: reviews can be forged.

        Memory has all namespaces.
        """
        target = judged.facts.change.target
        known = (
            judged.facts.snapshot.namespaces.get(target.name) if target.kind == NAMESPACES else None
        )
        if operation_of(judged.facts.change) == "CREATE" or (
            known is not None and known.meta.uid == target.uid
        ):
            return True
        try:
            live = await self._outside.live.target(
                target, timeout=self._outside.left(deadline, _WRITE_SECONDS)
            )
        except UnableError:
            losses = judged.facts.losses.get(target)
            if target.kind in KINDS or losses is None or not losses.claims:
                raise
            return True  # we may have no right to read this kind, but its claims name its UID
        return live is not None and uid_of(live) == target.uid

    async def _losses(self, judged: Judged, deadline: float) -> Losses:
        target = judged.facts.change.target
        if not isinstance(judged.facts.change, Deletion):
            return Losses()
        if target in judged.facts.losses:
            return judged.facts.losses[target]
        return await self._outside.live.losses(
            target, timeout=self._outside.left(deadline, _WRITE_SECONDS)
        )

    async def _shrinking(
        self, request: Request, change: Shrinking, snapshot: Snapshot, deadline: float
    ) -> Answer:
        """Refuse agents a change that would delete claims.

        They can keep the claims instead, so nobody has to sign.
        """
        owner, live = change.stateful_set, self._outside.live
        if not isinstance(
            snapshot.directory.identify(request.user), Agent
        ):  # memory may be old, and never allows a request without a live look
            snapshot = (
                await live.look(Question(), timeout=self._outside.left(deadline, LOOK_SECONDS))
            ).snapshot
        who = snapshot.directory.identify(request.user)
        if isinstance(who, Agent):
            stateful_set = change.new or await live.target(
                owner, timeout=self._outside.left(deadline, LOOK_SECONDS)
            )
            claims = (
                await live.claims(
                    owner.namespace, timeout=self._outside.left(deadline, LOOK_SECONDS)
                )
                if stateful_set
                else ()
            )
            if stateful_set and (lost := dropped(stateful_set, claims, new=change.new is not None)):
                case = denial.Case(who, request.operation, change.target, snapshot.cluster.name)
                answer = denial.drops_claims(case, f"{owner.namespace}/{owner.name}", lost)
                return by_rule(
                    with_context(request, snapshot, Withhold(Reason.FORBIDDEN), answer=answer),
                    "DropsClaims",
                )
        if change.owned is not None:
            return await self._guarded(request, change.owned, snapshot, deadline)
        if change.stops:
            return await self._stopping(request, change.target, snapshot, deadline)
        return with_context(
            request,
            snapshot,
            Permit(Reason.NOT_GUARDED if isinstance(who, Agent) else Reason.NOT_HELD),
        )

    async def _by_rules(self, request: Request, deadline: float) -> Answer:
        found = await self._door.judge(request, timeout=self._outside.left(deadline, LOOK_SECONDS))
        if isinstance(found, Answer):
            return found
        return by_rule(
            await self._guarded(request, found.access, found.snapshot, deadline), found.rule
        )

    async def _stopping(
        self, request: Request, target: Target, snapshot: Snapshot, deadline: float
    ) -> Answer:
        """Judge the request like an update of the object itself.

        So a signature covers both ways to scale the object to zero.
        """
        live = await self._outside.live.target(
            target, timeout=self._outside.left(deadline, LOOK_SECONDS)
        )
        change = deletion_of(replace(request, old_object=live)) if live is not None else None
        if not isinstance(change, Deletion) or change.target.uid != target.uid:
            case = denial.Case(
                snapshot.directory.identify(request.user),
                request.operation,
                target,
                snapshot.cluster.name,
            )
            return with_context(
                request, snapshot, Withhold(Reason.NO_TARGET), answer=denial.no_target(case)
            )
        return await self._guarded(replace(request, old_object=live), change, snapshot, deadline)

    async def _countersigned(self, request: Request, deadline: float) -> Answer:
        if request.object is None:
            return self._with_requester(
                request, denial.unknown("The Approval is missing from the review.")
            )
        return await self._approvals.check(
            request, self._outside.parsers.approval(request.object), deadline
        )


@dataclass(frozen=True, slots=True)
class AtTheDoor:
    """The same service, for the path /rules."""

    service: Review

    def ready(self) -> str:
        return self.service.ready()

    async def review(self, request: Request, *, deadline: float) -> Answer:
        return await self.service.review(request, deadline=deadline, rules=True)


def _is_left_to_us(request: Request, answer: Answer, *, rules: bool) -> bool:
    """Whether the request is allowed, and neither /history nor `keep_signed` records it."""
    if not answer.allowed:
        return False
    if answer.reason in BY_APPROVAL:
        return rules or request.operation is not Operation.DELETE
    return (
        not rules
        and (request.operation, request.kind) == (Operation.DELETE, NAMESPACES)
        and bool(answer.audit.get("agents"))
    )


def _without_context(answer: Answer) -> Answer:
    return replace(answer, audit={"decision": "refuse", "reason": answer.reason.value})


def _not_kept(
    request: Request, judged: Judged, verdict: Permit, disks: Sequence[str], *, fault: str = ""
) -> Answer:
    """The refusal of an approved deletion while some of its data would be gone for good
    (docs/rules.md, What is kept).
    """
    facts = judged.facts
    case = denial.Case(
        facts.who, request.operation, facts.change.target, facts.snapshot.cluster.name
    )
    withheld = Withhold(Reason.NOT_KEPT, verdict.held, verdict.request, verdict.standing)
    answer = (
        denial.store_unwritable(case, verdict.request, fault)
        if fault
        else denial.not_kept(case, verdict.request, disks)
    )
    return with_context(request, facts.snapshot, withheld, answer=answer)


def _counts(losses: Losses | None) -> dict[str, int]:
    """The losses as the spec of a change request has them; empty if nobody has counted them."""
    counted = {"volumes": losses.volumes, "loadBalancers": losses.load_balancers} if losses else {}
    return {name: number for name, number in counted.items() if number is not None}


def _besides(asked: Question, request: ChangeRequest) -> Question:
    return replace(asked, requests=(*asked.requests, request.meta.name))
