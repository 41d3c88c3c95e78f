"""Takes one admission review from the request to the answer, in five steps:

1. Identify the requester, and classify the request.
2. Decide from the cache.
3. Before an allow, decide again from a live read (invariant 6).
4. Build the answer. For a denial, open the change request.
5. Record the decision (invariant 11).

A review never raises: every error becomes a denial (invariant 1).
"""

import logging
from dataclasses import replace

from countersign.cache.views import Look
from countersign.decision import denial
from countersign.decision.classify import (
    Countersigning,
    Deletion,
    Entering,
    Misunderstood,
    NotGuarded,
    Relabelling,
    Setting,
    Shrinking,
    Stopping,
    classify,
)
from countersign.decision.decide import Permit, Withhold
from countersign.decision.request import Request
from countersign.decision.response import Answer, Reason
from countersign.kube.errors import CountersignError, UnableError
from countersign.webhook.agent_rules import Door, by_rule, refused_at_once
from countersign.webhook.allows import build_allow, record_in_history, wait_for_history
from countersign.webhook.annotations import with_context
from countersign.webhook.approvals import JustSigned, NewApprovals
from countersign.webhook.change_requests import Opening
from countersign.webhook.denials import build_denial, deny_invalid, deny_without_verdict
from countersign.webhook.dependencies import LOOK_SECONDS, Outside
from countersign.webhook.evaluate import (
    Judge,
    Judged,
    ProtectedRequest,
    is_forbidden,
    needs_count,
    question,
)
from countersign.webhook.live_decision import (
    CONTENDED,
    MAX_LIVE_READS,
    count_losses,
    decide_from_live_read,
)
from countersign.webhook.scale_down import classify_scale_down, classify_scale_to_zero

_log = logging.getLogger(__name__)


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
        """`deadline` is in seconds on the monotonic clock.

        `rules`: the API server sent the request because it matches an agent rule.
        """
        started = self._outside.clock.monotonic()
        answer = await self._decide_or_deny(request, deadline, rules=rules)  # 1 to 4
        return await self._record_decision(request, answer, started, rules=rules)  # 5

    async def rehearse(self, dry_run: Request, *, deadline: float, rules: bool) -> Answer:
        """Steps 1 to 4 for a dry run that no client has sent. Nothing is recorded or counted."""
        return await self._decide_or_deny(dry_run, deadline, rules=rules)

    async def _decide_or_deny(self, request: Request, deadline: float, *, rules: bool) -> Answer:
        try:
            return await self._decide(request, deadline, rules=rules)
        except UnableError as error:
            response = denial.unable(str(error))
        except CountersignError as error:
            response = denial.invalid((str(error),))
        except Exception:  # noqa: BLE001  # invariant 1: every error is a denial
            _log.exception("review %s failed", request.uid)
            response = denial.unable("an internal error; see the webhook's log.")
        return deny_without_verdict(self._outside, request, response)

    async def _decide(self, request: Request, deadline: float, *, rules: bool) -> Answer:
        protected = await self._classify_request(request, deadline, rules=rules)  # 1
        if isinstance(protected, Answer):
            return protected
        request = protected.request
        judged = await self._decide_from_cache(protected, deadline)  # 2
        if judged.findings.errors and not is_forbidden(judged):
            return deny_invalid(request, judged)
        judged, live_read = await self._confirm_with_live_read(request, judged, deadline)  # 3
        answer = await self._build_answer(request, judged, live_read, deadline)  # 4
        return by_rule(answer, protected.rule) if protected.rule else answer

    async def _classify_request(
        self, request: Request, deadline: float, *, rules: bool
    ) -> ProtectedRequest | Answer:
        """Step 1. Returns the answer at once if no approval could change it."""
        snapshot = self._outside.state.snapshot()
        # Checked at /validate too, so that nobody is asked to approve what a rule forbids.
        if response := refused_at_once(request, snapshot):
            return response
        if rules:
            return await self._apply_agent_rules(request, deadline)
        match classify(request):
            case (Deletion() | Relabelling() | Setting()) as change:
                return ProtectedRequest(request, change, snapshot)
            case Shrinking() as change:
                return await classify_scale_down(self._outside, request, change, snapshot, deadline)
            case Stopping(target=target):
                return await classify_scale_to_zero(
                    self._outside, request, target, snapshot, deadline
                )
            case Entering():
                return await self._apply_agent_rules(request, deadline)
            case Countersigning():
                return await self._validate_approval(request, deadline)
            case NotGuarded():
                return with_context(request, snapshot, Permit(Reason.NOT_GUARDED))
            case Misunderstood(why=why):
                return with_context(
                    request, snapshot, Withhold(Reason.UNKNOWN), answer=denial.unknown(why)
                )

    async def _apply_agent_rules(
        self, request: Request, deadline: float
    ) -> ProtectedRequest | Answer:
        timeout = self._outside.left(deadline, LOOK_SECONDS)
        result = await self._door.judge(request, timeout=timeout)
        if isinstance(result, Answer):
            return result
        return ProtectedRequest(request, result.access, result.snapshot, result.rule)

    async def _validate_approval(self, request: Request, deadline: float) -> Answer:
        if request.object is None:
            response = denial.unknown(
                "The Approval is missing from the review. Report this to your platform team."
            )
            return deny_without_verdict(self._outside, request, response)
        approval = self._outside.parsers.approval(request.object)
        return await self._approvals.check(request, approval, deadline)

    async def _decide_from_cache(self, protected: ProtectedRequest, deadline: float) -> Judged:
        """Step 2. For a new change request, the PVCs that would be lost determine which
        environments apply, so they are counted first.
        """
        request, change, clock = protected.request, protected.change, self._outside.clock
        judged = self._judge.judge(request, change, protected.snapshot, clock.now(), {})
        if not needs_count(judged):
            return judged
        losses = {change.target: await count_losses(self._outside, judged, deadline)}
        snapshot = self._outside.state.snapshot()
        return self._judge.judge(request, change, snapshot, clock.now(), losses)

    async def _confirm_with_live_read(
        self, request: Request, judged: Judged, deadline: float
    ) -> tuple[Judged, Look | None]:
        """Step 3. A denial needs no live read, unless the cache may lack a new Approval."""
        if isinstance(judged.verdict, Withhold) and not self._has_new_approval(judged.verdict):
            return judged, None
        outside, judge = self._outside, self._judge
        judged, live_read = await decide_from_live_read(
            outside, judge, request, judged, question(judged), deadline
        )
        if not await wait_for_history(outside, request, judged, deadline):
            return judged, live_read
        # A reviewer may have rejected the change request while we waited.
        return await decide_from_live_read(
            outside, judge, request, judged, question(judged), deadline
        )

    def _has_new_approval(self, verdict: Withhold) -> bool:
        return (
            verdict.reason is Reason.PENDING
            and verdict.request is not None
            and verdict.request.meta.name in self._just_signed
        )

    async def _build_answer(
        self, request: Request, judged: Judged, live_read: Look | None, deadline: float
    ) -> Answer:
        """Step 4. If another replica opened the change request first, decide again with it."""
        outside = self._outside
        for _ in range(MAX_LIVE_READS):
            verdict = judged.verdict
            if isinstance(verdict, Permit):
                if live_read is None:
                    raise UnableError("an allow without a live look")
                return await build_allow(outside, request, judged, verdict, live_read, deadline)
            result = await build_denial(outside, self._opening, request, judged, verdict, deadline)
            if isinstance(result, Answer):
                return replace(result, warnings=(*result.warnings, *judged.findings.warnings))
            judged, live_read = await decide_from_live_read(
                outside, self._judge, request, judged, result, deadline
            )
        raise UnableError(CONTENDED)

    async def _record_decision(
        self, request: Request, answer: Answer, started: float, *, rules: bool
    ) -> Answer:
        """Step 5. If the decision log cannot be written, the request is denied."""
        outside, metrics = self._outside, self._outside.metrics
        seconds = outside.clock.monotonic() - started
        answer = outside.recorded(request, answer, seconds) or deny_without_verdict(
            outside, request, denial.unable("the decision could not be recorded.")
        )
        await record_in_history(outside, request, answer, rules=rules)
        metrics.decided(allowed=answer.allowed, reason=answer.reason.value, seconds=seconds)
        if "rule" in answer.audit and not answer.allowed and not request.dry_run:
            metrics.refused_by(answer.audit["rule"])
        if answer.reason is Reason.AUDIT and not request.dry_run:
            metrics.would_refuse(answer.audit["environments"].split(","))
        return answer
