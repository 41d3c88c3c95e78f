"""A PVC or a volume that decoding has changed, or that raises an error, loses no disk."""

import json

import pytest

from countersign.decision.response import Reason
from countersign.features.undo.volumes.store import RetentionStore
from countersign.kube.document import ALTERED
from tests.features.undo.volumes._retaining import (
    CLAIMS,
    DAY,
    HELD,
    OWN_WORK,
    RETAINED,
    RETENTION_KEY,
    annotate_retention_record,
    create_bound_pvc,
    delete_namespace_with_approval,
    delete_pvc,
    get_annotation,
    get_retention_record,
    get_retention_state,
    retain_always,
    settle,
)
from tests.support.replicas import KIRO_USER
from tests.webhook._reviews import request_and_approve_deletion

VOLUMES = "persistentvolumes"


def alter(world, plural, name, *missing, namespace=""):
    """Unlike in a real cluster, a member that the operator then writes becomes readable."""

    def write(document):
        document["metadata"][ALTERED] = "it is nested too deeply"
        for member in missing:
            del document[member]

    world.update(plural, name, write, namespace=namespace)


def test_pvc_without_spec_is_nobodys_own_work(story):
    """It may be bound to somebody else's older volume."""
    story.update_spec("protectedenvironments", "default", ownWork="24h")
    create_bound_pvc(story.world, **OWN_WORK)
    request = story.world.build_deletion_request(KIRO_USER, CLAIMS, "ledger", namespace="payments")
    assert story.main.ask(request).reason is not Reason.PENDING
    alter(story.world, CLAIMS, "ledger", "spec", "status", namespace="payments")
    assert story.main.ask(request).reason is Reason.PENDING


def test_volume_of_a_pvc_without_spec_is_retained(story, operator):
    retain_always(story)
    volume = create_bound_pvc(story.world, **OWN_WORK)
    alter(story.world, CLAIMS, "ledger", "spec", "status", namespace="payments")
    settle(operator)
    assert get_retention_state(story.world, volume) == HELD


def test_volume_without_spec_is_set_to_retain_once(story, operator, caplog):
    volume = create_bound_pvc(story.world)
    alter(story.world, VOLUMES, volume, "spec")
    settle(operator)
    assert get_retention_state(story.world, volume) == ("Retain", False)
    assert caplog.text.count(f"the volume {volume} cannot be read") == 1


def test_volume_with_a_readable_spec_is_retained_as_usual(story, operator):
    volume = create_bound_pvc(story.world)
    alter(story.world, VOLUMES, volume, "status")
    settle(operator)
    assert get_retention_state(story.world, volume) == ("Delete", False)
    retain_always(story)
    settle(operator)
    assert json.loads(get_annotation(story.world, volume))["policy"] == "Delete"


def test_retained_volume_without_spec_gets_no_deadline(story, operator):
    volume = create_bound_pvc(story.world)
    retain_always(story)
    settle(operator)
    annotation = get_annotation(story.world, volume)
    alter(story.world, VOLUMES, volume, "spec", "status")
    settle(operator)
    settle(operator, after=8 * DAY)
    assert get_annotation(story.world, volume) == annotation


@pytest.mark.parametrize("missing", ["spec", "status"])
def test_altered_volume_outlasts_its_deadline(story, operator, missing):
    volume = create_bound_pvc(story.world)
    request = delete_namespace_with_approval(story, operator, volume)
    alter(story.world, VOLUMES, volume, missing)
    settle(operator, after=8 * DAY)
    assert get_retention_state(story.world, volume) == RETAINED
    assert get_retention_record(story.world, request)


def test_undo_does_not_count_a_volume_without_spec_as_restored(story, operator):
    volume = create_bound_pvc(story.world)
    request = delete_namespace_with_approval(story, operator, volume)
    alter(story.world, VOLUMES, volume, "spec")
    namespace = story.world.create("namespaces", "payments")
    annotate_retention_record(story.world, request, undo=namespace["metadata"]["uid"])
    settle(operator)
    annotations = get_retention_record(story.world, request)["metadata"]["annotations"]
    assert "kube-countersign.dev/undone" not in annotations


def test_volume_whose_deadline_overflows_does_not_stop_the_others(story, operator, caplog):
    odd = create_bound_pvc(story.world, "odd")
    retain_always(story)
    settle(operator)
    delete_pvc(story.world, odd)
    settle(operator)
    annotation = json.loads(get_annotation(story.world, odd))
    annotation["always"]["released"] = "9999-12-31T00:00:00Z"
    written = {RETENTION_KEY: json.dumps(annotation)}
    story.world.update(VOLUMES, odd, lambda each: each["metadata"].update(annotations=written))
    other = create_bound_pvc(story.world)
    settle(operator)
    assert [get_retention_state(story.world, each) for each in (odd, other)] == [RETAINED, HELD]
    assert f"volume {odd} failed" in caplog.text


def test_unexpected_error_in_a_write_shows_in_the_condition(story, operator, monkeypatch):
    retain = RetentionStore.retain_in_advance

    async def fail_for_odd(store, volume, retention):
        if volume.name == odd:
            raise RecursionError("too deep")
        await retain(store, volume, retention)

    monkeypatch.setattr(RetentionStore, "retain_in_advance", fail_for_odd)
    other = create_bound_pvc(story.world)
    odd = create_bound_pvc(story.world, "odd")
    retain_always(story)
    settle(operator)
    assert get_retention_state(story.world, other) == HELD
    assert odd in str(story.world.get("protectedenvironments", "prod")["status"])


def test_deletion_waits_for_the_volume_of_an_unreadable_pvc(story, operator):
    create_bound_pvc(story.world)
    alter(story.world, CLAIMS, "ledger", "spec", "status", namespace="payments")
    request_and_approve_deletion(story)
    assert story.delete().reason is Reason.NOT_KEPT
    settle(operator)
    assert story.delete().allowed


def test_unreadable_volume_does_not_count_as_retained(story):
    volume = create_bound_pvc(story.world)
    alter(story.world, VOLUMES, volume, "spec", "status")
    request_and_approve_deletion(story)
    assert f"only the metadata of persistentvolumes {volume}" in story.delete().message
