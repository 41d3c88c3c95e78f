"""The verdicts of reviewers, and the outcomes of change requests.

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
