"""Sends news to addresses in its own threads, so that a slow server delays nothing else.

It combines several news, limits their rate, and retries.
"""

import logging
from collections import defaultdict
from collections.abc import Iterable, Sequence
from concurrent.futures import Executor, Future
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final

from countersign.features.notifications.messages import together
from countersign.features.notifications.recipients import Address
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.reports import News, Post

GATHER: Final = timedelta(seconds=10)
"""How long the first news waits for more. An agent needs about this long to give its reason."""
PACE: Final = timedelta(seconds=30)
"""The shortest time between two messages to one URL. News that comes in between goes into the next
message.
"""
LONGEST_PAUSE: Final = timedelta(minutes=5)
PERSIST: Final = timedelta(days=1)
"""How long to try to send one piece of news to a URL that does not work: as long as a change
request waits by default.
"""

_log = logging.getLogger(__name__)


@dataclass(eq=False, slots=True)
class Delivery:
    """One piece of news on its way. `left` is empty once each address was reached or given up."""

    news: News
    since: datetime
    left: set[Address]
    reached: set[Address] = field(default_factory=set)
    failed: set[Address] = field(default_factory=set)

    def settle(self, url: str, into: set[Address]) -> None:
        settled = {address for address in self.left if address.url == url}
        self.left -= settled
        into |= settled


@dataclass(slots=True)
class _Line:
    """The state of one URL: when it may get the next message, and the messages that are being sent
    to it.
    """

    free_at: datetime
    failures: int = 0
    sending: "Future[str] | None" = None
    batch: Sequence[Delivery] = ()


class Outbox:
    """Holds one piece of news for each topic: a later one replaces it.

    So it never holds more than there are change requests.
    """

    def __init__(self, post: Post, threads: Executor, meter: OperatorMetrics) -> None:
        self._post = post
        self._threads = threads
        self._meter = meter
        self._deliveries: dict[str, Delivery] = {}
        self._lines: dict[str, _Line] = {}

    @property
    def failing(self) -> frozenset[str]:
        """The URLs that did not take their last message, also if it was given up."""
        return frozenset(url for url, line in self._lines.items() if line.failures)

    def put(self, topic: str, news: News, addresses: Iterable[Address], now: datetime) -> Delivery:
        delivery = Delivery(news, now, set(addresses))
        self._deliveries[topic] = delivery
        return delivery

    def withdraw(self, delivery: Delivery) -> bool:
        """Send it to nobody. False if somebody has it already, or is getting it now."""
        if delivery.reached or any(
            line.sending and delivery in line.batch for line in self._lines.values()
        ):
            return False
        delivery.left.clear()
        return True

    def flush(self, now: datetime) -> None:
        """Process the results of the threads, and send the messages that are due.

        Call it every few seconds.
        """
        for url, line in self._lines.items():
            if line.sending is not None and line.sending.done():
                self._take_in(url, line, line.sending, now)
        batches: defaultdict[str, list[Delivery]] = defaultdict(list)
        # A message begins with the newest news.
        for topic, delivery in reversed(list(self._deliveries.items())):
            if now - delivery.since >= PERSIST:
                delivery.failed |= delivery.left
                delivery.left.clear()
            if not delivery.left:
                del self._deliveries[topic]
            for url in {address.url for address in delivery.left}:
                batches[url].append(delivery)
        self._lines = {
            url: line
            for url, line in self._lines.items()
            if url in batches or line.sending or line.free_at > now or line.failures
        }
        for url, batch in batches.items():
            line = self._lines.setdefault(url, _Line(free_at=now))
            if line.sending is None and now >= max(
                line.free_at, min(each.since for each in batch) + GATHER
            ):
                line.batch = batch
                line.sending = self._threads.submit(
                    self._post.send, url, together([each.news for each in batch])
                )

    def _take_in(self, url: str, line: _Line, sending: "Future[str]", now: datetime) -> None:
        error = sending.exception()
        # The text of an error might contain a password.
        fault = type(error).__name__ if error is not None else sending.result()
        self._meter.notified(sent=not fault)
        line.sending = None
        if not fault:
            line.failures, line.free_at = 0, now + PACE
            for delivery in line.batch:
                delivery.settle(url, delivery.reached)
            return
        line.failures += 1
        pause = min(LONGEST_PAUSE, timedelta(seconds=5 * 2 ** min(line.failures, 10)))
        line.free_at = now + pause
        names = sorted(
            {
                address.name
                for delivery in line.batch
                for address in delivery.left
                if address.url == url
            }
        )
        _log.warning(
            "telling %s failed, next attempt in %d s: %s",
            " and ".join(names),
            pause.total_seconds(),
            fault,
        )
