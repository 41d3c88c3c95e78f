"""Logs the deletions of AgentIdentities, Reviewers and ProtectedEnvironments that need no approval.

Once an AgentIdentity is gone, the webhook no longer sees what its ServiceAccount deletes. So the log
must say who removed it, and when (invariant "every decision is recorded"). Nothing is decided here:
every request is allowed, as it is while the webhook is down. That includes an agent's: if the
webhook configuration does not know the agent yet, this is the only call.
"""

from contextlib import suppress
from typing import Final

from countersign.api.protected_kinds import CONFIG_KINDS
from countersign.decision.request import Operation, Request
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.decision.verdict import AllowVerdict
from countersign.kube.errors import CannotDecideError
from countersign.webhook.annotations import build_allow
from countersign.webhook.dependencies import WebhookDependencies

_ALLOW: Final = AdmissionAnswer(allowed=True, reason=Reason.NOT_HELD)


def log_removal(dependencies: WebhookDependencies, request: Request) -> AdmissionAnswer:
    """Records the deletion, and allows it even if that fails."""
    is_removal = request.operation is Operation.DELETE and request.kind in CONFIG_KINDS
    if not is_removal or request.dry_run:
        return _ALLOW
    answer = _ALLOW
    with suppress(CannotDecideError):  # Without a cache, the record has only the username.
        snapshot = dependencies.state.snapshot()
        answer = build_allow(request, snapshot, AllowVerdict(Reason.NOT_HELD))
    return dependencies.record_decision(request, answer, seconds=0) or answer
