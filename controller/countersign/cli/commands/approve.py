"""`kubectl countersign approve` and `reject` sign a reviewer's verdict on change requests.

They show the requests, sign the verdict, and create the Approvals.

To approve, a reviewer must answer a prompt in a terminal. No flag can skip it. Scripts can use
kubectl and ssh-keygen instead (docs/reviewing/terminal.md).
"""

import shlex
from collections.abc import Sequence
from datetime import datetime
from pathlib import Path
from typing import Final

from countersign.api.outcomes import ReviewerVerdict
from countersign.cli.arguments import (
    build_command_parser,
    build_kubectl,
    collect_kubectl_flags,
    parse_text_argument,
)
from countersign.cli.cluster.kubectl import (
    KubectlClient,
    fetch_username,
    list_countersign_objects,
    run_concurrently,
)
from countersign.cli.commands.signing import (
    ReviewSession,
    format_registered_keys,
    get_keys_for_verdict,
)
from countersign.cli.console.layout import print_text
from countersign.cli.console.terminal import Terminal
from countersign.cli.reviewing.request_names import (
    NoKeyError,
    fetch_open_requests,
    find_change_requests,
    format_review_command,
)
from countersign.cli.reviewing.ssh import (
    LocalSshKey,
    LocalSshKeys,
    extract_key_data,
    find_local_keys,
    load_local_key,
)
from countersign.kube.clock import SystemClock
from countersign.kube.document import JsonObject, get_name, get_string
from countersign.kube.errors import CountersignError
from countersign.kube.times import render_time
from countersign.presentation.change_requests import find_reviewer
from countersign.presentation.rejections import find_covering_deletions
from countersign.presentation.request_view import parse_change_request_view
from countersign.presentation.text import Caution

_APPROVE_EXAMPLES: Final = """\
  {program} approve delete-namespace-payments-3f9a1c2e
  {program} approve 3f9a 7b01    both with one signature; a unique part of each name is enough
  {program} approve 3f9a --key ~/.ssh/id_ed25519_sk"""
_REJECT_EXAMPLES: Final = """\
  {program} reject 3f9a --comment "billing is live; leave it, and tell alice\""""


def approve_command(arguments: Sequence[str]) -> int:
    return _run_approve_or_reject_command(
        ReviewerVerdict.APPROVE,
        "Review change requests, and approve them with your SSH key.",
        _APPROVE_EXAMPLES,
        arguments,
    )


def reject_command(arguments: Sequence[str]) -> int:
    return _run_approve_or_reject_command(
        ReviewerVerdict.REJECT,
        "Reject change requests with your SSH key. One rejection ends a request, and the requester's others that would destroy the same.",
        _REJECT_EXAMPLES,
        arguments,
    )


def _run_approve_or_reject_command(
    verdict: ReviewerVerdict, description: str, examples: str, arguments: Sequence[str]
) -> int:
    parser = build_command_parser(verdict.lower(), description, examples)
    parser.add_argument(
        "names", nargs="+", metavar="NAME", help="a change request, or a unique part of its name"
    )
    parser.add_argument(
        "--comment",
        type=parse_text_argument,
        default="",
        metavar="TEXT",
        help="your reason, which the agent and other reviewers can read",
    )
    parser.add_argument("--key", type=Path, metavar="FILE", help="sign with this SSH key")
    options = parser.parse_args(arguments)
    return sign_change_requests(
        verdict,
        options.names,
        build_kubectl(options),
        Terminal(),
        SystemClock().now(),
        comment=options.comment,
        key=options.key,
        flags=collect_kubectl_flags(options),
    )


def sign_change_requests(
    verdict: ReviewerVerdict,
    names: Sequence[str],
    cluster: KubectlClient,
    terminal: Terminal,
    now: datetime,
    *,
    comment: str = "",
    key: Path | None = None,
    flags: Sequence[str] = (),
    timeout_seconds: float = 5.0,
) -> int:
    """Shows the requests, asks for confirmation, and signs the verdict.

    Returns 0 if all of them now have the verdict. Raises CountersignError if this reviewer can sign
    none.

    `flags` are kubectl's flags, which a printed command repeats. `timeout_seconds` is how long to
    wait until the operator has counted the signature.
    """
    with cluster.share_slow_login():
        requests, username, reviewers, own, _ = run_concurrently(
            lambda: list(find_change_requests(cluster, names, whole_releases=True)),
            lambda: fetch_username(cluster),
            lambda: list_countersign_objects(cluster, "reviewers"),
            lambda: LocalSshKeys([load_local_key(key)]) if key else find_local_keys(),
            _preload_parser_modules,
        )
    reviewer = find_reviewer(username, reviewers)
    if not reviewer:
        raise CountersignError(
            f"You are authenticated as {username}, and no Reviewer has this username. Only registered reviewers can {verdict.lower()} requests.\n"
            f"A cluster administrator can register you with your SSH public key: kubectl countersign add reviewer NAME --username {shlex.quote(username)} --keys id_ed25519.pub\n"
            "If you already have a Reviewer, NAME must be its name, so that you count as one person."
        )
    usable = _select_usable_keys(own.keys, get_keys_for_verdict(verdict, reviewer), now)
    if key and not usable:
        raise NoKeyError(
            f"The key {key} is not registered for Reviewer {get_name(reviewer)}, or has expired. Registered keys: {format_registered_keys(reviewer, verdict)}.\n"
            "Omit --key to use a registered key. A platform engineer can register another."
        )
    signing = ReviewSession(
        verdict,
        cluster,
        terminal,
        now,
        reviewer,
        LocalSshKeys(usable, own.unread),
        comment,
        timeout_seconds,
    )
    status = signing.review_and_sign(requests)
    if verdict is ReviewerVerdict.REJECT:
        _warn_about_covering_deletions(requests, cluster, terminal, flags)
    return status


def _warn_about_covering_deletions(
    requests: Sequence[JsonObject | CountersignError],
    cluster: KubectlClient,
    terminal: Terminal,
    flags: Sequence[str],
) -> None:
    open_requests = [parse_change_request_view(each) for each in fetch_open_requests(cluster)]
    for document in requests:
        if isinstance(document, CountersignError):
            continue
        request = parse_change_request_view(document)
        for covering in find_covering_deletions(request, open_requests):
            warning = f"{request.target.full_name} can still be deleted, because {covering.name} is approved."
            print_text(terminal, Caution(warning), " To stop that too, run:")
            terminal.print_line(f"  {format_review_command([covering], 'reject', flags)}")


def _preload_parser_modules() -> None:
    """Imports the slow parser modules while kubectl is waiting for the API server."""
    from countersign.api import v1alpha1  # noqa: F401, PLC0415  # Imported only to preload it
    from countersign.signatures import statement, statement_list  # noqa: F401, PLC0415  # Imported only so that the module is already loaded when it is needed


def _select_usable_keys(
    local_keys: Sequence[LocalSshKey], registered_keys: Sequence[JsonObject], now: datetime
) -> list[LocalSshKey]:
    """The local keys that are registered and have not expired.

    Keys that can sign on this machine come first, and among these the hardware keys.
    """
    valid = [
        key
        for key in registered_keys
        if get_string(key, "notAfter") > render_time(now) or not get_string(key, "notAfter")
    ]
    data = {extract_key_data(get_string(key, "publicKey")) for key in valid}
    return sorted(
        [key for key in local_keys if key.data in data],
        key=lambda key: (not key.can_sign, not key.is_hardware),
    )
