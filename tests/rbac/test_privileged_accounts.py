"""Which accounts are stronger than an agent, and which roles would make others so."""

import pytest

from countersign.api.types import GroupResource
from countersign.decision.identify import Directory
from countersign.rbac.evaluate import Binding, PolicyRule, RoleRef
from countersign.rbac.privileged_accounts import BUILT_IN, EVERY, KUBE_SYSTEM, strength
from tests.support.objects import account, identity
from tests.support.permissions import rule

CLAIMS, PODS = rule("delete", "persistentvolumeclaims"), rule("create", "pods")
ALL = PolicyRule(frozenset({"*"}), frozenset({"*"}), frozenset({"*"}))
PREFIX = "system:serviceaccount:"


def bound(name, to="shop:app", within="", group=""):
    """`to` and `group` are without their common beginning."""
    users, groups = ((), (group,)) if group else ((f"{PREFIX}{to}",), ())
    return Binding(within, f"{name}-bound", RoleRef("", name), users=users, groups=groups)


def of(roles, *bindings, listed=()):
    """Roles by name, or by NAMESPACE/NAME."""
    refs = {
        RoleRef(*(name.split("/") if "/" in name else ("", name))): tuple(rules)
        for name, rules in roles.items()
    }
    return strength(
        refs,
        bindings,
        Directory([identity("kiro"), identity("robots", account("robots", "*"))], ()),
        listed,
    )


def accounts(found):
    return {":".join(each) for each in found.accounts - BUILT_IN}


ROWS = [
    ("claims of its own namespace", CLAIMS, "shop", True),
    ("all claims", rule("deletecollection", "persistentvolumeclaims"), "", True),
    ("its own namespace", rule("delete", "namespaces"), "shop", True),
    ("volumes by a RoleBinding, which holds for nothing outside a namespace", rule("delete", "persistentvolumes"), "shop", False),
    ("volumes", rule("delete", "persistentvolumes"), "", True),
    ("to set a volume free", rule("patch", "persistentvolumes"), "", True),
    ("to turn a StatefulSet to deleting its claims", rule("update", "statefulsets", "apps"), "shop", True),
    ("one claim by name", rule("delete", "persistentvolumeclaims", names="data"), "shop", True),
    ("to grant any right", rule("bind", "clusterroles", "rbac.authorization.k8s.io"), "shop", True),
    ("the kubelets", rule("get", "nodes/proxy"), "", True),
    ("admission policies", rule("patch", "validatingadmissionpolicies", "admissionregistration.k8s.io"), "", True),
    ("environments", rule("update", "protectedenvironments", "kube-countersign.dev"), "", True),
    ("everything", ALL, "", True),
    ("everything of its own namespace", ALL, "shop", True),
    ("pods of its own namespace, as a CI runner", PODS, "shop", False),
    ("pods everywhere, and so as any account", PODS, "", True),
    ("pods where the cluster's own controllers live", PODS, KUBE_SYSTEM, True),
    ("Secrets everywhere, and so any account's token", rule("create", "secrets"), "", True),
    ("to read", rule("get list watch", "secrets configmaps pods nodes"), "", False),
    ("an application's own affairs", rule("get create update delete", "configmaps events"), "shop", False),
]  # fmt: skip


@pytest.mark.parametrize(
    ("right", "within", "is_stronger"), [pytest.param(*row[1:], id=row[0]) for row in ROWS]
)
def test_which_right_makes_an_account_stronger(right, within, is_stronger):
    found = of({"r": [right]}, bound("r", within=within))
    assert accounts(found) == ({"shop:app"} if is_stronger else set())
    assert ("shop" in found.namespaces) is is_stronger


def test_whoever_can_become_a_stronger_account_is_one():
    """From namespace to namespace, whatever the order of the bindings."""
    roles = {"runs": [PODS], "deletes": [CLAIMS]}
    chain = [bound("runs", "a:x", "b"), bound("runs", "b:y", "c"), bound("deletes", "c:z", "c")]
    for bindings in (chain, chain[::-1]):
        assert accounts(of(roles, *bindings)) == {"a:x", "b:y", "c:z"}
    assert accounts(of(roles, *chain[:2])) == set()


def test_agents_are_held_back_themselves():
    found = of(
        {"r": [ALL]},
        bound("r", "agents:kiro"),
        bound("r", "robots:any"),
        bound("r", group="system:serviceaccounts:robots"),
    )
    assert accounts(found) == set()
    assert found.namespaces == {KUBE_SYSTEM}


def test_the_clusters_own_controllers_are_stronger_but_nobody_is_told_of_them():
    found = of({"r": [ALL]}, bound("r", "kube-system:generic-garbage-collector"))
    assert (KUBE_SYSTEM, "generic-garbage-collector") in found.accounts
    assert found.found == ()


@pytest.mark.parametrize(
    ("group", "expected"),
    [
        ("system:serviceaccounts:shop", ("shop", "*")),
        ("system:serviceaccounts", EVERY),
        ("system:authenticated", EVERY),
    ],
)
def test_a_group_of_accounts(group, expected):
    found = of({"r": [ALL]}, bound("r", group=group))
    assert expected in found.accounts
    assert expected[0] in found.namespaces & found.deep
    assert accounts(of({"r": [ALL]}, bound("r", group="people"))) == set()


def test_in_whose_namespaces_nobody_enters_pods():
    """A deployer that may do anything in its own namespace does not close it."""
    roles = {"r": [ALL]}
    assert of(roles, bound("r", within="shop")).deep == {KUBE_SYSTEM}
    assert of(roles, bound("r", within="other")).deep == {KUBE_SYSTEM, "shop"}
    assert of(roles, bound("r")).deep == {KUBE_SYSTEM, "shop"}


def test_which_roles_may_not_be_bound():
    roles = {
        "deletes": [CLAIMS],
        "volumes": [rule("delete", "persistentvolumes")],
        "runs": [PODS],
        "reads": [rule("get", "pods")],
    }
    inner = {f"{home}/{name}": rules for home in ("ci", "shop") for name, rules in roles.items()}
    found = of({**roles, **inner}, bound("deletes", within="shop"))
    assert found.everywhere == {"deletes", "volumes", "runs"}
    assert found.inside == {"deletes"}
    assert found.roles == {("ci", "deletes"), ("shop", "deletes"), ("shop", "runs")}, (
        "in shop a stronger account lives"
    )


def test_a_kind_that_environments_list():
    kind = GroupResource("example.com", "databases")
    right = rule("delete", "databases", "example.com")
    assert accounts(of({"r": [right]}, bound("r", within="shop"), listed=[kind])) == {"shop:app"}
    assert accounts(of({"r": [right]}, bound("r", within="shop"))) == set()


def test_what_people_are_told_the_gravest_first():
    found = of(
        {"r": [ALL], "deletes": [CLAIMS]},
        bound("deletes", "shop:own", "shop"),
        bound("deletes", "shop:other", "bank"),
        bound("deletes", "shop:all"),
        bound("r", "shop:own"),
    )
    assert [reason.sentence for reason in found.found] == [
        "shop/own may delete namespaces everywhere: ClusterRoleBinding/r-bound (ClusterRole/r)",
        "shop/all may delete persistentvolumeclaims everywhere: ClusterRoleBinding/deletes-bound (ClusterRole/deletes)",
        "shop/other may delete persistentvolumeclaims in bank: RoleBinding/deletes-bound in bank (ClusterRole/deletes)",
    ]
