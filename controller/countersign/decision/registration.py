"""Determines whether registering a Reviewer requires approval yet.

In a new installation it does not, because nobody could approve the first Reviewers
(docs/reference/decision-rules.md, Registration).
"""

from datetime import datetime

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import ChangeRequest, Registration
from countersign.decision.config_validation import list_available_approvers
from countersign.decision.snapshot import Snapshot


def do_new_reviewers_need_approval(snapshot: Snapshot, now: datetime) -> bool:
    """Whether new Reviewers and keys require approval. That is so in three cases:

    1. The environment `default` says so.
    2. `default` does not exist.
    3. Reviewers have approved a change, and every environment has at least one more reviewer than
       it requires.

    In the third case the operator updates `default` within seconds, and registration stays closed.
    With fewer reviewers, an admin who is not a Reviewer could register nobody, because their
    requests need one extra approval (quorum.py).
    """
    default = snapshot.default_environment
    if default is None or default.registration is Registration.CLOSED:
        return True
    return any(
        has_enough_approvers(request, snapshot) for request in snapshot.requests.values()
    ) and all(
        len(list_available_approvers(environment, snapshot, now)) > environment.approvals.required
        for environment in snapshot.environments.values()
    )


def has_enough_approvers(request: ChangeRequest, snapshot: Snapshot) -> bool:
    """Whether as many reviewers have ever approved the request as it requires, of whatever team.

    Their keys may have changed since, but each Approval was verified when it was created.
    """
    signed = {
        approval.reviewer
        for approval in snapshot.approvals.get(request.meta.name, ())
        if approval.verdict is ReviewerVerdict.APPROVE
    }
    return len(signed) >= request.required
