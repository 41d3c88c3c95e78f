"""`retainVolumes: Always`: features/undo/volumes/advance.py and its parts."""

import base64
import gzip
import json
from datetime import timedelta
from itertools import permutations

import pytest

from countersign.api.status import read_losses_from_status
from countersign.features.undo.history.entry import DELETE, HistoryEntry, ObjectLocation
from countersign.kube.api import ApiError
from countersign.kube.times import render_time
from countersign.policies.retained_volumes import build_temporary_retain_warning
from tests.features.undo.volumes._retaining import (
    CLAIMS,
    DAY,
    FREED,
    HELD,
    OWN_WORK,
    RETAINED,
    annotate_retention_record,
    create_bound_pvc,
    delete_namespace_with_approval,
    delete_pvc,
    get_annotation,
    get_only_record,
    get_retention_record,
    get_retention_state,
    reconcile_with_retention,
    retain_always,
    set_labels,
    set_volume_phase,
    settle,
)
from tests.support.objects import HOUR, MINUTE
from tests.support.operator import OperatorHarness
from tests.support.replicas import KIRO_USER, get_change_request_name, run_sync
from tests.support.world import build_api_path
from tests.webhook._reviews import request_and_approve_deletion


def set_spec(world, volume, **spec):
    world.update("persistentvolumes", volume, lambda each: each["spec"].update(spec))


def list_record_kinds(world):
    records = world.list_objects("configmaps", namespace="countersign")
    return sorted(each["metadata"]["name"].partition("-")[0] for each in records)


def get_condition(world, environment, kind):
    conditions = world.get("protectedenvironments", environment).get("status", {})
    return next((each for each in conditions.get("conditions", []) if each["type"] == kind), None)


def assert_freed_after(operator, volume, period, state=RETAINED):
    settle(operator, after=period - MINUTE)
    assert get_retention_state(operator.world, volume) == state
    settle(operator, after=2 * MINUTE)
    assert get_retention_state(operator.world, volume) == FREED


@pytest.fixture
def volume(story, operator):
    """A volume that is retained in advance."""
    name = create_bound_pvc(story.world, labels={"app": "ledger"})
    retain_always(story)
    settle(operator)
    return name


# --- while the volume is bound ---


def test_bound_volume_is_retained_without_a_deadline_and_without_further_writes(
    story, operator, volume
):
    assert get_retention_state(story.world, volume) == HELD
    assert get_condition(story.world, "prod", "VolumesRetained")["status"] == "True"
    for process in (operator, OperatorHarness(story.world)):
        process.api.calls.clear()
        settle(process, after=400 * DAY)
        assert [path for _, path in process.api.writes() if "?dryRun" not in path] == []
    assert get_retention_state(story.world, volume) == HELD


def test_nothing_is_written_without_the_setting(story, operator):
    volume = create_bound_pvc(story.world)
    story.add_environment("prod", retainVolumes="OnApproval")
    settle(operator)
    assert (get_retention_state(story.world, volume), operator.api.writes()) == (FREED, [])


def test_audit_mode_retains_too(story, operator):
    volume = create_bound_pvc(story.world)
    retain_always(story, mode="Audit")
    settle(operator)
    assert get_retention_state(story.world, volume) == HELD


def test_ephemeral_volumes_and_excluded_classes_are_left_out(story, operator):
    pod = {"apiVersion": "v1", "kind": "Pod", "name": "build", "uid": "pod"}
    scratch = create_bound_pvc(story.world, "scratch", ownerReferences=[pod])
    cache = create_bound_pvc(story.world, "cache")
    set_spec(story.world, cache, storageClassName="local")
    retain_always(story, excludedStorageClasses=["local"])
    settle(operator)
    assert [get_retention_state(story.world, each) for each in (scratch, cache)] == [FREED, FREED]


@pytest.mark.parametrize(
    ("version", "kind", "state"),
    [
        ("velero.io/v2alpha1", "DataUpload", FREED),
        ("velero.io/v2alpha1", "DataDownload", FREED),
        ("velero.io/v1", "PodVolumeRestore", FREED),
        ("volsync.backube/v1alpha1", "ReplicationSource", FREED),
        ("volsync.backube/v1alpha1", "ReplicationDestination", HELD),
        ("example.com/v1", "DataUpload", HELD),
    ],
)
def test_working_pvc_of_a_backup_tool_is_left_out(story, operator, version, kind, state):
    owner = {"apiVersion": version, "kind": kind, "name": "nightly", "uid": "owner"}
    volume = create_bound_pvc(story.world, "nightly", ownerReferences=[owner])
    retain_always(story)
    settle(operator)
    assert get_retention_state(story.world, volume) == state


def test_giving_a_retained_pvc_to_a_backup_tool_does_not_free_its_disk(story, operator, volume):
    owner = {"apiVersion": "velero.io/v2alpha1", "kind": "DataUpload", "name": "a", "uid": "owner"}
    story.world.update(
        CLAIMS,
        "ledger",
        lambda claim: claim["metadata"].update(ownerReferences=[owner]),
        namespace="payments",
    )
    settle(operator)
    delete_pvc(story.world, volume)
    settle(operator)
    assert_freed_after(operator, volume, 7 * DAY)


@pytest.mark.parametrize(
    ("claim", "namespace", "owner", "state"),
    [
        ("data-my-db-1", "payments", "Cluster", HELD),
        ("my-data-my-db-12", "payments", "Cluster", HELD),
        ("data-my-db-1", "other", "Cluster", FREED),
        ("data-my-db-1", "payments", "Pod", FREED),
        ("data-my-db-x", "payments", "Cluster", FREED),
        ("my-db-0-scratch", "payments", "Cluster", FREED),
    ],
)
def test_pods_pvc_is_retained_once_a_lasting_stateful_set_may_use_it(
    story, operator, claim, namespace, owner, state
):
    volume = create_bound_pvc(story.world, claim, ownerReferences=[{"kind": "Pod"}])
    retain_always(story)
    settle(operator)
    metadata = {"namespace": namespace, "ownerReferences": [{"kind": owner}]}
    story.world.put(
        f"/apis/apps/v1/namespaces/{namespace}/statefulsets/my-db", {"metadata": metadata}
    )
    settle(operator)
    assert get_retention_state(story.world, volume) == state


def test_moving_a_volume_into_an_excluded_class_does_not_end_its_retention(story, operator, volume):
    story.update_spec("protectedenvironments", "prod", excludedStorageClasses=["local"])
    set_spec(story.world, volume, storageClassName="local")
    for _ in range(2):
        settle(operator, after=30 * DAY)
    assert get_retention_state(story.world, volume) == HELD


def test_huge_labels_do_not_prevent_the_retention(story, operator):
    labels = {f"filler-{number}": "x" * 63 for number in range(5000)}
    volume = create_bound_pvc(story.world, labels=labels)
    set_labels(story.world, "namespaces", "payments", **labels, **{"pod-security.x/enforce": "a"})
    retain_always(story)
    settle(operator)
    assert len(get_annotation(story.world, volume)) < 5000
    assert "pod-security.x/enforce" in get_annotation(story.world, volume)


def test_write_that_races_with_another_does_not_save_a_stale_policy(story, operator):
    volume = create_bound_pvc(story.world)
    retain_always(story)
    operator.watches.deliver_pending_events()
    set_spec(story.world, volume, persistentVolumeReclaimPolicy="Retain")
    operator.reconcile_once(operator.retention)
    assert get_retention_state(story.world, volume) == ("Retain", False)
    settle(operator)
    delete_pvc(story.world, volume)
    settle(operator)
    settle(operator, after=8 * DAY)
    assert get_retention_state(story.world, volume) == ("Retain", False)


def test_mark_that_does_not_last_is_reported_and_not_fought_for(story, operator, volume):
    is_marked = []
    for pause in (MINUTE, MINUTE, MINUTE, MINUTE, HOUR, MINUTE):
        story.world.update(
            "persistentvolumes", volume, lambda each: each["metadata"].update(labels={})
        )
        settle(operator, after=pause)
        is_marked.append(bool(story.world.get("persistentvolumes", volume)["metadata"]["labels"]))
    assert is_marked == [True, True, False, False, True, False]
    condition = get_condition(story.world, "prod", "VolumesRetained")
    assert condition["status"] == "False"
    assert "pv-ledger (another program keeps removing" in condition["message"]


def test_rejected_write_is_reported_and_does_not_stop_other_volumes(story, operator):
    locked, other = (create_bound_pvc(story.world, name) for name in ("locked", "other"))
    operator.api.failing["PATCH", f"/api/v1/persistentvolumes/{locked}"] = ApiError(403, "locked")
    retain_always(story)
    settle(operator)
    assert get_retention_state(story.world, other) == HELD
    assert (
        "rejected the change: locked"
        in (get_condition(story.world, "prod", "VolumesRetained")["message"])
    )
    operator.api.failing.clear()
    settle(operator, after=MINUTE)
    assert get_condition(story.world, "prod", "VolumesRetained")["status"] == "True"


def test_saved_policy_outlasts_the_removal_of_the_label(story, operator, volume):
    story.world.update("persistentvolumes", volume, lambda each: each["metadata"].pop("labels"))
    settle(operator)
    delete_pvc(story.world, volume)
    settle(operator)
    assert_freed_after(operator, volume, 7 * DAY)


# --- after the release ---


def test_disk_stays_for_keep_deleted_from_when_the_operator_sees_the_release(story, volume):
    delete_pvc(story.world, volume)
    story.world.delete("namespaces", "payments")
    story.wait(30 * DAY)
    restarted = OperatorHarness(story.world)
    settle(restarted)
    assert b"countersign_released_volumes 1.0" in restarted.metrics.render_metrics()[0]
    released = get_condition(story.world, "default", "ReleasedVolumesRetained")
    assert "1 volume, 50 GiB" in released["message"]
    assert_freed_after(restarted, volume, 7 * DAY)
    assert list_record_kinds(story.world) == []
    assert get_condition(story.world, "default", "ReleasedVolumesRetained") is None


def test_record_has_the_latest_labels_and_is_written_again_if_it_is_lost(story, operator, volume):
    set_labels(story.world, CLAIMS, "ledger", "payments", backup="daily")
    settle(operator)
    delete_pvc(story.world, volume)
    story.world.delete("namespaces", "payments")
    settle(operator)
    first = get_only_record(story.world)
    story.world.delete("configmaps", first["metadata"]["name"], namespace="countersign")
    settle(operator, after=DAY)
    record = get_only_record(story.world)
    assert record["data"] == first["data"]
    assert json.loads(record["data"]["record"])["namespace"]["labels"]["tier"] == "production"
    [claim] = json.loads(gzip.decompress(base64.b64decode(record["binaryData"]["objects.json.gz"])))
    assert claim["metadata"]["labels"] == {"app": "ledger", "backup": "daily"}
    assert claim["spec"]["volumeName"] == volume


def test_restored_volume_keeps_its_saved_policy_and_loses_its_deadline(story, operator, volume):
    world = story.world
    delete_pvc(world, volume)
    settle(operator)
    name = get_only_record(world)["metadata"]["name"]
    annotate_retention_record(
        world, name, undo=world.get("namespaces", "payments")["metadata"]["uid"]
    )
    settle(operator)
    assert "uid" not in world.get("persistentvolumes", volume)["spec"]["claimRef"]
    claim = world.create(CLAIMS, "ledger", namespace="payments", spec={"volumeName": volume})
    set_volume_phase(world, volume, "Released", uid=claim["metadata"]["uid"])
    settle(operator)
    assert get_retention_record(world, name), "the phase lags behind the binding"
    set_volume_phase(world, volume, "Bound")
    settle(operator)
    settle(operator, after=30 * DAY)
    delete_pvc(world, volume)
    settle(operator)
    assert_freed_after(operator, volume, 7 * DAY)


def test_volume_of_an_abandoned_undo_is_freed_a_day_later(story, operator, volume):
    world = story.world
    delete_pvc(world, volume)
    settle(operator)
    name = get_only_record(world)["metadata"]["name"]
    annotate_retention_record(
        world, name, undo=world.get("namespaces", "payments")["metadata"]["uid"]
    )
    settle(operator)
    assert_freed_after(operator, volume, 8 * DAY)
    assert world.get("persistentvolumes", volume)["spec"]["claimRef"]["uid"]


def test_discard_frees_a_released_volume(story, operator, volume):
    delete_pvc(story.world, volume)
    settle(operator)
    annotate_retention_record(
        story.world, get_only_record(story.world)["metadata"]["name"], discard="true"
    )
    settle(operator)
    assert (get_retention_state(story.world, volume), list_record_kinds(story.world)) == (FREED, [])


@pytest.mark.parametrize(("claim", "policy"), [("ledger", "Delete"), ("other", "Retain")])
def test_discard_frees_a_volume_that_waits_for_its_pvc_but_not_for_another(
    story, operator, volume, claim, policy
):
    delete_pvc(story.world, volume)
    settle(operator)
    record = get_only_record(story.world)["metadata"]["name"]
    reference = {"namespace": "payments", "name": claim}
    set_spec(story.world, volume, claimRef=reference)
    set_volume_phase(story.world, volume, "Available")
    annotate_retention_record(story.world, record, discard="true")
    settle(operator)
    assert get_retention_state(story.world, volume) == (policy, False)
    assert ("uid" in story.world.get("persistentvolumes", volume)["spec"]["claimRef"]) == (
        policy == "Delete"
    )


def test_person_who_sets_a_released_volume_to_delete_is_not_overruled(story, operator, volume):
    delete_pvc(story.world, volume)
    settle(operator)
    set_spec(story.world, volume, persistentVolumeReclaimPolicy="Delete")
    settle(operator)
    assert (get_retention_state(story.world, volume), list_record_kinds(story.world)) == (FREED, [])


# --- turning it off ---

ENDINGS = {
    "OnApproval": lambda story: story.update_spec(
        "protectedenvironments", "prod", retainVolumes="OnApproval"
    ),
    "0s": lambda story: story.update_spec("protectedenvironments", "prod", keepDeleted="0s"),
    "excluded class": lambda story: story.update_spec(
        "protectedenvironments", "prod", excludedStorageClasses=["fast"]
    ),
    "deleted environment": lambda story: story.world.delete("protectedenvironments", "prod"),
    "namespace leaves": lambda story: set_labels(story.world, "namespaces", "payments", tier="x"),
}


@pytest.mark.parametrize("is_deleted", [False, True])
@pytest.mark.parametrize("ending", ENDINGS)
def test_policy_returns_only_keep_deleted_after_the_setting_has_ended(
    story, operator, ending, is_deleted
):
    volume = create_bound_pvc(story.world)
    set_spec(story.world, volume, storageClassName="fast")
    retain_always(story)
    settle(operator)
    ENDINGS[ending](story)
    if is_deleted:
        delete_pvc(story.world, volume)
    settle(operator)
    assert_freed_after(operator, volume, 7 * DAY, RETAINED if is_deleted else HELD)


def test_shorter_keep_deleted_applies_only_after_the_longer_one_has_passed(story, operator, volume):
    late = create_bound_pvc(story.world, "late")
    settle(operator)
    story.update_spec("protectedenvironments", "prod", keepDeleted="1h")
    settle(operator)
    delete_pvc(story.world, volume)
    settle(operator)
    assert_freed_after(operator, volume, 7 * DAY)
    delete_pvc(story.world, late)
    settle(operator)
    assert_freed_after(operator, late, HOUR)


def test_turning_it_on_again_removes_the_deadline(story, operator, volume):
    for setting in ("OnApproval", "Always"):
        story.update_spec("protectedenvironments", "prod", retainVolumes=setting)
        settle(operator, after=DAY)
    settle(operator, after=30 * DAY)
    assert get_retention_state(story.world, volume) == HELD


def test_release_starts_a_new_period_even_if_the_old_one_ended_unseen(story, operator, volume):
    story.world.delete("protectedenvironments", "prod")
    settle(operator)
    story.wait(8 * DAY)
    delete_pvc(story.world, volume)
    settle(operator)
    assert_freed_after(operator, volume, 7 * DAY)


def test_stale_cache_does_not_free_a_volume_that_was_just_released(story, operator, volume):
    story.world.delete("protectedenvironments", "prod")
    settle(operator)
    story.wait(8 * DAY)
    delete_pvc(story.world, volume)
    operator.reconcile_once(operator.retention)
    assert get_retention_state(story.world, volume) == HELD


# --- other reasons to retain the same volume ---


@pytest.mark.parametrize("order", list(permutations(("always", "approval", "own work"))), ids=str)
def test_overlapping_reasons_share_one_saved_policy(story, operator, order):
    volume = create_bound_pvc(story.world, **OWN_WORK)
    story.world.create("deployments", "of-somebody-else", namespace="payments", spec={})
    reasons = {
        "always": lambda: retain_always(story),
        "approval": lambda: request_and_approve_deletion(story),
        "own work": lambda: story.update_spec("protectedenvironments", "default", ownWork="24h"),
    }
    for reason in order:
        reasons[reason]()
        settle(operator)
    for pause in (timedelta(), 2 * HOUR, 2 * MINUTE, 30 * DAY):
        settle(operator, after=pause)
        annotation = get_annotation(story.world, volume)
        assert json.loads(annotation)["policy"] == "Delete"
    story.world.delete("protectedenvironments", "prod")
    settle(operator)
    assert_freed_after(operator, volume, 7 * DAY, HELD)


def test_approved_deletion_keeps_its_own_record_and_its_longer_period(story, operator):
    volume = create_bound_pvc(story.world)
    retain_always(story, keepDeleted="1h", mode="Audit")
    settle(operator)
    request = delete_namespace_with_approval(story, operator, volume)
    settle(operator)
    [listed] = json.loads(get_retention_record(story.world, request)["data"]["record"])["volumes"]
    assert (listed["policy"], list_record_kinds(story.world)) == ("Delete", ["delete"])
    assert_freed_after(operator, volume, 7 * DAY + HOUR - MINUTE)


@pytest.mark.parametrize(("is_deleted", "state"), [(True, FREED), (False, RETAINED)])
def test_discarding_an_approved_deletion_frees_only_released_volumes(
    story, operator, volume, is_deleted, state
):
    request = request_and_approve_deletion(story)
    settle(operator)
    if is_deleted:
        delete_pvc(story.world, volume)
        settle(operator)
    annotate_retention_record(story.world, request, discard="true")
    operator.watches.deliver_pending_events()
    operator.reconcile_once(operator.retention)
    assert get_retention_state(story.world, volume) == state


def record_deletion(world, uid, username):
    """The deletions of anybody but the agent are recorded as by `recordDeletions: Always`."""
    place = ObjectLocation("", "v1", CLAIMS, "payments", "ledger")
    name = f"change-{len(world.objects)}"
    entry = HistoryEntry(name, world.now, world.now + 7 * DAY, DELETE, place, uid)
    entry = entry._replace(username=username, always=username != KIRO_USER.username)
    path = build_api_path("configmaps", entry.name, namespace="countersign-history")
    world.put(path, {"metadata": {**entry.metadata(), "namespace": "countersign-history"}})


@pytest.mark.parametrize("is_always_first", [False, True])
@pytest.mark.parametrize(
    ("deleter", "record", "period"),
    [
        (KIRO_USER.username, "own", 2 * DAY),
        ("argocd", "released", 7 * DAY),
        ("", "released", 7 * DAY),
    ],
)
def test_own_work_keeps_its_shorter_period_only_if_its_creator_deletes_it(
    story, operator, is_always_first, deleter, record, period
):
    volume = create_bound_pvc(story.world, **OWN_WORK)
    steps = [
        lambda: retain_always(story, ownWork="24h"),
        lambda: story.update_spec("protectedenvironments", "default", ownWork="24h"),
    ]
    if not is_always_first:
        steps.reverse()
    for step in steps:
        step()
        settle(operator)
    assert (
        json.loads(get_annotation(story.world, volume))["always"]["creator"] == KIRO_USER.username
    )
    if deleter:
        claim = story.world.get(CLAIMS, "ledger", namespace="payments")
        record_deletion(story.world, claim["metadata"]["uid"], deleter)
    delete_pvc(story.world, volume)
    settle(operator)
    assert list_record_kinds(story.world) == [record]
    assert_freed_after(operator, volume, period)


def retain_own_work_always(story, operator):
    """Returns the volume, and the UIDs of the objects whose deletion deletes its PVC."""
    owners = [{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": "uid-db"}]
    volume = create_bound_pvc(story.world, ownerReferences=owners, **OWN_WORK)
    retain_always(story, ownWork="24h")
    story.update_spec("protectedenvironments", "default", ownWork="24h")
    settle(operator)
    uids = {
        "pvc": story.world.get(CLAIMS, "ledger", namespace="payments")["metadata"]["uid"],
        "namespace": story.world.get("namespaces", "payments")["metadata"]["uid"],
        "owner": "uid-db",
    }
    return volume, uids


def mark_as_deleted(world, plural, name, namespace=""):
    def write(document):
        document["metadata"]["deletionTimestamp"] = render_time(world.now)

    world.update(plural, name, write, namespace=namespace)


@pytest.mark.parametrize("target", ["pvc", "namespace", "owner"])
@pytest.mark.parametrize(
    ("pause", "is_recorded"),
    [(timedelta(), True), (HOUR, True), (timedelta(seconds=3), False)],
    ids=["at once", "later", "unrecorded"],
)
def test_denied_deletion_by_the_creator_does_not_shorten_the_retention(
    story, operator, target, pause, is_recorded
):
    volume, uids = retain_own_work_always(story, operator)
    record_deletion(story.world, uids[target], KIRO_USER.username)
    settle(operator, after=pause)
    if is_recorded:
        record_deletion(story.world, uids["pvc"], "alice@example.com")
    delete_pvc(story.world, volume)
    settle(operator)
    assert list_record_kinds(story.world) == ["released"]
    assert_freed_after(operator, volume, 7 * DAY)


@pytest.mark.parametrize("target", ["pvc", "namespace", "owner"])
def test_own_work_keeps_its_shorter_period_if_a_pod_delays_the_deletion(story, operator, target):
    volume, uids = retain_own_work_always(story, operator)
    record_deletion(story.world, uids[target], KIRO_USER.username)
    if target == "namespace":
        mark_as_deleted(story.world, "namespaces", "payments")
        settle(operator, after=MINUTE)
    if target != "pvc":
        record_deletion(story.world, uids["pvc"], "system:kube-controller-manager")
    mark_as_deleted(story.world, CLAIMS, "ledger", "payments")
    settle(operator, after=HOUR)
    delete_pvc(story.world, volume)
    settle(operator)
    assert list_record_kinds(story.world) == ["own"]


def test_creator_does_not_shorten_the_retention_of_a_pvc_that_was_already_being_deleted(
    story, operator
):
    volume, uids = retain_own_work_always(story, operator)
    mark_as_deleted(story.world, CLAIMS, "ledger", "payments")
    settle(operator, after=HOUR)
    record_deletion(story.world, uids["namespace"], KIRO_USER.username)
    mark_as_deleted(story.world, "namespaces", "payments")
    delete_pvc(story.world, volume)
    settle(operator)
    assert list_record_kinds(story.world) == ["released"]


@pytest.mark.parametrize(
    ("policy", "reason", "stays"),
    [("Delete", "always", False), ("Delete", "own work", False), ("Retain", "always", True)],
)
def test_reviewers_read_that_a_disk_stays_only_if_its_own_policy_is_retain(
    story, operator, policy, reason, stays
):
    volume = create_bound_pvc(story.world, policy=policy, **OWN_WORK)
    story.world.create("deployments", "of-somebody-else", namespace="payments", spec={})
    if reason == "always":
        retain_always(story)
    else:
        story.update_spec("protectedenvironments", "default", ownWork="24h")
    settle(operator)
    assert get_retention_state(story.world, volume) == (
        HELD if (policy, reason) == ("Delete", "always") else RETAINED
    )
    assert get_change_request_name(story.delete())
    status = reconcile_with_retention(operator)
    [loss] = read_losses_from_status(status).items
    assert loss.is_disk_retained is stays


def test_condition_is_not_true_for_an_environment_that_appeared_during_the_pass(story, operator):
    volume = create_bound_pvc(story.world)
    snapshot = story.world.snapshot()
    story.add_environment("prod", retainVolumes="Always")
    # A snapshot's mappings follow the cache, but its index of environments does not.
    object.__setattr__(snapshot, "environments", story.world.snapshot().environments)
    operator.watches.deliver_pending_events()
    operator.reconcile_once(operator.retention, snapshot)
    assert get_condition(story.world, "prod", "VolumesRetained")["status"] == "True"
    assert get_retention_state(story.world, volume) == HELD


@pytest.mark.parametrize("is_released", [False, True])
@pytest.mark.parametrize("reasons", ["always", "approval", "own", "always approval own"])
def test_patch_from_the_warning_keeps_a_disk_whatever_retained_it(
    story, operator, reasons, is_released
):
    patch = json.loads(build_temporary_retain_warning()["message"].split("'")[-2])
    story.update_spec("protectedenvironments", "default", ownWork="24h")
    metadata = OWN_WORK if "own" in reasons else {}
    kept = create_bound_pvc(story.world, **metadata)
    scratch = create_bound_pvc(story.world, "scratch", **metadata)
    if "always" in reasons:
        retain_always(story, ownWork="24h")
    if "approval" in reasons:
        request_and_approve_deletion(story)
    settle(operator)
    if is_released:
        delete_pvc(story.world, kept)
        settle(operator)
    assert get_retention_state(story.world, kept) == (
        HELD if reasons == "always" and not is_released else RETAINED
    )
    for _ in range(2):
        run_sync(story.main.api.patch(build_api_path("persistentvolumes", kept), patch))
        settle(operator, MINUTE)
    if not is_released:
        delete_pvc(story.world, kept)
    delete_pvc(story.world, scratch)
    settle(operator)
    settle(operator, 9 * DAY)
    assert get_retention_state(story.world, scratch) == FREED
    assert get_retention_state(story.world, kept) == ("Retain", False)


def test_released_volume_that_is_being_deleted_loses_its_record(story, operator, volume):
    delete_pvc(story.world, volume)
    settle(operator)
    assert list_record_kinds(story.world) == ["released"]
    timestamp = {"deletionTimestamp": render_time(story.world.now)}
    story.world.update("persistentvolumes", volume, lambda each: each["metadata"].update(timestamp))
    settle(operator)
    operator.api.calls.clear()
    settle(operator)
    assert list_record_kinds(story.world) == []
    assert [path for _, path in operator.api.writes() if "?dryRun" not in path] == []
