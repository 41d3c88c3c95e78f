"""The verdicts of reviewers, and what the status of a change request can say.

They are not in `types`, since `kubectl countersign` would need 50 ms to load that.
"""

from enum import StrEnum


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


class Use(StrEnum):
    """Whether the target of a deletion is in use. The most significant comes first."""

    MOUNTED = "Mounted"
    SERVING = "Serving"
    RUNNING = "Running"
    UNKNOWN = "Unknown"
    UNUSED = "Unused"
