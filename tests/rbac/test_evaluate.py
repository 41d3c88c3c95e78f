"""What RBAC allows, row by row.

That the API server says the same is tests/e2e/test_posture_oracle.py.
"""

import pytest

from countersign.rbac.evaluate import Binding, Rbac, RbacRequest, RoleRef, reaches
from tests.support.permissions import allows, rights, rule

ADMIN = RoleRef("", "admin")
LOCAL = RoleRef("shop", "local")


ROWS = [
    ("the verb and the resource", rule("get delete", "pods"), RbacRequest("delete", "", "pods"), True),
    ("another verb", rule("get", "pods"), RbacRequest("delete", "", "pods"), False),
    ("another group", rule("get", "deployments", "apps"), RbacRequest("get", "", "deployments"), False),
    ("every verb", rule("*", "pods"), RbacRequest("impersonate", "", "pods"), True),
    ("every group", rule("get", "pods", "*"), RbacRequest("get", "x.io", "pods"), True),
    ("every resource holds subresources, too", rule("create", "*"), RbacRequest("create", "", "serviceaccounts/token"), True),
    ("a resource does not hold its subresources", rule("create", "serviceaccounts"), RbacRequest("create", "", "serviceaccounts/token"), False),
    ("a subresource does not hold its resource", rule("create", "serviceaccounts/token"), RbacRequest("create", "", "serviceaccounts"), False),
    ("a subresource of everything", rule("update", "*/scale", "*"), RbacRequest("update", "apps", "statefulsets/scale"), True),
    ("no other subresource", rule("update", "*/scale", "*"), RbacRequest("update", "apps", "statefulsets/status"), False),
    ("resource/* is no wildcard", rule("create", "pods/*"), RbacRequest("create", "", "pods/exec"), False),
    ("*/* is none either", rule("create", "*/*"), RbacRequest("create", "", "pods/exec"), False),
    ("verbs have no wildcards but *", rule("impersonate*", "users"), RbacRequest("impersonate", "", "users"), False),
    ("a name", rule("get", "secrets", names="a b"), RbacRequest("get", "", "secrets", name="b"), True),
    ("another name", rule("get", "secrets", names="a b"), RbacRequest("get", "", "secrets", name="c"), False),
    ("no name", rule("get", "secrets", names="a b"), RbacRequest("get", "", "secrets"), False),
    ("a name is no wildcard", rule("get", "secrets", names="*"), RbacRequest("get", "", "secrets", name="c"), False),
]  # fmt: skip


@pytest.mark.parametrize(
    ("one", "request_", "expected"), [pytest.param(*row[1:], id=row[0]) for row in ROWS]
)
def test_a_rule(one, request_, expected):
    assert allows(rights(one, to="kiro").grants(("kiro",), ()), request_) is expected


def test_a_role_binding_holds_in_its_namespace_alone():
    grants = rights(rule("delete", "pods"), to="kiro", within="shop").grants(("kiro",), ())
    assert allows(grants, RbacRequest("delete", "", "pods", namespace="shop"))
    assert not allows(grants, RbacRequest("delete", "", "pods", namespace="other"))
    assert not allows(grants, RbacRequest("delete", "", "pods"))


def test_who_is_bound():
    some = rule("get", "pods")
    rbac = Rbac(
        {ADMIN: (some,)},
        [
            Binding("", "users", ADMIN, users=("kiro",)),
            Binding("", "groups", ADMIN, groups=("ai",)),
        ],
    )
    assert {grant.binding.name for grant in rbac.grants(("kiro",), ("ai",))} == {"users", "groups"}
    assert {grant.binding.name for grant in rbac.grants(("kiro",), ())} == {"users"}
    assert not rbac.grants(("ai",), ("kiro",)), "a user is no group"


def test_a_binding_that_reaches_somebody_twice_counts_once():
    rbac = Rbac(
        {ADMIN: (rule("get", "pods"),)},
        [Binding("", "b", ADMIN, users=("kiro", "lint"), groups=("ai",))],
    )
    assert len(rbac.grants(("kiro", "lint"), ("ai",))) == 1


def test_a_role_that_is_not_there_gives_nothing():
    rbac = Rbac(
        {},
        [Binding("", "b", ADMIN, users=("kiro",)), Binding("other", "c", LOCAL, users=("kiro",))],
    )
    assert rbac.grants(("kiro",), ()) == ()


def test_a_role_is_its_namespaces():
    rbac = Rbac(
        {LOCAL: (rule("get", "pods"),)},
        [Binding("other", "b", RoleRef("other", "local"), users=("kiro",))],
    )
    assert rbac.grants(("kiro",), ()) == ()


def test_where_a_permission_reaches():
    rbac = Rbac(
        {
            ADMIN: (rule("get list", "secrets", names="a"), rule("*", "*", "*")),
            LOCAL: (rule("get", "secrets"),),
        },
        [
            Binding("shop", "local", LOCAL, users=("kiro",)),
            Binding("", "all", ADMIN, users=("kiro",)),
        ],
    )
    found = {
        (reach.namespace, reach.names, reach.binding.name)
        for reach in reaches(rbac.grants(("kiro",), ()), "get", "", "secrets")
    }
    assert found == {
        ("shop", frozenset(), "local"),
        ("", frozenset({"a"}), "all"),
        ("", frozenset(), "all"),
    }


def test_how_a_binding_is_shown():
    assert str(Binding("", "root", ADMIN)) == "ClusterRoleBinding/root (ClusterRole/admin)"
    assert str(Binding("shop", "dev", LOCAL)) == "RoleBinding/dev in shop (Role/local)"
