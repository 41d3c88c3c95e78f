"""What people sign away is kept before it goes."""

import base64
import gzip
import json
from datetime import timedelta

import pytest

from countersign.decision.response import Reason
from countersign.kube.api import ApiError
from countersign.kube.errors import UnableError
from tests.features.undo.volumes._retaining import MARK, disk, phase, policy, record, see
from tests.support.objects import HOUR, MINUTE
from tests.support.operator import Operator
from tests.support.replicas import KIRO_USER, request_in
from tests.support.world import path_of
from tests.webhook._reviews import approved

ALL = "every object in it, with Secrets (not counted)"


def test_a_signed_deletion_passes_once_its_volumes_are_kept(story, operator):
    volume = disk(story.world)
    story.world.create("services", "web", namespace="payments", spec={"type": "LoadBalancer"})
    request = request_in(story.delete())
    assert (
        see(operator)["kept"]
        == f"Kept for 7d after the deletion: 1 volume, 50 GiB; {ALL}. Lost for good: load balancer payments/web."
    )
    story.sign(request)
    answer = story.delete()
    assert (answer.allowed, answer.reason) == (False, Reason.NOT_KEPT)
    assert volume in answer.message
    status = see(operator)
    assert status["outcome"] == "Approved"
    assert (
        status["kept"]
        == f"Kept until 2026-11-29: 1 volume, 50 GiB; {ALL}. Lost for good: load balancer payments/web."
    )
    assert policy(story.world, volume) == ("Retain", True)
    claim = story.world.get("persistentvolumeclaims", "ledger", namespace="payments") or {}
    mark = (story.world.get("persistentvolumes", volume) or {})["metadata"]["annotations"][MARK]
    assert json.loads(mark) == {
        "claim": {"name": "ledger", "namespace": "payments", "uid": claim["metadata"]["uid"]},
        "policy": "Delete",
        "record": request,
        "until": "2026-11-29T13:00:00Z",
    }
    assert mark == json.dumps(json.loads(mark), sort_keys=True, separators=(",", ":"))
    assert story.delete().allowed


def test_a_claim_that_memory_takes_for_the_requesters_own_work(story, operator):
    """Two looks ask for different things. The verdict rests on both."""
    story.change("protectedenvironments", "default", ownWork="24h")
    volume = disk(story.world, labels={"kube-countersign.dev/agent": "kiro"})
    asked = story.world.deletion(
        KIRO_USER, "persistentvolumeclaims", "ledger", namespace="payments"
    )
    story.sign(request_in(story.main.ask(asked)))
    assert story.main.ask(asked).reason is Reason.NOT_KEPT
    see(operator)
    assert policy(story.world, volume) == ("Retain", True)
    assert story.main.ask(asked).allowed


def test_it_waits_while_the_data_cannot_be_kept(story, operator):
    volume = disk(story.world)
    request = request_in(story.delete())
    see(operator)
    story.sign(request)
    call = ("PATCH", path_of("persistentvolumes", volume))
    operator.api.failing[call] = ApiError(500, "the disk is on fire")
    status = see(operator)
    assert status["outcome"] == "Pending"
    assert "bob approved" in status["message"]
    assert "the disk is on fire" in status["message"]
    assert story.delete().reason is Reason.NOT_KEPT
    operator.api.failing.clear()
    assert see(operator, after=timedelta(seconds=2))["outcome"] == "Approved"
    assert story.delete().allowed


def test_a_volume_that_came_after_the_signature_is_kept_too(story, operator):
    story.world.create("persistentvolumeclaims", "new", namespace="payments", spec={})
    request = approved(story)
    see(operator)
    story.world.delete("persistentvolumeclaims", "new", namespace="payments")
    volume = disk(story.world, "new")
    assert story.delete().reason is Reason.NOT_KEPT
    see(operator, after=timedelta(seconds=2))
    assert policy(story.world, volume) == ("Retain", True)
    assert story.delete().allowed
    listed = json.loads((record(story.world, request) or {})["data"]["record"])["volumes"]
    assert [each["name"] for each in listed] == [volume]


def test_a_second_claim_that_names_the_same_volume_hides_nothing(story, operator):
    volume = disk(story.world)
    story.world.create(
        "persistentvolumeclaims", "zebra", namespace="payments", spec={"volumeName": volume}
    )
    approved(story)
    assert story.delete().reason is Reason.NOT_KEPT
    see(operator)
    assert story.delete().allowed


def test_many_volumes_are_looked_at_in_few_requests(story, operator):
    """An answer has to come within seconds. What is not kept is found all the same."""
    volumes = [disk(story.world, f"data-{number:03}") for number in range(120)]
    story.sign(request_in(story.delete()))
    story.main.api.calls.clear()
    assert story.delete().reason is Reason.NOT_KEPT
    assert len(story.main.api.calls) < 80, "some are enough to refuse"
    see(operator)
    story.main.api.calls.clear()
    assert story.delete().allowed
    assert len(story.main.api.calls) < 30
    story.world.update(
        "persistentvolumes",
        volumes[-1],
        lambda document: document["spec"].update(persistentVolumeReclaimPolicy="Delete"),
    )
    answer = story.delete()
    assert (answer.reason, volumes[-1] in answer.message) == (Reason.NOT_KEPT, True)


def test_more_volumes_are_kept_than_one_answer_lists(story, operator):
    for number in range(501):
        disk(story.world, f"data-{number}")
    approved(story)
    see(operator)
    assert story.delete().allowed


def test_the_record_has_the_claims_and_nothing_else(story, operator):
    world = story.world
    notes = {
        "pv.kubernetes.io/bind-completed": "yes",
        "kubectl.kubernetes.io/last-applied-configuration": "{}",
        "team": "ledger",
    }
    disk(world, annotations=notes, finalizers=["kubernetes.io/pvc-protection"])
    disk(
        world,
        "web-0-scratch",
        ownerReferences=[{"apiVersion": "v1", "kind": "Pod", "name": "web-0", "uid": "u"}],
    )
    world.create("configmaps", "settings", namespace="payments", data={"a": "b"})
    request = approved(story)
    see(operator)
    written = record(world, request) or {}
    assert written["metadata"]["labels"] == {MARK: "true"}
    said = json.loads(written["data"]["record"])
    assert (said["request"], said["target"]["name"], said["signers"]) == (
        request,
        "payments",
        ["bob"],
    )
    assert said["history"] == {
        "uids": [said["target"]["uid"]],
        "since": "2026-11-22T11:59:00Z",
        "usable": "2026-11-22T13:01:00Z",
    }
    [claim] = json.loads(
        gzip.decompress(base64.b64decode(written["binaryData"]["objects.json.gz"]))
    )
    assert claim["metadata"] == {
        "name": "ledger",
        "namespace": "payments",
        "annotations": {"team": "ledger"},
    }
    assert claim["spec"] == {"volumeName": "pv-ledger", "storageClassName": "fast"}


def test_reviewers_read_which_pods_do_not_come_back(story, operator):
    story.world.create("pods", "licenses", namespace="payments")
    story.world.put(
        path_of("pods", "web", namespace="payments"),
        {"metadata": {"ownerReferences": [{"controller": True}]}},
    )
    request_in(story.delete())
    assert see(operator)["kept"].endswith(". Lost for good: Pod licenses, which has no controller.")


def test_reviewers_read_how_much_cannot_be_kept(story, operator):
    for number in range(7):
        story.world.create("kafkatopics", f"orders-{number}", namespace="payments", spec={})
    request_in(story.delete())
    kept = see(operator)["kept"]
    assert kept.startswith(f"Kept for 7d after the deletion: {ALL}. Lost for good: ")
    assert kept.count("orders-") == 5
    assert kept.endswith("; and 2 more kafkatopics.")


def test_nothing_is_kept_where_no_environment_wants_it(story, operator):
    volume = disk(story.world)
    story.change("protectedenvironments", "default", keepDeleted="0s")
    request = request_in(story.delete())
    assert see(operator)["kept"] == "Lost for good: 1 volume, 50 GiB."
    story.sign(request)
    assert story.delete().allowed
    assert see(operator)["outcome"] == "Approved"
    assert policy(story.world, volume) == ("Delete", False)
    assert record(story.world, request) is None


def test_the_longest_time_of_the_environments_counts(story, operator):
    disk(story.world)
    story.change("protectedenvironments", "default", keepDeleted="0s")
    story.environment("team", keepDeleted="30d")
    story.environment("trial", keepDeleted="90d", mode="Audit")
    request_in(story.delete())
    assert see(operator)["kept"].startswith("Kept for 30d after")


def test_the_claims_of_an_owner(story, operator):
    world = story.world
    made = world.create("statefulsets", "db", namespace="payments", spec={"replicas": 1})
    owner = {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "name": "db",
        "uid": made["metadata"]["uid"],
    }
    mine, other = disk(world, "data-db-0", ownerReferences=[owner]), disk(world, "other")
    asked = world.deletion(KIRO_USER, "statefulsets", "db", namespace="payments")
    request = request_in(story.main.ask(asked))
    story.sign(request)
    assert story.main.ask(asked).reason is Reason.NOT_KEPT
    see(operator)
    assert (policy(world, mine), policy(world, other)) == (("Retain", True), ("Delete", False))
    assert story.main.ask(asked).allowed
    packed = (record(world, request) or {})["binaryData"]["objects.json.gz"]
    kinds = [each["kind"] for each in json.loads(gzip.decompress(base64.b64decode(packed)))]
    assert kinds == ["PersistentVolumeClaim"]


@pytest.mark.parametrize(
    ("plural", "kept"),
    [
        ("deployments", "a copy of it"),
        ("services", "a copy of it"),
        ("secrets", "the object and what it owns"),
    ],
)
def test_what_has_no_claims_has_a_record_too(story, operator, plural, kept):
    world = story.world
    story.change(
        "protectedenvironments", "default", resources=[{"group": "", "resource": "secrets"}]
    )
    world.create(plural, "web", namespace="payments", spec={"replicas": 3})
    asked = world.deletion(KIRO_USER, plural, "web", namespace="payments")
    request = request_in(story.main.ask(asked))
    assert see(operator).get("kept", "") == (f"Kept for 7d after the deletion: {kept}.")
    story.sign(request)
    assert see(operator)["outcome"] == "Approved"
    assert record(world, request) is not None


@pytest.mark.parametrize("how", ["expired", "rejected"])
def test_a_deletion_that_was_never_made_leaves_all_as_it_was(story, operator, how):
    volume = disk(story.world)
    request = approved(story)
    see(operator)
    assert policy(story.world, volume) == ("Retain", True)
    if how == "rejected":
        story.sign(request, "carol", verdict="Reject")
    status = see(operator, after=MINUTE if how == "rejected" else 2 * HOUR)
    see(operator)
    assert policy(story.world, volume) == ("Retain", True), (
        "a deletion that was let through may just begin"
    )
    see(operator, after=MINUTE)
    assert status["outcome"] in ("Rejected", "Expired")
    assert see(operator)["kept"] == ""
    assert policy(story.world, volume) == ("Delete", False)
    see(operator, after=170 * HOUR)
    assert record(story.world, request) is None


def test_who_signs_again_later_keeps_the_data_longer(story, operator):
    """The time counts from the signature that was used, not from one that was withdrawn."""
    story.change("protectedenvironments", "default", keepDeleted="1h")
    volume = disk(story.world)
    request = approved(story)
    see(operator)
    story.change("reviewers", "bob", keys=[])
    assert see(operator, after=HOUR)["outcome"] == "Pending"
    assert story.sign(request, "carol").allowed
    assert "Kept until" in see(operator, after=timedelta(seconds=2))["kept"]
    assert story.delete().allowed
    story.world.delete("namespaces", "payments")
    phase(story.world, volume, "Released")
    see(operator, after=HOUR + MINUTE)
    assert policy(story.world, volume) == ("Retain", True)
    see(operator, after=HOUR)
    assert policy(story.world, volume) == ("Delete", False)


def test_a_volume_is_taken_over_although_the_first_attempt_fails(story, operator):
    """Otherwise it would be deleted together with the older record, which ends earlier."""
    volume = disk(story.world)
    asked = story.world.deletion(
        KIRO_USER, "persistentvolumeclaims", "ledger", namespace="payments"
    )
    story.sign(request_in(story.main.ask(asked)))
    see(operator)
    story.wait(MINUTE)
    request = approved(story)
    call = ("PATCH", path_of("persistentvolumes", volume))
    operator.api.failing[call] = ApiError(500, "no")
    see(operator)
    operator.api.failing.clear()
    for _ in range(3):
        see(operator, after=timedelta(seconds=2))
    mark = json.loads(
        (story.world.get("persistentvolumes", volume) or {})["metadata"]["annotations"][MARK]
    )
    assert mark["record"] == request


@pytest.mark.parametrize("going", ["payments", "ledger"])
def test_a_rejection_while_the_deletion_is_under_way_takes_no_data(story, operator, going):
    """People who see a namespace go reject its deletion. Its claims may still be there."""
    volume = disk(story.world)
    request = approved(story)
    see(operator)
    story.sign(request, "carol", verdict="Reject")
    home = {} if going == "payments" else {"namespace": "payments"}
    plural = "namespaces" if going == "payments" else "persistentvolumeclaims"
    ends = {"deletionTimestamp": "2026-11-22T12:00:00Z"}
    story.world.update(plural, going, lambda document: document["metadata"].update(ends), **home)
    for _ in range(3):
        status = see(operator, after=MINUTE)
        assert (status["outcome"], status["kept"]) == (
            "Rejected",
            f"Kept until 2026-11-29: 1 volume, 50 GiB; {ALL}.",
        )
    assert policy(story.world, volume) == ("Retain", True)
    assert record(story.world, request) is not None


def test_an_operator_that_ends_before_it_has_said_so_has_kept_the_data(story, operator):
    volume = disk(story.world)
    request = request_in(story.delete())
    see(operator)
    story.sign(request)
    operator.api.failing["PATCH", f"{path_of('changerequests', request)}/status"] = ApiError(
        500, "the operator ends here"
    )
    with pytest.raises(ApiError):
        see(operator)
    assert story.delete().allowed
    story.world.delete("namespaces", "payments")
    phase(story.world, volume, "Released")
    after = Operator(story.world)
    after.watches.unheard = "not listed yet"
    with pytest.raises(UnableError):
        after.look(after.lifecycle)
    after.watches.unheard = ""
    status = see(after, after=MINUTE)
    assert (status["outcome"], status["kept"]) == (
        "Executed",
        f"Kept for 7d after the deletion: 1 volume, 50 GiB; {ALL}.",
    )
