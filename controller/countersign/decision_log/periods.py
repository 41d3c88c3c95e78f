"""Periods of time, and which of them a log covers."""

from datetime import UTC, datetime, timedelta
from typing import Final, NamedTuple

from countersign.decision_log.collector_formats import parse_timestamp
from countersign.kube.document import JsonObject, get_string
from countersign.kube.times import format_time

EARLIEST_TIME: Final = datetime.min.replace(tzinfo=UTC)
LATEST_TIME: Final = datetime.max.replace(tzinfo=UTC)
_MAX_UNLISTED_PAUSE: Final = timedelta(days=1)


class Period(NamedTuple):
    start: datetime = EARLIEST_TIME
    end: datetime = LATEST_TIME

    def __str__(self) -> str:
        return f"{format_time(self.start)} to {format_time(self.end)}"

    def find_overlap(self, other: Period) -> Period | None:
        overlap = Period(max(self.start, other.start), min(self.end, other.end))
        return overlap if overlap.start <= overlap.end else None


class ProcessSpans:
    """The time from each process's first record to its last. Records may come in any order.

    A hash chain shows that no record is missing within such a span, but nothing about other times.
    """

    def __init__(self) -> None:
        self._spans: dict[str, Period] = {}

    def add_record(self, record: JsonObject) -> None:
        if moment := parse_timestamp(get_string(record, "time")):
            process = get_string(record, "process")
            start, end = self._spans.get(process, (moment, moment))
            self._spans[process] = Period(min(start, moment), max(end, moment))

    def find_whole_period(self) -> Period | None:
        """From the log's first record to its last."""
        if not self._spans:
            return None
        spans = self._spans.values()
        return Period(min(span.start for span in spans), max(span.end for span in spans))

    def list_pauses(self) -> list[Period]:
        """The stretches of more than a day between the spans, oldest first."""
        pauses = []
        covered_until = None
        for span in sorted(self._spans.values()):
            if covered_until and span.start - covered_until > _MAX_UNLISTED_PAUSE:
                pauses.append(Period(covered_until, span.start))
            covered_until = max(covered_until or span.end, span.end)
        return pauses
