"""Says in a refusal what became of earlier signatures for the same change, or for the same
target.
"""

from countersign.api.types import ChangeRequest
from countersign.decision.classify import Deletion
from countersign.decision.decide import Facts
from countersign.decision.queues import of_requester
from countersign.decision.quorum import Phase, standing


def ended_before(request: ChangeRequest, facts: Facts) -> str:
    """How the previous round ended.

    Every refusal says this, since the API server may ask twice about one request and show only the
    second answer.
    """
    if request.round == 1:
        return _changed_since(request, facts)
    earlier = next(
        (
            each
            for each in facts.snapshot.rounds.get(facts.act.digest, ())
            if each.round == request.round - 1
        ),
        None,
    )
    return (
        standing(earlier, facts.snapshot, facts.now, losses=request.losses).why if earlier else ""
    )


def _changed_since(request: ChangeRequest, facts: Facts) -> str:
    """Why an approval does not fit: somebody has changed the target since its deletion was asked
    for, as a new release does.
    """
    if not isinstance(facts.change, Deletion):
        return ""
    for each in reversed(facts.snapshot.queues.open(of_requester(facts.who.key), facts.now)):
        same = (
            each.operation == request.operation
            and each.target.uid == request.target.uid
            and each.change.old != request.change.old
        )
        if (
            same
            and each.meta.name in facts.snapshot.approvals
            and standing(each, facts.snapshot, facts.now).phase is Phase.USABLE
        ):
            return f"{each.meta.name} was approved, but the object has changed since then"
    return ""
