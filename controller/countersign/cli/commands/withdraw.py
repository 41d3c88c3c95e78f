"""`kubectl countersign withdraw`: ends a change request that its requester no longer wants.

The API server checks who may (policies/resource_writers.py).
"""

import sys
from collections.abc import Sequence
from typing import Final

from countersign.api.names import ANNOTATION_WITHDRAWN
from countersign.api.outcomes import Outcome
from countersign.cli.arguments import command_parser, kubectl_of
from countersign.cli.kubectl import Cluster, KubectlError, username_of
from countersign.cli.request_names import CHANGE_REQUESTS, find
from countersign.cli.terminal import Terminal
from countersign.kube.errors import CountersignError
from countersign.presentation.request_view import RequestView, read_request

_EXAMPLES: Final = """\
  {program} withdraw delete-namespace-shop-3f9a1c2e
  {program} withdraw 3f9a      a unique part of the name is enough"""
_FOLLOW_UP: Final = (
    "For one hour, the agent should not delete, suspend or scale to zero anything in the same namespace that it did not create. "
    "Its sponsor can end that by withdrawing the request too."
)
_NO_RIGHT: Final = "You do not have permission to withdraw change requests. Ask a cluster administrator for the ClusterRole countersign-agent-requests."


def withdraw_command(arguments: Sequence[str]) -> int:
    parser = command_parser(
        "withdraw",
        "Withdraw a pending change request: your own, or that of an agent that you sponsor.",
        _EXAMPLES,
    )
    parser.add_argument(
        "names",
        nargs="+",
        metavar="NAME",
        help="the name of a change request, or a unique part of it",
    )
    options = parser.parse_args(arguments)
    if not all(name.rpartition("/")[2] for name in options.names):
        parser.error("a NAME is empty; in a script, check that the variable is set")
    cluster, terminal = kubectl_of(options), Terminal(sys.stdout)
    username = username_of(cluster)
    for name in options.names:
        terminal.say(_withdraw(cluster, _find_request(cluster, name), username))
    return 0


def _find_request(cluster: Cluster, name: str) -> RequestView:
    """A whole name means exactly that request, even if it has a later round.

    Raises CountersignError.
    """
    try:
        return read_request(cluster.read("get", CHANGE_REQUESTS, name.rpartition("/")[2]))
    except KubectlError as error:
        if not error.not_found:
            raise
    [found] = find(cluster, [name])
    if isinstance(found, CountersignError):
        raise found
    return read_request(found)


def _withdraw(cluster: Cluster, request: RequestView, username: str) -> str:
    """What to tell. Raises CountersignError."""
    name, outcome, withdrawn_by = request.name, request.outcome, request.withdrawn_by
    agent = request.requester.username if request.requester.agents else None
    if outcome == Outcome.APPROVED:
        raise CountersignError(
            f"{name} is already approved, so it cannot be withdrawn. Leave the approval unused until it expires, or ask a reviewer to reject the request."
        )
    if withdrawn_by == agent != username:
        return _take_over_withdrawal(cluster, name, username)
    if withdrawn_by:
        return f"{name} was already withdrawn by {withdrawn_by}. Nothing was changed."
    if outcome != Outcome.PENDING:
        return f"{name} has already ended ({outcome}), so there is nothing to withdraw."
    _annotate(cluster, name, username)
    return f"{name} is withdrawn." + (f" {_FOLLOW_UP}" if username == agent else "")


def _take_over_withdrawal(cluster: Cluster, name: str, username: str) -> str:
    """Follow-up denials continue after the agent's own withdrawal, but not after a sponsor's.

    The request is withdrawn either way, so a failure is reported but is not an error.
    """
    try:
        _annotate(cluster, name, username, "--overwrite")
    except CountersignError as error:
        return f"The agent has already withdrawn {name}. Its follow-up denials end one hour after that, and could not be lifted earlier: {error}"
    return f"{name} is withdrawn. It no longer causes follow-up denials for the agent."


def _annotate(cluster: Cluster, name: str, username: str, *flags: str) -> None:
    """Raises CountersignError."""
    try:
        cluster.text(
            "annotate", f"{CHANGE_REQUESTS}/{name}", f"{ANNOTATION_WITHDRAWN}={username}", *flags
        )
    except KubectlError as error:
        if error.not_permitted:
            raise CountersignError(_NO_RIGHT) from error
        raise
