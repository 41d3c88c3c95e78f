"""Tests for the notification outbox: it batches, rate-limits and retries, and never blocks."""

import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest

from countersign.features.notifications.outbox import (
    BATCH_WINDOW,
    MAX_BACKOFF,
    MIN_SEND_INTERVAL,
    RETRY_PERIOD,
    Outbox,
)
from countersign.features.notifications.recipients import Address
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.reports import Notification
from tests.support.metrics import read_metric_samples
from tests.support.notifications import FakeNotificationSender, InlineExecutor
from tests.support.objects import NOW

BOB, CAROL = Address("bob", "a://bob"), Address("carol", "a://carol")
SECOND = timedelta(seconds=1)


class OutboxHarness:
    def __init__(self):
        self.post, self.metrics, self.now = (
            FakeNotificationSender(),
            OperatorMetrics(version="0"),
            NOW,
        )
        self.outbox = Outbox(self.post, InlineExecutor(), self.metrics)

    def put(self, topic, *addresses):
        self.delivery = self.outbox.enqueue(
            topic, Notification(topic, "text"), addresses or [BOB], self.now
        )

    def advance_clock(self, time):
        """Advances the clock, and returns the titles of the notifications sent meanwhile."""
        until = self.now + time
        while self.now < until:
            self.now += SECOND
            self.outbox.flush(self.now)
        titles = [news.title for _, news in self.post.sent]
        self.post.sent.clear()
        return titles


@pytest.fixture
def office():
    return OutboxHarness()


def test_notifications_queued_close_together_are_sent_as_one_message(office):
    office.put("one")
    assert office.advance_clock(BATCH_WINDOW - SECOND) == []
    office.put("two")
    office.put("three")
    assert office.advance_clock(2 * SECOND) == ["three, and 2 more"], "the latest first"
    assert office.delivery.reached == {BOB}


def test_address_gets_at_most_two_messages_a_minute(office):
    sent = list[str]()
    for number in range(60):
        office.put(str(number))
        sent += office.advance_clock(5 * SECOND)
    assert len(sent) <= 300 * SECOND / MIN_SEND_INTERVAL + 1


def test_newer_notification_replaces_unsent_one_on_the_same_topic(office):
    office.put("request")
    office.outbox.enqueue("request", Notification("decided", ""), [BOB], office.now)
    assert office.advance_clock(MIN_SEND_INTERVAL) == ["decided"]


def test_failed_delivery_is_retried_with_backoff_and_finally_dropped(office, caplog):
    office.post.broken = {BOB.url}
    office.put("request", BOB, CAROL)
    assert office.advance_clock(BATCH_WINDOW + SECOND) == ["request"], (
        "carol hears of it nevertheless"
    )
    office.advance_clock(timedelta(minutes=10))
    assert office.outbox.failing_urls == {BOB.url}
    assert 5 < office.post.attempts < 12
    office.advance_clock(RETRY_PERIOD + MAX_BACKOFF)
    assert (office.delivery.pending, office.delivery.reached, office.delivery.failed) == (
        set(),
        {CAROL},
        {BOB},
    )
    assert office.outbox.failing_urls == {BOB.url}, (
        "an address that was given up still does not work"
    )
    assert (
        read_metric_samples(office.metrics)['countersign_notifications_total{result="failed"}']
        == office.post.attempts - 1
    )
    assert "telling bob failed" in caplog.text
    assert BOB.url not in caplog.text


def test_notification_is_delivered_once_the_address_recovers(office):
    office.post.broken = {BOB.url}
    office.put("request")
    office.advance_clock(BATCH_WINDOW + SECOND)
    office.post.broken = set()
    assert office.advance_clock(MIN_SEND_INTERVAL) == ["request"]
    assert office.outbox.failing_urls == set()


def test_address_listed_under_two_names_gets_one_message(office):
    channel = Address("everyone", BOB.url)
    office.put("request", BOB, channel)
    assert office.advance_clock(BATCH_WINDOW + SECOND) == ["request"]
    office.advance_clock(SECOND)
    assert office.delivery.reached == {BOB, channel}


def test_hanging_server_blocks_neither_operator_nor_other_recipients():
    hangs, told = threading.Event(), threading.Event()

    class Slow(FakeNotificationSender):
        def send(self, url, notification):
            if url == BOB.url:
                hangs.wait(30)
            told.set()
            return super().send(url, notification)

    with ThreadPoolExecutor(2) as threads:
        outbox = Outbox(Slow(), threads, OperatorMetrics(version="0"))
        outbox.enqueue("request", Notification("", ""), [BOB, CAROL], NOW)
        # If flush waited for Bob's hanging server, this test would hang too.
        outbox.flush(NOW + BATCH_WINDOW)
        assert told.wait(10)
        hangs.set()
