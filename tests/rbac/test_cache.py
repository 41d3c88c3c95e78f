"""Tests the cache of roles and bindings that watch events maintain."""

import gc
import sys

import pytest

from countersign.decision.identify import ActorDirectory
from countersign.decision.lockout import People
from countersign.kube.document import ALTERED
from countersign.rbac.agent_bindings import AgentRbacIndex
from countersign.rbac.assess import (
    PostureContext,
    find_bypasses_open_to_agent,
    list_subject_access_reviews_to_send,
)
from countersign.rbac.cache import RbacCache
from countersign.rbac.evaluate import Rbac, RbacRequest, RoleRef
from countersign.rbac.objects import build_rbac_path, parse_binding, parse_role
from countersign.rbac.people import read_people
from countersign.rbac.privileged_index import PrivilegedAccountIndex
from tests.support.objects import KIRO, build_identity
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


# --- large and unreadable objects ---

NAMES = [f"name-{number}" for number in range(5000)]
RULE = {"verbs": ["get"], "apiGroups": [""], "resources": ["pods"]}
DELETES = {**RULE, "verbs": ["delete"], "resources": ["namespaces"]}
ALL_ACCOUNTS = {"kind": "Group", "name": "system:serviceaccounts"}
LARGE_RULES = {
    "many names": [{**RULE, "resourceNames": NAMES * 3}],
    "names just below the limit": [{**RULE, "resourceNames": NAMES[:220]}],
    "a name in each rule": [{**RULE, "resourceNames": [name]} for name in NAMES],
    "long names": [{**RULE, "resourceNames": [letter * 300_000 for letter in "abc"]}],
    "many resources": [{**RULE, "resources": NAMES * 3}],
    "many rules": [{**RULE, "resources": [name]} for name in NAMES],
}


def fill_cache(role, bound):
    watches = ManualWatches()
    cache = RbacCache(watches)
    watches.deliver_event(build_rbac_path("clusterroles"), "ADDED", role)
    watches.deliver_event(build_rbac_path("clusterrolebindings"), "ADDED", bound)
    return cache


def is_privileged(cache, name="any"):
    index = PrivilegedAccountIndex(*cache.get_roles_and_bindings(), ActorDirectory((), ()))
    return index.get_indexed_privileged_accounts().is_privileged("shop", name)


def measure_size(value):
    """The bytes of a value and of the data that it refers to."""
    if callable(value):
        return 0
    return sys.getsizeof(value) + sum(map(measure_size, gc.get_referents(value)))


def alter(document):
    return {"metadata": {**document["metadata"], ALTERED: "it is nested too deeply"}}


@pytest.mark.parametrize("rules", LARGE_RULES.values(), ids=LARGE_RULES)
def test_large_role_is_privileged_only_if_one_of_its_rules_is(rules):
    bound = binding("b", ALL_ACCOUNTS)
    assert not is_privileged(fill_cache({**ROLE, "rules": rules}, bound))
    last = {**DELETES, "resourceNames": ["shop"]}
    assert is_privileged(fill_cache({**ROLE, "rules": [*rules, last]}, bound))


def test_large_binding_applies_to_all_its_subjects_and_nobody_else():
    last = {"kind": "ServiceAccount", "namespace": "shop", "name": "last"}
    bound = binding("b", *(user(name * 3) for name in NAMES), last)
    cache = fill_cache({**ROLE, "rules": [DELETES]}, bound)
    assert (is_privileged(cache, "last"), is_privileged(cache)) == (True, False)


@pytest.mark.parametrize("rules", LARGE_RULES.values(), ids=LARGE_RULES)
def test_large_role_and_binding_take_little_memory(rules):
    cache = fill_cache({**ROLE, "rules": rules}, binding("b", *map(user, NAMES[:2000])))
    assert measure_size(cache.get_roles_and_bindings()) < 60_000


def test_agents_index_leaves_out_the_other_subjects_of_a_binding():
    cache = fill_cache(ROLE, binding("b", *map(user, NAMES), user(KIRO)))
    index = AgentRbacIndex(*cache.get_roles_and_bindings(), [build_identity()])
    assert list(index.get_agent_roles_and_bindings().bound_usernames) == [KIRO]


IMPERSONATES = {**RULE, "verbs": ["impersonate"], "resources": ["users"], "resourceNames": NAMES}


@pytest.mark.parametrize(
    "role", [{**ROLE, "rules": [IMPERSONATES]}, alter(ROLE)], ids=["many names", "unreadable"]
)
def test_denied_review_for_all_names_does_not_close_the_bypass_of_a_widened_rule(role):
    rbac = Rbac(*fill_cache(role, binding("b", user(KIRO))).get_roles_and_bindings())
    inputs = (build_identity(), rbac, PostureContext("countersign"))
    asked = list_subject_access_reviews_to_send(find_bypasses_open_to_agent(*inputs))
    posture = find_bypasses_open_to_agent(*inputs, dict.fromkeys(asked, False))
    assert "CanImpersonate" in [each.bypass.name for each in posture.open]


def test_commands_read_all_names_of_a_large_role():
    assert parse_role({**ROLE, "rules": [IMPERSONATES]})[1][0].names == set(NAMES)


EVERYTHING = {"metadata": {"name": "cluster-admin"}, "rules": [{key: ["*"] for key in RULE}]}


@pytest.mark.parametrize(
    ("role", "bound"),
    [
        (alter(ROLE), binding("b", ALL_ACCOUNTS)),
        (EVERYTHING, binding("b", role="cluster-admin") | alter(binding("b"))),
        (EVERYTHING, alter(binding("b"))),
    ],
    ids=["role", "binding", "binding without its role"],
)
def test_unreadable_object_makes_accounts_privileged_but_nobody_an_administrator(role, bound):
    cache = fill_cache(role, bound)
    assert is_privileged(cache)
    assert read_people(cache) == People()
