"""The last checks before a request is allowed (step 4 of webhook/review.py): a deletion is allowed
only when its volumes are retained and the history can record it.
"""

from collections.abc import Sequence
from typing import Final

from countersign.api.protected_kinds import NAMESPACES
from countersign.api.types import Losses
from countersign.cache.views import LiveReadResult
from countersign.decision import denial
from countersign.decision.decide import AllowVerdict, DenyVerdict, get_change_losses
from countersign.decision.request import Operation, Request
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.webhook.annotations import add_log_fields, annotate_answer
from countersign.webhook.denials import build_denial_context, deny_invalid
from countersign.webhook.dependencies import StoreUnwritableError, WebhookDependencies
from countersign.webhook.evaluate import Evaluation, needs_retention
from countersign.webhook.scale_down import deny_if_scaling_deletes_pvcs

BY_APPROVAL: Final = frozenset({Reason.APPROVED, Reason.CONFIRMED, Reason.COVERED})
"""/history skips requests that are allowed for these reasons. The review records them itself."""

_DESPITE_PROTECTION: Final = BY_APPROVAL | {Reason.OWN_WORK}
"""The reasons to allow a change that an environment in Enforce mode protects."""

_FINAL_READ_SECONDS: Final = 1.0  # reserved for the live read that follows `wait_for_history`


async def wait_for_history(
    dependencies: WebhookDependencies, request: Request, evaluation: Evaluation, deadline: float
) -> bool:
    """After an approval, wait until the operator has set up the history for this deletion.

    Returns False if there was no need to wait.
    """
    seconds = deadline - dependencies.clock.monotonic() - _FINAL_READ_SECONDS
    return (
        dependencies.history is not None
        and needs_retention(evaluation)
        and await dependencies.history.wait_for_history_coverage(
            request, evaluation.verdict.request, seconds
        )
    )


async def build_allow(
    dependencies: WebhookDependencies,
    request: Request,
    evaluation: Evaluation,
    verdict: AllowVerdict,
    live_read: LiveReadResult,
    deadline: float,
) -> AdmissionAnswer:
    """Returns a denial instead if the object is invalid, or if data would be permanently lost."""
    if evaluation.findings.errors:
        return deny_invalid(request, evaluation)
    if verdict.reason in _DESPITE_PROTECTION and (
        response := await deny_if_scaling_deletes_pvcs(dependencies, request, evaluation, deadline)
    ):
        return response
    if needs_retention(evaluation) and (
        response := await _record_or_deny(
            dependencies, request, evaluation, verdict, live_read.disks
        )
    ):
        return response
    answer = annotate_answer(
        request, evaluation.facts.snapshot, verdict, evaluation.findings.warnings
    )
    if answer.reason is Reason.AUDIT:
        return add_log_fields(
            answer, {"losses": _serialize_losses(get_change_losses(evaluation.facts))}, {}
        )
    return answer


async def _record_or_deny(
    dependencies: WebhookDependencies,
    request: Request,
    evaluation: Evaluation,
    verdict: AllowVerdict,
    unretained_volumes: Sequence[str],
) -> AdmissionAnswer | None:
    """Record the deletion in the history. Returns a denial while it could not be undone
    (docs/rules.md, What is kept).
    """
    context, history = build_denial_context(request, evaluation.facts), dependencies.history
    try:
        if not unretained_volumes and (
            history is None or await history.record_approved_deletion(request, verdict.request)
        ):
            return None
        response = denial.deny_not_yet_retained(context, verdict.request, unretained_volumes)
    except StoreUnwritableError as error:
        response = denial.deny_history_unwritable(context, verdict.request, str(error))
    denied = DenyVerdict(Reason.NOT_KEPT, verdict.environments, verdict.request, verdict.standing)
    return annotate_answer(request, evaluation.facts.snapshot, denied, answer=response)


def _serialize_losses(losses: Losses | None) -> dict[str, int]:
    """The losses in the format of a ChangeRequest's spec; empty if they were not counted."""
    counts = {"volumes": losses.volumes, "loadBalancers": losses.load_balancers} if losses else {}
    return {name: count for name, count in counts.items() if count is not None}


async def record_in_history(
    dependencies: WebhookDependencies, request: Request, answer: AdmissionAnswer, *, rules: bool
) -> None:
    """Record an allowed request that neither /history nor `build_allow` records."""
    if dependencies.history is None or not answer.allowed:
        return
    if answer.reason in BY_APPROVAL:
        is_unrecorded = rules or request.operation is not Operation.DELETE
    else:
        is_unrecorded = (
            not rules
            and (request.operation, request.kind) == (Operation.DELETE, NAMESPACES)
            and bool(answer.audit.get("agents"))
        )
    if is_unrecorded:
        await dependencies.history.record_allowed_write(request)
