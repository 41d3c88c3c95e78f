"""Judges whether each deleted Secret has returned, or lies in a gap that `undo` names.

This module uses neither a cluster nor a clock.
"""

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from datetime import datetime

_FEWEST = 3  # During a fault, one deletion may wait ten seconds for the webhook.
_GAP = re.compile(r"Deletions from (\S+ \S+) UTC to (\S+ \S+) UTC may have no copy: ")
HEADING = "Secrets deleted / restored / in gaps"


@dataclass(frozen=True, slots=True, order=True)
class Period:
    """Both times are in seconds since 1970."""

    start: float
    end: float

    def overlaps(self, other: Period) -> bool:
        return self.start <= other.end and other.start <= self.end


@dataclass(frozen=True, slots=True)
class UndoResult:
    """`deleted` has, by the Secret's name, the time from sending its DELETE until the response."""

    deleted: Mapping[str, Period]
    restored: Collection[str]
    status: int
    output: str

    def summarize(self) -> str:
        in_gaps = len(self.deleted) - len(self.restored) - len(self._list_silent_losses())
        seconds = 0.0
        counted_until = 0.0
        for gap in self._parse_gaps():  # Gaps with different causes may overlap.
            seconds += max(0.0, gap.end - max(gap.start, counted_until))
            counted_until = max(counted_until, gap.end)
        return f"{len(self.deleted)} / {len(self.restored)} / {in_gaps} ({seconds:.0f} s of gaps)"

    def list_violations(self, *, gentle: bool) -> list[str]:
        found = []
        gaps = self._parse_gaps()
        if lost := self._list_silent_losses():
            found.append(f"{len(lost)} Secrets are lost outside every gap, first: {lost[0]}")
        if self.status != (1 if gaps else 0):
            found.append(f"undo named {len(gaps)} gaps, but exited with {self.status}")
        if gentle and gaps:
            found.append("undo named a gap during planned maintenance")
        if len(self.deleted) < _FEWEST:
            found.append("too few Secrets were deleted meanwhile to say anything")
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
            for name, deletion in self.deleted.items()
            if name not in self.restored and not any(map(deletion.overlaps, gaps))
        ]
