"""Decides on a protected change, and builds the answer (steps 2 to 4 of webhook/review.py)."""

import logging
from collections.abc import Mapping
from dataclasses import replace
from typing import Final, NamedTuple

from countersign.api.data_owners import is_ephemeral_owner_kind
from countersign.api.protected_kinds import NAMESPACES, must_count_losses
from countersign.api.types import ChangeRequest, Losses, Target
from countersign.cache.views import LiveReadQuery
from countersign.decision.classify import Deletion, ProtectedChange, parse_protected_change
from countersign.decision.response import AdmissionAnswer
from countersign.decision.snapshot import Snapshot
from countersign.decision.verdict import (
    AllowVerdict,
    AwaitingApproval,
    Forbidden,
    NeedsChangeRequest,
)
from countersign.kube.errors import CannotDecideError, UnknownNamespaceError
from countersign.webhook.admission import Admission
from countersign.webhook.agent_rules import add_rule_name_to_logs
from countersign.webhook.allows import answer_allow, deny_until_retained, wait_for_history
from countersign.webhook.approvals import RecentApprovals
from countersign.webhook.change_requests import ChangeRequestOpener
from countersign.webhook.denials import (
    answer_denial,
    count_losses,
    deny_if_approval_is_impossible,
    deny_invalid_custom_resource,
)
from countersign.webhook.evaluate import ChangeEvaluator, Evaluation, ProtectedRequest
from countersign.webhook.live_decision import CONTENDED, build_live_query, decide_live
from countersign.webhook.scale_down import classify_scale_to_zero

_log = logging.getLogger(__name__)

_MAX_ATTEMPTS_TO_OPEN: Final = 4
"""How often step 4 tries to open a change request, while other calls keep opening it first."""


class Preview(NamedTuple):
    protected: ProtectedRequest
    evaluation: Evaluation


class ChangeDecider:
    """Decides on a protected change, and opens its change request if it needs one.

    Its methods raise CountersignError.
    """

    def __init__(
        self,
        evaluator: ChangeEvaluator,
        opener: ChangeRequestOpener,
        recent_approvals: RecentApprovals,
    ) -> None:
        self._evaluator = evaluator
        self._opener = opener
        self._recent_approvals = recent_approvals

    async def answer(self, admission: Admission, protected: ProtectedRequest) -> AdmissionAnswer:
        # For the subresource `scale`, step 1 has put the whole workload into `old_object`.
        admission = replace(admission, request=protected.request)

        # Step 2: decide from the cache
        evaluation = await self.decide_from_cache(admission, protected.change, protected.snapshot)
        # Nobody should approve an invalid object. If the write is forbidden anyway, say that.
        if evaluation.findings.errors and not isinstance(evaluation.verdict, Forbidden):
            return deny_invalid_custom_resource(admission.request, evaluation)

        # Step 3: recheck an allow, or a denial that a new Approval may have lifted
        if evaluation.is_allowed or self.may_have_new_approval(evaluation):
            rechecked = await self._recheck_live(admission, evaluation)
            if isinstance(rechecked, AdmissionAnswer):
                return rechecked
            evaluation = rechecked

        # Step 4: build the answer
        answer = await self.build_answer(admission, evaluation)
        if protected.rule:
            return add_rule_name_to_logs(answer, protected.rule)
        return answer

    async def preview(self, admission: Admission) -> Preview | None:
        """What /validate decides in step 2, for another route. None unless it gets the request too.

        This opens no change request.
        """
        change = parse_protected_change(admission.request)
        if change is None:
            return None
        snapshot = admission.dependencies.state.snapshot()
        protected = ProtectedRequest(admission.request, change, snapshot)
        if admission.request.subresource == "scale":  # The request does not contain the workload.
            scale = await classify_scale_to_zero(admission, change.target, snapshot)
            if not isinstance(scale, ProtectedRequest):
                return None
            protected = scale
        admission = replace(admission, request=protected.request)
        evaluation = await self._evaluate_if_protected(admission, protected.change)
        return Preview(protected, evaluation) if evaluation else None

    async def _evaluate_if_protected(
        self, admission: Admission, deletion: ProtectedChange
    ) -> Evaluation | None:
        """A deletion is protected because of its kind, or because its object owns data or workloads."""
        snapshot = admission.dependencies.state.snapshot()
        evaluation = await self._evaluate(admission, deletion, snapshot, {})
        if evaluation.is_enforced:
            return evaluation
        if evaluation.facts.is_scale_to_zero or is_ephemeral_owner_kind(deletion.target.kind):
            return None
        losses = await count_losses(admission, evaluation.facts)
        evaluation = await self._evaluate(admission, deletion, snapshot, {deletion.target: losses})
        if losses.is_confirmed_owner or (losses.workloads and evaluation.is_enforced):
            return evaluation
        return None

    async def decide_from_cache(
        self, admission: Admission, change: ProtectedChange, snapshot: Snapshot
    ) -> Evaluation:
        """Step 2."""
        evaluation = await self._evaluate(admission, change, snapshot, {})
        if not _must_count_losses_first(evaluation):
            return evaluation
        losses = await count_losses(admission, evaluation.facts)
        snapshot = admission.dependencies.state.snapshot()  # The cache may have changed meanwhile.
        return await self._evaluate(admission, change, snapshot, {change.target: losses})

    async def _evaluate(
        self,
        admission: Admission,
        change: ProtectedChange,
        snapshot: Snapshot,
        losses: Mapping[Target, Losses],
    ) -> Evaluation:
        """Evaluate on this snapshot, or after a live read if it lacks the target's namespace."""

        def evaluate(snapshot: Snapshot) -> Evaluation:
            now = admission.dependencies.clock.now()
            return self._evaluator.evaluate_change(admission.request, change, snapshot, now, losses)

        try:
            return evaluate(snapshot)
        except UnknownNamespaceError as error:
            # A request can arrive before the watch event of its new namespace.
            query = LiveReadQuery(namespace=error.namespace)
        live_read = await admission.read_live(query)
        return evaluate(live_read.snapshot)

    async def _recheck_live(
        self, admission: Admission, evaluation: Evaluation
    ) -> Evaluation | AdmissionAnswer:
        """Step 3. Returns the evaluation for step 4, or a denial that asks for a retry."""
        evaluation = await self.decide_again(admission, evaluation)
        verdict = evaluation.verdict
        if not isinstance(verdict, AllowVerdict):
            return evaluation
        had_to_wait = await wait_for_history(admission, evaluation)
        if not had_to_wait:
            return evaluation
        try:
            # A reviewer may have rejected the change request while we waited.
            return await self.decide_again(admission, evaluation)
        except CannotDecideError as error:
            # The wait may have left this read only a second, so answer with what was true before
            # it. If the error has another cause, the first read of the retry reports it.
            _log.warning(
                "review %s, after waiting for the operator: %s", admission.request.uid, error
            )
            return deny_until_retained(admission, evaluation.facts, verdict)

    async def decide_again(
        self, admission: Admission, evaluation: Evaluation, also_read: ChangeRequest | None = None
    ) -> Evaluation:
        query = build_live_query(evaluation)
        if also_read:
            query = replace(query, requests=(*query.requests, also_read.meta.name))
        return await decide_live(admission, self._evaluator, evaluation.facts.change, query)

    def may_have_new_approval(self, evaluation: Evaluation) -> bool:
        """Whether a pending request is worth a live read, since the cache may lack an Approval.

        Another replica may have just let a Helm uninstallation begin, which must then finish.
        """
        verdict = evaluation.verdict
        if not isinstance(verdict, AwaitingApproval):
            return False
        request = verdict.change_request
        return request.meta.name in self._recent_approvals or request.uninstallation is not None

    async def build_answer(self, admission: Admission, evaluation: Evaluation) -> AdmissionAnswer:
        """Step 4. Decides again if another webhook call has just opened the change request."""
        for _ in range(_MAX_ATTEMPTS_TO_OPEN):
            if denied := deny_if_approval_is_impossible(admission.request, evaluation):
                return denied
            verdict = evaluation.verdict
            if isinstance(verdict, AllowVerdict):
                return await answer_allow(admission, evaluation, verdict)
            match await answer_denial(admission, self._opener, evaluation.facts, verdict):
                case AdmissionAnswer() as answer:
                    warnings = (*answer.warnings, *evaluation.findings.warnings)
                    return replace(answer, warnings=warnings)
                case ChangeRequest() as already_open:  # It may even be approved by now.
                    evaluation = await self.decide_again(admission, evaluation, already_open)
        raise CannotDecideError(CONTENDED)


def _must_count_losses_first(evaluation: Evaluation) -> bool:
    """Whether a new change request's environments may depend on what is deleted with the target.

    For example, a Deployment that owns PVCs is also covered by environments that protect only data.
    An allow needs no count in step 2: step 3 counts, and can turn it into a denial. That is how an
    unprotected object that owns a PVC is denied.

    A namespace's environments depend only on its labels, so its PVCs are counted later, when the
    change request is opened.
    """
    change = evaluation.facts.change
    return (
        isinstance(evaluation.verdict, NeedsChangeRequest)
        and isinstance(change, Deletion)
        and change.kind != NAMESPACES
        and must_count_losses(change.target)
    )
