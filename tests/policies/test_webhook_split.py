"""`splitWebhooks` passes DigitalOcean's upgrade check, and does not change which requests reach the
webhook.
"""

from dataclasses import replace

import pytest

from countersign.features.undo.history.webhook_configuration import (
    ApprovedDeletionTargets,
    build_history_webhooks,
    build_retained_data_discard_webhook,
)
from countersign.policies.self_protection.fallback import build_fallback_policies_for_webhooks
from countersign.policies.shards import split_identities_into_cel_shards
from tests.policies._cluster import (
    DEFAULT,
    GOLD,
    IDENTITIES,
    KIRO,
    PAYMENTS,
    SITE,
    find_webhook_configuration,
)
from tests.support.admission import SimulatedRequest, _matches_namespace_selector, _matches_rules
from tests.support.agent_rules import compile_admission_objects

NAME, PROTECTED = "kubernetes.io/metadata.name", "kube-countersign.dev/protected"
WHOLE, SPLIT = (
    find_webhook_configuration(
        compile_admission_objects(
            replace(SITE, split_webhooks=on), IDENTITIES, (DEFAULT, PAYMENTS, GOLD)
        )
    )
    for on in (False, True)
)


def build_request_in_namespace(name, **labels):
    return SimulatedRequest(KIRO, "CREATE", "pods", namespace=name, home={NAME: name, **labels})


def find_clusterlint_violations(entries):
    """Returns the entries that clusterlint's `admission-controller-webhook-replacement` check
    rejects on a cluster with several nodes.
    """
    return [
        entry["name"]
        for entry in entries
        if entry["failurePolicy"] != "Ignore"
        and any({"", "*", "apps"} & set(rule["apiGroups"]) for rule in entry["rules"])
        and any(
            all(
                _matches_namespace_selector(
                    entry["namespaceSelector"], build_request_in_namespace(name, **labels)
                )
                for name in ("kube-system", SITE.namespace)
            )
            for labels in ({}, {PROTECTED: "People"}, {PROTECTED: "Everyone"})
        )
    ]


def test_only_the_split_webhook_configuration_passes_clusterlint():
    assert "agents-0.kube-countersign.dev" in find_clusterlint_violations(WHOLE.body["webhooks"])
    assert find_clusterlint_violations(SPLIT.body["webhooks"]) == []


def test_history_webhooks_pass_clusterlint_without_a_split():
    signed = ApprovedDeletionTargets(frozenset({"shop"}), frozenset({"uid"}), frozenset({""}))
    shards = split_identities_into_cel_shards(IDENTITIES).shards
    entries = build_history_webhooks(
        SITE, shards, ["apps"], signed, path="/", protects_from_people=True
    )
    assert find_clusterlint_violations([*entries, build_retained_data_discard_webhook(SITE)]) == []


def list_matching_entries(configuration, ask):
    return sorted(
        entry["name"].removeprefix("own-namespace.")
        for entry in configuration.body["webhooks"]
        if _matches_rules(entry["rules"], ask)
        and _matches_namespace_selector(entry["namespaceSelector"], ask)
    )


@pytest.mark.parametrize("namespace", ["", "shop", "kube-system", SITE.namespace])
@pytest.mark.parametrize("level", ["", "People"])
def test_split_and_unsplit_configurations_match_the_same_requests_once(namespace, level):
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
        ask = SimulatedRequest(
            KIRO, operation, resource, subject, subject, group, namespace, home=labels
        )
        assert list_matching_entries(SPLIT, ask) == list_matching_entries(WHOLE, ask), ask


def test_splitting_webhooks_does_not_change_the_fallback_policies():
    """The operator may change only the policies whose names its ClusterRole lists."""
    assert list(build_fallback_policies_for_webhooks(SPLIT)) == list(
        build_fallback_policies_for_webhooks(WHOLE)
    )
