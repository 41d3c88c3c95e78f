"""A restored class does not take the default from its successor."""

from unittest.mock import Mock

import pytest

from countersign.cli.cluster.kubectl import KubectlError
from countersign.features.undo.cli.plan.default_classes import leave_default_to_successor
from countersign.features.undo.cli.plan.notes import NoteReason
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.history.entry import ObjectLocation
from tests.features.undo.cli._history import FORBIDDEN

STORAGE = ObjectLocation("storage.k8s.io", "v1", "storageclasses", "", "old")
INGRESS = ObjectLocation("networking.k8s.io", "v1", "ingressclasses", "", "old")


def build_class(name, prefix="storageclass", value="true"):
    annotations = {f"{prefix}.kubernetes.io/is-default-class": value}
    return {"metadata": {"name": name, "annotations": annotations}}


def plan(answer, *others, place=STORAGE, prefix="storageclass"):
    """Returns whether the class is written as the default, and the causes of its step."""
    step = UndoStep(UndoAction.RESTORE, place, (), build_class("old", prefix), {})
    cluster = Mock(send_raw_request=Mock(side_effect=[answer]))
    step = leave_default_to_successor(cluster, step, [step, *others])
    return step.writes and bool(step.wanted["metadata"]["annotations"]), step.note_reasons


@pytest.mark.parametrize(
    ("place", "prefix"),
    [(STORAGE, "storageclass"), (STORAGE, "storageclass.beta"), (INGRESS, "ingressclass")],
)
@pytest.mark.parametrize(
    ("value", "result"), [("true", (False, {NoteReason.DEFAULT_TAKEN})), ("false", (True, set()))]
)
def test_class_is_the_default_again_only_without_a_successor(place, prefix, value, result):
    assert (
        plan({"items": [build_class("new", prefix, value)]}, place=place, prefix=prefix) == result
    )


@pytest.mark.parametrize(
    ("action", "wanted"),
    [(UndoAction.DELETE, {}), (UndoAction.REVERT, build_class("new", value="false"))],
)
def test_default_that_the_plan_undoes_is_no_successor(action, wanted):
    other = UndoStep(action, STORAGE._replace(name="new"), (), wanted, build_class("new"))
    assert plan({"items": [other.live]}, other) == (True, set())


@pytest.mark.parametrize(
    ("error", "cause"),
    [
        (FORBIDDEN, NoteReason.DEFAULT_UNKNOWN),
        ("Error from server (Timeout)", NoteReason.READ_FAILED),
    ],
)
def test_failed_list_does_not_make_it_the_default(error, cause):
    assert plan(KubectlError(error, error)) == (False, {cause})
