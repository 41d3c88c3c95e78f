"""Explains in a denial message what happened to earlier approvals of the same change or the same
target.
"""

from countersign.api.types import ChangeRequest
from countersign.decision.classify import Deletion
from countersign.decision.decide import DecisionFacts
from countersign.decision.queues import build_requester_queue_key
from countersign.decision.quorum import RequestPhase, evaluate_change_request


def explain_how_previous_request_ended(request: ChangeRequest, facts: DecisionFacts) -> str:
    """Says how the previous round ended.

    Every denial includes this, because the API server may call the webhook twice for one request
    and show only the second response.
    """
    if request.round == 1:
        return _explain_outdated_approval(request, facts)
    earlier = next(
        (
            each
            for each in facts.snapshot.rounds.get(facts.act.digest, ())
            if each.round == request.round - 1
        ),
        None,
    )
    return (
        evaluate_change_request(earlier, facts.snapshot, facts.now, losses=request.losses).why
        if earlier
        else ""
    )


def _explain_outdated_approval(request: ChangeRequest, facts: DecisionFacts) -> str:
    """Explains that an approval no longer applies because the target changed after its deletion was
    requested, for example by a new release.
    """
    if not isinstance(facts.change, Deletion):
        return ""
    for each in reversed(
        facts.snapshot.queues.list_unexpired(build_requester_queue_key(facts.who.key), facts.now)
    ):
        same = (
            each.operation == request.operation
            and each.target.uid == request.target.uid
            and each.change.old != request.change.old
        )
        if (
            same
            and each.meta.name in facts.snapshot.approvals
            and evaluate_change_request(each, facts.snapshot, facts.now).phase
            is RequestPhase.USABLE
        ):
            return f"{each.meta.name} was approved, but the object has changed since then"
    return ""
