"""Which environments cover a person's deletion of a ConfigMap that stores data for `undo`."""

import pytest

from countersign.api.names import ANNOTATION_ENVIRONMENTS, LABEL_HISTORY, LABEL_KEPT
from countersign.api.types import Change, Target
from countersign.decision.classify import Deletion
from countersign.decision.coverage import find_environments_for_deletion
from countersign.decision.identify import Human, Machine
from tests.support.objects import build_environment, build_namespace, build_snapshot

PERSON = Human("dave@example.com", "dave")


def find_environment_names(who, labels):
    target = Target("", "v1", "configmaps", "record", "countersign")
    deletion = Deletion(target, Change(), labels, {ANNOTATION_ENVIRONMENTS: "gold"}, "countersign")
    snapshot = build_snapshot(
        build_namespace("countersign"), *map(build_environment, ("default", "gold", "silver"))
    )
    found = find_environments_for_deletion(deletion, snapshot, who)
    return [environment.meta.name for environment in found]


@pytest.mark.parametrize("label", [LABEL_KEPT, LABEL_HISTORY])
def test_undo_data_is_covered_by_default_and_by_the_environments_that_it_names(label):
    assert find_environment_names(PERSON, {label: "true"}) == ["default", "gold"]


def test_annotation_alone_does_not_protect_a_config_map():
    assert find_environment_names(PERSON, {}) == []


def test_undo_data_is_not_covered_for_the_operator():
    operator = Machine("system:serviceaccount:countersign:countersign-operator", builtin=False)
    assert find_environment_names(operator, {LABEL_KEPT: "true"}) == []
