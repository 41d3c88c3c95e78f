"""An agent's label stands on what the agent changes. What it leaves as it was stays as it was."""

import pytest

from countersign.api.names import LABEL_AGENT
from countersign.kube.document import text
from tests.policies._cluster import ALICE, ALL, KIRO, ROGUE, thing
from tests.support.admission import Ask, mutated

SPEC = {"replicas": 1, "template": {"spec": {"containers": [{"name": "c", "image": "nginx"}]}}}
LABELS = {"app": "web"}
OTHERS = thing("web", SPEC, labels=LABELS, resourceVersion="7", managedFields=[{"manager": "helm"}])
KIROS = thing("web", SPEC, labels={**LABELS, LABEL_AGENT: "kiro"}, resourceVersion="7")


def updated(user, old, new):
    """The agent's label as it is stored then."""
    stored = mutated(
        ALL, Ask(user, "UPDATE", "deployments", object=new, old=old, group="apps")
    ).object
    return text(stored, "metadata", "labels", LABEL_AGENT) or None


def test_what_an_agent_writes_as_it_was_gets_no_label():
    again = thing(
        "web", SPEC, labels=LABELS, managedFields=[{"manager": "helm"}, {"manager": "kubectl"}]
    )
    assert updated(KIRO, OTHERS, again) is None


def test_an_agent_may_remove_the_label_alone():
    assert updated(KIRO, KIROS, thing("web", SPEC, labels=LABELS)) is None
    assert (
        updated(KIRO, thing("web", SPEC, labels={LABEL_AGENT: "kiro"}), thing("web", SPEC)) is None
    )


def test_another_agent_that_changes_nothing_does_not_take_over():
    assert updated(ROGUE, KIROS, KIROS) == "kiro"
    assert updated(ROGUE, KIROS, {**KIROS, "spec": {**SPEC, "replicas": 2}}) == "rogue"


CHANGES = {
    "a value": thing("web", {**SPEC, "replicas": 2}, labels=LABELS),
    "spec removed": thing("web", labels=LABELS),
    "a part added": {**thing("web", SPEC, labels=LABELS), "rules": []},
    "a label": thing("web", SPEC, labels={"app": "shop"}),
    "a new label": thing("web", SPEC, labels={**LABELS, "team": "shop"}),
    "no label": thing("web", SPEC),
    "annotation": thing("web", SPEC, labels=LABELS, annotations={"a": "b"}),
    "finalizer": thing("web", SPEC, labels=LABELS, finalizers=["a/b"]),
    "owner": thing("web", SPEC, labels=LABELS, ownerReferences=[{"kind": "Tenant"}]),
    "a forged name": thing("web", SPEC, labels={**LABELS, LABEL_AGENT: "rogue"}),
}


@pytest.mark.parametrize("new", CHANGES.values(), ids=CHANGES)
def test_each_change_gets_the_label(new):
    assert updated(KIRO, OTHERS, new) == "kiro"
    assert updated(KIRO, KIROS, new) == "kiro"
    assert updated(ALICE, OTHERS, new) == new["metadata"].get("labels", {}).get(LABEL_AGENT), (
        "people's writes are not touched"
    )
