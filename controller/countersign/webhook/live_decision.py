"""The reads from the API server that a decision needs (step 3 of webhook/review.py)."""

from typing import Final

from countersign.api.protected_kinds import KINDS, NAMESPACES
from countersign.api.types import Losses
from countersign.cache.views import LiveReadQuery, LiveReadResult
from countersign.decision.classify import Deletion
from countersign.decision.decide import get_change_operation
from countersign.decision.request import Request
from countersign.kube.document import get_uid
from countersign.kube.errors import CannotDecideError
from countersign.webhook.dependencies import LIVE_READ_TIMEOUT, WebhookDependencies
from countersign.webhook.evaluate import ChangeEvaluator, Evaluation, list_objects_to_read_uncached

MAX_LIVE_READS: Final = 4
"""Each live read may show that the decision depends on further objects."""

CONTENDED: Final = "other requests are changing the same change request at this moment."

API_CALL_SECONDS: Final = 3.0
"""The timeout of each API call that opening a change request needs."""


async def decide_from_uncached_read(
    dependencies: WebhookDependencies,
    evaluator: ChangeEvaluator,
    request: Request,
    evaluation: Evaluation,
    query: LiveReadQuery,
    deadline: float,
) -> tuple[Evaluation, LiveReadResult]:
    """Read and decide again, until the verdict depends on nothing unread. Raises CannotDecideError."""
    for _ in range(MAX_LIVE_READS):
        live_read = await dependencies.live.read_live(
            query, timeout=dependencies.compute_step_timeout(deadline, LIVE_READ_TIMEOUT)
        )
        now = dependencies.clock.now()
        evaluation = evaluator.evaluate_change(
            request, evaluation.facts.change, live_read.snapshot, now, live_read.losses
        )
        needed = list_objects_to_read_uncached(evaluation)
        if query.is_superset_of(needed):
            return evaluation, live_read
        query = query.merge_with(needed)
    raise CannotDecideError(CONTENDED)


async def count_lost_volumes_and_load_balancers(
    dependencies: WebhookDependencies, evaluation: Evaluation, deadline: float
) -> Losses:
    """The volumes and load balancers that the change would delete. Raises CannotDecideError."""
    target = evaluation.facts.change.target
    if not isinstance(evaluation.facts.change, Deletion):
        return Losses()
    if target in evaluation.facts.losses:
        return evaluation.facts.losses[target]
    return await dependencies.live.count_losses(
        target, timeout=dependencies.compute_step_timeout(deadline, API_CALL_SECONDS)
    )


async def does_target_object_exist(
    dependencies: WebhookDependencies, evaluation: Evaluation, deadline: float
) -> bool:
    """Whether the target exists. Anybody can post a forged review for an invented object.

    Raises CannotDecideError.
    """
    facts, target = evaluation.facts, evaluation.facts.change.target
    cached = facts.snapshot.namespaces.get(target.name) if target.kind == NAMESPACES else None
    if get_change_operation(facts.change) == "CREATE" or (
        cached is not None and cached.meta.uid == target.uid
    ):
        return True
    try:
        live = await dependencies.live.read_target(
            target, timeout=dependencies.compute_step_timeout(deadline, API_CALL_SECONDS)
        )
    except CannotDecideError:
        losses = facts.losses.get(target)
        if target.kind in KINDS or losses is None or not (losses.claims or losses.workloads):
            raise
        # The webhook may lack permission to read this kind. Assume that the object exists, since
        # other objects name its UID as their owner.
        return True
    return live is not None and get_uid(live) == target.uid
