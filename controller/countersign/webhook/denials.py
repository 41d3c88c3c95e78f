"""Answers a denied request, and opens its change request (step 4 of webhook/review.py)."""

import asyncio
import logging
from dataclasses import replace
from typing import assert_never

from countersign.api.finalizers import describe_finalizers
from countersign.api.protected_kinds import KINDS, NAMESPACES
from countersign.api.types import NOT_A_DELETION, ChangeRequest, Losses
from countersign.decision import denial
from countersign.decision.advice import build_advice
from countersign.decision.classify import Deletion, repeats_deletion
from countersign.decision.confirmation import find_confirmer
from countersign.decision.decide import DecisionFacts, get_change_operation, is_dry_run_allowed
from countersign.decision.earlier_signatures import explain_how_previous_request_ended
from countersign.decision.limits import ReachedLimit
from countersign.decision.quorum import evaluate_change_request
from countersign.decision.request import Operation, Request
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
from countersign.kube.document import get_string, get_uid
from countersign.kube.errors import CannotDecideError, ForbiddenKindError
from countersign.webhook.admission import API_CALL_TIMEOUT, Admission
from countersign.webhook.annotations import annotate_answer, build_allow
from countersign.webhook.change_requests import ChangeRequestOpener, count_required_approvals
from countersign.webhook.evaluate import Evaluation
from countersign.webhook.scale_down import deny_if_scale_to_zero_deletes_pvcs

_log = logging.getLogger(__name__)


async def answer_denial(
    admission: Admission, opener: ChangeRequestOpener, facts: DecisionFacts, verdict: Denial
) -> AdmissionAnswer | ChangeRequest:
    """The answer for each kind of denial. Raises CannotDecideError.

    If somebody else has just opened the change request, this returns it instead of an answer, and
    the caller has to decide again.
    """
    context = build_denial_context(admission.request, facts)
    match verdict:
        case Forbidden():
            answer = denial.deny_forbidden(context, verdict.sentence)
        case LockedDown():
            answer = denial.deny_during_lockdown(context, verdict.lockdown)
        case Rejected():
            answer = denial.deny_rejected_request(
                context,
                verdict.change_request,
                verdict.state.why,
                verdict.until,
                was_access_open=verdict.state.was_access_open,
            )
        case AwaitingApproval() | NeedsChangeRequest():
            return await _ask_for_approval(admission, opener, facts, verdict)
        case _:
            assert_never(verdict)
    return annotate_answer(admission.request, facts.snapshot, verdict, answer)


async def _ask_for_approval(
    admission: Admission, opener: ChangeRequestOpener, facts: DecisionFacts, verdict: Unapproved
) -> AdmissionAnswer | ChangeRequest:
    if answer := _answer_if_deletion_is_under_way(admission.request, facts, verdict):
        return answer
    if answer := await deny_if_scale_to_zero_deletes_pvcs(admission, facts):
        return answer
    if admission.request.dry_run:
        return _answer_dry_run(admission.request, facts, verdict)
    if isinstance(verdict, AwaitingApproval):
        return _deny_as_awaiting_approval(admission.request, facts, verdict)
    return await _open_change_request(admission, opener, facts, verdict)


def _answer_if_deletion_is_under_way(
    request: Request, facts: DecisionFacts, verdict: Unapproved
) -> AdmissionAnswer | None:
    """Answer a deletion of a terminating object, or a scale to zero: its request would end at once.

    Only a deletion that changes nothing is allowed.
    """
    if repeats_deletion(request):
        return build_allow(request, facts.snapshot, AllowVerdict(Reason.NOT_GUARDED))
    is_terminating = bool(get_string(request.old_object, "metadata", "deletionTimestamp"))
    deletes = get_change_operation(facts.change) is Operation.DELETE
    if not (is_terminating and (deletes or facts.is_scale_to_zero)):
        return None
    if request.dry_run and is_dry_run_allowed(facts):
        return None
    answer = denial.deny_terminating_target(build_denial_context(request, facts))
    logged = DenyVerdict(answer.reason, verdict.environments)
    return annotate_answer(request, facts.snapshot, logged, answer)


def _answer_dry_run(request: Request, facts: DecisionFacts, verdict: Unapproved) -> AdmissionAnswer:
    """Answer a dry run that lacks approval. It opens no change request.

    If `is_dry_run_allowed`, it is allowed without a live read, and the denial becomes a warning.
    """
    name = verdict.change_request.meta.name if isinstance(verdict, AwaitingApproval) else ""
    confirmer = find_confirmer(
        facts.who, facts.change.target, verdict.environments, facts.snapshot, facts.now
    )
    context = build_denial_context(request, facts)
    required = count_required_approvals(facts, verdict)
    answer = denial.deny_dry_run(context, required, name, can_confirm=confirmer is not None)
    if is_dry_run_allowed(facts):
        allow = AllowVerdict(Reason.DRY_RUN, verdict.environments, verdict.change_request)
        return build_allow(request, facts.snapshot, allow, (f"countersign: {answer.message}",))
    return annotate_answer(request, facts.snapshot, verdict, answer)


def _deny_as_awaiting_approval(
    request: Request, facts: DecisionFacts, verdict: AwaitingApproval
) -> AdmissionAnswer:
    change_request = verdict.change_request
    context = build_denial_context(request, facts)
    previous = explain_how_previous_request_ended(change_request, facts)
    advice = build_advice(request, change_request, facts)
    answer = denial.deny_pending_approval(context, change_request, verdict.state, previous, advice)
    return annotate_answer(request, facts.snapshot, verdict, answer)


async def _open_change_request(
    admission: Admission,
    opener: ChangeRequestOpener,
    facts: DecisionFacts,
    verdict: NeedsChangeRequest,
) -> AdmissionAnswer | ChangeRequest:
    request = admission.request
    context = build_denial_context(request, facts)

    def deny(answer: AdmissionAnswer) -> AdmissionAnswer:
        return annotate_answer(request, facts.snapshot, verdict, answer)

    # 1. Check the limits. Before denying, read two things that the cache may not show: whether this
    # change request exists already, and whether the targets of the pending ones are gone.
    if limit := opener.find_reached_limit(facts, verdict):
        timeout = admission.compute_timeout(API_CALL_TIMEOUT)
        if existing := await opener.read_existing_request(facts, verdict, timeout=timeout):
            return existing
        timeout = admission.compute_timeout(API_CALL_TIMEOUT)
        await opener.note_deleted_targets(
            limit, facts, admission.dependencies.live, timeout=timeout
        )
        # The opener no longer counts the requests whose targets it has just found to be gone.
        if limit := opener.find_reached_limit(facts, verdict):
            return deny(denial.deny_too_many_open_change_requests(context, limit))

    # 2. Read what reviewers must know about the target.
    try:
        exists, losses = await asyncio.gather(
            _does_target_exist(admission, facts), count_losses(admission, facts)
        )
    except ForbiddenKindError as error:
        if not (isinstance(facts.change, Deletion) and facts.change.finalizers):
            raise
        # Nobody has listed this kind, so a missing permission is usual, and no outage.
        answer = denial.deny_forbidden(
            context,
            f"This requires approval because of its {describe_finalizers(facts.change.finalizers)}, but no change request can be opened. {error} "
            "If a finalizer deletes no data, they can instead add it to the Helm value exemptFinalizers. Tell the person you work for.",
        )
        return annotate_answer(
            request, facts.snapshot, DenyVerdict(answer.reason, verdict.environments), answer
        )
    if not exists:
        return deny(denial.deny_missing_target(context))

    # 3. Create the change request.
    timeout = admission.compute_timeout(API_CALL_TIMEOUT)
    opened = await opener.open_request(facts, verdict, losses, timeout=timeout)
    if isinstance(opened, ReachedLimit):
        return deny(denial.deny_too_many_open_change_requests(context, opened))
    if not opened.created:
        return opened.request

    # 4. Deny as for any pending change request.
    state = evaluate_change_request(opened.request, facts.snapshot, facts.now)
    pending = AwaitingApproval(verdict.environments, change_request=opened.request, state=state)
    return _deny_as_awaiting_approval(request, facts, pending)


async def _does_target_exist(admission: Admission, facts: DecisionFacts) -> bool:
    """Whether an object with the target's UID exists. Raises CannotDecideError.

    Whoever can reach the webhook's port can post a forged review for an invented object. A creation
    or a request for access is not checked, and gives True.
    """
    target = facts.change.target
    if get_change_operation(facts.change) is Operation.CREATE:
        return True
    if target.kind == NAMESPACES:
        cached = facts.snapshot.namespaces.get(target.name)
        if cached is not None and cached.meta.uid == target.uid:
            return True
    try:
        timeout = admission.compute_timeout(API_CALL_TIMEOUT)
        live = await admission.dependencies.live.read_partial(target, timeout=timeout)
    except CannotDecideError:
        losses = facts.losses.get(target)  # For such a kind, step 2 or 3 of review.py has counted.
        is_owner = losses is not None and bool(losses.pvcs or losses.workloads)
        if is_owner and target.kind not in KINDS:
            # The webhook may lack permission to read this kind. Assume that the object exists,
            # since other objects name its UID as their owner.
            return True
        raise
    return live is not None and get_uid(live) == target.uid


async def count_losses(admission: Admission, facts: DecisionFacts) -> Losses:
    """What the change would delete, for a new change request. Raises CannotDecideError.

    The count may be slightly out of date. The live read counts again before an allow.
    """
    target = facts.change.target
    if not isinstance(facts.change, Deletion):
        return NOT_A_DELETION
    if target in facts.losses:
        return facts.losses[target]
    timeout = admission.compute_timeout(API_CALL_TIMEOUT)
    return await admission.dependencies.live.count_losses(target, timeout=timeout)


def deny_invalid_custom_resource(request: Request, evaluation: Evaluation) -> AdmissionAnswer:
    """Deny one of our custom resources that failed validation."""
    answer = denial.deny_invalid_resource(evaluation.findings.errors)
    return annotate_answer(request, evaluation.facts.snapshot, DenyVerdict(Reason.INVALID), answer)


def deny_if_approval_is_impossible(
    request: Request, evaluation: Evaluation
) -> AdmissionAnswer | None:
    """Deny a change that needs approval if decoding has altered one of its objects.

    Different objects give the same altered reading, so no signature could name this one. An
    approval of write access names no object.
    """
    verdict = evaluation.verdict
    needs_approval = isinstance(verdict, NeedsChangeRequest) or verdict.change_request is not None
    if (
        not (needs_approval and request.alterations)
        or evaluation.facts.change.target.is_write_access
    ):
        return None
    context = build_denial_context(request, evaluation.facts)
    answer = denial.deny_unreadable_object(context, request.alterations[0])
    logged = DenyVerdict(answer.reason, verdict.environments)
    return annotate_answer(request, evaluation.facts.snapshot, logged, answer)


def answer_after_error(admission: Admission, failure: AdmissionAnswer) -> AdmissionAnswer:
    """Deny with `failure`, but allow a revocation if the failure is ours."""
    if admission.request.is_revocation and failure.reason is Reason.UNABLE:
        allow = AdmissionAnswer(allowed=True, reason=Reason.UNCHECKED)
        return annotate_if_possible(admission, allow)
    return annotate_if_possible(admission, failure)


def annotate_if_possible(admission: Admission, answer: AdmissionAnswer) -> AdmissionAnswer:
    """Like `annotate_answer`, but it names the requester's sponsors only if the cache is usable."""
    request = admission.request
    verdict = AllowVerdict(answer.reason) if answer.allowed else DenyVerdict(answer.reason)
    try:
        snapshot = admission.dependencies.state.snapshot()
        return annotate_answer(request, snapshot, verdict, answer)
    except CannotDecideError:
        pass  # the cache is not usable, which may well be the error that led here
    except Exception:  # noqa: BLE001  # the answer stands, even with an unknown requester
        _log.exception("finding the requester of review %s failed", request.uid)
    decision = "allow" if answer.allowed else "refuse"
    return replace(answer, audit={"decision": decision, "reason": answer.reason.value})


def build_denial_context(request: Request, facts: DecisionFacts) -> denial.DenialContext:
    cluster = facts.snapshot.cluster.name
    return denial.DenialContext(facts.who, request.operation, facts.change.target, cluster)
