"""A volume that cannot be written does not hold up the others."""

from contextlib import suppress

import pytest

from countersign.features.undo.volumes import own_work, store
from countersign.kube.api import ApiError
from tests.features.undo.volumes._retaining import (
    DAY,
    FREED,
    OWN_WORK,
    RETAINED,
    annotate_retention_record,
    create_bound_pvc,
    delete_namespace_with_approval,
    delete_pvc,
    get_retention_record,
    get_retention_state,
    settle,
)
from tests.support.objects import MINUTE


def lock(operator, volume):
    operator.api.failing["PATCH", f"/api/v1/persistentvolumes/{volume}"] = ApiError(403, "locked")


def run_failing_pass(operator):
    operator.watches.deliver_pending_events()
    with pytest.raises(ApiError, match="locked"):
        operator.reconcile_once(operator.retention)


@pytest.fixture(autouse=True)
def write_one_volume_at_a_time(monkeypatch):
    monkeypatch.setattr(store, "_MAX_CONCURRENT_WRITES", 1)


def test_older_own_work_is_retained(story, operator):
    story.update_spec("protectedenvironments", "default", ownWork="24h")
    older = create_bound_pvc(story.world, "older", **OWN_WORK)
    lock(operator, create_bound_pvc(story.world, "newer", **OWN_WORK))
    run_failing_pass(operator)
    assert get_retention_state(story.world, older) == RETAINED


def test_own_work_that_fails_slowly_does_not_use_up_every_pass(story, operator):
    story.update_spec("protectedenvironments", "default", ownWork="24h")
    older = create_bound_pvc(story.world, "older", **OWN_WORK)
    lock(operator, create_bound_pvc(story.world, "newer", **OWN_WORK))
    operator.api.seconds = 2
    for _ in range(2):
        operator.watches.deliver_pending_events()
        with suppress(ApiError):
            operator.reconcile_once(operator.retention)
    assert get_retention_state(story.world, older) == RETAINED


def test_cap_drops_the_other_disks(story, operator, monkeypatch):
    monkeypatch.setattr(own_work, "_MAX_DISKS_PER_CREATOR", 1)
    story.update_spec("protectedenvironments", "default", ownWork="24h")
    volumes = [create_bound_pvc(story.world, name, **OWN_WORK) for name in "abc"]
    settle(operator)
    for volume in volumes:
        story.wait(MINUTE)
        delete_pvc(story.world, volume)
    lock(operator, volumes[0])
    run_failing_pass(operator)
    states = [get_retention_state(story.world, volume) for volume in volumes]
    assert states == [RETAINED, FREED, RETAINED]


def test_other_volumes_are_released_at_the_deadline_and_the_record_waits(story, operator):
    locked, other = (create_bound_pvc(story.world, name) for name in ("locked", "other"))
    request = delete_namespace_with_approval(story, operator, locked, other)
    lock(operator, locked)
    story.wait(8 * DAY)
    run_failing_pass(operator)
    assert get_retention_state(story.world, other) == FREED
    assert get_retention_record(story.world, request)


def test_undo_frees_the_other_volumes(story, operator):
    locked, other = (create_bound_pvc(story.world, name) for name in ("locked", "other"))
    request = delete_namespace_with_approval(story, operator, locked, other)
    namespace = story.world.create("namespaces", "payments")
    annotate_retention_record(story.world, request, undo=namespace["metadata"]["uid"])
    lock(operator, locked)
    run_failing_pass(operator)
    assert "uid" not in story.world.get("persistentvolumes", other)["spec"]["claimRef"]
