"""Special cases of a review: scaling a workload down, which may delete PVCs, and scaling it to zero,
which requires approval like a deletion.
"""

from collections.abc import Sequence
from dataclasses import replace

from countersign.api.types import Target
from countersign.cache.views import LiveReadQuery
from countersign.decision import denial
from countersign.decision.classify import (
    Deletion,
    StatefulSetShrink,
    has_zero_replicas,
    parse_deletion,
)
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
from countersign.kube.document import get_string
from countersign.webhook.agent_rules import add_rule_name_to_logs
from countersign.webhook.annotations import add_audit_annotations_and_log_fields
from countersign.webhook.dependencies import LIVE_READ_TIMEOUT, WebhookDependencies
from countersign.webhook.evaluate import Evaluation, ProtectedRequest


async def classify_statefulset_scale_down(
    dependencies: WebhookDependencies,
    request: Request,
    change: StatefulSetShrink,
    cluster_state: Snapshot,
    deadline: float,
) -> ProtectedRequest | AdmissionAnswer:
    """Deny an agent's change that would delete a StatefulSet's PVCs.

    No approval is offered, since the agent can set the PVCs to be retained instead.
    """
    # The cache may lack a new AgentIdentity, so only a read from the API server proves that the
    # requester is not an agent.
    if not isinstance(cluster_state.directory.identify_user(request.user), Agent):
        timeout = dependencies.compute_step_timeout(deadline, LIVE_READ_TIMEOUT)
        cluster_state = (
            await dependencies.live.read_live(LiveReadQuery(), timeout=timeout)
        ).snapshot
    is_agent = isinstance(cluster_state.directory.identify_user(request.user), Agent)
    if is_agent and (lost := await _find_deleted_pvcs(dependencies, change, deadline)):
        return _deny_pvc_deletion(request, cluster_state, change.target, change.stateful_set, lost)
    if change.owned is not None:
        return ProtectedRequest(request, change.owned, cluster_state)
    if change.scales_to_zero:
        return await classify_scale_to_zero_request(
            dependencies, request, change.target, cluster_state, deadline
        )
    reason = Reason.NOT_GUARDED if is_agent else Reason.NOT_HELD
    return add_audit_annotations_and_log_fields(request, cluster_state, AllowVerdict(reason))


async def _find_deleted_pvcs(
    dependencies: WebhookDependencies, change: StatefulSetShrink, deadline: float
) -> Sequence[str]:
    owner = change.stateful_set
    stateful_set = change.new or await dependencies.live.read_target(
        owner, timeout=dependencies.compute_step_timeout(deadline, LIVE_READ_TIMEOUT)
    )
    if not stateful_set:
        return ()
    pvcs = await dependencies.live.list_pvc_names(
        owner.namespace, timeout=dependencies.compute_step_timeout(deadline, LIVE_READ_TIMEOUT)
    )
    return find_auto_deleted_pvcs(stateful_set, pvcs, new=change.new is not None)


async def classify_scale_to_zero_request(
    dependencies: WebhookDependencies,
    request: Request,
    target: Target,
    cluster_state: Snapshot,
    deadline: float,
) -> ProtectedRequest | AdmissionAnswer:
    """Treat a request for the subresource `scale` like an update of the workload itself.

    So one approval covers both ways to scale it to zero.
    """
    workload = await dependencies.live.read_target(
        target, timeout=dependencies.compute_step_timeout(deadline, LIVE_READ_TIMEOUT)
    )
    update = replace(request, old_object=workload)
    change = parse_deletion(update) if workload is not None else None
    if isinstance(change, Deletion) and change.target.uid == target.uid:
        return ProtectedRequest(update, change, cluster_state)
    response = denial.deny_missing_target(
        _gather_denial_message_inputs(request, cluster_state, target)
    )
    return add_audit_annotations_and_log_fields(
        request, cluster_state, DenyVerdict(Reason.NO_TARGET), answer=response
    )


async def deny_if_scale_to_zero_deletes_pvcs(
    dependencies: WebhookDependencies, request: Request, evaluation: Evaluation, deadline: float
) -> AdmissionAnswer | None:
    """Deny a scale to zero that would delete PVCs, even with an approval: the change request does
    not list them as losses, and their volumes would not be retained.
    """
    old = request.old_object
    deletes_pvcs = any(
        get_string(version, *RETENTION_POLICY_PATH, "whenScaled") == "Delete"
        for version in (old, request.object)
    )
    if old is None or not deletes_pvcs or not has_zero_replicas(request):
        return None
    target = evaluation.facts.change.target
    pvcs = await dependencies.live.list_pvc_names(
        target.namespace, timeout=dependencies.compute_step_timeout(deadline, LIVE_READ_TIMEOUT)
    )
    lost = select_stateful_set_pvcs(old, pvcs)
    if not lost:
        return None
    return _deny_pvc_deletion(request, evaluation.facts.snapshot, target, target, lost)


def _deny_pvc_deletion(
    request: Request,
    cluster_state: Snapshot,
    target: Target,
    stateful_set: Target,
    lost_pvc_names: Sequence[str],
) -> AdmissionAnswer:
    response = denial.deny_stateful_set_pvc_loss(
        _gather_denial_message_inputs(request, cluster_state, target),
        f"{stateful_set.namespace}/{stateful_set.name}",
        lost_pvc_names,
    )
    answer = add_audit_annotations_and_log_fields(
        request, cluster_state, DenyVerdict(Reason.FORBIDDEN), answer=response
    )
    return add_rule_name_to_logs(answer, "DropsClaims")


def _gather_denial_message_inputs(
    request: Request, cluster_state: Snapshot, target: Target
) -> denial.DenialContext:
    requester = cluster_state.directory.identify_user(request.user)
    return denial.DenialContext(requester, request.operation, target, cluster_state.cluster.name)
