"""The sixth law of `undo`: each accident is undone once for each kind, while its reads fail.

A server's error never adds a write, and never turns the status 1 into 0. With the status 0, nothing
may be left out. And if nothing depends on the failed read, nothing changes.
"""

import re
from contextlib import suppress
from datetime import timedelta
from typing import NamedTuple

import pytest

from countersign.cli.cluster.kubectl import KubectlError
from countersign.kube.errors import CountersignError
from countersign.kube.times import render_time
from tests.features.undo.cli._deletions import PRUNE, attempt, create, delete
from tests.features.undo.cli._history import FORBIDDEN, TIMEOUT, build, build_helm_revision
from tests.features.undo.cli._operators import HELD, OperatorCluster, annotate
from tests.features.undo.cli._released import Cluster, replace_pvc_of_a_workload
from tests.features.undo.history._recorded import COLLECTOR
from tests.support.objects import KIRO

ACCESS = ["ClusterRole", "ClusterRoleBinding"]


class Outcome(NamedTuple):
    status: int
    writes: set
    kinds_read: set


def find_kind(path):
    """Returns "" for the history and for Countersign's own objects, without which `undo` stops."""
    path = path.partition("?")[0]
    if "countersign" in path or path.endswith("reviews"):
        return ""
    if re.fullmatch(r"/api/v1|/apis(/[^/]+){0,2}", path):
        return "discovery"
    parts = path.split("/")[3 if path.startswith("/api/") else 4 :]
    return parts[2] if len(parts) > 2 and parts[0] == "namespaces" else parts[0]


def observe(cluster, undo, failing, error=TIMEOUT):
    send = cluster.send_raw_request
    writes = set()
    kinds = set()

    def send_unless_failing(verb, path, document=None):
        kind = find_kind(path)
        if kind and verb == "get":
            kinds.add(kind)
            if kind == failing:
                raise KubectlError(error, error)
        elif kind and "dryRun" not in path:
            name = document["metadata"]["name"] if verb == "create" else ""
            writes.add((verb, path, name))
        return send(verb, path, document)

    cluster.send_raw_request = send_unless_failing
    status = 1
    with suppress(CountersignError):
        status = undo()
    return Outcome(status, writes, kinds)


@pytest.fixture
def play(monkeypatch):
    """An accident changes a new cluster, and returns the options with which to undo it."""

    def play(accident, failing=None, error=TIMEOUT):
        cluster = OperatorCluster(monkeypatch)
        options = {"privileged": True} | accident(cluster)
        return observe(cluster, lambda: cluster.undo(**options), failing, error)

    return play


def delete_workload(cluster, *volumes):
    spec = {"replicas": 1, "template": {"spec": {"volumes": list(volumes)}}}
    delete(cluster, cluster.create(build("Deployment", "web", spec=spec)))
    return PRUNE


def lose_needed_secret(cluster):
    return delete_workload(cluster, {"secret": {"secretName": "key"}})


def delete_needed_secret(cluster):
    delete(cluster, create(cluster, "key"), "erin")
    return lose_needed_secret(cluster)


def lose_needed_disk(cluster):
    claim = build("PersistentVolumeClaim", "data", spec={"volumeName": "gone"})
    delete(cluster, cluster.create(claim), "erin")
    return delete_workload(cluster, {"persistentVolumeClaim": {"claimName": "data"}})


def wait_a_second_time(cluster):
    cluster.undo(**delete_workload(cluster))
    return PRUNE | {"wait": timedelta()}


def delete_deployer(cluster):
    listed = {"kind": "Secret", "version": "v1", "namespace": "bank", "name": "data"}
    metadata = {"finalizers": ["resources-finalizer.argocd.argoproj.io"]}
    application = build("Application", "all", metadata=metadata, status={"resources": [listed]})
    delete(cluster, cluster.create(application))
    return PRUNE


def delete_dependent_after_a_denial(cluster):
    owner = create(cluster, "owner", "ConfigMap")
    attempt(cluster, owner)
    delete(cluster, create(cluster, "revoked", owner=owner), "erin")
    return PRUNE


def upgrade_release(cluster):
    cluster.create(build_helm_revision(2, "pending-upgrade"), KIRO)
    cluster.create(build("ConfigMap", "new", metadata=annotate()), KIRO)
    return {}


def select_the_end_of_an_upgrade(cluster):
    upgrade_release(cluster)
    deployed = build_helm_revision(2, "deployed")
    cluster.update(deployed, metadata=deployed["metadata"], data=deployed["data"])
    return {"since": cluster.time}


def decline_a_part_of_an_upgrade(cluster):
    settings = cluster.create(build("ConfigMap", "settings", metadata=annotate()))
    upgrade_release(cluster)
    cluster.update(settings, data={"a": "2"})
    cluster.delete(cluster.create(build("ConfigMap", "auth", "kube-system", metadata=annotate())))
    return {"privileged": False}


def reinstall_release(cluster):
    delete(cluster, cluster.create(build("ConfigMap", "old", metadata=annotate())))
    delete(cluster, cluster.create(build_helm_revision(1, "uninstalling")))
    cluster.create(build_helm_revision(1, "deployed", manifest="# another"))
    return PRUNE


def uninstall_operator(cluster):
    cluster.install(with_helm=True)
    cluster.add_ledger("bank")
    cluster.uninstall()
    return PRUNE


def decline_the_definition(cluster):
    return uninstall_operator(cluster) | {"privileged": False}


def lose_service_of_webhook(cluster):
    cluster.install(with_helm=True)
    cluster.delete(cluster.parts["Service"], by="")
    cluster.uninstall(keep=["Service"])
    return PRUNE


def strand_object(cluster, keep=()):
    cluster.install()
    cluster.add_ledger("bank", **HELD)
    cluster.uninstall(keep=["CustomResourceDefinition", *keep])
    cluster.time += timedelta(days=1)
    cluster.delete_definition("erin")
    return PRUNE


def strand_object_beside_its_role(cluster):
    return strand_object(cluster, ACCESS)


def prune_operator_and_object(cluster):
    cluster.install()
    ledger, _ = cluster.add_ledger("shop", **HELD)
    cluster.uninstall(keep=["CustomResourceDefinition", *ACCESS])
    attempt(cluster, ledger)
    cluster.update(ledger, by="", metadata={"deletionTimestamp": render_time(cluster.now())})
    return PRUNE


def doom_object(cluster, by=""):
    cluster.install()
    cluster.add_ledger("bank", **HELD)
    cluster.uninstall(keep=["CustomResourceDefinition", *ACCESS])
    cluster.doom_namespace(by)
    return PRUNE


def doom_object_and_prune_its_deployer(cluster):
    delete(cluster, cluster.create(build("Kustomization", "operator")))
    return doom_object(cluster, "argo")


def hide_definitions(cluster):
    cluster.unreadable.add("customresourcedefinitions")
    return strand_object_beside_its_role(cluster)


@pytest.mark.parametrize(
    ("accident", "status"),
    [
        (lose_needed_secret, 1),
        (delete_needed_secret, 0),
        (lose_needed_disk, 1),
        (wait_a_second_time, 1),
        (delete_deployer, 1),
        (delete_dependent_after_a_denial, 0),
        (upgrade_release, 0),
        (select_the_end_of_an_upgrade, 0),
        (decline_a_part_of_an_upgrade, 1),
        (reinstall_release, 1),
        (decline_the_definition, 1),
        (uninstall_operator, 0),
        (lose_service_of_webhook, 1),
        (strand_object, 1),
        (strand_object_beside_its_role, 1),
        (prune_operator_and_object, 1),
        (doom_object, 1),
        (doom_object_and_prune_its_deployer, 1),
        (hide_definitions, 1),
    ],
)
def test_server_error_adds_no_write_and_no_success(play, accident, status):
    healthy = play(accident)
    assert healthy.status == status
    for kind in sorted(healthy.kinds_read):
        failed = play(accident, kind)
        assert failed.writes <= healthy.writes, kind
        if failed.status == 0:
            assert (healthy.status, healthy.writes) == (0, failed.writes), kind


@pytest.mark.parametrize(
    "kind",
    ["customresourcedefinitions", "clusterroles", "rolebindings", "ledgers", "secrets", "pods"],
)
def test_failed_read_on_which_nothing_depends_changes_nothing(play, kind):
    def delete_beside_others(cluster):
        cluster.install()
        delete(cluster, cluster.add_ledger("shop")[0], "erin")
        delete(cluster, create(cluster, "unrelated"), "erin")
        return delete_workload(cluster)

    failed = play(delete_beside_others, kind)
    assert (failed.status, failed.writes) == (0, play(delete_beside_others).writes)


@pytest.mark.parametrize("accident", [lose_needed_secret, delete_deployer])
def test_need_that_rbac_hides_is_only_a_warning(play, accident):
    hidden = play(accident, "secrets", FORBIDDEN)
    assert (hidden.status, hidden.writes) == (0, play(accident).writes)


def test_pvc_is_not_replaced_under_a_workload_that_cannot_be_read(monkeypatch):
    cluster = Cluster(monkeypatch)
    failed = observe(cluster, lambda: replace_pvc_of_a_workload(cluster), "statefulsets")
    assert (failed.status, cluster.get_bound_pvcs()) == (1, {"data-0": "new-data-0"})


def test_failed_read_during_the_wait_does_not_count_as_the_end_of_the_deletion(shop):
    owner = create(shop, "owner", "Service")
    owned = create(shop, "password", owner=owner)
    attempt(shop, owner)
    shop.update(owner, by="", metadata={"deletionTimestamp": render_time(shop.now())})
    send = shop.send_raw_request

    def fail_once(verb, path, document=None):
        if "/services" not in path:
            return send(verb, path, document)
        shop.send_raw_request = send
        shop.run_controllers = end_deletion
        raise KubectlError(TIMEOUT, TIMEOUT)

    def end_deletion():
        delete(shop, owned, COLLECTOR)
        shop.delete(owner, by="")

    shop.run_controllers = lambda: setattr(shop, "send_raw_request", fail_once)
    assert (shop.undo(**PRUNE), shop.calls) == (1, [])
