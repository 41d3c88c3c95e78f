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
from countersign.decision.labels import Circumstances, label_patch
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
from tests.support.admission import Ask, _is_sent, _patched, mutated, refusals
from tests.support.agent_rules import guards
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


def document(labels, creator, replicas=1, **metadata):
    metadata |= {"labels": labels} if labels else {}
    metadata |= {"annotations": {ANNOTATION_CREATED_BY: creator}} if creator else {}
    return {"metadata": {"name": "x", **metadata}, "spec": {"replicas": replicas}}


def writes(user, resource):
    where = {"group": KINDS[resource], "name": "x", "namespace": "x", "home": SHOP}
    states = list(itertools.product(LABELS, CREATORS))
    for state in states:
        yield Ask(user, "CREATE", resource, document(*state), **where)
        yield Ask(user, "CREATE", resource, document(*state), **{**where, "home": {}})
    # Each stored state with a third of the sent ones, as a file, a change, or no change.
    for number, (old, new) in enumerate(itertools.product(states, states)):
        if number % 3 and old != new:
            continue
        stored = document(*old, uid="u", finalizers=["example.com/keep"])
        sent = [
            document(*new),
            document(*new, replicas=2, uid="u", finalizers=["example.com/keep"]),
            document(*new, uid="u", finalizers=["example.com/keep"]),
        ][number // 3 % 3]
        yield Ask(user, "UPDATE", resource, sent, stored, **where)


def is_called(built, ask):
    [configuration] = [each for each in built if each.kind == "MutatingWebhookConfiguration"]
    return any(
        _is_sent(entry, ask) and evaluate(entry["matchConditions"][0]["expression"], **ask.scope())
        for entry in configuration.body["webhooks"]
    )


def through_webhook(built, ask, environments):
    if not is_called(built, ask):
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
    given = Circumstances(agent, environments, ask.home, OPERATOR, secrets=False)
    for operation in label_patch(request, given):
        ask = replace(ask, object=_patched(ask.object, operation))
    return ask


def without_policy(*environments):
    return guards(replace(SITE, mutating=False), IDENTITIES, environments)


@pytest.mark.parametrize("resource", KINDS)
@pytest.mark.parametrize(
    ("user", "environment"),
    [(KIRO, DEFAULT), (ALICE, DEFAULT), (ALICE, PEOPLE), (DEPLOYER, PEOPLE), (OPERATOR, DEFAULT)],
    ids=["agent", "person", "person-with-approvals", "machine", "operator"],
)
def test_webhook_and_policy_store_the_same_object(user, environment, resource):
    by_policy, by_webhook = (
        [each for each in built if each.name.startswith("countersign-label")]
        for built in (guards(SITE, IDENTITIES, (environment,)), without_policy(environment))
    )
    for ask in writes(user, resource):
        stored = through_webhook(by_webhook, ask, (environment,))
        assert stored.object == mutated(by_policy, ask).object, ask


@pytest.mark.parametrize("user", [ALICE, DEPLOYER, NAMESPACE_CONTROLLER])
@pytest.mark.parametrize("resource", KINDS)
def test_webhook_is_not_called_for_other_requesters_ordinary_writes(user, resource):
    built, where = without_policy(DEFAULT), {"group": KINDS[resource], "namespace": "x"}
    agents = document({LABEL_AGENT: "kiro"}, KIRO)
    changed = document({LABEL_AGENT: "kiro"}, KIRO, replicas=2)
    assert not is_called(built, Ask(user, "CREATE", resource, document({}, ""), **where))
    assert not is_called(built, Ask(user, "UPDATE", resource, changed, agents, **where))
    assert is_called(built, Ask(KIRO, "UPDATE", resource, changed, agents, **where))


def test_built_in_controllers_never_reach_the_webhook():
    copied = document({LABEL_AGENT: "kiro"}, KIRO)
    ask = Ask(NAMESPACE_CONTROLLER, "CREATE", "persistentvolumeclaims", copied, namespace="x")
    assert not is_called(without_policy(PEOPLE), ask)


def test_nothing_selects_by_our_labels_without_the_policy():
    assert not [
        each.name
        for each in without_policy(PEOPLE)
        if f"'key': '{LABEL_AGENT}'" in str(each.body)
        or f"'key': '{LABEL_PERSON}'" in str(each.body)
    ]


@pytest.mark.parametrize("resource", ["namespaces", "deployments"])
def test_forged_creator_is_denied_while_the_webhook_is_down(resource):
    built, where = without_policy(DEFAULT), {"group": KINDS[resource], "namespace": "x"}
    forged, persons = document({LABEL_AGENT: "kiro"}, KIRO), document({}, "")
    for ask in (
        Ask(KIRO, "UPDATE", resource, forged, persons, **where),
        Ask(ROGUE, "CREATE", resource, forged, **where),
        Ask(DEPLOYER, "CREATE", resource, forged, **where),
    ):
        assert "Only Countersign writes the annotation" in str(refusals(built, ask))
    assert refusals(built, Ask(KIRO, "CREATE", resource, persons, **where)) == []
