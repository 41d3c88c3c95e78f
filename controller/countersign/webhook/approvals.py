"""Validates a new Approval at admission, so that its author is told exactly why it is invalid."""

import logging
from typing import Final

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import Approval, ChangeRequest
from countersign.cache.views import LiveReadQuery
from countersign.decision import denial
from countersign.decision.new_approval import validate_new_approval
from countersign.decision.observation import NOTHING_SEEN, TargetObservation, observe_target
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.decision.verdict import AllowVerdict, DenyVerdict
from countersign.decision.votes import ApprovalRefused, compute_rejection_digest
from countersign.decision_log.proofs.writer import build_proof
from countersign.kube.api import Clock
from countersign.kube.errors import CannotDecideError
from countersign.webhook.admission import Admission
from countersign.webhook.annotations import add_log_fields, annotate_answer, build_allow

_log: Final = logging.getLogger(__name__)

_NOTE_TIMEOUT: Final = 2.0
_RECENT_SECONDS: Final = 1.0
"""How long an Approval counts as recent. A watch normally delivers it within milliseconds."""


class RecentApprovals:
    """The change requests for which this replica has just accepted an Approval.

    The cache may not have that Approval yet, so this replica does a live read before it denies the
    change as pending again. Other replicas deny until their cache has it.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._approved_at: dict[str, float] = {}

    def add(self, request_name: str) -> None:
        now = self._clock.monotonic()
        self._approved_at = {
            name: at for name, at in self._approved_at.items() if now - at < _RECENT_SECONDS
        }
        self._approved_at[request_name] = now

    def __contains__(self, request_name: str) -> bool:
        approved_at = self._approved_at.get(request_name, float("-inf"))
        return self._clock.monotonic() - approved_at < _RECENT_SECONDS


async def validate_approval(
    admission: Admission, approval: Approval, recent: RecentApprovals
) -> AdmissionAnswer:
    """Allow an Approval if it is valid after a live read, and note its request in `recent`."""
    request = admission.request
    name = approval.change_request
    live_read = await admission.read_live(LiveReadQuery(requests=(name,)))
    snapshot = live_read.snapshot
    change_request = snapshot.requests.get(name)
    is_rejection = approval.verdict is ReviewerVerdict.REJECT
    log_fields: dict[str, object] = {"changeRequest": name, "verdict": approval.verdict.value}
    now = admission.dependencies.clock.now()
    seen = NOTHING_SEEN
    if change_request is not None and not is_rejection:
        seen = await _observe_target(admission, change_request)
    try:
        vote = validate_new_approval(approval, change_request, request.user, snapshot, now, seen)
    except ApprovalRefused as error:
        answer = denial.deny_invalid_resource((str(error),), error.fault, error.signature)
        answer = annotate_answer(request, snapshot, DenyVerdict(Reason.INVALID), answer)
        fault = error.fault.value
        return add_log_fields(answer, {**log_fields, "fault": fault}, {"fault": fault})
    if is_rejection and not request.dry_run:
        await _note_verified_rejection(admission, approval)
    recent.add(name)
    answer = build_allow(request, snapshot, AllowVerdict(Reason.ACCEPTED))
    log_fields["reviewers"] = [vote.reviewer]
    if change_request is not None and not request.dry_run:
        log_fields["proof"] = build_proof(approval, change_request)
        log_fields["unsigned"] = {
            "requesterReason": change_request.reason,
            "reviewerComment": approval.comment,
        }
    return add_log_fields(answer, log_fields, {"reviewer": vote.reviewer})


async def _note_verified_rejection(admission: Admission, rejection: Approval) -> None:
    """Note on the change request that this rejection was verified.

    The note keeps it valid if its key is removed before the operator has counted it
    (decision/quorum.py). A failure does not stop the rejection.
    """
    try:
        await admission.dependencies.rejections.note_rejection(
            rejection.change_request,
            compute_rejection_digest(rejection),
            timeout=admission.compute_timeout(_NOTE_TIMEOUT),
        )
    except CannotDecideError as error:
        _log.warning("a verified rejection was not noted: %s", error)


async def _observe_target(admission: Admission, change_request: ChangeRequest) -> TargetObservation:
    try:
        live = await admission.read_target(change_request.target)
    except CannotDecideError:
        # Accept the Approval. This check only spares the reviewer a useless signature: a changed
        # target makes a different act, which the Approval would not cover.
        return NOTHING_SEEN
    return observe_target(live, change_request)
