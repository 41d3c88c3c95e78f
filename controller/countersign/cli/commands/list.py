"""`kubectl countersign`: lists the change requests that wait for signatures.

Those that this person can sign come first.
"""

import time
from collections.abc import Sequence
from datetime import datetime
from textwrap import shorten
from typing import Final

from countersign.api.outcomes import Use
from countersign.cli.arguments import command_parser, flags_of, kubectl_of
from countersign.cli.kubectl import Cluster, KubectlError, at_once, username_of
from countersign.cli.request_names import CHANGE_REQUESTS, REVIEWERS, approving
from countersign.cli.terminal import Part, Terminal, bold, red, write_document, yellow
from countersign.kube.clock import SystemClock
from countersign.kube.document import JsonObject, items, name_of
from countersign.presentation.change_requests import (
    asker_of,
    can_confirm,
    can_sign,
    deletes,
    is_stop,
    latest_rounds,
    reviewer_of,
    signed_of,
    signers_of,
    time_left,
    together,
)
from countersign.presentation.facts import use_in_a_word
from countersign.presentation.recoverability import BACK, LOST, Fate, fate_of
from countersign.presentation.severity import gravest_first, rank, use_of

_PENDING: Final = ("get", CHANGE_REQUESTS, "--field-selector=status.outcome=Pending")
_WIDEST: Final = 36
_SECONDS: Final = 2.0
_REFUSALS: Final = 5
"""So many in a row end the watching.

An API server that has just started refuses some requests that it soon allows.
"""

_EXAMPLES: Final = """\
  {program}           what waits for you, and what waits for others
  {program} -w        the same, live
  {program} -o name   for scripts, as kubectl prints it"""


def list_command(arguments: Sequence[str]) -> int:
    parser = command_parser("", "List the change requests that wait for signatures.", _EXAMPLES)
    how = parser.add_mutually_exclusive_group()
    how.add_argument(
        "-w", "--watch", action="store_true", help="keep the list up to date until Ctrl-C"
    )
    how.add_argument(
        "-o",
        "--output",
        choices=("json", "yaml", "name"),
        help="print the change requests as kubectl does",
    )
    options = parser.parse_args(arguments)
    cluster, terminal, clock = kubectl_of(options), Terminal(), SystemClock()
    if options.output:
        write_document(cluster.text(*_PENDING, "-o", options.output))
        return 0
    pending, me = at_once(lambda: _pending(cluster), lambda: _me(cluster))
    while options.watch:
        terminal.clear()
        show_pending(pending, me, terminal, clock.now(), flags_of(options))
        pending = _next(cluster, terminal)
    show_pending(pending, me, terminal, clock.now(), flags_of(options))
    return 0


def _pending(cluster: Cluster) -> Sequence[JsonObject]:
    return list(latest_rounds(items(cluster.read(*_PENDING), "items")).values())


def _next(cluster: Cluster, terminal: Terminal) -> Sequence[JsonObject]:
    """After a pause, what waits then.

    Outlasts an outage. Raises KubectlError where trying again is of no use.
    """
    told, refusals = "", 0
    while True:
        time.sleep(_SECONDS)
        try:
            return _pending(cluster)
        except KubectlError as error:
            refusals = 0 if error.may_pass else refusals + 1
            if refusals == _REFUSALS:
                raise
            if told != str(error):
                told = str(error)
                terminal.say(yellow(f"\nThis goes on trying: {told}"))


def _me(cluster: Cluster) -> str:
    """The name of the person's Reviewer, or "". Agents may not read Reviewers, and are never
    Reviewers.
    """
    try:
        username, reviewers = at_once(
            lambda: username_of(cluster), lambda: cluster.read("get", REVIEWERS)
        )
    except KubectlError as error:
        if error.forbidden:
            return ""
        raise
    return name_of(reviewer_of(username, items(reviewers, "items")))


def show_pending(
    pending: Sequence[JsonObject],
    me: str,
    terminal: Terminal,
    now: datetime,
    flags: Sequence[str] = (),
) -> None:
    """`me`: the name of the Reviewer who looks, or "". `flags`: kubectl's own, which the commands
    to copy need as well.
    """
    own = [request for request in pending if can_confirm(me, request)]
    mine: list[JsonObject] = []
    others: list[JsonObject] = []
    for request in gravest_first(pending, now):
        if request not in own:
            (mine if can_sign(me, request) and me not in signers_of(request) else others).append(
                request
            )
    if own:
        terminal.say(bold(f"Asked with your login, {me}, and waiting for your touch:"))
        _table(own, terminal, now)
        terminal.say(
            f"\nIf you asked for this, read it and touch your key: {approving(own, 'confirm', flags)}"
        )
    if mine:
        terminal.say(bold("\n" * bool(own) + f"Waiting for you, {me}:"))
        pieces = sorted(
            together(mine), key=lambda piece: min(rank(request, now) for request in piece)
        )
        for piece in pieces:
            _table(piece, terminal, now)
            terminal.say(
                f"\nRead these {len(piece)}, and sign once for all: {approving(piece, flags=flags)}\n"
            )
        told = {name_of(request) for piece in pieces for request in piece}
        if rest := [request for request in mine if name_of(request) not in told]:
            _table(rest, terminal, now)
            terminal.say(f"\nRead and sign it: {approving(rest[:1], flags=flags)}")
    if others:
        terminal.say(
            bold(
                "\nWaiting for others:" if mine or own else "Waiting for signatures, not for yours:"
            )
        )
        _table(others, terminal, now)
    if not pending:
        terminal.say("Nothing waits for signatures.")


def _table(requests: Sequence[JsonObject], terminal: Terminal, now: datetime) -> None:
    titles = ("NAME", "IN USE", LOST.upper(), BACK.upper(), "ASKED BY", "SIGNED", "TIME LEFT")
    terminal.table(titles, [_row(request, now) for request in gravest_first(requests, now)])


def _row(request: JsonObject, now: datetime) -> Sequence[Part]:
    fate = fate_of(request, now) or Fate()
    use = use_in_a_word(request) if deletes(request) or is_stop(request) else "-"
    return (
        name_of(request),
        use if use_of(request) is Use.UNUSED else red(use),
        red(shorten("; ".join(fate.lost), _WIDEST, placeholder=" ...")) if fate.lost else "-",
        fate.when or "-",
        asker_of(request),
        signed_of(request),
        time_left(request, now),
    )
