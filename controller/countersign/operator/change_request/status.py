"""Computes a change request's status: its state or outcome, who has approved it, and who can."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, Final

from countersign.api import sentences
from countersign.api.names import GROUP, VERSION
from countersign.api.outcomes import TOO_FEW_REVIEWERS, ExtraApproval, Outcome, ReviewerVerdict
from countersign.api.shortfalls import describe_shortfalls, render_shortfall
from countersign.api.status_types import Cause
from countersign.api.types import Approval, ChangeRequest, Target
from countersign.decision.observation import TargetObservation
from countersign.decision.quorum import (
    ApprovalTally,
    RequestPhase,
    RequestState,
    describe_companion,
)
from countersign.decision.snapshot import Snapshot
from countersign.decision.votes import Vote
from countersign.kube.document import JsonObject
from countersign.kube.times import format_time, render_time
from countersign.operator.reports import Condition, KubernetesEvent, StatusReport

FINAL_OUTCOMES: Final = frozenset({Outcome.REJECTED, Outcome.EXECUTED, Outcome.EXPIRED})


@dataclass(frozen=True, slots=True)
class RequestOutcome:
    """The outcome of a change request, with a message for people.

    `reason` is the reason in its conditions, if that differs from the outcome.
    """

    outcome: Outcome
    message: str
    reason: str = ""
    cause: Cause | None = None


def list_approvers(
    request: ChangeRequest, state: RequestState, snapshot: Snapshot
) -> tuple[str, ...]:
    """The reviewers who approved the request, if they reached the quorum.

    If the tally shows no quorum now, for example because a key was removed since, but the status
    says `Approved`, they are the authors of all its approvals and confirmations.
    """
    if state.tally.quorum_at is not None:
        return tuple(
            dict.fromkeys(vote.reviewer for vote in state.tally.approvals_and_self_confirmation)
        )
    if not request.approved:
        return ()
    approvals = snapshot.approvals.get(request.meta.name, ())
    approvers = {each.reviewer for each in approvals if each.verdict is not ReviewerVerdict.REJECT}
    return tuple(sorted(approvers))


def describe_outcome(
    state: RequestState, seen: TargetObservation, request: ChangeRequest, snapshot: Snapshot
) -> RequestOutcome:
    """The outcome and the message that the status gives for a state."""
    rejection = state.tally.rejection
    approvers = list_approvers(request, state, snapshot)
    match state.phase:
        case RequestPhase.PENDING:
            return RequestOutcome(Outcome.PENDING, _describe_pending_request(request, state))
        case RequestPhase.USABLE:
            message = _describe_approved_request(request, state.tally, approvers)
            return RequestOutcome(Outcome.APPROVED, message)
        case RequestPhase.REJECTED:
            assert rejection is not None
            comment = quote_comment(rejection.comment) or "no comment"
            companion = describe_companion(request, rejection.change_request)
            message = f"{rejection.reviewer} rejected it{companion}: {comment}"
            if seen.gone:
                message = f"The target has been deleted, although {message}"
            return RequestOutcome(Outcome.REJECTED, message)
        case RequestPhase.ENDED if state.cause is Cause.EXECUTED:
            # The operator sees only the result. Somebody other than the requester may have caused it.
            result = "The change has since been made."
            if seen.gone:
                result = "The target has since been deleted."
            message = f"Approved by {join_names_with_and(approvers)}. {result}"
            if rejection:
                message += f" {rejection.reviewer}'s rejection did not prevent that."
            return RequestOutcome(Outcome.EXECUTED, message)
        case RequestPhase.ENDED:
            return _describe_expired_request(state)


def _describe_expired_request(state: RequestState) -> RequestOutcome:
    message = f"{state.why[:1].upper()}{state.why[1:]}."
    match state.cause:
        case Cause.TARGET_CHANGED:
            message = "The target object has changed, so this request has ended. If the change is still needed, run the command again to create a new request."
            return RequestOutcome(Outcome.EXPIRED, message, Cause.TARGET_CHANGED.value, state.cause)
        case Cause.NOT_NEEDED:
            return RequestOutcome(Outcome.EXPIRED, message, Cause.NOT_NEEDED.value, state.cause)
        case Cause.TARGET_DELETED:
            return RequestOutcome(Outcome.EXPIRED, sentences.TARGET_DELETED, cause=state.cause)
        case _:
            return RequestOutcome(Outcome.EXPIRED, message, cause=state.cause)


def _describe_approved_request(
    request: ChangeRequest, tally: ApprovalTally, approvers: tuple[str, ...]
) -> str:
    assert tally.usable_until is not None
    until = format_time(tally.usable_until)
    if request.target.is_write_access:
        # Lists of open access show this sentence. It must stay true while the agent is suspended.
        return f"{describe_granted_access(request, approvers)}, until {until}."
    names = join_names_with_and(approvers)
    if request.uninstallation:
        return f"{names} approved. Once all requests of the release are approved, the requester can run the same command again, until {until}."
    verb = "confirmed it" if tally.confirmation else "approved"
    return f"{names} {verb}. The requester can now run the same command again, until {until}."


def describe_granted_access(request: ChangeRequest, approvers: tuple[str, ...]) -> str:
    return f"{join_names_with_and(approvers)} approved write access to namespace {request.target.name} for {request.requester.username}"


def _describe_pending_request(request: ChangeRequest, state: RequestState) -> str:
    """The message that says what a pending request is waiting for."""
    tally = state.tally
    until = format_time(request.expires_at)
    if tally.confirmer:
        return f"Waiting for the requester, {tally.confirmer}, to confirm it with a confirming key, until {until}. That is the security key or passkey which this person registered for their own changes. They run: kubectl countersign confirm {request.meta.name}"
    parts = [
        f"{sentences.PENDING} ({tally.displayed_approval_count} of {tally.required} so far), until {until}.",
        *describe_shortfalls(tally.shortfalls),
    ]
    if state.shorter_access:
        parts.insert(0, f"Approval would grant access {state.shorter_access}.")
    if tally.why_extra_approval:
        parts.append(tally.why_extra_approval.note)
    if tally.has_too_few_reviewers:
        parts.append(TOO_FEW_REVIEWERS)
    if tally.invalid:
        first_reason = next(iter(tally.invalid.values()))
        parts.append(f"One Approval does not count: {first_reason}")
    return " ".join(parts)


def join_names_with_and(people: tuple[str, ...]) -> str:
    return " and ".join([", ".join(people[:-1]), people[-1]] if len(people) > 1 else people)


def _clean_comment(comment: str) -> str:
    """A reviewer's comment on one line, with printable characters only."""
    return " ".join("".join(char if char.isprintable() else " " for char in comment).split())


def quote_comment(comment: str) -> str:
    words = _clean_comment(comment)
    return f'"{words}"' if words else ""


def build_change_request_status_update(
    request: ChangeRequest,
    state: RequestState,
    request_outcome: RequestOutcome,
    impact: JsonObject,
) -> StatusReport:
    tally = state.tally
    fields: dict[str, Any] = {
        "outcome": request_outcome.outcome.value,
        "message": request_outcome.message,
        "cause": request_outcome.cause.value if request_outcome.cause else "",
        **impact,
        "signed": _format_approval_count(tally),
        "quorum": {
            "approved": tally.displayed_approval_count,
            "required": tally.required,
            "sharedAgent": tally.why_extra_approval is ExtraApproval.SHARED_AGENT,
            "extraApproval": tally.why_extra_approval or "",
            "tooFewReviewers": tally.has_too_few_reviewers,
        },
        "approvals": [_render_vote(vote) for vote in tally.votes],
        "eligibleReviewers": list(tally.eligible),
        "remainingReviewers": list(tally.remaining_reviewers),
        "shortfalls": [render_shortfall(shortfall) for shortfall in tally.shortfalls],
        "confirmer": tally.confirmer,
    }
    approved = request_outcome.outcome in (Outcome.APPROVED, Outcome.EXECUTED)
    settled = request_outcome.outcome is not Outcome.PENDING
    conditions = (
        Condition(
            "Approved",
            holds=approved,
            reason=request_outcome.reason or request_outcome.outcome.value,
            message=request_outcome.message,
        ),
        Condition(
            "Settled",
            holds=settled,
            reason=request_outcome.reason or request_outcome.outcome.value,
            message=request_outcome.message,
        ),
    )
    return StatusReport("changerequests", request.meta, conditions, fields, needs_same_version=True)


def _render_vote(vote: Vote) -> JsonObject:
    entry = {"reviewer": vote.reviewer, "key": vote.key, "at": render_time(vote.at)}
    if comment := _clean_comment(vote.comment):
        entry["comment"] = comment
    return entry


def _format_approval_count(counted_approvals: ApprovalTally) -> str:
    """The text for `kubectl get`, such as "1 of 2: bob"."""
    if counted_approvals.confirmation:
        return f"confirmed by {counted_approvals.confirmation.reviewer}"
    names = ", ".join(vote.reviewer for vote in counted_approvals.votes)
    return f"{counted_approvals.displayed_approval_count} of {counted_approvals.required}{': ' if names else ''}{names}"


def build_approval_status_updates(
    request: ChangeRequest, state: RequestState, snapshot: Snapshot
) -> Iterable[StatusReport]:
    for approval in snapshot.approvals.get(request.meta.name, ()):
        yield StatusReport(
            "approvals",
            approval.meta,
            (_build_approval_counted_condition(approval, state.tally),),
            needs_same_version=True,
        )


def _build_approval_counted_condition(approval: Approval, tally: ApprovalTally) -> Condition:
    """The condition `Counted` of an Approval.

    It stays true for a rejection, which is never verified again once counted (decision/quorum.py).
    """
    was_counted = approval.verdict is ReviewerVerdict.REJECT and approval.counted
    if was_counted or approval is tally.rejection:
        return Condition(
            "Counted",
            holds=True,
            reason="Rejection",
            message="This rejection ends the change request.",
        )
    if any(vote.approval == approval.meta.name for vote in tally.approvals_and_self_confirmation):
        return Condition(
            "Counted",
            holds=True,
            reason="Verified",
            message="The signature is valid, and the approval counts.",
        )
    return Condition(
        "Counted",
        holds=False,
        reason="NotCounted",
        message=tally.invalid.get(
            approval.meta.name,
            "This Approval does not count. Read status.message of its ChangeRequest to see what is missing.",
        ),
    )


def build_outcome_event(request: ChangeRequest, request_outcome: RequestOutcome) -> KubernetesEvent:
    about = Target(
        group=GROUP,
        version=VERSION,
        resource="changerequests",
        name=request.meta.name,
        uid=request.meta.uid,
    )
    warning = request_outcome.outcome in (Outcome.REJECTED, Outcome.EXPIRED)
    if request.target.is_write_access:  # It is never executed, so expiry is its normal end.
        warning = request_outcome.outcome is Outcome.REJECTED
    return KubernetesEvent(
        "ChangeRequest",
        about,
        request_outcome.outcome.value,
        request_outcome.message,
        warning=warning,
    )
