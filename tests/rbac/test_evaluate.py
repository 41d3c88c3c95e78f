"""Table tests of the RBAC evaluator.

tests/e2e/test_posture_oracle.py checks that the API server agrees.
"""

import pytest

from countersign.rbac.evaluate import Binding, Rbac, RbacRequest, RoleRef, find_permission_scopes
from tests.support.permissions import build_rbac, build_rbac_rule, is_allowed_by_rbac

ADMIN = RoleRef("", "admin")
LOCAL = RoleRef("shop", "local")


ROWS = [
    ("the verb and the resource", build_rbac_rule("get delete", "pods"), RbacRequest("delete", "", "pods"), True),
    ("another verb", build_rbac_rule("get", "pods"), RbacRequest("delete", "", "pods"), False),
    ("another group", build_rbac_rule("get", "deployments", "apps"), RbacRequest("get", "", "deployments"), False),
    ("every verb", build_rbac_rule("*", "pods"), RbacRequest("impersonate", "", "pods"), True),
    ("every group", build_rbac_rule("get", "pods", "*"), RbacRequest("get", "x.io", "pods"), True),
    ("every resource holds subresources, too", build_rbac_rule("create", "*"), RbacRequest("create", "", "serviceaccounts/token"), True),
    ("a resource does not hold its subresources", build_rbac_rule("create", "serviceaccounts"), RbacRequest("create", "", "serviceaccounts/token"), False),
    ("a subresource does not hold its resource", build_rbac_rule("create", "serviceaccounts/token"), RbacRequest("create", "", "serviceaccounts"), False),
    ("a subresource of everything", build_rbac_rule("update", "*/scale", "*"), RbacRequest("update", "apps", "statefulsets/scale"), True),
    ("no other subresource", build_rbac_rule("update", "*/scale", "*"), RbacRequest("update", "apps", "statefulsets/status"), False),
    ("resource/* is no wildcard", build_rbac_rule("create", "pods/*"), RbacRequest("create", "", "pods/exec"), False),
    ("*/* is none either", build_rbac_rule("create", "*/*"), RbacRequest("create", "", "pods/exec"), False),
    ("verbs have no wildcards but *", build_rbac_rule("impersonate*", "users"), RbacRequest("impersonate", "", "users"), False),
    ("a name", build_rbac_rule("get", "secrets", names="a b"), RbacRequest("get", "", "secrets", name="b"), True),
    ("another name", build_rbac_rule("get", "secrets", names="a b"), RbacRequest("get", "", "secrets", name="c"), False),
    ("no name", build_rbac_rule("get", "secrets", names="a b"), RbacRequest("get", "", "secrets"), False),
    ("a name is no wildcard", build_rbac_rule("get", "secrets", names="*"), RbacRequest("get", "", "secrets", name="c"), False),
]  # fmt: skip


@pytest.mark.parametrize(
    ("one", "request_", "expected"), [pytest.param(*row[1:], id=row[0]) for row in ROWS]
)
def test_policy_rule_matches_only_the_expected_requests(one, request_, expected):
    assert (
        is_allowed_by_rbac(build_rbac(one, to="kiro").list_grants(("kiro",), ()), request_)
        is expected
    )


def test_role_binding_applies_only_in_its_namespace():
    grants = build_rbac(build_rbac_rule("delete", "pods"), to="kiro", within="shop").list_grants(
        ("kiro",), ()
    )
    assert is_allowed_by_rbac(grants, RbacRequest("delete", "", "pods", namespace="shop"))
    assert not is_allowed_by_rbac(grants, RbacRequest("delete", "", "pods", namespace="other"))
    assert not is_allowed_by_rbac(grants, RbacRequest("delete", "", "pods"))


def test_bindings_match_by_user_and_by_group_separately():
    some = build_rbac_rule("get", "pods")
    rbac = Rbac(
        {ADMIN: (some,)},
        [
            Binding("", "users", ADMIN, users=("kiro",)),
            Binding("", "groups", ADMIN, groups=("ai",)),
        ],
    )
    assert {grant.binding.name for grant in rbac.list_grants(("kiro",), ("ai",))} == {
        "users",
        "groups",
    }
    assert {grant.binding.name for grant in rbac.list_grants(("kiro",), ())} == {"users"}
    assert not rbac.list_grants(("ai",), ("kiro",)), "a user is no group"


def test_binding_that_matches_several_subjects_counts_once():
    rbac = Rbac(
        {ADMIN: (build_rbac_rule("get", "pods"),)},
        [Binding("", "b", ADMIN, users=("kiro", "lint"), groups=("ai",))],
    )
    assert len(rbac.list_grants(("kiro", "lint"), ("ai",))) == 1


def test_binding_to_a_missing_role_grants_nothing():
    rbac = Rbac(
        {},
        [Binding("", "b", ADMIN, users=("kiro",)), Binding("other", "c", LOCAL, users=("kiro",))],
    )
    assert rbac.list_grants(("kiro",), ()) == ()


def test_role_cannot_be_bound_from_another_namespace():
    rbac = Rbac(
        {LOCAL: (build_rbac_rule("get", "pods"),)},
        [Binding("other", "b", RoleRef("other", "local"), users=("kiro",))],
    )
    assert rbac.list_grants(("kiro",), ()) == ()


def test_permission_scope_lists_namespace_resource_names_and_binding():
    rbac = Rbac(
        {
            ADMIN: (
                build_rbac_rule("get list", "secrets", names="a"),
                build_rbac_rule("*", "*", "*"),
            ),
            LOCAL: (build_rbac_rule("get", "secrets"),),
        },
        [
            Binding("shop", "local", LOCAL, users=("kiro",)),
            Binding("", "all", ADMIN, users=("kiro",)),
        ],
    )
    found = {
        (reach.namespace, reach.names, reach.binding.name)
        for reach in find_permission_scopes(rbac.list_grants(("kiro",), ()), "get", "", "secrets")
    }
    assert found == {
        ("shop", frozenset(), "local"),
        ("", frozenset({"a"}), "all"),
        ("", frozenset(), "all"),
    }


def test_binding_is_formatted_with_its_kind_namespace_and_role():
    assert str(Binding("", "root", ADMIN)) == "ClusterRoleBinding/root (ClusterRole/admin)"
    assert str(Binding("shop", "dev", LOCAL)) == "RoleBinding/dev in shop (Role/local)"
