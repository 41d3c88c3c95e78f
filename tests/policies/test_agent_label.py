"""An object gets the agent's label when the agent changes it. A write that changes nothing leaves
the label as it was.
"""

import pytest

from countersign.api.names import LABEL_AGENT
from countersign.kube.document import get_string
from tests.policies._cluster import ALICE, ALL, KIRO, ROGUE, build_object
from tests.support.admission import SimulatedRequest, apply_mutating_policies

SPEC = {"replicas": 1, "template": {"spec": {"containers": [{"name": "c", "image": "nginx"}]}}}
LABELS = {"app": "web"}
UNLABELLED_OBJECT = build_object(
    "web", SPEC, labels=LABELS, resourceVersion="7", managedFields=[{"manager": "helm"}]
)
KIRO_OBJECT = build_object("web", SPEC, labels={**LABELS, LABEL_AGENT: "kiro"}, resourceVersion="7")


def get_label_after_update(user, old, new):
    """Returns the value of the agent label as it is stored after the update."""
    stored = apply_mutating_policies(
        ALL, SimulatedRequest(user, "UPDATE", "deployments", object=new, old=old, group="apps")
    ).object
    return get_string(stored, "metadata", "labels", LABEL_AGENT) or None


def test_agents_no_op_update_adds_no_label():
    again = build_object(
        "web", SPEC, labels=LABELS, managedFields=[{"manager": "helm"}, {"manager": "kubectl"}]
    )
    assert get_label_after_update(KIRO, UNLABELLED_OBJECT, again) is None


def test_agent_may_remove_its_label_if_it_changes_nothing_else():
    assert (
        get_label_after_update(KIRO, KIRO_OBJECT, build_object("web", SPEC, labels=LABELS)) is None
    )
    assert (
        get_label_after_update(
            KIRO, build_object("web", SPEC, labels={LABEL_AGENT: "kiro"}), build_object("web", SPEC)
        )
        is None
    )


def test_no_op_update_by_another_agent_does_not_change_the_label():
    assert get_label_after_update(ROGUE, KIRO_OBJECT, KIRO_OBJECT) == "kiro"
    assert (
        get_label_after_update(ROGUE, KIRO_OBJECT, {**KIRO_OBJECT, "spec": {**SPEC, "replicas": 2}})
        == "rogue"
    )


CHANGES = {
    "a value": build_object("web", {**SPEC, "replicas": 2}, labels=LABELS),
    "spec removed": build_object("web", labels=LABELS),
    "a part added": {**build_object("web", SPEC, labels=LABELS), "rules": []},
    "a label": build_object("web", SPEC, labels={"app": "shop"}),
    "a new label": build_object("web", SPEC, labels={**LABELS, "team": "shop"}),
    "no label": build_object("web", SPEC),
    "annotation": build_object("web", SPEC, labels=LABELS, annotations={"a": "b"}),
    "finalizer": build_object("web", SPEC, labels=LABELS, finalizers=["a/b"]),
    "owner": build_object("web", SPEC, labels=LABELS, ownerReferences=[{"kind": "Tenant"}]),
    "a forged name": build_object("web", SPEC, labels={**LABELS, LABEL_AGENT: "rogue"}),
}


@pytest.mark.parametrize("new", CHANGES.values(), ids=CHANGES)
def test_every_real_change_by_an_agent_sets_its_label(new):
    assert get_label_after_update(KIRO, UNLABELLED_OBJECT, new) == "kiro"
    assert get_label_after_update(KIRO, KIRO_OBJECT, new) == "kiro"
    assert get_label_after_update(ALICE, UNLABELLED_OBJECT, new) == new["metadata"].get(
        "labels", {}
    ).get(LABEL_AGENT), "people's writes are not touched"
