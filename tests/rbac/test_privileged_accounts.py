"""Tests which ServiceAccounts are privileged, and which roles would make an account privileged."""

import pytest

from countersign.api.protected_kinds import CONFIG_KINDS, KINDS
from countersign.api.types import GroupResource
from countersign.decision.identify import ActorDirectory
from countersign.rbac.evaluate import Binding, PolicyRule, RoleRef
from countersign.rbac.privileged_accounts import (
    ALL_ACCOUNTS,
    BUILT_IN_ACCOUNTS,
    KUBE_SYSTEM,
    find_privileged_accounts,
)
from tests.support.objects import build_account_subject, build_identity
from tests.support.permissions import build_rbac_rule

CLAIMS, PODS = (
    build_rbac_rule("delete", "persistentvolumeclaims"),
    build_rbac_rule("create", "pods"),
)
ALL = PolicyRule(frozenset({"*"}), frozenset({"*"}), frozenset({"*"}))
PREFIX = "system:serviceaccount:"


def build_binding(name, to="shop:app", within="", group=""):
    """`to` and `group` are given without their common prefix."""
    users, groups = ((), (group,)) if group else ((f"{PREFIX}{to}",), ())
    return Binding(within, f"{name}-bound", RoleRef("", name), users=users, groups=groups)


def analyze_privileges(roles, *bindings, listed=()):
    """Roles are keyed by name, or by NAMESPACE/NAME."""
    refs = {
        RoleRef(*(name.split("/") if "/" in name else ("", name))): tuple(rules)
        for name, rules in roles.items()
    }
    return find_privileged_accounts(
        refs,
        bindings,
        ActorDirectory(
            [
                build_identity("kiro"),
                build_identity("robots", build_account_subject("robots", "*")),
            ],
            (),
        ),
        listed,
    )


def list_privileged_accounts(found):
    return {":".join(each) for each in found.accounts - BUILT_IN_ACCOUNTS}


ROWS = [
    ("claims of its own namespace", CLAIMS, "shop", True),
    ("all claims", build_rbac_rule("deletecollection", "persistentvolumeclaims"), "", True),
    ("its own namespace", build_rbac_rule("delete", "namespaces"), "shop", True),
    ("volumes by a RoleBinding, which holds for nothing outside a namespace", build_rbac_rule("delete", "persistentvolumes"), "shop", False),
    ("volumes", build_rbac_rule("delete", "persistentvolumes"), "", True),
    ("to set a volume free", build_rbac_rule("patch", "persistentvolumes"), "", True),
    ("to turn a StatefulSet to deleting its claims", build_rbac_rule("update", "statefulsets", "apps"), "shop", True),
    ("one claim by name", build_rbac_rule("delete", "persistentvolumeclaims", names="data"), "shop", True),
    ("to grant any right", build_rbac_rule("bind", "clusterroles", "rbac.authorization.k8s.io"), "shop", True),
    ("the kubelets", build_rbac_rule("get", "nodes/proxy"), "", True),
    ("admission policies", build_rbac_rule("patch", "validatingadmissionpolicies", "admissionregistration.k8s.io"), "", True),
    ("environments", build_rbac_rule("update", "protectedenvironments", "kube-countersign.dev"), "", True),
    ("everything", ALL, "", True),
    ("everything of its own namespace", ALL, "shop", True),
    ("pods of its own namespace, as a CI runner", PODS, "shop", False),
    ("pods everywhere, and so as any account", PODS, "", True),
    ("pods where the cluster's own controllers live", PODS, KUBE_SYSTEM, True),
    ("Secrets everywhere, and so any account's token", build_rbac_rule("create", "secrets"), "", True),
    ("to scale to zero", build_rbac_rule("patch", "deployments/scale", "apps"), "shop", True),
    ("to scale anything", build_rbac_rule("update", "*/scale", "apps"), "shop", True),
    ("to set an owner through the status", build_rbac_rule("patch", "services/status"), "shop", True),
    ("to scale PVCs away", build_rbac_rule("create", "horizontalpodautoscalers", "autoscaling"), "shop", True),
    ("a custom resource's status, which has no owners", build_rbac_rule("patch", "httproutes/status", "gateway.networking.k8s.io"), "", False),
    ("to drop a database", build_rbac_rule("patch", "databases", "postgresql.cnpg.io"), "shop", True),
    ("to forge a revision", build_rbac_rule("create", "controllerrevisions", "apps"), "shop", True),
    ("to redirect what Flux deploys", build_rbac_rule("patch", "gitrepositories", "source.toolkit.fluxcd.io"), "shop", True),
    ("the owner of our admission objects", build_rbac_rule("delete", "clusterroles", "rbac.authorization.k8s.io"), "", True),
    ("ClusterRoles by a RoleBinding, which cannot grant them", build_rbac_rule("delete", "clusterroles", "rbac.authorization.k8s.io"), "shop", False),
    ("workflows of its own namespace", build_rbac_rule("create", "workflows", "argoproj.io"), "shop", False),
    ("workflows everywhere, and so as any account", build_rbac_rule("create", "workflows", "argoproj.io"), "", True),
    ("to elect a leader", build_rbac_rule("create update delete", "leases", "coordination.k8s.io"), "", False),
    ("to read workloads", build_rbac_rule("get list watch", "*", "apps"), "", False),
    ("to read", build_rbac_rule("get list watch", "secrets configmaps pods nodes"), "", False),
    ("an application's own affairs", build_rbac_rule("get create update delete", "configmaps events"), "shop", False),
]  # fmt: skip


@pytest.mark.parametrize(
    ("right", "within", "is_stronger"), [pytest.param(*row[1:], id=row[0]) for row in ROWS]
)
def test_only_dangerous_permissions_make_an_account_privileged(right, within, is_stronger):
    found = analyze_privileges({"r": [right]}, build_binding("r", within=within))
    assert list_privileged_accounts(found) == ({"shop:app"} if is_stronger else set())
    assert ("shop" in found.namespaces) is is_stronger


@pytest.mark.parametrize("verb", ["create", "update", "patch", "delete", "deletecollection"])
def test_every_write_to_a_protected_kind_makes_an_account_privileged(verb):
    for kind in KINDS.keys() - CONFIG_KINDS:
        role = [build_rbac_rule(verb, kind.resource, kind.group)]
        binding = build_binding("r", within="shop" if KINDS[kind].namespaced else "")
        assert analyze_privileges({"r": role}, binding).is_privileged("shop", "app"), kind


def test_account_that_can_act_as_a_privileged_one_is_privileged():
    """This is transitive across namespaces, in any order of the bindings."""
    roles = {"runs": [PODS], "deletes": [CLAIMS]}
    chain = [
        build_binding("runs", "a:x", "b"),
        build_binding("runs", "b:y", "c"),
        build_binding("deletes", "c:z", "c"),
    ]
    for bindings in (chain, chain[::-1]):
        assert list_privileged_accounts(analyze_privileges(roles, *bindings)) == {
            "a:x",
            "b:y",
            "c:z",
        }
    assert list_privileged_accounts(analyze_privileges(roles, *chain[:2])) == set()


def test_agent_accounts_never_count_as_privileged():
    found = analyze_privileges(
        {"r": [ALL]},
        build_binding("r", "agents:kiro"),
        build_binding("r", "robots:any"),
        build_binding("r", group="system:serviceaccounts:robots"),
    )
    assert list_privileged_accounts(found) == set()
    assert found.namespaces == {KUBE_SYSTEM}


def test_builtin_controllers_are_privileged_but_not_reported():
    found = analyze_privileges(
        {"r": [ALL]}, build_binding("r", "kube-system:generic-garbage-collector")
    )
    assert (KUBE_SYSTEM, "generic-garbage-collector") in found.accounts
    assert found.reasons == ()


@pytest.mark.parametrize(
    ("group", "expected"),
    [
        ("system:serviceaccounts:shop", ("shop", "*")),
        ("system:serviceaccounts", ALL_ACCOUNTS),
        ("system:authenticated", ALL_ACCOUNTS),
    ],
)
def test_binding_a_serviceaccount_group_makes_its_members_privileged(group, expected):
    found = analyze_privileges({"r": [ALL]}, build_binding("r", group=group))
    assert expected in found.accounts
    assert expected[0] in found.namespaces & found.cross_namespace
    assert (
        list_privileged_accounts(
            analyze_privileges({"r": [ALL]}, build_binding("r", group="people"))
        )
        == set()
    )


def test_exec_is_restricted_in_namespaces_whose_serviceaccounts_have_permissions_elsewhere():
    """A deployer with full permissions only in its own namespace does not restrict exec there."""
    roles = {"r": [ALL]}
    assert analyze_privileges(roles, build_binding("r", within="shop")).cross_namespace == {
        KUBE_SYSTEM
    }
    assert analyze_privileges(roles, build_binding("r", within="other")).cross_namespace == {
        KUBE_SYSTEM,
        "shop",
    }
    assert analyze_privileges(roles, build_binding("r")).cross_namespace == {KUBE_SYSTEM, "shop"}


def test_roles_that_would_make_an_account_privileged_are_identified():
    roles = {
        "deletes": [CLAIMS],
        "volumes": [build_rbac_rule("delete", "persistentvolumes")],
        "runs": [PODS],
        "reads": [build_rbac_rule("get", "pods")],
    }
    inner = {f"{home}/{name}": rules for home in ("ci", "shop") for name, rules in roles.items()}
    found = analyze_privileges({**roles, **inner}, build_binding("deletes", within="shop"))
    assert found.cluster_wide_roles == {"deletes", "volumes", "runs"}
    assert found.any_namespace_roles == {"deletes"}
    assert found.roles == {("ci", "deletes"), ("shop", "deletes"), ("shop", "runs")}, (
        "in shop a stronger account lives"
    )


def test_permission_to_delete_a_kind_that_an_environment_protects_counts_as_privileged():
    kind = GroupResource("example.com", "databases")
    right = build_rbac_rule("delete", "databases", "example.com")
    assert list_privileged_accounts(
        analyze_privileges({"r": [right]}, build_binding("r", within="shop"), listed=[kind])
    ) == {"shop:app"}
    assert (
        list_privileged_accounts(
            analyze_privileges({"r": [right]}, build_binding("r", within="shop"))
        )
        == set()
    )


def test_privileged_accounts_are_reported_by_severity():
    found = analyze_privileges(
        {"r": [ALL], "deletes": [CLAIMS]},
        build_binding("deletes", "shop:own", "shop"),
        build_binding("deletes", "shop:other", "bank"),
        build_binding("deletes", "shop:all"),
        build_binding("r", "shop:own"),
    )
    assert [reason.description for reason in found.reasons] == [
        "shop/own may delete namespaces everywhere: ClusterRoleBinding/r-bound (ClusterRole/r)",
        "shop/all may delete persistentvolumeclaims everywhere: ClusterRoleBinding/deletes-bound (ClusterRole/deletes)",
        "shop/other may delete persistentvolumeclaims in bank: RoleBinding/deletes-bound in bank (ClusterRole/deletes)",
    ]


@pytest.mark.parametrize(
    "subject",
    [
        *({"to": f"{namespace}:app"} for namespace in ("*", "${NAMESPACE}", "Shop", "a" * 64, "")),
        *({"to": f"shop:{name}"} for name in ("*", "app\n", "app:more", "a" * 254, "")),
        *({"group": f"system:serviceaccounts:{name}"} for name in ("*", "shop:app", "a.b", "")),
    ],
)
def test_subject_that_can_name_no_account_grants_nothing(subject):
    roles = {"edit": [CLAIMS]}
    assert analyze_privileges(roles, build_binding("edit", **subject)) == analyze_privileges(roles)


def test_binding_of_all_accounts_is_described_as_such():
    binding = build_binding("edit", within="shop", group="system:serviceaccounts")
    [reason] = analyze_privileges({"edit": [CLAIMS]}, binding).reasons
    assert reason.description.startswith("every ServiceAccount may delete")
