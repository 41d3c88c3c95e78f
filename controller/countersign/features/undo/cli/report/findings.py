"""Prints a verdict: its findings, one line that sums it up, and what to do next."""

from collections.abc import Sequence
from datetime import timedelta
from itertools import groupby
from typing import Final

from countersign.cli.terminal import Terminal, style_green, style_yellow
from countersign.features.undo.cli.select.selection import Selection, SelectionKind
from countersign.features.undo.cli.verify.verdict import (
    NEED_CAUSES,
    STEP_CAUSES,
    FindingCause,
    UndoFinding,
    UndoVerdict,
)
from countersign.kube.durations import render_duration
from countersign.kube.words import format_truncated_list

_MAX_LISTED: Final = 3
_PRINTED_EARLIER: Final = (FindingCause.BLOCKED, FindingCause.WRITE_FAILED)
"""The plan shows the first kind, and the second is printed when it happens."""
_REMEDY_BELOW: Final = (FindingCause.ABSENT_FROM_RELEASE, FindingCause.ALSO_MEANT)
"""Their remedy has a line of its own, and is printed once for all findings that share it."""


def print_forecast(terminal: Terminal, verdict: UndoVerdict) -> None:
    _print_findings(terminal, verdict.findings)
    totals = f"{verdict.restored} to restore"
    if verdict.deleted:
        totals += f", {verdict.deleted} to delete"
    blocked = verdict.select(*STEP_CAUSES)
    terminal.print_line(
        f"Dry run: {totals}, {len(blocked)} that cannot be undone{_describe_other_failures(verdict)}. Nothing was changed."
    )


def print_verdict(terminal: Terminal, selection: Selection, verdict: UndoVerdict) -> None:
    is_in_doubt = verdict.failures or verdict.select(FindingCause.NOT_COMPARED)
    is_anything_back = verdict.restored or verdict.unchanged
    if selection.kind is SelectionKind.DELETION and is_anything_back and not is_in_doubt:
        record = selection.records[0]
        target = record.target_description
        sentence = f"{target[:1].upper()}{target[1:]} is restored."
        if target.startswith(record.target.resource):  # Only its plural is known.
            sentence = f"The deletion of {record.target.display_name} is undone."
        terminal.print_line(style_green(sentence))
    _print_findings(terminal, verdict.findings)
    left = [finding.subject for finding in verdict.select(*STEP_CAUSES)]
    totals = f"{verdict.restored} restored"
    if verdict.deleted:
        totals += f", {verdict.deleted} deleted"
    totals += f", {verdict.unchanged} already in their previous state, {verdict.skipped} skipped, {len(left)} not undone"
    if left:
        totals += f" ({format_truncated_list(left, _MAX_LISTED)})"
    style = style_yellow if verdict.failures else style_green
    terminal.print_line(style(f"{totals}{_describe_other_failures(verdict)}."))


def print_readiness(terminal: Terminal, verdict: UndoVerdict, timeout: timedelta) -> None:
    """Prints what `--wait` has added to a verdict that was printed before."""
    unready = verdict.select(FindingCause.NOT_READY)
    _print_findings(terminal, unready)
    summary = f"Workloads ready: {verdict.awaited - len(unready)} of {verdict.awaited}"
    if not verdict.awaited:
        summary = "No workload was restored or reverted, so there is none to wait for"
    if unready:
        summary += f", after {render_duration(timeout)}"
    terminal.print_line(style_yellow(f"{summary}.") if verdict.failures else f"{summary}.")


def print_next_step(terminal: Terminal, verdict: UndoVerdict) -> None:
    """After a failure, the last line says what to do."""
    if not verdict.failures:
        return
    finding = verdict.next_step
    if all(failure.cause is FindingCause.NOT_READY for failure in verdict.failures):
        line = "Next: to wait again, run the same command."
    elif finding is None:
        line = "Next: fix the errors above, then run the same command again. To skip an object, add --except KIND/NAME."
    elif finding.subject:
        line = f"Next, for {finding.subject}: {finding.remedy}"
    else:
        line = f"Next: {finding.remedy}"
    terminal.print_line(style_yellow(line))


def _describe_other_failures(verdict: UndoVerdict) -> str:
    """Returns a sentence about the failures that no count of steps shows, or "" if there are none."""
    causes = {finding.cause for finding in verdict.failures}
    causes -= {*STEP_CAUSES, FindingCause.STUCK}
    if causes.difference(NEED_CAUSES, [FindingCause.READ_FAILED]):
        return ". Something stays lost (see above)"
    if causes.intersection(NEED_CAUSES):
        return ". The restored objects lack something that they need (see above)"
    if causes:
        return ". Something could not be checked (see above)"
    return ""


def _print_findings(terminal: Terminal, findings: Sequence[UndoFinding]) -> None:
    lines = []
    for (cause, remedy), group in groupby(
        findings, lambda finding: (finding.cause, finding.remedy)
    ):
        descriptions = [finding.description for finding in group]
        if cause in _REMEDY_BELOW:
            lines += [*descriptions, remedy]
        elif cause is FindingCause.STUCK:  # Its remedy is the last line.
            lines += descriptions
        elif cause not in _PRINTED_EARLIER:
            lines += [f"{description} {remedy}".strip() for description in descriptions]
    for line in filter(None, lines):
        terminal.print_line(style_yellow(line))
