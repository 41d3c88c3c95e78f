"""Notifies people about change requests.

The reviewers whose approval would help learn that a request is pending. Later, all eligible
reviewers and the agent's sponsors learn how it ended. The condition `Told` lists who was notified.
The operator writes it after sending, so after a change of leader some people may get the last
notification twice.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from countersign.api.names import ANNOTATION_REASON, GROUP
from countersign.api.outcomes import Outcome
from countersign.api.status import read_change_request_progress, read_condition
from countersign.api.types import ChangeRequest, Reviewer
from countersign.decision.open_requests import find_current_environments
from countersign.decision.quorum import count_approvals
from countersign.decision.snapshot import Snapshot
from countersign.features.notifications.messages import (
    build_request_notification,
    build_unconfirmed_change_notification,
)
from countersign.features.notifications.outbox import Delivery, Outbox
from countersign.features.notifications.recipients import Address, Recipients
from countersign.kube.api import Clock
from countersign.kube.document import JsonObject, get_name, get_string_map
from countersign.kube.times import parse_time
from countersign.kube.words import format_truncated_list
from countersign.operator.reports import Condition, StatusReport
from countersign.operator.status import StatusWriter

CONDITION: Final = "Told"
_MAX_LISTED_NAMES: Final = 10
_CONFIRMATION_GRACE: Final = timedelta(minutes=10)
"""How long a person has to confirm their own change before a notification is sent.

An agent that uses their credentials may be waiting for them to confirm without reading.
"""
_OVERDUE: Final = timedelta(hours=1)
"""If sending takes this long, the request's status says who has not been notified yet."""
_MAX_OUTCOME_AGE: Final = timedelta(minutes=5)
"""People who were never notified of a request are only notified of its outcome within this time.

So a new address gets no old notifications.
"""


@dataclass(frozen=True, slots=True)
class _PendingNotification:
    stage: str
    delivery: Delivery
    without_address: tuple[str, ...]


class RequestNotificationReconciler:
    """Sends notifications about change requests.

    It runs after `ChangeRequestReconciler`, whose status it reads.
    """

    def __init__(
        self,
        clock: Clock,
        statuses: StatusWriter,
        outbox: Outbox,
        get_recipients: Callable[[], Recipients],
    ) -> None:
        self._clock = clock
        self._statuses = statuses
        self._outbox = outbox
        self._get_recipients = get_recipients
        self._pending: dict[str, _PendingNotification] = {}
        self._reasons: dict[str, str] = {}
        self._changed: set[str] = set()
        self._last_recipients: Recipients | None = None

    def handle_request_event(self, event: str, document: JsonObject) -> None:
        """Marks a change request as changed, and saves the agent's reason from its annotation."""
        name = get_name(document)
        self._reasons.pop(name, None)
        self._changed.add(name)
        if event != "DELETED" and (
            reason := get_string_map(document, "metadata", "annotations").get(ANNOTATION_REASON)
        ):
            self._reasons[name] = reason

    async def reconcile(self, snapshot: Snapshot) -> None:
        """Queues and sends the notifications that are due, and records who was notified.

        Raises ApiError.
        """
        now, recipients = self._clock.now(), self._get_recipients()
        changed = (
            snapshot.requests.keys()
            if recipients != self._last_recipients
            else self._changed & snapshot.requests.keys()
        )
        self._last_recipients, self._changed = recipients, set()
        if recipients.entries:
            for request in sorted(
                (snapshot.requests[name] for name in changed),
                key=lambda request: request.meta.created or now,
            ):
                self._queue_notification(request, snapshot, recipients, now)
        self._outbox.flush(now)
        for name, pending in tuple(self._pending.items()):
            if name in snapshot.requests and (
                not pending.delivery.pending or now - pending.delivery.queued_at >= _OVERDUE
            ):
                await self._statuses.write_status(
                    StatusReport(
                        "changerequests",
                        snapshot.requests[name].meta,
                        (_build_notification_condition(pending),),
                    )
                )
            if name not in snapshot.requests or not pending.delivery.pending:
                del self._pending[name]

    def _queue_notification(
        self, request: ChangeRequest, snapshot: Snapshot, recipients: Recipients, now: datetime
    ) -> None:
        """Queues one notification for each stage of a request.

        It goes to reviewers, and after the decision also to the requester and the sponsors.
        """
        name = request.meta.name
        status = self._statuses.get_cached_status("changerequests", name, request.meta.uid)
        stage, before, pending = (
            _get_outcome_to_notify(request, status),
            _get_last_notified_outcome(status),
            self._pending.get(name),
        )
        if not stage or stage == before:
            return
        if not before and pending is None and not _is_pending_or_just_decided(status, now):
            # Skip the work below early, since a newly elected leader goes through every change
            # request in the cluster.
            return
        page = snapshot.web_ui.host if snapshot.web_ui else ""
        waits = stage == Outcome.PENDING
        able, confirmer = _select_reviewers_to_notify(request, snapshot, now, is_pending=waits)
        if confirmer and waits and now - (request.meta.created or now) < _CONFIRMATION_GRACE:
            self._changed.add(name)  # check this change request again in the next reconcile
            return
        notification = (
            build_unconfirmed_change_notification(request, page)
            if confirmer and waits
            else build_request_notification(request, status, self._reasons.get(name, ""), now, page)
        )
        if pending is not None and pending.stage == stage:
            # Update the queued notification, since the agent may have added its reason to the
            # change request.
            pending.delivery.notification = notification
            return
        was_notified = bool(before) or (
            pending is not None and not self._outbox.cancel_delivery(pending.delivery)
        )
        if not (was_notified or _is_pending_or_just_decided(status, now)):
            self._pending.pop(name, None)
            return
        addresses = {
            address for reviewer in able for address in recipients.find_reviewer_addresses(reviewer)
        }
        if not waits:
            addresses |= recipients.find_user_addresses(
                [request.requester.username, *request.requester.sponsors],
                snapshot.reviewers.values(),
            )
        without = tuple(
            reviewer.meta.name
            for reviewer in able
            if waits and not recipients.find_reviewer_addresses(reviewer)
        )
        self._pending[name] = _PendingNotification(
            stage, self._outbox.enqueue(f"request {name}", notification, addresses, now), without
        )


def _select_reviewers_to_notify(
    request: ChangeRequest, snapshot: Snapshot, now: datetime, *, is_pending: bool
) -> tuple[Sequence[Reviewer], bool]:
    """The reviewers to notify, and whether the requester can confirm the change alone.

    In that case the others are only notified if the change is requested repeatedly.
    """
    result = count_approvals(
        request,
        snapshot,
        now=now,
        environments=find_current_environments(request, snapshot),
    )
    if result.confirmer:
        names = (result.confirmer, *(result.eligible if request.round > 1 else ()))
    elif is_pending and result.remaining_reviewers:
        names = result.remaining_reviewers
    else:
        # This includes a request that nobody's approval would help, which must not go unnoticed.
        names = result.eligible
    return [snapshot.reviewers[name] for name in names], bool(result.confirmer)


def _is_pending_or_just_decided(status: JsonObject, now: datetime) -> bool:
    """Returns whether to notify people who were never notified of the request.

    That is the case if it is pending, or was decided just now. An expired request needs no
    notification.
    """
    outcome = read_change_request_progress(status).outcome
    since = read_condition(status, "Settled").last_transition_time
    return outcome == Outcome.PENDING or (
        outcome != Outcome.EXPIRED and now - parse_time(since) <= _MAX_OUTCOME_AGE
    )


def _get_outcome_to_notify(request: ChangeRequest, status: JsonObject) -> str:
    """The outcome to notify people of, or "" if the operator has not processed the request yet.

    Only an executed deletion gets a notification of its own, which says how to undo it. One without
    `status.review` gets none, since it may have ended days ago, before an upgrade.
    """
    progress = read_change_request_progress(status)
    outcome = progress.outcome or ""
    has_own_message = (
        request.operation == "DELETE" and request.target.group != GROUP and progress.has_review
    )
    return Outcome.APPROVED if outcome == Outcome.EXECUTED and not has_own_message else outcome


def _get_last_notified_outcome(status: JsonObject) -> str:
    return read_condition(status, CONDITION).reason


def _build_notification_condition(pending: _PendingNotification) -> Condition:
    delivery = pending.delivery
    sentences = (
        ("Notified", _list_recipient_names(delivery.reached)),
        (
            "Not notified, because sending failed (see the operator's log)",
            _list_recipient_names(delivery.failed | delivery.pending),
        ),
        ("Not notified, because they have no notification address", pending.without_address),
    )
    message = " ".join(
        f"{what}: {format_truncated_list(names, _MAX_LISTED_NAMES)}."
        for what, names in sentences
        if names
    )
    holds = (
        bool(delivery.reached)
        and not delivery.failed
        and not delivery.pending
        and not pending.without_address
    )
    return Condition(
        CONDITION,
        holds=holds,
        reason=pending.stage,
        message=message or "There was nobody to notify.",
    )


def _list_recipient_names(addresses: Iterable[Address]) -> tuple[str, ...]:
    return tuple(sorted({address.name for address in addresses}))
