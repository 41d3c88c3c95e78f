"""The labelling webhook stores what the mutating policy would store, and is called for nobody else."""

import itertools
from dataclasses import replace
from datetime import timedelta

import pytest

from countersign.api.names import (
    ANNOTATION_CREATED_AS,
    ANNOTATION_CREATED_BY,
    LABEL_AGENT,
    LABEL_PERSON,
    LABEL_PROTECTED,
)
from countersign.api.types import GroupResource, ProtectFrom, Selector
from tests.policies._cluster import (
    ALICE,
    DEFAULT,
    DEPLOYER,
    IDENTITIES,
    KIRO,
    NAMESPACE_CONTROLLER,
    OPERATOR,
    ROGUE,
)
from tests.policies._labelling import CONFIG, apply_labelling_webhook, is_webhook_called
from tests.support.admission import (
    SimulatedRequest,
    apply_mutating_policies,
    collect_denials,
)
from tests.support.agent_rules import compile_admission_objects

PEOPLE = replace(
    DEFAULT,
    protect_from=ProtectFrom.PEOPLE,
    own_work=timedelta(hours=1),
    selector=Selector({"team": "shop"}),
    exclude=(),
)
SHOP = {"team": "shop"}
KINDS = {
    "namespaces": "",
    "deployments": "apps",
    "persistentvolumeclaims": "",
    "pods": "",
    "jobs": "batch",
    "queues": "rabbitmq.com",
    "kafkas": "kafka.strimzi.io",
}
LABELS = [{}, {LABEL_AGENT: "rogue"}, {LABEL_PERSON: "person"}, {LABEL_PROTECTED: "People"}]
CREATORS = ["", KIRO, ROGUE, f"person:{ALICE}"]
OWNERS = [{"apiVersion": "v1", "kind": "Pod", "name": "p", "uid": "1"}]


def build_document(labels, creator, original="", replicas=1, **metadata):
    notes = {ANNOTATION_CREATED_BY: creator, ANNOTATION_CREATED_AS: original}
    metadata |= {"labels": labels} if labels else {}
    metadata |= (
        {"annotations": {key: value for key, value in notes.items() if value}}
        if creator or original
        else {}
    )
    return {"metadata": {"name": "x", **metadata}, "spec": {"replicas": replicas}}


def generate_write_requests(user, resource):
    where = {"group": KINDS[resource], "name": "x", "namespace": "x", "home": SHOP}
    originals = ["", f"{GroupResource(KINDS[resource], resource)}/x/x", "others/x/x"]
    states = list(itertools.product(LABELS, CREATORS, originals))
    for state in states:
        yield SimulatedRequest(user, "CREATE", resource, build_document(*state), **where)
        yield SimulatedRequest(
            user,
            "CREATE",
            resource,
            build_document(*state, ownerReferences=OWNERS),
            **{**where, "home": {}},
        )
    # Each stored state is combined with some of the submitted states, sent as a manifest file, as a
    # change, as a no-op update, or with an owner.
    for number, (old, new) in enumerate(itertools.product(states, states)):
        if number % 23 and old != new:
            continue
        stored = build_document(*old, uid="u", finalizers=["example.com/keep"])
        sent = [
            build_document(*new),
            build_document(*new, replicas=2, uid="u", finalizers=["example.com/keep"]),
            build_document(*new, uid="u", finalizers=["example.com/keep"]),
            build_document(*new, uid="u", ownerReferences=OWNERS),
        ][number // 23 % 4]
        yield SimulatedRequest(user, "UPDATE", resource, sent, stored, **where)


def compile_without_mutating_policy(*environments):
    return compile_admission_objects(replace(CONFIG, mutating=False), IDENTITIES, environments)


@pytest.mark.parametrize("resource", KINDS)
@pytest.mark.parametrize(
    ("user", "environment"),
    [(KIRO, DEFAULT), (ALICE, DEFAULT), (ALICE, PEOPLE), (DEPLOYER, PEOPLE), (OPERATOR, DEFAULT)],
    ids=["agent", "person", "person-with-approvals", "machine", "operator"],
)
def test_labelling_webhook_and_mutating_policy_store_the_same_object(user, environment, resource):
    by_policy, by_webhook = (
        [each for each in built if each.name.startswith("countersign-label")]
        for built in (
            compile_admission_objects(CONFIG, IDENTITIES, (environment,)),
            compile_without_mutating_policy(environment),
        )
    )
    for ask in generate_write_requests(user, resource):
        stored = apply_labelling_webhook(by_webhook, ask, (environment,))
        assert stored.object == apply_mutating_policies(by_policy, ask).object, ask


@pytest.mark.parametrize("user", [ALICE, DEPLOYER, NAMESPACE_CONTROLLER])
@pytest.mark.parametrize("resource", KINDS)
def test_labelling_webhook_is_not_called_for_ordinary_writes_by_non_agents(user, resource):
    built, where = (
        compile_without_mutating_policy(DEFAULT),
        {"group": KINDS[resource], "namespace": "x"},
    )
    agents = build_document({LABEL_AGENT: "kiro"}, KIRO)
    changed = build_document({LABEL_AGENT: "kiro"}, KIRO, replicas=2)
    assert not is_webhook_called(
        built, SimulatedRequest(user, "CREATE", resource, build_document({}, ""), **where)
    )
    assert not is_webhook_called(
        built, SimulatedRequest(user, "UPDATE", resource, changed, agents, **where)
    )
    assert is_webhook_called(
        built, SimulatedRequest(KIRO, "UPDATE", resource, changed, agents, **where)
    )


def test_built_in_controllers_never_reach_the_labelling_webhook():
    copied = build_document({LABEL_AGENT: "kiro"}, KIRO)
    ask = SimulatedRequest(
        NAMESPACE_CONTROLLER, "CREATE", "persistentvolumeclaims", copied, namespace="x"
    )
    assert not is_webhook_called(compile_without_mutating_policy(PEOPLE), ask)


@pytest.mark.parametrize("resource", ["namespaces", "deployments"])
def test_forged_creator_is_denied_while_the_webhook_is_down(resource):
    built, where = (
        compile_without_mutating_policy(DEFAULT),
        {"group": KINDS[resource], "namespace": "x"},
    )
    forged, persons = build_document({LABEL_AGENT: "kiro"}, KIRO), build_document({}, "")
    for ask in (
        SimulatedRequest(KIRO, "UPDATE", resource, forged, persons, **where),
        SimulatedRequest(ROGUE, "CREATE", resource, forged, **where),
        SimulatedRequest(DEPLOYER, "CREATE", resource, forged, **where),
    ):
        assert "Only Countersign writes the annotation" in str(collect_denials(built, ask))
    assert (
        collect_denials(built, SimulatedRequest(KIRO, "CREATE", resource, persons, **where)) == []
    )
