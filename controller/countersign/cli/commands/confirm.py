"""`kubectl countersign confirm` and `delete`: people let their own changes through by touching a
key, where an environment accepts that.
"""

import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from countersign.api import sentences
from countersign.api.outcomes import Outcome, ReviewerVerdict
from countersign.api.views import read_reviewer
from countersign.cli.arguments import command_parser, kubectl_of
from countersign.cli.commands.approve import sign_all
from countersign.cli.commands.signing import check_own
from countersign.cli.kubectl import Cluster, KubectlError, at_once, list_all, username_of
from countersign.cli.program_name import program
from countersign.cli.request_names import CHANGE_REQUESTS, REVIEWERS, each_by_itself, find
from countersign.cli.ssh import data_of, own_keys
from countersign.cli.terminal import Terminal
from countersign.kube.api import Clock
from countersign.kube.clock import SystemClock
from countersign.kube.document import JsonObject, name_of, text
from countersign.kube.errors import CountersignError
from countersign.presentation.change_requests import reviewer_of
from countersign.presentation.details import format_status_message
from countersign.presentation.request_view import read_request

_CONFIRM_EXAMPLES: Final = "  {program} confirm delete-namespace-payments-3f9a1c2e"
_DELETE_EXAMPLES: Final = """\
  {program} delete namespace payments
  {program} delete deployment web --namespace shop    takes the same arguments as kubectl delete"""
_PATIENCE: Final = 120.0
_POLL: Final = 1.0


def confirm_command(arguments: Sequence[str]) -> int:
    parser = command_parser(
        "confirm",
        "Confirm your own change by touching your security key. Then run the denied command again.",
        _CONFIRM_EXAMPLES,
    )
    parser.add_argument(
        "names",
        nargs="+",
        metavar="NAME",
        help="the name of a change request, or a unique part of it",
    )
    parser.add_argument(
        "--key", type=Path, metavar="FILE", help="confirm with this SSH security key"
    )
    options = parser.parse_args(arguments)
    return confirm(kubectl_of(options), options.names, Terminal(), SystemClock(), options.key)


def delete_command(arguments: Sequence[str]) -> int:
    parser = command_parser(
        "delete",
        "Run kubectl delete, and if the deletion requires confirmation, confirm it by touching your security key.",
        _DELETE_EXAMPLES,
    )
    parser.usage = f"{parser.prog} KIND NAME... [FLAGS]"
    parser.add_argument(
        "what", nargs="*", metavar="ARGUMENT", help="the arguments for kubectl delete"
    )
    options, flags = parser.parse_known_args(arguments)
    if not (options.what or flags):  # --filename=FILE names something, too
        parser.error("specify what to delete, for example: namespace payments")
    return delete(kubectl_of(options), arguments, Terminal(), SystemClock())


def delete(cluster: Cluster, arguments: Sequence[str], terminal: Terminal, clock: Clock) -> int:
    """`arguments`: those of kubectl delete. Raises CountersignError."""
    confirmed, is_told, end = False, False, clock.monotonic()
    while True:
        try:
            cluster.show("delete", *arguments, *(["--ignore-not-found"] if confirmed else []))
        except KubectlError as error:
            names = sentences.parse_confirmable_requests(error.answer)
            if confirmed and sentences.AWAITS_RETENTION in error.answer and clock.monotonic() < end:
                if not is_told:
                    terminal.say(
                        "Waiting until Countersign has retained the data, so that the deletion can be undone ..."
                    )
                is_told = True
                time.sleep(_POLL)
                continue
            if confirmed or not names:
                raise
            if status := confirm(cluster, names, terminal, clock):
                return status
            confirmed, end = True, clock.monotonic() + _PATIENCE
        else:
            return 0


def confirm(
    cluster: Cluster,
    names: Sequence[str],
    terminal: Terminal,
    clock: Clock,
    key: Path | None = None,
) -> int:
    """By a key at this machine, else by a passkey on the page. Raises CountersignError."""
    reviewer, here = at_once(lambda: _me(cluster), own_keys)
    keys = read_reviewer(reviewer).confirming_keys
    if not keys:
        raise CountersignError(
            "You have no security key registered for confirming your own changes. Ask a cluster administrator to register one, which a second person must then approve:\n"
            f"{program()} add reviewer YOU --confirming --keys FILE"
        )
    hosts = dict.fromkeys(filter(None, (_host(text(each, "publicKey")) for each in keys)))
    if (
        key is None
        and hosts
        and not {each.data for each in here.keys if each.can_sign}
        & {data_of(text(each, "publicKey")) for each in keys}
    ):
        return _on_the_page(cluster, names, name_of(reviewer), next(iter(hosts)), terminal, clock)
    return sign_all(ReviewerVerdict.CONFIRM, names, cluster, terminal, clock.now(), key=key)


def _me(cluster: Cluster) -> JsonObject:
    username, reviewers = at_once(
        lambda: username_of(cluster), lambda: list_all(cluster, REVIEWERS)
    )
    return reviewer_of(username, reviewers)


def _host(public_key: str) -> str:
    from countersign.signatures.ssh_key import KeyRefused, parse_public_key  # noqa: PLC0415  # cryptography takes long to load

    try:
        return parse_public_key(public_key).site
    except KeyRefused:
        return ""


def _on_the_page(
    cluster: Cluster, names: Sequence[str], me: str, host: str, terminal: Terminal, clock: Clock
) -> int:
    """Wait until the person has touched their passkey there.

    Returns 1 if they did not, or if one of the changes is not theirs to confirm.
    """
    asked: list[str] = []

    def choose(request: JsonObject) -> int:
        if read_request(request).is_pending:
            check_own(me, read_request(request))
        asked.append(name_of(request))
        return 0

    worst = each_by_itself(find(cluster, names), choose)
    if not asked:
        return worst
    terminal.say(
        "Your key is a passkey. Open the request in the web UI, review it, and confirm it there:"
    )
    for name in asked:
        terminal.say(f"  https://{host}/requests/{name}")
    end = clock.monotonic() + _PATIENCE
    while True:
        requests = [read_request(cluster.read("get", CHANGE_REQUESTS, name)) for name in asked]
        outcomes = {request.outcome for request in requests}
        if Outcome.PENDING not in outcomes or clock.monotonic() >= end:
            break
        time.sleep(_POLL)
    terminal.say("\n".join(filter(None, map(format_status_message, requests))))
    if Outcome.PENDING in outcomes:
        terminal.say(
            "The request was not confirmed within two minutes, so nothing was changed. Confirm it in the web UI, then run the denied command again."
        )
    return worst if outcomes <= {Outcome.APPROVED, Outcome.EXECUTED} else 1
