"""Upgrades the latest release to the working tree and rolls it back, as docs/installation/upgrade.md says.

Each version must finish the work that the other one began. The release's chart, webhook, operator
and plugin come from this repository's history.
"""

from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.compatibility import released
from tests.controlplane import chart, waiting
from tests.controlplane.api import path
from tests.controlplane.objects import manifest
from tests.controlplane.paths import ROOT
from tests.e2e import _life, _versions
from tests.e2e._disks import Disk
from tests.e2e._recording import forget_gaps, wait_for_evidence
from tests.e2e._versions import LEDGER, NEW, OLD, Plugin, store

pytestmark = pytest.mark.local_only(reason="installs a release on a control plane of its own")
PAGE = "docs/installation/upgrade.md"
BINDINGS = path("validatingadmissionpolicybindings")
LISTS_KNOWN_KIND = {
    "protectFrom": "Agents",
    "namespaces": {"selector": {"matchLabels": {"team": "schemas"}}},
    "resources": [{"group": "k8s.mariadb.com", "resource": "databases"}],
}


@pytest.fixture
def release(tmp_path):
    return released.unpack(released.LATEST, tmp_path / "release")


@pytest.fixture
def names_in_new_installation(tmp_path):
    """The admission objects of a new installation with a suspended agent, as `store` leaves one."""
    with _life.bare_cluster(tmp_path / "fresh") as cluster:
        _versions.install(cluster, ROOT)
        Plugin(cluster, ROOT / "controller", tmp_path / "plugin").succeed("alice", "suspend kiro")
        return sorted(cluster.list_admission_objects())


@pytest.fixture
def own(release, tmp_path):
    with _life.bare_cluster(tmp_path / "cluster") as cluster:
        _versions.install(cluster, release)
        yield cluster


@pytest.fixture
def disks():
    with TemporaryDirectory(dir="/tmp") as folder:
        yield Path(folder)


@pytest.mark.timeout(900)
def test_upgrade_and_rollback_keep_everything_that_either_version_stored(
    names_in_new_installation, own, release, disks, tmp_path
):
    old = Plugin(own, release / "controller", tmp_path / "old")
    new = Plugin(own, ROOT / "controller", tmp_path / "new")
    for_upgrade = store(old, "first", disks)
    for_rollback = store(old, "second", disks)
    environments = path("protectedenvironments")
    own.api.create(environments, manifest("ProtectedEnvironment", "schemas", LISTS_KNOWN_KIND))

    switch_version(own, "helm upgrade", ROOT, for_rollback)
    assert sorted(own.list_admission_objects()) == names_in_new_installation
    # A GitOps tool changes that environment, and creates it again.
    own.api.patch(f"{environments}/schemas", {"spec": {"keepDeleted": "8d"}})
    own.api.delete(f"{environments}/schemas")
    own.api.create(environments, manifest("ProtectedEnvironment", "schemas", LISTS_KNOWN_KIND))
    finish(new, for_upgrade)
    newer = store(new, "third", disks)
    check_log(new, for_upgrade, newer)

    held = hold_disk(own, disks)
    switch_version(own, "helm rollback", release, newer)
    held.wait_for("Released", "always")
    assert held.ledger.exists()
    finish(old, for_rollback)
    finish(old, newer)
    check_log(old, for_upgrade, for_rollback, newer)


def hold_disk(cluster, disks):
    """Deletes a PVC while no operator runs, so that only the hold keeps its disk."""
    disk = Disk(cluster, disks, cluster.namespace("held"))
    cluster.stop_operator()
    cluster.delete("admin", disk.claim).passed()
    cluster.api.wait_gone(disk.claim)
    assert disk.read() == ("Bound", "always", "Delete")
    return disk


def switch_version(cluster, command, tree, stored):
    """Runs the documented command while the other version still runs, and replaces the processes."""
    before = read_specs(cluster)
    bindings = cluster.api.get(BINDINGS)
    assert_denied(cluster, stored)
    [_] = _life.run_documented_commands(cluster, "alice", PAGE, only=command)
    assert_denied(cluster, stored)
    for process in chart.PROCESSES:
        _versions.replace_process(cluster, process, tree)
        assert_denied(cluster, stored)
    _versions.wait_until_working(cluster, tree)
    # Unlike a rollout, this test stops the only webhook before it starts the next.
    if tree == ROOT:
        wait_for_evidence(cluster)
    forget_gaps(cluster)
    assert_denied(cluster, stored)
    check_writes_of_bindings(cluster, bindings)
    after = read_specs(cluster)
    for uid, spec in before.items():
        assert spec.items() <= after[uid].items()


def check_writes_of_bindings(cluster, listed):
    """Replays each write of a binding since they were `listed`.

    The label policy is bound at all times, and no fallback policy ever is.
    """
    bindings = {each["metadata"]["name"]: each["spec"] for each in listed["items"]}
    spec = {"policyName": "none", "validationActions": ["Audit"]}
    last = manifest("ValidatingAdmissionPolicyBinding", "last-write", spec)
    with cluster.api.temporary(BINDINGS, last):
        for event in cluster.api.watch(BINDINGS, listed["metadata"]["resourceVersion"]):
            name = event["object"]["metadata"]["name"]
            if name == "last-write":
                return
            assert "stand-in" not in name
            bindings[name] = event["object"]["spec"]
            if event["type"] == "DELETED":
                del bindings[name]
            assert "countersign-label" in [each["policyName"] for each in bindings.values()], event
    pytest.fail("the watch ended early")


def read_specs(cluster):
    """Returns the specs that Helm does not write, by UID."""
    return {
        each["metadata"]["uid"]: each["spec"]
        for each in _versions.list_custom_resources(cluster)
        if each["kind"] != "ProtectedEnvironment"
    }


def assert_denied(cluster, stored):
    """Sends real deletions. During a rollout, any denial is correct."""
    for agent, url in (
        ("kiro", path("namespaces", stored.namespace("pending"))),
        ("kiro", path("namespaces", stored.namespace("rejected"))),
        ("rogue", path("validatingwebhookconfigurations", chart.CONFIGURATION)),
        (stored.agent, path("configmaps", "probe", namespace="probe")),
    ):
        answer = cluster.delete(agent, url)
        assert not answer.ok, f"{agent} deleted {url}"
        assert "countersign" in answer.body["message"], answer


def finish(plugin, stored):
    finish_requests(plugin, stored)
    restore_deletion(plugin, stored)
    discard_deletion(plugin, stored)
    revert_changes(plugin, stored)
    reverse_undo(plugin, stored)
    resume_agent(plugin, stored)


def finish_requests(plugin, stored):
    cluster = plugin.cluster
    rejected = cluster.delete_namespace("kiro", stored.namespace("rejected"))
    assert (rejected.outcome, rejected.request) == ("Rejected", stored.requests["rejected"])
    assert "still in use" in plugin.show(rejected.request)

    cluster.delete_namespace("kiro", stored.namespace("approved")).passed()

    namespace = stored.namespace("pending")
    request = cluster.delete_namespace("kiro", namespace).held()
    assert request == stored.requests["pending"]
    plugin.succeed("bob", f"approve {request}", answers=[("[y/N] ", "y")])
    plugin.succeed("kiro", f"wait {request} -- kubectl delete namespace {namespace} --wait=false")


def restore_deletion(plugin, stored):
    api = plugin.cluster.api
    namespace = stored.namespace("deleted")
    plugin.succeed("alice", f"undo {namespace} --yes")
    pvc = api.get(path("persistentvolumeclaims", "data", namespace=namespace))
    assert (pvc["status"]["phase"], pvc["spec"]["volumeName"]) == ("Bound", namespace)
    assert (stored.disks / namespace / "ledger").read_text() == LEDGER
    assert api.get(path("deployments", "api", namespace=namespace))["spec"]["replicas"] == 0
    assert read_data(api, namespace) == {"settings": OLD, "flags": OLD, "db": OLD}


def discard_deletion(plugin, stored):
    namespace = stored.namespace("unwanted")
    assert (stored.disks / namespace / "ledger").read_text() == LEDGER
    plugin.succeed("alice", f"discard {namespace} --yes")
    assert not (stored.disks / namespace).exists()


def revert_changes(plugin, stored):
    namespace = stored.namespace("changed")
    plugin.succeed("alice", f"undo --by kiro -n {namespace} --created --yes")
    assert read_data(plugin.cluster.api, namespace) == {"settings": OLD, "flags": OLD, "db": OLD}


def reverse_undo(plugin, stored):
    api = plugin.cluster.api
    namespace = stored.namespace("undone")
    changed = {"settings": NEW, "db": NEW, "extra": NEW}
    plugin.succeed("alice", f"undo {stored.undo} --created --yes")
    assert read_data(api, namespace) == changed
    # The first undo marked the agent's changes as undone, so they are not reverted again.
    plugin.run("alice", f"undo --by kiro -n {namespace} --yes")
    assert read_data(api, namespace) == changed


def resume_agent(plugin, stored):
    def write():
        url = path("configmaps", namespace="probe")
        body = manifest("ConfigMap", "note")
        return plugin.cluster.send(stored.agent, "POST", url, body, dry_run=True)

    write().refused("AGENT SUSPENDED", "alice@example.com", "deletes everything")
    plugin.succeed("alice", f"resume {stored.agent}")
    waiting.until_allowed(write, "the resumed agent's write")


def read_data(api, namespace):
    """Returns the data of the namespace's ConfigMaps and Secrets, by name."""
    return {
        each["metadata"]["name"]: each["data"]
        for resource in ("configmaps", "secrets")
        for each in api.list(path(resource, namespace=namespace))
        if each["metadata"]["name"] != "kube-root-ca.crt"
    }


def check_log(plugin, *stored):
    """The log has records of both versions. The change requests hold some of their hashes."""
    log = plugin.folder / "decisions.log"
    log.write_text(_versions.read_whole_log(plugin.cluster))
    plugin.succeed("alice", f"log verify --against cluster {log}")
    shown = plugin.succeed("alice", f"log show {log}")
    for each in stored:
        assert each.namespace("deleted") in shown
