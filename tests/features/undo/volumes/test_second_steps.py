"""What was rescued is not lost by the next ordinary step."""

from datetime import timedelta

import pytest

from countersign.decision.response import Reason
from tests.features.undo.volumes._retaining import (
    DAY,
    annotate,
    deleted,
    disk,
    phase,
    policy,
    record,
    see,
)
from tests.support.objects import HOUR, MINUTE
from tests.support.operator import Operator
from tests.support.replicas import KIRO_USER, request_in
from tests.webhook._reviews import approved

CLAIMS = "persistentvolumeclaims"
OWN = {
    "labels": {"kube-countersign.dev/agent": "kiro"},
    "annotations": {"kube-countersign.dev/created-by": KIRO_USER.username},
}


def bring_back(story, operator, request, volume):
    """As `undo` does it."""
    world = story.world
    home = world.get("namespaces", "payments") or world.create("namespaces", "payments")
    world.update(
        "configmaps",
        request,
        lambda each: each["metadata"].update(annotations={}),
        namespace="countersign",
    )
    annotate(world, request, undo=home["metadata"]["uid"])
    see(operator)
    assert "uid" not in world.get("persistentvolumes", volume)["spec"]["claimRef"]
    claim = world.create(
        CLAIMS, volume.removeprefix("pv-"), namespace="payments", spec={"volumeName": volume}
    )
    phase(world, volume, "Bound", uid=claim["metadata"]["uid"])
    see(operator)


def delete(story, plural, name):
    return story.main.ask(story.world.deletion(KIRO_USER, plural, name, namespace="payments"))


@pytest.mark.parametrize("undone", ["half", "all"])
@pytest.mark.parametrize("again", ["namespace", "claim"])
def test_what_came_back_and_went_again_comes_back_again(story, operator, undone, again):
    world = story.world
    volume = disk(world)
    request = deleted(
        story, operator, volume, *([disk(world, "other")] if undone == "half" else [])
    )
    bring_back(story, operator, request, volume)
    operator = Operator(world)
    see(operator, after=3 * DAY)
    assert policy(world, volume) == ("Retain", True)
    if again == "namespace":
        world.delete("namespaces", "payments")
    else:
        world.delete(CLAIMS, "ledger", namespace="payments")
    phase(world, volume, "Released")
    see(operator)
    bring_back(story, operator, request, volume)
    see(operator, after=6 * DAY)
    assert policy(world, volume) == ("Delete", False), "in use, with its old policy"


def test_a_later_signature_that_nobody_uses_ends_no_keeping(story, operator):
    volume = disk(story.world)
    bring_back(story, operator, deleted(story, operator, volume), volume)
    approved(story)
    for step in (MINUTE, 2 * HOUR, MINUTE, MINUTE):
        see(operator, after=step)
        assert policy(story.world, volume) == ("Retain", True)


@pytest.mark.parametrize("note", ["undo", "revoked"])
def test_an_undo_ends_the_signatures(story, operator, note):
    story.world.create("deployments", "api", namespace="payments", spec={})
    request = approved(story)
    see(operator)
    assert delete(story, "deployments", "api").reason is Reason.COVERED
    annotate(
        story.world, request, **{note: story.world.get("namespaces", "payments")["metadata"]["uid"]}
    )
    see(operator)
    assert delete(story, "deployments", "api").reason is Reason.PENDING
    assert not story.sign(request, "carol").allowed
    again = story.delete()
    assert request_in(again) != request
    assert "the change was undone" in again.message


@pytest.mark.parametrize("how", ["expired", "rejected"])
@pytest.mark.parametrize("volumes", [0, 1])
def test_the_record_of_an_emptied_namespace_lives_its_whole_time(story, operator, how, volumes):
    if volumes:
        disk(story.world)
    request = approved(story)
    see(operator)
    if how == "rejected":
        story.sign(request, "carol", verdict="Reject")
    for step in (2 * HOUR, MINUTE, 6 * DAY):
        see(operator, after=step)
    assert record(story.world, request) is not None
    see(operator, after=DAY)
    assert record(story.world, request) is None


@pytest.mark.parametrize("what", ["claim", "set", "namespace"])
def test_volumes_of_own_work_are_kept(story, operator, what):
    world = story.world
    story.change("protectedenvironments", "default", ownWork="24h")
    world.update(
        "namespaces",
        "payments",
        lambda each: each["metadata"].update(annotations=OWN["annotations"]),
    )
    made = world.create(
        "statefulsets",
        "db",
        namespace="payments",
        spec={"volumeClaimTemplates": [{"metadata": {"name": "data"}}]},
        **OWN,
    )
    owner = {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "name": "db",
        "uid": made["metadata"]["uid"],
    }
    volume = disk(world, "data-db-0", **(OWN if what == "claim" else {"ownerReferences": [owner]}))
    ask = {
        "claim": lambda: delete(story, CLAIMS, "data-db-0"),
        "set": lambda: delete(story, "statefulsets", "db"),
        "namespace": story.delete,
    }[what]
    assert ask().reason is Reason.NOT_KEPT
    see(operator)
    see(operator, after=DAY - MINUTE)
    assert ask().reason is Reason.OWN_WORK
    phase(world, volume, "Released")
    see(operator, after=DAY)
    assert policy(world, volume) == ("Retain", True)
    see(operator, after=HOUR)
    assert (policy(world, volume), world.listed("configmaps")) == (("Delete", False), [])


@pytest.mark.parametrize(("marks", "keep"), [({}, "7d"), (OWN, "0s")])
def test_other_volumes_are_left_alone(story, operator, marks, keep):
    story.change("protectedenvironments", "default", ownWork="24h", keepDeleted=keep)
    volume = disk(story.world, **marks)
    see(operator)
    assert policy(story.world, volume) == ("Delete", False)
    assert delete(story, CLAIMS, "ledger").allowed == bool(marks)


def test_of_many_previews_the_oldest_disks_go(story, operator):
    story.change("protectedenvironments", "default", ownWork="24h")
    volumes = []
    for number in range(52):
        volumes.append(disk(story.world, f"data-{number}", **OWN))
        see(operator, after=timedelta(seconds=1))
        phase(story.world, volumes[-1], "Released")
    see(operator)
    assert [policy(story.world, each)[0] for each in volumes] == ["Delete"] * 2 + ["Retain"] * 50
