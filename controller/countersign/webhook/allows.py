"""Answers a protected change that the verdict allows (step 4 of webhook/review.py).

A deletion whose data must be retained is allowed only once its volumes are retained. If it is
approved and the history is turned on, the history must also be ready, and records it here
(docs/reference/decision-rules.md, Retention of deleted data).
"""

from collections.abc import Sequence
from typing import Final

from countersign.api.types import Losses
from countersign.decision import denial
from countersign.decision.decide import DecisionFacts, get_losses
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.decision.verdict import AllowVerdict, DenyVerdict
from countersign.kube.errors import CannotDecideError
from countersign.webhook.admission import Admission
from countersign.webhook.annotations import add_log_fields, annotate_answer, build_allow
from countersign.webhook.denials import build_denial_context, deny_invalid_custom_resource
from countersign.webhook.dependencies import StoreUnwritableError
from countersign.webhook.evaluate import Evaluation
from countersign.webhook.scale_down import deny_if_scale_to_zero_deletes_pvcs

BY_APPROVAL: Final = frozenset({Reason.APPROVED, Reason.CONFIRMED, Reason.COVERED})
"""The reasons to allow a change that a person has approved or confirmed."""

_FINAL_READ_SECONDS: Final = 1.0
"""The time that `wait_for_history` leaves for the live read that follows it."""


async def wait_for_history(admission: Admission, evaluation: Evaluation) -> bool:
    """Wait until the operator has set up the history for an allowed deletion.

    It stops waiting shortly before the deadline. Returns False if there was no need to wait.
    """
    seconds = admission.seconds_left - _FINAL_READ_SECONDS
    history = admission.dependencies.history
    if history is None or not evaluation.needs_retention:
        return False
    return await history.wait_until_deletion_can_be_recorded(
        admission.request, evaluation.verdict.change_request, seconds
    )


async def answer_allow(
    admission: Admission, evaluation: Evaluation, verdict: AllowVerdict
) -> AdmissionAnswer:
    """Allow the change, unless one of the last checks denies it. Raises CannotDecideError.

    They deny an invalid custom resource, a scale to zero that would delete PVCs, and a deletion
    whose volumes or history are not ready.
    """
    facts = evaluation.facts
    if evaluation.live_read is None:  # invariant "only after a live read"
        raise CannotDecideError("the decision was not confirmed by a live read.")
    if evaluation.findings.errors:
        return deny_invalid_custom_resource(admission.request, evaluation)
    if evaluation.is_enforced and verdict.reason is not Reason.GLASS_BROKEN:
        denied = await deny_if_scale_to_zero_deletes_pvcs(admission, facts)
        if denied:
            return denied
    answer = build_allow(admission.request, facts.snapshot, verdict, evaluation.findings.warnings)
    answer = add_log_fields(answer, evaluation.log_fields, {})
    if answer.reason is Reason.AUDIT:
        losses = _serialize_losses(get_losses(facts))
        answer = add_log_fields(answer, {"losses": losses}, {})
    if not evaluation.needs_retention:
        return answer
    if unretained := evaluation.live_read.unretained_volumes:
        return deny_until_retained(admission, facts, verdict, unretained)
    return await _record_deletion_or_deny(admission, facts, verdict, answer)


async def _record_deletion_or_deny(
    admission: Admission, facts: DecisionFacts, verdict: AllowVerdict, allow: AdmissionAnswer
) -> AdmissionAnswer:
    """Record an approved deletion in the history. Returns `allow` if the deletion may begin.

    Returns a denial while the history is not ready or is unwritable.
    """
    request = admission.request
    history = admission.dependencies.history
    approved = verdict.change_request
    if history is None:
        return allow
    try:
        recorded = await history.record_approved_deletion(request, approved, allow)
    except StoreUnwritableError as error:
        context = build_denial_context(request, facts)
        answer = denial.deny_because_history_is_unwritable(context, approved, str(error))
        return _annotate_as_not_retained(admission, facts, verdict, answer)
    return recorded or deny_until_retained(admission, facts, verdict)


def deny_until_retained(
    admission: Admission,
    facts: DecisionFacts,
    verdict: AllowVerdict,
    unretained: Sequence[str] = (),
) -> AdmissionAnswer:
    """Tell the requester to retry an allowed deletion, which the operator has to prepare first."""
    context = build_denial_context(admission.request, facts)
    answer = denial.deny_until_volumes_are_retained(context, verdict.change_request, unretained)
    return _annotate_as_not_retained(admission, facts, verdict, answer)


def _annotate_as_not_retained(
    admission: Admission, facts: DecisionFacts, verdict: AllowVerdict, answer: AdmissionAnswer
) -> AdmissionAnswer:
    denied = DenyVerdict(
        Reason.NOT_KEPT, verdict.environments, verdict.change_request, verdict.state
    )
    return annotate_answer(admission.request, facts.snapshot, denied, answer)


def _serialize_losses(losses: Losses | None) -> dict[str, int]:
    """The losses in the format of a ChangeRequest's spec; empty if they were not counted."""
    if losses is None:
        return {}
    counts = {"volumes": losses.volumes, "loadBalancers": losses.load_balancers}
    return {name: count for name, count in counts.items() if count is not None}
