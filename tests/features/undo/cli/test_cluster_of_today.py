"""What `undo` restores is judged by the agents, workloads and namespaces of today."""

import json

import pytest

from countersign.kube.document import get_uid
from countersign.kube.errors import CountersignError
from tests.features.undo.cli._agents import ACCOUNT, register
from tests.features.undo.cli._deletions import delete_namespace
from tests.features.undo.cli._history import RBAC, build, build_binding
from tests.features.undo.cli._released import Cluster
from tests.features.undo.history._recorded import COLLECTOR
from tests.support.objects import HOUR, NOW

ACCOUNTS = {"kind": "Group", "name": "system:serviceaccounts:agents"}
TEAM = {"kind": "Group", "name": "team"}
CI = {"kind": "ServiceAccount", "namespace": "shop", "name": "ci"}
DELETES = [{"apiGroups": ["apps"], "resources": ["deployments"], "verbs": ["delete"]}]


@pytest.mark.parametrize(
    ("role", "subject", "registered", "is_asked"),
    [
        ("countersign-agent", ACCOUNT, ACCOUNT, False),
        ("countersign-agent", ACCOUNT, None, True),
        ("countersign-agent", ACCOUNT, CI, True),
        ("countersign-agent-secrets", CI, ACCOUNT, True),
        ("countersign-agent", ACCOUNTS, ACCOUNT | {"name": "*"}, False),
        ("countersign-agent", ACCOUNTS, ACCOUNT, True),
        ("countersign-agent", TEAM, TEAM, False),
        ("countersign-agent", TEAM, None, True),
        ("edit", ACCOUNT, ACCOUNT, False),
        ("edit", ACCOUNT, None, True),
        ("edit", ACCOUNTS, None, True),
        ("edit", ACCOUNT, TEAM, False),
        ("edit", CI, None, False),
    ],
)
def test_approved_binding_needs_consent_only_for_a_removed_agent(
    shop, role, subject, registered, is_asked
):
    shop.update(shop.create(build("ConfigMap", "old")), data={"a": "by the agent, long before"})
    shop.time += HOUR
    owner = shop.create(build("ConfigMap", "owner"))
    binding = shop.create(build_binding(role=role) | {"subjects": [subject]})
    record = shop.approve_deletion(owner, seen=[binding])
    shop.record("DELETE", binding, {}, COLLECTOR, owners=(get_uid(owner),))
    shop.delete(binding, by="")
    shop.delete(owner, by="erin")
    if registered:
        register(shop, registered)
    assert (shop.undo(record), bool(shop.read(binding))) == (int(is_asked), not is_asked)
    assert ("is not a registered agent now" in shop.shown) == is_asked
    assert shop.read(owner)
    assert (shop.undo(record, privileged=True), bool(shop.read(binding))) == (0, True)


@pytest.mark.parametrize("deleted", ["RoleBinding", "Role"])
@pytest.mark.parametrize(("account", "is_named"), [("ci", True), ("default", False)])
def test_second_question_names_the_workload_that_would_become_privileged(
    shop, deleted, account, is_named
):
    reference = {"apiGroup": RBAC, "kind": "Role", "name": "ci"}
    grants = {
        "Role": shop.create(build("Role", "ci", rules=DELETES)),
        "RoleBinding": shop.create(build("RoleBinding", "ci", roleRef=reference, subjects=[CI])),
    }
    shop.delete(grants[deleted])
    pod = {"template": {"spec": {"serviceAccountName": account}}}
    shop.create(build("Deployment", "helper", spec=pod))
    assert shop.undo(answers=["y", "y"]) == 0
    assert ("Deployment shop/helper" in shop.shown) == is_named


def add_previous_tenants_disk(shop, namespace):
    """Returns its volume. `namespace` is what its record has saved of the PVC's namespace."""
    shop.retain = lambda volume, hint: Cluster.retain(shop, volume, hint)
    volume = Cluster.add_released_disk(shop)
    record = shop.objects["configmaps", "countersign", "released-1"]["data"]
    record["record"] = json.dumps(json.loads(record["record"]) | {"namespace": namespace})
    return volume


def delete_namespace_that_mounts_the_disk(shop):
    shop.time = NOW + 2 * HOUR
    shop.add_namespace("shop")
    pod = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data-0"}}]}
    web = shop.create(build("Deployment", "web", spec={"template": {"spec": pod}}))
    delete_namespace(shop)
    return web


@pytest.mark.parametrize("namespace", [{"uid": "old"}, {}], ids=["by UID", "by time"])
def test_previous_tenants_disk_is_not_bound_without_consent(shop, namespace):
    add_previous_tenants_disk(shop, namespace)
    web = delete_namespace_that_mounts_the_disk(shop)
    for _ in range(2):
        assert (shop.undo("shop"), shop.get_bound_pvcs(), shop.read(web)) == (1, {}, {})
        assert "another team's: PersistentVolumeClaim shop/data-0" in shop.shown
    shop.undo("shop", without=["pvc/data-0"])
    assert (shop.get_bound_pvcs(), bool(shop.read(web))) == ({}, True)


@pytest.mark.parametrize("consent", [{"answers": ["y", "y"]}, {"into_existing": True}], ids=str)
def test_previous_tenants_disk_is_bound_with_consent(shop, consent):
    volume = add_previous_tenants_disk(shop, {"uid": "old"})
    delete_namespace_that_mounts_the_disk(shop)
    assert (shop.undo("shop", **consent), shop.get_bound_pvcs()) == (0, {"data-0": volume})


@pytest.mark.parametrize("is_deleted_again", [False, True], ids=["recreated", "mixed"])
def test_dry_run_restores_nothing_if_declining_a_namespace_stops_the_undo(shop, is_deleted_again):
    shop.add_namespace("bank")
    shop.add_deleted_configmap(namespace="bank")
    service = shop.create(build("Service", "db"))
    shop.approve_deletion(service)
    shop.delete(service)
    namespace = shop.add_namespace("shop")
    shop.add_deleted_configmap()
    if is_deleted_again:
        shop.delete(namespace, by="")
    assert shop.undo(dry_run=True) == 1
    skipped = 4 if is_deleted_again else 3  # The absent namespace has a step too.
    assert f"Dry run: {skipped} that cannot be undone" in shop.shown
    assert ("Several namespaces" in shop.shown) == is_deleted_again
    with pytest.raises(CountersignError, match="--into-existing"):
        shop.undo()
    assert shop.calls == []


@pytest.mark.parametrize("dry_run", [False, True])
@pytest.mark.parametrize(
    ("old", "live", "is_warned"),
    [
        ("LoadBalancer", None, True),
        ("LoadBalancer", "ClusterIP", True),
        ("LoadBalancer", "LoadBalancer", False),
        ("ClusterIP", None, False),
    ],
)
def test_new_load_balancer_may_have_another_address(shop, old, live, is_warned, dry_run):
    service = shop.create(build("Service", "edge", spec={"type": old, "selector": {"app": "old"}}))
    if live:
        shop.update(service, spec={"type": live, "selector": {"app": "new"}})
    else:
        shop.delete(service)
    assert shop.undo(dry_run=dry_run) == 0
    assert ("shop/edge gets a new load balancer" in shop.shown) == is_warned
