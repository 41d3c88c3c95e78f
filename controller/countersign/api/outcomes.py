"""Enums for reviewers' verdicts and for the status of a change request.

They are not in `types`, since importing that module would cost `kubectl countersign` 50 ms.
"""

from enum import StrEnum
from typing import Final

TOO_FEW_REVIEWERS: Final = "Too few reviewers can approve this request, so waiting does not help."

COUNTED: Final = "Counted"
"""The `reason` in the decision log's record of a verdict that the operator has counted."""


class ReviewerVerdict(StrEnum):
    APPROVE = "Approve"
    REJECT = "Reject"
    CONFIRM = "Confirm"


class Outcome(StrEnum):
    PENDING = "Pending"
    APPROVED = "Approved"
    REJECTED = "Rejected"
    EXECUTED = "Executed"
    EXPIRED = "Expired"


class ExtraApproval(StrEnum):
    """The requesters who need one approval more than their environments require."""

    MACHINE = "Machine"
    UNKNOWN_USERNAME = "UnknownUsername"
    SHARED_AGENT = "SharedAgent"

    @property
    def note(self) -> str:
        match self:
            case ExtraApproval.MACHINE:
                return "A machine, such as a pipeline, needs one extra approval, since a reviewer might control it."
            case ExtraApproval.UNKNOWN_USERNAME:
                return "A username that no Reviewer has needs one extra approval, since a reviewer might be using it."
            case ExtraApproval.SHARED_AGENT:
                return "A shared agent needs one extra approval, since a reviewer may have prompted it."


class UsageState(StrEnum):
    """Whether the target of a deletion is in use. The most significant comes first."""

    MOUNTED = "Mounted"
    SERVING = "Serving"
    RUNNING = "Running"
    UNKNOWN = "Unknown"
    UNUSED = "Unused"
