"""The evidence of when `recordDeletions: Always` was recording, and its stored format.

Deletions go on while the webhook is down, so `undo` must know when copies may be missing. A process
that has crashed cannot report that. So each webhook replica *renews* a statement that it works
every few seconds (coverage_reporter.py), and any time without such a statement counts as a gap. The
operator adds when the API server could not reach the webhook, and when no evidence is expected
(coverage_monitor.py). All of them write the ConfigMap `COVERAGE`, by the API server's clock.
"""

from collections.abc import Iterable, Iterator
from datetime import UTC, datetime, timedelta
from itertools import pairwise
from typing import Final, NamedTuple

from countersign.api.names import LABEL_HISTORY
from countersign.kube.document import (
    Json,
    JsonObject,
    get_string,
    parse_json,
    render_canonical_json,
)
from countersign.kube.times import parse_optional_time, render_time_microseconds

COVERAGE: Final = "coverage"
BEGINNING: Final = datetime(1970, 1, 1, tzinfo=UTC)
FOREVER: Final = datetime(9000, 1, 1, tzinfo=UTC)
ANY_NAMESPACE: Final = "*"
RENEWAL_INTERVAL: Final = timedelta(seconds=5)
LONGEST_SILENCE: Final = 3 * RENEWAL_INTERVAL
FAILOVER_TIME: Final = timedelta(minutes=2)
"""For how long the API server may go on calling a replica that has failed, as on a dead node.

It keeps an idle connection for 90 seconds, even after the endpoint is withdrawn.
"""
NONE_READY: Final = "no webhook pod was ready"
CRASHED: Final = "a webhook pod crashed or hung"
STALLED: Final = "a webhook pod stalled"
UNREACHABLE: Final = "the API server could not reach the webhook"
AMBIGUOUS_CAUSES: Final = frozenset({NONE_READY, CRASHED, STALLED, UNREACHABLE})
"""The values of `Gap.cause` that an outage of the API server itself would also produce."""
MAX_ITEMS: Final = 100
_READINESS_DELAY: Final = timedelta(seconds=3)  # until the Service leads to a replica that is ready


class Period(NamedTuple):
    start: datetime
    end: datetime


class Gap(NamedTuple):
    """A time whose deletions may have no copy. The namespace "" means cluster-scoped objects."""

    start: datetime
    end: datetime
    cause: str
    namespace: str = ANY_NAMESPACE


def overlaps(first: Period | Gap, second: Period | Gap) -> bool:
    return first.start <= second.end and second.start <= first.end


class Coverage:
    def __init__(self) -> None:
        self.unknown = [Period(BEGINNING, FOREVER)]
        """When no evidence was kept, as while nothing was always recorded."""
        self.served: list[Period] = []
        """When a replica was ready."""
        self.replicas: dict[str, Period] = {}
        """By replica, until it stops cleanly: from its oldest unstored copy to its last renewal."""
        self.gaps: list[Gap] = []
        """The gaps that are certain. `infer_gaps` yields the others."""
        self.checked = BEGINNING
        """When the operator last wrote."""

    @property
    def is_kept(self) -> bool:
        """Whether evidence is being kept, which means that every `unknown` period has an end."""
        return self.is_known(Period(FOREVER, FOREVER))

    @property
    def renewed(self) -> datetime:
        periods = (*self.served, *self.replicas.values())
        return max([self.checked, *(period.end for period in periods)])

    def is_known(self, period: Period) -> bool:
        return not any(overlaps(period, unknown) for unknown in self.unknown)

    def infer_gaps(self, alive_after: datetime) -> Iterator[Gap]:
        """Yield the gaps in which no replica was ready, or after one stopped renewing.

        A replica whose last renewal is later than `alive_after` counts as still running.
        """
        starts = [period.start + _READINESS_DELAY for period in self.served[1:]]
        for (_, end), following in zip(self.served, [*starts, FOREVER], strict=False):
            if end <= alive_after and self.is_known(Period(end, end)):
                later = [period.start for period in self.unknown if period.start > end]
                yield Gap(end, min([following, *later]), NONE_READY)
        for start, end in self.replicas.values():
            if end <= alive_after and self.is_known(Period(end, end)):
                yield Gap(start, end + FAILOVER_TIME, CRASHED)

    def settle(self, before: datetime) -> None:
        """Make the inferred gaps certain, except those that a replica may still disprove or end."""
        self.gaps += [gap for gap in self.infer_gaps(before) if gap.end != FOREVER]
        recent = [period for period in self.served if period.end > before]
        self.served = recent or self.served[-1:]
        self.replicas = {name: last for name, last in self.replicas.items() if last.end > before}

    def end_open_gaps(self, end: datetime) -> None:
        self.gaps = [gap._replace(end=end) if gap.end == FOREVER else gap for gap in self.gaps]


def join_periods(periods: Iterable[Period]) -> list[Period]:
    joined: list[Period] = []
    for period in sorted(periods):
        if joined and overlaps(joined[-1], period):
            joined[-1] = Period(joined[-1].start, max(joined[-1].end, period.end))
        else:
            joined.append(period)
    return joined


def merge_gaps(gaps: Iterable[Gap]) -> list[Gap]:
    """Return at most `MAX_ITEMS` gaps that include all of these. The closest are merged first."""
    alike: dict[tuple[str, str], list[Period]] = {}
    for gap in gaps:
        alike.setdefault((gap.cause, gap.namespace), []).append(Period(gap.start, gap.end))
    merged: list[Gap] = []
    for (cause, namespace), periods in alike.items():
        merged += [Gap(start, end, cause, namespace) for start, end in join_periods(periods)]
    merged.sort()
    while len(merged) > MAX_ITEMS:
        first, second = min(pairwise(merged), key=lambda pair: pair[1].start - pair[0].end)
        namespace = first.namespace if first.namespace == second.namespace else ANY_NAMESPACE
        both = Gap(first.start, max(first.end, second.end), "recording failed often", namespace)
        index = merged.index(first)
        merged[index : index + 2] = [both]
    return merged


def parse_coverage(config_map: JsonObject, now: datetime) -> Coverage:
    """Parse the stored evidence. Pass an empty `config_map` if none exists.

    If the ConfigMap is damaged, all the time since its creation counts as a gap.
    """
    coverage = Coverage()
    if not config_map:
        return coverage
    try:
        stored = parse_json(get_string(config_map, "data", COVERAGE))
        coverage.unknown = list(map(_parse_period, stored["unknown"]))
        coverage.served = list(map(_parse_period, stored["served"]))
        coverage.replicas = {name: _parse_period(last) for name, last in stored["replicas"].items()}
        coverage.gaps = [Gap(*_parse_period(gap), *map(str, gap[2:4])) for gap in stored["gaps"]]
        coverage.checked = _parse_time(stored["checked"])
    except ValueError, LookupError, TypeError, AttributeError:
        created = parse_optional_time(get_string(config_map, "metadata", "creationTimestamp"))
        coverage = Coverage()
        coverage.gaps = [Gap(created or BEGINNING, now, "the evidence of recording was damaged")]
    return coverage


def build_coverage_config_map(coverage: Coverage, previous: JsonObject) -> Json:
    """Build the ConfigMap. Storing it fails if somebody has written since `previous` was read."""
    unknown = join_periods(coverage.unknown)
    if len(unknown) > MAX_ITEMS:
        unknown[:2] = [Period(unknown[0].start, unknown[1].end)]
    stored = {
        "unknown": list(map(_render_period, unknown)),
        "served": list(map(_render_period, coverage.served)),
        "replicas": {name: _render_period(last) for name, last in coverage.replicas.items()},
        "gaps": [
            [*_render_period(gap), gap.cause, gap.namespace] for gap in merge_gaps(coverage.gaps)
        ],
        "checked": render_time_microseconds(coverage.checked),
    }
    # The label stops jobs that delete unused ConfigMaps (policies/self_protection/agents.py).
    new = {"name": COVERAGE, "labels": {LABEL_HISTORY: COVERAGE}}
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": previous.get("metadata", new),
        "data": {COVERAGE: render_canonical_json(stored)},
    }


def _parse_time(text: str) -> datetime:
    return min(max(datetime.fromisoformat(text), BEGINNING), FOREVER)


def _parse_period(stored: list[str]) -> Period:
    return Period(_parse_time(stored[0]), _parse_time(stored[1]))


def _render_period(period: Period | Gap) -> list[str]:
    return [render_time_microseconds(period.start), render_time_microseconds(period.end)]
