"""Reviews requests that scale down: they may delete PVCs, and scaling to zero needs approval."""

from collections.abc import Sequence
from dataclasses import replace

from countersign.api.protected_kinds import STATEFUL_SETS
from countersign.api.types import Target
from countersign.cache.views import LiveReadQuery
from countersign.decision import denial
from countersign.decision.classify import (
    Deletion,
    StatefulSetShrink,
    has_zero_replicas,
    parse_deletion,
)
from countersign.decision.decide import DecisionFacts
from countersign.decision.identify import Agent
from countersign.decision.request import Request
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.decision.snapshot import Snapshot
from countersign.decision.statefulset_retention import (
    RETENTION_POLICY_PATH,
    find_auto_deleted_pvcs,
    select_stateful_set_pvcs,
)
from countersign.decision.verdict import AllowVerdict, DenyVerdict
from countersign.kube.document import get_string, require_contents
from countersign.kube.errors import UnreadableObjectError
from countersign.webhook.admission import LIVE_READ_TIMEOUT, Admission
from countersign.webhook.agent_rules import add_rule_name_to_logs
from countersign.webhook.annotations import annotate_answer, build_allow
from countersign.webhook.evaluate import ProtectedRequest


async def classify_scale_down(
    admission: Admission, change: StatefulSetShrink, snapshot: Snapshot
) -> ProtectedRequest | AdmissionAnswer:
    """Deny an agent's change after which a StatefulSet may delete its PVCs.

    No approval is offered, since the agent can set the PVCs to be retained instead. Any other
    request is allowed, unless it also counts as a deletion or scales to zero.
    """
    request = admission.request
    # The cache may lack a new AgentIdentity, so only a read from the API server proves that the
    # requester is not an agent.
    if not isinstance(snapshot.identify(request.user), Agent):
        live_read = await admission.read_live(LiveReadQuery(requester=request.user.username))
        snapshot = live_read.snapshot
    is_agent = isinstance(snapshot.identify(request.user), Agent)
    try:
        lost = await _find_deleted_pvcs(admission, change) if is_agent else ()
    except UnreadableObjectError as error:
        context = _build_denial_context(request, snapshot, change.target)
        answer = denial.deny_forbidden(context, str(error))
        return annotate_answer(request, snapshot, DenyVerdict(answer.reason), answer)
    if lost:
        return _deny_pvc_deletion(request, snapshot, change.target, change.stateful_set, lost)
    if change.deletion is not None:
        return ProtectedRequest(request, change.deletion, snapshot)
    if change.scales_to_zero:
        return await classify_scale_to_zero(admission, change.target, snapshot)
    reason = Reason.NOT_GUARDED if is_agent else Reason.NOT_HELD
    return build_allow(request, snapshot, AllowVerdict(reason))


async def _find_deleted_pvcs(admission: Admission, change: StatefulSetShrink) -> Sequence[str]:
    stateful_set = change.new or await admission.read_target(change.stateful_set)
    if not stateful_set:
        return ()
    pvcs = await admission.list_pvc_names(change.stateful_set.namespace)
    return find_auto_deleted_pvcs(stateful_set, pvcs, new=change.new is not None)


async def classify_scale_to_zero(
    admission: Admission, target: Target, snapshot: Snapshot
) -> ProtectedRequest | AdmissionAnswer:
    """Treat a request for the subresource `scale` like an update of the workload itself.

    So one approval covers both ways to scale it to zero. The request is denied if the workload is
    gone, or another one has its name.
    """
    request = admission.request
    timeout = admission.compute_timeout(LIVE_READ_TIMEOUT)
    workload = await admission.dependencies.live.read_partial(target, timeout=timeout)
    if workload is not None:
        update = replace(request, old_object=workload)
        change = parse_deletion(update)
        if isinstance(change, Deletion) and change.target.uid == target.uid:
            return ProtectedRequest(update, change, snapshot)
    answer = denial.deny_missing_target(_build_denial_context(request, snapshot, target))
    return annotate_answer(request, snapshot, DenyVerdict(Reason.NO_TARGET), answer)


async def deny_if_scale_to_zero_deletes_pvcs(
    admission: Admission, facts: DecisionFacts
) -> AdmissionAnswer | None:
    """Deny a scale to zero that would delete PVCs, even with an approval.

    The change request does not list them as losses, and their volumes would not be retained. Own
    work is denied too. The callers skip this check if no environment in Enforce mode requires
    approval from the requester, or if break-glass allows the request.
    """
    if facts.change.target.is_write_access:  # That decision is not about the StatefulSet.
        return None
    request = admission.request
    old = request.old_object
    if old and request.kind == STATEFUL_SETS:
        require_contents(request.resource, old)
    deletes_pvcs = any(
        get_string(version, *RETENTION_POLICY_PATH, "whenScaled") == "Delete"
        for version in (old, request.object)
    )
    if old is None or not deletes_pvcs or not has_zero_replicas(request):
        return None
    target = facts.change.target
    pvcs = await admission.list_pvc_names(target.namespace)
    lost = select_stateful_set_pvcs(old, pvcs)
    if not lost:
        return None
    return _deny_pvc_deletion(request, facts.snapshot, target, target, lost)


def _deny_pvc_deletion(
    request: Request, snapshot: Snapshot, target: Target, stateful_set: Target, pvcs: Sequence[str]
) -> AdmissionAnswer:
    context = _build_denial_context(request, snapshot, target)
    name = f"{stateful_set.namespace}/{stateful_set.name}"
    answer = denial.deny_stateful_set_pvc_loss(context, name, pvcs)
    answer = annotate_answer(request, snapshot, DenyVerdict(Reason.FORBIDDEN), answer)
    return add_rule_name_to_logs(answer, "DropsClaims")


def _build_denial_context(
    request: Request, snapshot: Snapshot, target: Target
) -> denial.DenialContext:
    who = snapshot.identify(request.user)
    return denial.DenialContext(who, request.operation, target, snapshot.cluster.name)
