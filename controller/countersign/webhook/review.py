"""Takes one admission review from the request to the answer, in six steps:

1. Classify the request. Four kinds of request are answered here: one that lacks write access
   (write_access.py), a new Approval (approvals.py), one that an agent rule denies, and one that is
   not protected.
2. Decide from the cache (decider.py).
3. Before an allow, decide again from a live read (invariant "only after a live read").
4. Build the answer. If the change lacks approval, open its change request (denials.py). If the
   data of a deletion must be retained, allow it only once that is done (allows.py).
5. Let the history record an allowed deletion or `exec`. If it cannot, a deletion may still be denied.
6. Record the decision in the decision log (invariant "every decision is recorded").

The history is the store from which `undo` restores objects (features/undo/history). An approved
deletion whose data must be retained reaches it before step 5, which then has nothing to copy:
step 3 waits until the history is ready for everything that goes with the target, and step 4 records
the target.

An error that ends a step becomes a denial (invariant "denied unless a rule allows it"). Only a
revocation is allowed if we cannot decide on it (invariant "fail closed").
"""

import logging
from typing import Final, Protocol

from countersign.api.protected_kinds import NAMESPACES
from countersign.api.types import Target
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
from countersign.decision.identify import Agent
from countersign.decision.request import Operation, Request
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.decision.verdict import AllowVerdict, DenyVerdict
from countersign.kube.errors import CannotDecideError, CountersignError
from countersign.webhook.admission import LIVE_READ_TIMEOUT, Admission
from countersign.webhook.agent_rules import AgentRuleEvaluator, deny_by_unconditional_rule
from countersign.webhook.annotations import annotate_answer, build_allow
from countersign.webhook.approvals import RecentApprovals, validate_approval
from countersign.webhook.decider import ChangeDecider
from countersign.webhook.denials import annotate_if_possible, answer_after_error
from countersign.webhook.dependencies import WebhookDependencies
from countersign.webhook.evaluate import ProtectedRequest
from countersign.webhook.scale_down import classify_scale_down, classify_scale_to_zero
from countersign.webhook.write_access import WriteAccessCheck

_log = logging.getLogger(__name__)

_UNRECORDED: Final = denial.deny_on_internal_error("the decision could not be recorded.")


class UninstallationVerdicts(Protocol):
    async def find_denial_of_deletion(self, request: Request) -> AdmissionAnswer | None:
        """The denial of a deletion that belongs to a denied `helm uninstall` (uninstallations.py)."""


class AdmissionPipeline:
    """The service that answers admission reviews at /validate, /rules and /access."""

    def __init__(
        self,
        dependencies: WebhookDependencies,
        decider: ChangeDecider,
        agent_rules: AgentRuleEvaluator,
        write_access: WriteAccessCheck,
        recent_approvals: RecentApprovals,
        uninstallations: UninstallationVerdicts | None = None,
    ) -> None:
        self._agent_rules = agent_rules
        self._dependencies = dependencies
        self._decider = decider
        self._write_access = write_access
        self._recent_approvals = recent_approvals
        self._uninstallations = uninstallations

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
        answer = await self.decide(admission, rules=rules)  # Steps 1 to 5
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

    async def decide(self, admission: Admission, *, rules: bool) -> AdmissionAnswer:
        """Run steps 1 to 5, and turn every error into a denial, except for a revocation."""
        try:
            verdicts = self._uninstallations
            if verdicts and (denied := await verdicts.find_denial_of_deletion(admission.request)):
                return denied
            if admission.request.is_access_check:  # The other calls make their copies as usual.
                return await self._write_access.answer(admission)
            answer = await self._build_answer(admission, rules=rules)  # Steps 1 to 4
            answer = await self._copy_to_history(admission.request, answer, rules=rules)  # Step 5
        except CannotDecideError as error:
            answer = denial.deny_on_internal_error(str(error))
        except CountersignError as error:
            answer = denial.deny_invalid_resource((str(error),))
        except Exception:  # noqa: BLE001  # fail closed: every error is a denial
            _log.exception("review %s failed", admission.request.uid)
            answer = denial.deny_on_internal_error("an internal error; see the webhook's log.")
        else:
            return answer
        return answer_after_error(admission, answer)

    async def _build_answer(self, admission: Admission, *, rules: bool) -> AdmissionAnswer:
        # Step 1: classify the request, and answer it unless it is a protected change
        protected = await self._classify_or_answer(admission, rules=rules)
        if isinstance(protected, AdmissionAnswer):
            return protected
        return await self._decider.answer(admission, protected)  # Steps 2 to 4

    async def _classify_or_answer(
        self, admission: Admission, *, rules: bool
    ) -> ProtectedRequest | AdmissionAnswer:
        """Step 1. Returns the protected change for step 2, or the answer to any other request."""
        request = admission.request
        # The API server selects a Namespace by its new labels, so /access misses one that leaves.
        may_leave = request.kind == NAMESPACES and request.operation is Operation.UPDATE
        if answer := await self._write_access.find_denial(admission, confirms_allow=may_leave):
            return answer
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

    async def _copy_to_history(
        self, request: Request, answer: AdmissionAnswer, *, rules: bool
    ) -> AdmissionAnswer:
        """Step 5. A deletion at /rules also reaches /history or /validate, which record it."""
        history = self._dependencies.history
        if history is None or not answer.allowed:
            return answer
        if rules and request.operation is Operation.DELETE:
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
