"""`countersign log deletions`: lists what agents were allowed to delete, and who signed for it."""

import argparse
import sys
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from typing import Final

from countersign.api.types import Cluster, Target
from countersign.cli.commands.log_filters import add_filter_arguments, parse_arguments_and_filter
from countersign.cli.commands.log_input import (
    build_log_parser,
    report_unusable_log,
    wants_stored_log,
)
from countersign.cli.commands.log_verify import (
    CheckedLog,
    add_witness_arguments,
    check_log,
    print_verification,
)
from countersign.cli.console.layout import print_table
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import Terminal
from countersign.decision.identify import SERVICE_ACCOUNT_PREFIX
from countersign.decision.response import Reason
from countersign.decision_log.deletions import (
    UNAPPROVED_REASONS,
    AllowedRequest,
    DeletionCollector,
    check_signatures,
)
from countersign.decision_log.fault_dates import FaultDates
from countersign.decision_log.periods import Period, ProcessSpans
from countersign.decision_log.proofs.audit import VoteAudit
from countersign.decision_log.reader import format_record_time
from countersign.kube.document import JsonObject, render_canonical_json
from countersign.kube.errors import CountersignError
from countersign.kube.words import format_count
from countersign.presentation.request_view import TargetView
from countersign.presentation.titles import format_kind

_DESCRIPTION: Final = """\
List each protected object that an agent was allowed to delete, and check who signed for that. \
At a terminal, and without a file, it reads the log that the cluster has stored. Times are in UTC.

The exit status is that of `log verify`, except that in files, an error outside the period does not count. \
A deletion that is unproven, or had no approval, leaves it at 0."""

_EXAMPLES: Final = """\
  {program} log deletions --stored                       all that the cluster remembers
  {program} log deletions --stored --agent kiro -n shop  one agent's deletions in one namespace
  {program} log deletions decisions.log -o json          from a log that you have shipped, for a script
  {program} log deletions logs/* --since 2026-10-01 --until 2026-12-31
"""


def deletions_command(arguments: Sequence[str]) -> int:
    options, record_filter = parse_arguments_and_filter(_build_parser(), arguments)
    options.stored = wants_stored_log(options)
    collector = DeletionCollector(record_filter)
    spans = ProcessSpans()
    chosen = record_filter.period
    fault_dates = FaultDates(chosen)

    def observe(record: JsonObject) -> None:
        collector.add_record(record)
        spans.add_record(record)
        fault_dates.add_record(record)

    try:
        log = check_log(options, observe)
    except CountersignError as error:
        return report_unusable_log(error, options)
    if log.broken_chains and not fault_dates.may_have_fault_in_period(log.broken_chains):
        state = f"No record within this period was found changed or missing. Outside it, the log has {format_count(len(log.errors), 'error')}. For details, run: {get_program_name()} log verify"
        log = CheckedLog(log.votes, [state])

    deletions = collector.list_deletions(log.votes)
    if options.output:
        _print_json(deletions, log.votes, collector)
    elif deletions:
        _print_table(deletions, log.votes, names_clusters=collector.has_several_clusters)

    if options.stored:
        total = _describe_stored_total(deletions, log.votes, log.complete_period, chosen)
    else:
        total = _describe_file_total(deletions, log.votes, spans, chosen)
    notes = Terminal(sys.stderr if options.output else sys.stdout)
    for line in (*total, *_describe_omissions(collector), ""):
        notes.print_line(line)
    return print_verification(log, notes)


def _build_parser() -> argparse.ArgumentParser:
    parser = build_log_parser("deletions", _DESCRIPTION, _EXAMPLES)
    add_filter_arguments(parser, "deletions")
    add_witness_arguments(parser)
    parser.add_argument(
        "-o",
        "--output",
        choices=["json"],
        type=str.lower,
        help="print one JSON object per line for each deletion, and all else to standard error",
    )
    return parser


def _print_json(
    deletions: Sequence[AllowedRequest], audit: VoteAudit, collector: DeletionCollector
) -> None:
    terminal = Terminal()
    for deletion in deletions:
        signatures = check_signatures(deletion, audit)
        texts = collector.find_unsigned_texts(deletion)
        row = {
            "time": deletion.time,
            "cluster": asdict(deletion.cluster) if deletion.cluster else None,
            "user": deletion.user,
            "agents": deletion.agents,
            "sponsors": deletion.sponsors,
            "target": asdict(deletion.target),
            "reason": deletion.reason,
            "changeRequest": deletion.change_request,
            "signedBy": signatures.signed_by,
            "unproven": signatures.unproven,
            # The reason can change, so take the one at the time of the last approval.
            "requesterReason": max(texts.values()).requester_reason if texts else "",
            "reviewerComments": {name: text.reviewer_comment for name, text in texts.items()},
        }
        terminal.print_line(render_canonical_json(row))


def _print_table(
    deletions: Sequence[AllowedRequest], audit: VoteAudit, *, names_clusters: bool
) -> None:
    titles = ["TIME", "AGENT", "DELETED", "APPROVAL"]
    if names_clusters:
        titles.insert(1, "CLUSTER")
    rows = []
    for deletion in deletions:
        cells = {
            "TIME": format_record_time(deletion.time),
            "CLUSTER": _format_cluster(deletion.cluster),
            "AGENT": _format_requester(deletion),
            "DELETED": _format_target(deletion.target),
            "APPROVAL": _describe_approval(deletion, audit),
        }
        rows.append([cells[title] for title in titles])
    terminal = Terminal()
    print_table(terminal, titles, rows)
    terminal.print_line()


def _format_cluster(cluster: Cluster | None) -> str:
    """With the start of its UID, since two clusters can have one name."""
    return f"{cluster.name} ({cluster.uid[:8]})" if cluster else "an unknown cluster"


def _format_requester(deletion: AllowedRequest) -> str:
    """The agent, and the user behind it, since many people can share an agent that has a group."""
    agents = ", ".join(deletion.agents)
    if not agents:
        return deletion.user
    if deletion.user.startswith(SERVICE_ACCOUNT_PREFIX):
        return agents
    return f"{agents} ({deletion.user})"


def _format_target(target: Target) -> str:
    view = TargetView(target.group, target.resource, "", target.namespace, target.name)
    return f"{format_kind(view).lower()} {view.full_name}"


def _describe_approval(deletion: AllowedRequest, audit: VoteAudit) -> str:
    if deletion.reason in UNAPPROVED_REASONS:
        return f"none: {UNAPPROVED_REASONS[deletion.reason]}"
    signatures = check_signatures(deletion, audit)
    if not signatures.are_complete:
        return f"unproven: {', '.join(signatures.unproven) or 'the record names no reviewer'}"
    reviewers = ", ".join(signatures.signed_by)
    if deletion.reason == Reason.COVERED:
        return f"signed for namespace {deletion.target.namespace}: {reviewers}"
    return f"signed: {reviewers}"


def _count_deletions(deletions: Sequence[AllowedRequest], audit: VoteAudit) -> str:
    signed = sum(check_signatures(deletion, audit).are_complete for deletion in deletions)
    unapproved = sum(deletion.reason in UNAPPROVED_REASONS for deletion in deletions)
    unproven = len(deletions) - signed - unapproved
    what = "a protected object was" if len(deletions) == 1 else "protected objects were"
    return (
        f"{format_count(len(deletions), 'deletion')} of {what} allowed: "
        f"{signed} signed, {unproven} unproven, {unapproved} without approval"
    )


def _describe_total(
    deletions: Sequence[AllowedRequest], audit: VoteAudit, covered: Period, chosen: Period
) -> str:
    if overlap := covered.find_overlap(chosen):
        return f"From {overlap}, {_count_deletions(deletions, audit)}."
    return f"There is no total for this period, because the log covers only {covered}."


def _describe_file_total(
    deletions: Sequence[AllowedRequest], audit: VoteAudit, spans: ProcessSpans, chosen: Period
) -> Iterator[str]:
    covered = spans.find_whole_period()
    if covered is None:
        yield "There is no total, because the log has no decision with a time that can be read. Pass the logs of the webhook's pods."
        return
    yield _describe_total(deletions, audit, covered, chosen)
    for pause in spans.list_pauses():
        if pause.find_overlap(chosen):
            yield f"The log has no decision from {pause}. The cluster was quiet then, or a pod's log is missing."


def _describe_stored_total(
    deletions: Sequence[AllowedRequest],
    audit: VoteAudit,
    complete: Period | None,
    chosen: Period,
) -> Iterator[str]:
    """The total of the period in which the stored log is complete.

    The reserved share keeps approved deletions longer than others. A total of all rows would
    therefore make older deletions look better approved than they were.
    """
    if complete is None:
        yield "There is no total, because the stored log is not complete. Deletions may be missing."
        return
    counted = [deletion for deletion in deletions if deletion.moment >= complete.start]
    yield _describe_total(counted, audit, complete, chosen)
    if older := len(deletions) - len(counted):
        yield (
            f"Warning: the total leaves out {format_count(older, 'older row')}. The stored log is not complete "
            "for that time, and keeps approved deletions longer than those without approval."
        )


def _describe_omissions(collector: DeletionCollector) -> Iterator[str]:
    if repeated := collector.count_repeated_deletions():
        yield (
            f"Not listed: {format_count(repeated, 'deletion')} of an object that was already terminating. "
            "Such a request can still change what is deleted with the object."
        )
    lines = []
    for change in collector.list_protection_changes():
        verb = "removed" if change.operation == "DELETE" else "changed"
        time = format_record_time(change.time)
        line = f"  {time}  {change.user} {verb} {_format_target(change.target)}"
        if collector.has_several_clusters:
            line += f" in {_format_cluster(change.cluster)}"
        lines.append(line)
    if lines:
        yield ""
        yield "Unprotected deletions, such as a former agent's, are not listed. These changes may have ended protection:"
        yield from dict.fromkeys(lines)  # One change can have several records.
