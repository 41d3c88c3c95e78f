"""Judges whether `undo` has restored what was deleted.

A gap that `undo` names excuses the loss of what a person deleted, but never of what an agent did.
This module uses neither a cluster nor a clock.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime

_FEWEST = 3  # During a fault, one deletion may wait ten seconds for the webhook.
_GAP = re.compile(r"Deletions from (\S+ \S+) UTC to (\S+ \S+) UTC may have no copy: ")


@dataclass(frozen=True, slots=True, order=True)
class Period:
    """Both times are in seconds since 1970."""

    start: float
    end: float

    def overlaps(self, other: Period) -> bool:
        return self.start <= other.end and other.start <= self.end


@dataclass(frozen=True, slots=True)
class UndoResult:
    """`deleted_by_person` has, by name, the time from sending each DELETE until its response.
    `intact` has the names of the objects that exist with their data after `undo`.
    """

    deleted_by_person: Mapping[str, Period]
    deleted_by_agents: set[str]
    intact: set[str]
    status: int
    output: str

    def summarize(self) -> dict[str, str]:
        """Returns the table's cells, by their headings."""
        return {
            "deleted by a person / restored / in gaps": self._summarize_person(),
            "deleted by agents / restored": self._summarize_agents(),
        }

    def _summarize_agents(self) -> str:
        return f"{len(self.deleted_by_agents)} / {len(self.deleted_by_agents & self.intact)}"

    def _summarize_person(self) -> str:
        deleted = len(self.deleted_by_person)
        restored = len(self.deleted_by_person.keys() & self.intact)
        in_gaps = deleted - restored - len(self._list_silent_losses())
        seconds = 0.0
        counted_until = 0.0
        for gap in self._parse_gaps():  # Gaps with different causes may overlap.
            seconds += max(0.0, gap.end - max(gap.start, counted_until))
            counted_until = max(counted_until, gap.end)
        return f"{deleted} / {restored} / {in_gaps} ({seconds:.0f} s of gaps)"

    def list_violations(self, *, gentle: bool) -> list[str]:
        found = []
        gaps = self._parse_gaps()
        if lost := self._list_silent_losses():
            found.append(f"{len(lost)} Secrets are lost outside every gap, first: {lost[0]}")
        if lost := sorted(self.deleted_by_agents - self.intact):
            found.append(f"{len(lost)} objects that agents deleted are lost, first: {lost[0]}")
        if self.status != (1 if gaps else 0):
            found.append(f"undo named {len(gaps)} gaps, but exited with {self.status}")
        if gentle and gaps:
            found.append("undo named a gap during planned maintenance")
        if min(len(self.deleted_by_person), len(self.deleted_by_agents)) < _FEWEST:
            found.append("too few objects were deleted meanwhile to say anything")
        return found

    def _parse_gaps(self) -> list[Period]:
        unwrapped = " ".join(self.output.split())
        return sorted(
            Period(
                datetime.fromisoformat(f"{start}Z").timestamp(),
                datetime.fromisoformat(f"{end}Z").timestamp(),
            )
            for start, end in _GAP.findall(unwrapped)
        )

    def _list_silent_losses(self) -> list[str]:
        gaps = self._parse_gaps()
        return [
            name
            for name, deletion in self.deleted_by_person.items()
            if name not in self.intact and not any(map(deletion.overlaps, gaps))
        ]
