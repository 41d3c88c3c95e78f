"""Completes the status of a change request whose outcome is known, and writes it."""

import logging
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Final

from countersign.api import sentences
from countersign.api.outcomes import Outcome
from countersign.api.retention import Retention
from countersign.api.status import (
    build_loss_status_fields,
    build_retention_status_fields,
    copy_deletion_impact_fields,
    read_change_request_progress,
    read_retention_from_status,
)
from countersign.api.status_types import Cause
from countersign.api.types import ChangeRequest
from countersign.decision.quorum import RequestState
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import Clock
from countersign.kube.document import Json, JsonObject
from countersign.kube.errors import CountersignError
from countersign.operator.change_request.history_condition import (
    build_history_writable_conditions,
    were_reviewers_told_undo_is_possible,
)
from countersign.operator.change_request.impact import ImpactAnalyzer
from countersign.operator.change_request.recent_rejections import describe_recent_rejections
from countersign.operator.change_request.retainer import DataRetainer
from countersign.operator.change_request.status import (
    FINAL_OUTCOMES,
    RequestOutcome,
    build_approval_status_updates,
    build_change_request_status_update,
    build_outcome_event,
    join_names_with_and,
    list_approvers,
)
from countersign.operator.change_request.vote_log import VoteLog
from countersign.operator.events import ApiEventRecorder
from countersign.operator.reports import Condition
from countersign.operator.status import StatusWriter

_log = logging.getLogger(__name__)

# The outcome of an approved change request whose deletion the history webhook is not yet configured
# to record. It is never written to the status: it lasts two seconds, and the reviewer is waiting
# for the final outcome.
_PREPARING: Final = RequestOutcome(Outcome.PENDING, "")

_IMPACT_RETRY_SECONDS: Final = 15.0


@dataclass(slots=True)
class StatusDraft:
    """The next status of a request, which the steps of `StatusPublisher.publish` fill in."""

    request: ChangeRequest
    state: RequestState
    before: JsonObject
    """The stored status."""
    outcome: RequestOutcome
    fields: Json = field(default_factory=dict)
    conditions: Sequence[Condition] = ()
    is_history_writable: bool | None = None
    """None if the request does not need the history."""


class StatusPublisher:
    def __init__(
        self,
        clock: Clock,
        *,
        statuses: StatusWriter,
        impact: ImpactAnalyzer,
        retainer: DataRetainer,
        event_recorder: ApiEventRecorder,
        vote_log: VoteLog,
    ) -> None:
        self._clock = clock
        self._statuses = statuses
        self._impact = impact
        self._retention = retainer
        self._event_recorder = event_recorder
        self._vote_log = vote_log
        # For each change request: the earliest monotonic time to retry computing what it would
        # delete, after that has failed.
        self._impact_retry_at: dict[str, float] = {}
        # For each open deletion request that the history should record: whether its status says
        # that the history is writable.
        self._reported_writable: dict[str, bool] = {}

    async def publish(self, draft: StatusDraft, snapshot: Snapshot, now: datetime) -> bool:
        """Returns whether the status has the draft's outcome now. Raises CountersignError."""
        await self._report_votes(draft, snapshot)
        await self._add_impact(draft, snapshot)
        await self._check_history(draft, snapshot)
        await self._exclude_terminating_volumes(draft)
        await self._retain_data(draft, snapshot)
        self._limit_promise_to_history(draft, snapshot)
        if draft.outcome is _PREPARING:
            return False
        await self._add_review(draft, snapshot, now)
        draft.fields["rejections"] = []
        if draft.outcome.outcome is Outcome.PENDING:
            draft.fields["rejections"] = describe_recent_rejections(draft.request, snapshot, now)
        return await self._write_status(draft)

    def forget(self, request: ChangeRequest) -> None:
        self._impact_retry_at.pop(request.meta.name, None)

    async def list_outdated_statuses(self, snapshot: Snapshot) -> list[str]:
        """The requests whose status is wrong about whether the history is writable."""
        self._reported_writable = {
            name: was_writable
            for name, was_writable in self._reported_writable.items()
            if name in snapshot.requests
        }
        if not self._reported_writable:
            return []
        is_writable = not await self._retention.get_history_write_error()
        return [name for name, said in self._reported_writable.items() if said != is_writable]

    async def _report_votes(self, draft: StatusDraft, snapshot: Snapshot) -> None:
        approvals = snapshot.approvals.get(draft.request.meta.name, ())
        self._vote_log.record_new_votes(approvals, draft.state.tally)
        for report in build_approval_status_updates(draft.request, draft.state, snapshot):
            await self._statuses.write_status(report)

    async def _add_impact(self, draft: StatusDraft, snapshot: Snapshot) -> None:
        """Adds the fields that `copy_deletion_impact_fields` names, which are computed only once.

        It adds none if the cluster cannot be read now, so that a later pass tries again.
        """
        request = draft.request
        if read_change_request_progress(draft.before).has_losses:
            draft.fields.update(copy_deletion_impact_fields(draft.before))
            return
        if request.operation != "DELETE":
            draft.fields.update(impact={}, losses=[])
            return
        now = self._clock.monotonic()
        if now < self._impact_retry_at.get(request.meta.name, now):
            return
        try:
            impact = await self._impact.count_contained_objects(request.target)
            losses = await self._impact.describe_permanent_data_losses(request.target)
            retention = await self._retention.plan_data_retention(request, snapshot, losses)
        except CountersignError as error:
            self._impact_retry_at[request.meta.name] = now + _IMPACT_RETRY_SECONDS
            name = request.target.name
            _log.warning("counting what the deletion of %s would destroy failed: %s", name, error)
            return
        draft.fields["impact"] = dict(impact)
        draft.fields.update(build_loss_status_fields(losses))
        draft.fields.update(build_retention_status_fields(retention))

    async def _check_history(self, draft: StatusDraft, snapshot: Snapshot) -> None:
        """If the history should record the deletion, finds out whether it can be written."""
        name = draft.request.meta.name
        if not (
            read_change_request_progress(draft.fields).has_retention
            and draft.outcome.outcome not in FINAL_OUTCOMES
            and self._retention.should_history_record_deletion(draft.request, snapshot)
        ):
            self._reported_writable.pop(name, None)
            return
        error = await self._retention.get_history_write_error()
        draft.conditions = build_history_writable_conditions(draft.before, error)
        draft.is_history_writable = not error
        self._reported_writable[name] = not error

    async def _exclude_terminating_volumes(self, draft: StatusDraft) -> None:
        promised = read_retention_from_status(draft.fields)
        if draft.outcome.outcome in FINAL_OUTCOMES:
            return
        try:
            retention = await self._retention.exclude_terminating_volumes(draft.request, promised)
        except CountersignError as error:
            _log.warning("checking the volumes of %s failed: %s", draft.request.target.name, error)
            return
        if retention != promised:
            draft.fields.update(build_retention_status_fields(retention))

    async def _retain_data(self, draft: StatusDraft, snapshot: Snapshot) -> None:
        """Retain the data before the deletion counts as approved.

        Until then, the webhook denies the deletion.
        """
        request = draft.request
        outcome = draft.outcome.outcome
        if request.operation != "DELETE" or outcome is Outcome.PENDING:
            return
        was_approved = read_change_request_progress(draft.before).outcome == Outcome.APPROVED
        retention = read_retention_from_status(draft.fields)
        usable_until = draft.state.tally.usable_until
        if outcome is Outcome.APPROVED and usable_until is not None:
            approvers = list_approvers(request, draft.state, snapshot)
            is_promised = were_reviewers_told_undo_is_possible(draft.conditions)
            try:
                retention = await self._retention.retain_data_of_approved_deletion(
                    request, approvers, usable_until, snapshot, retention, is_promised=is_promised
                )
                if not (was_approved or self._retention.is_ready_for_deletion(request, snapshot)):
                    draft.outcome = _PREPARING
            except CountersignError as error:
                _log.warning("keeping the data of %s failed: %s", request.target.name, error)
                if not was_approved:
                    names = join_names_with_and(approvers)
                    message = sentences.render_retention_failure(names, str(error))
                    draft.outcome = RequestOutcome(
                        Outcome.PENDING, message, cause=Cause.RETENTION_FAILED
                    )
        elif self._retention.is_data_retained(request):
            # Leave `status.kept` (what can be restored) as it is. If the deletion never happened,
            # it is cleared when the retention ends.
            pass
        elif outcome in (Outcome.REJECTED, Outcome.EXPIRED):
            retention = Retention()  # the deletion never happened
        elif not was_approved:  # the deletion happened before the operator could retain any volume
            covers_all_objects = retention.covers_all_objects and not retention.objects
            retention = Retention(lost=retention.lost, covers_all_objects=covers_all_objects)
        if retention != Retention() or read_change_request_progress(draft.fields).has_retention:
            draft.fields.update(build_retention_status_fields(retention))

    def _limit_promise_to_history(self, draft: StatusDraft, snapshot: Snapshot) -> None:
        """Lets the status say that objects can be restored only while the history is writable."""
        if draft.is_history_writable is None:
            return
        promised = read_retention_from_status(draft.fields)
        retention = self._retention.adjust_retention_for_history_health(
            draft.request, snapshot, promised, is_history_writable=draft.is_history_writable
        )
        draft.fields.update(build_retention_status_fields(retention))

    async def _add_review(self, draft: StatusDraft, snapshot: Snapshot, now: datetime) -> None:
        has_review = read_change_request_progress(draft.before).has_review
        has_losses = read_change_request_progress(draft.fields).has_losses
        if has_losses and not has_review and draft.outcome.outcome not in FINAL_OUTCOMES:
            review = await self._impact.build_review_status(draft.request, snapshot, now)
            draft.fields["review"] = review

    async def _write_status(self, draft: StatusDraft) -> bool:
        request = draft.request
        report = build_change_request_status_update(
            request, draft.state, draft.outcome, draft.fields
        )
        report = replace(report, conditions=(*report.conditions, *draft.conditions))
        is_new_outcome = read_change_request_progress(draft.before).outcome != draft.outcome.outcome
        is_written = await self._statuses.write_status(report)
        if is_written and is_new_outcome:
            await self._event_recorder.record_event(build_outcome_event(request, draft.outcome))
        return is_written or not is_new_outcome
