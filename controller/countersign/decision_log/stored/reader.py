"""Reads the stored log, and tells what is missing by design from what was changed or deleted."""

import heapq
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final

from countersign.api.log_segment import RETENTION
from countersign.decision_log.stored.segment import Batch, Segment, parse_segment
from countersign.decision_log.stored.shares import Share
from countersign.kube.document import JsonObject, get_name
from countersign.kube.errors import MalformedObjectError
from countersign.kube.times import format_time, parse_time, render_time

_MAY_EXPIRE_AFTER: Final = RETENTION - timedelta(days=2)
"""A batch expires with its segment, which may be a day older. The second day allows for clocks."""
_SORT_WINDOW: Final = 10_000
"""How many records may be stored ahead of an older one, and still be shown after it."""


@dataclass(slots=True)
class ProcessProgress:
    """What one share has of one process."""

    replica: str
    process: str
    end: int
    """The number after that of its last record."""
    time: datetime
    """When it stored its last batch."""
    began: datetime
    """When it stored its first batch, or when the share begins, if that batch is gone."""
    stopped: bool = False


@dataclass(slots=True)
class ShareReader:
    """Reads one share. The fields are final once `read_lines` is exhausted."""

    share: Share
    segments: Sequence[Segment]
    """In the order of their numbers."""
    now: datetime
    faults: list[str] = field(default_factory=list)
    records: int = 0
    dropped: int = 0
    """How many records their processes have dropped, because of a limit."""
    dropped_until: datetime | None = None
    processes: dict[str, ProcessProgress] = field(default_factory=dict)
    """By the process's ID, in the order of their first batches."""

    @property
    def since(self) -> datetime | None:
        """From when on the share has not lost records to expiry or to the ring."""
        if not self.segments:
            return None
        return self.segments[0].since

    def read_lines(self) -> Iterator[str]:
        """Yields each record once, in the order in which they were stored."""
        previous = None
        for segment in self.segments:
            self._check_link(previous, segment)
            previous = segment
            try:
                batches = segment.read_batches()
            except MalformedObjectError as error:
                self.faults.append(f"Segment {segment.name} cannot be read: {error}.")
                continue
            for batch in batches:
                yield from self._add_batch(batch)

    def _check_link(self, previous: Segment | None, segment: Segment) -> None:
        if segment.hash != segment.compute_hash():
            self.faults.append(
                f"Segment {segment.name} was changed: its content does not have the hash that it states."
            )
        if previous is None:
            is_missing = not self._is_expected_first(segment)
        else:
            is_missing = segment.number != previous.number + 1
        if is_missing:
            self.faults.append(f"The segment before {segment.name} was deleted before it expired.")
        elif previous is not None and segment.previous != previous.hash:
            self.faults.append(
                f"Segment {segment.name} does not follow {previous.name}: one of them was replaced."
            )

    def _is_expected_first(self, segment: Segment) -> bool:
        """Whether the segment's predecessor never existed, was overwritten, or may have expired."""
        if segment.number == self.segments[-1].overwritten + 1:
            return True
        since = segment.previous_since
        return since is not None and self.now - since > _MAY_EXPIRE_AFTER

    def _add_batch(self, batch: Batch) -> list[str]:
        """Returns the records that no earlier batch had."""
        header = batch.header
        time = parse_time(header.time)
        progress = self.processes.get(header.process)
        if progress is None:
            # The process's earlier batches may be gone by design. They count as missing only if the
            # previous one must still be stored.
            end = header.after
            if self._must_have_batch(header.previous):
                end = 0
            began = time
            if header.previous:
                began = self.segments[0].since
            progress = ProcessProgress(header.replica, header.process, end, time, began)
            self.processes[header.process] = progress
        if header.after > progress.end:
            self.faults.append(
                f"Records that {header.replica} stored before {format_time(time)} are missing from the share `{self.share}`."
            )
        if dropped := max(header.first - max(header.after, progress.end), 0):
            self.dropped += dropped
            self.dropped_until = time
        lines = batch.lines[max(progress.end - header.first, 0) :]
        progress.end = max(progress.end, header.first + len(batch.lines))
        progress.time = time
        progress.stopped = header.stopped
        self.records += len(lines)
        return lines

    def _must_have_batch(self, time: str) -> bool:
        """Whether a batch of this time cannot have expired or been overwritten."""
        never_lost_any = self.segments[0].number == 1
        return never_lost_any and time > render_time(self.now - _MAY_EXPIRE_AFTER)


class StoredLog:
    """Both shares. Call `read_lines` once; the shares' fields are final when it is exhausted."""

    def __init__(self, documents: Iterable[JsonObject], now: datetime) -> None:
        self._faults: list[str] = []
        segments = []
        for document in documents:
            try:
                segments.append(parse_segment(document))
            except MalformedObjectError as error:
                self._faults.append(f"Segment {get_name(document)} cannot be read: {error}.")
        self.all = ShareReader(Share.ALL, _select_chain(segments, Share.ALL), now)
        self.reserved = ShareReader(Share.RESERVED, _select_chain(segments, Share.RESERVED), now)

    @property
    def is_empty(self) -> bool:
        return not (self.all.segments or self.reserved.segments or self._faults)

    @property
    def faults(self) -> list[str]:
        return [*self._faults, *self.all.faults, *self.reserved.faults]

    def read_lines(self) -> Iterator[str]:
        """Yields each record once, oldest first."""
        reserved = set(self.reserved.read_lines())
        others = (line for line in self.all.read_lines() if line not in reserved)
        return heapq.merge(sorted(reserved, key=_find_time), _sort_nearly(others), key=_find_time)


def _select_chain(segments: Iterable[Segment], share: Share) -> list[Segment]:
    """The share's segments in order.

    After the ring has shrunk, slots beyond its end hold segments that are older than overwritten
    ones. They are left out, because their successors are gone.
    """
    chain = sorted((each for each in segments if each.share is share), key=lambda each: each.number)
    return [each for each in chain if each is chain[-1] or each.number > chain[-1].overwritten]


def _sort_nearly(lines: Iterable[str]) -> Iterator[str]:
    """Sorts records by their time, in bounded memory. The batches of replicas overlap in time."""
    window: list[tuple[str, int, str]] = []
    for position, line in enumerate(lines):
        heapq.heappush(window, (_find_time(line), position, line))
        if len(window) > _SORT_WINDOW:
            yield heapq.heappop(window)[-1]
    yield from (line for _, _, line in sorted(window))


def _find_time(line: str) -> str:
    """The record's sort key, such as `"time":"2026-01-02T03:04:05.678901Z"` (36 characters).

    Text from agents cannot match, because its quotes are escaped.
    """
    start = line.rfind('"time":"')
    return line[start : start + 36]
