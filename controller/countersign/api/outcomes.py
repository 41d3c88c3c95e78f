"""Enums for reviewers' verdicts and for the status of a change request.

They are not in `types`, since importing that module would cost `kubectl countersign` 50 ms.
"""

from enum import StrEnum
from typing import Final

SHARED_AGENT_NOTE: Final = (
    "A shared agent needs one extra approval, since a reviewer may have prompted it."
)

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


class UsageState(StrEnum):
    """Whether the target of a deletion is in use. The most significant comes first."""

    MOUNTED = "Mounted"
    SERVING = "Serving"
    RUNNING = "Running"
    UNKNOWN = "Unknown"
    UNUSED = "Unused"
