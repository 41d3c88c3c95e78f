"""Whoever changes the addresses cannot silence a reviewer unseen."""

import logging
from base64 import b64encode

import pytest

from countersign.features.notifications.known_addresses import KNOWN_SECRET
from tests.support.metrics import shown
from tests.support.notifications import MemoryPost, Notifying
from tests.support.replicas import Story

BOB = "a://bob"


@pytest.fixture
def notifying(tmp_path):
    notifying = Notifying(Story().world, tmp_path, MemoryPost())
    notifying.write(bob=BOB)
    assert "now go to this address" in notifying.run()[BOB], "so a team sees that it works"
    return notifying


def restarted(notifying):
    return Notifying(notifying.operator.world, notifying.folder, notifying.post)


def removals(notifying):
    return [
        event["message"]
        for event in notifying.operator.told()
        if event["reason"] == "AddressRemoved"
    ]


def test_an_address_that_is_removed_hears_of_it_once(notifying):
    notifying.write(bob="")
    assert "no longer go to this address" in notifying.run()[BOB]
    assert removals(notifying) == [
        "A notification address of bob was removed or is no longer valid. If that was not intended, restore it in Countersign's notification Secret."
    ]
    assert notifying.run() == restarted(notifying).run() == {}


def test_also_if_the_operator_was_restarted_before_it_saw_that(notifying):
    notifying.write(bob="")
    assert "no longer go to this address" in restarted(notifying).run()[BOB]


def test_also_if_it_only_moves_to_another_name(notifying):
    notifying.write(bob="", zoe=BOB)
    message = notifying.run()[BOB]
    assert "Notifications for bob about prod-eu-1 no longer go to this address" in message
    assert "Notifications for zoe about prod-eu-1 now go to this address" in message


def test_an_invalid_line_shows_and_stops_no_other(notifying, caplog):
    notifying.write(carol="carol@example.com\na://carol")
    assert notifying.run().keys() == {"a://carol"}
    assert shown(notifying.operator.metrics)["countersign_notification_addresses_failing"] == 1
    assert caplog.messages.count("notifications: line 1 of carol is no address") == 1


def test_also_directly_after_a_restart(notifying):
    """The kubelet may be replacing the files: nobody hears that their address was removed."""
    (notifying.folder / "broken").mkdir()
    again = restarted(notifying)
    assert again.run() == {}
    (notifying.folder / "broken").rmdir()
    assert again.run() == {}
    assert removals(again) == []


def test_while_the_files_cannot_be_read_the_addresses_stay(notifying, caplog):
    caplog.set_level(logging.INFO)
    (notifying.folder / "broken").mkdir()
    assert notifying.run() == {}
    assert "reading the addresses failed" in caplog.text
    assert notifying.addresses.book.entries.keys() == {"bob"}


def test_an_address_that_does_not_work_counts_until_it_is_removed(notifying):
    def failing():
        return shown(notifying.operator.metrics)["countersign_notification_addresses_failing"]

    notifying.post.broken = {"a://carol"}
    notifying.write(carol="a://carol")
    notifying.run(10_000, every=200)
    assert failing() == 1, "also once its first message was given up"
    notifying.write(carol="")
    notifying.run()
    assert failing() == 0


def test_an_address_that_an_earlier_version_remembers_as_one_is_no_news(notifying):
    mail = "mailto://smtp?to=bob@example.com,carol@example.com"
    notifying.write(everyone=mail)
    notifying.run()
    secret = notifying.operator.world.listed("secrets")[0]
    secret["data"]["everyone"] = b64encode(mail.encode()).decode()
    notifying.operator.world.update(
        "secrets", KNOWN_SECRET, lambda it: it.update(data=secret["data"]), namespace="countersign"
    )
    assert restarted(notifying).run() == {}
