"""No end of a retention has a disk erased that another volume names: volumes/shared_disks.py."""

from dataclasses import replace

import pytest

from countersign.api.retained_volumes import parse_volume
from countersign.features.undo.volumes import own_work, shared_disks
from countersign.kube.api import ApiError
from countersign.kube.times import render_time
from tests.features.undo.volumes._retaining import (
    DAY,
    FREED,
    OWN_WORK,
    RETAINED,
    annotate_retention_record,
    create_bound_pvc,
    delete_namespace_with_approval,
    delete_pvc,
    get_retention_state,
    retain_always,
    set_volume_phase,
    settle,
)
from tests.support.objects import HOUR, MINUTE

LEFT_ON_RETAIN = ("Retain", False)
CLASS_PATH = "/apis/storage.k8s.io/v1/storageclasses/efs"
REUSED = {"ensureUniqueDirectory": "false", "subPathPattern": "${.PVC.namespace}/${.PVC.name}"}


def folder(path="/export/ledger"):
    return {"nfs": {"server": "nas", "path": path}}


def efs(access_point, file_system="fs-1"):
    handle = f"{file_system}::{access_point}"
    return {"csi": {"driver": "efs.csi.aws.com", "volumeHandle": handle}, "storageClassName": "efs"}


def create_disk(world, claim, source, **metadata):
    name = create_bound_pvc(world, claim, **metadata)
    world.update("persistentvolumes", name, lambda volume: volume["spec"].update(source))
    return name


def create_other_volume(world, source, claim="elsewhere/data", phase="Bound"):
    namespace, name = claim.split("/")
    spec = source | {"claimRef": {"namespace": namespace, "name": name, "uid": "other"}}
    world.create("persistentvolumes", "other", spec=spec)
    set_volume_phase(world, "other", phase)


def release_disk(story, operator, claim="ledger", source=None):
    volume = create_disk(story.world, claim, source or folder())
    settle(operator)
    delete_pvc(story.world, volume)
    settle(operator, after=MINUTE)
    assert get_retention_state(story.world, volume) == RETAINED
    settle(operator, after=HOUR)
    return volume


def list_records(world):
    records = world.list_objects("configmaps", namespace="countersign")
    return [record["metadata"]["name"] for record in records]


def end_retentions(story, operator, how="expiry"):
    if how == "discard":
        for name in list_records(story.world):
            annotate_retention_record(story.world, name, discard="true")
    settle(operator, after=MINUTE if how == "discard" else 9 * DAY)


@pytest.mark.parametrize("how", ["expiry", "discard"])
@pytest.mark.parametrize("reason", ["always", "approval"])
def test_retention_of_a_shared_disk_ends_and_leaves_the_volume_on_retain(
    story, operator, caplog, reason, how
):
    if reason == "always":
        retain_always(story)
        volume = release_disk(story, operator)
    else:
        volume = create_disk(story.world, "ledger", folder())
        delete_namespace_with_approval(story, operator, volume)
    create_other_volume(story.world, folder())
    end_retentions(story, operator, how)
    assert get_retention_state(story.world, volume) == LEFT_ON_RETAIN
    assert list_records(story.world) == []
    assert f"{volume} stays on Retain: other shares its disk" in caplog.text


def test_limit_on_own_work_does_not_erase_a_shared_disk(story, operator, monkeypatch):
    monkeypatch.setattr(own_work, "_MAX_DISKS_PER_CREATOR", 1)
    story.update_spec("protectedenvironments", "default", ownWork="24h")
    volumes = [create_disk(story.world, name, folder(f"/{name}"), **OWN_WORK) for name in "ab"]
    settle(operator)
    create_other_volume(story.world, folder("/a"))
    for volume in volumes:
        delete_pvc(story.world, volume)
        settle(operator, after=MINUTE)
    states = [get_retention_state(story.world, volume) for volume in volumes]
    assert states == [LEFT_ON_RETAIN, RETAINED]


@pytest.mark.parametrize(
    ("path", "phase", "state"),
    [
        ("/export/ledger/2026", "Bound", LEFT_ON_RETAIN),
        ("/export/ledger", "Available", LEFT_ON_RETAIN),
        ("/export/ledger", "Released", LEFT_ON_RETAIN),
        ("/export", "Bound", FREED),
        ("/export/ledger-2", "Bound", FREED),
    ],
)
def test_later_volume_counts_if_it_has_the_location_or_one_inside_it(
    story, operator, path, phase, state
):
    retain_always(story)
    volume = release_disk(story, operator)
    create_other_volume(story.world, folder(path), phase=phase)
    end_retentions(story, operator)
    assert get_retention_state(story.world, volume) == state


def test_volume_that_has_been_deleted_does_not_count(story, operator):
    retain_always(story)
    volume = release_disk(story, operator)
    create_other_volume(story.world, folder())
    settle(operator)
    story.world.delete("persistentvolumes", "other")
    end_retentions(story, operator)
    assert get_retention_state(story.world, volume) == FREED


@pytest.mark.parametrize("how", ["one after the other", "expiry", "discard"])
def test_last_of_two_retained_volumes_erases_their_folder(story, operator, how):
    retain_always(story)
    first = release_disk(story, operator, "first")
    settle(operator, after=3 * DAY)
    last = release_disk(story, operator, "last")
    if how == "one after the other":
        settle(operator, after=5 * DAY)
        assert get_retention_state(story.world, last) == RETAINED
    end_retentions(story, operator, how)
    states = [get_retention_state(story.world, volume) for volume in (first, last)]
    assert states == [LEFT_ON_RETAIN, FREED]


def test_discarding_the_later_volume_spares_an_earlier_one_that_is_still_retained(story, operator):
    retain_always(story)
    first = release_disk(story, operator, "first")
    last = release_disk(story, operator, "last")
    annotate_retention_record(story.world, list_records(story.world)[-1], discard="true")
    settle(operator)
    states = [get_retention_state(story.world, volume) for volume in (first, last)]
    assert states == [RETAINED, LEFT_ON_RETAIN]


def test_volume_in_use_gets_its_policy_back_although_its_disk_is_shared(story, operator):
    volume = create_disk(story.world, "ledger", folder(), **OWN_WORK)
    story.update_spec("protectedenvironments", "default", ownWork="24h")
    create_other_volume(story.world, folder())
    settle(operator)
    assert get_retention_state(story.world, volume) == RETAINED
    end_retentions(story, operator)
    assert get_retention_state(story.world, volume) == FREED


def test_shared_disk_of_an_unfinished_undo_is_not_left_open_to_a_later_pvc(story, operator):
    retain_always(story)
    volume = release_disk(story, operator)
    story.world.update("persistentvolumes", volume, lambda pv: pv["spec"]["claimRef"].pop("uid"))
    set_volume_phase(story.world, volume, "Available")
    create_other_volume(story.world, folder())
    end_retentions(story, operator)
    assert get_retention_state(story.world, volume) == LEFT_ON_RETAIN
    assert story.world.get("persistentvolumes", volume)["spec"]["claimRef"]["uid"]


@pytest.mark.parametrize(
    ("parameters", "claim", "state"),
    [
        (REUSED, "payments/ledger", LEFT_ON_RETAIN),
        (REUSED | {"ensureUniqueDirectory": "False"}, "payments/ledger", LEFT_ON_RETAIN),
        (REUSED, "payments/ledger-2", FREED),
        (REUSED, "other/ledger", FREED),
        (REUSED | {"subPathPattern": "${.PVC.name}"}, "other/ledger", LEFT_ON_RETAIN),
        (REUSED | {"subPathPattern": "${.PVC.namespace}"}, "payments/logs", LEFT_ON_RETAIN),
        (REUSED | {"subPathPattern": "shared"}, "other/logs", LEFT_ON_RETAIN),
        (REUSED | {"subPathPattern": "${.PVC.name}/${.PV.name}"}, "payments/ledger", FREED),
        (REUSED | {"ensureUniqueDirectory": "true"}, "payments/ledger", FREED),
        ({"subPathPattern": "${.PVC.name}"}, "payments/ledger", FREED),
        ({"ensureUniqueDirectory": "false"}, "payments/ledger", FREED),
    ],
)
def test_storage_class_says_which_efs_volumes_share_a_folder(
    story, operator, parameters, claim, state
):
    story.world.put(CLASS_PATH, {"metadata": {}, "parameters": parameters})
    retain_always(story)
    volume = release_disk(story, operator, source=efs("fsap-1"))
    create_other_volume(story.world, efs("fsap-2"), claim)
    end_retentions(story, operator)
    assert get_retention_state(story.world, volume) == state


@pytest.mark.parametrize("is_recreated", [False, True])
@pytest.mark.parametrize(("file_system", "state"), [("fs-1", LEFT_ON_RETAIN), ("fs-2", FREED)])
def test_efs_folder_counts_as_reused_if_its_storage_class_is_gone(
    story, operator, is_recreated, file_system, state
):
    retain_always(story)
    volume = release_disk(story, operator, source=efs("fsap-1"))
    if is_recreated:
        metadata = {"creationTimestamp": render_time(story.world.now)}
        story.world.put(CLASS_PATH, {"metadata": metadata})
    create_other_volume(story.world, efs("fsap-2", file_system), "payments/ledger")
    end_retentions(story, operator)
    assert get_retention_state(story.world, volume) == state


def test_efs_volume_stays_retained_while_its_storage_class_cannot_be_read(
    story, operator, monkeypatch
):
    retain_always(story)
    volume = release_disk(story, operator, source=efs("fsap-1"))
    get = operator.api.get

    async def fail_for_class(path, **options):
        if path == CLASS_PATH:
            raise ApiError(500, "etcd is down")
        return await get(path, **options)

    monkeypatch.setattr(operator.api, "get", fail_for_class)
    end_retentions(story, operator)
    assert get_retention_state(story.world, volume) == RETAINED


def test_search_among_thousands_of_volumes_looks_only_at_those_inside_the_location(monkeypatch):
    template = parse_volume({"metadata": {"name": "pv"}})
    volumes = [replace(template, name=f"pv-{n}", location=f"nfs:nas/{n}/") for n in range(5000)]
    index = shared_disks.LocationIndex(volumes)
    seen = []
    monkeypatch.setattr(shared_disks, "_is_predecessor", lambda other, _: seen.append(other))
    assert not any(index.find_volume_sharing_disk(volume, {}, bool) for volume in volumes)
    assert seen == volumes
