"""`kubectl countersign confirm` and `delete` let users confirm their own changes.

The user touches a hardware key or passkey. This works only in environments that allow it.
"""

import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from countersign.api import sentences
from countersign.api.outcomes import Outcome, ReviewerVerdict
from countersign.api.views import read_reviewer
from countersign.cli.arguments import build_command_parser, build_kubectl
from countersign.cli.cluster.kubectl import (
    KubectlClient,
    KubectlError,
    fetch_username,
    list_objects,
    run_concurrently,
)
from countersign.cli.commands.approve import sign_change_requests
from countersign.cli.commands.signing import check_reviewer_can_confirm_own_request
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import Terminal
from countersign.cli.reviewing.request_names import (
    CHANGE_REQUESTS,
    REVIEWERS,
    find_change_requests,
    process_each_request,
)
from countersign.cli.reviewing.ssh import extract_key_data, find_local_keys
from countersign.kube.api import Clock
from countersign.kube.clock import SystemClock
from countersign.kube.document import JsonObject, get_name, get_string
from countersign.kube.errors import CountersignError
from countersign.presentation.change_requests import find_reviewer
from countersign.presentation.details import format_status_message
from countersign.presentation.request_view import parse_change_request_view

_CONFIRM_EXAMPLES: Final = "  {program} confirm delete-namespace-payments-3f9a1c2e"
_DELETE_EXAMPLES: Final = """\
  {program} delete namespace payments
  {program} delete deployment web --namespace shop    takes the same arguments as kubectl delete"""
_TIMEOUT_SECONDS: Final = 120.0
_POLL_SECONDS: Final = 1.0


def confirm_command(arguments: Sequence[str]) -> int:
    parser = build_command_parser(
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
    return confirm_requests(
        build_kubectl(options), options.names, Terminal(), SystemClock(), options.key
    )


def delete_command(arguments: Sequence[str]) -> int:
    parser = build_command_parser(
        "delete",
        "Run kubectl delete, and if the deletion requires confirmation, confirm it by touching your security key.",
        _DELETE_EXAMPLES,
    )
    parser.usage = f"{parser.prog} KIND NAME... [FLAGS]"
    parser.add_argument(
        "what", nargs="*", metavar="ARGUMENT", help="the arguments for kubectl delete"
    )
    options, flags = parser.parse_known_args(arguments)
    if not (options.what or flags):  # A flag alone can name what to delete, such as --filename=FILE
        parser.error("specify what to delete, for example: namespace payments")
    return delete_with_confirmation(build_kubectl(options), arguments, Terminal(), SystemClock())


def delete_with_confirmation(
    cluster: KubectlClient, arguments: Sequence[str], terminal: Terminal, clock: Clock
) -> int:
    """Runs `kubectl delete ARGUMENTS`. If that needs confirmation, confirms and runs it again.

    It then keeps trying for up to `_TIMEOUT_SECONDS` while Countersign is still retaining the
    data. Raises CountersignError.
    """
    confirmed, has_printed_notice, end = False, False, clock.monotonic()
    while True:
        try:
            cluster.run_streaming(
                "delete", *arguments, *(["--ignore-not-found"] if confirmed else [])
            )
        except KubectlError as error:
            names = sentences.parse_confirmable_request_names(error.answer)
            if confirmed and sentences.AWAITS_RETENTION in error.answer and clock.monotonic() < end:
                if not has_printed_notice:
                    terminal.print_line(
                        "Waiting until Countersign has retained the data, so that the deletion can be undone ..."
                    )
                has_printed_notice = True
                time.sleep(_POLL_SECONDS)
                continue
            if confirmed or not names:
                raise
            if status := confirm_requests(cluster, names, terminal, clock):
                return status
            confirmed, end = True, clock.monotonic() + _TIMEOUT_SECONDS
        else:
            return 0


def confirm_requests(
    cluster: KubectlClient,
    names: Sequence[str],
    terminal: Terminal,
    clock: Clock,
    key: Path | None = None,
) -> int:
    """Confirms the requests with a key on this machine, or else with a passkey in the web UI.

    Raises CountersignError.
    """
    reviewer, here = run_concurrently(lambda: _find_current_user_reviewer(cluster), find_local_keys)
    keys = read_reviewer(reviewer).confirming_keys
    if not keys:
        raise CountersignError(
            "You have no security key registered for confirming your own changes. Ask a cluster administrator to register one, which a second person must then approve:\n"
            f"{get_program_name()} add reviewer YOU --confirming --keys FILE"
        )
    hosts = dict.fromkeys(
        filter(None, (_get_passkey_host(get_string(each, "publicKey")) for each in keys))
    )
    if (
        key is None
        and hosts
        and not {each.data for each in here.keys if each.can_sign}
        & {extract_key_data(get_string(each, "publicKey")) for each in keys}
    ):
        return _wait_for_web_confirmation(
            cluster, names, get_name(reviewer), next(iter(hosts)), terminal, clock
        )
    return sign_change_requests(
        ReviewerVerdict.CONFIRM, names, cluster, terminal, clock.now(), key=key
    )


def _find_current_user_reviewer(cluster: KubectlClient) -> JsonObject:
    username, reviewers = run_concurrently(
        lambda: fetch_username(cluster), lambda: list_objects(cluster, REVIEWERS)
    )
    return find_reviewer(username, reviewers)


def _get_passkey_host(public_key: str) -> str:
    from countersign.signatures.ssh_key import InvalidKeyError, parse_public_key  # noqa: PLC0415  # Imported lazily: cryptography is slow to load

    try:
        return parse_public_key(public_key).site
    except InvalidKeyError:
        return ""


def _wait_for_web_confirmation(
    cluster: KubectlClient,
    names: Sequence[str],
    reviewer_name: str,
    host: str,
    terminal: Terminal,
    clock: Clock,
) -> int:
    """Waits until the user has confirmed with their passkey in the web UI.

    Returns 1 if they did not, or if they may not confirm one of the changes.
    """
    asked: list[str] = []

    def add_request_if_user_can_confirm(request: JsonObject) -> int:
        if parse_change_request_view(request).is_pending:
            check_reviewer_can_confirm_own_request(
                reviewer_name, parse_change_request_view(request)
            )
        asked.append(get_name(request))
        return 0

    worst = process_each_request(
        find_change_requests(cluster, names), add_request_if_user_can_confirm
    )
    if not asked:
        return worst
    terminal.print_line(
        "Your key is a passkey. Open the request in the web UI, review it, and confirm it there:"
    )
    for name in asked:
        terminal.print_line(f"  https://{host}/requests/{name}")
    end = clock.monotonic() + _TIMEOUT_SECONDS
    while True:
        requests = [
            parse_change_request_view(cluster.run_json("get", CHANGE_REQUESTS, name))
            for name in asked
        ]
        outcomes = {request.outcome for request in requests}
        if Outcome.PENDING not in outcomes or clock.monotonic() >= end:
            break
        time.sleep(_POLL_SECONDS)
    terminal.print_lines("\n".join(filter(None, map(format_status_message, requests))))
    if Outcome.PENDING in outcomes:
        terminal.print_line(
            "The request was not confirmed within two minutes, so nothing was changed. Confirm it in the web UI, then run the denied command again."
        )
    return worst if outcomes <= {Outcome.APPROVED, Outcome.EXECUTED} else 1
