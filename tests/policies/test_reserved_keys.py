"""Agents cannot set our internal labels and annotations, whether or not the webhook answers."""

import pytest

from countersign.api.names import (
    ANNOTATION_ENVIRONMENTS,
    GROUP,
    LABEL_ACCOUNTS,
    LABEL_HISTORY,
    LABEL_PROTECTED,
)
from tests.policies._cluster import ALICE, DEPLOYER, KIRO, build_object
from tests.policies._labelling import OUTAGE, POLICY, WEBHOOK
from tests.support.admission import SimulatedRequest

pytestmark = pytest.mark.parametrize(
    "labelling", [POLICY, WEBHOOK, OUTAGE], ids=lambda each: each.by
)
PLAIN = build_object(uid="1")


def write(kind, new, old=None, user=KIRO):
    resource, _, group = kind.partition(".")
    operation = "UPDATE" if old else "CREATE"
    return SimulatedRequest(user, operation, resource, new, old, group=group, namespace="shop")


def assert_denied_only_to_agents(labelling, kind, new, key):
    for old in (None, PLAIN):
        assert f"Retry without {key}" in str(labelling.deny(write(kind, new, old)))
        for user in (ALICE, DEPLOYER):
            assert labelling.deny(write(kind, new, old, user)) == []


@pytest.mark.parametrize("member", ["labels", "annotations"])
@pytest.mark.parametrize("kind", ["services", "rollouts.argoproj.io"])
@pytest.mark.parametrize("key", [f"{GROUP}/history", f"suspension.{GROUP}/resumed", f"{GROUP}/new"])
def test_agent_cannot_set_a_key_that_is_not_listed(labelling, kind, member, key):
    assert_denied_only_to_agents(labelling, kind, build_object(**{member: {key: ""}}), key)


def test_agent_may_keep_or_remove_a_key_but_not_change_it(labelling):
    kind = "services"
    old = build_object(uid="1", labels={LABEL_HISTORY: "1"})
    assert labelling.deny(write(kind, {**old, "spec": {}}, old)) == []
    assert labelling.deny(write(kind, PLAIN, old)) == []
    assert labelling.deny(write(kind, build_object(labels={LABEL_HISTORY: "2"}), old))


def test_agent_may_copy_the_keys_of_a_namespace_to_other_kinds(labelling):
    labels = {LABEL_PROTECTED: "People", LABEL_ACCOUNTS: "agents", f"not-{GROUP}/ours": ""}
    copy = build_object(labels=labels, annotations={ANNOTATION_ENVIRONMENTS: "prod"})
    assert labelling.deny(write("services", copy)) == []


@pytest.mark.parametrize("stored", [{}, {ANNOTATION_ENVIRONMENTS: "prod"}])
def test_agent_cannot_change_the_environments_of_a_namespace(labelling, stored):
    forged = build_object(annotations={ANNOTATION_ENVIRONMENTS: "preview"})
    update = write("namespaces", forged, build_object(annotations=stored))
    if labelling is OUTAGE:
        assert ANNOTATION_ENVIRONMENTS in str(labelling.deny(update))
    else:
        assert labelling.store(update)["metadata"]["annotations"] == stored
