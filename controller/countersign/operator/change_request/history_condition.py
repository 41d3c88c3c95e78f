"""Records whether reviewers were ever told that a change request's objects can be restored.

The record is a condition in the request's status. If they were told so, the deletion begins only
after a dry-run write to the history has succeeded.
"""

from collections.abc import Iterable

from countersign.api.retention import HISTORY_WRITABLE, NEVER_PROMISED
from countersign.api.status import read_change_request_progress, read_condition
from countersign.kube.document import JsonObject
from countersign.operator.reports import Condition


def build_history_writable_conditions(
    status: JsonObject, write_error: str
) -> tuple[Condition, ...]:
    """Builds the condition that says whether the history is writable for a change request.

    `status` is the request's status as last written. A request during which no dry-run write ever
    failed has no such condition.
    """
    before = read_condition(status, HISTORY_WRITABLE)
    if not write_error:
        message = "The history can be written again. Deleted objects are saved for undo."
        passed = Condition(HISTORY_WRITABLE, holds=True, reason="TrialPassed", message=message)
        return (passed,) if before.status else ()
    if before.reason == NEVER_PROMISED or not read_change_request_progress(status).has_retention:
        message = (
            f"The history cannot be written, so the deleted objects will be lost: {write_error}"
        )
        return (Condition(HISTORY_WRITABLE, holds=False, reason=NEVER_PROMISED, message=message),)
    message = f"The deletion is blocked while the history cannot be written. Remove the cause: {write_error}"
    return (Condition(HISTORY_WRITABLE, holds=False, reason="TrialFailed", message=message),)


def were_reviewers_told_undo_is_possible(conditions: Iterable[Condition]) -> bool:
    """Whether the history has been writable at any time since the request's losses were shown."""
    return all(each.reason != NEVER_PROMISED for each in conditions)
