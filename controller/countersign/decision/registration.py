"""Whether registering a Reviewer needs signatures yet (docs/rules.md, Removing protection)."""

from datetime import datetime

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import ChangeRequest, Registration
from countersign.decision.config_validation import able_to_sign
from countersign.decision.snapshot import Snapshot


def registration_is_closed(snapshot: Snapshot, now: datetime) -> bool:
    """Whether new Reviewers and keys need signatures. There are three reasons:

    1. The environment `default` says so.  2. `default` does not exist.
    3. People have approved a change, and every environment has at least one person more than must
       sign.

    The operator then writes the third case into `default` within seconds, and registration stays
    closed. With fewer people, an admin who is not a Reviewer could register nobody, since their
    requests need one more signature (quorum.py).
    """
    default = snapshot.default
    if default is None or default.registration is Registration.CLOSED:
        return True
    return any(was_approved(request, snapshot) for request in snapshot.requests.values()) and all(
        len(able_to_sign(environment, snapshot, now)) > environment.approvals.required
        for environment in snapshot.environments.values()
    )


def was_approved(request: ChangeRequest, snapshot: Snapshot) -> bool:
    """Whether enough people have ever signed it.

    Their keys may have changed since: each Approval was verified when it was created.
    """
    signed = {
        approval.reviewer
        for approval in snapshot.approvals.get(request.meta.name, ())
        if approval.verdict is ReviewerVerdict.APPROVE
    }
    return len(signed) >= request.required
