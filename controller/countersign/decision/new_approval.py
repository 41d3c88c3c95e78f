"""Validates an Approval when it is created, so that a reviewer learns at once why it is wrong.

Every decision verifies the stored Approvals again (invariant "current keys"). Only the checks on
who creates the Approval happen here alone, because a stored Approval does not name its creator.
"""

from datetime import datetime

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import Approval, ChangeRequest
from countersign.decision.approvers import Approvers, build_hardware_key_error, find_approvers
from countersign.decision.confirmation import (
    check_reviewer_may_self_confirm,
    find_confirmer_of_request,
    is_key_type_accepted,
)
from countersign.decision.observation import NOTHING_SEEN, TargetObservation
from countersign.decision.open_requests import find_current_environments
from countersign.decision.quorum import (
    MAX_APPROVALS,
    RequestPhase,
    RequestState,
    evaluate_change_request,
    find_later_round,
    get_own_rejection,
)
from countersign.decision.request import UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.decision.votes import (
    ApprovalFault,
    ApprovalRefused,
    Vote,
    check_approval_creator,
    is_web_ui_account,
    rebuild_statement,
    verify_approval_signature,
)
from countersign.signatures import diagnosis
from countersign.signatures.ssh_signature import SignatureFault, parse_signature


def validate_new_approval(
    approval: Approval,
    request: ChangeRequest | None,
    creator: UserInfo,
    snapshot: Snapshot,
    now: datetime,
    seen: TargetObservation = NOTHING_SEEN,
) -> Vote:
    """Check that `creator` may create this Approval now. Raises ApprovalRefused with the reason."""
    # 1. The change request must exist, and its statement must match its fields.
    if request is None:
        raise ApprovalRefused(
            ApprovalFault.NO_REQUEST,
            f"There is no change request {approval.change_request!r}. Copy the name from the denial, or list the names with: kubectl get changerequests",
        )
    statement = rebuild_statement(request, snapshot)

    # 2. The reviewer must create the Approval themselves, or through the web UI.
    check_approval_creator(approval, creator, snapshot)

    # 3. The reviewer must be allowed to approve, reject or confirm for this requester.
    environments = find_current_environments(request, snapshot)
    approvers = find_approvers(request, snapshot, environments)
    confirms = approval.verdict is ReviewerVerdict.CONFIRM
    if confirms:
        confirmer = find_confirmer_of_request(request, approvers.environments, snapshot, now)
        reviewer = check_reviewer_may_self_confirm(approval.reviewer, confirmer, request, now)
    else:
        reviewer = approvers.check_reviewer(approval.reviewer)

    # 4. The signature must be valid, and made with a currently registered key.
    try:
        key, public = verify_approval_signature(approval, reviewer, statement, now, snapshot.web_ui)
    except ApprovalRefused as error:
        if error.signature != SignatureFault.BAD_SIGNATURE:
            raise
        why = _explain_bad_signature(approval, request, snapshot)
        raise ApprovalRefused(error.fault, why, signature=error.signature) from error
    if is_web_ui_account(creator, snapshot) and not public.site:
        raise ApprovalRefused(
            ApprovalFault.SERVICE_ACCOUNT,
            f"The web UI accepts only passkeys, and the key {key.name} is not one. Use kubectl countersign approve with this key.",
        )
    vote = Vote(approval.meta.name, reviewer.meta.name, key.name, public.hardware, now)

    # 5. The vote must count for at least one environment, and a confirmation for all of them.
    if not confirms:
        approvers.check_vote_counts(vote)
    elif not is_key_type_accepted(approvers.environments, is_hardware_key=vote.hardware):
        raise build_hardware_key_error(vote)

    # 6. The change request must still be open. But a reviewer who rejects several requests at once
    # may just have ended this one through another.
    state = evaluate_change_request(request, snapshot, now, environments=environments, seen=seen)
    has_ended_with_another = state.tally.rejection and not get_own_rejection(request, state)
    if not (has_ended_with_another and approval.verdict is ReviewerVerdict.REJECT):
        _check_still_open(request, state, snapshot)

    # 7. An approval must come from a person who has not been counted yet.
    if approval.verdict is ReviewerVerdict.APPROVE:
        _check_would_be_counted(vote, state, approvers)
    return vote


def _explain_bad_signature(approval: Approval, request: ChangeRequest, snapshot: Snapshot) -> str:
    if approval.statements:
        return diagnosis.explain_list_signature_mismatch(request)
    signature = parse_signature(approval.signature)
    return diagnosis.explain_signature_mismatch(signature, request, snapshot.requests.values())


def _check_still_open(request: ChangeRequest, state: RequestState, snapshot: Snapshot) -> None:
    if later := find_later_round(request, snapshot):
        raise ApprovalRefused(
            ApprovalFault.ENDED,
            f"The change request {request.meta.name} has ended. Review the one that replaces it: {later.meta.name}.",
        )
    if state.phase in (RequestPhase.REJECTED, RequestPhase.ENDED):
        raise ApprovalRefused(
            ApprovalFault.ENDED,
            f"The change request {request.meta.name} has ended: {state.why}. If the change is still needed, its requester must run the command again, which creates a new change request.",
        )


def _check_would_be_counted(vote: Vote, state: RequestState, approvers: Approvers) -> None:
    name = approvers.request.meta.name
    usernames = approvers.get_usernames(vote.reviewer)
    for earlier in state.tally.votes:
        if usernames & approvers.get_usernames(earlier.reviewer):
            raise ApprovalRefused(
                ApprovalFault.AGAIN,
                f"{earlier.reviewer} has already approved {name} ({earlier.approval}), and each person counts once. To revoke the approval, reject the change request.",
            )
    count = len(approvers.snapshot.approvals.get(name, ()))
    if count >= MAX_APPROVALS:
        raise ApprovalRefused(
            ApprovalFault.CROWDED,
            f"{name} has {count} Approvals, which is the limit. Reject it; the requester can then create a new change request.",
        )
