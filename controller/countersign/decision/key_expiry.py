"""Predicts when expiring keys leave an environment with too few reviewers.

Renewing a key requires another person's approval, so a team must do it while enough keys are valid.
"""

from bisect import bisect_left
from datetime import datetime

from countersign.api.types import ProtectedEnvironment
from countersign.decision.config_validation import list_available_approvers
from countersign.decision.snapshot import Snapshot


def find_reviewer_shortage_time(
    environment: ProtectedEnvironment, snapshot: Snapshot, now: datetime
) -> datetime | None:
    """When the environment next loses a reviewer whom it cannot spare, or None if it never does.

    An environment that requires N approvals needs N + 1 reviewers with a valid key. Its condition
    `Satisfiable` uses the same rule. If it has too few already, it can spare nobody.
    """
    expiries = set()
    for reviewer in snapshot.reviewers.values():
        expiries |= {
            key.not_after for key in reviewer.keys if key.not_after and key.not_after > now
        }
    if not expiries:
        return None
    available = len(list_available_approvers(environment, snapshot, now))
    needed = min(environment.approvals.required + 1, available)

    def has_too_few(time: datetime) -> bool:
        return len(list_available_approvers(environment, snapshot, time)) < needed

    times = sorted(expiries)
    first = bisect_left(times, True, key=has_too_few)
    return times[first] if first < len(times) else None
