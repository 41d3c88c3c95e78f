"""Gardener does not hibernate a cluster whose webhooks could prevent it from waking up
(docs/installation/supported-clusters.md).

Its list is in gardener/gardener pkg/gardenlet/operation/botanist/matchers/matcher.go. These
resources must stay writable without a webhook: namespaced ones in `kube-system`, and cluster-scoped
ones everywhere. Among Namespaces, this applies only to kube-system itself. So must the Services and
Endpoints of `default`. An objectSelector counts only for pods, Leases and Namespaces.
"""

from dataclasses import replace

import pytest

from countersign.api.types import (
    Meta,
    Protect,
    ProtectedEnvironment,
    ProtectFrom,
    Selector,
    SelectorRequirement,
)
from countersign.features.undo.history.outage_webhooks import build_outage_webhooks
from countersign.features.undo.history.webhook_configuration import (
    ApprovedDeletionTargets,
    build_history_webhooks,
)
from countersign.policies.shards import split_identities_into_cel_shards
from tests.policies._cluster import DEFAULT, GOLD, IDENTITIES, SITE, find_webhook_configuration
from tests.support.agent_rules import compile_admission_objects
from tests.support.objects import build_snapshot

NEEDED = {
    "": "pods configmaps endpoints secrets serviceaccounts services nodes namespaces",
    "apps": "controllerrevisions daemonsets deployments replicasets",
    "coordination.k8s.io": "leases",
    "networking.k8s.io": "networkpolicies",
    "rbac.authorization.k8s.io": "clusterroles clusterrolebindings roles rolebindings",
    "apiextensions.k8s.io": "customresourcedefinitions",
    "apiregistration.k8s.io": "apiservices",
    "certificates.k8s.io": "certificatesigningrequests",
    "scheduling.k8s.io": "priorityclasses",
}
ONLY_DATA = replace(DEFAULT, protect=Protect.DATA)
BY_NAME = ProtectedEnvironment(
    Meta("production"),
    ProtectFrom.AGENTS,
    Selector(
        match_expressions=(SelectorRequirement("kubernetes.io/metadata.name", "In", ("shop",)),)
    ),
    protect=Protect.DATA,
)
BY_LABEL = replace(BY_NAME, selector=Selector({"tier": "production"}))


def find_problematic_webhooks(*environments):
    """Returns the webhook entries without a namespaceSelector that Gardener would report as problematic.

    The documentation lists those that have a selector.
    """
    return {
        hook["name"].partition(".")[0]
        for hook in find_webhook_configuration(
            compile_admission_objects(replace(SITE, may_hibernate=True), IDENTITIES, environments)
        ).body["webhooks"]
        if hook["failurePolicy"] == "Fail" and not hook["namespaceSelector"]
        for rule in hook["rules"]
        if {"CREATE", "UPDATE"} & set(rule["operations"])
        for group in rule["apiGroups"]
        if {each.partition("/")[0] for each in rule["resources"] if not each.endswith("/finalize")}
        & set(NEEDED.get(group, "").split())
    }


@pytest.mark.parametrize(
    "environments", [(), (ONLY_DATA,), (ONLY_DATA, BY_NAME)], ids=["none", "default", "by name"]
)
def test_restrictions_on_agents_add_no_webhook_that_gardener_reports_as_problematic(environments):
    assert find_problematic_webhooks(*environments) == set()


def test_documented_environments_produce_webhooks_that_gardener_reports():
    assert find_problematic_webhooks(DEFAULT) == {"agents-claims"}
    assert find_problematic_webhooks(ONLY_DATA, BY_LABEL) == {"agents-0"}
    gold = replace(GOLD, protect=Protect.DATA)
    assert find_problematic_webhooks(ONLY_DATA, gold) == {"agents-0", "people", "everyone"}


def test_history_webhook_fails_open_for_writes_on_clusters_that_hibernate():
    signed = ApprovedDeletionTargets(
        frozenset({"shop"}), frozenset({"uid"}), frozenset({"default"})
    )
    site, shards = (
        replace(SITE, may_hibernate=True),
        split_identities_into_cel_shards(IDENTITIES).shards,
    )
    hooks = build_history_webhooks(
        site, shards, ["apps"], signed, path="/", protects_from_people=False
    )
    hooks += build_outage_webhooks(
        site, shards, ["apps"], build_snapshot(ONLY_DATA), denies_all_writes=False
    )
    assert [
        hook["name"].partition(".")[0]
        for hook in hooks
        if hook["failurePolicy"] == "Fail"
        and any(rule["operations"] != ["DELETE"] for rule in hook["rules"])
    ] == []
