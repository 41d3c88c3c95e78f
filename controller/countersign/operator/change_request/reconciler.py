"""Decides when each change request is checked, and takes it through the steps of one check.

The webhook counts the Approvals itself. From this status it reads only that a request has ended,
and how. That end is final, so the status is what keeps a request from counting again after the keys,
the rules or its target have changed back.

Operator and webhook both use `decision/quorum.py`, so they agree.
"""

import asyncio
import logging
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Final

from countersign.api.outcomes import Outcome
from countersign.api.status import read_change_request_progress
from countersign.api.types import ChangeRequest
from countersign.decision.open_requests import (
    explain_why_approval_is_no_longer_needed,
    find_current_environments,
)
from countersign.decision.quorum import (
    RequestPhase,
    RequestState,
    determine_state,
    evaluate_change_request,
    may_wait_again,
)
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import Clock
from countersign.kube.errors import CountersignError
from countersign.operator.change_request.batches import split_into_batches
from countersign.operator.change_request.cleanup import RequestCleaner
from countersign.operator.change_request.ended_access import describe_ended_access
from countersign.operator.change_request.observer import (
    POLL_INTERVAL,
    POLL_INTERVAL_APPROVED,
    RequestObserver,
)
from countersign.operator.change_request.publisher import StatusDraft, StatusPublisher
from countersign.operator.change_request.status import FINAL_OUTCOMES, describe_outcome
from countersign.operator.change_request.withdrawal_log import WithdrawalLog
from countersign.operator.status import StatusWriter

_log = logging.getLogger(__name__)

# the time limit in seconds for one reconcile, so that the other reconcilers can run
_TIME_BUDGET: Final = 1.0

# Even an unchanged request is reconciled this often, since a reviewer's key may expire.
_RESYNC_INTERVAL: Final = timedelta(minutes=1)

# Yield to the event loop after this many requests, so that the loop that restores our admission
# objects never waits.
_YIELD_EVERY: Final = 500

_RETRY_INTERVAL: Final = timedelta(milliseconds=250)  # while a new outcome is not in the status yet


@dataclass(frozen=True, slots=True)
class _Requeue:
    """Marks a change request that needs no reconciling for now."""

    inputs: tuple[object, ...]
    """The result of `_collect_inputs` when the request was last reconciled."""
    until: float
    """When it is due even if `inputs` stay the same. Monotonic, since the clock may be set back."""


class ChangeRequestReconciler:
    def __init__(
        self,
        clock: Clock,
        statuses: StatusWriter,
        observer: RequestObserver,
        publisher: StatusPublisher,
        cleaner: RequestCleaner,
        withdrawals: WithdrawalLog,
    ) -> None:
        self._clock = clock
        self._statuses = statuses
        self._observer = observer
        self._publisher = publisher
        self._cleaner = cleaner
        self._withdrawals = withdrawals
        self._requeues: dict[str, _Requeue] = {}
        # The snapshot of the previous pass. The cache builds a new one when an AgentIdentity, a
        # Reviewer, an environment or kube-system changes (cache/store.py). A new Approval or change
        # request appears in the same object, and is noticed through `_Requeue.inputs`.
        self._last_snapshot: Snapshot | None = None
        self._rejection_counts = Counter[str]()  # by the requester's key

    async def reconcile(self, snapshot: Snapshot) -> datetime | None:
        """Reconcile the change requests whose state may have changed, for at most one second.

        Return when to run again: at once if the second has run out, and None if no request is
        waiting. A failing request does not stop the others. The last error is raised at the end.
        """
        now = self._clock.now()
        began = self._clock.monotonic()
        self._observer.begin_pass(snapshot, now, began)
        rejected = filter(None, map(snapshot.requests.get, snapshot.rejections))
        self._rejection_counts = Counter(request.requester.key for request in rejected)
        if self._last_snapshot is not snapshot:
            # An AgentIdentity, a Reviewer or an environment may have changed: every request is due.
            self._last_snapshot = snapshot
            self._requeues = {}
        for name in await self._publisher.list_outdated_statuses(snapshot):
            self._requeues.pop(name, None)

        last_error: CountersignError | None = None
        is_out_of_time = False
        due = await self._list_requests_due_for_reconcile(snapshot, began)
        for batch in split_into_batches(due, self._is_analysed):
            if self._clock.monotonic() - began > _TIME_BUDGET:
                is_out_of_time = True
                break
            attempts = [
                self._reconcile_and_requeue(request, snapshot, now, began) for request in batch
            ]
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
        if not self._requeues:
            return None
        next_check = min(requeue.until for requeue in self._requeues.values())
        return now + timedelta(seconds=next_check - began)

    def _is_analysed(self, request: ChangeRequest) -> bool:
        meta = request.meta
        status = self._statuses.get_cached_status("changerequests", meta.name, meta.uid)
        return read_change_request_progress(status).has_review

    async def _reconcile_and_requeue(
        self, request: ChangeRequest, snapshot: Snapshot, now: datetime, began: float
    ) -> None:
        """Reconciles one request, and notes when it is due again. Raises CountersignError.

        `began` is the monotonic time at `now`.
        """
        name = request.meta.name
        inputs = self._collect_inputs(request, snapshot)
        try:
            next_check = await self._reconcile_request(request, snapshot, now)
            await self._withdrawals.record_new_withdrawal(request)
        except CountersignError as error:
            _log.warning("the change request %s: %s", name, error)
            self._observer.forget(request)
            self._requeues[name] = _Requeue(inputs, began + POLL_INTERVAL_APPROVED.total_seconds())
            raise
        self._requeues[name] = _Requeue(inputs, began + (next_check - now).total_seconds())

    async def _list_requests_due_for_reconcile(
        self, snapshot: Snapshot, began: float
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
            inputs = self._collect_inputs(request, snapshot)
            if requeue is None or requeue.inputs != inputs:
                changed_requests.append(request)
            elif began >= requeue.until:
                waiting.append(request)
        waiting.sort(key=lambda request: self._requeues[request.meta.name].until)
        return [*changed_requests, *waiting]

    def _collect_inputs(self, request: ChangeRequest, snapshot: Snapshot) -> tuple[object, ...]:
        """Returns the request, its Approvals and its namespace. If one changes, the request is due.

        So it is when another request of its requester is rejected, or one of its job is withdrawn.

        Its state also depends on identities, reviewers and environments, whose changes make every
        request due (`reconcile`), and on the time (`_Requeue.until`).
        """
        has_ended = request.executed or request.rejected or request.expiry_reason
        job = [] if has_ended else snapshot.queues.list_job(request)
        return (
            request,
            0 if has_ended else self._rejection_counts[request.requester.key],
            any(each.withdrawn_by for each in job),
            snapshot.approvals.get(request.meta.name),
            snapshot.namespaces.get(request.target.namespace or request.target.name),
            self._observer.count_pvc_events(request),
        )

    async def _reconcile_request(
        self, request: ChangeRequest, snapshot: Snapshot, now: datetime
    ) -> datetime:
        """Reconcile one change request. Return when to reconcile it again if nothing changes."""
        meta = request.meta
        before = self._statuses.get_cached_status("changerequests", meta.name, meta.uid)
        old_outcome = read_change_request_progress(before).outcome
        may_reopen = may_wait_again(request, now)
        if request.rejected or (old_outcome in FINAL_OUTCOMES and not may_reopen):
            self._observer.forget(request)
            self._publisher.forget(request)
            cleanup_at = await self._cleaner.delete_if_due(request, snapshot, now)
            return cleanup_at or now + _RESYNC_INTERVAL
        why_not_needed = _explain_if_approval_not_needed(request, snapshot, now)
        if may_reopen and why_not_needed:
            return min(request.expires_at, now + _RESYNC_INTERVAL)

        # The state says what has to be read, and what is read may change the state.
        snapshot = await self._observer.confirm_missing_agents(request, snapshot)
        environments = find_current_environments(request, snapshot)
        state = evaluate_change_request(request, snapshot, now, environments=environments)
        is_newly_approved = state.phase is RequestPhase.USABLE and old_outcome != Outcome.APPROVED
        losses = await self._observer.recount_losses(request, is_newly_approved=is_newly_approved)
        state = determine_state(request, state.tally, snapshot, now, losses=losses)
        seen = await self._observer.observe_target(request, state, snapshot)
        seen = replace(seen, why_not_needed=why_not_needed)
        state = determine_state(request, state.tally, snapshot, now, losses=losses, seen=seen)

        outcome = describe_outcome(state, seen, request, snapshot)
        outcome = describe_ended_access(outcome, request, state, before, now)
        draft = StatusDraft(request, state, before, outcome)
        if await self._publisher.publish(draft, snapshot, now):
            return _compute_next_check(request, state, now)
        self._observer.forget(request)
        return now + _RETRY_INTERVAL


def _explain_if_approval_not_needed(
    request: ChangeRequest, snapshot: Snapshot, now: datetime
) -> str:
    """Returns why the request no longer needs approval, or "".

    For a new request it always returns "", since our cache may be older than the request.
    """
    if request.meta.created is None or now - request.meta.created < POLL_INTERVAL:
        return ""
    return explain_why_approval_is_no_longer_needed(request, snapshot)


def _compute_next_check(request: ChangeRequest, state: RequestState, now: datetime) -> datetime:
    interval = POLL_INTERVAL
    if state.tally.quorum_at is not None:
        interval = POLL_INTERVAL_APPROVED
    elif request.deletes_namespace and now - (request.meta.created or now) > POLL_INTERVAL:
        interval = _RESYNC_INTERVAL  # A watch reports the changes of namespaces.
    return min(state.tally.usable_until or request.expires_at, now + interval)
