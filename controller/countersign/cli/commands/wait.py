"""`kubectl countersign wait`: waits until people have decided, then sends the refused command
again.

After an interruption, the same line continues. It only needs the right to read change requests.
"""

import math
import os
import re
import sys
import time
from collections.abc import Sequence
from typing import Final

from countersign.api.names import OUTDATED
from countersign.api.outcomes import Outcome
from countersign.api.status_types import Cause
from countersign.cli import child_process
from countersign.cli.arguments import ask_for_dashes, command_parser, divided, kubectl_of
from countersign.cli.kubectl import Cluster, KubectlError
from countersign.cli.process_lock import once
from countersign.cli.request_names import CHANGE_REQUESTS
from countersign.cli.terminal import Terminal
from countersign.kube.api import Clock
from countersign.kube.clock import SystemClock
from countersign.kube.document import JsonObject, items
from countersign.kube.errors import CountersignError
from countersign.presentation.change_requests import in_short
from countersign.presentation.request_view import RequestView, read_request

EXPIRED: Final = 75
REJECTED: Final = 77
"""Exit statuses that kubectl and Helm do not have: EX_TEMPFAIL and EX_NOPERM of sysexits(3)."""

_NAME: Final = re.compile("-[0-9a-f]{8,}$")
"""Matches the end of each change request's name (signatures/statement.py)."""

_SECONDS: Final = 5.0
_LATE: Final = 60.0  # seconds that the operator has to say that a request expired
_ENDS: Final = {Outcome.REJECTED: REJECTED, Outcome.EXPIRED: EXPIRED}
_EXAMPLES: Final = """\
  {program} wait delete-namespace-shop-3f9a1c2e -- kubectl delete namespace shop
  {program} wait delete-namespace-shop-3f9a1c2e       wait without running a command

Exit status: the command's; 75 if the request expired or was withdrawn; 77 if a reviewer rejected it;
1 if the command was not run because it has already succeeded, or the change was already made.\nIf wait is interrupted, run the same command again."""


def wait_command(arguments: Sequence[str]) -> int:
    own, command = divided(arguments)
    parser = command_parser(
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
    if others := [name for name in options.names if not _NAME.search(name)]:
        if others[0] == options.names[0]:
            raise CountersignError(
                f"{others[0]!a} is not the full name of a change request. Copy the whole name from the denial message."
            )
        ask_for_dashes(parser, own, others[0])
    parser.parse_args(own)  # refuses unknown flags
    names = list(dict.fromkeys(name.rpartition("/")[2] for name in options.names))
    return wait(
        kubectl_of(options),
        names,
        command,
        Terminal(sys.stderr),
        SystemClock(),
        progress=sys.stderr.isatty(),
    )


def wait(
    cluster: Cluster,
    names: Sequence[str],
    command: Sequence[str],
    terminal: Terminal,
    clock: Clock,
    *,
    progress: bool,
) -> int:
    """The exit status. `progress`: whether somebody watches.

    Raises CountersignError, without having sent the command.
    """
    started = time.time()
    found = [child_process.program(command[0]), *command[1:]] if command else []
    requests = _read(cluster, names)

    def work() -> int:
        return _send(
            _decided(cluster, requests, terminal, clock, progress=progress), found, terminal
        )

    # A name returns once its request is deleted; a UID never does.
    job = [*sorted(request.uid for request in requests), "--", *command]
    return once(job, work, terminal.say, started) if command else work()


def _send(requests: Sequence[RequestView], command: Sequence[str], terminal: Terminal) -> int:
    """Reports what people have decided, and runs the command if they have approved."""
    for request in requests:
        terminal.say(f"{request.name}: {request.message}")
    status = max(
        (_ENDS[Outcome(request.outcome)] for request in requests if _has_failed(request)),
        default=0,
    )
    if status and all(map(_is_overtaken, requests)):
        terminal.say(
            "The request ended because its target or the rules changed; nobody rejected it. If you still need the change, run your original command again."
        )
    elif status and command:
        terminal.say(
            "The command was not run, because the request was not approved. Tell the person you work for, and do not try another way."
        )
    if status or not command:
        return status
    if all(request.outcome == Outcome.EXECUTED for request in requests):
        terminal.say(
            "The command was not run: the approved change was already made. "
            "Check what is left to do. If your command is for another change, or was interrupted, run it directly, without `wait`."
        )
        return 1
    return child_process.run(command, os.environ, lambda: math.inf, math.inf)


def _decided(
    cluster: Cluster,
    requests: Sequence[RequestView],
    terminal: Terminal,
    clock: Clock,
    *,
    progress: bool,
) -> Sequence[RequestView]:
    """These change requests, once people have decided on all, or one of them has failed.

    Raises CountersignError.
    """
    names, uids = [each.name for each in requests], {each.uid for each in requests}
    shown = ""
    while True:
        try:
            requests = _read(cluster, names)
            told = "\n".join(_progress(request) for request in requests if _waits(request))
        except KubectlError as error:
            if error.not_found or _is_late(requests, clock) or not any(map(_waits, requests)):
                raise
            told = f"The API server does not respond. Still waiting, and retrying automatically: {error}"
        else:
            if other := next((each for each in requests if each.uid not in uids), None):
                raise CountersignError(
                    f"{other.name} was deleted, and a new change request has its name. To wait for the new one, run the same command again."
                )
            if failed := [request for request in requests if _has_failed(request)]:
                return failed
            if not told:
                return requests
            if _is_late(requests, clock):
                raise KubectlError(
                    "The change request has passed its expiry time, but Countersign's operator has not updated its status. Ask the platform team to check the operator."
                )
        if progress and told != shown:
            terminal.say(told)
            shown = told
        time.sleep(_SECONDS)


def _read(cluster: Cluster, names: Sequence[str]) -> Sequence[RequestView]:
    found: JsonObject = cluster.read("get", CHANGE_REQUESTS, *names)
    return list(map(read_request, items(found, "items") if len(names) > 1 else [found]))


def _waits(request: RequestView) -> bool:
    return request.outcome == Outcome.PENDING


def _has_failed(request: RequestView) -> bool:
    return request.outcome in _ENDS


def _is_overtaken(request: RequestView) -> bool:
    """Whether it ended because its target or the rules have changed."""
    return (
        bool(request.condition_reasons & {"NotNeeded", OUTDATED})
        or request.cause is Cause.TARGET_DELETED
    )


def _progress(request: RequestView) -> str:
    who = in_short(request.remaining_reviewers, between=" or ")
    return f"{request.name}: {request.message or 'Waiting for approval.'}{f' Who can approve: {who}.' if who else ''}"


def _is_late(requests: Sequence[RequestView], clock: Clock) -> bool:
    """Whether one that waits should have ended by now."""
    ends = [request.expires_at for request in requests if _waits(request)]
    return bool(ends) and (clock.now() - min(ends)).total_seconds() > _LATE
