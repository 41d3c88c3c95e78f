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
from countersign.cli.request_names import CHANGE_REQUESTS
from countersign.cli.terminal import Terminal
from countersign.kube.document import items, text
from countersign.kube.errors import CountersignError
from countersign.presentation.change_requests import outcome_of

_EXAMPLES: Final = "  {program} withdraw delete-namespace-shop-3f9a1c2e"
_NO_RIGHT: Final = "You do not have permission to withdraw change requests. Ask a cluster administrator for the ClusterRole countersign-agent-requests."


def withdraw_command(arguments: Sequence[str]) -> int:
    parser = command_parser(
        "withdraw",
        "Withdraw a pending change request: your own, or that of an agent that you sponsor.",
        _EXAMPLES,
    )
    parser.add_argument(
        "names", nargs="+", metavar="NAME", help="a change request, as the refusal names it"
    )
    options = parser.parse_args(arguments)
    cluster, terminal = kubectl_of(options), Terminal(sys.stdout)
    username = username_of(cluster)
    for name in options.names:
        terminal.say(_withdraw(cluster, name.rpartition("/")[2], username))
    return 0


def _withdraw(cluster: Cluster, name: str, username: str) -> str:
    """What to tell. Raises CountersignError."""
    request = cluster.read("get", f"{CHANGE_REQUESTS}/{name}")
    if outcome_of(request) == Outcome.APPROVED:
        raise CountersignError(
            f"People have signed {name} already. Leave it unused, or ask a reviewer to reject it."
        )
    if outcome_of(request) != Outcome.PENDING or text(
        request, "metadata", "annotations", ANNOTATION_WITHDRAWN
    ):
        return f"{name} has ended already."
    try:
        cluster.text("annotate", f"{CHANGE_REQUESTS}/{name}", f"{ANNOTATION_WITHDRAWN}={username}")
    except KubectlError as error:
        if error.not_permitted:
            raise CountersignError(_NO_RIGHT) from error
        raise
    by_agent = items(request, "spec", "requester", "agents") and username == text(
        request, "spec", "requester", "username"
    )
    return f"{name} is withdrawn." + (
        " For an hour, the agent should delete nothing there that others made." if by_agent else ""
    )
