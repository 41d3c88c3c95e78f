"""The two shares of the stored log, and which records the reserved one gets."""

from collections.abc import Hashable, Mapping
from enum import StrEnum
from typing import Final

from countersign.api.log_segment import SEGMENT_BYTES
from countersign.api.names import GROUP
from countersign.api.outcomes import COUNTED
from countersign.decision.response import Reason
from countersign.kube.document import get_string

_USES: Final = frozenset({Reason.APPROVED, Reason.COVERED, Reason.CONFIRMED, Reason.HAS_ACCESS})
_MAX_BREAK_GLASS_DECISIONS: Final = 200
_MAX_REMOVALS: Final = 200
_REMOVAL_LENGTH_LIMIT: Final = 2000
"""Anybody can forge a removal, and a few long ones would fill the share."""
_MAX_REMEMBERED: Final = 10_000
_REMEMBER_SECONDS: Final = 24 * 3600


class Share(StrEnum):
    ALL = "all"
    """Gets every record."""
    RESERVED = "reserved"
    """Gets a second copy of the few records that a flood of others must not push out."""

    def count_slots(self, total_mib: int) -> int:
        slots = total_mib * 2**20 // SEGMENT_BYTES
        reserved = slots // 4
        if self is Share.RESERVED:
            return reserved
        return slots - reserved


class ReservedRecords:
    """Selects the records for the reserved share.

    Anybody who reaches the webhook can replay a review. So each fact is selected only once a day,
    and is recognised by fields that the sender cannot vary.
    """

    def __init__(self) -> None:
        self._counts: dict[Hashable, int] = {}
        self._counted_since = 0.0

    def select(self, record: Mapping[str, object], line: str, now: float) -> bool:
        """Whether the record gets a second copy. `now` is in seconds, on a monotonic clock."""
        if "glass" in record or "suspension" in record or record.get("reason") == COUNTED:
            return True
        if record.get("decision") != "Allow" or record.get("dryRun"):
            return False
        reason = record.get("reason")
        request = record.get("changeRequest")
        if reason == Reason.ACCEPTED and "verdict" in record:
            vote = (request, record["verdict"], str(record.get("reviewers")))
            return self._count(vote, now) == 1
        if reason in _USES:
            use = (request, reason, str(record.get("approvals")))
            return self._count(use, now) == 1
        if reason == Reason.GLASS_BROKEN:
            return self._count(reason, now) <= _MAX_BREAK_GLASS_DECISIONS
        if record.get("operation") == "DELETE" and get_string(record, "target", "group") == GROUP:
            return (
                len(line) < _REMOVAL_LENGTH_LIMIT and self._count("removal", now) <= _MAX_REMOVALS
            )
        return False

    def _count(self, fact: Hashable, now: float) -> int:
        if now - self._counted_since > _REMEMBER_SECONDS or len(self._counts) > _MAX_REMEMBERED:
            self._counts.clear()
            self._counted_since = now
        self._counts[fact] = self._counts.get(fact, 0) + 1
        return self._counts[fact]
