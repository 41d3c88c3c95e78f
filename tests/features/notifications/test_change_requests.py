"""Who hears of a change request, and when."""

import pytest

from countersign.api.names import ANNOTATION_REASON, GROUP, VERSION
from countersign.features.notifications import change_requests as telling
from countersign.kube.api import ApiError
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.notifications import MemoryPost, Notifying
from tests.support.objects import user
from tests.support.replicas import request_in, reviewer_spec


@pytest.fixture
def notifying(story, tmp_path):
    """bob and carol may sign; alice runs the agent. All three know of their addresses."""
    notifying = Notifying(story.world, tmp_path, MemoryPost())
    notifying.write(alice="a://alice", bob="a://bob", carol="a://carol")
    assert notifying.run().keys() == {"a://alice", "a://bob", "a://carol"}
    return notifying


def told(story, request):
    status = (story.world.get("changerequests", request) or {})["status"]
    return next(
        (condition for condition in status["conditions"] if condition["type"] == "Told"), None
    )


def test_while_it_waits_those_who_can_sign_hear_of_it_once_and_the_sponsor_does_not(
    story, notifying
):
    request = request_in(story.delete())
    sent = notifying.run()
    assert sent.keys() == {"a://bob", "a://carol"}
    assert sent["a://bob"].count(f"kubectl countersign approve {request}\n") == 1
    assert (told(story, request) or {})["message"] == "Notified: bob, carol."
    assert notifying.run() == {}


def test_once_it_is_decided_the_sponsor_hears_too(story, notifying):
    request = request_in(story.delete())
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
    assert "Restorable until 29 November, then lost." in sent["a://bob"]
    assert f" a partial restore.\nkubectl countersign undo {request}" in sent["a://bob"]
    assert notifying.run() == {}


def test_an_upgrade_does_not_tell_of_old_deletions(story, notifying):
    request = request_in(story.delete())
    assert story.sign(request).allowed
    notifying.run(900)

    def as_before(document):
        del document["status"]["review"]
        document["status"]["outcome"] = "Executed"

    story.world.update("changerequests", request, as_before)
    assert Notifying(story.world, notifying.folder, notifying.post).run() == {}


def test_a_reviewers_address_may_stand_under_their_username(story, tmp_path):
    notifying = Notifying(story.world, tmp_path, MemoryPost())
    notifying.write(**{"bob_example.com": "a://bob"})
    notifying.run()
    request = request_in(story.delete())
    assert "Approval needed" in notifying.run()["a://bob"]
    assert story.sign(request).allowed
    assert "You approved this" in notifying.run()["a://bob"]


def test_a_new_leader_repeats_nothing(story, notifying):
    story.delete()
    notifying.run()
    assert Notifying(story.world, notifying.folder, notifying.post).run() == {}


def test_the_agents_reason_is_in_time_if_it_comes_within_seconds(story, notifying):
    request = request_in(story.delete())
    notifying.run(5)
    story.world.update(
        "changerequests",
        request,
        lambda it: it["metadata"].update(annotations={ANNOTATION_REASON: "stack is wedged"}),
    )
    assert '"stack is wedged"' in notifying.run()["a://bob"]


def test_who_was_not_told_is_named_on_the_request(story, notifying):
    notifying.write(carol="")
    notifying.run()
    notifying.post.broken = {"a://bob"}
    request = request_in(story.delete())
    notifying.run(4000, every=200)
    condition = told(story, request) or {}
    assert condition["status"] == "False"
    assert (
        condition["message"]
        == "Not notified, because sending failed (see the operator's log): bob. Not notified, because they have no notification address: carol."
    )
    notifying.post.broken = set()
    assert "a://bob" in notifying.run(600, every=200), "it still waits, so the news is still some"
    assert (told(story, request) or {})[
        "message"
    ] == "Notified: bob. Not notified, because they have no notification address: carol."


def test_without_addresses_nothing_is_written_and_nothing_sent(story, tmp_path):
    notifying = Notifying(story.world, tmp_path, MemoryPost())
    request = request_in(story.delete())
    assert notifying.run() == {}
    assert told(story, request) is None
    assert not story.world.listed("secrets")


def test_nobody_hears_the_end_of_what_they_never_heard_of(story, notifying):
    story.delete()
    notifying.run(5)
    story.world.delete("namespaces", "payments")
    assert notifying.run() == {}


def test_who_heard_that_it_waits_hears_that_it_is_over(story, notifying):
    story.delete()
    notifying.run()
    story.world.delete("namespaces", "payments")
    assert notifying.run()["a://bob"].startswith(
        "Expired: delete namespace payments on prod-eu-1\nThe target was deleted"
    )


def test_a_decision_within_seconds_is_told_all_the_same(story, notifying):
    """Two people who agree cannot keep it from the others by being quick."""
    request = request_in(story.delete())
    notifying.run(5)
    assert story.sign(request).allowed
    story.world.delete("namespaces", "payments")
    assert notifying.run()["a://carol"].startswith(
        "Deleted: namespace payments on prod-eu-1\nApproved by bob, and executed."
    )


def test_the_first_address_hears_what_waits_and_not_what_is_over(story, tmp_path):
    notifying = Notifying(story.world, tmp_path, MemoryPost())
    story.namespace("shop")
    story.namespace("billing")
    for name in ("payments", "billing"):
        story.delete(name)
    assert story.sign(request_in(story.delete("shop"))).allowed
    notifying.run()
    for name in ("payments", "shop"):
        story.world.delete("namespaces", name)
    notifying.run(600)
    notifying.write(bob="a://bob")
    told = notifying.run()["a://bob"]
    assert "delete namespace billing" in told
    assert not [word for word in ("payments", "shop") if f"delete namespace {word}" in told]


def test_who_is_not_named_in_a_long_list_is_told_too(story, notifying):
    for number in range(1100):
        story.world.create(
            "reviewers",
            f"r{number:04}",
            spec=reviewer_spec("carol", usernames=[f"r{number}@example.com"]),
        )
    story.world.create("reviewers", "zoe", spec=reviewer_spec("zoe"))
    notifying.write(zoe="a://zoe")
    notifying.run(40, every=10)
    request = request_in(story.delete())
    assert f"approve {request}\n" in notifying.run(40, every=10)["a://zoe"]


def test_each_reviewer_hears_of_each_signature_in_their_name(story, notifying):
    request = request_in(story.delete())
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


def test_what_ended_long_ago_takes_no_time(story, tmp_path, monkeypatch):
    """The cluster may keep 50,000 such requests, and guards are repaired by the same process."""
    notifying = Notifying(story.world, tmp_path, MemoryPost())
    story.delete()
    story.world.delete("namespaces", "payments")
    notifying.run(600, every=100)
    monkeypatch.setattr(telling, "tally", None)
    notifying.write(bob="a://bob")
    assert notifying.run().keys() == {"a://bob"}


def test_a_status_that_cannot_be_written_keeps_no_warning_from_a_reviewer(story, notifying):
    request = request_in(story.delete())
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


def test_a_persons_own_change_disturbs_nobody_until_nobody_confirms_it(story, notifying):
    key = {"name": "yubikey", "publicKey": SoftwareAuthenticator("ed25519").public_key.strip()}
    story.world.create(
        "reviewers", "dave", spec={"usernames": ["dave@example.com"], "confirmingKeys": [key]}
    )
    story.world.update(
        "protectedenvironments",
        "default",
        lambda it: it["spec"].update(protectFrom="People", peopleConfirm=True),
    )
    notifying.write(dave="a://dave")
    notifying.run()
    request = request_in(story.delete(by=user("dave@example.com")))
    assert notifying.run(300) == {}
    sent = notifying.run(600)
    assert sent.keys() == {"a://dave"}
    assert sent["a://dave"].startswith("Not confirmed: delete namespace payments on prod-eu-1\n")
    assert (told(story, request) or {})["message"] == "Notified: dave."
