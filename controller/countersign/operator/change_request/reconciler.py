"""Writes the status of change requests (impact, losses, approvals, outcome), and deletes old ones.

The webhook counts the Approvals itself. From this status it reads only that a request has ended,
and how. That end is final, so the status is what keeps a request from counting again after the keys,
the rules or its target have changed back.

Operator and webhook both use `decision/quorum.py`, so they agree.
"""

import asyncio
import logging
from collections import deque
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Final

from countersign.api import sentences
from countersign.api.digests import compute_write_digest
from countersign.api.names import API_ROOT, REASON_NOT_NEEDED
from countersign.api.outcomes import Outcome, ReviewerVerdict
from countersign.api.protected_kinds import NAMESPACES
from countersign.api.retention import Retention
from countersign.api.status import (
    build_loss_status_fields,
    build_retention_status_fields,
    copy_deletion_impact_fields,
    read_change_request_progress,
    read_conditions,
    read_retention_from_status,
)
from countersign.api.status_types import Cause
from countersign.api.types import Approval, ChangeRequest, Losses, Registration
from countersign.cache.views import LiveReader
from countersign.decision.open_requests import (
    explain_why_approval_is_no_longer_needed,
    find_current_environments,
)
from countersign.decision.quorum import RequestPhase, RequestState, evaluate_change_request
from countersign.decision.registration import was_approved
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import Api, Clock, NotFoundError
from countersign.kube.document import Json, JsonObject, get_name
from countersign.kube.errors import CannotDecideError, CountersignError
from countersign.operator.change_request.batches import split_into_batches
from countersign.operator.change_request.ended_access import describe_ended_access
from countersign.operator.change_request.history_condition import (
    build_history_writable_conditions,
    were_reviewers_told_undo_is_possible,
)
from countersign.operator.change_request.impact import ImpactAnalyzer
from countersign.operator.change_request.retainer import DataRetainer
from countersign.operator.change_request.status import (
    RequestOutcome,
    TargetObservation,
    build_approval_status_updates,
    build_change_request_status_update,
    build_outcome_event,
    check_if_target_changed_or_deleted,
    determine_change_request_outcome,
    join_names_with_and,
    list_approvers,
)
from countersign.operator.change_request.vote_log import VoteLog
from countersign.operator.events import ApiEventRecorder
from countersign.operator.reports import Condition
from countersign.operator.status import StatusWriter

_log = logging.getLogger(__name__)


_FINAL_OUTCOMES: Final = frozenset({Outcome.REJECTED, Outcome.EXECUTED, Outcome.EXPIRED})

# How often to read a request's target while the request is not approved, or while we lack
# permission to read the target.
_POLL_INTERVAL: Final = timedelta(seconds=15)

_POLL_INTERVAL_APPROVED: Final = timedelta(seconds=1)

# The outcome of an approved change request whose deletion the history webhook is not yet configured
# to record. It is never written to the status: it lasts two seconds, and the reviewer is waiting
# for the final outcome.
_PREPARING: Final = RequestOutcome(Outcome.PENDING, "")

_LIVE_TIMEOUT: Final = 5.0

# the time limit in seconds for one reconcile, so that the other reconcilers can run
_TIME_BUDGET: Final = 1.0

# Even an unchanged request is reconciled this often, since a reviewer's key may expire.
_RESYNC_INTERVAL: Final = timedelta(minutes=1)

# Yield to the event loop after this many requests, so that the loop that restores our admission
# objects never waits.
_YIELD_EVERY: Final = 500

_MAX_RECENT_NAMESPACE_EVENTS: Final = 1000  # how many recent namespace events are remembered


@dataclass(frozen=True, slots=True)
class CleanupSettings:
    """The settings that say when an ended request is deleted."""

    cool_off: timedelta
    keep_ended: timedelta


@dataclass(frozen=True, slots=True)
class _Requeue:
    """Marks a change request that needs no reconciling for now."""

    inputs: tuple[object, ...]
    """The result of `_collect_inputs_of_request_state` when the request was last reconciled."""
    until: datetime
    """While `inputs` stay the same, the request's state cannot change before this time."""


@dataclass(slots=True)
class _StatusDraft:
    """The next status of a request, which the steps of `_reconcile_request` fill in."""

    request: ChangeRequest
    state: RequestState
    before: JsonObject
    """The stored status."""
    outcome: RequestOutcome
    fields: Json = field(default_factory=dict)
    conditions: Sequence[Condition] = ()
    is_history_writable: bool | None = None
    """None if the request does not need the history."""


class ChangeRequestReconciler:
    def __init__(
        self,
        api: Api,
        clock: Clock,
        live: LiveReader,
        *,
        statuses: StatusWriter,
        impact: ImpactAnalyzer,
        retainer: DataRetainer,
        event_recorder: ApiEventRecorder,
        vote_log: VoteLog,
        cleanup: CleanupSettings,
    ) -> None:
        self._api = api
        self._clock = clock
        self._live = live
        self._statuses = statuses
        self._impact = impact
        self._retention = retainer
        self._event_recorder = event_recorder
        self._vote_log = vote_log
        self._cleanup = cleanup
        # For each change request: when its target was last read, and whether the read succeeded.
        self._last_live_read: dict[str, tuple[datetime, bool]] = {}
        # For each change request: the earliest time to retry computing what it would delete, after
        # that has failed.
        self._impact_retry_at: dict[str, datetime] = {}
        # Digests of our custom resources and namespaces, and when each was last seen, to recognise
        # executed changes.
        self._observed_digests: dict[str, datetime] = {}
        self._requeues: dict[str, _Requeue] = {}
        # For each open deletion request that the history should record: whether its status says
        # that the history is writable.
        self._reported_writable: dict[str, bool] = {}
        # The snapshot of the previous pass. The cache builds a new one when an AgentIdentity, a
        # Reviewer, an environment or kube-system changes (cache/store.py). A new Approval or change
        # request appears in the same object, and is noticed through `_Requeue.inputs`.
        self._last_snapshot: Snapshot | None = None
        # Namespaces with an open request for an update, each with the digest that it will have
        # after that update.
        self._requested_namespace_updates: Collection[tuple[str, str]] = ()
        self._recent_namespace_events: deque[tuple[tuple[str, str], datetime]] = deque(
            maxlen=_MAX_RECENT_NAMESPACE_EVENTS
        )

    def handle_custom_resource_event(self, event: str, document: JsonObject) -> None:
        """Records the digest from a watch event on an AgentIdentity, Reviewer or environment.

        It shows that a change was executed, even if somebody changes the object again at once.
        """
        if event != "DELETED":
            self._observed_digests[compute_write_digest(document)] = self._clock.now()

    def handle_namespace_event(self, _event: str, document: JsonObject) -> None:
        """Record the digest from a watch event on a namespace.

        Only updates with an open change request are remembered for long, since agents may write
        namespaces very often. The latest of the others are buffered in `_recent_namespace_events`,
        because their request may not be in the cache yet.
        """
        written, now = (get_name(document), compute_write_digest(document)), self._clock.now()
        if written in self._requested_namespace_updates:
            self._observed_digests[written[1]] = now
        else:
            self._recent_namespace_events.append((written, now))

    async def reconcile(self, snapshot: Snapshot) -> datetime | None:
        """Reconcile the change requests whose state may have changed, for at most one second.

        Return when to run again: at once if the second has run out, and None if no request is
        waiting. A failing request does not stop the others. The last error is raised at the end.
        """
        now = self._clock.now()
        self._update_observed_digests(snapshot, now)
        if self._last_snapshot is not snapshot:
            # An AgentIdentity, a Reviewer or an environment may have changed: every request is due.
            self._last_snapshot = snapshot
            self._requeues = {}
        await self._requeue_if_history_health_changed(snapshot)

        last_error: CountersignError | None = None
        is_out_of_time = False
        began = self._clock.monotonic()
        due = await self._list_requests_due_for_reconcile(snapshot, now)
        for batch in split_into_batches(due, self._is_analysed):
            if self._clock.monotonic() - began > _TIME_BUDGET:
                is_out_of_time = True
                break
            attempts = [self._reconcile_and_requeue(request, snapshot, now) for request in batch]
            # Wait for all of them, so that none still runs during the next batch or pass.
            for error in await asyncio.gather(*attempts, return_exceptions=True):
                if isinstance(error, CountersignError):
                    last_error = error
                elif error is not None:
                    raise error

        self._requeues = {
            name: requeue for name, requeue in self._requeues.items() if name in snapshot.requests
        }
        if last_error is not None:
            raise last_error
        if is_out_of_time:
            return now
        return min((requeue.until for requeue in self._requeues.values()), default=None)

    def _is_analysed(self, request: ChangeRequest) -> bool:
        meta = request.meta
        status = self._statuses.get_cached_status("changerequests", meta.name, meta.uid)
        return read_change_request_progress(status).has_review

    async def _reconcile_and_requeue(
        self, request: ChangeRequest, snapshot: Snapshot, now: datetime
    ) -> None:
        """Reconciles one request, and notes when it is due again. Raises CountersignError."""
        name = request.meta.name
        inputs = _collect_inputs_of_request_state(request, snapshot)
        try:
            next_check = await self._reconcile_request(request, snapshot, now)
        except CountersignError as error:
            _log.warning("the change request %s: %s", name, error)
            self._requeues[name] = _Requeue(inputs, now + _POLL_INTERVAL_APPROVED)
            raise
        self._requeues[name] = _Requeue(inputs, next_check)

    def _update_observed_digests(self, snapshot: Snapshot, now: datetime) -> None:
        """Bring the digests that show executed changes up to date with the change requests.

        A digest that was last seen before the oldest request was created is forgotten. That of a
        recent namespace event is added if a request asks for exactly that update.
        """
        requests = snapshot.requests.values()
        creation_times = [request.meta.created for request in requests if request.meta.created]
        oldest = min(creation_times, default=now)
        self._observed_digests = {
            digest: seen for digest, seen in self._observed_digests.items() if seen >= oldest
        }
        self._requested_namespace_updates = {
            (request.target.name, request.change.new)
            for request in requests
            if request.operation == "UPDATE" and request.target.kind == NAMESPACES
        }
        for (name, digest), seen in self._recent_namespace_events:
            if (name, digest) in self._requested_namespace_updates:
                self._observed_digests[digest] = max(seen, self._observed_digests.get(digest, seen))

    async def _requeue_if_history_health_changed(self, snapshot: Snapshot) -> None:
        """Requeues each request whose status is wrong about whether the history is writable."""
        self._reported_writable = {
            name: was_writable
            for name, was_writable in self._reported_writable.items()
            if name in snapshot.requests
        }
        if self._reported_writable:
            is_writable = not await self._retention.get_history_write_error()
            for name, reported in self._reported_writable.items():
                if reported != is_writable:
                    self._requeues.pop(name, None)

    async def _list_requests_due_for_reconcile(
        self, snapshot: Snapshot, now: datetime
    ) -> Sequence[ChangeRequest]:
        """The requests to reconcile.

        Changed requests come first, the newest in front, since thousands may be waiting after a
        restart. Then come the requests that have waited longest.
        """
        changed_requests, waiting = [], []
        for place, request in enumerate(reversed(tuple(snapshot.requests.values()))):
            if place % _YIELD_EVERY == 0:
                await asyncio.sleep(0)
            requeue = self._requeues.get(request.meta.name)
            inputs = _collect_inputs_of_request_state(request, snapshot)
            if requeue is None or requeue.inputs != inputs:
                changed_requests.append(request)
            elif now >= requeue.until:
                waiting.append(request)
        waiting.sort(key=lambda request: self._requeues[request.meta.name].until)
        return [*changed_requests, *waiting]

    async def _reconcile_request(
        self, request: ChangeRequest, snapshot: Snapshot, now: datetime
    ) -> datetime:
        """Reconcile one change request. Return when to reconcile it again if nothing changes."""
        meta = request.meta
        before = self._statuses.get_cached_status("changerequests", meta.name, meta.uid)
        old_outcome = read_change_request_progress(before).outcome
        may_reopen = _may_wait_again(request, before, now)
        if request.rejected or (old_outcome in _FINAL_OUTCOMES and not may_reopen):
            cleanup_at = await self._delete_request_if_due(request, snapshot, now)
            return cleanup_at or now + _RESYNC_INTERVAL
        why_not_needed = self._explain_if_approval_not_needed(request, snapshot, now)
        if may_reopen and why_not_needed:
            return min(request.expires_at, now + _RESYNC_INTERVAL)

        environments = find_current_environments(request, snapshot)
        state = evaluate_change_request(request, snapshot, now, environments=environments)
        if state.phase is RequestPhase.USABLE and old_outcome != Outcome.APPROVED:
            # The webhook would deny a deletion that has grown, so do not tell anybody to retry it.
            losses = await self._recount_losses(request)
            state = evaluate_change_request(
                request, snapshot, now, environments=environments, losses=losses
            )
        approvers = list_approvers(request, state, snapshot)
        seen = TargetObservation(done=True)
        if not (approvers and self._has_watch_shown_change(request)):
            seen = await self._observe_target(request, state, snapshot, now)
        outcome = determine_change_request_outcome(state, seen, request, approvers, why_not_needed)
        outcome = describe_ended_access(outcome, request, state, before, now)
        draft = _StatusDraft(request, state, before, outcome)

        await self._report_votes(draft, snapshot)
        await self._add_impact(draft, snapshot, now)
        await self._check_history(draft, snapshot)
        await self._retain_data(draft, snapshot, approvers)
        self._limit_promise_to_history(draft, snapshot)
        if draft.outcome is _PREPARING:
            return now + _POLL_INTERVAL_APPROVED / 4
        await self._add_review(draft, snapshot, now)
        await self._write_status(draft)
        return _compute_next_check(request, state, now)

    async def _recount_losses(self, request: ChangeRequest) -> Losses | None:
        """Returns None if the request is not for a deletion, or if any read fails."""
        if request.operation != "DELETE":
            return None
        try:
            losses = await self._live.count_losses(request.target, timeout=_LIVE_TIMEOUT)
        except CannotDecideError as error:
            _log.warning("recounting the losses of %s failed: %s", request.meta.name, error)
            return None
        return None if losses.is_uncertain else losses

    async def _report_votes(self, draft: _StatusDraft, snapshot: Snapshot) -> None:
        approvals = snapshot.approvals.get(draft.request.meta.name, ())
        self._vote_log.record_new_votes(approvals, draft.state.tally)
        for report in build_approval_status_updates(draft.request, draft.state, snapshot):
            await self._statuses.write_status(report)

    async def _add_impact(self, draft: _StatusDraft, snapshot: Snapshot, now: datetime) -> None:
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
        if now < self._impact_retry_at.get(request.meta.name, now):
            return
        try:
            impact = await self._impact.count_contained_objects(request.target)
            losses = await self._impact.describe_permanent_data_losses(request.target)
            retention = await self._retention.plan_data_retention(request, snapshot, losses)
        except CountersignError as error:
            self._impact_retry_at[request.meta.name] = now + _POLL_INTERVAL
            name = request.target.name
            _log.warning("counting what the deletion of %s would destroy failed: %s", name, error)
            return
        draft.fields["impact"] = dict(impact)
        draft.fields.update(build_loss_status_fields(losses))
        draft.fields.update(build_retention_status_fields(retention))

    async def _check_history(self, draft: _StatusDraft, snapshot: Snapshot) -> None:
        """If the history should record the deletion, finds out whether it can be written."""
        name = draft.request.meta.name
        if not (
            read_change_request_progress(draft.fields).has_retention
            and draft.outcome.outcome not in _FINAL_OUTCOMES
            and self._retention.should_history_record_deletion(draft.request, snapshot)
        ):
            self._reported_writable.pop(name, None)
            return
        error = await self._retention.get_history_write_error()
        draft.conditions = build_history_writable_conditions(draft.before, error)
        draft.is_history_writable = not error
        self._reported_writable[name] = not error

    async def _retain_data(
        self, draft: _StatusDraft, snapshot: Snapshot, approvers: tuple[str, ...]
    ) -> None:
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

    def _limit_promise_to_history(self, draft: _StatusDraft, snapshot: Snapshot) -> None:
        """Lets the status say that objects can be restored only while the history is writable."""
        if draft.is_history_writable is None:
            return
        promised = read_retention_from_status(draft.fields)
        retention = self._retention.adjust_retention_for_history_health(
            draft.request, snapshot, promised, is_history_writable=draft.is_history_writable
        )
        draft.fields.update(build_retention_status_fields(retention))

    async def _add_review(self, draft: _StatusDraft, snapshot: Snapshot, now: datetime) -> None:
        has_review = read_change_request_progress(draft.before).has_review
        has_losses = read_change_request_progress(draft.fields).has_losses
        if has_losses and not has_review and draft.outcome.outcome not in _FINAL_OUTCOMES:
            review = await self._impact.build_review_status(draft.request, snapshot, now)
            draft.fields["review"] = review

    async def _write_status(self, draft: _StatusDraft) -> None:
        request = draft.request
        report = build_change_request_status_update(
            request, draft.state, draft.outcome, draft.fields
        )
        report = replace(report, conditions=(*report.conditions, *draft.conditions))
        is_new_outcome = read_change_request_progress(draft.before).outcome != draft.outcome.outcome
        if await self._statuses.write_status(report) and is_new_outcome:
            await self._event_recorder.record_event(build_outcome_event(request, draft.outcome))

    def _explain_if_approval_not_needed(
        self, request: ChangeRequest, snapshot: Snapshot, now: datetime
    ) -> str:
        """Returns why the request no longer needs approval, or "".

        For a new request it always returns "", since our cache may be older than the request.
        """
        if request.meta.created is None or now - request.meta.created < _POLL_INTERVAL:
            return ""
        return explain_why_approval_is_no_longer_needed(request, snapshot)

    def _has_watch_shown_change(self, request: ChangeRequest) -> bool:
        written = self._observed_digests.get(request.change.new)
        return bool(written and request.meta.created and written >= request.meta.created)

    async def _observe_target(
        self,
        request: ChangeRequest,
        state: RequestState,
        snapshot: Snapshot,
        now: datetime,
    ) -> TargetObservation:
        """Find out whether the change was executed, or the target has changed in another way.

        A namespace that is to be deleted is read only if the cache shows that it has changed or is
        gone. Other targets are polled.
        """
        if not self._needs_uncached_read_of_target(request, state, snapshot, now):
            return TargetObservation()
        self._last_live_read[request.meta.name] = (now, True)
        try:
            live = await self._live.read_target(request.target, timeout=_LIVE_TIMEOUT)
        except CannotDecideError as error:
            self._last_live_read[request.meta.name] = (now, False)
            _log.warning("the target of %s: %s", request.meta.name, error)
            return TargetObservation()
        return check_if_target_changed_or_deleted(live, request)

    def _needs_uncached_read_of_target(
        self,
        request: ChangeRequest,
        state: RequestState,
        snapshot: Snapshot,
        now: datetime,
    ) -> bool:
        if request.operation == "DELETE" and request.target.kind == NAMESPACES:
            namespace = snapshot.namespaces.get(request.target.name)
            return (
                namespace is None
                or namespace.meta.deleting
                or (namespace.meta.uid, namespace.digest)
                != (request.target.uid, request.change.old)
            )
        if state.phase in (RequestPhase.REJECTED, RequestPhase.ENDED):
            return True  # The outcome will be final, and the change may just have been made.
        last, readable = self._last_live_read.get(
            request.meta.name, (datetime.min.replace(tzinfo=now.tzinfo), True)
        )
        return now - last >= (
            _POLL_INTERVAL_APPROVED
            if state.tally.quorum_at is not None and readable
            else _POLL_INTERVAL
        )

    async def _delete_request_if_due(
        self, request: ChangeRequest, snapshot: Snapshot, now: datetime
    ) -> datetime | None:
        """Delete an ended request and its Approvals once they are old enough.

        The request goes last, so that an interrupted cleanup resumes. Approving Approvals go before
        rejections: without its rejection, a request with a quorum would count again.
        """
        approvals = snapshot.approvals.get(request.meta.name, ())
        until = compute_cleanup_time(request, approvals, self._cleanup)
        if now < until:
            return until
        if proves_initial_reviewer_setup_ended(request, snapshot):
            return None
        self._last_live_read.pop(request.meta.name, None)
        self._impact_retry_at.pop(request.meta.name, None)
        for approval in sorted(approvals, key=lambda each: each.verdict is ReviewerVerdict.REJECT):
            await self._delete_if_exists("approvals", approval.meta.name, approval.meta.uid)
        await self._delete_if_exists("changerequests", request.meta.name, request.meta.uid)
        _log.info(
            "deleted the change request %s, which had ended, and its %d approvals",
            request.meta.name,
            len(approvals),
        )
        return None

    async def _delete_if_exists(self, plural: str, name: str, uid: str) -> None:
        try:
            await self._api.delete(f"{API_ROOT}/{plural}/{name}", uid=uid)
        except NotFoundError:
            return


def _may_wait_again(request: ChangeRequest, status: JsonObject, now: datetime) -> bool:
    """Whether the request ended only because it needed no approval, and its time is not up.

    Such a request becomes pending again if the change needs approval again, except write access.
    """
    reasons = [condition.reason for condition in read_conditions(status).values()]
    is_open = now < request.expires_at and not request.target.is_write_access
    return is_open and REASON_NOT_NEEDED in reasons


def _compute_next_check(request: ChangeRequest, state: RequestState, now: datetime) -> datetime:
    deletes_namespace = request.operation == "DELETE" and request.target.kind == NAMESPACES
    interval = _POLL_INTERVAL
    if state.tally.quorum_at is not None:
        interval = _POLL_INTERVAL_APPROVED
    elif deletes_namespace and now - (request.meta.created or now) > _POLL_INTERVAL:
        interval = _RESYNC_INTERVAL  # A watch reports the changes of namespaces.
    return min(state.tally.usable_until or request.expires_at, now + interval)


def _collect_inputs_of_request_state(
    request: ChangeRequest, snapshot: Snapshot
) -> tuple[object, ...]:
    """Returns the request, its Approvals and its namespace. If one changes, the request is due.

    Its state also depends on identities, reviewers and environments, whose changes make every
    request due (`reconcile`), and on the time (`_Requeue.until`).
    """
    namespace = request.target.namespace or request.target.name
    return (
        request,
        snapshot.approvals.get(request.meta.name),
        snapshot.namespaces.get(namespace),
    )


def proves_initial_reviewer_setup_ended(request: ChangeRequest, snapshot: Snapshot) -> bool:
    """Returns whether this request must be kept as proof that reviewer registration is closed.

    Registration never reopens, so the proof is needed until the environment `default` says that it
    is closed.
    """
    default = snapshot.default_environment
    if default is not None and default.registration is Registration.CLOSED:
        return False
    # One approved request is proof enough, so keep the one whose name sorts first.
    first = min(
        (name for name, each in snapshot.requests.items() if was_approved(each, snapshot)),
        default="",
    )
    return request.meta.name == first


def compute_cleanup_time(
    request: ChangeRequest, approvals: Iterable[Approval], cleanup_settings: CleanupSettings
) -> datetime:
    """Returns when the request may be deleted.

    That is `keep_ended` after its expiry, or after the end of a rejection's cool-off if that is
    later.
    """
    ends = [request.expires_at]
    ends += [
        a.meta.created + cleanup_settings.cool_off
        for a in approvals
        if a.verdict is ReviewerVerdict.REJECT and a.meta.created is not None
    ]
    return max(ends) + cleanup_settings.keep_ended
