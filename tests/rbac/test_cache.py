"""Tests the cache of roles and bindings that watch events maintain."""

import pytest

from countersign.rbac.cache import RbacCache
from countersign.rbac.evaluate import Rbac, RbacRequest, RoleRef
from countersign.rbac.objects import build_rbac_path, parse_binding, parse_role
from tests.support.operator import ManualWatches
from tests.support.permissions import is_allowed_by_rbac

ROLE = {
    "metadata": {"name": "r"},
    "rules": [{"verbs": ["get"], "apiGroups": [""], "resources": ["pods"]}],
}


def binding(name, *subjects, namespace="", role="r", kind="ClusterRole"):
    metadata = {"name": name} | ({"namespace": namespace} if namespace else {})
    return {
        "metadata": metadata,
        "roleRef": {"kind": kind, "name": role},
        "subjects": list(subjects),
    }


def user(name):
    return {"kind": "User", "name": name}


def list_bound_users(rights):
    _, bindings = rights.get_roles_and_bindings()
    return {name for each in bindings for name in each.users}


def test_watch_events_update_the_cached_bindings():
    watches = ManualWatches()
    rights = RbacCache(watches)
    bindings = build_rbac_path("rolebindings")
    watches.deliver_event(bindings, "MODIFIED", binding("old", user("old"), namespace="shop"))
    watches.deliver_event(bindings, "MODIFIED", binding("old", user("other"), namespace="web"))
    watches.deliver_event(
        build_rbac_path("clusterrolebindings"), "ADDED", binding("new", user("new"))
    )
    assert list_bound_users(rights) == {"old", "other", "new"}
    watches.deliver_event(bindings, "DELETED", {"metadata": {"name": "old", "namespace": "shop"}})
    assert list_bound_users(rights) == {"other", "new"}


def test_role_updates_and_deletion_reach_the_cache():
    watches = ManualWatches()
    rights = RbacCache(watches)
    for event, rules, expected in (
        ("ADDED", ROLE["rules"], "get"),
        ("MODIFIED", [{"verbs": ["*"], "resources": ["*"]}], "*"),
    ):
        watches.deliver_event(build_rbac_path("clusterroles"), event, {**ROLE, "rules": rules})
        roles, _ = rights.get_roles_and_bindings()
        assert [rule.verbs for rule in roles[RoleRef("", "r")]] == [{expected}]
    watches.deliver_event(build_rbac_path("clusterroles"), "DELETED", ROLE)
    assert rights.get_roles_and_bindings() == ({}, [])


def test_rbac_cache_returns_nothing_until_synced_and_reports_watch_errors():
    watches = ManualWatches(unheard="roles are not synced yet.")
    rights = RbacCache(watches)
    assert (rights.get_roles_and_bindings(), rights.watch_error) == (None, "")
    watches.watch_errors_by_path[build_rbac_path("roles")] = "roles are not yours to read"
    assert rights.watch_error == "roles are not yours to read"


# --- parsing ---


def test_binding_subjects_are_parsed_into_users_and_groups():
    found = parse_binding(
        binding(
            "b",
            user("alice"),
            {"kind": "Group", "name": "dev"},
            {"kind": "ServiceAccount", "name": "ci", "namespace": "shop"},
            {"kind": "ServiceAccount", "name": "here"},
            {"kind": "Robot", "name": "x"},
            namespace="web",
        )
    )
    assert found.users == (
        "alice",
        "system:serviceaccount:shop:ci",
        "system:serviceaccount:web:here",
    )
    assert found.groups == ("dev",)


def test_cluster_role_binding_ignores_a_serviceaccount_without_namespace():
    assert parse_binding(binding("b", {"kind": "ServiceAccount", "name": "ci"})).users == ()


def test_cluster_role_binding_to_a_namespaced_role_grants_nothing():
    ref, rules = parse_role(ROLE)
    rbac = Rbac(
        {ref: rules, RoleRef("shop", "r"): rules},
        [parse_binding(binding("b", user("alice"), kind="Role"))],
    )
    assert not is_allowed_by_rbac(rbac.list_grants(("alice",), ()), RbacRequest("get", "", "pods"))


def test_non_resource_url_rules_are_ignored():
    assert (
        parse_role(
            {"metadata": {"name": "r"}, "rules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}]}
        )[1]
        == ()
    )


def test_malformed_roles_and_bindings_grant_nothing():
    for absurd in (
        {},
        {"metadata": None, "rules": None},
        {"metadata": {"name": 3}, "rules": [None, 3, {"resources": "pods"}]},
    ):
        assert parse_role(absurd)[1] == ()
        assert parse_binding({**absurd, "subjects": [None, {"kind": 3}], "roleRef": 3}).users == ()


NAMES = [f"name-{number}" for number in range(20_000)]
RULE = {"verbs": ["get"], "apiGroups": [""], "resources": ["pods"]}


@pytest.mark.parametrize(
    "rules",
    [[{**RULE, "resourceNames": NAMES}], [{key: [""] for key in RULE}] * 100_000],
    ids=["names", "empty"],
)
def test_role_too_large_to_cache_is_assumed_to_allow_everything(rules):
    ref, kept = parse_role({**ROLE, "rules": rules})
    grants = Rbac({ref: kept}, [parse_binding(binding("b", user("alice")))]).list_grants(
        ("alice",), ()
    )
    assert is_allowed_by_rbac(grants, RbacRequest("delete", "", "namespaces"))


@pytest.mark.parametrize(
    "subjects",
    [[*map(user, NAMES)], [{"kind": "ServiceAccount", "name": "a", "namespace": "x" * 1_000_000}]],
    ids=["names", "namespace"],
)
def test_binding_too_large_to_cache_is_assumed_to_cover_everybody(subjects):
    assert parse_binding(binding("large", *subjects)).groups == ("system:authenticated",)
