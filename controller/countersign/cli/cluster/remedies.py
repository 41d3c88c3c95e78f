"""Says what to do about a failed request."""

import re
from typing import Final

from countersign.api.names import GROUP
from countersign.cli.cluster.status import NOT_CONFIGURED, UNKNOWN_KIND, Status

NOT_INSTALLED: Final = "Countersign is not installed on this cluster. Check that this is the right context: kubectl config current-context"
_REMEDIES: Final = {
    NOT_CONFIGURED: "No cluster is configured. Set KUBECONFIG, or choose a context with --context (kubectl config get-contexts lists them).",
    UNKNOWN_KIND: NOT_INSTALLED,
    "Unauthorized": "The API server does not accept your credentials. Log in again, then retry.",
}
_COUNTERSIGN_DENIAL: Final = re.compile(
    rf'admission webhook "[^"]*{re.escape(GROUP)}" denied the request: '
)


def has_known_remedy(status: Status) -> bool:
    return status.reason in _REMEDIES


def explain_failure(status: Status, answer: str) -> str:
    """The message for the user. `answer` is the error as kubectl prints it."""
    # Countersign's denial message already says what to do
    if denial := _COUNTERSIGN_DENIAL.search(answer):
        return answer[denial.end() :]
    if has_known_remedy(status):
        return _REMEDIES[status.reason]
    if status.is_rbac_denial:
        return f"{answer.splitlines()[-1]}\n{_suggest_fix_for_rbac_denial(status.message)}"
    return (
        answer
        or "kubectl failed without an error message, probably because it was interrupted. Run the command again."
    )


def _suggest_fix_for_rbac_denial(error_message: str) -> str:
    """Whom to ask after RBAC has denied a request.

    A ClusterRole of the chart is named only if it grants that request.
    """
    if 'User "system:serviceaccount:' in error_message:
        return "If you are an AI agent, ask the person you work for. Otherwise, ask a cluster administrator for this permission."
    ours = re.search(
        rf'cannot (\w+) resource "(\w+)" in API group "{re.escape(GROUP)}"', error_message
    )
    if ours and ours[1] in ("get", "list", "watch"):
        if ours[2] == "decisionlogsegments":
            return "Ask a cluster administrator for the ClusterRole countersign-viewer."
        return "Ask a cluster administrator for the ClusterRole countersign-reviewer if you approve change requests, or countersign-viewer if you only read them."
    if ours and ours.groups() == ("create", "approvals"):
        return "Ask a cluster administrator for the ClusterRole countersign-reviewer."
    return (
        "Ask a cluster administrator to grant you this permission, or to run the command for you."
    )
