"""`kubectl countersign approve` and `reject`: show change requests, sign them, and send the
signature.

To approve, a person must answer in a terminal. No flag can skip this question. Scripts can use
kubectl and ssh-keygen (docs/signing.md).
"""

from collections.abc import Sequence
from datetime import datetime
from pathlib import Path
from typing import Final

from countersign.api.outcomes import ReviewerVerdict
from countersign.cli.arguments import command_parser, kubectl_of
from countersign.cli.commands.signing import Signing, keys_for, listed
from countersign.cli.kubectl import Cluster, at_once, list_all, username_of
from countersign.cli.request_names import REVIEWERS, NoKeyError, find
from countersign.cli.ssh import OwnKey, OwnKeys, data_of, own_key, own_keys
from countersign.cli.terminal import Terminal
from countersign.kube.clock import SystemClock
from countersign.kube.document import JsonObject, name_of, text
from countersign.kube.errors import CountersignError
from countersign.kube.times import render_time
from countersign.presentation.change_requests import reviewer_of

_APPROVE_EXAMPLES: Final = """\
  {program} approve delete-namespace-payments-3f9a1c2e
  {program} approve 3f9a 7b01    both with one signature; a unique part of each name is enough
  {program} approve 3f9a --key ~/.ssh/id_ed25519_sk"""
_REJECT_EXAMPLES: Final = """\
  {program} reject 3f9a --comment "billing is live; roll the deployment back instead\""""


def approve_command(arguments: Sequence[str]) -> int:
    return _command(
        ReviewerVerdict.APPROVE,
        "Review change requests, and approve them with your SSH key.",
        _APPROVE_EXAMPLES,
        arguments,
    )


def reject_command(arguments: Sequence[str]) -> int:
    return _command(
        ReviewerVerdict.REJECT,
        "Reject change requests with your SSH key. One rejection ends a request.",
        _REJECT_EXAMPLES,
        arguments,
    )


def _command(
    verdict: ReviewerVerdict, description: str, examples: str, arguments: Sequence[str]
) -> int:
    parser = command_parser(verdict.lower(), description, examples)
    parser.add_argument(
        "names", nargs="+", metavar="NAME", help="a change request, or a unique part of its name"
    )
    parser.add_argument(
        "--comment", default="", metavar="TEXT", help="your reason, which the agent can read"
    )
    parser.add_argument("--key", type=Path, metavar="FILE", help="sign with this SSH key")
    options = parser.parse_args(arguments)
    return sign_all(
        verdict,
        options.names,
        kubectl_of(options),
        Terminal(),
        SystemClock().now(),
        comment=options.comment,
        key=options.key,
    )


def sign_all(
    verdict: ReviewerVerdict,
    names: Sequence[str],
    cluster: Cluster,
    terminal: Terminal,
    now: datetime,
    *,
    comment: str = "",
    key: Path | None = None,
    patience: float = 5.0,
) -> int:
    """Show the requests, ask, and sign.

    Returns 0 if all of them have the verdict now. Raises CountersignError if this person can sign
    none.

    `patience`: how many seconds to wait until the operator has counted the signature.
    """
    requests, username, reviewers, own, _ = at_once(
        lambda: list(find(cluster, names)),
        lambda: username_of(cluster),
        lambda: list_all(cluster, REVIEWERS),
        lambda: OwnKeys([own_key(key)]) if key else own_keys(),
        _load_parser,
    )
    reviewer = reviewer_of(username, reviewers)
    if not reviewer:
        raise CountersignError(
            f"You are authenticated as {username}, and no Reviewer has this username. Only registered reviewers can {verdict.lower()} requests.\n"
            "Ask a platform engineer to register you. They need this username and your SSH public key (~/.ssh/id_ed25519.pub)."
        )
    usable = _registered(own.keys, keys_for(verdict, reviewer), now)
    if key and not usable:
        raise NoKeyError(
            f"The key {key} is not registered for Reviewer {name_of(reviewer)}, or has expired. Registered keys: {listed(reviewer, verdict)}.\n"
            "Omit --key to use a registered key. A platform engineer can register another."
        )
    signing = Signing(
        verdict, cluster, terminal, now, reviewer, OwnKeys(usable, own.unread), comment, patience
    )
    return signing.all_of(requests)


def _load_parser() -> None:
    """Load the parser while kubectl waits for the API server, since loading it takes long."""
    from countersign.api import v1alpha1  # noqa: F401, PLC0415  # only to load it
    from countersign.signatures import statement, statement_list  # noqa: F401, PLC0415  # only to load it


def _registered(
    keys: Sequence[OwnKey], registered: Sequence[JsonObject], now: datetime
) -> list[OwnKey]:
    """Those of the keys that are registered, and count now.

    Those that can sign here come first, and of these the hardware keys.
    """
    valid = [
        key
        for key in registered
        if text(key, "notAfter") > render_time(now) or not text(key, "notAfter")
    ]
    data = {data_of(text(key, "publicKey")) for key in valid}
    return sorted(
        [key for key in keys if key.data in data],
        key=lambda key: (not key.can_sign, not key.is_hardware),
    )
