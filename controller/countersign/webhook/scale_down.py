"""Special cases of a review: scaling a workload down, which may delete PVCs, and scaling it to zero,
which requires approval like a deletion.
"""

from collections.abc import Sequence
from dataclasses import replace

from countersign.api.types import Target
from countersign.cache.views import Question
from countersign.decision import denial
from countersign.decision.classify import Deletion, Shrinking, deletion_of, leaves_no_replica
from countersign.decision.decide import Permit, Withhold
from countersign.decision.identify import Agent
from countersign.decision.request import Request
from countersign.decision.response import Answer, Reason
from countersign.decision.snapshot import Snapshot
from countersign.decision.statefulset_retention import POLICY, claims_of, dropped
from countersign.kube.document import text
from countersign.webhook.agent_rules import by_rule
from countersign.webhook.annotations import with_context
from countersign.webhook.dependencies import LOOK_SECONDS, Outside
from countersign.webhook.evaluate import Judged, ProtectedRequest


async def classify_scale_down(
    outside: Outside, request: Request, change: Shrinking, snapshot: Snapshot, deadline: float
) -> ProtectedRequest | Answer:
    """Deny an agent's change that would delete a StatefulSet's PVCs.

    No approval is offered, since the agent can set the PVCs to be retained instead.
    """
    # The cache may lack a new AgentIdentity, so only a live read shows that this is no agent.
    if not isinstance(snapshot.directory.identify(request.user), Agent):
        timeout = outside.left(deadline, LOOK_SECONDS)
        snapshot = (await outside.live.look(Question(), timeout=timeout)).snapshot
    is_agent = isinstance(snapshot.directory.identify(request.user), Agent)
    if is_agent and (lost := await _find_deleted_pvcs(outside, change, deadline)):
        return _deny_pvc_deletion(request, snapshot, change.target, change.stateful_set, lost)
    if change.owned is not None:
        return ProtectedRequest(request, change.owned, snapshot)
    if change.stops:
        return await classify_scale_to_zero(outside, request, change.target, snapshot, deadline)
    reason = Reason.NOT_GUARDED if is_agent else Reason.NOT_HELD
    return with_context(request, snapshot, Permit(reason))


async def _find_deleted_pvcs(outside: Outside, change: Shrinking, deadline: float) -> Sequence[str]:
    owner = change.stateful_set
    stateful_set = change.new or await outside.live.target(
        owner, timeout=outside.left(deadline, LOOK_SECONDS)
    )
    if not stateful_set:
        return ()
    pvcs = await outside.live.claims(owner.namespace, timeout=outside.left(deadline, LOOK_SECONDS))
    return dropped(stateful_set, pvcs, new=change.new is not None)


async def classify_scale_to_zero(
    outside: Outside, request: Request, target: Target, snapshot: Snapshot, deadline: float
) -> ProtectedRequest | Answer:
    """Treat a request for the subresource `scale` like an update of the workload itself.

    So one approval covers both ways to scale it to zero.
    """
    workload = await outside.live.target(target, timeout=outside.left(deadline, LOOK_SECONDS))
    update = replace(request, old_object=workload)
    change = deletion_of(update) if workload is not None else None
    if isinstance(change, Deletion) and change.target.uid == target.uid:
        return ProtectedRequest(update, change, snapshot)
    response = denial.no_target(_build_denial_context(request, snapshot, target))
    return with_context(request, snapshot, Withhold(Reason.NO_TARGET), answer=response)


async def deny_if_scaling_deletes_pvcs(
    outside: Outside, request: Request, judged: Judged, deadline: float
) -> Answer | None:
    """Deny a scale to zero that would delete PVCs, even with an approval: the change request does
    not list them as losses, and their volumes would not be retained.
    """
    old = request.old_object
    deletes_pvcs = any(
        text(version, *POLICY, "whenScaled") == "Delete" for version in (old, request.object)
    )
    if old is None or not deletes_pvcs or not leaves_no_replica(request):
        return None
    target = judged.facts.change.target
    pvcs = await outside.live.claims(target.namespace, timeout=outside.left(deadline, LOOK_SECONDS))
    lost = claims_of(old, pvcs)
    if not lost:
        return None
    return _deny_pvc_deletion(request, judged.facts.snapshot, target, target, lost)


def _deny_pvc_deletion(
    request: Request, snapshot: Snapshot, target: Target, stateful_set: Target, lost: Sequence[str]
) -> Answer:
    response = denial.drops_claims(
        _build_denial_context(request, snapshot, target),
        f"{stateful_set.namespace}/{stateful_set.name}",
        lost,
    )
    answer = with_context(request, snapshot, Withhold(Reason.FORBIDDEN), answer=response)
    return by_rule(answer, "DropsClaims")


def _build_denial_context(request: Request, snapshot: Snapshot, target: Target) -> denial.Case:
    requester = snapshot.directory.identify(request.user)
    return denial.Case(requester, request.operation, target, snapshot.cluster.name)
