"""On Gardener, a cluster with a webhook that could keep it from waking up is not allowed to sleep
(docs/clusters.md).

Its list: gardener/gardener pkg/gardenlet/operation/botanist/matchers/matcher.go. In `kube-system`
these must stay writable without a webhook, and the kinds of the cluster everywhere; of namespaces
only kube-system itself.
"""

from dataclasses import replace

import pytest

from countersign.api.types import (
    Meta,
    ProtectedEnvironment,
    ProtectFrom,
    Requirement,
    Selector,
)
from countersign.features.undo.history.webhook_configuration import SignedAway, keeping_entries
from countersign.policies.shards import deal
from tests.policies._cluster import DEFAULT, GOLD, IDENTITIES, SITE, configuration
from tests.support.agent_rules import guards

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
BY_NAME = ProtectedEnvironment(
    Meta("production"),
    ProtectFrom.AGENTS,
    Selector(match_expressions=(Requirement("kubernetes.io/metadata.name", "In", ("shop",)),)),
)
BY_LABEL = ProtectedEnvironment(
    Meta("production"), ProtectFrom.AGENTS, Selector({"tier": "production"})
)


def problematic(*environments):
    """The entries without a selector that Gardener would find fault with.

    The page names those with one.
    """
    return {
        hook["name"].partition(".")[0]
        for hook in configuration(
            guards(replace(SITE, sleeps=True), IDENTITIES, environments)
        ).body["webhooks"]
        if hook["failurePolicy"] == "Fail"
        and not hook["namespaceSelector"]
        and not hook["objectSelector"]
        for rule in hook["rules"]
        if {"CREATE", "UPDATE"} & set(rule["operations"])
        for group in rule["apiGroups"]
        if {each.partition("/")[0] for each in rule["resources"] if not each.endswith("/finalize")}
        & set(NEEDED.get(group, "").split())
    }


@pytest.mark.parametrize(
    "environments", [(), (DEFAULT,), (DEFAULT, BY_NAME)], ids=["none", "default", "by name"]
)
def test_the_table_of_rules_adds_no_entry_that_gardener_objects_to(environments):
    assert problematic(*environments) == set()


def test_what_the_page_warns_of():
    assert problematic(DEFAULT, BY_LABEL) == {"agents-0"}
    assert problematic(DEFAULT, GOLD) == {"agents-0", "people", "everyone"}


@pytest.mark.parametrize(("sleeps", "failing"), [(True, []), (False, ["aside"])])
def test_the_history_holds_up_no_write(sleeps, failing):
    signed = SignedAway(frozenset({"shop"}), frozenset({"uid"}), frozenset({"default"}))
    site, shards = replace(SITE, sleeps=sleeps), deal(IDENTITIES).shards
    assert [
        hook["name"].partition(".")[0]
        for hook in keeping_entries(site, shards, ["apps"], signed, path="/", holds_people=False)
        if hook["failurePolicy"] == "Fail"
        and any(rule["operations"] != ["DELETE"] for rule in hook["rules"])
    ] == failing
