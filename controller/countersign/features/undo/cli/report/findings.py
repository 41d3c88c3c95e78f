"""Prints how an undo has gone: its findings, one line that sums it up, and what to do next.

A finding's *remedy* is what the user can do. Its `rerun` is the command to run afterwards, if any.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import timedelta
from itertools import groupby
from typing import Final

from countersign.cli.console.terminal import Terminal
from countersign.features.undo.cli.dialog import drop_impersonation
from countersign.features.undo.cli.plan.notes import Rerun
from countersign.features.undo.cli.plan.planner import Plan
from countersign.features.undo.cli.select.selection import Selection, SelectionKind
from countersign.features.undo.cli.verify.verdict import (
    NEED_REASONS,
    FindingReason,
    UndoFinding,
    UndoVerdict,
)
from countersign.kube.durations import render_duration
from countersign.kube.words import format_truncated_list
from countersign.presentation.text import Caution, Success

_MAX_LISTED: Final = 3


def print_findings(terminal: Terminal, findings: Sequence[UndoFinding]) -> None:
    """Prints the steps that are not undone, grouped by reason, and then the other findings.

    Adjacent warnings with the same remedy are followed by it once. `print_next_steps` prints the
    remedies of failures, and those that end with a command to run again.
    """
    not_undone = [finding for finding in findings if finding.reason is FindingReason.NOT_UNDONE]
    others = [finding for finding in findings if finding.reason is not FindingReason.NOT_UNDONE]
    lines: list[str] = []
    for reason, group in _group(not_undone, lambda finding: finding.description).items():
        lines += _describe_steps(reason, group)
    for remedy, adjacent in groupby(others, _get_inline_remedy):
        lines += _describe_warnings(list(adjacent), remedy)
    for line in filter(None, lines):
        terminal.print_line(Caution(line))


def _describe_warnings(findings: Sequence[UndoFinding], remedy: str) -> Iterator[str]:
    if len(findings) == 1:
        [finding] = findings
        yield f"{finding.description} {remedy}".strip()
        yield from finding.more_lines
        return
    for finding in findings:
        yield finding.description
        yield from finding.more_lines
    yield remedy


def _get_inline_remedy(finding: UndoFinding) -> str:
    return "" if finding.is_next else finding.remedy


def print_who_can_do_more(terminal: Terminal, plan: Plan) -> None:
    """Tells the user, before they confirm, if an administrator could undo more than they may."""
    reasons = []
    for step in plan.steps:
        reasons += [note.reason for note in step.obstacles]
    if any(reason.needs_administrator for reason in reasons):
        line = (
            "A cluster administrator can undo what you may not, "
            "also after you have undone the rest."
        )
        terminal.print_line(Caution(line))


def _describe_steps(reason: str, findings: Sequence[UndoFinding]) -> Iterator[str]:
    if len(findings) == 1:
        [finding] = findings
        yield _add_detail(f"Cannot undo {finding.subject}, because {reason}", finding.detail)
        return
    yield f"Cannot undo {len(findings)} objects, each because {reason}:"
    for detail, group in _group(findings, lambda finding: finding.detail).items():
        subjects = ", ".join(sorted(finding.subject for finding in group))
        yield _add_detail(f"  {subjects}", detail)


def _add_detail(line: str, detail: str) -> str:
    return f"{line}: {detail}." if detail else f"{line}."


def print_forecast(terminal: Terminal, verdict: UndoVerdict) -> None:
    """Prints the line that sums up a dry run."""
    counts = {
        "to restore": verdict.restored,
        "to delete": verdict.deleted,
        "that cannot be undone": len(verdict.select(FindingReason.NOT_UNDONE)),
    }
    terminal.print_line(f"Dry run: {_sum_up(counts, verdict)}. Nothing was changed.")


def print_verdict(
    terminal: Terminal, selection: Selection, plan: Plan, verdict: UndoVerdict
) -> None:
    """Prints the line that sums up a real run, and says if the named deletion is restored."""
    # NOT_COMPARED: a newer object has a deleted one's name, and there is no copy to compare with.
    is_in_doubt = verdict.failures or verdict.select(FindingReason.NOT_COMPARED)
    is_anything_back = verdict.restored or verdict.unchanged
    if selection.kind is SelectionKind.DELETION and is_anything_back and not is_in_doubt:
        target = plan.names.describe(selection.records[0].target)
        terminal.print_line(Success(f"{target} is restored."))
    counts = {
        "restored": verdict.restored,
        "deleted": verdict.deleted,
        "already in their previous state": verdict.unchanged,
        "skipped": verdict.skipped,
        "not undone": len(verdict.select(FindingReason.NOT_UNDONE)),
    }
    heading = "Nothing was changed:"
    if verdict.restored or verdict.deleted:
        heading = "Result:"
    elif any(step.writes for step in plan.steps):  # The writes have failed, at least in part.
        heading = "Result: 0 restored,"
    style = Caution if verdict.failures else Success
    terminal.print_line(style(f"{heading} {_sum_up(counts, verdict)}."))


def _sum_up(counts: dict[str, int], verdict: UndoVerdict) -> str:
    """Returns the counts as text, with a sentence about the failures that no count shows."""
    totals = ", ".join(f"{count} {what}" for what, count in counts.items() if count)
    totals = totals or "no object to restore"
    reasons = {finding.reason for finding in verdict.failures}
    # These three explain steps that the counts already show as not undone.
    reasons -= {FindingReason.NOT_UNDONE, FindingReason.STUCK, FindingReason.NO_SERVICE}
    losses = reasons - {*NEED_REASONS, FindingReason.READ_FAILED, FindingReason.MAY_BE_MISSED}
    if any(finding.reason in losses and not finding.is_uncertain for finding in verdict.failures):
        return f"{totals}. Something stays lost (see above)"
    if losses:
        return f"{totals}. Something may be lost (see above)"
    if reasons.intersection(NEED_REASONS):
        return f"{totals}. A needed object is missing (see above)"
    if FindingReason.MAY_BE_MISSED in reasons:
        return f"{totals}. Something may be missing (see above)"
    if reasons:
        return f"{totals}. Something could not be checked (see above)"
    return totals


def print_readiness(terminal: Terminal, verdict: UndoVerdict, timeout: timedelta) -> None:
    """Prints what `--wait` has added to a verdict that was printed before."""
    unready = verdict.select(FindingReason.NOT_READY)
    print_findings(terminal, unready)
    summary = f"Workloads ready: {verdict.awaited - len(unready)} of {verdict.awaited}"
    if not verdict.awaited:
        summary = "No workload was restored or reverted, so there is none to wait for"
    if unready:
        summary += f", after {render_duration(timeout)}"
    terminal.print_line(Caution(f"{summary}.") if verdict.failures else f"{summary}.")


def print_next_steps(
    terminal: Terminal, verdict: UndoVerdict, format_rerun: Callable[[Rerun], str]
) -> None:
    """Prints each remedy once: first what the user must do by hand, then the commands to rerun."""
    findings = verdict.next_steps
    has_several_remedies = len({finding.remedy for finding in findings}) > 1
    for rerun in (None, *Rerun):
        with_this_rerun = [finding for finding in findings if finding.rerun is rerun]
        for remedy, group in _group(with_this_rerun, lambda finding: finding.remedy).items():
            subjects = sorted({finding.subject for finding in group} - {""})
            heading = "Next"
            if subjects and (has_several_remedies or not rerun):
                heading = f"Next, for {format_truncated_list(subjects, _MAX_LISTED)}"
            terminal.print_line(Caution(f"{heading}: {remedy}"))
            if rerun:
                command = format_rerun(rerun)
                if group[0].needs_administrator:
                    command = drop_impersonation(command)
                terminal.print_line(f"  {command}")


def _group(
    findings: Iterable[UndoFinding], get_key: Callable[[UndoFinding], str]
) -> dict[str, list[UndoFinding]]:
    groups = defaultdict(list)
    for finding in findings:
        groups[get_key(finding)].append(finding)
    return groups
