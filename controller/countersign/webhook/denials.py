"""Builds the answer to a denied request, and opens its change request (step 4 of
webhook/review.py).
"""

import asyncio
import logging
from dataclasses import replace
from typing import assert_never

from countersign.api.types import ChangeRequest
from countersign.cache.views import LiveReadQuery
from countersign.decision import denial
from countersign.decision.advice import build_advice
from countersign.decision.confirmation import find_confirmer
from countersign.decision.decide import DecisionFacts, is_dry_run_allowed
from countersign.decision.earlier_signatures import explain_how_previous_request_ended
from countersign.decision.limits import ReachedLimit
from countersign.decision.quorum import evaluate_change_request
from countersign.decision.request import Request
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.decision.verdict import (
    AllowVerdict,
    AwaitingApproval,
    Denial,
    DenyVerdict,
    Forbidden,
    LockedDown,
    NeedsChangeRequest,
    Rejected,
    Unapproved,
)
from countersign.kube.errors import CannotDecideError
from countersign.webhook.annotations import add_audit_annotations_and_log_fields
from countersign.webhook.change_requests import ChangeRequestOpener, count_required_approvals
from countersign.webhook.dependencies import WebhookDependencies
from countersign.webhook.evaluate import Evaluation, list_objects_to_read_uncached
from countersign.webhook.live_decision import (
    API_CALL_SECONDS,
    count_lost_volumes_and_load_balancers,
    does_target_object_exist,
)
from countersign.webhook.scale_down import deny_if_scale_to_zero_deletes_pvcs

_log = logging.getLogger(__name__)


async def build_deny_response(
    dependencies: WebhookDependencies,
    opener: ChangeRequestOpener,
    request: Request,
    evaluation: Evaluation,
    verdict: Denial,
    deadline: float,
) -> AdmissionAnswer | LiveReadQuery:
    """If another replica opened the change request first, this returns the query for one more live
    read instead of an answer. Raises CannotDecideError.
    """
    facts = evaluation.facts
    context = gather_denial_message_inputs(request, facts)
    match verdict:
        case Forbidden():
            answer = denial.deny_forbidden(context, verdict.sentence)
        case LockedDown():
            answer = denial.deny_during_lockdown(context, verdict.lockdown)
        case Rejected():
            answer = denial.deny_rejected_request(
                context, verdict.change_request, verdict.state.why, verdict.until
            )
        case AwaitingApproval() | NeedsChangeRequest():
            return await _ask_for_approval(
                dependencies, opener, request, evaluation, verdict, deadline
            )
        case _:
            assert_never(verdict)
    return add_audit_annotations_and_log_fields(request, facts.snapshot, verdict, answer=answer)


async def _ask_for_approval(
    dependencies: WebhookDependencies,
    opener: ChangeRequestOpener,
    request: Request,
    evaluation: Evaluation,
    verdict: Unapproved,
    deadline: float,
) -> AdmissionAnswer | LiveReadQuery:
    if response := await deny_if_scale_to_zero_deletes_pvcs(
        dependencies, request, evaluation, deadline
    ):
        return response
    if request.dry_run:
        return _answer_dry_run(request, evaluation.facts, verdict)
    if isinstance(verdict, AwaitingApproval):
        return _deny_as_awaiting_approval(request, evaluation.facts, verdict)
    return await _open_change_request(dependencies, opener, request, evaluation, verdict, deadline)


def _answer_dry_run(
    request: Request, decision_inputs: DecisionFacts, verdict: Unapproved
) -> AdmissionAnswer:
    """A dry run opens no change request. Where it is allowed, the denial becomes a warning."""
    name = verdict.change_request.meta.name if isinstance(verdict, AwaitingApproval) else ""
    confirmer = find_confirmer(
        decision_inputs.who,
        decision_inputs.change.target,
        verdict.environments,
        decision_inputs.snapshot,
        decision_inputs.now,
    )
    response = denial.deny_dry_run(
        gather_denial_message_inputs(request, decision_inputs),
        count_required_approvals(decision_inputs, verdict),
        name,
        can_confirm=confirmer is not None,
    )
    if is_dry_run_allowed(decision_inputs):
        allow = AllowVerdict(Reason.DRY_RUN, verdict.environments, verdict.change_request)
        return add_audit_annotations_and_log_fields(
            request, decision_inputs.snapshot, allow, (f"countersign: {response.message}",)
        )
    return add_audit_annotations_and_log_fields(
        request, decision_inputs.snapshot, verdict, answer=response
    )


def _deny_as_awaiting_approval(
    request: Request, decision_inputs: DecisionFacts, verdict: AwaitingApproval
) -> AdmissionAnswer:
    change_request = verdict.change_request
    response = denial.deny_pending_approval(
        gather_denial_message_inputs(request, decision_inputs),
        change_request,
        verdict.state,
        explain_how_previous_request_ended(change_request, decision_inputs),
        build_advice(request, change_request, decision_inputs),
    )
    return add_audit_annotations_and_log_fields(
        request, decision_inputs.snapshot, verdict, answer=response
    )


async def _open_change_request(
    dependencies: WebhookDependencies,
    opener: ChangeRequestOpener,
    request: Request,
    evaluation: Evaluation,
    verdict: NeedsChangeRequest,
    deadline: float,
) -> AdmissionAnswer | LiveReadQuery:
    facts, context = evaluation.facts, gather_denial_message_inputs(request, evaluation.facts)

    def get_timeout() -> float:
        return dependencies.compute_step_timeout(deadline, API_CALL_SECONDS)

    def deny(response: AdmissionAnswer) -> AdmissionAnswer:
        return add_audit_annotations_and_log_fields(
            request, facts.snapshot, verdict, answer=response
        )

    if limit := opener.find_exceeded_change_request_limit(facts, verdict):
        existing = await opener.find_request_opened_by_other_replica(
            facts, verdict, timeout=get_timeout()
        )
        if existing is not None:
            return _add_change_request_to_live_read(evaluation, existing)
        limit = await opener.recheck_limit_without_deleted_targets(
            limit, facts, verdict, dependencies.live, timeout=get_timeout()
        )
    if limit:
        return deny(denial.deny_too_many_open_change_requests(context, limit))
    is_present, losses = await asyncio.gather(
        does_target_object_exist(dependencies, evaluation, deadline),
        count_lost_volumes_and_load_balancers(dependencies, evaluation, deadline),
    )
    if not is_present:
        return deny(denial.deny_missing_target(context))
    opened = await opener.open_new_change_request(facts, verdict, losses, timeout=get_timeout())
    if isinstance(opened, ReachedLimit):
        return deny(denial.deny_too_many_open_change_requests(context, opened))
    if not opened.created:
        return _add_change_request_to_live_read(evaluation, opened.request)
    # The denial names the reviewers who can approve.
    state = evaluate_change_request(opened.request, facts.snapshot, facts.now)
    pending = AwaitingApproval(verdict.environments, change_request=opened.request, state=state)
    return _deny_as_awaiting_approval(request, facts, pending)


def _add_change_request_to_live_read(
    evaluation: Evaluation, change_request: ChangeRequest
) -> LiveReadQuery:
    query = list_objects_to_read_uncached(evaluation)
    return replace(query, requests=(*query.requests, change_request.meta.name))


def deny_invalid_custom_resource(request: Request, evaluation: Evaluation) -> AdmissionAnswer:
    """Deny one of our custom resources that failed validation."""
    response = denial.deny_invalid_resource(evaluation.findings.errors)
    return add_audit_annotations_and_log_fields(
        request, evaluation.facts.snapshot, DenyVerdict(Reason.INVALID), answer=response
    )


def deny_after_error(
    dependencies: WebhookDependencies, request: Request, response: AdmissionAnswer
) -> AdmissionAnswer:
    """Deny after an error. The record names the requester, if the cache can identify them.

    A failure of ours does not stop a revocation.
    """
    verdict: AllowVerdict | DenyVerdict = DenyVerdict(response.reason)
    decision = "refuse"
    if request.is_revocation and response.reason is Reason.UNABLE:
        response = AdmissionAnswer(allowed=True, reason=Reason.UNCHECKED)
        verdict = AllowVerdict(Reason.UNCHECKED)
        decision = "allow"
    try:
        snapshot = dependencies.state.snapshot()
        return add_audit_annotations_and_log_fields(request, snapshot, verdict, answer=response)
    except CannotDecideError:
        pass  # the cache is not synced, which is usually the reason for this denial
    except Exception:  # noqa: BLE001  # the answer stands, even with an unknown requester
        _log.exception("finding the requester of review %s failed", request.uid)
    return replace(response, audit={"decision": decision, "reason": response.reason.value})


def gather_denial_message_inputs(
    request: Request, decision_inputs: DecisionFacts
) -> denial.DenialContext:
    return denial.DenialContext(
        decision_inputs.who,
        request.operation,
        decision_inputs.change.target,
        decision_inputs.snapshot.cluster.name,
    )
