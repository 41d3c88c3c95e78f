"""Finds the gaps in the history during which a selected deletion may have gone unrecorded.

If the webhook crashes while a namespace is being deleted, some objects get no entry, and yet the
plan looks complete. So this module compares the gaps (history/coverage.py) with the selection's
*windows*: where and when a deletion would belong to it. A gap in such a window is a failure.
`Coverage` is the stored evidence of when the webhook was recording.
"""

import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from functools import partial
from typing import Final, NamedTuple

from countersign.cli.cluster.kubectl import KubectlError
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.notes import NoteReason, Rerun
from countersign.features.undo.cli.plan.planner import Plan
from countersign.features.undo.cli.read.coverage import (
    describe_failed_read,
    describe_gaps,
    describe_latest_gaps,
    is_in_namespace,
    read_coverage,
)
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.select.evictions import LONGEST_RELEASE
from countersign.features.undo.cli.select.selection import Selection, SelectionKind
from countersign.features.undo.cli.verify.unrecorded import select_unrecorded
from countersign.features.undo.cli.verify.verdict import FindingReason, UndoFinding
from countersign.features.undo.history.cascades import LONGEST_PRUNE
from countersign.features.undo.history.coverage import (
    ANY_NAMESPACE,
    BEGINNING,
    FOREVER,
    LONGEST_SILENCE,
    Coverage,
    Gap,
    Period,
    overlaps,
)
from countersign.features.undo.history.entry import DELETE, HistoryEntry
from countersign.features.undo.history.kinds import is_custom_resource_group

# A window ends this long after a cascade's last entry, since its last objects may be the missing
# ones. The namespace controller may pause this long before it tries them again.
_LONGEST_PAUSE: Final = timedelta(minutes=1)
_POLL_INTERVAL: Final = 0.5  # seconds
_POLLS: Final = 24  # long enough for each webhook replica to report twice that it works


class MissedDeletions(NamedTuple):
    findings: list[UndoFinding]
    has_evidence: bool
    """Whether it is known, for all of the selection's time, if the webhook was recording."""


class _Window(NamedTuple):
    """A namespace, or ANY_NAMESPACE, and the period in which a gap matters there."""

    namespace: str
    period: Period
    margin: timedelta = timedelta()
    """Widens the period at both ends, but only for a gap that names the window's namespace.

    Such a gap means that a copy could not be written there, so an object is probably missing.
    """

    def includes(self, gap: Gap) -> bool:
        start, end = self.period
        is_only_here = gap.namespace != ANY_NAMESPACE and gap.namespace == self.namespace
        margin = self.margin if is_only_here else timedelta()
        is_near = overlaps(gap, Period(start - margin, end + margin))
        return is_near and is_in_namespace(gap, self.namespace)


def find_missed_deletions(
    context: Context, history_filter: HistoryFilter, selection: Selection, plan: Plan
) -> MissedDeletions:
    """Returns a failure for each gap in the selection's windows, and warnings of other gaps."""
    selected = [change.entry for change in plan.changes if change.selected]
    if history_filter.is_for_all_time:  # The user gave neither a name nor `--since`.
        windows = list(_list_windows_of_unfinished_steps(plan))
    else:
        windows = list(_list_windows(history_filter, selection, selected))
    warning_windows = list(_list_windows_for_warnings(history_filter, plan))
    always_entries = [entry for entry in selected if entry.always]
    if not (windows or warning_windows or always_entries):
        return MissedDeletions([], has_evidence=False)
    try:
        coverage = read_coverage(context)
    except KubectlError as error:
        failure = UndoFinding(
            reason=FindingReason.READ_FAILED,
            description=describe_failed_read(error),
            remedy=NoteReason.ERROR.remedy,
            is_failure=True,
            rerun=Rerun.SAME,
        )
        findings = [failure] if _select_recorded(context, plan, windows) else []
        return MissedDeletions(findings, has_evidence=False)
    if not (coverage.served or coverage.gaps):  # No evidence has been stored.
        return MissedDeletions([], has_evidence=False)
    # A gap matters only where something is recorded. Most deletions need `recordDeletions: Always`
    # for that, but a filter for all time selects agents' changes, which do not.
    if not history_filter.is_for_all_time:
        windows = _select_recorded(context, plan, windows)

    sentences = describe_gaps(_wait_for_gaps(context, coverage, windows))
    findings = [_explain_gap(sentence, history_filter, is_failure=True) for sentence in sentences]

    def deserves_warning(gap: Gap) -> bool:
        return _is_within(warning_windows, gap) and not _is_within(windows, gap)

    for sentence in describe_latest_gaps(coverage, context.now, deserves_warning):
        findings.append(_explain_gap(f"Warning: {sentence}", history_filter, is_failure=False))

    periods = [window.period for window in windows]
    periods += [Period(entry.at, entry.at) for entry in always_entries]
    # An entry with the flag `always` usually shows that `recordDeletions` was `Always`. But such
    # entries are also written for a while after an approved deletion (history/operator_scope.py),
    # and those do not show that every deletion was recorded.
    is_beside_approval = any(entry.is_beside_approval for entry in always_entries)
    has_evidence = all(map(coverage.is_known, periods)) and not is_beside_approval
    return MissedDeletions(findings, has_evidence)


def _explain_gap(sentence: str, history_filter: HistoryFilter, *, is_failure: bool) -> UndoFinding:
    if is_failure:
        remedy = "Objects may be missing, so compare the result with your own manifests or backups."
        if not history_filter.names:
            remedy += " If the accident began after that gap, give its time with --since."
    elif history_filter.names:
        remedy = (
            "If a newer version was deleted in that time, it is lost, so check the restored one."
        )
    else:
        remedy = "If that time matters, compare the result with your own manifests or backups."
    return UndoFinding(
        reason=FindingReason.MAY_BE_MISSED,
        description=sentence,
        remedy=remedy,
        is_failure=is_failure,
    )


def _list_windows(
    history_filter: HistoryFilter, selection: Selection, selected: Sequence[HistoryEntry]
) -> Iterator[_Window]:
    """Yields where and when a deletion without an entry would belong to the selection."""
    if history_filter.since and not history_filter.names:
        yield _Window(
            history_filter.namespace or ANY_NAMESPACE, Period(history_filter.since, FOREVER)
        )
    # A namespace needs no window if its reviewers were promised that it can be restored. Its
    # deletion waits for the copies, and a saved list of its objects shows which are missing.
    promised_uids = set()
    for record in selection.records:
        if record.is_namespace and record.scope and record.scope.promised:
            promised_uids.add(record.target_uid)
        is_named = record.target.namespace in history_filter.names
        if selection.kind is SelectionKind.DISKS and is_named:
            # The user named a namespace, and only its disks were found. `approved` is when a PVC
            # was gone, which can be long after the namespace's other objects were deleted.
            period = Period(record.approved - LONGEST_RELEASE, record.approved)
            yield _Window(record.target.namespace, period)
    for entry in {*selected, *selection.causes}:
        if entry.operation != DELETE or promised_uids & {entry.uid, entry.namespace_uid}:
            continue
        cascade = selection.cascades.expand([entry])
        if entry.place.is_namespace:
            # A tool may have deleted the namespace's contents first, one by one.
            cascade += [cause for cause in selection.causes if cause.namespace_uid == entry.uid]
        # A deletion without recorded effects needs no window. A custom resource still gets one,
        # because the entries of all its dependents may be missing.
        elif len(cascade) == 1 and not is_custom_resource_group(entry.place.group):
            continue
        times = [part.at for part in cascade]
        # `at` is by a node's clock, and gaps by the API server's. So add when it stored each entry.
        stored_entries = [selection.history.stored.get(part.name) for part in cascade]
        times += [stored.created for stored in stored_entries if stored and stored.created]
        window = _build_window(entry, min(times), max(times) + _LONGEST_PAUSE)
        yield window._replace(margin=LONGEST_PRUNE)


def _list_windows_of_unfinished_steps(plan: Plan) -> Iterator[_Window]:
    """Yields the minutes around each change that is left to undo."""
    for step in plan.steps:
        # A step that just keeps an agent's new object is in every later plan too. If it had a
        # window, one gap would fail all those runs.
        if step.writes or step.obstacles:
            for change in step.changes:
                entry = change.entry
                yield _build_window(entry, entry.at - LONGEST_PRUNE, entry.at + LONGEST_PRUNE)


def _list_windows_for_warnings(history_filter: HistoryFilter, plan: Plan) -> Iterator[_Window]:
    """Yields the windows in which a gap is only a warning.

    With names, they begin at each restored object's deletion, since a newer version may have been
    deleted in a later gap. With neither names nor `--since`, there is one window for all time.
    """
    if history_filter.is_for_all_time:
        yield _Window(history_filter.namespace or ANY_NAMESPACE, Period(BEGINNING, FOREVER))
    for step in plan.steps:
        if history_filter.names and step.writes and step.deletions:
            entry = step.deletions[-1].entry
            yield _build_window(entry, entry.at, FOREVER)


def _build_window(entry: HistoryEntry, start: datetime, end: datetime) -> _Window:
    return _Window(entry.place.effective_namespace or ANY_NAMESPACE, Period(start, end))


def _is_within(windows: Sequence[_Window], gap: Gap) -> bool:
    return any(window.includes(gap) for window in windows)


def _select_recorded(context: Context, plan: Plan, windows: Sequence[_Window]) -> list[_Window]:
    """Returns the windows whose namespaces may have `recordDeletions: Always`."""
    names = {window.namespace for window in windows} - {ANY_NAMESPACE}
    unrecorded = select_unrecorded(context, plan.history, names)
    return [window for window in windows if window.namespace not in unrecorded]


def _wait_for_gaps(context: Context, initial: Coverage, windows: Sequence[_Window]) -> list[Gap]:
    """Returns the gaps in the windows, after waiting for recently silent webhook replicas.

    Each replica reports every few seconds that it works. It may have crashed since its last report,
    so `infer_gaps` counts that time as a gap, until the replica reports again.
    """
    is_relevant = partial(_is_within, windows)
    coverage = initial
    for _ in range(_POLLS):
        inferred = filter(is_relevant, coverage.infer_gaps(initial.renewed))
        if all(gap.start < initial.renewed - LONGEST_SILENCE for gap in inferred):
            break  # Any replica that is still silent has been so for too long to wait for it.
        context.terminal.set_progress("Checking that the webhook was recording ...")
        time.sleep(_POLL_INTERVAL)
        with suppress(KubectlError):  # The silence then counts as a gap.
            coverage = read_coverage(context)
    gaps = [*coverage.gaps, *coverage.infer_gaps(initial.renewed)]
    # If a replica has reported copies that it had not stored yet, the plan may lack them.
    for oldest_unstored, last_report in (*initial.replicas.values(), *coverage.replicas.values()):
        if oldest_unstored < last_report:
            reason = "copies were still being written, so run undo again"
            gaps.append(Gap(oldest_unstored, last_report, reason))
    return list(filter(is_relevant, gaps))
