"""An agent cannot let another account start a pod on the node, or write in all namespaces."""

from dataclasses import replace

import pytest

from countersign.agent_rules.permissions import CLUSTER_GRANT_DENIAL, POD_GRANT_DENIAL
from countersign.api.names import RBAC
from countersign.decision.identify import ActorDirectory
from countersign.rbac.objects import parse_role
from countersign.rbac.privileged_accounts import find_privileged_accounts
from countersign.rbac.privileged_cache import ALL_PRIVILEGED
from tests.agent_rules._escalating import build_labelled_request, without_room_for_rules
from tests.policies._hardened import DEFAULT, IDENTITIES, SITE, assert_allowed, assert_denied
from tests.support.admission import list_called_rule_webhooks
from tests.support.agent_rules import compile_admission_objects
from tests.support.daily import build_policy_rule

LEVEL = "pod-security.kubernetes.io/enforce"
HELPER = {"kind": "ServiceAccount", "name": "helper", "namespace": "shop"}
AGENT = {"kind": "ServiceAccount", "name": "kiro", "namespace": "agents"}
CREATES_PODS = build_policy_rule("create", "pods")
STARTS_PODS = [
    CREATES_PODS,
    build_policy_rule("*", "pods"),
    {**CREATES_PODS, "resourceNames": ["one"]},
    build_policy_rule("patch", "pods/ephemeralcontainers"),
    build_policy_rule("update", "*/ephemeralcontainers"),
    build_policy_rule("create", "jobs", "batch"),
    build_policy_rule("patch", "jobs", "*"),
    build_policy_rule("update", "replicasets", "apps"),
    build_policy_rule("patch", "replicationcontrollers"),
    build_policy_rule("create", "podtemplates"),
    build_policy_rule("create", "taskruns", "tekton.dev"),
]
WRITES = [
    *(build_policy_rule(verb, "configmaps") for verb in ("create", "update", "patch", "delete")),
    build_policy_rule("deletecollection", "secrets"),
    build_policy_rule("*", "widgets", "example.com"),
]
READS = build_policy_rule("get list watch", "pods configmaps")
PLACES = {
    "Role": ("roles", "shop"),
    "ClusterRole": ("clusterroles", ""),
    "RoleBinding": ("rolebindings", "shop"),
    "ClusterRoleBinding": ("clusterrolebindings", ""),
}


def build_role(kind, *rules):
    _, namespace = PLACES[kind]
    return {"metadata": {"name": "granted", "namespace": namespace}, "rules": list(rules)}


def build_write(kind, new, old=None, **more):
    resource, namespace = PLACES[kind]
    operation = "UPDATE" if old else "CREATE"
    return build_labelled_request(
        operation, resource, new, old, group=RBAC, place=namespace, **more
    )


def build_binding_write(kind, role, subject=HELPER):
    """Adds the subject to a binding of this role."""
    role_kind = "Role" if role["metadata"]["namespace"] else "ClusterRole"
    old = {"metadata": {"name": "b"}, "roleRef": {"kind": role_kind, "name": "granted"}}
    return build_write(kind, {**old, "subjects": [subject]}, old, read=role)


def compile_for(request, site=SITE):
    """The admission objects of a cluster that has the role which the request binds."""
    roles = dict([parse_role(request.read)]) if request.read else {}
    found = find_privileged_accounts(roles, (), ActorDirectory(IDENTITIES, ()))
    return compile_admission_objects(site, IDENTITIES, (DEFAULT,), privileged=found)


def list_namespaced_grants(rule):
    return [
        build_write("Role", build_role("Role", READS, rule)),
        build_write("Role", build_role("Role", rule), build_role("Role", READS)),
        build_binding_write("RoleBinding", build_role("Role", rule)),
        build_binding_write("RoleBinding", build_role("ClusterRole", rule)),
    ]


def list_cluster_wide_grants(rule):
    role = build_role("ClusterRole", rule)
    return [
        build_write("ClusterRole", role),
        build_write("ClusterRole", role, build_role("ClusterRole", READS)),
        build_binding_write("ClusterRoleBinding", role),
    ]


@pytest.mark.parametrize("rule", STARTS_PODS, ids=str)
def test_agent_cannot_grant_starting_pods_without_pod_security(rule):
    for request in list_namespaced_grants(rule):
        assert_denied(request, POD_GRANT_DENIAL, built=compile_for(request))


@pytest.mark.parametrize("may_hibernate", [False, True])
def test_only_an_enforced_level_that_keeps_pods_off_the_node_allows_the_grant(may_hibernate):
    for request in list_namespaced_grants(CREATES_PODS):
        built = compile_for(request, replace(SITE, may_hibernate=may_hibernate))
        for level in ("baseline", "restricted"):
            assert_allowed(replace(request, home={LEVEL: level}), built=built)
        for labels in ({LEVEL: "privileged"}, {"pod-security.kubernetes.io/warn": "restricted"}):
            assert_denied(replace(request, home=labels), POD_GRANT_DENIAL, built=built)


@pytest.mark.parametrize("rule", WRITES, ids=str)
def test_agent_cannot_grant_a_write_in_all_namespaces(rule):
    for request in list_cluster_wide_grants(rule):
        assert_denied(request, CLUSTER_GRANT_DENIAL, built=compile_for(request))


def test_policies_deny_both_grants_where_they_replace_the_webhook():
    for request in (*list_namespaced_grants(CREATES_PODS), *list_cluster_wide_grants(WRITES[0])):
        with without_room_for_rules():
            built = compile_for(request)
        assert not list_called_rule_webhooks(built, request)
        assert_denied(request, built=built)


def test_both_grants_are_denied_while_the_operator_cannot_read_roles():
    built = compile_admission_objects(SITE, IDENTITIES, (DEFAULT,), privileged=ALL_PRIVILEGED)
    for request in (*list_namespaced_grants(CREATES_PODS), *list_cluster_wide_grants(WRITES[0])):
        assert_denied(request, built=built)


def test_ordinary_grants_do_not_even_need_the_webhook():
    """Redis's charts patch pods, to label the primary."""
    ordinary = (
        *list_namespaced_grants(build_policy_rule("patch update delete", "pods configmaps")),
        *list_cluster_wide_grants(READS),
    )
    for request in ordinary:
        built = compile_for(request)
        assert not list_called_rule_webhooks(built, request)
        assert_allowed(request, built=built)


@pytest.mark.parametrize("kind", ["RoleBinding", "ClusterRoleBinding"])
def test_agent_may_bind_such_a_role_to_an_agent(kind):
    request = build_binding_write(kind, build_role("ClusterRole", CREATES_PODS), AGENT)
    assert_allowed(request, built=compile_for(request))
