"""Builds the answer to a denied request, and opens its change request (step 4 of
webhook/review.py).
"""

import asyncio
import logging
from dataclasses import replace

from countersign.api.types import ChangeRequest
from countersign.cache.views import Question
from countersign.decision import denial
from countersign.decision.advice import advice
from countersign.decision.confirmation import may_confirm
from countersign.decision.decide import Facts, Permit, Withhold, dry_run_passes
from countersign.decision.earlier_signatures import ended_before
from countersign.decision.emergency import lockdown_in
from countersign.decision.limits import Full
from countersign.decision.quorum import standing
from countersign.decision.request import Request
from countersign.decision.response import Answer, Reason
from countersign.kube.errors import UnableError
from countersign.webhook.annotations import with_context
from countersign.webhook.change_requests import Opening, required_signatures
from countersign.webhook.dependencies import Outside
from countersign.webhook.evaluate import Judged, question
from countersign.webhook.live_decision import API_CALL_SECONDS, count_losses, is_target_present
from countersign.webhook.scale_down import deny_if_scaling_deletes_pvcs

_log = logging.getLogger(__name__)


async def build_denial(
    outside: Outside,
    opening: Opening,
    request: Request,
    judged: Judged,
    verdict: Withhold,
    deadline: float,
) -> Answer | Question:
    """If another replica opened the change request first, this returns the query for one more live
    read instead of an answer. Raises UnableError.
    """
    facts = judged.facts
    if final := _describe_final_denial(request, facts, verdict):
        return with_context(request, facts.snapshot, verdict, answer=final)
    if response := await deny_if_scaling_deletes_pvcs(outside, request, judged, deadline):
        return response
    if request.dry_run:
        return _answer_dry_run(request, facts, verdict)
    if verdict.request is not None and not verdict.next_round:
        return _deny_as_pending(request, facts, verdict, verdict.request)
    return await _open_change_request(outside, opening, request, judged, verdict, deadline)


def _describe_final_denial(request: Request, facts: Facts, verdict: Withhold) -> Answer | None:
    """The message of a denial that no approval can lift now, or None."""
    context = build_denial_context(request, facts)
    if verdict.reason is Reason.LOCKED:
        return denial.locked(context, lockdown_in(facts.snapshot))
    if verdict.reason is Reason.FORBIDDEN:
        return denial.forbidden(context, verdict.sentence)
    if verdict.reason is Reason.REJECTED and verdict.request is not None:
        return denial.rejected(context, verdict.request, verdict.sentence, verdict.until)
    return None


def _answer_dry_run(request: Request, facts: Facts, verdict: Withhold) -> Answer:
    """A dry run opens no change request. Where it is allowed, the denial becomes a warning."""
    name = verdict.request.meta.name if verdict.request and not verdict.next_round else ""
    confirmer = may_confirm(facts.who, facts.change.target, verdict.held, facts.snapshot, facts.now)
    response = denial.dry_run(
        build_denial_context(request, facts),
        required_signatures(facts, verdict),
        name,
        confirming=confirmer is not None,
    )
    if dry_run_passes(facts):
        allow = Permit(Reason.DRY_RUN, verdict.held, verdict.request)
        return with_context(request, facts.snapshot, allow, (f"countersign: {response.message}",))
    return with_context(request, facts.snapshot, verdict, answer=response)


def _deny_as_pending(
    request: Request, facts: Facts, verdict: Withhold, change_request: ChangeRequest
) -> Answer:
    response = denial.pending(
        build_denial_context(request, facts),
        change_request,
        verdict.standing,
        ended_before(change_request, facts),
        advice(request, change_request, facts),
    )
    return with_context(request, facts.snapshot, verdict, answer=response)


async def _open_change_request(
    outside: Outside,
    opening: Opening,
    request: Request,
    judged: Judged,
    verdict: Withhold,
    deadline: float,
) -> Answer | Question:
    facts, context = judged.facts, build_denial_context(request, judged.facts)

    def get_timeout() -> float:
        return outside.left(deadline, API_CALL_SECONDS)

    def deny(response: Answer) -> Answer:
        return with_context(request, facts.snapshot, verdict, answer=response)

    if limit := opening.full(facts, verdict):
        existing = await opening.find(facts, verdict, timeout=get_timeout())
        if existing is not None:
            return _extend_query(judged, existing)
        limit = await opening.recount(limit, facts, verdict, outside.live, timeout=get_timeout())
    if limit:
        return deny(denial.limited(context, limit))
    is_present, losses = await asyncio.gather(
        is_target_present(outside, judged, deadline), count_losses(outside, judged, deadline)
    )
    if not is_present:
        return deny(denial.no_target(context))
    opened = await opening.open(facts, verdict, losses, timeout=get_timeout())
    if isinstance(opened, Full):
        return deny(denial.limited(context, opened))
    if not opened.created:
        return _extend_query(judged, opened.request)
    # The denial names the reviewers who can approve.
    state = standing(opened.request, facts.snapshot, facts.now)
    pending = replace(verdict, request=opened.request, standing=state)
    return _deny_as_pending(request, facts, pending, opened.request)


def _extend_query(judged: Judged, change_request: ChangeRequest) -> Question:
    query = question(judged)
    return replace(query, requests=(*query.requests, change_request.meta.name))


def deny_invalid(request: Request, judged: Judged) -> Answer:
    """Deny one of our custom resources that failed validation."""
    response = denial.invalid(judged.findings.errors)
    return with_context(request, judged.facts.snapshot, Withhold(Reason.INVALID), answer=response)


def deny_without_verdict(outside: Outside, request: Request, response: Answer) -> Answer:
    """Deny after an error. The record names the requester, if the cache can identify them."""
    try:
        snapshot = outside.state.snapshot()
        return with_context(request, snapshot, Withhold(response.reason), answer=response)
    except UnableError:
        pass  # the cache is not synced, which is usually the reason for this denial
    except Exception:  # noqa: BLE001  # the request stays denied, even with an unknown requester
        _log.exception("finding the requester of review %s failed", request.uid)
    return replace(response, audit={"decision": "refuse", "reason": response.reason.value})


def build_denial_context(request: Request, facts: Facts) -> denial.Case:
    return denial.Case(
        facts.who, request.operation, facts.change.target, facts.snapshot.cluster.name
    )
