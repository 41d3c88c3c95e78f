"""Takes one admission review from the request to the answer, in six steps:

1. Classify the request. Three kinds of request are answered here: a new Approval (approvals.py),
   one that an agent rule denies, and one that is not protected.
2. Decide from the cache.
3. Before an allow, decide again from a live read (invariant 6).
4. Build the answer. If the change lacks approval, open its change request (denials.py). If the
   data of a deletion must be retained, allow it only once that is done (allows.py).
5. Let the history copy what an allowed write destroys. If it cannot, the write may still be denied.
6. Record the decision in the decision log (invariant 11).

The history is the store from which `undo` restores objects (features/undo/history). An approved
deletion whose data must be retained reaches it before step 5, which then has nothing to copy:
step 3 waits until the history is ready for everything that goes with the target, and step 4 records
the target.

An error that ends a step becomes a denial (invariant 1). Only a revocation is allowed if we cannot
decide on it (invariant 8).
"""

import logging
from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from countersign.api.protected_kinds import NAMESPACES, must_count_losses
from countersign.api.types import ChangeRequest, Losses, Target
from countersign.cache.views import LiveReadQuery
from countersign.decision import denial
from countersign.decision.classify import (
    ApprovalCreation,
    ConfigResourceWrite,
    Deletion,
    NamespaceRelabel,
    PodExec,
    ProtectedChange,
    ScaleToZero,
    StatefulSetShrink,
    UnprotectedRequest,
    UnrecognizedRequest,
    classify_request,
)
from countersign.decision.identify import Agent
from countersign.decision.request import Request
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.decision.snapshot import Snapshot
from countersign.decision.verdict import (
    AllowVerdict,
    AwaitingApproval,
    Denial,
    DenyVerdict,
    Forbidden,
    NeedsChangeRequest,
)
from countersign.kube.errors import CannotDecideError, CountersignError, UnknownNamespaceError
from countersign.webhook.admission import LIVE_READ_TIMEOUT, Admission
from countersign.webhook.agent_rules import (
    AgentRuleEvaluator,
    add_rule_name_to_logs,
    deny_by_unconditional_rule,
)
from countersign.webhook.allows import answer_allow, deny_until_retained, wait_for_history
from countersign.webhook.annotations import annotate_answer, build_allow
from countersign.webhook.approvals import RecentApprovals, validate_approval
from countersign.webhook.change_requests import ChangeRequestOpener
from countersign.webhook.denials import (
    annotate_if_possible,
    answer_after_error,
    answer_denial,
    count_losses,
    deny_if_approval_is_impossible,
    deny_invalid_custom_resource,
)
from countersign.webhook.dependencies import WebhookDependencies
from countersign.webhook.evaluate import (
    ChangeEvaluator,
    Evaluation,
    ProtectedRequest,
)
from countersign.webhook.live_decision import (
    CONTENDED,
    build_live_query,
    decide_live,
)
from countersign.webhook.scale_down import (
    classify_scale_down,
    classify_scale_to_zero,
)

_log = logging.getLogger(__name__)

_MAX_ATTEMPTS_TO_OPEN: Final = 4
"""How often step 4 tries to open a change request, while other calls keep opening it first."""

_UNRECORDED: Final = denial.deny_on_internal_error("the decision could not be recorded.")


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

    def check_readiness(self) -> str:
        """Return why the service cannot answer reviews now, or "" if it is ready."""
        try:
            self._dependencies.state.snapshot()
        except CannotDecideError as error:
            return str(error)
        return ""

    async def answer_admission_request(
        self, request: Request, *, deadline: float, rules: bool = False
    ) -> AdmissionAnswer:
        """Decide, record and answer before `deadline`, in seconds on the monotonic clock.

        The API server sends a request to /validate if it may be a protected change, and to /rules
        if it matches an agent rule (agent_rules/table.py). `rules` is true for the second.
        """
        started = self._dependencies.clock.monotonic()
        admission = Admission(request, deadline, self._dependencies)
        answer = await self._fail_closed(admission, rules=rules)  # Steps 1 to 5
        return self._record(admission, answer, started)  # Step 6

    def deny_oversized_request(self, header: Request) -> AdmissionAnswer | None:
        """Deny and record an agent's request whose objects do not fit into memory.

        For anybody else, the webhook's failure policy decides, so the result is None.
        """
        try:
            snapshot = self._dependencies.state.snapshot()
        except CannotDecideError:
            return None
        who = snapshot.identify(header.user)
        if not isinstance(who, Agent):
            return None
        namespace = "" if header.kind == NAMESPACES else header.namespace
        target = Target(header.group, "", header.resource, header.target_name, namespace)
        context = denial.DenialContext(who, header.operation, target, snapshot.cluster.name)
        answer = denial.deny_unreadable_object(context, "it has too many values, or is too large")
        answer = annotate_answer(header, snapshot, DenyVerdict(answer.reason), answer)
        now = self._dependencies.clock.monotonic()
        return self._record(Admission(header, now, self._dependencies), answer, now)

    async def _fail_closed(self, admission: Admission, *, rules: bool) -> AdmissionAnswer:
        """Run steps 1 to 5, and turn every error into a denial, except for a revocation."""
        try:
            answer = await self._decide(admission, rules=rules)  # Steps 1 to 4
            answer = await self._copy_to_history(admission.request, answer)  # Step 5
        except CannotDecideError as error:
            answer = denial.deny_on_internal_error(str(error))
        except CountersignError as error:
            answer = denial.deny_invalid_resource((str(error),))
        except Exception:  # noqa: BLE001  # fail closed: every error is a denial (invariant 1)
            _log.exception("review %s failed", admission.request.uid)
            answer = denial.deny_on_internal_error("an internal error; see the webhook's log.")
        else:
            return answer
        return answer_after_error(admission, answer)

    async def _decide(self, admission: Admission, *, rules: bool) -> AdmissionAnswer:
        # Step 1: classify the request, and answer it unless it is a protected change
        protected = await self._classify_or_answer(admission, rules=rules)
        if isinstance(protected, AdmissionAnswer):
            return protected
        # For the subresource `scale`, step 1 has put the whole workload into `old_object`.
        admission = replace(admission, request=protected.request)

        # Step 2: decide from the cache
        evaluation = await self._decide_from_cache(admission, protected.change, protected.snapshot)
        # Nobody should approve an invalid object. If the write is forbidden anyway, say that.
        if evaluation.findings.errors and not isinstance(evaluation.verdict, Forbidden):
            return deny_invalid_custom_resource(admission.request, evaluation)

        # Step 3: recheck an allow, or a denial that a new Approval may have lifted
        verdict = evaluation.verdict
        if isinstance(verdict, AllowVerdict) or self._has_recent_approval(verdict):
            rechecked = await self._recheck_live(admission, evaluation)
            if isinstance(rechecked, AdmissionAnswer):
                return rechecked
            evaluation = rechecked

        # Step 4: build the answer
        answer = await self._build_answer(admission, evaluation)
        if protected.rule:
            return add_rule_name_to_logs(answer, protected.rule)
        return answer

    async def _classify_or_answer(
        self, admission: Admission, *, rules: bool
    ) -> ProtectedRequest | AdmissionAnswer:
        """Step 1. Returns the protected change for step 2, or the answer to any other request."""
        request = admission.request
        snapshot = self._dependencies.state.snapshot()
        # Some agent rules deny whatever they match. Check those first, at both endpoints, so that
        # nobody is asked to approve a request that is forbidden anyway.
        if answer := deny_by_unconditional_rule(request, snapshot):
            return answer
        if rules:
            return await self._apply_agent_rules(admission)
        match classify_request(request):
            case (Deletion() | NamespaceRelabel() | ConfigResourceWrite()) as change:
                return ProtectedRequest(request, change, snapshot)
            case StatefulSetShrink() as change:
                return await classify_scale_down(admission, change, snapshot)
            case ScaleToZero(target=target):
                return await classify_scale_to_zero(admission, target, snapshot)
            case PodExec():
                return await self._apply_agent_rules(admission)
            case ApprovalCreation():
                return await self._validate_approval(admission)
            case UnprotectedRequest():
                return build_allow(request, snapshot, AllowVerdict(Reason.NOT_GUARDED))
            case UnrecognizedRequest(why=why):
                answer = denial.deny_unrecognized_request(why)
                return annotate_answer(request, snapshot, DenyVerdict(Reason.UNKNOWN), answer)

    async def _apply_agent_rules(self, admission: Admission) -> ProtectedRequest | AdmissionAnswer:
        timeout = admission.compute_timeout(LIVE_READ_TIMEOUT)
        result = await self._agent_rules.evaluate_rules(admission.request, timeout=timeout)
        if isinstance(result, AdmissionAnswer):
            return result
        return ProtectedRequest(admission.request, result.access, result.snapshot, result.rule)

    async def _validate_approval(self, admission: Admission) -> AdmissionAnswer:
        document = admission.request.object
        if document is None:
            answer = denial.deny_unrecognized_request(
                "The Approval is missing from the review. Report this to your platform team."
            )
            return answer_after_error(admission, answer)
        approval = self._dependencies.parsers.parse_approval(document)
        return await validate_approval(admission, approval, self._recent_approvals)

    async def _decide_from_cache(
        self, admission: Admission, change: ProtectedChange, snapshot: Snapshot
    ) -> Evaluation:
        """Step 2."""
        evaluation = await self._evaluate(admission, change, snapshot, {})
        if not _must_count_losses_first(evaluation):
            return evaluation
        losses = await count_losses(admission, evaluation.facts)
        snapshot = self._dependencies.state.snapshot()  # The cache may have changed meanwhile.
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
            now = self._dependencies.clock.now()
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
        evaluation = await self._decide_again(admission, evaluation)
        verdict = evaluation.verdict
        if not isinstance(verdict, AllowVerdict):
            return evaluation
        had_to_wait = await wait_for_history(admission, evaluation)
        if not had_to_wait:
            return evaluation
        try:
            # A reviewer may have rejected the change request while we waited.
            return await self._decide_again(admission, evaluation)
        except CannotDecideError as error:
            # The wait may have left this read only a second, so answer with what was true before
            # it. If the error has another cause, the first read of the retry reports it.
            _log.warning(
                "review %s, after waiting for the operator: %s", admission.request.uid, error
            )
            return deny_until_retained(admission, evaluation.facts, verdict)

    async def _decide_again(
        self, admission: Admission, evaluation: Evaluation, also_read: ChangeRequest | None = None
    ) -> Evaluation:
        query = build_live_query(evaluation)
        if also_read:
            query = replace(query, requests=(*query.requests, also_read.meta.name))
        return await decide_live(admission, self._evaluator, evaluation.facts.change, query)

    def _has_recent_approval(self, verdict: Denial) -> bool:
        return (
            isinstance(verdict, AwaitingApproval)
            and verdict.change_request.meta.name in self._recent_approvals
        )

    async def _build_answer(self, admission: Admission, evaluation: Evaluation) -> AdmissionAnswer:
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
                    evaluation = await self._decide_again(admission, evaluation, already_open)
        raise CannotDecideError(CONTENDED)

    async def _copy_to_history(self, request: Request, answer: AdmissionAnswer) -> AdmissionAnswer:
        """Step 5."""
        history = self._dependencies.history
        if history is None or not answer.allowed:
            return answer
        return await history.record_decided_write(request, answer)

    def _record(
        self, admission: Admission, answer: AdmissionAnswer, started: float
    ) -> AdmissionAnswer:
        """Step 6. If the decision log cannot be written, deny all but an allowed revocation."""
        request = admission.request
        seconds = self._dependencies.clock.monotonic() - started
        if recorded := self._dependencies.record_decision(request, answer, seconds):
            answer = recorded
        elif answer.allowed:
            answer = answer_after_error(admission, _UNRECORDED)
        else:
            answer = annotate_if_possible(admission, _UNRECORDED)
        metrics = self._dependencies.metrics
        metrics.observe_decision(
            allowed=answer.allowed, reason=answer.reason.value, seconds=seconds
        )
        if "rule" in answer.audit and not answer.allowed and not request.dry_run:
            metrics.count_rule_denial(answer.audit["rule"])
        if answer.reason is Reason.AUDIT and not request.dry_run:
            metrics.count_audit_mode_allow(answer.audit["environments"].split(","))
        return answer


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
