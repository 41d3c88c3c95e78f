"""Nobody can remove a reviewer's notification address without the reviewer being notified."""

import logging
from base64 import b64encode

import pytest

from countersign.features.notifications.known_addresses import KNOWN_SECRET
from tests.support.metrics import read_metric_samples
from tests.support.notifications import FakeNotificationSender, NotificationHarness
from tests.support.replicas import WebhookScenario

BOB = "a://bob"


@pytest.fixture
def notifying(tmp_path):
    notifying = NotificationHarness(WebhookScenario().world, tmp_path, FakeNotificationSender())
    notifying.write_addresses(bob=BOB)
    assert "now go to this address" in notifying.run()[BOB], "so a team sees that it works"
    return notifying


def restart_operator(notifying):
    return NotificationHarness(notifying.operator.world, notifying.folder, notifying.post)


def list_removal_events(notifying):
    return [
        event["message"]
        for event in notifying.operator.take_new_events()
        if event["reason"] == "AddressRemoved"
    ]


def test_removed_address_is_notified_of_its_removal_once(notifying):
    notifying.write_addresses(bob="")
    assert "no longer go to this address" in notifying.run()[BOB]
    assert list_removal_events(notifying) == [
        "A notification address of bob was removed or is no longer valid. If that was not intended, restore it in Countersign's notification Secret."
    ]
    assert notifying.run() == restart_operator(notifying).run() == {}


@pytest.mark.parametrize("text", ["", f"# {BOB}"])
def test_removed_address_is_notified_after_an_operator_restart(notifying, text):
    notifying.write_addresses(bob=text)
    assert "no longer go to this address" in restart_operator(notifying).run()[BOB]


def upgrade_operator(notifying, remembered):
    """Leaves the Secret as 9926b485 wrote it for these addresses of bob."""

    def rewrite(secret):
        secret["metadata"].pop("annotations", None)
        secret["data"] = {"bob": b64encode("\n".join(remembered).encode()).decode()}

    notifying.operator.world.update("secrets", KNOWN_SECRET, rewrite, namespace="countersign")
    return restart_operator(notifying)


def test_comment_that_an_earlier_version_took_for_an_address_gets_nothing(notifying):
    notifying.write_addresses(bob=f"{BOB}\na://new # was a://old")
    upgraded = upgrade_operator(notifying, [BOB, "a://new # was", "a://old"])
    assert upgraded.run().keys() == {"a://new"}
    assert list_removal_events(upgraded)
    assert restart_operator(notifying).run() == {}


def test_address_that_is_commented_out_after_the_upgrade_is_notified_of_its_removal(notifying):
    assert upgrade_operator(notifying, [BOB]).run() == {}
    notifying.write_addresses(bob=f"# {BOB}")
    assert "no longer go to this address" in restart_operator(notifying).run()[BOB]


def test_address_is_notified_when_it_moves_to_another_recipient(notifying):
    notifying.write_addresses(bob="", zoe=BOB)
    message = notifying.run()[BOB]
    assert "Notifications for bob about prod-eu-1 no longer go to this address" in message
    assert "Notifications for zoe about prod-eu-1 now go to this address" in message


def test_invalid_address_line_is_reported_and_other_addresses_still_work(notifying, caplog):
    notifying.write_addresses(carol="carol@example.com\na://carol")
    assert notifying.run().keys() == {"a://carol"}
    assert (
        read_metric_samples(notifying.operator.metrics)[
            "countersign_notification_addresses_failing"
        ]
        == 1
    )
    assert caplog.messages.count("notifications: line 1 of carol is no address") == 1


def test_unreadable_address_files_after_a_restart_cause_no_removal_notification(notifying):
    """The kubelet may be replacing the mounted files, so nobody must be notified that their address
    was removed.
    """
    (notifying.folder / "broken").mkdir()
    again = restart_operator(notifying)
    assert again.run() == {}
    (notifying.folder / "broken").rmdir()
    assert again.run() == {}
    assert list_removal_events(again) == []


def test_known_addresses_stay_in_use_while_the_files_are_unreadable(notifying, caplog):
    caplog.set_level(logging.INFO)
    (notifying.folder / "broken").mkdir()
    assert notifying.run() == {}
    assert "reading the addresses failed" in caplog.text
    assert notifying.addresses.recipients.entries.keys() == {"bob"}


def test_failing_address_counts_in_the_failure_metric_until_it_is_removed(notifying):
    def count_failing_addresses():
        return read_metric_samples(notifying.operator.metrics)[
            "countersign_notification_addresses_failing"
        ]

    notifying.post.broken = {"a://carol"}
    notifying.write_addresses(carol="a://carol")
    notifying.run(10_000, every=200)
    assert count_failing_addresses() == 1, "also once its first message was given up"
    notifying.write_addresses(carol="")
    notifying.run()
    assert count_failing_addresses() == 0


def test_address_with_several_recipients_stored_by_an_older_version_is_not_seen_as_changed(
    notifying,
):
    mail = "mailto://smtp?to=bob@example.com,carol@example.com"
    notifying.write_addresses(everyone=mail)
    notifying.run()
    secret = notifying.operator.world.list_objects("secrets")[0]
    secret["data"]["everyone"] = b64encode(mail.encode()).decode()
    notifying.operator.world.update(
        "secrets", KNOWN_SECRET, lambda it: it.update(data=secret["data"]), namespace="countersign"
    )
    assert restart_operator(notifying).run() == {}
