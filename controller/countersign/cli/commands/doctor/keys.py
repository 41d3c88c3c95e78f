"""The `doctor` check of reviewers' keys that expire soon."""

from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import Final

from countersign.api.names import MANUAL
from countersign.cli.commands.doctor.setup import Finding, FindingState
from countersign.decision.config_validation import list_available_approvers
from countersign.decision.key_expiry import find_reviewer_shortage_time
from countersign.decision.snapshot import Snapshot
from countersign.kube.times import format_time

_WARNING_PERIOD: Final = timedelta(days=14)
"""The alert CountersignReviewerKeysExpire uses the same period."""


def check_expiring_keys(snapshot: Snapshot, now: datetime) -> Iterator[Finding]:
    horizon = now + _WARNING_PERIOD
    lines = []
    for name, environment in sorted(snapshot.environments.items()):
        shortage = find_reviewer_shortage_time(environment, snapshot, now)
        if shortage is None or shortage > horizon:
            continue
        available = set(list_available_approvers(environment, snapshot, now))
        expiring = available.difference(list_available_approvers(environment, snapshot, horizon))
        lines.append(
            f"environment {name}, from {format_time(shortage)}. Reviewers to renew: {', '.join(sorted(expiring))}."
        )
    if lines:
        yield Finding(
            FindingState.CHECK,
            f"Keys expire within {_WARNING_PERIOD.days} days, and then too few reviewers can approve in these environments:",
            f"renew passkeys now, since that can require approval too: kubectl countersign add reviewer NAME --renew. For SSH keys, see {MANUAL}administration/manage-reviewers.md#add-or-rotate-a-key",
            tuple(lines),
        )
