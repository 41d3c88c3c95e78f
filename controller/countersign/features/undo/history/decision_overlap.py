"""Predicts which requests the history webhook must leave to the deciding webhook.

The API server calls all validating webhooks in parallel, possibly on different replicas. So the
history webhook cannot see the answer from /validate or /rules, and computes it itself, without side
effects.
"""

from dataclasses import replace
from typing import Final

from countersign.api.protected_kinds import AUTOSCALERS
from countersign.decision.classify import (
    Deletion,
    NamespaceRelabel,
    ScaleToZero,
    StatefulSetShrink,
    classify_request,
    has_zero_replicas,
    is_load_balancer_removal,
)
from countersign.decision.decide import DenyVerdict
from countersign.decision.identify import BUILTIN_CONTROLLERS, Agent, Human
from countersign.decision.request import Operation, Request
from countersign.decision.response import Reason
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.history.kinds import is_custom_resource_group
from countersign.kube.document import get_list, get_mapping, get_string
from countersign.kube.errors import CountersignError
from countersign.webhook.allows import BY_APPROVAL
from countersign.webhook.dependencies import WebhookDependencies
from countersign.webhook.evaluate import ChangeEvaluator
from countersign.webhook.review import AdmissionPipeline

# half of the two seconds that the API server waits for the history webhook
_PREDICTION_TIMEOUT: Final = 1.0
_INCONCLUSIVE_REASONS: Final = (Reason.UNABLE, Reason.UNKNOWN)


class DecisionPredictor:
    def __init__(
        self,
        dependencies: WebhookDependencies,
        evaluator: ChangeEvaluator,
        review: AdmissionPipeline,
    ) -> None:
        self._dependencies = dependencies
        self._evaluator = evaluator
        self._review = review

    async def will_be_denied_or_use_approval(self, request: Request) -> bool:
        """Whether Countersign will deny the request, or allow it through an approval and then
        record it in the history itself.

        False if uncertain: `undo` can detect an entry for a write that never happened, but not a
        missing entry.
        """
        if request.user.username in BUILTIN_CONTROLLERS:
            return False
        try:
            return await self._predict_validating_webhook_decision(request) or (
                self._review.matches_agent_rule(request)
                and await self._predict_decision_by_dry_run(request, rules=True)
            )
        except CountersignError:
            return False

    async def _predict_validating_webhook_decision(self, request: Request) -> bool:
        snapshot = self._dependencies.state.snapshot()
        match classify_request(request):
            case Deletion() as change if _is_deletion_or_equally_destructive(request, snapshot):
                return await self._predict_protected_change_decision(request, change, snapshot)
            case NamespaceRelabel() as change:
                return await self._predict_protected_change_decision(request, change, snapshot)
            case ScaleToZero() if _scales_to_zero(request):
                return await self._predict_decision_by_dry_run(request)
            case StatefulSetShrink() if _may_delete_pvcs(request):
                return await self._predict_decision_by_dry_run(request)
            case _:
                return False

    async def _predict_protected_change_decision(
        self, request: Request, change: Deletion | NamespaceRelabel, cluster_state: Snapshot
    ) -> bool:
        """A repeated denial is predicted from the cache, without a live read."""
        now = self._dependencies.clock.now()
        verdict = self._evaluator.evaluate_change(request, change, cluster_state, now, {}).verdict
        if isinstance(verdict, DenyVerdict) or verdict.request is not None:
            return True
        # The cache does not show who created the object or whether it owns volumes, so that takes a
        # read from the API server.
        needs_read = verdict.reason is Reason.OWN_WORK or (
            request.operation is Operation.DELETE
            and is_custom_resource_group(request.group)
            and isinstance(cluster_state.directory.identify_user(request.user), Agent | Human)
            and (
                await self._dependencies.live.count_losses(
                    change.target, timeout=_PREDICTION_TIMEOUT
                )
            ).is_confirmed_owner
        )
        return needs_read and await self._predict_decision_by_dry_run(request)

    async def _predict_decision_by_dry_run(self, request: Request, *, rules: bool = False) -> bool:
        answer = await self._review.simulate_admission_review(
            replace(request, dry_run=True),
            deadline=self._dependencies.clock.monotonic() + _PREDICTION_TIMEOUT,
            rules=rules,
        )
        if answer.allowed:
            return answer.reason in BY_APPROVAL or answer.reason is Reason.DRY_RUN
        return answer.reason not in _INCONCLUSIVE_REASONS


# `classify_request` assumes that the webhook's match conditions (policies/webhooks/) have filtered
# the updates. The history webhook gets all updates, so the functions below apply the same filter.


def _is_deletion_or_equally_destructive(request: Request, cluster_state: Snapshot) -> bool:
    if request.operation is Operation.DELETE or _scales_to_zero(request):
        return True
    if is_load_balancer_removal(request):
        return bool(get_list(request.old_object, "status", "loadBalancer", "ingress"))
    before, after = (
        {get_string(owner, "uid") for owner in get_list(each, "metadata", "ownerReferences")}
        for each in (request.old_object, request.object)
    )
    return not after <= before and isinstance(
        cluster_state.directory.identify_user(request.user), Human
    )


def _get_replica_counts(request: Request) -> tuple[int, int]:
    """Return the replica count before and after the update. A Scale object omits the field when it
    is zero.
    """
    absent = 0 if request.subresource == "scale" else 1
    before, after = (
        get_mapping(each, "spec").get("replicas", absent)
        for each in (request.old_object, request.object)
    )
    return before, after


def _scales_to_zero(request: Request) -> bool:
    return has_zero_replicas(request) and _get_replica_counts(request)[0] > 0


def _may_delete_pvcs(request: Request) -> bool:
    if request.subresource == "scale":
        before, after = _get_replica_counts(request)
        return after < before
    spec = get_mapping(request.object, "spec")
    if request.kind in AUTOSCALERS:
        is_changed = spec != get_mapping(request.old_object, "spec") or get_mapping(
            request.object, "metadata", "annotations"
        ) != get_mapping(request.old_object, "metadata", "annotations")
        return is_changed and get_string(spec, "scaleTargetRef", "kind") == "StatefulSet"
    return "Delete" in get_mapping(spec, "persistentVolumeClaimRetentionPolicy").values()
