"""`kubectl countersign withdraw`: ends a change request that its requester no longer wants.

An admission policy checks who may withdraw it (policies/resource_writers.py).
"""

import sys
from collections.abc import Sequence
from typing import Final

from countersign.api.names import ANNOTATION_WITHDRAWN
from countersign.api.outcomes import Outcome
from countersign.cli.arguments import build_command_parser, build_kubectl
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, fetch_username
from countersign.cli.console.terminal import Terminal
from countersign.cli.reviewing.request_names import CHANGE_REQUESTS, find_change_requests
from countersign.kube.errors import CountersignError
from countersign.presentation.request_view import RequestView, parse_change_request_view

_EXAMPLES: Final = """\
  {program} withdraw delete-namespace-shop-3f9a1c2e
  {program} withdraw 3f9a      a unique part of the name is enough"""
_FOLLOW_UP: Final = (
    "For one hour, the agent's other changes in the same namespace are denied as before. "
    "Its sponsor (the person who runs it) can end that by withdrawing the request too."
)
_NO_PERMISSION: Final = "You do not have permission to withdraw change requests. Ask a cluster administrator for the ClusterRole countersign-agent-requests."


def withdraw_command(arguments: Sequence[str]) -> int:
    parser = build_command_parser(
        "withdraw",
        "Withdraw a pending change request, or end open write access: your own, or that of an agent that you sponsor (run). A sponsor can also withdraw a rejected request, which lets the agent work in that namespace again.",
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
    cluster, terminal = build_kubectl(options), Terminal(sys.stdout)
    username = fetch_username(cluster)
    withdrawn = set()
    for name in options.names:
        request = _find_request(cluster, name)
        # The operator is ending it at this moment, so our own write could come too late.
        if request.uninstallation in withdrawn:
            terminal.print_line(f"{request.name} ends with the same Helm uninstallation.")
            continue
        terminal.print_line(_withdraw_request(cluster, request, username))
        if request.uninstallation and request.is_pending:
            withdrawn.add(request.uninstallation)
    return 0


def _find_request(cluster: KubectlClient, name: str) -> RequestView:
    """Finds a request by name. A whole name means that request, even if a newer one replaced it.

    Raises CountersignError.
    """
    try:
        return parse_change_request_view(
            cluster.run_json("get", CHANGE_REQUESTS, name.rpartition("/")[2])
        )
    except KubectlError as error:
        if error.is_rbac_denial:
            raise CountersignError(_NO_PERMISSION) from error
        if not error.is_not_found:
            raise
    [found] = find_change_requests(cluster, [name])
    if isinstance(found, CountersignError):
        raise found
    return parse_change_request_view(found)


def _withdraw_request(cluster: KubectlClient, request: RequestView, username: str) -> str:
    """Returns the message for the user. Raises CountersignError."""
    name, outcome, withdrawn_by = request.name, request.outcome, request.withdrawn_by
    agent = request.requester.username if request.requester.agents else None
    if outcome == Outcome.APPROVED and not request.is_write_access:
        raise CountersignError(
            f"{name} is already approved, so it cannot be withdrawn. Leave the approval unused until it expires, or ask a reviewer to reject the request."
        )
    is_rejected = outcome == Outcome.REJECTED and not withdrawn_by
    has_follow_up_denials = agent and not request.is_write_access
    if has_follow_up_denials and username != agent and (is_rejected or withdrawn_by == agent):
        return _record_withdrawal_by_sponsor(cluster, name, username)
    if withdrawn_by:
        return f"{name} was already withdrawn by {withdrawn_by}. Nothing was changed."
    if outcome not in (Outcome.PENDING, Outcome.APPROVED):
        return f"{name} has already ended ({outcome}), so there is nothing to withdraw."
    _annotate_request_as_withdrawn(cluster, name, username)
    if request.is_open_access:
        return f"{name} is withdrawn, which ends the write access to namespace {request.target.name}. What the agent has started or granted there remains."
    if request.is_write_access:  # It causes no follow-up denials.
        return f"{name} is withdrawn."
    return f"{name} is withdrawn." + (f" {_FOLLOW_UP}" if username == agent else "")


def _record_withdrawal_by_sponsor(cluster: KubectlClient, request_name: str, username: str) -> str:
    """Records the sponsor's withdrawal of a request that was rejected, or withdrawn by the agent.

    Follow-up denials continue after those, but not after a sponsor's withdrawal.
    """
    try:
        _annotate_request_as_withdrawn(cluster, request_name, username, "--overwrite")
    except CountersignError as error:
        raise CountersignError(
            f"{request_name} has already ended. For an hour after that, it restricts the agent in that namespace, and only a sponsor can lift that earlier: {error}"
        ) from error
    return f"{request_name} is withdrawn. It no longer restricts the agent's other changes in that namespace."


def _annotate_request_as_withdrawn(
    cluster: KubectlClient, request_name: str, username: str, *flags: str
) -> None:
    """Raises CountersignError."""
    try:
        cluster.run_text(
            "annotate",
            f"{CHANGE_REQUESTS}/{request_name}",
            f"{ANNOTATION_WITHDRAWN}={username}",
            *flags,
        )
    except KubectlError as error:
        if error.is_rbac_denial:
            raise CountersignError(_NO_PERMISSION) from error
        raise
