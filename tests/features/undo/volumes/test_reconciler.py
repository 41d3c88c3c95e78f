"""The operator retains the data of an approved deletion before the webhook allows that deletion."""

import base64
import gzip
import json
from datetime import timedelta

import pytest

from countersign.decision.response import Reason
from countersign.kube.api import ApiError
from countersign.kube.errors import CannotDecideError
from tests.features.undo.volumes._retaining import (
    RETENTION_KEY,
    create_bound_pvc,
    get_retention_record,
    get_retention_state,
    reconcile_with_retention,
    set_volume_phase,
)
from tests.support.objects import HOUR, MINUTE
from tests.support.operator import OperatorHarness
from tests.support.replicas import KIRO_USER, get_change_request_name
from tests.support.world import build_api_path
from tests.webhook._reviews import request_and_approve_deletion

ALL_OBJECTS_TEXT = "every object in it, with Secrets (not counted)"


def test_approved_deletion_is_allowed_once_its_volumes_are_retained(story, operator):
    volume = create_bound_pvc(story.world)
    story.world.create("services", "web", namespace="payments", spec={"type": "LoadBalancer"})
    request = get_change_request_name(story.delete())
    assert (
        reconcile_with_retention(operator)["kept"]
        == f"Kept for 7d after the deletion: 1 volume, 50 GiB; {ALL_OBJECTS_TEXT}. Lost for good: load balancer payments/web."
    )
    story.sign(request)
    answer = story.delete()
    assert (answer.allowed, answer.reason) == (False, Reason.NOT_KEPT)
    assert volume in answer.message
    status = reconcile_with_retention(operator)
    assert status["outcome"] == "Approved"
    assert (
        status["kept"]
        == f"Kept until 2026-11-29: 1 volume, 50 GiB; {ALL_OBJECTS_TEXT}. Lost for good: load balancer payments/web."
    )
    assert get_retention_state(story.world, volume) == ("Retain", True)
    claim = story.world.get("persistentvolumeclaims", "ledger", namespace="payments") or {}
    mark = (story.world.get("persistentvolumes", volume) or {})["metadata"]["annotations"][
        RETENTION_KEY
    ]
    assert json.loads(mark) == {
        "claim": {"name": "ledger", "namespace": "payments", "uid": claim["metadata"]["uid"]},
        "policy": "Delete",
        "record": request,
        "setOn": story.world.get("persistentvolumes", volume)["metadata"]["uid"],
        "until": "2026-11-29T13:00:00Z",
    }
    assert mark == json.dumps(json.loads(mark), sort_keys=True, separators=(",", ":"))
    assert story.delete().allowed


def test_approved_pvc_deletion_waits_for_volume_retention_even_if_pvc_looks_agent_created(
    story, operator
):
    """The webhook makes two live reads that fetch different objects. The verdict must use both."""
    story.update_spec("protectedenvironments", "default", ownWork="24h")
    volume = create_bound_pvc(story.world, labels={"kube-countersign.dev/agent": "kiro"})
    asked = story.world.build_deletion_request(
        KIRO_USER, "persistentvolumeclaims", "ledger", namespace="payments"
    )
    story.sign(get_change_request_name(story.main.ask(asked)))
    assert story.main.ask(asked).reason is Reason.NOT_KEPT
    reconcile_with_retention(operator)
    assert get_retention_state(story.world, volume) == ("Retain", True)
    assert story.main.ask(asked).allowed


def begin_deletion_of_volume(world, volume):
    timestamp = {"deletionTimestamp": "2026-11-22T00:00:00Z"}
    world.update("persistentvolumes", volume, lambda each: each["metadata"].update(timestamp))


@pytest.mark.parametrize("when", ["before the request", "while it is pending", "once approved"])
def test_terminating_volume_is_listed_as_lost_and_not_as_restorable(story, operator, when):
    create_bound_pvc(story.world)
    doomed = create_bound_pvc(story.world, "doomed")
    if when == "before the request":
        begin_deletion_of_volume(story.world, doomed)
    request = get_change_request_name(story.delete())
    reconcile_with_retention(operator)
    if when == "once approved":
        story.sign(request)
        assert reconcile_with_retention(operator)["outcome"] == "Approved"
    begin_deletion_of_volume(story.world, doomed)
    for _ in range(2):
        assert reconcile_with_retention(operator, after=MINUTE)["kept"].endswith(
            f": 1 volume, 50 GiB; {ALL_OBJECTS_TEXT}. "
            "Lost for good: PersistentVolumes that are being deleted (pv-doomed)."
        )


def test_pvc_of_a_terminating_volume_can_be_deleted_with_approval_but_without_a_promise(
    story, operator
):
    begin_deletion_of_volume(story.world, create_bound_pvc(story.world))
    asked = story.world.build_deletion_request(
        KIRO_USER, "persistentvolumeclaims", "ledger", namespace="payments"
    )
    request = get_change_request_name(story.main.ask(asked))
    lost = "Lost for good: PersistentVolumes that are being deleted (pv-ledger)."
    assert reconcile_with_retention(operator)["kept"] == lost
    story.sign(request)
    assert reconcile_with_retention(operator)["kept"] == lost
    assert story.main.ask(asked).allowed


def test_request_stays_pending_while_its_volumes_cannot_be_retained(story, operator):
    volume = create_bound_pvc(story.world)
    request = get_change_request_name(story.delete())
    reconcile_with_retention(operator)
    story.sign(request)
    call = ("PATCH", build_api_path("persistentvolumes", volume))
    operator.api.failing[call] = ApiError(500, "the disk is on fire")
    status = reconcile_with_retention(operator)
    assert status["outcome"] == "Pending"
    assert "bob approved" in status["message"]
    assert "the disk is on fire" in status["message"]
    assert story.delete().reason is Reason.NOT_KEPT
    operator.api.failing.clear()
    assert reconcile_with_retention(operator, after=timedelta(seconds=2))["outcome"] == "Approved"
    assert story.delete().allowed


def test_volume_bound_after_the_approval_is_also_retained(story, operator):
    pvc = story.world.create("persistentvolumeclaims", "new", namespace="payments", spec={})
    request = request_and_approve_deletion(story)
    reconcile_with_retention(operator)
    volume = create_bound_pvc(story.world, "new", uid=pvc["metadata"]["uid"])
    assert story.delete().reason is Reason.NOT_KEPT
    reconcile_with_retention(operator, after=timedelta(seconds=2))
    assert get_retention_state(story.world, volume) == ("Retain", True)
    assert story.delete().allowed
    listed = json.loads((get_retention_record(story.world, request) or {})["data"]["record"])[
        "volumes"
    ]
    assert [each["name"] for each in listed] == [volume]


def test_second_pvc_naming_the_same_volume_does_not_bypass_retention(story, operator):
    volume = create_bound_pvc(story.world)
    story.world.create(
        "persistentvolumeclaims", "zebra", namespace="payments", spec={"volumeName": volume}
    )
    request_and_approve_deletion(story)
    assert story.delete().reason is Reason.NOT_KEPT
    reconcile_with_retention(operator)
    assert story.delete().allowed


def test_retention_of_many_volumes_is_checked_with_few_api_calls(story, operator):
    """The webhook must answer within seconds, and must still find every volume that is not
    retained.
    """
    volumes = [create_bound_pvc(story.world, f"data-{number:03}") for number in range(120)]
    story.sign(get_change_request_name(story.delete()))
    story.main.api.calls.clear()
    assert story.delete().reason is Reason.NOT_KEPT
    assert len(story.main.api.calls) < 80, "some are enough to refuse"
    reconcile_with_retention(operator)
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


def test_retention_covers_more_volumes_than_one_list_page(story, operator):
    for number in range(501):
        create_bound_pvc(story.world, f"data-{number}")
    request_and_approve_deletion(story)
    reconcile_with_retention(operator)
    assert story.delete().allowed


def test_record_of_a_retained_deletion_stores_only_the_pvc_manifests(story, operator):
    world = story.world
    notes = {
        "pv.kubernetes.io/bind-completed": "yes",
        "kubectl.kubernetes.io/last-applied-configuration": "{}",
        "team": "ledger",
    }
    create_bound_pvc(world, annotations=notes, finalizers=["kubernetes.io/pvc-protection"])
    create_bound_pvc(
        world,
        "web-0-scratch",
        ownerReferences=[{"apiVersion": "v1", "kind": "Pod", "name": "web-0", "uid": "u"}],
    )
    world.create("configmaps", "settings", namespace="payments", data={"a": "b"})
    request = request_and_approve_deletion(story)
    reconcile_with_retention(operator)
    written = get_retention_record(world, request) or {}
    assert written["metadata"]["labels"] == {RETENTION_KEY: "true"}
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


def test_status_lists_pods_without_a_controller_as_permanently_lost(story, operator):
    story.world.create("pods", "licenses", namespace="payments")
    story.world.put(
        build_api_path("pods", "web", namespace="payments"),
        {"metadata": {"ownerReferences": [{"controller": True}]}},
    )
    get_change_request_name(story.delete())
    assert reconcile_with_retention(operator)["kept"].endswith(
        ". Lost for good: Pod licenses, which has no controller."
    )


def test_status_lists_five_unrecoverable_objects_and_counts_the_rest(story, operator):
    for number in range(7):
        story.world.create("kafkatopics", f"orders-{number}", namespace="payments", spec={})
    get_change_request_name(story.delete())
    kept = reconcile_with_retention(operator)["kept"]
    assert kept.startswith(f"Kept for 7d after the deletion: {ALL_OBJECTS_TEXT}. Lost for good: ")
    assert kept.count("orders-") == 5
    assert kept.endswith("; and 2 more kafkatopics.")


def test_no_volume_is_retained_when_the_keep_deleted_setting_is_zero(story, operator):
    volume = create_bound_pvc(story.world)
    story.update_spec("protectedenvironments", "default", keepDeleted="0s")
    request = get_change_request_name(story.delete())
    assert reconcile_with_retention(operator)["kept"] == "Lost for good: 1 volume, 50 GiB."
    story.sign(request)
    assert story.delete().allowed
    assert reconcile_with_retention(operator)["outcome"] == "Approved"
    assert get_retention_state(story.world, volume) == ("Delete", False)
    assert get_retention_record(story.world, request) is None


def test_longest_retention_period_among_the_enforcing_environments_applies(story, operator):
    create_bound_pvc(story.world)
    story.update_spec("protectedenvironments", "default", keepDeleted="0s")
    story.add_environment("team", keepDeleted="30d")
    story.add_environment("trial", keepDeleted="90d", mode="Audit")
    get_change_request_name(story.delete())
    assert reconcile_with_retention(operator)["kept"].startswith("Kept for 30d after")


def test_deleting_an_object_that_owns_pvcs_retains_only_the_volumes_of_those_pvcs(story, operator):
    world = story.world
    made = world.create("statefulsets", "db", namespace="payments", spec={"replicas": 1})
    owner = {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "name": "db",
        "uid": made["metadata"]["uid"],
    }
    mine, other = (
        create_bound_pvc(world, "data-db-0", ownerReferences=[owner]),
        create_bound_pvc(world, "other"),
    )
    asked = world.build_deletion_request(KIRO_USER, "statefulsets", "db", namespace="payments")
    request = get_change_request_name(story.main.ask(asked))
    story.sign(request)
    assert story.main.ask(asked).reason is Reason.NOT_KEPT
    reconcile_with_retention(operator)
    assert (get_retention_state(world, mine), get_retention_state(world, other)) == (
        ("Retain", True),
        ("Delete", False),
    )
    assert story.main.ask(asked).allowed
    packed = (get_retention_record(world, request) or {})["binaryData"]["objects.json.gz"]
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
def test_target_without_pvcs_also_gets_a_retention_record(story, operator, plural, kept):
    world = story.world
    story.update_spec(
        "protectedenvironments", "default", resources=[{"group": "", "resource": "secrets"}]
    )
    world.create(plural, "web", namespace="payments", spec={"replicas": 3})
    asked = world.build_deletion_request(KIRO_USER, plural, "web", namespace="payments")
    request = get_change_request_name(story.main.ask(asked))
    assert reconcile_with_retention(operator).get("kept", "") == (
        f"Kept for 7d after the deletion: {kept}."
    )
    story.sign(request)
    assert reconcile_with_retention(operator)["outcome"] == "Approved"
    assert get_retention_record(world, request) is not None


@pytest.mark.parametrize("how", ["expired", "rejected"])
def test_retention_is_reverted_if_the_approved_deletion_never_happens(story, operator, how):
    volume = create_bound_pvc(story.world)
    request = request_and_approve_deletion(story)
    reconcile_with_retention(operator)
    assert get_retention_state(story.world, volume) == ("Retain", True)
    if how == "rejected":
        story.sign(request, "carol", verdict="Reject")
    status = reconcile_with_retention(operator, after=MINUTE if how == "rejected" else 2 * HOUR)
    reconcile_with_retention(operator)
    assert get_retention_state(story.world, volume) == ("Retain", True), (
        "a deletion that was let through may just begin"
    )
    reconcile_with_retention(operator, after=MINUTE)
    assert status["outcome"] in ("Rejected", "Expired")
    assert reconcile_with_retention(operator)["kept"] == ""
    assert get_retention_state(story.world, volume) == ("Delete", False)
    reconcile_with_retention(operator, after=170 * HOUR)
    assert get_retention_record(story.world, request) is None


def test_later_reapproval_extends_the_retention_period(story, operator):
    """The retention period starts from the approval that was used, not from one that was withdrawn."""
    story.update_spec("protectedenvironments", "default", keepDeleted="1h")
    volume = create_bound_pvc(story.world)
    request = request_and_approve_deletion(story)
    reconcile_with_retention(operator)
    story.update_spec("reviewers", "bob", keys=[])
    assert reconcile_with_retention(operator, after=HOUR)["outcome"] == "Pending"
    assert story.sign(request, "carol").allowed
    assert "Kept until" in reconcile_with_retention(operator, after=timedelta(seconds=2))["kept"]
    assert story.delete().allowed
    story.world.delete("namespaces", "payments")
    set_volume_phase(story.world, volume, "Released")
    reconcile_with_retention(operator, after=HOUR + MINUTE)
    assert get_retention_state(story.world, volume) == ("Retain", True)
    reconcile_with_retention(operator, after=HOUR)
    assert get_retention_state(story.world, volume) == ("Delete", False)


def test_moving_a_volume_to_a_newer_retention_record_is_retried_after_a_failure(story, operator):
    """Otherwise the volume would be deleted with the older record, which expires earlier."""
    volume = create_bound_pvc(story.world)
    asked = story.world.build_deletion_request(
        KIRO_USER, "persistentvolumeclaims", "ledger", namespace="payments"
    )
    story.sign(get_change_request_name(story.main.ask(asked)))
    reconcile_with_retention(operator)
    story.wait(MINUTE)
    request = request_and_approve_deletion(story)
    call = ("PATCH", build_api_path("persistentvolumes", volume))
    operator.api.failing[call] = ApiError(500, "no")
    reconcile_with_retention(operator)
    operator.api.failing.clear()
    for _ in range(3):
        reconcile_with_retention(operator, after=timedelta(seconds=2))
    mark = json.loads(
        (story.world.get("persistentvolumes", volume) or {})["metadata"]["annotations"][
            RETENTION_KEY
        ]
    )
    assert mark["record"] == request


@pytest.mark.parametrize(("going", "outcome"), [("payments", "Executed"), ("ledger", "Rejected")])
def test_rejection_during_a_running_deletion_leaves_the_volumes_retained(
    story, operator, going, outcome
):
    """People who see a namespace terminating may reject its deletion while its PVCs still exist."""
    volume = create_bound_pvc(story.world)
    request = request_and_approve_deletion(story)
    reconcile_with_retention(operator)
    story.sign(request, "carol", verdict="Reject")
    home = {} if going == "payments" else {"namespace": "payments"}
    plural = "namespaces" if going == "payments" else "persistentvolumeclaims"
    ends = {"deletionTimestamp": "2026-11-22T12:00:00Z"}
    story.world.update(plural, going, lambda document: document["metadata"].update(ends), **home)
    for _ in range(3):
        status = reconcile_with_retention(operator, after=MINUTE)
        assert (status["outcome"], status["kept"]) == (
            outcome,
            f"Kept until 2026-11-29: 1 volume, 50 GiB; {ALL_OBJECTS_TEXT}.",
        )
    assert get_retention_state(story.world, volume) == ("Retain", True)
    assert get_retention_record(story.world, request) is not None


def test_volumes_stay_retained_if_the_operator_fails_before_writing_the_status(story, operator):
    volume = create_bound_pvc(story.world)
    request = get_change_request_name(story.delete())
    reconcile_with_retention(operator)
    story.sign(request)
    operator.api.failing["PATCH", f"{build_api_path('changerequests', request)}/status"] = ApiError(
        500, "the operator ends here"
    )
    with pytest.raises(ApiError):
        reconcile_with_retention(operator)
    assert story.delete().allowed
    story.world.delete("namespaces", "payments")
    set_volume_phase(story.world, volume, "Released")
    after = OperatorHarness(story.world)
    after.watches.unheard = "not listed yet"
    with pytest.raises(CannotDecideError):
        after.reconcile_once(after.lifecycle)
    after.watches.unheard = ""
    status = reconcile_with_retention(after, after=MINUTE)
    assert (status["outcome"], status["kept"]) == (
        "Executed",
        f"Kept for 7d after the deletion: 1 volume, 50 GiB; {ALL_OBJECTS_TEXT}.",
    )


def request_deletion_of_pvc(story):
    request = story.world.build_deletion_request(
        KIRO_USER, "persistentvolumeclaims", "ledger", namespace="payments"
    )
    return get_change_request_name(story.main.ask(request))


def test_pvc_without_a_volume_is_promised_like_any_other_object(story, operator):
    story.world.create("persistentvolumeclaims", "ledger", namespace="payments")
    request = request_deletion_of_pvc(story)
    pending = reconcile_with_retention(operator)
    assert pending["kept"] == "Kept for 7d after the deletion: a copy of it."
    story.sign(request)
    assert reconcile_with_retention(operator)["kept"] == "Kept until 2026-11-29: a copy of it."


def test_pvc_that_gets_a_volume_while_its_request_waits_is_retained_with_it(story, operator):
    pvc = story.world.create("persistentvolumeclaims", "ledger", namespace="payments")
    request = request_deletion_of_pvc(story)
    reconcile_with_retention(operator)
    reference = {"namespace": "payments", "name": "ledger", "uid": pvc["metadata"]["uid"]}
    spec = {
        "persistentVolumeReclaimPolicy": "Delete",
        "capacity": {"storage": "50Gi"},
        "claimRef": reference,
    }
    story.world.create("persistentvolumes", "late", spec=spec, status={"phase": "Bound"})
    story.sign(request)
    assert reconcile_with_retention(operator)["kept"] == "Kept until 2026-11-29: 1 volume, 50 GiB."
    assert get_retention_state(story.world, "late") == ("Retain", True)
