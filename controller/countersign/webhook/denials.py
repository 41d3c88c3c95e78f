"""Builds the answer to a denied request, and opens its change request (step 4 of
webhook/review.py).
"""

import asyncio
import logging
from dataclasses import replace

from countersign.api.types import ChangeRequest
from countersign.cache.views import LiveReadQuery
from countersign.decision import denial
from countersign.decision.advice import build_denial_advice
from countersign.decision.confirmation import find_eligible_confirmer
from countersign.decision.decide import AllowVerdict, DecisionFacts, DenyVerdict, is_dry_run_allowed
from countersign.decision.earlier_signatures import explain_previous_round
from countersign.decision.emergency import get_active_lockdown
from countersign.decision.limits import ReachedLimit
from countersign.decision.quorum import evaluate_change_request
from countersign.decision.request import Request
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.kube.errors import CannotDecideError
from countersign.webhook.annotations import annotate_answer
from countersign.webhook.change_requests import ChangeRequestOpener, count_required_approvals
from countersign.webhook.dependencies import WebhookDependencies
from countersign.webhook.evaluate import Evaluation, plan_live_read
from countersign.webhook.live_decision import API_CALL_SECONDS, count_losses, is_target_present
from countersign.webhook.scale_down import deny_if_scaling_deletes_pvcs

_log = logging.getLogger(__name__)


async def build_denial(
    dependencies: WebhookDependencies,
    opener: ChangeRequestOpener,
    request: Request,
    evaluation: Evaluation,
    verdict: DenyVerdict,
    deadline: float,
) -> AdmissionAnswer | LiveReadQuery:
    """If another replica opened the change request first, this returns the query for one more live
    read instead of an answer. Raises CannotDecideError.
    """
    facts = evaluation.facts
    if final := _describe_final_denial(request, facts, verdict):
        return annotate_answer(request, facts.snapshot, verdict, answer=final)
    if response := await deny_if_scaling_deletes_pvcs(dependencies, request, evaluation, deadline):
        return response
    if request.dry_run:
        return _answer_dry_run(request, facts, verdict)
    if verdict.request is not None and not verdict.next_round:
        return _deny_as_pending(request, facts, verdict, verdict.request)
    return await _open_change_request(dependencies, opener, request, evaluation, verdict, deadline)


def _describe_final_denial(
    request: Request, facts: DecisionFacts, verdict: DenyVerdict
) -> AdmissionAnswer | None:
    """The message of a denial that no approval can lift now, or None."""
    context = build_denial_context(request, facts)
    if verdict.reason is Reason.LOCKED:
        return denial.deny_during_lockdown(context, get_active_lockdown(facts.snapshot))
    if verdict.reason is Reason.FORBIDDEN:
        return denial.deny_forbidden(context, verdict.sentence)
    if verdict.reason is Reason.REJECTED and verdict.request is not None:
        return denial.deny_rejected(context, verdict.request, verdict.sentence, verdict.until)
    return None


def _answer_dry_run(
    request: Request, facts: DecisionFacts, verdict: DenyVerdict
) -> AdmissionAnswer:
    """A dry run opens no change request. Where it is allowed, the denial becomes a warning."""
    name = verdict.request.meta.name if verdict.request and not verdict.next_round else ""
    confirmer = find_eligible_confirmer(
        facts.who, facts.change.target, verdict.environments, facts.snapshot, facts.now
    )
    response = denial.deny_dry_run(
        build_denial_context(request, facts),
        count_required_approvals(facts, verdict),
        name,
        can_confirm=confirmer is not None,
    )
    if is_dry_run_allowed(facts):
        allow = AllowVerdict(Reason.DRY_RUN, verdict.environments, verdict.request)
        return annotate_answer(
            request, facts.snapshot, allow, (f"countersign: {response.message}",)
        )
    return annotate_answer(request, facts.snapshot, verdict, answer=response)


def _deny_as_pending(
    request: Request, facts: DecisionFacts, verdict: DenyVerdict, change_request: ChangeRequest
) -> AdmissionAnswer:
    response = denial.deny_pending(
        build_denial_context(request, facts),
        change_request,
        verdict.standing,
        explain_previous_round(change_request, facts),
        build_denial_advice(request, change_request, facts),
    )
    return annotate_answer(request, facts.snapshot, verdict, answer=response)


async def _open_change_request(
    dependencies: WebhookDependencies,
    opener: ChangeRequestOpener,
    request: Request,
    evaluation: Evaluation,
    verdict: DenyVerdict,
    deadline: float,
) -> AdmissionAnswer | LiveReadQuery:
    facts, context = evaluation.facts, build_denial_context(request, evaluation.facts)

    def get_timeout() -> float:
        return dependencies.compute_step_timeout(deadline, API_CALL_SECONDS)

    def deny(response: AdmissionAnswer) -> AdmissionAnswer:
        return annotate_answer(request, facts.snapshot, verdict, answer=response)

    if limit := opener.find_exceeded_limit(facts, verdict):
        existing = await opener.find_next_round(facts, verdict, timeout=get_timeout())
        if existing is not None:
            return _extend_query(evaluation, existing)
        limit = await opener.recheck_limit(
            limit, facts, verdict, dependencies.live, timeout=get_timeout()
        )
    if limit:
        return deny(denial.deny_too_many_requests(context, limit))
    is_present, losses = await asyncio.gather(
        is_target_present(dependencies, evaluation, deadline),
        count_losses(dependencies, evaluation, deadline),
    )
    if not is_present:
        return deny(denial.deny_missing_target(context))
    opened = await opener.open_next_round(facts, verdict, losses, timeout=get_timeout())
    if isinstance(opened, ReachedLimit):
        return deny(denial.deny_too_many_requests(context, opened))
    if not opened.created:
        return _extend_query(evaluation, opened.request)
    # The denial names the reviewers who can approve.
    state = evaluate_change_request(opened.request, facts.snapshot, facts.now)
    pending = replace(verdict, request=opened.request, standing=state)
    return _deny_as_pending(request, facts, pending, opened.request)


def _extend_query(evaluation: Evaluation, change_request: ChangeRequest) -> LiveReadQuery:
    query = plan_live_read(evaluation)
    return replace(query, requests=(*query.requests, change_request.meta.name))


def deny_invalid(request: Request, evaluation: Evaluation) -> AdmissionAnswer:
    """Deny one of our custom resources that failed validation."""
    response = denial.deny_invalid_resource(evaluation.findings.errors)
    return annotate_answer(
        request, evaluation.facts.snapshot, DenyVerdict(Reason.INVALID), answer=response
    )


def deny_without_verdict(
    dependencies: WebhookDependencies, request: Request, response: AdmissionAnswer
) -> AdmissionAnswer:
    """Deny after an error. The record names the requester, if the cache can identify them."""
    try:
        snapshot = dependencies.state.snapshot()
        return annotate_answer(request, snapshot, DenyVerdict(response.reason), answer=response)
    except CannotDecideError:
        pass  # the cache is not synced, which is usually the reason for this denial
    except Exception:  # noqa: BLE001  # the request stays denied, even with an unknown requester
        _log.exception("finding the requester of review %s failed", request.uid)
    return replace(response, audit={"decision": "refuse", "reason": response.reason.value})


def build_denial_context(request: Request, facts: DecisionFacts) -> denial.DenialContext:
    return denial.DenialContext(
        facts.who, request.operation, facts.change.target, facts.snapshot.cluster.name
    )
