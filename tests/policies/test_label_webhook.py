"""The labelling webhook stores what the mutating policy would store, and is called for nobody else."""

import itertools
from dataclasses import replace
from datetime import timedelta

import pytest

from countersign.api.names import (
    ANNOTATION_CREATED_BY,
    LABEL_AGENT,
    LABEL_PERSON,
    LABEL_PROTECTED,
)
from countersign.api.types import ProtectFrom, Selector
from countersign.decision.labels import LabellingContext, build_label_patch
from countersign.decision.request import Operation, Request, UserInfo
from tests.policies._cluster import (
    ALICE,
    DEFAULT,
    DEPLOYER,
    IDENTITIES,
    KIRO,
    NAMESPACE_CONTROLLER,
    OPERATOR,
    ROGUE,
    SITE,
)
from tests.support.admission import (
    SimulatedRequest,
    _apply_json_patch,
    _matches_webhook_entry,
    apply_mutating_policies,
    collect_denials,
)
from tests.support.agent_rules import compile_admission_objects
from tests.support.cel import evaluate

PEOPLE = replace(
    DEFAULT,
    protect_from=ProtectFrom.PEOPLE,
    own_work=timedelta(hours=1),
    selector=Selector({"team": "shop"}),
    exclude=(),
)
SHOP = {"team": "shop"}
KINDS = {"namespaces": "", "deployments": "apps", "persistentvolumeclaims": "", "pods": ""}
LABELS = [{}, {LABEL_AGENT: "rogue"}, {LABEL_PERSON: "person"}, {LABEL_PROTECTED: "People"}]
CREATORS = ["", KIRO, ROGUE, f"person:{ALICE}"]


def build_document(labels, creator, replicas=1, **metadata):
    metadata |= {"labels": labels} if labels else {}
    metadata |= {"annotations": {ANNOTATION_CREATED_BY: creator}} if creator else {}
    return {"metadata": {"name": "x", **metadata}, "spec": {"replicas": replicas}}


def generate_write_requests(user, resource):
    where = {"group": KINDS[resource], "name": "x", "namespace": "x", "home": SHOP}
    states = list(itertools.product(LABELS, CREATORS))
    for state in states:
        yield SimulatedRequest(user, "CREATE", resource, build_document(*state), **where)
        yield SimulatedRequest(
            user, "CREATE", resource, build_document(*state), **{**where, "home": {}}
        )
    # Each stored state is combined with a third of the submitted states, sent as a manifest file,
    # as a change, or as a no-op update.
    for number, (old, new) in enumerate(itertools.product(states, states)):
        if number % 3 and old != new:
            continue
        stored = build_document(*old, uid="u", finalizers=["example.com/keep"])
        sent = [
            build_document(*new),
            build_document(*new, replicas=2, uid="u", finalizers=["example.com/keep"]),
            build_document(*new, uid="u", finalizers=["example.com/keep"]),
        ][number // 3 % 3]
        yield SimulatedRequest(user, "UPDATE", resource, sent, stored, **where)


def is_webhook_called(built, ask):
    [configuration] = [each for each in built if each.kind == "MutatingWebhookConfiguration"]
    return any(
        _matches_webhook_entry(entry, ask)
        and evaluate(entry["matchConditions"][0]["expression"], **ask.build_cel_variables())
        for entry in configuration.body["webhooks"]
    )


def apply_labelling_webhook(built, ask, environments):
    if not is_webhook_called(built, ask):
        return ask
    request = Request(
        "uid",
        Operation(ask.operation),
        ask.group,
        "v1",
        ask.resource,
        "",
        ask.namespace,
        ask.name,
        UserInfo(ask.user),
        ask.object,
        ask.old,
        dry_run=False,
    )
    agent = "kiro" if ask.user == KIRO else ""
    given = LabellingContext(agent, environments, ask.home, OPERATOR, secrets=False)
    for operation in build_label_patch(request, given):
        ask = replace(ask, object=_apply_json_patch(ask.object, operation))
    return ask


def compile_without_mutating_policy(*environments):
    return compile_admission_objects(replace(SITE, mutating=False), IDENTITIES, environments)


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
            compile_admission_objects(SITE, IDENTITIES, (environment,)),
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


def test_no_admission_object_selects_by_our_labels_without_the_mutating_policy():
    assert not [
        each.name
        for each in compile_without_mutating_policy(PEOPLE)
        if f"'key': '{LABEL_AGENT}'" in str(each.body)
        or f"'key': '{LABEL_PERSON}'" in str(each.body)
    ]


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
