"""The facts about privileged objects are the same at the question, in a dry run and with a flag."""

import pytest

from countersign.api.names import ANNOTATION_CREATED_BY
from tests.features.undo.cli._deletions import delete_namespace
from tests.features.undo.cli._history import FORBIDDEN, build, build_binding, refer_to
from tests.support.objects import KIRO

CI = {"kind": "ServiceAccount", "namespace": "shop", "name": "ci"}
DELETES = {"apiGroups": ["apps"], "resources": ["deployments"], "verbs": ["delete"]}
ROLE = build("Role", "ci", rules=[DELETES])
BINDING = build("RoleBinding", "ci", roleRef={"kind": "Role", "name": "ci"}, subjects=[CI])
POD = {"serviceAccountName": "ci"}
BY_KIRO = {"annotations": {ANNOTATION_CREATED_BY: KIRO}}
MODES = [
    {"answers": ["y", "y"]},
    {"dry_run": True},
    {"privileged": True},
    {"dry_run": True, "privileged": True},
]


def revoke(shop):
    shop.delete(shop.create(ROLE))
    shop.delete(shop.create(BINDING))


def controlled_by(owner):
    return {"ownerReferences": [refer_to(owner) | {"controller": True}]}


@pytest.mark.parametrize("mode", MODES, ids=str)
def test_every_mode_shows_the_deleter_the_grant_and_the_workload(shop, mode):
    revoke(shop)
    shop.create(build("Pod", "sleeper", spec=POD), KIRO)
    shop.undo(**mode)
    assert "RoleBinding shop/ci grants ci to system:serviceaccount:shop:ci" in shop.shown
    assert "Role shop/ci allows delete on deployments in apps" in shop.shown
    assert shop.shown.count(f"Because it grants permissions (deleted by {KIRO}):") == 1
    assert "with it Pod shop/sleeper" in shop.shown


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


@pytest.mark.parametrize("kind", ["Pod", "Job", "Deployment"])
@pytest.mark.parametrize("is_recorded", [True, False])
def test_agents_workload_is_named_whatever_controller_it_claims(shop, kind, is_recorded):
    revoke(shop)
    metadata = controlled_by(shop.create(build("ConfigMap", "any")))
    spec = POD if kind == "Pod" else {"template": {"spec": POD}}
    if is_recorded:
        shop.create(build(kind, "sleeper", metadata=metadata, spec=spec), KIRO)
    else:
        shop.create(build(kind, "sleeper", metadata=metadata | BY_KIRO, spec=spec))
    shop.undo(dry_run=True)
    assert "shop/sleeper, which the agent" in shop.shown


@pytest.mark.parametrize(
    ("account", "writer", "is_named"), [("ci", "", False), ("ci", KIRO, True), ("other", "", True)]
)
def test_only_a_controllers_copy_of_a_named_workload_is_left_out(shop, account, writer, is_named):
    revoke(shop)
    spec = {"template": {"spec": {"serviceAccountName": account}}}
    owner = shop.create(build("Deployment", "web", spec=spec), KIRO)
    shop.create(build("Pod", "web-1", metadata=controlled_by(owner) | BY_KIRO, spec=POD), writer)
    shop.undo(dry_run=True)
    assert ("with it Pod shop/web-1" in shop.shown) == is_named


def test_agents_binding_is_restored_although_rbac_hides_the_agents(shop):
    binding = shop.create(build_binding(role="countersign-agent"))
    shop.delete(binding)
    shop.errors["get", "/agentidentities"] = FORBIDDEN
    assert (shop.undo(answers=["y", "y"]), bool(shop.read(binding))) == (0, True)
    assert f"unknown whether {KIRO} is still an agent" in shop.shown
