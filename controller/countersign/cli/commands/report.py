"""`kubectl countersign report`: counts held changes, changes that Audit mode would have held, and
how long people took to sign.

It reads change requests, which the cluster keeps for a limited time (value keepEnded), or a stored
decision log of any length.
"""

import contextlib
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from statistics import median
from sys import intern
from typing import Any, Final

from countersign.api.digests import sha256
from countersign.api.names import GROUP
from countersign.api.views import read_environment, read_reviewer
from countersign.cli.arguments import ago, command_parser, kubectl_of
from countersign.cli.commands.log import read_log, say, say_torn
from countersign.cli.kubectl import Cluster, at_once, list_all
from countersign.cli.output import add_output_flag, print_document
from countersign.cli.program_name import program
from countersign.cli.terminal import Terminal, dim
from countersign.decision.identify import names_a_machine
from countersign.decision_log.collector_formats import NoRecordError
from countersign.decision_log.reader import EVER, records_in
from countersign.kube.clock import SystemClock
from countersign.kube.document import JsonObject, items, mapping, name_of, text
from countersign.kube.durations import render_duration
from countersign.kube.errors import CountersignError
from countersign.presentation.change_requests import in_words
from countersign.presentation.request_view import read_request

_EXAMPLES: Final = """\
  {program} report --since 24h
  {program} report --since 90d --log decisions.jsonl    read a saved decision log
  kubectl -n countersign logs -l app.kubernetes.io/component=webhook --tail=-1 | {program} report --log -
"""
_TITLES: Final = (
    "REQUESTER",
    "ENVIRONMENTS",
    "DENIED",
    "AUDIT",
    "APPROVED",
    "REJECTED",
    "TIME TO APPROVE",
    "LONGEST",
)

_MANY: Final = 2**31
_KEPT: Final = timedelta(days=7, minutes=1)
"""How long a cluster keeps ended change requests by default, and a little more than --since looks
back by default.
"""


@dataclass(slots=True)
class Case:
    """One change, even if somebody asked for it several times."""

    requester: str
    environments: str
    asked: datetime
    audit: bool = False
    """The change was allowed because the environments are in Audit mode."""
    approved: bool = False
    rejected: bool = False
    losses: Mapping[str, int] | None = None
    """Named as in a change request. None if nobody counted, or the record is an older one."""
    signed: datetime | None = None
    """The time of the last signature. It is only used if the change was approved."""
    rule: str = ""
    """The rule that refused it for good, or would have."""


@dataclass(frozen=True, slots=True)
class Row:
    """The cases of one requester in the same environments."""

    requester: str
    environments: str
    held: int
    audit: int
    approved: int
    rejected: int
    median: float | None
    """Seconds, like `longest`. None if nothing was approved."""
    longest: float | None
    losing: int = 0
    """How many `audit` cases lost something for good."""
    uncounted: int = 0
    """For how many that is unknown."""
    losses: Mapping[str, int] = field(default_factory=dict)
    """What all of them lost."""
    rules: Mapping[str, int] = field(default_factory=dict)

    @classmethod
    def of(cls, requester: str, environments: str, cases: Sequence[Case]) -> "Row":
        took = [
            (case.signed - case.asked).total_seconds()
            for case in cases
            if case.approved and case.signed
        ]
        tried = [case.losses for case in cases if case.audit]
        lost: Counter[str] = Counter()
        for losses in tried:
            lost.update(losses or {})
        return cls(
            requester,
            environments,
            held=len(cases) - len(tried),
            audit=len(tried),
            approved=sum(case.approved for case in cases),
            rejected=sum(case.rejected for case in cases),
            median=median(took) if took else None,
            longest=max(took, default=None),
            losing=sum(bool(losses) for losses in tried),
            uncounted=tried.count(None),
            losses=lost,
            rules=Counter(sorted(case.rule for case in cases if case.rule)),
        )


def report_command(arguments: Sequence[str]) -> int:
    parser = command_parser(
        "report",
        "Count the changes that were denied or required approval, per requester and environment, and show how long approval took.",
        _EXAMPLES,
    )
    parser.add_argument(
        "--since",
        type=ago,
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
                lambda entries: cases_in_log(
                    records_in(entries, held=True, torn=say_torn), options.since
                ),
            )
        except NoRecordError as error:
            return say(2, str(error))
    else:
        cases, notes = _cases_in_cluster(kubectl_of(options), options.since)
    rows = rows_of(case for case in cases if case.asked >= options.since)
    if options.output:
        print_document([_document(row) for row in rows], options.output)
        return 0
    if rows:
        terminal.table(_TITLES, [_cells(row) for row in rows])
        terminal.facts([("In Audit mode", [_tried(row) for row in rows if row.audit])])
        terminal.facts(
            [
                (
                    "Denied by an agent rule",
                    [
                        f"{row.requester}: {rule} ({count})"
                        for row in rows
                        for rule, count in row.rules.items()
                    ],
                )
            ]
        )
        if options.keys:
            terminal.facts([("No confirmation key", _without_key(rows, kubectl_of(options)))])
    else:
        terminal.say(
            f"No change was denied or required approval since {options.since:%Y-%m-%d %H:%M} UTC."
        )
    for note in notes:
        terminal.say(dim(note))
    return 0


def rows_of(cases: Iterable[Case]) -> list[Row]:
    """The requesters that were held most come first."""
    found: dict[tuple[str, str], list[Case]] = {}
    for case in cases:
        found.setdefault((case.requester, case.environments), []).append(case)
    return sorted(
        (Row.of(*key, each) for key, each in found.items()),
        key=lambda row: (-row.held, -row.audit, row.requester, row.environments),
    )


def _cases_in_cluster(cluster: Cluster, since: datetime) -> tuple[list[Case], list[str]]:
    """The cases, and a note for each part that the cluster does not have. Raises KubectlError."""
    requests, environments = at_once(
        lambda: cluster.read("get", f"changerequests.{GROUP}"),
        lambda: cluster.read("get", f"protectedenvironments.{GROUP}"),
    )
    missing = ["Denials that cannot be approved"]
    if any(read_environment(each).is_audit for each in items(environments, "items")):
        missing.append("Changes that Audit mode allowed")
    if since < SystemClock().now() - _KEPT:
        missing.append("Requests that ended longer ago than the Helm value keepEnded (default: 7d)")
    notes = [
        f"{what} are only in the decision log. To include them, use --log FILE." for what in missing
    ]
    return [case_of(request) for request in items(requests, "items")], notes


def case_of(document: JsonObject) -> Case:
    """From a ChangeRequest."""
    request = read_request(document)
    return Case(
        requester=request.requester.short_name,
        environments=", ".join(request.environments),
        asked=request.created_at or EVER,
        approved=request.outcome in ("Approved", "Executed"),
        rejected=request.outcome == "Rejected",
        signed=max((each.at for each in request.approvals if each.at), default=None),
    )


def cases_in_log(records: Iterable[JsonObject], since: datetime = EVER) -> list[Case]:
    """The changes that somebody asked for after `since` for the first time.

    The records may have any order. Dry runs do not count.

    In the log, a change counts as approved when the webhook has allowed it.
    """
    cases: dict[str, Case] = {}
    older, rejected = set[str](), set[str]()
    signed: dict[str, datetime] = {}
    for record in records:
        request, reason, verdict = (
            text(record, "changeRequest"),
            text(record, "reason"),
            text(record, "verdict"),
        )
        if record.get("dryRun") or not (request or reason == "WouldRefuse" or text(record, "rule")):
            continue
        at = _time(record)
        if verdict:
            if reason == "Accepted" and at >= since:
                signed[request] = max(at, signed.get(request, at))
                rejected |= {request} if verdict == "Reject" else set()
            continue
        # In Audit mode there is no change request, and the API server may ask several times about
        # one change.
        # Which takes a third of the memory.
        key = request or sha256([record.get(part) for part in ("user", "operation", "target")])
        if at < since:
            older.add(key)
            continue
        case = cases.get(key)
        if case is None or at < case.asked:
            requester = intern(_joined(record, "agents") or text(record, "user"))
            approved = case is not None and case.approved
            case = cases[key] = Case(
                requester,
                intern(_joined(record, "environments")),
                at,
                reason == "WouldRefuse",
                approved,
            )
            case.rule = "" if request else intern(text(record, "rule"))
            case.losses = {} if case.rule else _losses(record)
        case.approved |= reason == "Approved"
    for key, at in signed.items():
        if key in cases and at >= cases[key].asked:
            cases[key].signed, cases[key].rejected = at, key in rejected
    return [case for key, case in cases.items() if key not in older]


def _losses(record: JsonObject) -> Mapping[str, int] | None:
    """Some log stores write 2 as 2.0."""
    losses = mapping(record, "losses")
    return (
        {
            name: int(number)
            for name, number in losses.items()
            if isinstance(number, int | float) and 1 <= number < _MANY
        }
        if losses
        else None
    )


def _time(record: JsonObject) -> datetime:
    time = text(record, "time")
    with contextlib.suppress(ValueError):
        if (at := datetime.fromisoformat(time)).tzinfo:
            return at
    raise CountersignError(
        f"A record has the time {time!a}, which Countersign does not write: check this log with `{program()} log verify`."
    )


def _without_key(rows: Iterable[Row], cluster: Cluster) -> list[str]:
    """The people among the requesters who could not confirm their own changes.

    Raises KubectlError.
    """
    reviewers = map(read_reviewer, list_all(cluster, f"reviewers.{GROUP}"))
    able = {username for each in reviewers if each.confirming_keys for username in each.usernames}
    people = {row.requester for row in rows if not names_a_machine(row.requester)}
    agents = {name_of(each) for each in list_all(cluster, f"agentidentities.{GROUP}")}
    return sorted(people - able - agents)


def _joined(tree: JsonObject, key: str) -> str:
    return ", ".join(map(str, items(tree, key)))


def _cells(row: Row) -> Sequence[str]:
    times = (
        "-" if seconds is None else render_duration(timedelta(seconds=seconds))
        for seconds in (row.median, row.longest)
    )
    return (
        row.requester,
        row.environments,
        *map(str, (row.held, row.audit, row.approved, row.rejected)),
        *times,
    )


def _tried(row: Row) -> str:
    said = [f"{row.requester}: {row.audit} would have been denied by {row.environments}"]
    if row.losing:
        said.append(f"{row.losing} of them with {in_words(row.losses)}")
    if row.uncounted:
        said.append(f"{row.uncounted} with unknown losses")
    return ", ".join(said if len(said) > 1 else [*said, "none of them with a volume"])


def _document(row: Row) -> dict[str, Any]:
    return {
        "requester": row.requester,
        "environments": row.environments.split(", ") if row.environments else [],
        "held": row.held,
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
