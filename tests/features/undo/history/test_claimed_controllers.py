"""What an agent creates is recorded, whatever controller it claims."""

import pytest

from countersign.api.names import LABEL_AGENT
from countersign.features.undo.cli.plan.step import UndoAction
from tests.support.objects import KIRO
from tests.support.world import build_api_path

CONTROLLED = {"ownerReferences": [{"kind": "Pod", "uid": "any", "controller": True}]}
MANAGED = {"labels": {"endpoints.kubernetes.io/managed-by": "endpoint-controller"}}


def create(harness, plural, metadata, by=KIRO):
    path = build_api_path(plural, "hidden", namespace="payments")
    created = harness.world.put(
        path, {"metadata": {"namespace": "payments", **metadata}, "spec": {}}
    )
    assert harness.send_review("CREATE", plural, None, created, by)["allowed"]


def list_operations(harness):
    return sorted(change.entry.operation for change in harness.changes())


@pytest.mark.parametrize(
    ("plural", "metadata"),
    [
        ("pods", CONTROLLED),
        ("jobs", CONTROLLED),
        ("replicasets", CONTROLLED),
        ("endpoints", MANAGED),
    ],
)
def test_agents_creation_is_recorded(harness, plural, metadata):
    create(harness, plural, metadata)
    assert list_operations(harness) == ["CREATE"]


def test_creators_later_writes_are_recorded_too(harness):
    create(harness, "pods", CONTROLLED)
    harness.change("hidden", "pods", image="other")
    assert harness.step(created=True).action is UndoAction.DELETE
    harness.delete("hidden", "pods")
    assert list_operations(harness) == ["CREATE", "DELETE", "UPDATE"]


@pytest.mark.parametrize(
    ("field", "action"), [("nodeName", UndoAction.DELETE), ("containers", UndoAction.STAYS)]
)
def test_scheduling_is_not_somebody_elses_change(harness, field, action):
    create(harness, "pods", CONTROLLED)
    path = build_api_path("pods", "hidden", namespace="payments")
    harness.world.put(path, harness.world.objects[path] | {"spec": {field: "other"}})
    assert harness.step(created=True).action is action


def test_operators_pod_stays_out_although_it_has_the_agents_label(harness):
    metadata = {**CONTROLLED, "labels": {LABEL_AGENT: "kiro"}}
    create(harness, "pods", metadata, by="system:serviceaccount:tools:operator")
    harness.change("hidden", "pods", image="other")
    harness.delete("hidden", "pods")
    assert list_operations(harness) == []
