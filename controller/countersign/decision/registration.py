"""Determines whether registering a Reviewer requires approval yet (docs/rules.md, Removing
protection).
"""

from datetime import datetime

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import ChangeRequest, Registration
from countersign.decision.config_validation import list_available_approvers
from countersign.decision.snapshot import Snapshot


def do_new_reviewers_need_approval(cluster_state: Snapshot, now: datetime) -> bool:
    """Whether new Reviewers and keys require approval. That is so in three cases:

    1. The environment `default` says so.

    2. `default` does not exist.

    3. Reviewers have approved a change, and every environment has at least one more reviewer than
    it requires.

    In the third case the operator updates `default` within seconds, and registration stays closed.
    With fewer reviewers, an admin who is not a Reviewer could register nobody, because their
    requests need one extra approval (quorum.py).
    """
    default = cluster_state.default_environment
    if default is None or default.registration is Registration.CLOSED:
        return True
    return any(
        was_approved(request, cluster_state) for request in cluster_state.requests.values()
    ) and all(
        len(list_available_approvers(environment, cluster_state, now))
        > environment.approvals.required
        for environment in cluster_state.environments.values()
    )


def was_approved(request: ChangeRequest, cluster_state: Snapshot) -> bool:
    """Whether enough reviewers have ever approved the change request.

    Their keys may have changed since, but each Approval was verified when it was created.
    """
    signed = {
        approval.reviewer
        for approval in cluster_state.approvals.get(request.meta.name, ())
        if approval.verdict is ReviewerVerdict.APPROVE
    }
    return len(signed) >= request.required
