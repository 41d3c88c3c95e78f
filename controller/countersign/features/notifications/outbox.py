"""Sends notifications from worker threads, so that a slow server delays nothing else.

It batches notifications, limits their rate, and retries failures.
"""

import logging
from collections import defaultdict
from collections.abc import Iterable, Sequence
from concurrent.futures import Executor, Future
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final

from countersign.features.notifications.messages import combine_notifications
from countersign.features.notifications.recipients import Address
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.reports import Notification, NotificationSender

BATCH_WINDOW: Final = timedelta(seconds=10)
"""How long the first notification waits for others to be batched with it.

An agent needs about this long to annotate its reason.
"""
MIN_SEND_INTERVAL: Final = timedelta(seconds=30)
"""The minimum time between a successful message to one URL and the next message.

Notifications that arrive in between are batched into the next message.
"""
MAX_BACKOFF: Final = timedelta(minutes=5)
RETRY_PERIOD: Final = timedelta(days=1)
"""How long to retry a notification to a failing URL.

This equals the default lifetime of a pending change request.
"""

_log = logging.getLogger(__name__)


@dataclass(eq=False, slots=True)
class Delivery:
    """A queued notification.

    `pending` is empty once the delivery to each address has succeeded, was given up, or was
    cancelled.
    """

    notification: Notification
    queued_at: datetime
    pending: set[Address]
    reached: set[Address] = field(default_factory=set)
    failed: set[Address] = field(default_factory=set)

    def move_pending_addresses(self, url: str, destination_set: set[Address]) -> None:
        settled = {address for address in self.pending if address.url == url}
        self.pending -= settled
        destination_set |= settled


@dataclass(slots=True)
class _UrlSendState:
    """When one URL may get the next message, and the batch that is being sent to it."""

    next_send_at: datetime
    failures: int = 0
    sending: Future[str] | None = None
    batch: Sequence[Delivery] = ()


class Outbox:
    """Queues one notification per topic; a newer one replaces the older.

    The queue therefore holds at most one notification for each change request, Approval, changed
    address or other topic.
    """

    def __init__(
        self, post: NotificationSender, threads: Executor, metrics: OperatorMetrics
    ) -> None:
        self._post = post
        self._threads = threads
        self._metrics = metrics
        self._deliveries: dict[str, Delivery] = {}
        self._send_states: dict[str, _UrlSendState] = {}

    @property
    def failing_urls(self) -> frozenset[str]:
        """The URLs whose last delivery failed, including deliveries that were given up."""
        return frozenset(url for url, state in self._send_states.items() if state.failures)

    def enqueue(
        self, topic: str, notification: Notification, addresses: Iterable[Address], now: datetime
    ) -> Delivery:
        delivery = Delivery(notification, now, set(addresses))
        self._deliveries[topic] = delivery
        return delivery

    def cancel_delivery(self, delivery: Delivery) -> bool:
        """Cancels a delivery.

        Returns False, and cancels nothing, if it has already reached an address or is being sent.
        """
        if delivery.reached or any(
            state.sending and delivery in state.batch for state in self._send_states.values()
        ):
            return False
        delivery.pending.clear()
        return True

    def flush(self, now: datetime) -> None:
        """Processes the results of the worker threads, and sends the batches that are due.

        Call it every few seconds.
        """
        for url, state in self._send_states.items():
            if state.sending is not None and state.sending.done():
                self._process_send_result(url, state, state.sending, now)
        self._drop_finished_deliveries(now)
        batches = self._group_deliveries_by_url()
        # Forget the URLs that are idle, are not pausing between messages, and have not failed.
        self._send_states = {
            url: state
            for url, state in self._send_states.items()
            if url in batches or state.sending or state.next_send_at > now or state.failures
        }
        for url, batch in batches.items():
            state = self._send_states.setdefault(url, _UrlSendState(next_send_at=now))
            first_queued_at = min(delivery.queued_at for delivery in batch)
            due_at = max(state.next_send_at, first_queued_at + BATCH_WINDOW)
            if state.sending is None and now >= due_at:
                state.batch = batch
                message = combine_notifications([delivery.notification for delivery in batch])
                state.sending = self._threads.submit(self._post.send, url, message)

    def _drop_finished_deliveries(self, now: datetime) -> None:
        """Gives up deliveries after `RETRY_PERIOD`, and drops those without a pending address."""
        for topic, delivery in list(self._deliveries.items()):
            if now - delivery.queued_at >= RETRY_PERIOD:
                delivery.failed |= delivery.pending
                delivery.pending.clear()
            if not delivery.pending:
                del self._deliveries[topic]

    def _group_deliveries_by_url(self) -> dict[str, list[Delivery]]:
        batches: defaultdict[str, list[Delivery]] = defaultdict(list)
        # Iterate in reverse, so that a batch begins with the newest notification.
        for delivery in reversed(self._deliveries.values()):
            for url in {address.url for address in delivery.pending}:
                batches[url].append(delivery)
        return batches

    def _process_send_result(
        self, url: str, send_state: _UrlSendState, send_future: Future[str], now: datetime
    ) -> None:
        error = send_future.exception()
        # Use only the exception's type, because its message might contain a password.
        fault = type(error).__name__ if error is not None else send_future.result()
        self._metrics.count_notification(sent=not fault)
        send_state.sending = None
        if not fault:
            send_state.failures, send_state.next_send_at = 0, now + MIN_SEND_INTERVAL
            for delivery in send_state.batch:
                delivery.move_pending_addresses(url, delivery.reached)
            return
        send_state.failures += 1
        pause = min(MAX_BACKOFF, timedelta(seconds=5 * 2 ** min(send_state.failures, 10)))
        send_state.next_send_at = now + pause
        names = sorted(
            {
                address.name
                for delivery in send_state.batch
                for address in delivery.pending
                if address.url == url
            }
        )
        _log.warning(
            "telling %s failed, next attempt in %d s: %s",
            " and ".join(names),
            pause.total_seconds(),
            fault,
        )
