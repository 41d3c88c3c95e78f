"""Explains in a denial message what happened to earlier approvals of the same change or the same
target.
"""

from countersign.api.types import ChangeRequest
from countersign.decision.classify import Deletion
from countersign.decision.decide import DecisionFacts
from countersign.decision.queues import build_requester_queue_key
from countersign.decision.quorum import RequestPhase, evaluate_change_request


def explain_how_previous_request_ended(
    request: ChangeRequest, decision_inputs: DecisionFacts
) -> str:
    """Says how the previous round ended.

    Every denial includes this, because the API server may call the webhook twice for one request
    and show only the second response.
    """
    if request.round == 1:
        return _explain_outdated_approval(request, decision_inputs)
    earlier = next(
        (
            each
            for each in decision_inputs.snapshot.rounds.get(
                decision_inputs.change_to_approve.digest, ()
            )
            if each.round == request.round - 1
        ),
        None,
    )
    return (
        evaluate_change_request(
            earlier, decision_inputs.snapshot, decision_inputs.now, losses=request.losses
        ).why
        if earlier
        else ""
    )


def _explain_outdated_approval(request: ChangeRequest, decision_inputs: DecisionFacts) -> str:
    """Explains that an approval no longer applies because the target changed after its deletion was
    requested, for example by a new release.
    """
    if not isinstance(decision_inputs.change, Deletion):
        return ""
    for each in reversed(
        decision_inputs.snapshot.queues.list_unexpired(
            build_requester_queue_key(decision_inputs.who.key), decision_inputs.now
        )
    ):
        same = (
            each.operation == request.operation
            and each.target.uid == request.target.uid
            and each.change.old != request.change.old
        )
        if (
            same
            and each.meta.name in decision_inputs.snapshot.approvals
            and evaluate_change_request(each, decision_inputs.snapshot, decision_inputs.now).phase
            is RequestPhase.USABLE
        ):
            return f"{each.meta.name} was approved, but the object has changed since then"
    return ""
