"""The facts about privileged objects are the same at the question, in a dry run and with a flag."""

import pytest

from countersign.kube.document import ALTERED
from tests.features.undo.cli._deletions import delete_namespace
from tests.features.undo.cli._history import FORBIDDEN, build, build_binding, refer_to
from tests.support.objects import KIRO

CI = {"kind": "ServiceAccount", "namespace": "shop", "name": "ci"}
DELETES = {"apiGroups": ["apps"], "resources": ["deployments"], "verbs": ["delete"]}
ROLE = build("Role", "ci", rules=[DELETES])
BINDING = build("RoleBinding", "ci", roleRef={"kind": "Role", "name": "ci"}, subjects=[CI])
POD = {"serviceAccountName": "ci"}
NAMED = "  Pod shop/sleeper (ServiceAccount ci)"
MODES = [
    {"answers": ["y", "y"]},
    {"dry_run": True},
    {"privileged": True},
    {"dry_run": True, "privileged": True},
]


def revoke(shop):
    shop.delete(shop.create(ROLE))
    shop.delete(shop.create(BINDING))


def bind_cluster_role(name, subject=CI, namespace="shop"):
    kind = "RoleBinding" if namespace else "ClusterRoleBinding"
    reference = {"kind": "ClusterRole", "name": name}
    return build(kind, name, namespace, roleRef=reference, subjects=[subject])


@pytest.mark.parametrize("mode", MODES, ids=str)
def test_every_mode_shows_the_deleter_the_grant_and_the_workload(shop, mode):
    revoke(shop)
    shop.create(build("Pod", "sleeper", spec=POD), KIRO)
    shop.undo(**mode)
    assert "RoleBinding shop/ci grants ci to system:serviceaccount:shop:ci" in shop.shown
    assert "Role shop/ci allows delete on deployments in apps" in shop.shown
    assert shop.shown.count(f"Because it grants permissions (deleted by {KIRO}):") == 1
    assert NAMED in shop.shown


def test_deleter_of_a_namespace_is_named_for_its_contents(shop):
    shop.create(BINDING)
    delete_namespace(shop)
    shop.undo("shop", dry_run=True)
    assert "(deleted by argo):\n    RoleBinding shop/ci grants ci" in shop.shown


def test_wildcard_is_not_hidden_behind_other_rules(shop):
    everything = {"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}
    shop.delete(shop.create(ROLE | {"rules": [*[DELETES] * 9, everything]}))
    shop.undo(dry_run=True)
    assert "allows * on * in *, " in shop.shown


@pytest.mark.parametrize("error", [FORBIDDEN, "Error from server (InternalError): down"])
@pytest.mark.parametrize("kind", ["/pods", "/agentidentities"])
def test_undo_says_which_facts_it_cannot_read_and_goes_on(shop, kind, error):
    revoke(shop)
    shop.errors["get", kind] = error
    assert (shop.undo(privileged=True), bool(shop.read(BINDING))) == (0, True)
    assert "Warning: undo cannot tell " in shop.shown


def test_every_pod_is_named_whoever_made_it_and_however_many_there_are(shop):
    revoke(shop)
    owner = shop.create(build("Deployment", "web", spec={"template": {"spec": POD}}))
    metadata = {"ownerReferences": [refer_to(owner) | {"controller": True}]}
    for number in range(600):
        shop.create(build("Pod", f"web-{number}", metadata=metadata, spec=POD))
    shop.create(build("Pod", "other", spec={}))
    shop.undo(dry_run=True)
    assert shop.shown.count("(ServiceAccount ci)") == 601
    assert "shop/other" not in shop.shown


def test_pod_whose_spec_cannot_be_read_is_named(shop):
    revoke(shop)
    shop.create(build("Pod", "odd", metadata={ALTERED: "it is nested too deeply"}))
    shop.undo(dry_run=True)
    assert "Pod shop/odd (its ServiceAccount cannot be read)" in shop.shown


@pytest.mark.parametrize("is_bound", [True, False])
def test_restored_service_account_gives_its_pods_what_is_still_bound_to_it(shop, is_bound):
    shop.create(ROLE)
    if is_bound:
        shop.create(BINDING)
    shop.delete(shop.create(build("ServiceAccount", "ci")))
    shop.create(build("Pod", "sleeper", spec=POD))
    shop.undo(dry_run=True)
    assert (NAMED in shop.shown) == is_bound


@pytest.mark.parametrize("group", ["system:serviceaccounts:shop", "system:authenticated"])
def test_cluster_role_binding_to_a_group_names_the_pods_of_its_members(shop, group):
    shop.create(build("ClusterRole", "deleter", "", rules=[DELETES]))
    shop.delete(shop.create(bind_cluster_role("deleter", {"kind": "Group", "name": group}, "")))
    shop.create(build("Pod", "sleeper", spec=POD))
    shop.undo(dry_run=True)
    assert NAMED in shop.shown


@pytest.mark.parametrize(
    ("namespace", "verb", "is_named"),
    [("bank", "delete", True), ("bank", "get", False), ("shop", "delete", False)],
)
def test_privileged_pod_is_named_if_it_gains_more(shop, namespace, verb, is_named):
    shop.add_namespace("bank")
    shop.create(ROLE)
    shop.create(BINDING)
    shop.create(build("ClusterRole", "more", "", rules=[DELETES | {"verbs": [verb]}]))
    shop.delete(shop.create(bind_cluster_role("more", namespace=namespace)))
    shop.create(build("Pod", "sleeper", spec=POD))
    shop.undo(dry_run=True)
    assert (NAMED in shop.shown) == is_named


def test_part_of_an_aggregated_role_names_the_pods_that_hold_the_whole(shop):
    labels = {"part-of": "whole"}
    selectors = {"clusterRoleSelectors": [{"matchLabels": labels}]}
    shop.create(build("ClusterRole", "whole", "", aggregationRule=selectors))
    shop.create(bind_cluster_role("whole"))
    part = build("ClusterRole", "part", "", metadata={"labels": labels}, rules=[DELETES])
    shop.delete(shop.create(part))
    shop.create(build("Pod", "sleeper", spec=POD))
    shop.undo(dry_run=True)
    assert NAMED in shop.shown


@pytest.mark.parametrize(
    ("deleters", "named"),
    [
        ([KIRO, "erin"], f"{KIRO}, and later by erin"),
        ([KIRO, "erin", KIRO], f"erin, and later by {KIRO}"),
        ([KIRO, "erin", "dan"], f"{KIRO}, and later by erin, and later by dan"),
        (["erin", KIRO], KIRO),
    ],
)
def test_everybody_who_has_deleted_the_binding_since_is_named(shop, deleters, named):
    for deleter in deleters:
        shop.delete(shop.create(BINDING), deleter)
    shop.undo(dry_run=True)
    assert f"(deleted by {named}):" in shop.shown


def test_agents_binding_is_restored_although_rbac_hides_the_agents(shop):
    binding = shop.create(build_binding(role="countersign-agent"))
    shop.delete(binding)
    shop.errors["get", "/agentidentities"] = FORBIDDEN
    assert (shop.undo(answers=["y", "y"]), bool(shop.read(binding))) == (0, True)
    assert f"unknown whether {KIRO} is still an agent" in shop.shown
