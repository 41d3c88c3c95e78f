"""The last checks before a request is allowed (step 4 of webhook/review.py): a deletion is allowed
only when its volumes are retained and the history can record it.
"""

from collections.abc import Sequence
from typing import Final

from countersign.api.types import Losses
from countersign.cache.views import LiveReadResult
from countersign.decision import denial
from countersign.decision.decide import get_permanent_losses
from countersign.decision.request import Request
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.decision.verdict import AllowVerdict, DenyVerdict
from countersign.webhook.annotations import add_audit_annotations_and_log_fields, add_log_fields
from countersign.webhook.denials import deny_invalid_custom_resource, gather_denial_message_inputs
from countersign.webhook.dependencies import StoreUnwritableError, WebhookDependencies
from countersign.webhook.evaluate import Evaluation, needs_data_retention
from countersign.webhook.scale_down import deny_if_scale_to_zero_deletes_pvcs

BY_APPROVAL: Final = frozenset({Reason.APPROVED, Reason.CONFIRMED, Reason.COVERED})
"""The reasons to allow a change that a person has signed for."""

_DESPITE_PROTECTION: Final = BY_APPROVAL | {Reason.OWN_WORK}
"""The reasons to allow a change that an environment in Enforce mode protects."""

# seconds of the deadline that are reserved for the API server read after
# `wait_until_history_can_record_deletion`
_FINAL_READ_SECONDS: Final = 1.0


async def wait_until_history_can_record_deletion(
    dependencies: WebhookDependencies, request: Request, evaluation: Evaluation, deadline: float
) -> bool:
    """After an approval, wait until the operator has set up the history for this deletion.

    Returns False if there was no need to wait.
    """
    seconds = deadline - dependencies.clock.monotonic() - _FINAL_READ_SECONDS
    return (
        dependencies.history is not None
        and needs_data_retention(evaluation)
        and await dependencies.history.wait_until_deletion_can_be_recorded(
            request, evaluation.verdict.change_request, seconds
        )
    )


async def build_allow_response(
    dependencies: WebhookDependencies,
    request: Request,
    evaluation: Evaluation,
    verdict: AllowVerdict,
    live_read_result: LiveReadResult,
    deadline: float,
) -> AdmissionAnswer:
    """Returns a denial instead if the object is invalid, or if data would be permanently lost."""
    if evaluation.findings.errors:
        return deny_invalid_custom_resource(request, evaluation)
    if verdict.reason in _DESPITE_PROTECTION and (
        response := await deny_if_scale_to_zero_deletes_pvcs(
            dependencies, request, evaluation, deadline
        )
    ):
        return response
    if needs_data_retention(evaluation) and (
        response := await _record_deletion_or_deny(
            dependencies, request, evaluation, verdict, live_read_result.unretained_volumes
        )
    ):
        return response
    answer = add_audit_annotations_and_log_fields(
        request, evaluation.facts.snapshot, verdict, evaluation.findings.warnings
    )
    if answer.reason is Reason.AUDIT:
        return add_log_fields(
            answer,
            {"losses": _serialize_data_losses(get_permanent_losses(evaluation.facts))},
            {},
        )
    return answer


async def _record_deletion_or_deny(
    dependencies: WebhookDependencies,
    request: Request,
    evaluation: Evaluation,
    verdict: AllowVerdict,
    unretained_volumes: Sequence[str],
) -> AdmissionAnswer | None:
    """Record the deletion in the history. Returns a denial while it could not be undone
    (docs/rules.md, Retention of deleted data).
    """
    context, history = gather_denial_message_inputs(request, evaluation.facts), dependencies.history
    try:
        if not unretained_volumes and (
            history is None
            or await history.record_approved_deletion(request, verdict.change_request)
        ):
            return None
        response = denial.deny_until_volumes_are_retained(
            context, verdict.change_request, unretained_volumes
        )
    except StoreUnwritableError as error:
        response = denial.deny_because_history_is_unwritable(
            context, verdict.change_request, str(error)
        )
    denied = DenyVerdict(
        Reason.NOT_KEPT, verdict.environments, verdict.change_request, verdict.state
    )
    return add_audit_annotations_and_log_fields(
        request, evaluation.facts.snapshot, denied, answer=response
    )


def _serialize_data_losses(losses: Losses | None) -> dict[str, int]:
    """The losses in the format of a ChangeRequest's spec; empty if they were not counted."""
    counts = {"volumes": losses.volumes, "loadBalancers": losses.load_balancers} if losses else {}
    return {name: count for name, count in counts.items() if count is not None}
