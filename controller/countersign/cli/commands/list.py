"""`kubectl countersign`: lists the pending change requests.

Those that this user can confirm come first, followed by those that they can approve. Open write
access comes last.
"""

import time
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from typing import Final

from countersign.cli.arguments import build_command_parser, build_kubectl, collect_kubectl_flags
from countersign.cli.cluster.kubectl import (
    KubectlClient,
    KubectlError,
    fetch_username,
    list_countersign_objects,
    run_concurrently,
)
from countersign.cli.console.layout import print_table, print_text, print_truncated
from countersign.cli.console.open_access import print_open_access
from countersign.cli.console.terminal import Terminal, write_utf8_output
from countersign.cli.reviewing.request_names import (
    CHANGE_REQUESTS,
    fetch_open_requests,
    format_review_command,
)
from countersign.kube.clock import SystemClock
from countersign.kube.document import get_name, get_string
from countersign.kube.words import format_truncated_list
from countersign.presentation.batches import group_into_batches
from countersign.presentation.change_requests import (
    drop_superseded_requests,
    find_reviewer,
    group_into_jobs,
    select_explained,
)
from countersign.presentation.details import format_approval_progress, format_time_left
from countersign.presentation.facts import (
    DELETES,
    REASON,
    REQUESTER,
    USAGE,
    WARNING,
    format_in_use_label,
    quote_requester_reason,
)
from countersign.presentation.request_view import RequestView, parse_change_request_view
from countersign.presentation.severity import is_low_risk, sort_by_severity
from countersign.presentation.summary import (
    format_effect_for_table_cell,
    list_warning_headlines,
    select_greatest_loss,
)
from countersign.presentation.text import Caution, Line, Muted, Strong, truncate

_GET_PENDING: Final = ("get", CHANGE_REQUESTS, "--field-selector=status.outcome=Pending")
_TEAMS: Final = "Missing teams"
_RELEASE: Final = "Uninstalls"
_COLUMNS: Final = (
    "Name",
    WARNING,
    USAGE,
    DELETES,
    _RELEASE,
    REQUESTER,
    REASON,
    "Approvals",
    _TEAMS,
    "Expires",
)
_MAX_TEAMS_LISTED: Final = 3
_MAX_REASON_LENGTH: Final = 100
_NONE: Final = ("-",)
_POLL_SECONDS: Final = 2.0
_MAX_CONSECUTIVE_ERRORS: Final = 5
"""This many non-transient errors in a row end `--watch`.

One is not enough, because an API server that has just started denies some requests that it soon
allows.
"""

_EXAMPLES: Final = """\
  {program}           pending requests, beginning with those that you can approve
  {program} -w        watch for changes
  {program} -o name   only their names, for scripts"""


def list_command(arguments: Sequence[str]) -> int:
    parser = build_command_parser(
        "",
        "List the change requests that are waiting for approval, and the agents' open write access.",
        _EXAMPLES,
    )
    how = parser.add_mutually_exclusive_group()
    how.add_argument(
        "-w", "--watch", action="store_true", help="keep the list up to date until Ctrl-C"
    )
    how.add_argument(
        "-o",
        "--output",
        choices=("json", "yaml", "name"),
        help="print the pending change requests as kubectl does",
    )
    options = parser.parse_args(arguments)
    cluster, terminal, clock = build_kubectl(options), Terminal(), SystemClock()
    if options.output:
        write_utf8_output(cluster.run_text(*_GET_PENDING, "-o", options.output))
        return 0
    with cluster.share_slow_login():
        requests, me = run_concurrently(
            lambda: _list_open_requests(cluster), lambda: _find_current_user_reviewer_name(cluster)
        )
    while True:
        if options.watch:
            terminal.clear_screen()
        pending = drop_superseded_requests(request for request in requests if request.is_pending)
        print_pending_requests(pending, me, terminal, clock.now(), collect_kubectl_flags(options))
        print_open_access(requests, terminal)
        if not options.watch:
            return 0
        requests = _poll_open_requests(cluster, terminal)


def _list_open_requests(cluster: KubectlClient) -> Sequence[RequestView]:
    """Returns those whose status says that they are pending or approved."""
    return [
        parse_change_request_view(document)
        for document in fetch_open_requests(cluster)
        if get_string(document, "status", "outcome")
    ]


def _poll_open_requests(cluster: KubectlClient, terminal: Terminal) -> Sequence[RequestView]:
    """Sleeps, then lists the open change requests again.

    Keeps retrying during an outage. Raises KubectlError if retrying cannot help.
    """
    last_error, permanent_errors = "", 0
    while True:
        time.sleep(_POLL_SECONDS)
        try:
            return _list_open_requests(cluster)
        except KubectlError as error:
            permanent_errors = 0 if error.is_retryable else permanent_errors + 1
            if permanent_errors == _MAX_CONSECUTIVE_ERRORS:
                raise
            if last_error != str(error):
                last_error = str(error)
                terminal.print_lines(Caution(f"\nRetrying: {last_error}"))


def _find_current_user_reviewer_name(cluster: KubectlClient) -> str:
    """Returns the name of the current user's Reviewer, or "" if there is none.

    It also returns "" if the user may not read Reviewers. Agents may not, and are never Reviewers.
    """
    try:
        username, reviewers = run_concurrently(
            lambda: fetch_username(cluster), lambda: list_countersign_objects(cluster, "reviewers")
        )
    except KubectlError as error:
        if error.is_forbidden:
            return ""
        raise
    return get_name(find_reviewer(username, reviewers))


def print_pending_requests(
    pending_requests: Sequence[RequestView],
    reviewer_name: str,
    terminal: Terminal,
    now: datetime,
    flags: Sequence[str] = (),
) -> None:
    """Prints the pending requests in up to three tables, by who can confirm or approve them.

    `reviewer_name` is the current user's Reviewer, or "". `flags` are kubectl's flags, which the
    suggested commands need as well.
    """
    to_confirm: list[RequestView] = []
    to_approve: list[RequestView] = []
    for_others: list[RequestView] = []
    for job in group_into_jobs(sort_by_severity(pending_requests, now)):
        if job[0].awaits_self_confirmation_by(reviewer_name):
            to_confirm += job
        elif any(request.awaits_approval_by(reviewer_name) for request in job):
            to_approve += job
        else:
            for_others += job

    if to_confirm:
        title = f"Requested with your credentials, {reviewer_name}:"
        _print_request_table(title, to_confirm, terminal, now)
        hint = "If you requested this, confirm it with your hardware key:"
        _print_hint(hint, format_review_command(to_confirm, "confirm", flags), terminal)
    if to_approve:
        if to_confirm:
            terminal.print_line()
        _print_request_table(f"Waiting for you, {reviewer_name}:", to_approve, terminal, now)
        hint = "To review the first:" if group_into_jobs(to_approve)[1:] else "To review it:"
        _print_hint(hint, format_review_command(to_approve[:1], flags=flags), terminal)
        for batch in _suggest_batch_approval_commands(to_approve, now):
            hint = f"To review {len(batch)} requests with the same reason and no warning together:"
            _print_hint(hint, format_review_command(batch, flags=flags), terminal)
    if for_others:
        if to_confirm or to_approve:
            terminal.print_line()
        _print_request_table("Waiting for other reviewers:", for_others, terminal, now)
    if not pending_requests:
        terminal.print_line("No change requests are waiting for approval.")


def _suggest_batch_approval_commands(
    requests: Sequence[RequestView], now: datetime
) -> list[list[RequestView]]:
    """Returns the groups of requests for which `list` suggests one `approve` command.

    A command to copy invites approval, so a group has only low-risk requests with the same reason.
    """
    by_reason: dict[str, list[RequestView]] = {}
    for request in requests:
        if is_low_risk(request, now):
            by_reason.setdefault(request.reason, []).append(request)
    return [batch for alike in by_reason.values() for batch in group_into_batches(alike)]


def _print_hint(hint: str, command: str, terminal: Terminal) -> None:
    """The command is never wrapped, so that it can be copied."""
    terminal.print_line()
    print_text(terminal, hint)
    terminal.print_line(f"  {command}")


def _print_request_table(
    title: str, requests: Sequence[RequestView], terminal: Terminal, now: datetime
) -> None:
    """Prints a row for each job. A column that is empty is left out, except for the reason.

    If the terminal is too narrow for the table, each job gets three lines instead.
    """
    print_text(terminal, Strong(title))
    jobs = group_into_jobs(requests)
    rows = [_build_table_row(job, now) for job in jobs]
    columns = [name for name in _COLUMNS if name == REASON or any(row[name] for row in rows)]
    table = [[row[name] or _NONE for name in columns] for row in rows]
    column_titles = [name.upper() for name in columns]
    was_printed = print_table(
        terminal, column_titles, table, truncatable_column=columns.index(REASON), gap=2
    )
    if not was_printed:
        for job, row in zip(jobs, rows, strict=True):
            _print_request_in_three_lines(job[0], row, terminal, now)


def _print_request_in_three_lines(
    request: RequestView, row: Mapping[str, Line], terminal: Terminal, now: datetime
) -> None:
    """Prints its name and progress, then its warnings and effect, then its requester and reason."""
    progress = format_approval_progress(request)
    if teams := _format_missing_teams(request):
        progress += f", missing teams: {teams}"
    status = f"({progress}, expires in {format_time_left(request, now)})"
    print_text(terminal, Strong(request.name), " ", Muted(status))
    cells = [row[column] for column in (WARNING, USAGE, DELETES) if row[column]]
    if request.uninstallation:
        cells.append((f"uninstalls {request.uninstallation.release}",))
    print_text(terminal, *_join_lines(cells, "; "), indent=2)
    reason = "".join(row[REASON]) or "no reason given"
    print_truncated(terminal, f"{request.requester.short_name}: {reason}", indent=2)


def _join_lines(lines: Iterable[Line], separator: str) -> Line:
    """Like `str.join`, but each part keeps its emphasis."""
    parts: list[str] = []
    for line in lines:
        if parts:
            parts.append(separator)
        parts += line
    return tuple(parts)


def _format_missing_teams(request: RequestView) -> str:
    choices = {" or ".join(shortfall.teams) for shortfall in request.shortfalls if shortfall.teams}
    return format_truncated_list(sorted(choices), _MAX_TEAMS_LISTED)


def _build_table_row(job: Sequence[RequestView], now: datetime) -> dict[str, Line]:
    """Returns the cell for each of `_COLUMNS`. A cell without text is an empty tuple.

    The job's first request is its most severe one, and stands for the others.
    """
    request = job[0]
    warnings = [(headline,) for headline in list_warning_headlines(job, now)]
    cells: list[Line] = [
        (request.name,),
        _join_lines(warnings, ", "),
        (format_in_use_label(request),),
        format_effect_for_table_cell(select_greatest_loss(job, now), now),
        (request.uninstallation.release if request.uninstallation else "",),
        (request.requester.short_name,),
        (truncate(quote_requester_reason(select_explained(job)), _MAX_REASON_LENGTH),),
        (f"{request.approved} of {request.required}",),
        (_format_missing_teams(request),),
        (format_time_left(request, now),),
    ]
    return {name: cell if any(cell) else () for name, cell in zip(_COLUMNS, cells, strict=True)}
