"""Periods of time, and which of them a log covers."""

from datetime import UTC, datetime, timedelta
from typing import Final, NamedTuple, override

from countersign.decision_log.collector_formats import parse_timestamp
from countersign.kube.document import JsonObject, get_string
from countersign.kube.times import format_time

EARLIEST_TIME: Final = datetime.min.replace(tzinfo=UTC)
LATEST_TIME: Final = datetime.max.replace(tzinfo=UTC)
_MAX_UNLISTED_PAUSE: Final = timedelta(days=1)


class Period(NamedTuple):
    start: datetime = EARLIEST_TIME
    end: datetime = LATEST_TIME

    @override
    def __str__(self) -> str:
        return f"{format_time(self.start)} to {format_time(self.end)}"

    def find_overlap(self, other: Period) -> Period | None:
        overlap = Period(max(self.start, other.start), min(self.end, other.end))
        return overlap if overlap.start <= overlap.end else None


class ProcessSpans:
    """The time from each process's first record to its last. Records may come in any order.

    A hash chain shows that no record is missing within such a span, but nothing about other times.
    Only a process that has decided counts, since the operator's records say nothing about deletions.
    """

    def __init__(self) -> None:
        self._spans: dict[str, Period] = {}
        self._deciding: set[str] = set()

    def add_record(self, record: JsonObject) -> None:
        if moment := parse_timestamp(get_string(record, "time")):
            process = get_string(record, "process")
            start, end = self._spans.get(process, (moment, moment))
            self._spans[process] = Period(min(start, moment), max(end, moment))
            if "decision" in record:
                self._deciding.add(process)

    def find_whole_period(self) -> Period | None:
        """From the start of the first span to the end of the last."""
        spans = self._list_spans()
        if not spans:
            return None
        return Period(min(span.start for span in spans), max(span.end for span in spans))

    def list_pauses(self) -> list[Period]:
        """The stretches of more than a day between the spans, oldest first."""
        pauses = []
        covered_until = None
        for span in self._list_spans():
            if covered_until and span.start - covered_until > _MAX_UNLISTED_PAUSE:
                pauses.append(Period(covered_until, span.start))
            covered_until = max(covered_until or span.end, span.end)
        return pauses

    def _list_spans(self) -> list[Period]:
        return sorted(self._spans[process] for process in self._deciding)
