"""`kubectl countersign report` counts the changes that were denied or required approval.

It also counts those that only Audit mode allowed, and shows how long reviewers took to approve.

It reads change requests, which the cluster keeps for a limited time (chart value keepEnded), or a
decision log of any length from a file or standard input.
"""

import contextlib
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from statistics import median
from sys import intern
from typing import Any, Final

from countersign.api.digests import hash_canonical_json
from countersign.api.names import GROUP
from countersign.api.outcomes import COUNTED
from countersign.api.views import read_environment, read_reviewer
from countersign.cli.arguments import build_command_parser, build_kubectl, parse_since_argument
from countersign.cli.cluster.kubectl import KubectlClient, list_objects, run_concurrently
from countersign.cli.commands.log_input import (
    print_and_return_status,
    read_log,
    warn_of_unreadable_lines,
)
from countersign.cli.console.layout import print_labelled_values, print_table
from countersign.cli.console.output import add_output_flag, print_document
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import Terminal
from countersign.decision.identify import is_machine_username
from countersign.decision_log.collector_formats import NoRecordError
from countersign.decision_log.periods import EARLIEST_TIME
from countersign.decision_log.reader import read_records
from countersign.kube.clock import SystemClock
from countersign.kube.document import JsonObject, get_list, get_mapping, get_name, get_string
from countersign.kube.durations import render_duration
from countersign.kube.errors import CountersignError
from countersign.kube.times import format_time
from countersign.presentation.change_requests import format_data_loss_counts
from countersign.presentation.request_view import parse_change_request_view
from countersign.presentation.text import Muted, make_titled_fact

_EXAMPLES: Final = """\
  {program} report --since 24h
  {program} report --since 90d --log decisions.jsonl    read a saved decision log
  kubectl -n countersign logs -l app.kubernetes.io/component=webhook --tail=-1 | {program} report --log -
"""
_COLUMN_TITLES: Final = (
    "REQUESTER",
    "ENVIRONMENTS",
    "DENIED",
    "AUDIT",
    "APPROVED",
    "REJECTED",
    "TIME TO APPROVE",
    "LONGEST",
)

_MAX_LOSS_COUNT: Final = 2**31
_DEFAULT_RETENTION: Final = timedelta(days=7, minutes=1)
"""How long a cluster keeps ended change requests by default, plus a minute.

The extra minute makes it exceed the default of --since.
"""


@dataclass(slots=True)
class ReportedChange:
    """One requested change, counted once even if it was requested several times."""

    requester: str
    environments: str
    requested_at: datetime
    audit: bool = False
    """The change was allowed because the environments are in Audit mode."""
    approved: bool = False
    rejected: bool = False
    losses: Mapping[str, int] | None = None
    """The losses, named as in a change request.

    It is None if the log record has no `losses`: either they were not counted, or the record was
    written before Audit mode logged them.
    """
    signed_at: datetime | None = None
    """The time of the last signature. It is only used if the change was approved."""
    rule: str = ""
    """The agent rule that denied the change with no possibility of approval, or would have."""


@dataclass(frozen=True, slots=True)
class ReportRow:
    """The totals for one requester in one set of environments."""

    requester: str
    environments: str
    requested: int
    """The column DENIED: all changes except those that Audit mode allowed, which `audit` counts."""
    audit: int
    approved: int
    rejected: int
    median: float | None
    """The median time to approval in seconds, like `longest`. None if nothing was approved."""
    longest: float | None
    losing: int = 0
    """How many of the changes allowed in Audit mode lost something permanently."""
    uncounted: int = 0
    """How many of the changes allowed in Audit mode have unknown losses."""
    losses: Mapping[str, int] = field(default_factory=dict)
    """The total losses of the changes allowed in Audit mode."""
    rules: Mapping[str, int] = field(default_factory=dict)

    @classmethod
    def from_changes(
        cls, requester: str, environments: str, changes: Sequence[ReportedChange]
    ) -> ReportRow:
        took = [
            (case.signed_at - case.requested_at).total_seconds()
            for case in changes
            if case.approved and case.signed_at
        ]
        tried = [case.losses for case in changes if case.audit]
        lost: Counter[str] = Counter()
        for losses in tried:
            lost.update(losses or {})
        return cls(
            requester,
            environments,
            requested=len(changes) - len(tried),
            audit=len(tried),
            approved=sum(case.approved for case in changes),
            rejected=sum(case.rejected for case in changes),
            median=median(took) if took else None,
            longest=max(took, default=None),
            losing=sum(bool(losses) for losses in tried),
            uncounted=tried.count(None),
            losses=lost,
            rules=Counter(sorted(case.rule for case in changes if case.rule)),
        )


def report_command(arguments: Sequence[str]) -> int:
    parser = build_command_parser(
        "report",
        "Count the changes that were denied or required approval, per requester and environment, and show how long approval took. "
        "To list all that agents deleted, also without approval, run `log deletions`.",
        _EXAMPLES,
    )
    parser.add_argument(
        "--since",
        type=parse_since_argument,
        default="7d",
        metavar="TIME",
        help="how far to look back, such as 24h (default: 7d)",
    )
    parser.add_argument(
        "--log",
        metavar="FILE",
        help="read a decision log instead of the cluster; - for standard input",
    )
    parser.add_argument(
        "--keys",
        action="store_true",
        help="also list the requesters who have no security key for confirming their own changes",
    )
    add_output_flag(parser, "the report, with times in seconds,")
    options = parser.parse_args(arguments)
    terminal, notes = Terminal(), list[str]()
    if options.log:
        try:
            cases = read_log(
                options.log,
                lambda entries: read_changes_from_log(
                    read_records(
                        entries, approval_related_only=True, on_unreadable=warn_of_unreadable_lines
                    ),
                    options.since,
                ),
            )
        except NoRecordError as error:
            return print_and_return_status(2, str(error))
    else:
        cases, notes = _read_changes_from_cluster(build_kubectl(options), options.since)
    rows = build_report_rows(case for case in cases if case.requested_at >= options.since)
    if options.output:
        print_document([_build_json_row(row) for row in rows], options.output)
        return 0
    if rows:
        print_table(terminal, _COLUMN_TITLES, [_format_table_cells(row) for row in rows])
        audited = [_describe_audit_mode_changes(row) for row in rows if row.audit]
        print_labelled_values(terminal, [make_titled_fact("In Audit mode", *audited)])
        denied = []
        for row in rows:
            denied += [f"{row.requester}: {rule} ({count})" for rule, count in row.rules.items()]
        print_labelled_values(terminal, [make_titled_fact("Denied by an agent rule", *denied)])
        if options.keys:
            users = _find_users_without_confirmation_key(rows, build_kubectl(options))
            print_labelled_values(terminal, [make_titled_fact("No confirmation key", *users)])
    else:
        terminal.print_line(
            f"No change was denied or required approval since {format_time(options.since)}."
        )
    for note in notes:
        terminal.print_line(Muted(note))
    return 0


def build_report_rows(changes: Iterable[ReportedChange]) -> list[ReportRow]:
    """Returns one row for each requester and set of environments.

    The rows with the most denied changes come first.
    """
    found: dict[tuple[str, str], list[ReportedChange]] = {}
    for case in changes:
        found.setdefault((case.requester, case.environments), []).append(case)
    return sorted(
        (ReportRow.from_changes(*key, each) for key, each in found.items()),
        key=lambda row: (-row.requested, -row.audit, row.requester, row.environments),
    )


def _read_changes_from_cluster(
    cluster: KubectlClient, since: datetime
) -> tuple[list[ReportedChange], list[str]]:
    """Returns the changes, and a note for each kind of data that only the decision log has.

    Raises KubectlError.
    """
    requests, environments = run_concurrently(
        lambda: cluster.run_json("get", f"changerequests.{GROUP}"),
        lambda: cluster.run_json("get", f"protectedenvironments.{GROUP}"),
    )
    missing = ["Denials that cannot be approved"]
    if any(read_environment(each).is_audit for each in get_list(environments, "items")):
        missing.append("Changes that Audit mode allowed")
    if since < SystemClock().now() - _DEFAULT_RETENTION:
        missing.append("Requests that ended longer ago than the Helm value keepEnded (default: 7d)")
    notes = [
        f"{what} are only in the decision log. To include them, use --log FILE." for what in missing
    ]
    return [
        convert_request_to_reported_change(request) for request in get_list(requests, "items")
    ], notes


def convert_request_to_reported_change(document: JsonObject) -> ReportedChange:
    """Converts a ChangeRequest into an entry of the report."""
    request = parse_change_request_view(document)
    return ReportedChange(
        requester=request.requester.short_name,
        environments=", ".join(request.environments),
        requested_at=request.created_at or EARLIEST_TIME,
        approved=request.outcome in ("Approved", "Executed") or request.was_access_granted,
        rejected=request.outcome == "Rejected",
        signed_at=max((each.at for each in request.approvals if each.at), default=None),
    )


def read_changes_from_log(
    records: Iterable[JsonObject], since: datetime = EARLIEST_TIME
) -> list[ReportedChange]:
    """Returns the changes that were first requested at or after `since`.

    The records may be in any order. Dry runs do not count. A change with several records is
    described by the earliest one.

    In the log, a change counts as approved when the webhook has allowed it. A vote is logged when
    it is submitted to the webhook, and again when the operator counts it. A submitted vote may not
    have been stored, so it is used only if the log has no counted vote on that request, as in a log
    without the operator's records.
    """
    changes: dict[str, ReportedChange] = {}
    requested_too_early = set[str]()
    # For each change request: the latest time of each verdict.
    submitted_votes: dict[str, dict[str, datetime]] = {}
    counted_votes: dict[str, dict[str, datetime]] = {}
    votes_by_reason = {"Accepted": submitted_votes, COUNTED: counted_votes}
    for record in filter(_is_reportable, records):
        at = _parse_record_time(record)
        reason = get_string(record, "reason")
        if verdict := get_string(record, "verdict"):  # The record is about a vote.
            if reason in votes_by_reason and at >= since:
                request = get_string(record, "changeRequest")
                votes = votes_by_reason[reason].setdefault(request, {})
                votes[verdict] = max(at, votes.get(verdict, at))
            continue
        key = _identify_change(record)
        if at < since:
            requested_too_early.add(key)
            continue
        known = changes.get(key)
        if known is None or at < known.requested_at:
            changes[key] = _convert_record_to_reported_change(record, at)
        if reason in ("Approved", "HasAccess") or (known and known.approved):
            changes[key].approved = True
    _add_votes(changes, submitted_votes | counted_votes)
    return [change for key, change in changes.items() if key not in requested_too_early]


def _is_reportable(log_record: JsonObject) -> bool:
    """Whether it is about a change request, Audit mode or an agent rule, and is not a dry run."""
    if log_record.get("dryRun"):
        return False
    return bool(
        get_string(log_record, "changeRequest")
        or get_string(log_record, "reason") == "WouldRefuse"
        or get_string(log_record, "rule")
    )


def _identify_change(log_record: JsonObject) -> str:
    """Returns a key that all records of one change share: its change request's name, or a hash."""
    if request := get_string(log_record, "changeRequest"):
        return request
    # In Audit mode there is no change request to identify a change by, and the API server may call
    # the webhook several times for one change. So identify the change by a hash of user, operation
    # and target, which takes a third of the memory of those fields.
    return hash_canonical_json([log_record.get(part) for part in ("user", "operation", "target")])


def _convert_record_to_reported_change(log_record: JsonObject, at: datetime) -> ReportedChange:
    requester = _join_list_field(log_record, "agents") or get_string(log_record, "user")
    rule = "" if get_string(log_record, "changeRequest") else get_string(log_record, "rule")
    return ReportedChange(
        requester=intern(requester),
        environments=intern(_join_list_field(log_record, "environments")),
        requested_at=at,
        audit=get_string(log_record, "reason") == "WouldRefuse",
        losses={} if rule else _parse_deletion_losses(log_record),
        rule=intern(rule),
    )


def _add_votes(
    changes: Mapping[str, ReportedChange], votes_by_request: Mapping[str, Mapping[str, datetime]]
) -> None:
    """Sets `signed_at` and `rejected` of each change, unless all its votes precede its request."""
    for request, times_by_verdict in votes_by_request.items():
        change = changes.get(request)
        last_vote_at = max(times_by_verdict.values())
        if change and last_vote_at >= change.requested_at:
            # A rejection can end write access long after its approval.
            approved_at = (at for verdict, at in times_by_verdict.items() if verdict != "Reject")
            change.signed_at = max(approved_at, default=last_vote_at)
            change.rejected = "Reject" in times_by_verdict


def _parse_deletion_losses(log_record: JsonObject) -> Mapping[str, int] | None:
    """Accepts floats too, because some log stores write 2 as 2.0."""
    losses = get_mapping(log_record, "losses")
    return (
        {
            name: int(number)
            for name, number in losses.items()
            if isinstance(number, int | float) and 1 <= number < _MAX_LOSS_COUNT
        }
        if losses
        else None
    )


def _parse_record_time(log_record: JsonObject) -> datetime:
    time = get_string(log_record, "time")
    with contextlib.suppress(ValueError):
        if (at := datetime.fromisoformat(time)).tzinfo:
            return at
    raise CountersignError(
        f"A record has the time {time!a}, which Countersign does not write: check this log with `{get_program_name()} log verify`."
    )


def _find_users_without_confirmation_key(
    report_rows: Iterable[ReportRow], cluster: KubectlClient
) -> list[str]:
    """The human requesters who have no key to confirm their own changes.

    Raises KubectlError.
    """
    reviewers = map(read_reviewer, list_objects(cluster, f"reviewers.{GROUP}"))
    able = {username for each in reviewers if each.confirming_keys for username in each.usernames}
    people = {row.requester for row in report_rows if not is_machine_username(row.requester)}
    agents = {get_name(each) for each in list_objects(cluster, f"agentidentities.{GROUP}")}
    return sorted(people - able - agents)


def _join_list_field(json_object: JsonObject, key: str) -> str:
    return ", ".join(map(str, get_list(json_object, key)))


def _format_table_cells(row: ReportRow) -> Sequence[str]:
    times = (
        "-" if seconds is None else render_duration(timedelta(seconds=seconds))
        for seconds in (row.median, row.longest)
    )
    return (
        row.requester,
        row.environments,
        *map(str, (row.requested, row.audit, row.approved, row.rejected)),
        *times,
    )


def _describe_audit_mode_changes(row: ReportRow) -> str:
    parts = [f"{row.requester}: {row.audit} would have been denied by {row.environments}"]
    if row.losing:
        parts.append(f"{row.losing} of them with {format_data_loss_counts(row.losses)}")
    if row.uncounted:
        parts.append(f"{row.uncounted} with unknown losses")
    return ", ".join(parts if len(parts) > 1 else [*parts, "none of them with a volume"])


def _build_json_row(row: ReportRow) -> dict[str, Any]:
    return {
        "requester": row.requester,
        "environments": row.environments.split(", ") if row.environments else [],
        "held": row.requested,
        "audit": row.audit,
        "approved": row.approved,
        "rejected": row.rejected,
        "medianSecondsToSign": row.median,
        "longestSecondsToSign": row.longest,
        "auditWithLosses": row.losing,
        "auditNotCounted": row.uncounted,
        "auditLosses": row.losses,
        "rules": row.rules,
    }
