"""Explains in a denial what happened to earlier approvals of the same change or target."""

from countersign.api.status_types import Cause
from countersign.api.types import ChangeRequest
from countersign.decision.classify import Deletion
from countersign.decision.decide import DecisionFacts
from countersign.decision.queues import build_requester_queue_key
from countersign.decision.quorum import RequestPhase, evaluate_change_request
from countersign.kube.times import format_time


def explain_how_previous_request_ended(request: ChangeRequest, facts: DecisionFacts) -> str:
    """Says how the previous round ended, or in round 1, which approval has become outdated.

    Returns "" if there is nothing to say. The webhook also asks this for a change request that is
    open already, because the API server may call it twice for one request, and show only the second
    response.
    """
    if request.round == 1:
        return _explain_outdated_approval(request, facts)
    for earlier in facts.snapshot.rounds.get(facts.act.digest, ()):
        if earlier.round == request.round - 1:
            state = evaluate_change_request(
                earlier, facts.snapshot, facts.now, losses=request.losses
            )
            if earlier.target.is_write_access and earlier.withdrawn_by and earlier.expired_at:
                return f"{state.why} at {format_time(earlier.expired_at)}"
            return state.why
    return ""


def _explain_outdated_approval(request: ChangeRequest, facts: DecisionFacts) -> str:
    """Names an approval that no longer applies because the target changed, as in a new release."""
    if not isinstance(facts.change, Deletion):
        return ""
    snapshot = facts.snapshot
    queue = build_requester_queue_key(facts.who.key)
    for earlier in reversed(snapshot.queues.list_unexpired(queue, facts.now)):
        is_outdated = (
            earlier.operation == request.operation
            and earlier.target.uid == request.target.uid
            and earlier.change.old != request.change.old
        )
        if not is_outdated or earlier.meta.name not in snapshot.approvals:
            continue
        state = evaluate_change_request(earlier, snapshot, facts.now)
        has_ended_for_that = earlier.expiry_reason == Cause.TARGET_CHANGED
        if state.phase is RequestPhase.USABLE or (has_ended_for_that and state.tally.quorum_at):
            return f"{earlier.meta.name} was approved, but the object has changed since then"
    return ""
