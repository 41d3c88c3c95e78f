"""A volume in use keeps its own reclaim policy, and only a Retain of ours is ever given back."""

import json

import pytest

from countersign.features.undo.cli.doctor import check_inherited_retain
from countersign.kube.api import ApiError
from tests.features.undo.volumes._retaining import (
    CLAIMS,
    DAY,
    FREED,
    HELD,
    OWN_WORK,
    RETAINED,
    RETENTION_KEY,
    create_bound_pvc,
    delete_namespace_with_approval,
    delete_pvc,
    get_retention_state,
    read_record,
    retain_always,
    set_volume_phase,
    settle,
)
from tests.support.objects import HOUR, MINUTE
from tests.support.operator import OperatorHarness
from tests.support.replicas import KIRO_USER
from tests.webhook._reviews import request_and_approve_deletion

VOLUMES = "persistentvolumes"
PERMANENT = ("Retain", False)


@pytest.fixture
def volume(story, operator):
    name = create_bound_pvc(story.world)
    retain_always(story)
    settle(operator)
    return name


def set_retain(world, volume):
    retain = {"persistentVolumeReclaimPolicy": "Retain"}
    world.update(VOLUMES, volume, lambda each: each["spec"].update(retain))


def edit_annotation(world, volume, edit):
    def write(document):
        annotation = json.loads(document["metadata"]["annotations"][RETENTION_KEY])
        edit(annotation.get("always", annotation))
        document["metadata"]["annotations"][RETENTION_KEY] = json.dumps(annotation)

    world.update(VOLUMES, volume, write)


def make_inherited(world, volume):
    """Gives the volume the policy and the annotation that cbb46ae5 wrote."""
    set_retain(world, volume)
    edit_annotation(world, volume, lambda members: members.pop("setOn"))


def get_final_state(operator, volume):
    settle(operator)
    settle(operator, after=30 * DAY)
    return get_retention_state(operator.world, volume)


def get_retained_condition(world):
    conditions = world.get("protectedenvironments", "prod")["status"]["conditions"]
    [condition] = [each for each in conditions if each["type"] == "VolumesRetained"]
    return condition["status"], condition["reason"]


def may_agent_delete_pvc(story):
    request = story.world.build_deletion_request(KIRO_USER, CLAIMS, "ledger", namespace="payments")
    return story.main.ask(request).allowed


@pytest.mark.parametrize("when", ["in use", "just before the deletion", "while held"])
def test_retain_that_a_person_sets_is_permanent(story, operator, volume, when):
    if when != "while held":
        set_retain(story.world, volume)
    if when == "in use":
        settle(operator)
    delete_pvc(story.world, volume)
    set_retain(story.world, volume)
    assert get_final_state(operator, volume) == PERMANENT


@pytest.mark.parametrize("reason", ["always", "approval"])
def test_retain_that_was_set_on_another_volume_is_permanent(story, operator, reason):
    volume = create_bound_pvc(story.world)
    if reason == "always":
        retain_always(story)
        settle(operator)
        delete_pvc(story.world, volume)
        settle(operator)
    else:
        delete_namespace_with_approval(story, operator, volume)
    edit_annotation(story.world, volume, lambda members: members.update(setOn="the-original"))
    assert get_final_state(operator, volume) == PERMANENT


def test_approval_waits_for_retain_and_an_unused_one_gives_it_back(story, operator, volume):
    request_and_approve_deletion(story)
    assert not story.delete().allowed
    settle(operator)
    assert get_retention_state(story.world, volume) == RETAINED
    assert story.delete().allowed
    for pause in (2 * HOUR, 2 * MINUTE, MINUTE):
        settle(operator, after=pause)
    assert get_retention_state(story.world, volume) == HELD


@pytest.mark.parametrize("fault", ["no hold", "no permission", "no label"])
def test_own_work_gets_retain_while_the_hold_cannot_be_relied_on(story, operator, fault):
    def break_hold(path, document):
        if fault == "no label" and f"/{VOLUMES}/" in path:
            document["metadata"]["labels"] = {}

    story.update_spec("protectedenvironments", "default", ownWork="24h")
    retain_always(story, ownWork="24h")
    volume = create_bound_pvc(story.world, **OWN_WORK)
    story.world.has_volume_hold = fault != "no hold"
    operator.api.policy = break_hold
    if fault == "no permission":
        operator.api.failing["PATCH", f"/api/v1/{VOLUMES}/{volume}/status"] = ApiError(403, "no")
    settle(operator)
    settle(operator)
    assert story.world.get(VOLUMES, volume)["spec"]["persistentVolumeReclaimPolicy"] == "Retain"
    assert get_retained_condition(story.world)[0] == "False"

    fault = ""
    story.world.has_volume_hold = True
    operator.api.failing.clear()
    settle(operator, after=2 * HOUR)
    settle(operator)
    assert get_retention_state(story.world, volume) == HELD
    assert get_retained_condition(story.world) == ("True", "Retained")


def test_own_work_is_never_set_to_retain_and_goes_only_once_it_has_a_record(story, operator):
    policies = set()

    def note_policy(path, document):
        if f"/{VOLUMES}/" in path:
            policies.add(document["spec"]["persistentVolumeReclaimPolicy"])

    story.update_spec("protectedenvironments", "default", ownWork="24h")
    retain_always(story, ownWork="24h")
    create_bound_pvc(story.world, **OWN_WORK)
    operator.api.policy = note_policy
    operator.watches.deliver_pending_events()
    operator.reconcile_once(operator.retention._advance)
    assert not may_agent_delete_pvc(story)
    settle(operator)
    assert may_agent_delete_pvc(story)
    assert policies == {"Delete"}


def test_trial_is_repeated(story, operator, volume):
    story.world.has_volume_hold = False
    settle(operator, after=MINUTE)
    assert get_retained_condition(story.world) == ("False", "HoldFailed")
    assert get_retention_state(story.world, volume) == HELD


def test_held_volume_keeps_its_mark_although_its_setting_has_long_ended(story, operator, volume):
    story.world.delete("protectedenvironments", "prod")
    settle(operator)
    delete_pvc(story.world, volume)
    story.wait(30 * DAY)
    restarted = OperatorHarness(story.world)
    for _ in range(3):  # Kubernetes is slow to release it.
        restarted.watches.deliver_pending_events()
        restarted.reconcile_once(restarted.retention)
        assert get_retention_state(story.world, volume) == RETAINED


def test_volume_that_a_person_has_unbound_is_not_released(story, operator, volume):
    delete_pvc(story.world, volume)
    story.world.update(VOLUMES, volume, lambda each: each["spec"]["claimRef"].pop("uid"))
    set_volume_phase(story.world, volume, "Available")
    assert get_final_state(operator, volume) == FREED
    assert "uid" not in story.world.get(VOLUMES, volume)["spec"]["claimRef"]


@pytest.mark.parametrize("is_seen_in_use", [True, False])
def test_inherited_retain_of_a_bound_volume_is_permanent(story, operator, volume, is_seen_in_use):
    make_inherited(story.world, volume)
    if is_seen_in_use:
        settle(operator, after=DAY)
        [finding] = check_inherited_retain(story.world.list_objects(VOLUMES))
        assert volume in finding.message
    delete_pvc(story.world, volume)
    assert get_final_state(operator, volume) == PERMANENT


def test_inherited_retain_of_a_released_volume_keeps_its_deadline(story, operator, volume):
    delete_pvc(story.world, volume)
    settle(operator)
    make_inherited(story.world, volume)
    settle(operator, after=7 * DAY - MINUTE)
    assert get_retention_state(story.world, volume) == RETAINED
    assert list(check_inherited_retain(story.world.list_objects(VOLUMES))) == []
    settle(operator, after=2 * MINUTE)
    assert get_retention_state(story.world, volume) == FREED


@pytest.mark.parametrize("has_record", [True, False])
@pytest.mark.parametrize("reason", ["always", "approval"])
def test_new_installation_gives_an_overdue_disk_a_whole_period(story, operator, reason, has_record):
    world = story.world
    volume = create_bound_pvc(world)
    if reason == "always":
        retain_always(story)
        settle(operator)
        delete_pvc(world, volume)
        settle(operator)
    else:
        delete_namespace_with_approval(story, operator, volume)
    if not has_record:
        [record] = world.list_objects("configmaps", namespace="countersign")
        world.delete("configmaps", record["metadata"]["name"], namespace="countersign")
    spec = world.get("protectedenvironments", "default")["spec"]
    world.delete("protectedenvironments", "default")
    story.wait(30 * DAY)

    installed = OperatorHarness(world)
    installed.watches.deliver_pending_events()
    installed.reconcile_once(installed.retention)  # Helm creates `default` last.
    world.create("protectedenvironments", "default", spec=spec)
    settle(installed)
    settle(installed, after=7 * DAY - MINUTE)
    assert get_retention_state(world, volume) == RETAINED
    if has_record or reason == "always":
        assert read_record(world)[0]["volumes"][0]["name"] == volume
    settle(installed, after=2 * MINUTE)
    assert get_retention_state(world, volume) == FREED
