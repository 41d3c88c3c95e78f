"""Validates a new Approval at admission, so that its author is told exactly why it is invalid."""

import logging
from typing import Final

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import Approval, ChangeRequest
from countersign.cache.views import LiveReadQuery
from countersign.decision import denial
from countersign.decision.new_approval import validate_new_approval
from countersign.decision.request import Request
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.decision.scale_to_zero import check_target_unchanged
from countersign.decision.verdict import AllowVerdict, DenyVerdict
from countersign.decision.votes import ApprovalRefused, compute_rejection_digest
from countersign.kube.api import Clock
from countersign.kube.errors import CannotDecideError
from countersign.webhook.annotations import add_audit_annotations_and_log_fields, add_log_fields
from countersign.webhook.dependencies import LIVE_READ_TIMEOUT, WebhookDependencies

_log: Final = logging.getLogger(__name__)

_NOTE_TIMEOUT: Final = 2.0
_RECENT_SECONDS: Final = 1.0
"""How long an Approval counts as recent. A watch normally delivers it within milliseconds."""


class RecentApprovals:
    """The change requests that have just received an Approval, which may not be in the cache yet.

    The webhook does a live read for these before it denies the change again.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._approved_at: dict[str, float] = {}

    def add(self, request_name: str) -> None:
        now = self._clock.monotonic()
        self._approved_at = {
            name: at for name, at in self._approved_at.items() if now - at < _RECENT_SECONDS
        } | {request_name: now}

    def __contains__(self, request: str) -> bool:
        return (
            self._clock.monotonic() - self._approved_at.get(request, float("-inf"))
            < _RECENT_SECONDS
        )


class ApprovalValidator:
    def __init__(
        self, dependencies: WebhookDependencies, recent_approvals: RecentApprovals
    ) -> None:
        self._dependencies = dependencies
        self._recent_approvals = recent_approvals

    async def validate_approval(
        self, request: Request, approval: Approval, deadline: float
    ) -> AdmissionAnswer:
        asked = LiveReadQuery(requests=(approval.change_request,))
        live_read = await self._dependencies.live.read_live(
            asked, timeout=self._dependencies.compute_step_timeout(deadline, LIVE_READ_TIMEOUT)
        )
        change_request = live_read.snapshot.requests.get(approval.change_request)
        log_fields: dict[str, object] = {
            "changeRequest": approval.change_request,
            "verdict": approval.verdict.value,
        }
        try:
            vote = validate_new_approval(
                approval,
                change_request,
                request.user,
                live_read.snapshot,
                self._dependencies.clock.now(),
            )
            if change_request is not None and approval.verdict is not ReviewerVerdict.REJECT:
                await self._check_target_unchanged(change_request, deadline)
        except ApprovalRefused as refused:
            answer = denial.deny_invalid_resource((str(refused),), refused.fault, refused.signature)
            answer = add_audit_annotations_and_log_fields(
                request, live_read.snapshot, DenyVerdict(Reason.INVALID), answer=answer
            )
            return add_log_fields(
                answer, {**log_fields, "fault": refused.fault.value}, {"fault": refused.fault.value}
            )
        if approval.verdict is ReviewerVerdict.REJECT and not request.dry_run:
            await self._note_verified_rejection(approval, deadline)
        self._recent_approvals.add(approval.change_request)
        answer = add_audit_annotations_and_log_fields(
            request, live_read.snapshot, AllowVerdict(Reason.ACCEPTED)
        )
        return add_log_fields(
            answer, {**log_fields, "reviewers": [vote.reviewer]}, {"reviewer": vote.reviewer}
        )

    async def _note_verified_rejection(self, rejection: Approval, deadline: float) -> None:
        """Keeps the rejection valid if its key is removed before the operator has counted it. A
        failure does not stop the rejection.
        """
        try:
            await self._dependencies.rejections.note_rejection(
                rejection.change_request,
                compute_rejection_digest(rejection),
                timeout=self._dependencies.compute_step_timeout(deadline, _NOTE_TIMEOUT),
            )
        except CannotDecideError as error:
            _log.warning("a verified rejection was not noted: %s", error)

    async def _check_target_unchanged(self, change_request: ChangeRequest, deadline: float) -> None:
        """Raises ApprovalRefused if the target has changed since its deletion was requested."""
        try:
            live = await self._dependencies.live.read_target(
                change_request.target,
                timeout=self._dependencies.compute_step_timeout(deadline, LIVE_READ_TIMEOUT),
            )
        except CannotDecideError:
            # accept the Approval: the webhook checks again that the object is unchanged when it
            # decides on the deletion
            return
        check_target_unchanged(change_request, live)
