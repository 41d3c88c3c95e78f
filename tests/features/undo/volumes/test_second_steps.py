"""Data that was restored or retained is not lost by the next ordinary action."""

from datetime import timedelta

import pytest

from countersign.decision.response import Reason
from tests.features.undo.volumes._retaining import (
    DAY,
    annotate_retention_record,
    create_bound_pvc,
    delete_namespace_with_approval,
    get_retention_record,
    get_retention_state,
    reconcile_with_retention,
    set_volume_phase,
)
from tests.support.objects import HOUR, MINUTE
from tests.support.operator import OperatorHarness
from tests.support.replicas import KIRO_USER, get_change_request_name
from tests.webhook._reviews import request_and_approve_deletion
from tests.webhook._workloads import set_pvc_manager

CLAIMS = "persistentvolumeclaims"
OWN_WORK_METADATA = {
    "labels": {"kube-countersign.dev/agent": "kiro"},
    "annotations": {"kube-countersign.dev/created-by": KIRO_USER.username},
}


def restore_volume(story, operator, request, volume):
    """Restores the namespace and its PVC in the same way as `undo`."""
    world = story.world
    home = world.get("namespaces", "payments") or world.create("namespaces", "payments")
    world.update(
        "configmaps",
        request,
        lambda each: each["metadata"].update(annotations={}),
        namespace="countersign",
    )
    annotate_retention_record(world, request, undo=home["metadata"]["uid"])
    reconcile_with_retention(operator)
    assert "uid" not in world.get("persistentvolumes", volume)["spec"]["claimRef"]
    claim = world.create(
        CLAIMS, volume.removeprefix("pv-"), namespace="payments", spec={"volumeName": volume}
    )
    set_volume_phase(world, volume, "Bound", uid=claim["metadata"]["uid"])
    reconcile_with_retention(operator)


def request_deletion(story, plural, name):
    return story.main.ask(
        story.world.build_deletion_request(KIRO_USER, plural, name, namespace="payments")
    )


@pytest.mark.parametrize("undone", ["half", "all"])
@pytest.mark.parametrize("again", ["namespace", "claim"])
def test_restored_volume_that_is_deleted_again_can_be_restored_again(
    story, operator, undone, again
):
    world = story.world
    volume = create_bound_pvc(world)
    request = delete_namespace_with_approval(
        story, operator, volume, *([create_bound_pvc(world, "other")] if undone == "half" else [])
    )
    restore_volume(story, operator, request, volume)
    operator = OperatorHarness(world)
    reconcile_with_retention(operator, after=3 * DAY)
    assert get_retention_state(world, volume) == ("Retain", True)
    if again == "namespace":
        world.delete("namespaces", "payments")
    else:
        world.delete(CLAIMS, "ledger", namespace="payments")
    set_volume_phase(world, volume, "Released")
    reconcile_with_retention(operator)
    restore_volume(story, operator, request, volume)
    reconcile_with_retention(operator, after=6 * DAY)
    assert get_retention_state(world, volume) == ("Delete", False), "in use, with its old policy"


def test_volume_stays_retained_when_a_later_approval_expires_unused(story, operator):
    volume = create_bound_pvc(story.world)
    restore_volume(story, operator, delete_namespace_with_approval(story, operator, volume), volume)
    request_and_approve_deletion(story)
    for step in (MINUTE, 2 * HOUR, MINUTE, MINUTE):
        reconcile_with_retention(operator, after=step)
        assert get_retention_state(story.world, volume) == ("Retain", True)


@pytest.mark.parametrize("note", ["undo", "revoked"])
def test_undo_revokes_the_approvals_of_the_deletion(story, operator, note):
    story.world.create("deployments", "api", namespace="payments", spec={})
    request = request_and_approve_deletion(story)
    reconcile_with_retention(operator)
    assert request_deletion(story, "deployments", "api").reason is Reason.COVERED
    annotate_retention_record(
        story.world, request, **{note: story.world.get("namespaces", "payments")["metadata"]["uid"]}
    )
    reconcile_with_retention(operator)
    assert request_deletion(story, "deployments", "api").reason is Reason.PENDING
    assert not story.sign(request, "carol").allowed
    again = story.delete()
    assert get_change_request_name(again) != request
    assert "the change was undone" in again.message


@pytest.mark.parametrize("how", ["expired", "rejected"])
@pytest.mark.parametrize("volumes", [0, 1])
def test_record_of_an_emptied_namespace_lasts_the_full_retention_period(
    story, operator, how, volumes
):
    if volumes:
        create_bound_pvc(story.world)
    request = request_and_approve_deletion(story)
    reconcile_with_retention(operator)
    if how == "rejected":
        story.sign(request, "carol", verdict="Reject")
    for step in (2 * HOUR, MINUTE, 6 * DAY):
        reconcile_with_retention(operator, after=step)
    assert get_retention_record(story.world, request) is not None
    reconcile_with_retention(operator, after=DAY)
    assert get_retention_record(story.world, request) is None


@pytest.mark.parametrize("what", ["claim", "set", "namespace"])
def test_volumes_of_agent_created_pvcs_are_retained(story, operator, what):
    world = story.world
    story.update_spec("protectedenvironments", "default", ownWork="24h")
    world.update(
        "namespaces",
        "payments",
        lambda each: each["metadata"].update(annotations=OWN_WORK_METADATA["annotations"]),
    )
    made = world.create(
        "statefulsets",
        "db",
        namespace="payments",
        spec={"volumeClaimTemplates": [{"metadata": {"name": "data"}}]},
        **OWN_WORK_METADATA,
    )
    owner = {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "name": "db",
        "uid": made["metadata"]["uid"],
    }
    volume = create_bound_pvc(
        world,
        "data-db-0",
        **(OWN_WORK_METADATA if what == "claim" else {"ownerReferences": [owner]}),
    )
    set_pvc_manager(story, "data-db-0")
    ask = {
        "claim": lambda: request_deletion(story, CLAIMS, "data-db-0"),
        "set": lambda: request_deletion(story, "statefulsets", "db"),
        "namespace": story.delete,
    }[what]
    assert ask().reason is Reason.NOT_KEPT
    reconcile_with_retention(operator)
    reconcile_with_retention(operator, after=DAY - MINUTE)
    assert ask().reason is Reason.OWN_WORK
    set_volume_phase(world, volume, "Released")
    reconcile_with_retention(operator, after=DAY)
    assert get_retention_state(world, volume) == ("Retain", True)
    reconcile_with_retention(operator, after=HOUR)
    assert (get_retention_state(world, volume), world.list_objects("configmaps")) == (
        ("Delete", False),
        [],
    )


def test_own_work_outlasts_a_shorter_approval_that_retained_its_volume_first(story, operator):
    story.update_spec("protectedenvironments", "default", ownWork="24h", keepDeleted="1h")
    request_and_approve_deletion(story)
    volume = create_bound_pvc(story.world, **OWN_WORK_METADATA)
    reconcile_with_retention(operator)
    story.world.delete(CLAIMS, "ledger", namespace="payments")
    set_volume_phase(story.world, volume, "Released")
    reconcile_with_retention(operator, after=DAY)
    assert get_retention_state(story.world, volume) == ("Retain", True)
    reconcile_with_retention(operator, after=HOUR)
    assert get_retention_state(story.world, volume) == ("Delete", False)


def test_disk_is_released_after_a_second_undo_whose_namespace_was_deleted(story, operator):
    world = story.world
    volume = create_bound_pvc(world)
    request = delete_namespace_with_approval(story, operator, volume, create_bound_pvc(world, "b"))
    restore_volume(story, operator, request, volume)
    world.delete(CLAIMS, "ledger", namespace="payments")
    set_volume_phase(world, volume, "Released")
    reconcile_with_retention(operator)
    world.delete("namespaces", "payments")
    reconcile_with_retention(operator)
    reconcile_with_retention(operator, after=9 * DAY)
    assert get_retention_state(world, volume) == ("Delete", False)


@pytest.mark.parametrize(("marks", "keep"), [({}, "7d"), (OWN_WORK_METADATA, "0s")])
def test_volume_is_not_retained_if_no_agent_created_its_pvc_or_the_retention_period_is_zero(
    story, operator, marks, keep
):
    story.update_spec("protectedenvironments", "default", ownWork="24h", keepDeleted=keep)
    volume = create_bound_pvc(story.world, **marks)
    reconcile_with_retention(operator)
    assert get_retention_state(story.world, volume) == ("Delete", False)
    assert request_deletion(story, CLAIMS, "ledger").allowed == bool(marks)


def test_of_equally_long_lived_pvcs_only_the_newest_50_keep_their_disks(story, operator):
    story.update_spec("protectedenvironments", "default", ownWork="24h")
    volumes = []
    for number in range(52):
        volumes.append(create_bound_pvc(story.world, f"data-{number}", **OWN_WORK_METADATA))
        reconcile_with_retention(operator, after=timedelta(seconds=1))
        set_volume_phase(story.world, volumes[-1], "Released")
    reconcile_with_retention(operator)
    assert [get_retention_state(story.world, each)[0] for each in volumes] == ["Delete"] * 2 + [
        "Retain"
    ] * 50


@pytest.mark.parametrize("deleted_after", [0, 25, 49])
def test_limit_drops_the_disk_of_the_shortest_lived_pvc(story, operator, deleted_after):
    story.update_spec("protectedenvironments", "default", ownWork="24h")
    database = create_bound_pvc(story.world, "database", **OWN_WORK_METADATA)
    reconcile_with_retention(operator, after=HOUR)
    volumes = [database]
    for number in range(50):
        volumes.append(create_bound_pvc(story.world, f"scratch-{number}", **OWN_WORK_METADATA))
        reconcile_with_retention(operator, after=timedelta(seconds=1 + abs(number - 30)))
        set_volume_phase(story.world, volumes[-1], "Released")
        if number == deleted_after:
            set_volume_phase(story.world, database, "Released")
    reconcile_with_retention(operator)
    dropped = [each for each in volumes if get_retention_state(story.world, each)[0] == "Delete"]
    assert dropped == ["pv-scratch-30"]


def test_own_work_waits_for_its_volume_also_beside_an_environment_in_audit_mode(story, operator):
    story.update_spec("protectedenvironments", "default", ownWork="1d")
    spec = {"protectFrom": "Agents", "mode": "Audit"}
    story.world.create("protectedenvironments", "trial", spec=spec)
    create_bound_pvc(story.world, "data", **OWN_WORK_METADATA)
    assert request_deletion(story, CLAIMS, "data").reason is Reason.NOT_KEPT
    reconcile_with_retention(operator)
    assert request_deletion(story, CLAIMS, "data").reason is Reason.AUDIT
