"""Volumes that were deleted with approval can be restored until somebody discards them or the
retention period ends.
"""

import json
from datetime import timedelta

import pytest

from countersign.decision.response import Reason
from countersign.kube.api import ConflictError
from tests.features.undo.volumes._retaining import (
    DAY,
    RETENTION_KEY,
    annotate_retention_record,
    create_bound_pvc,
    delete_namespace_with_approval,
    get_retention_record,
    get_retention_state,
    reconcile_with_retention,
    set_volume_phase,
)
from tests.support.objects import HOUR, MINUTE
from tests.support.replicas import KIRO_USER, get_change_request_name
from tests.webhook._reviews import request_and_approve_deletion


def test_undo_makes_retained_volumes_bindable_by_new_pvcs_with_the_old_names(story, operator):
    """A volume whose reclaim policy was already Retain is restored too, although it never had the
    retention label.
    """
    volume, retained = (
        create_bound_pvc(story.world),
        create_bound_pvc(story.world, "archive", policy="Retain"),
    )
    request = delete_namespace_with_approval(story, operator, volume, retained)
    assert get_retention_state(story.world, retained) == ("Retain", False)
    home = story.world.create("namespaces", "payments")["metadata"]["uid"]
    annotate_retention_record(story.world, request, undo=home)
    reconcile_with_retention(operator)
    for name in (volume, retained):
        reference = (story.world.get("persistentvolumes", name) or {})["spec"]["claimRef"]
        assert reference == {"namespace": "payments", "name": reference["name"]}
        set_volume_phase(story.world, name, "Bound", uid=f"new-{name}")
    reconcile_with_retention(operator)
    assert get_retention_state(story.world, volume) == ("Retain", True)
    assert (
        "kube-countersign.dev/undone"
        in (get_retention_record(story.world, request) or {})["metadata"]["annotations"]
    )
    assert reconcile_with_retention(operator)["kept"].startswith("Brought back at")
    status = reconcile_with_retention(operator, after=8 * DAY)
    assert status["kept"].startswith("Brought back at"), "the restore stays on record"
    assert get_retention_state(story.world, volume) == ("Delete", False)
    assert get_retention_record(story.world, request) is None


def test_undo_before_the_operator_observed_the_deletion_leaves_the_volume_retained(story, operator):
    world = story.world
    made = world.create("statefulsets", "db", namespace="payments", spec={"replicas": 1})
    owner = {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "name": "db",
        "uid": made["metadata"]["uid"],
    }
    volume = create_bound_pvc(world, ownerReferences=[owner])
    asked = world.build_deletion_request(KIRO_USER, "statefulsets", "db", namespace="payments")
    request = get_change_request_name(story.main.ask(asked))
    story.sign(request)
    reconcile_with_retention(operator)
    set_volume_phase(world, volume, "Released")
    annotate_retention_record(
        world, request, undo=(world.get("namespaces", "payments") or {})["metadata"]["uid"]
    )
    reconcile_with_retention(operator)
    set_volume_phase(world, volume, "Bound", uid="the-new-claim")
    for _ in range(3):
        assert reconcile_with_retention(operator)["outcome"] == "Expired"
    assert get_retention_state(world, volume) == ("Retain", True)


def test_old_retention_record_does_not_affect_a_later_deletion(story, operator):
    """One of two volumes has been restored, and its new PVC is deleted with approval again."""
    volume, other = create_bound_pvc(story.world), create_bound_pvc(story.world, "other")
    request = delete_namespace_with_approval(story, operator, volume, other)
    annotate_retention_record(
        story.world, request, undo=story.world.create("namespaces", "payments")["metadata"]["uid"]
    )
    reconcile_with_retention(operator)
    claim = story.world.create(
        "persistentvolumeclaims", "ledger", namespace="payments", spec={"volumeName": volume}
    )
    set_volume_phase(story.world, volume, "Bound", uid=claim["metadata"]["uid"])
    asked = story.world.build_deletion_request(
        KIRO_USER, "persistentvolumeclaims", "ledger", namespace="payments"
    )
    story.sign(get_change_request_name(story.main.ask(asked)))
    for _ in range(3):
        reconcile_with_retention(operator, after=timedelta(seconds=2))
    assert get_retention_state(story.world, volume) == ("Retain", True)
    mark = json.loads(
        (story.world.get("persistentvolumes", volume) or {})["metadata"]["annotations"][
            RETENTION_KEY
        ]
    )
    assert (mark["policy"], mark["claim"]["uid"]) == ("Delete", claim["metadata"]["uid"])
    assert story.main.ask(asked).allowed


def test_unfinished_undo_does_not_interfere_with_the_next_undo(story, operator):
    """No PVC ever bound one of the volumes.

    The others are restored, deleted with approval again, and restored again.
    """
    world = story.world
    volume, retained, other = (
        create_bound_pvc(world),
        create_bound_pvc(world, "archive", policy="Retain"),
        create_bound_pvc(world, "other"),
    )
    first = delete_namespace_with_approval(story, operator, volume, retained, other)
    annotate_retention_record(
        world, first, undo=world.create("namespaces", "payments")["metadata"]["uid"]
    )
    reconcile_with_retention(operator)
    set_volume_phase(world, other, "Available")
    for name in (volume, retained):
        claim = world.create(
            "persistentvolumeclaims",
            name.removeprefix("pv-"),
            namespace="payments",
            spec={"volumeName": name},
        )
        set_volume_phase(world, name, "Bound", uid=claim["metadata"]["uid"])
    reconcile_with_retention(operator)
    second = delete_namespace_with_approval(story, operator, volume, retained)
    annotate_retention_record(
        world, second, undo=world.create("namespaces", "payments")["metadata"]["uid"]
    )
    reconcile_with_retention(operator)
    written = world.list_objects("persistentvolumes")
    for _ in range(3):
        reconcile_with_retention(operator)
        for name in (volume, retained):
            assert "uid" not in (world.get("persistentvolumes", name) or {})["spec"]["claimRef"]
    assert world.list_objects("persistentvolumes") == written, "the records take turns"


def test_retained_volume_is_not_made_bindable_for_another_namespace_with_the_same_name(
    story, operator
):
    volume = create_bound_pvc(story.world)
    request = delete_namespace_with_approval(story, operator, volume)
    before = story.world.get("persistentvolumes", volume) or {}
    mine = story.world.create("namespaces", "payments")["metadata"]["uid"]
    story.world.delete("namespaces", "payments")
    story.world.create("namespaces", "payments")
    annotate_retention_record(story.world, request, undo=mine)
    reconcile_with_retention(operator)
    assert (story.world.get("persistentvolumes", volume) or {})["spec"] == before["spec"]


def test_volume_gets_its_old_claim_ref_back_if_the_namespace_is_deleted_again_during_undo(
    story, operator
):
    volume = create_bound_pvc(story.world)
    request = delete_namespace_with_approval(story, operator, volume)
    before = (story.world.get("persistentvolumes", volume) or {})["spec"]["claimRef"]["uid"]
    annotate_retention_record(
        story.world, request, undo=story.world.create("namespaces", "payments")["metadata"]["uid"]
    )
    reconcile_with_retention(operator)
    assert "uid" not in (story.world.get("persistentvolumes", volume) or {})["spec"]["claimRef"]
    set_volume_phase(story.world, volume, "Available")
    story.world.delete("namespaces", "payments")
    story.world.create("namespaces", "payments")
    reconcile_with_retention(operator)
    assert (story.world.get("persistentvolumes", volume) or {})["spec"]["claimRef"]["uid"] == before


@pytest.mark.parametrize("how", ["discard", "time is over"])
def test_discard_or_expiry_restores_the_reclaim_policy_and_deletes_the_record(story, operator, how):
    volume = create_bound_pvc(story.world)
    request = delete_namespace_with_approval(story, operator, volume)
    reconcile_with_retention(operator, after=7 * DAY)
    assert get_retention_state(story.world, volume) == ("Retain", True)
    if how == "discard":
        annotate_retention_record(story.world, request, discard="true")
    status = reconcile_with_retention(operator, after=MINUTE if how == "discard" else HOUR)
    assert status["retention"]["releasedAt"]
    assert get_retention_state(story.world, volume) == ("Delete", False)
    assert get_retention_record(story.world, request) is None


def test_retention_is_extended_while_an_undo_is_in_progress(story, operator):
    volume = create_bound_pvc(story.world)
    request = delete_namespace_with_approval(story, operator, volume)
    reconcile_with_retention(operator, after=7 * DAY)
    annotate_retention_record(
        story.world, request, undo=story.world.create("namespaces", "payments")["metadata"]["uid"]
    )
    reconcile_with_retention(operator)
    set_volume_phase(story.world, volume, "Available")
    reconcile_with_retention(operator, after=HOUR)
    assert get_retention_state(story.world, volume) == ("Retain", True)
    reconcile_with_retention(operator, after=DAY)
    assert get_retention_state(story.world, volume) == ("Delete", False)
    assert get_retention_record(story.world, request) is None


def test_volume_unbound_for_an_undo_becomes_released_again_if_no_pvc_binds_it(story, operator):
    """Otherwise its disk would never be deleted, because only Released volumes are reclaimed.

    A volume that was already on Retain could be bound by any PVC with the old name.
    """
    volume, retained = (
        create_bound_pvc(story.world),
        create_bound_pvc(story.world, "archive", policy="Retain"),
    )
    request = delete_namespace_with_approval(story, operator, volume, retained)
    annotate_retention_record(
        story.world, request, undo=story.world.create("namespaces", "payments")["metadata"]["uid"]
    )
    reconcile_with_retention(operator)
    for name in (volume, retained):
        set_volume_phase(story.world, name, "Available")
    annotate_retention_record(story.world, request, discard="true")
    reconcile_with_retention(operator)
    assert (
        get_retention_state(story.world, volume),
        get_retention_state(story.world, retained),
    ) == (
        ("Delete", False),
        ("Retain", False),
    )
    for name in (volume, retained):
        assert (story.world.get("persistentvolumes", name) or {})["spec"]["claimRef"]["uid"]


def test_pvc_that_binds_a_retained_volume_just_before_retention_ends_keeps_the_volume(
    story, operator
):
    volume = create_bound_pvc(story.world)
    request = delete_namespace_with_approval(story, operator, volume)
    annotate_retention_record(
        story.world, request, undo=story.world.create("namespaces", "payments")["metadata"]["uid"]
    )
    reconcile_with_retention(operator)
    set_volume_phase(story.world, volume, "Available")
    annotate_retention_record(story.world, request, discard="true")
    operator.watches.deliver_pending_events()
    # the operator's cache does not have this change yet
    set_volume_phase(story.world, volume, "Bound", uid="new")
    with pytest.raises(ConflictError):
        operator.reconcile_once(operator.retention)
    reconcile_with_retention(operator)
    assert (story.world.get("persistentvolumes", volume) or {})["spec"]["claimRef"]["uid"] == "new"
    assert get_retention_record(story.world, request) is None


def test_volume_manually_bound_to_another_pvc_stays_on_retain(story, operator):
    volume = create_bound_pvc(story.world)
    delete_namespace_with_approval(story, operator, volume)
    set_volume_phase(story.world, volume, "Bound", uid="another")
    reconcile_with_retention(operator, after=8 * DAY)
    assert get_retention_state(story.world, volume) == ("Retain", False)


def test_volume_stays_retained_for_the_full_period_if_its_record_is_deleted(story, operator):
    volume = create_bound_pvc(story.world)
    request = delete_namespace_with_approval(story, operator, volume)
    story.world.delete("configmaps", request, namespace="countersign")
    reconcile_with_retention(operator, after=6 * DAY)
    assert get_retention_state(story.world, volume) == ("Retain", True)
    reconcile_with_retention(operator, after=2 * DAY)
    assert get_retention_state(story.world, volume) == ("Delete", False)


def test_discard_before_the_deletion_pauses_volume_retention_for_a_minute(story, operator):
    """This gives people time to uninstall Countersign."""
    volume = create_bound_pvc(story.world)
    request = request_and_approve_deletion(story)
    reconcile_with_retention(operator)
    annotate_retention_record(story.world, request, discard="true")
    reconcile_with_retention(operator)
    reconcile_with_retention(operator, after=timedelta(seconds=5))
    assert get_retention_state(story.world, volume) == ("Delete", False)
    assert story.delete().reason is Reason.NOT_KEPT
    reconcile_with_retention(operator, after=MINUTE)
    assert get_retention_state(story.world, volume) == ("Retain", True)


def test_undo_does_not_free_a_volume_that_a_new_pvc_has_just_bound(story, operator):
    """The volume's phase is still Released."""
    world = story.world
    volume = create_bound_pvc(world)
    request = delete_namespace_with_approval(story, operator, volume)
    annotate_retention_record(
        world, request, undo=world.create("namespaces", "payments")["metadata"]["uid"]
    )
    uid = world.create("persistentvolumeclaims", "ledger", namespace="payments")["metadata"]["uid"]
    set_volume_phase(world, volume, "Released", uid=uid)
    reconcile_with_retention(operator)
    assert world.get("persistentvolumes", volume)["spec"]["claimRef"]["uid"] == uid


def test_undo_does_not_free_a_volume_that_is_reserved_for_another_pvc(story, operator):
    world = story.world
    volume = create_bound_pvc(world)
    request = delete_namespace_with_approval(story, operator, volume)
    world.update(
        "persistentvolumes", volume, lambda each: each["spec"]["claimRef"].update(name="other")
    )
    annotate_retention_record(
        world, request, undo=world.create("namespaces", "payments")["metadata"]["uid"]
    )
    reconcile_with_retention(operator)
    assert "uid" in world.get("persistentvolumes", volume)["spec"]["claimRef"]
