"""What waits for people: gathered, paced, retried, and never in anybody's way."""

import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest

from countersign.features.notifications.outbox import GATHER, LONGEST_PAUSE, PACE, PERSIST, Outbox
from countersign.features.notifications.recipients import Address
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.reports import News
from tests.support.metrics import shown
from tests.support.notifications import AtOnce, MemoryPost
from tests.support.objects import NOW

BOB, CAROL = Address("bob", "a://bob"), Address("carol", "a://carol")
SECOND = timedelta(seconds=1)


class Office:
    def __init__(self):
        self.post, self.metrics, self.now = MemoryPost(), OperatorMetrics(version="0"), NOW
        self.outbox = Outbox(self.post, AtOnce(), self.metrics)

    def put(self, topic, *addresses):
        self.delivery = self.outbox.put(topic, News(topic, "text"), addresses or [BOB], self.now)

    def after(self, time):
        """The titles that were sent meanwhile."""
        until = self.now + time
        while self.now < until:
            self.now += SECOND
            self.outbox.flush(self.now)
        titles = [news.title for _, news in self.post.sent]
        self.post.sent.clear()
        return titles


@pytest.fixture
def office():
    return Office()


def test_what_comes_together_is_one_message(office):
    office.put("one")
    assert office.after(GATHER - SECOND) == []
    office.put("two")
    office.put("three")
    assert office.after(2 * SECOND) == ["three, and 2 more"], "the latest first"
    assert office.delivery.reached == {BOB}


def test_an_address_gets_no_more_than_two_messages_a_minute(office):
    sent = list[str]()
    for number in range(60):
        office.put(str(number))
        sent += office.after(5 * SECOND)
    assert len(sent) <= 300 * SECOND / PACE + 1


def test_later_news_of_the_same_replaces_what_was_not_sent(office):
    office.put("request")
    office.outbox.put("request", News("decided", ""), [BOB], office.now)
    assert office.after(PACE) == ["decided"]


def test_a_failure_is_retried_ever_more_rarely_and_given_up_in_the_end(office, caplog):
    office.post.broken = {BOB.url}
    office.put("request", BOB, CAROL)
    assert office.after(GATHER + SECOND) == ["request"], "carol hears of it nevertheless"
    office.after(timedelta(minutes=10))
    assert office.outbox.failing == {BOB.url}
    assert 5 < office.post.attempts < 12
    office.after(PERSIST + LONGEST_PAUSE)
    assert (office.delivery.left, office.delivery.reached, office.delivery.failed) == (
        set(),
        {CAROL},
        {BOB},
    )
    assert office.outbox.failing == {BOB.url}, "an address that was given up still does not work"
    assert (
        shown(office.metrics)['countersign_notifications_total{result="failed"}']
        == office.post.attempts - 1
    )
    assert "telling bob failed" in caplog.text
    assert BOB.url not in caplog.text


def test_after_a_failure_it_arrives(office):
    office.post.broken = {BOB.url}
    office.put("request")
    office.after(GATHER + SECOND)
    office.post.broken = set()
    assert office.after(PACE) == ["request"]
    assert office.outbox.failing == set()


def test_an_address_under_two_names_gets_one_message(office):
    channel = Address("everyone", BOB.url)
    office.put("request", BOB, channel)
    assert office.after(GATHER + SECOND) == ["request"]
    office.after(SECOND)
    assert office.delivery.reached == {BOB, channel}


def test_a_server_that_hangs_holds_up_neither_the_operator_nor_others():
    hangs, told = threading.Event(), threading.Event()

    class Slow(MemoryPost):
        def send(self, url, news):
            if url == BOB.url:
                hangs.wait(30)
            told.set()
            return super().send(url, news)

    with ThreadPoolExecutor(2) as threads:
        outbox = Outbox(Slow(), threads, OperatorMetrics(version="0"))
        outbox.put("request", News("", ""), [BOB, CAROL], NOW)
        outbox.flush(NOW + GATHER)  # returns while bob's server hangs, or this test would
        assert told.wait(10)
        hangs.set()
