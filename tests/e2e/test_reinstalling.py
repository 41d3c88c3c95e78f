"""Tests `helm install` after `helm uninstall`, and the recovery if somebody deleted the namespace
instead of uninstalling.
"""

import subprocess

import pytest

from countersign.api.crds import build_crds
from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.chart import CHART, NAMESPACE, RELEASE
from tests.controlplane.paths import ROOT
from tests.e2e import _life
from tests.e2e._life import Inventory, survives_uninstall

pytestmark = [
    pytest.mark.local_only(reason="installs and uninstalls on a control plane of its own"),
    pytest.mark.nightly(reason="installing again, and a namespace deleted by force"),
]
HOME = path("namespaces", NAMESPACE)


@pytest.fixture
def own(tmp_path_factory):
    with _life.bare_cluster(tmp_path_factory.mktemp("reinstalling") / "cluster") as cluster:
        yield cluster


def helm_install(cluster, folder):
    done = cluster.helm(
        "alice",
        "install",
        RELEASE,
        folder,
        "--namespace",
        NAMESPACE,
        "--create-namespace",
        values=_life.get_chart_values(cluster),
    )
    assert done.returncode == 0, done.stderr


def start_and_wait_for_protection(cluster):
    _life.run_processes(cluster, _life.get_chart_values(cluster))
    _life.build_user_registrar(cluster).register()
    cluster.wait_in_force()


def reinstall_another_version(own, tmp_path):
    """Helm 4 applies the CRDs on every install, and fails if another field manager has changed
    them.
    """
    another = _life.copy_chart_with_other_crds(tmp_path)
    helm_install(own, another)
    start_and_wait_for_protection(own)
    wanted = {manifest["metadata"]["name"]: manifest["spec"] for manifest in build_crds()}

    def is_applied(name, spec):
        """The operator gives up its fields in a second write."""
        live = own.api.get(path("customresourcedefinitions", name))
        managers = {each["manager"] for each in live["metadata"]["managedFields"]}
        return live["spec"] == spec and "countersign-operator" not in managers

    def brought():
        return all(is_applied(name, spec) for name, spec in wanted.items())

    waiting.until(brought, "the operator was to bring its definitions", timeout=30)
    _life.uninstall(own)
    helm_install(own, another)
    start_and_wait_for_protection(own)
    waiting.until(brought, "the operator was to bring its definitions again", timeout=30)


def delete_namespace_after_uninstalling(own):
    """Both commands run back to back, because users do not wait for the garbage collector."""
    refused = own.kubectl("alice", "delete", "namespace", NAMESPACE)
    assert refused.returncode != 0
    command = f"helm uninstall countersign --namespace {NAMESPACE}"
    assert f"uninstall it first: {command}" in refused.stderr
    done = _life.run_helm_on_release(own, "alice", "uninstall")
    assert done.returncode == 0, done.stderr
    deleted = own.kubectl("alice", "delete", "namespace", NAMESPACE)
    _life.stop_processes(own)
    assert deleted.returncode == 0, deleted.stderr
    for agent in own.api.list(path("agentidentities")):
        assert (
            own.condition(path("agentidentities", agent["metadata"]["name"]), "InForce")["status"]
            == "Unknown"
        )


def recover_after_namespace_was_deleted_first(own, tmp_path):
    """Simulates an older version, which allowed deleting the namespace.

    This user's kubectl defaults also prompt before each deletion.
    """
    helm_install(own, CHART)
    start_and_wait_for_protection(own)
    _life.stop_processes(own)
    for name in ("countersign-guards", "countersign-guards-2"):
        own.api.delete(path("validatingadmissionpolicybindings", name))
    waiting.until(lambda: own.delete("alice", HOME).ok, "the guard was to be out of force")
    own.api.wait_gone(HOME, timeout=60)
    lost = _life.run_helm_on_release(own, "alice", "uninstall")
    assert "release: not found" in lost.stderr
    (tmp_path / ".kube").mkdir()
    (tmp_path / ".kube/kuberc").write_text(
        "apiVersion: kubectl.config.k8s.io/v1beta1\nkind: Preference\n"
        "defaults:\n- command: delete\n  options:\n  - {name: interactive, default: 'true'}\n"
    )
    env = {
        "PATH": f"{own.paths.bin}:/usr/bin:/bin",
        "HOME": str(tmp_path),
        "KUBECONFIG": str(own.paths.user("alice")),
    }
    done = subprocess.run(
        [ROOT / "deploy/remove-records", "--yes"],
        capture_output=True,
        text=True,
        check=False,
        env=env,
        timeout=180,
    )
    assert done.returncode == 0, f"{done.stdout}{done.stderr}"
    waiting.until(
        lambda: not list_leftovers(own),
        "all was to go",
        timeout=30,
        explain=lambda: str(list_leftovers(own)),
    )
    name = own.namespace("free")
    waiting.until_allowed(
        lambda: own.delete_namespace("rogue", name, dry_run=True),
        "an agent's deletion, with nothing installed",
    )


def list_leftovers(cluster):
    return {
        each
        for each in Inventory.of(cluster.api).ours
        if not survives_uninstall(each) or "kube-countersign.dev" in each
    }


@pytest.mark.timeout(900)
def test_countersign_can_be_reinstalled_and_removed_in_either_order(own, tmp_path):
    reinstall_another_version(own, tmp_path)
    delete_namespace_after_uninstalling(own)
    recover_after_namespace_was_deleted_first(own, tmp_path)
