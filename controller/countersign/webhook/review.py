"""Takes one admission review from the request to the answer, in five steps:

1. Identify the requester, and classify the request.
2. Decide from the cache.
3. Before an allow, decide again from a live read (invariant 6).
4. Build the answer. For a denial, open the change request. For an allow, copy to the history what
   the write destroys.
5. Record the decision (invariant 11).

A review never raises: every error becomes a denial (invariant 1).
"""

import logging
from collections.abc import Mapping
from dataclasses import replace

from countersign.api.types import Losses, Target
from countersign.cache.views import LiveReadQuery, LiveReadResult
from countersign.decision import denial
from countersign.decision.classify import (
    ApprovalCreation,
    ConfigResourceWrite,
    Deletion,
    NamespaceRelabel,
    PodExec,
    ScaleToZero,
    StatefulSetShrink,
    UnprotectedRequest,
    UnrecognizedRequest,
    classify_request,
)
from countersign.decision.request import Request
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.decision.snapshot import Snapshot
from countersign.decision.verdict import AllowVerdict, Denial, DenyVerdict
from countersign.kube.errors import CannotDecideError, CountersignError, UnknownNamespaceError
from countersign.webhook.agent_rules import (
    AgentRuleEvaluator,
    add_rule_name_to_logs,
    deny_by_rule_needing_no_lookup,
)
from countersign.webhook.allows import build_allow_response, wait_until_history_can_record_deletion
from countersign.webhook.annotations import add_audit_annotations_and_log_fields
from countersign.webhook.approvals import ApprovalValidator, RecentApprovals
from countersign.webhook.change_requests import ChangeRequestOpener
from countersign.webhook.denials import (
    build_deny_response,
    deny_after_error,
    deny_invalid_custom_resource,
)
from countersign.webhook.dependencies import LIVE_READ_TIMEOUT, WebhookDependencies
from countersign.webhook.evaluate import (
    ChangeEvaluator,
    Evaluation,
    ProtectedRequest,
    is_denied_as_forbidden,
    list_objects_to_read_uncached,
    must_count_pvcs_before_deciding,
)
from countersign.webhook.live_decision import (
    CONTENDED,
    MAX_LIVE_READS,
    count_lost_volumes_and_load_balancers,
    decide_from_uncached_read,
)
from countersign.webhook.scale_down import (
    classify_scale_to_zero_request,
    classify_statefulset_scale_down,
)

_log = logging.getLogger(__name__)


class AdmissionPipeline:
    """The service that answers admission reviews at /validate and /rules."""

    def __init__(
        self,
        dependencies: WebhookDependencies,
        evaluator: ChangeEvaluator,
        opener: ChangeRequestOpener,
        agent_rules: AgentRuleEvaluator,
    ) -> None:
        self._agent_rules = agent_rules
        self._dependencies = dependencies
        self._evaluator = evaluator
        self._opener = opener
        self._recent_approvals = RecentApprovals(dependencies.clock)
        self._approvals = ApprovalValidator(dependencies, self._recent_approvals)

    def ready(self) -> str:
        """Return why the service cannot answer reviews now, or "" if it is ready."""
        try:
            self._dependencies.state.snapshot()
        except CannotDecideError as error:
            return str(error)
        return ""

    async def answer_admission_request(
        self, request: Request, *, deadline: float, rules: bool = False
    ) -> AdmissionAnswer:
        """`deadline` is in seconds on the monotonic clock.

        `rules`: the API server sent the request because it matches an agent rule.
        """
        started = self._dependencies.clock.monotonic()
        # steps 1 to 4: classify the request and decide
        answer = await self._decide_or_deny_on_error(request, deadline, rules=rules)
        # step 5: record the decision
        return self._record_decision(request, answer, started)

    async def _decide_or_deny_on_error(
        self, request: Request, deadline: float, *, rules: bool
    ) -> AdmissionAnswer:
        history = self._dependencies.history
        try:
            answer = await self._decide_admission_request(request, deadline, rules=rules)
            if answer.allowed and history is not None:
                answer = await history.record_decided_write(request, answer)
        except CannotDecideError as error:
            response = denial.deny_on_internal_error(str(error))
        except CountersignError as error:
            response = denial.deny_invalid_resource((str(error),))
        except Exception:  # noqa: BLE001  # fail closed: every error is a denial (invariant 1)
            _log.exception("review %s failed", request.uid)
            response = denial.deny_on_internal_error("an internal error; see the webhook's log.")
        else:
            return answer
        return deny_after_error(self._dependencies, request, response)

    async def _decide_admission_request(
        self, request: Request, deadline: float, *, rules: bool
    ) -> AdmissionAnswer:
        # step 1: classify the request
        protected = await self._classify_request(request, deadline, rules=rules)
        if isinstance(protected, AdmissionAnswer):
            return protected
        request = protected.request
        evaluation = await self._decide_from_cache(
            protected, deadline
        )  # step 2: decide from the cache
        if evaluation.findings.errors and not is_denied_as_forbidden(evaluation):
            return deny_invalid_custom_resource(request, evaluation)
        # step 3: before allowing anything, confirm it with an uncached read from the API server
        evaluation, live_read = await self._confirm_verdict_with_uncached_read(
            request, evaluation, deadline
        )
        # step 4: deny, and create the change request
        answer = await self._build_admission_response(request, evaluation, live_read, deadline)
        return add_rule_name_to_logs(answer, protected.rule) if protected.rule else answer

    async def _classify_request(
        self, request: Request, deadline: float, *, rules: bool
    ) -> ProtectedRequest | AdmissionAnswer:
        """Step 1. Returns the answer at once if no approval could change it."""
        snapshot = self._dependencies.state.snapshot()
        # Check the rules that forbid an agent's request outright at /validate too, so that no
        # reviewer is asked to approve a forbidden request.
        if response := deny_by_rule_needing_no_lookup(request, snapshot):
            return response
        if rules:
            return await self._apply_agent_rules(request, deadline)
        match classify_request(request):
            case (Deletion() | NamespaceRelabel() | ConfigResourceWrite()) as change:
                return ProtectedRequest(request, change, snapshot)
            case StatefulSetShrink() as change:
                return await classify_statefulset_scale_down(
                    self._dependencies, request, change, snapshot, deadline
                )
            case ScaleToZero(target=target):
                return await classify_scale_to_zero_request(
                    self._dependencies, request, target, snapshot, deadline
                )
            case PodExec():
                return await self._apply_agent_rules(request, deadline)
            case ApprovalCreation():
                return await self._validate_approval(request, deadline)
            case UnprotectedRequest():
                return add_audit_annotations_and_log_fields(
                    request, snapshot, AllowVerdict(Reason.NOT_GUARDED)
                )
            case UnrecognizedRequest(why=why):
                return add_audit_annotations_and_log_fields(
                    request,
                    snapshot,
                    DenyVerdict(Reason.UNKNOWN),
                    answer=denial.deny_unrecognized_request(why),
                )

    async def _apply_agent_rules(
        self, request: Request, deadline: float
    ) -> ProtectedRequest | AdmissionAnswer:
        timeout = self._dependencies.compute_step_timeout(deadline, LIVE_READ_TIMEOUT)
        result = await self._agent_rules.evaluate_rules(request, timeout=timeout)
        if isinstance(result, AdmissionAnswer):
            return result
        return ProtectedRequest(request, result.access, result.snapshot, result.rule)

    async def _validate_approval(self, request: Request, deadline: float) -> AdmissionAnswer:
        if request.object is None:
            response = denial.deny_unrecognized_request(
                "The Approval is missing from the review. Report this to your platform team."
            )
            return deny_after_error(self._dependencies, request, response)
        approval = self._dependencies.parsers.parse_approval(request.object)
        return await self._approvals.validate_approval(request, approval, deadline)

    async def _decide_from_cache(
        self, protected_request: ProtectedRequest, deadline: float
    ) -> Evaluation:
        """Step 2. For a new change request, the PVCs that would be lost determine which
        environments apply, so they are counted first.
        """
        evaluation = await self._evaluate(protected_request, {}, deadline)
        if not must_count_pvcs_before_deciding(evaluation):
            return evaluation
        lost = await count_lost_volumes_and_load_balancers(self._dependencies, evaluation, deadline)
        refreshed = replace(protected_request, snapshot=self._dependencies.state.snapshot())
        return await self._evaluate(refreshed, {protected_request.change.target: lost}, deadline)

    async def _evaluate(
        self, protected: ProtectedRequest, losses: Mapping[Target, Losses], deadline: float
    ) -> Evaluation:
        """A request can arrive before the watch event of its new namespace. That namespace is then
        read from the API server.
        """

        def evaluate(snapshot: Snapshot) -> Evaluation:
            now = self._dependencies.clock.now()
            return self._evaluator.evaluate_change(
                protected.request, protected.change, snapshot, now, losses
            )

        try:
            return evaluate(protected.snapshot)
        except UnknownNamespaceError as error:
            query = LiveReadQuery(namespace=error.namespace)
        timeout = self._dependencies.compute_step_timeout(deadline, LIVE_READ_TIMEOUT)
        live_read = await self._dependencies.live.read_live(query, timeout=timeout)
        return evaluate(live_read.snapshot)

    async def _confirm_verdict_with_uncached_read(
        self, request: Request, evaluation: Evaluation, deadline: float
    ) -> tuple[Evaluation, LiveReadResult | None]:
        """Step 3. A denial needs no live read, unless the cache may lack a new Approval."""
        if isinstance(evaluation.verdict, DenyVerdict) and not self._has_new_approval(
            evaluation.verdict
        ):
            return evaluation, None
        dependencies, evaluator = self._dependencies, self._evaluator
        evaluation, live_read = await decide_from_uncached_read(
            dependencies,
            evaluator,
            request,
            evaluation,
            list_objects_to_read_uncached(evaluation),
            deadline,
        )
        if not await wait_until_history_can_record_deletion(
            dependencies, request, evaluation, deadline
        ):
            return evaluation, live_read
        # A reviewer may have rejected the change request while we waited.
        return await decide_from_uncached_read(
            dependencies,
            evaluator,
            request,
            evaluation,
            list_objects_to_read_uncached(evaluation),
            deadline,
        )

    def _has_new_approval(self, verdict: Denial) -> bool:
        return (
            verdict.reason is Reason.PENDING
            and verdict.change_request is not None
            and verdict.change_request.meta.name in self._recent_approvals
        )

    async def _build_admission_response(
        self,
        request: Request,
        evaluation: Evaluation,
        live_read_result: LiveReadResult | None,
        deadline: float,
    ) -> AdmissionAnswer:
        """Step 4. If another replica opened the change request first, decide again with it."""
        dependencies = self._dependencies
        for _ in range(MAX_LIVE_READS):
            verdict = evaluation.verdict
            if isinstance(verdict, AllowVerdict):
                if live_read_result is None:
                    raise CannotDecideError("an allow without a live look")
                return await build_allow_response(
                    dependencies, request, evaluation, verdict, live_read_result, deadline
                )
            result = await build_deny_response(
                dependencies, self._opener, request, evaluation, verdict, deadline
            )
            if isinstance(result, AdmissionAnswer):
                return replace(result, warnings=(*result.warnings, *evaluation.findings.warnings))
            evaluation, live_read_result = await decide_from_uncached_read(
                dependencies, self._evaluator, request, evaluation, result, deadline
            )
        raise CannotDecideError(CONTENDED)

    def _record_decision(
        self, request: Request, answer: AdmissionAnswer, started_at: float
    ) -> AdmissionAnswer:
        """Step 5. If the decision log cannot be written, the request is denied."""
        dependencies, metrics = self._dependencies, self._dependencies.metrics
        seconds = dependencies.clock.monotonic() - started_at
        answer = dependencies.record_decision(request, answer, seconds) or deny_after_error(
            dependencies,
            request,
            denial.deny_on_internal_error("the decision could not be recorded."),
        )
        metrics.observe_decision(
            allowed=answer.allowed, reason=answer.reason.value, seconds=seconds
        )
        if "rule" in answer.audit and not answer.allowed and not request.dry_run:
            metrics.count_rule_denial(answer.audit["rule"])
        if answer.reason is Reason.AUDIT and not request.dry_run:
            metrics.count_audit_mode_allow(answer.audit["environments"].split(","))
        return answer
