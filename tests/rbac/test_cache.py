"""Roles and bindings: as watches tell of them."""

import pytest

from countersign.rbac.cache import RightsBook
from countersign.rbac.evaluate import Rbac, RbacRequest, RoleRef
from countersign.rbac.objects import parse_binding, parse_role, path_of
from tests.support.operator import HandWatches
from tests.support.permissions import allows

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


def users(rights):
    _, bindings = rights.known()
    return {name for each in bindings for name in each.users}


def test_events_change_what_is_known():
    watches = HandWatches()
    rights = RightsBook(watches)
    bindings = path_of("rolebindings")
    watches.tell(bindings, "MODIFIED", binding("old", user("old"), namespace="shop"))
    watches.tell(bindings, "MODIFIED", binding("old", user("other"), namespace="web"))
    watches.tell(path_of("clusterrolebindings"), "ADDED", binding("new", user("new")))
    assert users(rights) == {"old", "other", "new"}
    watches.tell(bindings, "DELETED", {"metadata": {"name": "old", "namespace": "shop"}})
    assert users(rights) == {"other", "new"}


def test_a_role_that_changes_and_goes():
    watches = HandWatches()
    rights = RightsBook(watches)
    for event, rules, expected in (
        ("ADDED", ROLE["rules"], "get"),
        ("MODIFIED", [{"verbs": ["*"], "resources": ["*"]}], "*"),
    ):
        watches.tell(path_of("clusterroles"), event, {**ROLE, "rules": rules})
        roles, _ = rights.known()
        assert [rule.verbs for rule in roles[RoleRef("", "r")]] == [{expected}]
    watches.tell(path_of("clusterroles"), "DELETED", ROLE)
    assert rights.known() == ({}, [])


def test_nothing_is_known_until_all_is_and_why_is_told():
    watches = HandWatches(unheard="roles are not synced yet.")
    rights = RightsBook(watches)
    assert (rights.known(), rights.fault) == (None, "")
    watches.faults[path_of("roles")] = "roles are not yours to read"
    assert rights.fault == "roles are not yours to read"


# --- what is read ---------------------------------------------------------------------------------


def test_subjects():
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


def test_an_account_without_a_namespace_is_nobody_to_a_cluster_role_binding():
    assert parse_binding(binding("b", {"kind": "ServiceAccount", "name": "ci"})).users == ()


def test_a_role_in_a_cluster_role_binding_is_nobodys():
    ref, rules = parse_role(ROLE)
    rbac = Rbac(
        {ref: rules, RoleRef("shop", "r"): rules},
        [parse_binding(binding("b", user("alice"), kind="Role"))],
    )
    assert not allows(rbac.grants(("alice",), ()), RbacRequest("get", "", "pods"))


def test_rules_about_urls_are_left_aside():
    assert (
        parse_role(
            {"metadata": {"name": "r"}, "rules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}]}
        )[1]
        == ()
    )


def test_absurd_objects_give_nothing():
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
def test_what_is_too_large_to_be_kept_counts_as_everything(rules):
    ref, kept = parse_role({**ROLE, "rules": rules})
    grants = Rbac({ref: kept}, [parse_binding(binding("b", user("alice")))]).grants(("alice",), ())
    assert allows(grants, RbacRequest("delete", "", "namespaces"))


@pytest.mark.parametrize(
    "subjects",
    [[*map(user, NAMES)], [{"kind": "ServiceAccount", "name": "a", "namespace": "x" * 1_000_000}]],
    ids=["names", "namespace"],
)
def test_a_binding_that_is_too_large_to_be_kept_is_for_everybody(subjects):
    assert parse_binding(binding("large", *subjects)).groups == ("system:authenticated",)
