"""`splitWebhooks` satisfies DigitalOcean's upgrade check, and changes no request's way."""

from dataclasses import replace

import pytest

from countersign.features.undo.history.webhook_configuration import (
    SignedAway,
    discarding_entry,
    keeping_entries,
)
from countersign.policies.self_protection.fallback import stand_ins
from countersign.policies.shards import deal
from tests.policies._cluster import DEFAULT, GOLD, IDENTITIES, KIRO, PAYMENTS, SITE, configuration
from tests.support.admission import Ask, _in_rules, _selects
from tests.support.agent_rules import guards

NAME, PROTECTED = "kubernetes.io/metadata.name", "kube-countersign.dev/protected"
WHOLE, SPLIT = (
    configuration(guards(replace(SITE, split_webhooks=on), IDENTITIES, (DEFAULT, PAYMENTS, GOLD)))
    for on in (False, True)
)


def in_namespace(name, **labels):
    return Ask(KIRO, "CREATE", "pods", namespace=name, home={NAME: name, **labels})


def rejected(entries):
    """By the rule of clusterlint's `admission-controller-webhook-replacement`, with several nodes."""
    return [
        entry["name"]
        for entry in entries
        if entry["failurePolicy"] != "Ignore"
        and any({"", "*", "apps"} & set(rule["apiGroups"]) for rule in entry["rules"])
        and any(
            all(
                _selects(entry["namespaceSelector"], in_namespace(name, **labels))
                for name in ("kube-system", SITE.namespace)
            )
            for labels in ({}, {PROTECTED: "People"}, {PROTECTED: "Everyone"})
        )
    ]


def test_only_the_split_configuration_meets_the_rule():
    assert "agents-0.kube-countersign.dev" in rejected(WHOLE.body["webhooks"])
    assert rejected(SPLIT.body["webhooks"]) == []


def test_the_history_meets_the_rule_without_a_split():
    signed = SignedAway(frozenset({"shop"}), frozenset({"uid"}), frozenset({""}))
    shards = deal(IDENTITIES).shards
    entries = keeping_entries(SITE, shards, ["apps"], signed, path="/", holds_people=True)
    assert rejected([*entries, discarding_entry(SITE)]) == []


def matched(configuration, ask):
    return sorted(
        entry["name"].removeprefix("own-namespace.")
        for entry in configuration.body["webhooks"]
        if _in_rules(entry["rules"], ask) and _selects(entry["namespaceSelector"], ask)
    )


@pytest.mark.parametrize("namespace", ["", "shop", "kube-system", SITE.namespace])
@pytest.mark.parametrize("level", ["", "People"])
def test_each_request_matches_the_same_entries_once(namespace, level):
    labels = {NAME: namespace, PROTECTED: level}
    subject = {"metadata": {"labels": labels}}
    requests = {
        (operation, group, resource)
        for entry in WHOLE.body["webhooks"]
        for rule in entry["rules"]
        for operation in rule["operations"]
        for group in rule["apiGroups"]
        for resource in rule["resources"]
    }
    assert ("DELETE", "", "namespaces") in requests
    for operation, group, resource in requests:
        ask = Ask(KIRO, operation, resource, subject, subject, group, namespace, home=labels)
        assert matched(SPLIT, ask) == matched(WHOLE, ask), ask


def test_fallback_policies_stay_the_same():
    """The operator may change only those whose names its role lists."""
    assert list(stand_ins(SPLIT)) == list(stand_ins(WHOLE))
