"""What was signed away comes back until somebody discards it, or its time is over."""

import json
from datetime import timedelta

import pytest

from countersign.decision.response import Reason
from countersign.kube.api import ConflictError
from tests.features.undo.volumes._retaining import (
    DAY,
    MARK,
    annotate,
    deleted,
    disk,
    phase,
    policy,
    record,
    see,
)
from tests.support.objects import HOUR, MINUTE
from tests.support.replicas import KIRO_USER, request_in
from tests.webhook._reviews import approved


def test_undo(story, operator):
    """A Retain volume comes back too, though it never had a mark."""
    volume, retained = disk(story.world), disk(story.world, "archive", policy="Retain")
    request = deleted(story, operator, volume, retained)
    assert policy(story.world, retained) == ("Retain", False)
    home = story.world.create("namespaces", "payments")["metadata"]["uid"]
    annotate(story.world, request, undo=home)
    see(operator)
    for name in (volume, retained):
        reference = (story.world.get("persistentvolumes", name) or {})["spec"]["claimRef"]
        assert reference == {"namespace": "payments", "name": reference["name"]}
        phase(story.world, name, "Bound", uid=f"new-{name}")
    see(operator)
    assert policy(story.world, volume) == ("Retain", True)
    assert (
        "kube-countersign.dev/undone"
        in (record(story.world, request) or {})["metadata"]["annotations"]
    )
    assert see(operator)["kept"].startswith("Brought back at")
    see(operator, after=8 * DAY)
    assert policy(story.world, volume) == ("Delete", False)
    assert record(story.world, request) is None


def test_an_undo_before_anybody_has_seen_the_deletion(story, operator):
    world = story.world
    made = world.create("statefulsets", "db", namespace="payments", spec={"replicas": 1})
    owner = {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "name": "db",
        "uid": made["metadata"]["uid"],
    }
    volume = disk(world, ownerReferences=[owner])
    asked = world.deletion(KIRO_USER, "statefulsets", "db", namespace="payments")
    request = request_in(story.main.ask(asked))
    story.sign(request)
    see(operator)
    phase(world, volume, "Released")
    annotate(world, request, undo=(world.get("namespaces", "payments") or {})["metadata"]["uid"])
    see(operator)
    phase(world, volume, "Bound", uid="the-new-claim")
    for _ in range(3):
        assert see(operator)["outcome"] == "Expired"
    assert policy(world, volume) == ("Retain", True)


def test_the_old_record_leaves_a_later_deletion_alone(story, operator):
    """One of two volumes is back, and its new claim is signed away again."""
    volume, other = disk(story.world), disk(story.world, "other")
    request = deleted(story, operator, volume, other)
    annotate(
        story.world, request, undo=story.world.create("namespaces", "payments")["metadata"]["uid"]
    )
    see(operator)
    claim = story.world.create(
        "persistentvolumeclaims", "ledger", namespace="payments", spec={"volumeName": volume}
    )
    phase(story.world, volume, "Bound", uid=claim["metadata"]["uid"])
    asked = story.world.deletion(
        KIRO_USER, "persistentvolumeclaims", "ledger", namespace="payments"
    )
    story.sign(request_in(story.main.ask(asked)))
    for _ in range(3):
        see(operator, after=timedelta(seconds=2))
    assert policy(story.world, volume) == ("Retain", True)
    mark = json.loads(
        (story.world.get("persistentvolumes", volume) or {})["metadata"]["annotations"][MARK]
    )
    assert (mark["policy"], mark["claim"]["uid"]) == ("Delete", claim["metadata"]["uid"])
    assert story.main.ask(asked).allowed


def test_an_undo_that_never_ended_leaves_the_next_one_alone(story, operator):
    """One of the volumes was never claimed.

    The others are back, signed away again, and come back again.
    """
    world = story.world
    volume, retained, other = (
        disk(world),
        disk(world, "archive", policy="Retain"),
        disk(world, "other"),
    )
    first = deleted(story, operator, volume, retained, other)
    annotate(world, first, undo=world.create("namespaces", "payments")["metadata"]["uid"])
    see(operator)
    phase(world, other, "Available")
    for name in (volume, retained):
        claim = world.create(
            "persistentvolumeclaims",
            name.removeprefix("pv-"),
            namespace="payments",
            spec={"volumeName": name},
        )
        phase(world, name, "Bound", uid=claim["metadata"]["uid"])
    see(operator)
    second = deleted(story, operator, volume, retained)
    annotate(world, second, undo=world.create("namespaces", "payments")["metadata"]["uid"])
    for _ in range(3):
        see(operator)
        for name in (volume, retained):
            assert "uid" not in (world.get("persistentvolumes", name) or {})["spec"]["claimRef"]


def test_data_goes_to_no_other_namespace_of_that_name(story, operator):
    volume = disk(story.world)
    request = deleted(story, operator, volume)
    before = story.world.get("persistentvolumes", volume) or {}
    mine = story.world.create("namespaces", "payments")["metadata"]["uid"]
    story.world.delete("namespaces", "payments")
    story.world.create("namespaces", "payments")
    annotate(story.world, request, undo=mine)
    see(operator)
    assert (story.world.get("persistentvolumes", volume) or {})["spec"] == before["spec"]


def test_a_volume_is_locked_again_if_the_namespace_goes_before_a_claim_came(story, operator):
    volume = disk(story.world)
    request = deleted(story, operator, volume)
    before = (story.world.get("persistentvolumes", volume) or {})["spec"]["claimRef"]["uid"]
    annotate(
        story.world, request, undo=story.world.create("namespaces", "payments")["metadata"]["uid"]
    )
    see(operator)
    assert "uid" not in (story.world.get("persistentvolumes", volume) or {})["spec"]["claimRef"]
    phase(story.world, volume, "Available")
    story.world.delete("namespaces", "payments")
    story.world.create("namespaces", "payments")
    see(operator)
    assert (story.world.get("persistentvolumes", volume) or {})["spec"]["claimRef"]["uid"] == before


@pytest.mark.parametrize("how", ["discard", "time is over"])
def test_the_end(story, operator, how):
    volume = disk(story.world)
    request = deleted(story, operator, volume)
    see(operator, after=7 * DAY)
    assert policy(story.world, volume) == ("Retain", True)
    if how == "discard":
        annotate(story.world, request, discard="true")
    see(operator, after=MINUTE if how == "discard" else HOUR)
    assert policy(story.world, volume) == ("Delete", False)
    assert record(story.world, request) is None


def test_time_does_not_run_out_under_an_undo(story, operator):
    volume = disk(story.world)
    request = deleted(story, operator, volume)
    see(operator, after=7 * DAY)
    annotate(
        story.world, request, undo=story.world.create("namespaces", "payments")["metadata"]["uid"]
    )
    see(operator)
    phase(story.world, volume, "Available")
    see(operator, after=HOUR)
    assert policy(story.world, volume) == ("Retain", True)
    see(operator, after=DAY)
    assert policy(story.world, volume) == ("Delete", False)
    assert record(story.world, request) is None


def test_a_freed_volume_that_nobody_claimed_counts_as_released_again(story, operator):
    """Otherwise its disk would stay for good: only released volumes are deleted.

    One that was on Retain would go to any claim of the old name.
    """
    volume, retained = disk(story.world), disk(story.world, "archive", policy="Retain")
    request = deleted(story, operator, volume, retained)
    annotate(
        story.world, request, undo=story.world.create("namespaces", "payments")["metadata"]["uid"]
    )
    see(operator)
    for name in (volume, retained):
        phase(story.world, name, "Available")
    annotate(story.world, request, discard="true")
    see(operator)
    assert (policy(story.world, volume), policy(story.world, retained)) == (
        ("Delete", False),
        ("Retain", False),
    )
    for name in (volume, retained):
        assert (story.world.get("persistentvolumes", name) or {})["spec"]["claimRef"]["uid"]


def test_a_claim_that_takes_a_freed_volume_in_the_last_moment_keeps_it(story, operator):
    volume = disk(story.world)
    request = deleted(story, operator, volume)
    annotate(
        story.world, request, undo=story.world.create("namespaces", "payments")["metadata"]["uid"]
    )
    see(operator)
    phase(story.world, volume, "Available")
    annotate(story.world, request, discard="true")
    operator.watches.tell_all()
    phase(story.world, volume, "Bound", uid="new")  # the operator has not heard of it yet
    with pytest.raises(ConflictError):
        operator.look(operator.keeping)
    see(operator)
    assert (story.world.get("persistentvolumes", volume) or {})["spec"]["claimRef"]["uid"] == "new"
    assert record(story.world, request) is None


def test_a_volume_that_people_gave_to_another_claim_by_hand_stays_on_retain(story, operator):
    volume = disk(story.world)
    deleted(story, operator, volume)
    phase(story.world, volume, "Bound", uid="another")
    see(operator, after=8 * DAY)
    assert policy(story.world, volume) == ("Retain", False)


def test_without_its_record_a_volume_is_kept_as_long(story, operator):
    volume = disk(story.world)
    request = deleted(story, operator, volume)
    story.world.delete("configmaps", request, namespace="countersign")
    see(operator, after=6 * DAY)
    assert policy(story.world, volume) == ("Retain", True)
    see(operator, after=2 * DAY)
    assert policy(story.world, volume) == ("Delete", False)


def test_discarding_before_the_deletion_gives_the_policy_back_for_a_minute(story, operator):
    """So that people can uninstall."""
    volume = disk(story.world)
    request = approved(story)
    see(operator)
    annotate(story.world, request, discard="true")
    see(operator)
    see(operator, after=timedelta(seconds=5))
    assert policy(story.world, volume) == ("Delete", False)
    assert story.delete().reason is Reason.NOT_KEPT
    see(operator, after=MINUTE)
    assert policy(story.world, volume) == ("Retain", True)
