"""`kubectl countersign wait` waits for approval, and then runs the denied command again.

After an interruption, running the same command line continues. It only needs the permission to read
change requests.
"""

import math
import os
import re
import sys
import time
from collections.abc import Collection, Sequence
from typing import Final

from countersign.api.outcomes import Outcome
from countersign.api.status_types import Cause
from countersign.cli.arguments import (
    build_command_parser,
    build_kubectl,
    fail_for_missing_double_dash,
    split_at_double_dash,
)
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.cli.console.layout import print_text
from countersign.cli.console.printed_commands import format_kubectl
from countersign.cli.console.terminal import Terminal
from countersign.cli.reviewing.request_names import (
    fetch_change_requests,
    fetch_open_requests,
)
from countersign.cli.running import child_process
from countersign.cli.running.process_lock import run_job_once_across_processes
from countersign.kube.api import Clock
from countersign.kube.clock import SystemClock
from countersign.kube.document import get_string, get_uid
from countersign.kube.errors import CountersignError
from countersign.kube.words import format_truncated_list
from countersign.presentation.change_requests import group_into_jobs
from countersign.presentation.comments import list_comments
from countersign.presentation.request_view import RequestView, parse_change_request_view
from countersign.presentation.titles import format_target

EXIT_EXPIRED: Final = 75
EXIT_REJECTED: Final = 77
"""Exit statuses that kubectl and Helm do not use: EX_TEMPFAIL and EX_NOPERM of sysexits(3)."""

_NAME_SUFFIX: Final = re.compile("-[0-9a-f]{8,}$")
"""Matches the end of each change request's name (signatures/statement.py)."""

_POLL_SECONDS: Final = 5.0
_EXPIRY_GRACE_SECONDS: Final = 60.0  # How long the operator may take to mark a request as expired
_EXIT_BY_OUTCOME: Final = {Outcome.REJECTED: EXIT_REJECTED, Outcome.EXPIRED: EXIT_EXPIRED}
_OBSOLETE_CAUSES: Final = frozenset(
    {
        Cause.TARGET_DELETED,
        Cause.TARGET_CHANGED,
        Cause.NOT_NEEDED,
        Cause.LOSSES_GREW,
        Cause.REPLACED,
    }
)
"""After these ends, the requester may simply ask again."""
_EXAMPLES: Final = """\
  {program} wait delete-namespace-shop-3f9a1c2e -- kubectl delete namespace shop
  {program} wait delete-namespace-shop-3f9a1c2e       wait without running a command

Exit status: the command's; 75 if the request expired or was withdrawn; 77 if a reviewer rejected it;
1 if the command was not run because it has already succeeded, or the change was already made.\nIf wait is interrupted, run the same command again."""


def wait_command(arguments: Sequence[str]) -> int:
    own, command = split_at_double_dash(arguments)
    parser = build_command_parser(
        "wait",
        "Wait until reviewers have decided on a change request. If they approve it, run the denied command once more.",
        _EXAMPLES,
    )
    parser.usage = f"{parser.prog} NAME... [-- COMMAND]"
    parser.add_argument(
        "names",
        nargs="+",
        metavar="NAME",
        help="the full name of a change request, as the denial gives it",
    )
    options, _ = parser.parse_known_args(own)
    if others := [name for name in options.names if not _NAME_SUFFIX.search(name)]:
        if others[0] == options.names[0]:
            raise CountersignError(
                f"{others[0]!a} is not the full name of a change request. Copy the whole name from the denial message."
            )
        fail_for_missing_double_dash(parser, own, others[0])
    parser.parse_args(own)  # Parse again, to fail on unknown flags
    names = list(dict.fromkeys(name.rpartition("/")[2] for name in options.names))
    return wait_for_approval_and_run(
        # The command follows a switch of the context, so an approval on the first must not start it.
        build_kubectl(options, pin=False),
        names,
        command,
        Terminal(sys.stderr),
        SystemClock(),
        show_progress=sys.stderr.isatty(),
    )


def wait_for_approval_and_run(
    cluster: KubectlClient,
    request_names: Sequence[str],
    command: Sequence[str],
    terminal: Terminal,
    clock: Clock,
    *,
    show_progress: bool,
) -> int:
    """Returns the exit status. `show_progress` prints progress messages, for a user at a terminal.

    If this raises CountersignError, the command was not run.
    """
    started = time.time()
    found = [child_process.resolve_program_path(command[0]), *command[1:]] if command else []
    requests = fetch_change_requests(cluster, request_names)

    def run_when_decided() -> int:
        needed = [*requests, *_fetch_rest_of_uninstallations(cluster, requests)]
        decided = _wait_for_decision(cluster, needed, terminal, clock, show_progress=show_progress)
        return _run_if_approved(cluster, decided, found, terminal)

    # Identify this wait by the change requests' UIDs, because a name can be reused once its request
    # is deleted.
    job = [*sorted(request.uid for request in requests), "--", *command]
    return (
        run_job_once_across_processes(job, run_when_decided, terminal.print_line, started)
        if command and not any(request.is_ended_access for request in requests)
        else run_when_decided()
    )


def _fetch_rest_of_uninstallations(
    cluster: KubectlClient, requests: Sequence[RequestView]
) -> list[RequestView]:
    """The other open requests that a Helm uninstallation needs, if one of these belongs to one."""
    marks = {request.uninstallation for request in requests if request.uninstallation}
    if not marks:
        return []
    names = {request.name for request in requests}
    others = map(parse_change_request_view, fetch_open_requests(cluster))
    return [each for each in others if each.uninstallation in marks and each.name not in names]


def _advise_if_helm_left_target(
    cluster: KubectlClient, request: RequestView, terminal: Terminal
) -> None:
    """A repeated upgrade or rollback may succeed without deleting what it was denied before."""
    target = request.target
    is_from_helm = (request.review.labels or {}).get("app.kubernetes.io/managed-by") == "Helm"
    is_plain_deletion = request.is_deletion and not request.is_triggered_deletion
    # A namespace's approval may have been used only for its contents.
    if not (is_from_helm and is_plain_deletion) or request.uninstallation or target.is_namespace:
        return
    place = [target.kind, target.name]
    if target.namespace:
        place.append(f"--namespace={target.namespace}")
    try:
        live = cluster.run_json("get", *place)
    except KubectlError:
        return  # It is gone, or we cannot tell.
    if get_uid(live) == request.target_uid and not get_string(
        live, "metadata", "deletionTimestamp"
    ):
        terminal.print_line(
            f"{format_target(target)} still exists. If your command should have deleted it, run: {format_kubectl('delete', *place)}"
        )


def _run_if_approved(
    cluster: KubectlClient,
    requests: Sequence[RequestView],
    command: Sequence[str],
    terminal: Terminal,
) -> int:
    """Reports the reviewers' decision, and runs the command if they have approved."""
    for request, *_ in group_into_jobs(requests):
        terminal.print_line(f"{request.name}: {request.message}")
        # After a rejection, an agent could take an earlier "go ahead" for a permission.
        if not _is_rejected_or_expired(request):
            for comment in list_comments(request.approvals):
                print_text(terminal, *comment, indent=2)
    status = max(
        (
            _EXIT_BY_OUTCOME[Outcome(request.outcome)]
            for request in requests
            if _is_rejected_or_expired(request)
        ),
        default=0,
    )
    causes = {request.cause for request in requests}
    if status and causes <= _OBSOLETE_CAUSES:
        terminal.print_line(
            "The request ended because its target or the rules changed; nobody rejected it. If you still need the change, run your original command again."
        )
    elif all(request.is_ended_access for request in requests):
        advice = "If you still need it, send your request again without `wait`. That opens a new change request."
        if status == EXIT_REJECTED:
            advice = "Tell the person you work for, and do not try another way."
        terminal.print_line(f"The write access has ended, so nothing was run. {advice}")
    elif status and causes == {Cause.APPROVAL_LAPSED}:
        terminal.print_line(
            "The approval has ended, so nothing was run. If you still need the change, run your original command again, without `wait`. That opens a new change request."
        )
    elif status and command:
        terminal.print_line(
            "The command was not run, because the request was not approved. Tell the person you work for, and do not try another way."
        )
    if status or not command:
        return status
    if all(request.outcome == Outcome.EXECUTED for request in requests):
        terminal.print_line(
            "The command was not run: the approved change was already made. "
            "Check what is left to do. If your command is for another change, or was interrupted, run it directly, without `wait`."
        )
        return 1
    status = child_process.run_child_process(command, os.environ, lambda: math.inf, math.inf)
    if status == 0:
        for request in requests:
            _advise_if_helm_left_target(cluster, request, terminal)
    return status


def _wait_for_decision(
    cluster: KubectlClient,
    requests: Sequence[RequestView],
    terminal: Terminal,
    clock: Clock,
    *,
    show_progress: bool,
) -> Sequence[RequestView]:
    """Polls until all these change requests are decided, or one is rejected or has expired.

    Returns those that are rejected or have expired, or all of them if there is none. It keeps
    polling while the API server is down. Raises CountersignError.
    """
    names = [request.name for request in requests]
    uids = {request.uid for request in requests}
    last_printed = ""
    while True:
        try:
            requests = fetch_change_requests(cluster, names)
        except KubectlError as error:
            # `requests` still holds the result of the last successful read.
            if error.is_not_found or not _is_decision_still_possible(requests, clock):
                raise
            message = f"The API server does not respond. Still waiting, and retrying automatically: {error}"
        else:
            pending = [request for request in requests if _is_pending(request)]
            message = "\n".join(map(_format_progress, pending))
            _check_requests_were_not_replaced(requests, uids)
            if failed := [request for request in requests if _is_rejected_or_expired(request)]:
                return failed
            if not pending:
                return requests
            if _should_have_expired_by_now(requests, clock):
                raise KubectlError(
                    "The change request has passed its expiry time, but Countersign's operator has not updated its status. Ask the platform team to check the operator."
                )
        if show_progress and message != last_printed:
            terminal.print_lines(message)
            last_printed = message
        time.sleep(_POLL_SECONDS)


def _is_decision_still_possible(requests: Sequence[RequestView], clock: Clock) -> bool:
    return not _should_have_expired_by_now(requests, clock) and any(map(_is_pending, requests))


def _check_requests_were_not_replaced(
    requests: Sequence[RequestView], original_uids: Collection[str]
) -> None:
    for request in requests:
        if request.uid not in original_uids:
            raise CountersignError(
                f"{request.name} was deleted, and a new change request has its name. To wait for the new one, run the same command again."
            )


def _is_pending(request: RequestView) -> bool:
    return request.outcome == Outcome.PENDING


def _is_rejected_or_expired(request: RequestView) -> bool:
    return request.outcome in _EXIT_BY_OUTCOME


def _format_progress(request: RequestView) -> str:
    who = format_truncated_list(request.remaining_reviewers, separator=" or ")
    return f"{request.name}: {request.message or 'Waiting for approval.'}{f' Who can approve: {who}.' if who else ''}"


def _should_have_expired_by_now(requests: Sequence[RequestView], clock: Clock) -> bool:
    """Whether a pending request should have been marked as expired by now."""
    ends = [request.expires_at for request in requests if _is_pending(request)]
    return bool(ends) and (clock.now() - min(ends)).total_seconds() > _EXPIRY_GRACE_SECONDS
