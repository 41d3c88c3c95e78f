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
        """Queues the notification for the request's current stage, unless it was already sent.

        A *stage* is an outcome that people are notified of, such as Pending or Approved.
        """
        name = request.meta.name
        status = self._statuses.get_cached_status("changerequests", name, request.meta.uid)
        stage = _get_outcome_to_notify(request, status)
        notified_stage = _get_last_notified_outcome(status)
        queued = self._pending.get(name)
        if not stage or stage == notified_stage:
            return
        if not notified_stage and queued is None and not _is_pending_or_just_decided(status, now):
            # Skip the work below early, since a newly elected leader goes through every change
            # request in the cluster.
            return

        host = snapshot.web_ui.host if snapshot.web_ui else ""
        is_pending = stage == Outcome.PENDING
        reviewers, can_confirm_alone = _select_reviewers_to_notify(
            request, snapshot, now, is_pending=is_pending
        )
        if is_pending and can_confirm_alone:
            created = request.meta.created or now
            if now - created < _CONFIRMATION_GRACE:
                self._changed.add(name)  # check this change request again in the next reconcile
                return
            notification = build_unconfirmed_change_notification(request, host)
        else:
            reason = self._reasons.get(name, "")
            notification = build_request_notification(request, status, reason, now, host)

        if queued is not None and queued.stage == stage:
            # Update the queued notification, since the agent may have added its reason to the
            # change request.
            queued.delivery.notification = notification
            return
        was_notified = bool(notified_stage)
        if not was_notified and queued is not None:
            # The queued notification is out of date. If it is too late to cancel it, people know of
            # the request, and must learn how it ended.
            was_notified = not self._outbox.cancel_delivery(queued.delivery)
        if not (was_notified or _is_pending_or_just_decided(status, now)):
            self._pending.pop(name, None)
            return

        addresses, without_address = _find_addresses(
            request, reviewers, snapshot, recipients, is_pending=is_pending
        )
        delivery = self._outbox.enqueue(f"request {name}", notification, addresses, now)
        self._pending[name] = _PendingNotification(stage, delivery, without_address)


def _find_addresses(
    request: ChangeRequest,
    reviewers: Sequence[Reviewer],
    snapshot: Snapshot,
    recipients: Recipients,
    *,
    is_pending: bool,
) -> tuple[set[Address], tuple[str, ...]]:
    """Returns the addresses to notify and, for a pending request, the reviewers who have none.

    A pending request goes only to the reviewers. Its outcome also goes to the requester and the
    sponsors.
    """
    addresses: set[Address] = set()
    without_address = []
    for reviewer in reviewers:
        reviewer_addresses = recipients.find_reviewer_addresses(reviewer)
        addresses |= reviewer_addresses
        if is_pending and not reviewer_addresses:
            without_address.append(reviewer.meta.name)
    if not is_pending:
        usernames = [request.requester.username, *request.requester.sponsors]
        addresses |= recipients.find_user_addresses(usernames, snapshot.reviewers.values())
    return addresses, tuple(without_address)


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
    `status.review` gets none: an operator that did not write that field may have ended it days ago,
    and an upgrade must not announce it again.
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
