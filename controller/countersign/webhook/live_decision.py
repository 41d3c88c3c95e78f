"""The reads from the API server that a decision needs (step 3 of webhook/review.py)."""

from typing import Final

from countersign.api.protected_kinds import KINDS, NAMESPACES
from countersign.api.types import Losses
from countersign.cache.views import Look, Question
from countersign.decision.classify import Deletion
from countersign.decision.decide import operation_of
from countersign.decision.request import Request
from countersign.kube.document import uid_of
from countersign.kube.errors import UnableError
from countersign.webhook.dependencies import LOOK_SECONDS, Outside
from countersign.webhook.evaluate import Judge, Judged, question

MAX_LIVE_READS: Final = 4
"""Each live read may show that the decision depends on further objects."""

CONTENDED: Final = "other requests are changing the same change request at this moment."

API_CALL_SECONDS: Final = 3.0
"""The timeout of each API call that opening a change request needs."""


async def decide_from_live_read(
    outside: Outside,
    judge: Judge,
    request: Request,
    judged: Judged,
    query: Question,
    deadline: float,
) -> tuple[Judged, Look]:
    """Read and decide again, until the verdict depends on nothing unread. Raises UnableError."""
    for _ in range(MAX_LIVE_READS):
        live_read = await outside.live.look(query, timeout=outside.left(deadline, LOOK_SECONDS))
        now = outside.clock.now()
        judged = judge.judge(
            request, judged.facts.change, live_read.snapshot, now, live_read.losses
        )
        needed = question(judged)
        if query.answers(needed):
            return judged, live_read
        query = query.and_also(needed)
    raise UnableError(CONTENDED)


async def count_losses(outside: Outside, judged: Judged, deadline: float) -> Losses:
    """The volumes and load balancers that the change would delete. Raises UnableError."""
    target = judged.facts.change.target
    if not isinstance(judged.facts.change, Deletion):
        return Losses()
    if target in judged.facts.losses:
        return judged.facts.losses[target]
    return await outside.live.losses(target, timeout=outside.left(deadline, API_CALL_SECONDS))


async def is_target_present(outside: Outside, judged: Judged, deadline: float) -> bool:
    """Whether the target exists. Anybody can post a forged review for an invented object.

    Raises UnableError.
    """
    facts, target = judged.facts, judged.facts.change.target
    cached = facts.snapshot.namespaces.get(target.name) if target.kind == NAMESPACES else None
    if operation_of(facts.change) == "CREATE" or (
        cached is not None and cached.meta.uid == target.uid
    ):
        return True
    try:
        live = await outside.live.target(target, timeout=outside.left(deadline, API_CALL_SECONDS))
    except UnableError:
        losses = facts.losses.get(target)
        if target.kind in KINDS or losses is None or not losses.claims:
            raise
        # We may lack permission to read this kind, but its PVCs have its UID as their owner.
        return True
    return live is not None and uid_of(live) == target.uid
