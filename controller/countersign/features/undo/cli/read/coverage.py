"""Reads the history's gaps, and describes them to the user.

For example, an object that was deleted while no webhook pod was ready may have no copy. The
*coverage* is the stored evidence of when the webhook was recording (history/coverage.py).
"""

from collections.abc import Callable, Iterable
from datetime import datetime, timedelta
from typing import Final

from countersign.cli.cluster.kubectl import KubectlError
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.history_store import NO_HISTORY
from countersign.features.undo.cli.read.live import get_object_or_empty
from countersign.features.undo.history.coverage import (
    AMBIGUOUS_CAUSES,
    ANY_NAMESPACE,
    BEGINNING,
    COVERAGE,
    FOREVER,
    LONGEST_SILENCE,
    Coverage,
    Gap,
    Period,
    join_periods,
    overlaps,
    parse_coverage,
)
from countersign.kube.times import format_time

_MAX_MENTIONED: Final = 3


def read_coverage(context: Context) -> Coverage:
    """Returns the coverage, which is empty if there is no history. Raises KubectlError."""
    store = context.reader.store
    if not store.namespace:
        return Coverage()
    config_map = get_object_or_empty(context.cluster, f"{store.root}/configmaps/{COVERAGE}")
    return parse_coverage(config_map, context.now)


def is_in_namespace(gap: Gap, namespace: str) -> bool:
    return ANY_NAMESPACE in (gap.namespace, namespace) or gap.namespace == namespace


def describe_gaps(gaps: Iterable[Gap]) -> list[str]:
    """Returns one sentence for each group of overlapping gaps, the oldest first."""
    ordered = sorted(gaps)
    sentences = []
    for period in join_periods(Period(gap.start, gap.end) for gap in ordered):
        overlapping = [gap for gap in ordered if overlaps(gap, period)]
        end = "now" if period.end == FOREVER else format_time(period.end + timedelta(seconds=1))
        reasons = "; ".join(dict.fromkeys(gap.cause for gap in overlapping))
        if any(gap.cause in AMBIGUOUS_CAUSES for gap in overlapping):
            reasons = f"either the API server was unavailable, or {reasons}"
        sentences.append(
            f"Deletions from {format_time(period.start)} to {end} may have no copy: {reasons}."
        )
    return sentences


def mention_gaps(context: Context, history_filter: HistoryFilter) -> list[str]:
    """Returns warnings about the latest gaps in the filter's namespace and time.

    The stored coverage may lag behind. That will do, since no exit status depends on a warning.
    """
    if not context.reader.store.namespace:
        return [NO_HISTORY]
    namespace = history_filter.namespace or ANY_NAMESPACE
    since = history_filter.since or BEGINNING
    try:
        coverage = read_coverage(context)
    except KubectlError as error:
        return [] if error.is_forbidden else [describe_failed_read(error)]
    return describe_latest_gaps(
        coverage, context.now, lambda gap: is_in_namespace(gap, namespace) and gap.end >= since
    )


def describe_latest_gaps(
    coverage: Coverage, now: datetime, is_relevant: Callable[[Gap], bool]
) -> list[str]:
    """Returns sentences about the last few relevant gaps, with a heading if there are more."""
    # A webhook pod that is down cannot report a gap, so such gaps are inferred from its silence.
    gaps = [*coverage.gaps, *coverage.infer_gaps(now - LONGEST_SILENCE)]
    sentences = describe_gaps(filter(is_relevant, gaps))
    if len(sentences) > _MAX_MENTIONED:
        heading = f"The history has {len(sentences)} gaps. These are the latest:"
        return [heading, *sentences[-_MAX_MENTIONED:]]
    return sentences


def describe_failed_read(error: KubectlError) -> str:
    return f"undo cannot tell whether the history has missed deletions: {error}"
