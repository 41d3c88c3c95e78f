"""Who is notified about a change request, and when."""

import pytest

from countersign.api.names import ANNOTATION_REASON, GROUP, VERSION
from countersign.features.notifications import change_requests as telling
from countersign.kube.api import ApiError
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.notifications import FakeNotificationSender, NotificationHarness
from tests.support.objects import build_user_info
from tests.support.replicas import build_reviewer_spec, get_change_request_name


@pytest.fixture
def notifying(story, tmp_path):
    """Bob and Carol can approve, and Alice sponsors the agent. All three have already received the
    first message at their address.
    """
    notifying = NotificationHarness(story.world, tmp_path, FakeNotificationSender())
    notifying.write_addresses(alice="a://alice", bob="a://bob", carol="a://carol")
    assert notifying.run().keys() == {"a://alice", "a://bob", "a://carol"}
    return notifying


def get_told_condition(story, request):
    status = (story.world.get("changerequests", request) or {})["status"]
    return next(
        (condition for condition in status["conditions"] if condition["type"] == "Told"), None
    )


def test_pending_request_notifies_eligible_reviewers_once_but_not_the_sponsor(story, notifying):
    request = get_change_request_name(story.delete())
    sent = notifying.run()
    assert sent.keys() == {"a://bob", "a://carol"}
    assert sent["a://bob"].count(f"kubectl countersign approve {request}\n") == 1
    assert (get_told_condition(story, request) or {})["message"] == "Notified: bob, carol."
    assert notifying.run() == {}


def test_pending_request_notifies_only_the_team_whose_approval_is_missing(story, notifying):
    story.update_spec("reviewers", "carol", teams=["owners"])
    story.add_environment("shop", namespaces={"selector": {}}, approvals={"teams": ["owners"]})
    request = get_change_request_name(story.delete())
    sent = notifying.run()
    assert sent.keys() == {"a://carol"}
    assert "\nMissing: Environment shop lacks 1 approval from team owners.\n" in sent["a://carol"]
    assert story.sign(request, "carol").allowed
    assert notifying.run().keys() == {"a://alice", "a://bob", "a://carol"}


def test_request_for_a_team_without_members_notifies_all_eligible_reviewers(story, notifying):
    story.add_environment("shop", namespaces={"selector": {}}, approvals={"teams": ["owners"]})
    story.delete()
    assert notifying.run().keys() == {"a://bob", "a://carol"}


def test_decided_request_also_notifies_the_sponsor(story, notifying):
    request = get_change_request_name(story.delete())
    notifying.run()
    assert story.sign(request).allowed
    sent = notifying.run()
    assert sent.keys() == {"a://alice", "a://bob", "a://carol"}
    assert sent["a://alice"].startswith(
        "Approved: delete namespace payments on prod-eu-1\nbob approved"
    )
    story.world.delete("namespaces", "payments")
    sent = notifying.run()
    assert sent.keys() == {"a://alice", "a://bob", "a://carol"}
    assert sent["a://bob"].startswith("Deleted: namespace payments on prod-eu-1\n")
    assert "Restorable until 2026-11-29." in sent["a://bob"]
    assert f" a partial restore.\nkubectl countersign undo {request}" in sent["a://bob"]
    assert notifying.run() == {}


def test_upgrade_sends_no_notifications_about_old_deletions(story, notifying):
    request = get_change_request_name(story.delete())
    assert story.sign(request).allowed
    notifying.run(900)

    def downgrade_status_format(document):
        del document["status"]["review"]
        document["status"]["outcome"] = "Executed"

    story.world.update("changerequests", request, downgrade_status_format)
    assert NotificationHarness(story.world, notifying.folder, notifying.post).run() == {}


def test_reviewers_address_can_be_configured_under_their_username(story, tmp_path):
    notifying = NotificationHarness(story.world, tmp_path, FakeNotificationSender())
    notifying.write_addresses(**{"bob_example.com": "a://bob"})
    notifying.run()
    request = get_change_request_name(story.delete())
    assert "Approval needed" in notifying.run()["a://bob"]
    assert story.sign(request).allowed
    assert "You approved this" in notifying.run()["a://bob"]


def test_new_leader_does_not_repeat_notifications(story, notifying):
    story.delete()
    notifying.run()
    assert NotificationHarness(story.world, notifying.folder, notifying.post).run() == {}


def test_notification_includes_a_reason_that_the_agent_adds_within_seconds(story, notifying):
    request = get_change_request_name(story.delete())
    notifying.run(5)
    story.world.update(
        "changerequests",
        request,
        lambda it: it["metadata"].update(annotations={ANNOTATION_REASON: "stack is wedged"}),
    )
    assert '"stack is wedged"' in notifying.run()["a://bob"]


def test_request_status_names_the_reviewers_who_were_not_notified(story, notifying):
    notifying.write_addresses(carol="")
    notifying.run()
    notifying.post.broken = {"a://bob"}
    request = get_change_request_name(story.delete())
    notifying.run(4000, every=200)
    condition = get_told_condition(story, request) or {}
    assert condition["status"] == "False"
    assert (
        condition["message"]
        == "Not notified, because sending failed (see the operator's log): bob. Not notified, because they have no notification address: carol."
    )
    notifying.post.broken = set()
    assert "a://bob" in notifying.run(600, every=200), "it still waits, so the news is still some"
    assert (get_told_condition(story, request) or {})[
        "message"
    ] == "Notified: bob. Not notified, because they have no notification address: carol."


def test_without_addresses_nothing_is_sent_and_no_condition_is_written(story, tmp_path):
    notifying = NotificationHarness(story.world, tmp_path, FakeNotificationSender())
    request = get_change_request_name(story.delete())
    assert notifying.run() == {}
    assert get_told_condition(story, request) is None
    assert not story.world.list_objects("secrets")


def test_request_that_expires_before_its_first_notification_notifies_nobody(story, notifying):
    story.delete()
    notifying.run(5)
    story.world.delete("namespaces", "payments")
    assert notifying.run() == {}


def test_notified_reviewers_are_also_notified_when_the_request_expires(story, notifying):
    story.delete()
    notifying.run()
    story.world.delete("namespaces", "payments")
    assert notifying.run()["a://bob"].startswith(
        "Expired: delete namespace payments on prod-eu-1\nThe target was deleted"
    )


def test_request_approved_within_seconds_still_notifies_the_other_reviewers(story, notifying):
    """Two colluding people cannot hide a deletion from the others by being quick."""
    request = get_change_request_name(story.delete())
    notifying.run(5)
    assert story.sign(request).allowed
    story.world.delete("namespaces", "payments")
    assert notifying.run()["a://carol"].startswith(
        "Deleted: namespace payments on prod-eu-1\nApproved by bob. The target has since been deleted."
    )


def test_newly_configured_address_is_notified_of_pending_requests_but_not_of_finished_ones(
    story, tmp_path
):
    notifying = NotificationHarness(story.world, tmp_path, FakeNotificationSender())
    story.add_namespace("shop")
    story.add_namespace("billing")
    for name in ("payments", "billing"):
        story.delete(name)
    assert story.sign(get_change_request_name(story.delete("shop"))).allowed
    notifying.run()
    for name in ("payments", "shop"):
        story.world.delete("namespaces", name)
    notifying.run(600)
    notifying.write_addresses(bob="a://bob")
    told = notifying.run()["a://bob"]
    assert "delete namespace billing" in told
    assert not [word for word in ("payments", "shop") if f"delete namespace {word}" in told]


def test_reviewer_omitted_from_the_truncated_list_of_eligible_reviewers_is_also_notified(
    story, notifying
):
    for number in range(1100):
        story.world.create(
            "reviewers",
            f"r{number:04}",
            spec=build_reviewer_spec("carol", usernames=[f"r{number}@example.com"]),
        )
    story.world.create("reviewers", "zoe", spec=build_reviewer_spec("zoe"))
    notifying.write_addresses(zoe="a://zoe")
    notifying.run(40, every=10)
    request = get_change_request_name(story.delete())
    assert f"approve {request}\n" in notifying.run(40, every=10)["a://zoe"]


def test_forged_rejection_is_not_reported_as_a_use_of_the_reviewers_key(story, notifying):
    request = get_change_request_name(story.delete())
    notifying.run()
    spec = {"changeRequest": request, "reviewer": "bob", "decision": "Reject", "signature": "x"}
    story.world.create("approvals", "forged", spec=spec)
    assert "You rejected" not in str(notifying.run())
    assert "lastSigned" not in story.world.get("reviewers", "bob").get("status", {})


def test_reviewer_is_notified_of_each_approval_in_their_name(story, notifying):
    request = get_change_request_name(story.delete())
    notifying.run()
    assert story.sign(request).allowed
    sent = notifying.run()
    assert (
        "You approved this: delete namespace payments on prod-eu-1\nIf that was not you, reject it now"
        in sent["a://bob"]
    )
    assert "You approved" not in sent["a://alice"] + sent["a://carol"]
    assert story.world.get("reviewers", "bob")["status"]["lastSigned"].startswith("20")
    assert story.sign(request, "carol", verdict="Reject").allowed
    mine = next(
        each for each in notifying.run()["a://carol"].split("\n\n") if "You rejected this" in each
    )
    assert "tell your platform team now" in mine
    assert "countersign reject" not in mine, "that would be refused"


def test_notifier_skips_requests_that_ended_long_ago(story, tmp_path, monkeypatch):
    """The cluster may hold 50,000 ended requests, and the same process must also repair the
    admission policies.
    """
    notifying = NotificationHarness(story.world, tmp_path, FakeNotificationSender())
    story.delete()
    story.world.delete("namespaces", "payments")
    notifying.run(600, every=100)
    monkeypatch.setattr(telling, "count_approvals", None)
    notifying.write_addresses(bob="a://bob")
    assert notifying.run().keys() == {"a://bob"}


def test_failed_status_write_does_not_block_notifying_a_reviewer_of_their_approval(
    story, notifying
):
    request = get_change_request_name(story.delete())
    notifying.run()
    assert story.sign(request).allowed
    assert story.sign(request, "carol", verdict="Reject").allowed
    failing = notifying.operator.api.failing
    failing["PATCH", f"/apis/{GROUP}/{VERSION}/reviewers/bob/status"] = ApiError(503, "overloaded")
    with pytest.raises(ApiError):
        notifying.run(5)
    failing.clear()
    sent = notifying.run()
    assert "You approved this" in sent["a://bob"]
    assert "You rejected this" in sent["a://carol"]


def test_request_that_its_requester_may_confirm_notifies_only_them_and_only_if_unconfirmed(
    story, notifying
):
    key = {"name": "yubikey", "publicKey": SoftwareAuthenticator("ed25519").public_key.strip()}
    story.world.create(
        "reviewers", "dave", spec={"usernames": ["dave@example.com"], "confirmingKeys": [key]}
    )
    story.world.update(
        "protectedenvironments",
        "default",
        lambda it: it["spec"].update(protectFrom="People", peopleConfirm=True),
    )
    notifying.write_addresses(dave="a://dave")
    notifying.run()
    request = get_change_request_name(story.delete(by=build_user_info("dave@example.com")))
    assert notifying.run(300) == {}
    sent = notifying.run(600)
    assert sent.keys() == {"a://dave"}
    assert sent["a://dave"].startswith("Not confirmed: delete namespace payments on prod-eu-1\n")
    assert (get_told_condition(story, request) or {})["message"] == "Notified: dave."
