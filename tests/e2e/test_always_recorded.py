"""With `recordDeletions: Always`, `undo` restores objects whoever has deleted them."""

import pytest

from countersign.features.undo.history.entry import parse_history_entry
from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import manifest
from tests.e2e import _versions
from tests.e2e._disks import wait_until_marked
from tests.e2e._recording import (
    wait_until_recording,
    webhook_dead,
    webhook_frozen,
)
from tests.support.person import ShellUser

pytestmark = pytest.mark.local_only(reason="stops and replaces Countersign's processes")


@pytest.fixture
def run(cluster, tmp_path):
    def run_kubectl(command, code=0):
        ran = ShellUser.at(cluster.paths, "alice", tmp_path).run(f"kubectl {command}")
        print(ran.text)
        assert ran.code == code, ran.text
        return " ".join(ran.text.split())

    return run_kubectl


@pytest.fixture
def shop(cluster, run):
    """A namespace with the Secret `db`, and an environment of the same name."""
    name = cluster.namespace("shop")
    body = manifest("Secret", "db", data=_versions.OLD)
    cluster.api.create(path("secrets", namespace=name), body)
    run(
        f"countersign protect {name} --required 1 --retain-volumes Always --record-deletions Always --yes"
    )
    wait_until_recording(cluster, name)
    yield name
    cluster.api.request("DELETE", path("protectedenvironments", name))


def read_secret(cluster, namespace):
    return cluster.api.get(path("secrets", "db", namespace=namespace))


def wait_for_entries(cluster, namespace, count):
    waiting.until(
        lambda: len(_versions.list_entries(cluster, namespace)) >= count,
        f"{count} deletions were to be recorded",
    )


def create_retained_volume(cluster, namespace):
    _versions.create_volume(cluster, namespace, None)
    wait_until_marked(cluster, namespace)


def test_what_went_with_an_agents_deletion_returns_and_a_dead_token_is_named(cluster, shop, run):
    accounts = path("serviceaccounts", namespace=shop)
    uid = cluster.api.create(accounts, manifest("ServiceAccount", "ci"))["metadata"]["uid"]
    owner = {"apiVersion": "v1", "kind": "ServiceAccount", "name": "ci", "uid": uid}
    secrets = path("secrets", namespace=shop)
    cluster.api.patch(f"{secrets}/db", {"metadata": {"ownerReferences": [owner]}})
    token = manifest("Secret", "ci-token", type="kubernetes.io/service-account-token")
    token["metadata"]["annotations"] = {"kubernetes.io/service-account.name": "ci"}
    cluster.api.create(secrets, token)
    waiting.until(lambda: "data" in cluster.api.get(f"{secrets}/ci-token"), "a token was to come")
    cluster.delete("kiro", f"{accounts}/ci").passed()
    wait_for_entries(cluster, shop, 3)
    said = run(f"countersign undo --by kiro -n {shop} --yes", code=1)
    assert f"token in Secret {shop}/ci-token" in said
    restored = read_secret(cluster, shop)
    assert restored["data"] == _versions.OLD
    [owner] = restored["metadata"]["ownerReferences"]
    assert owner["uid"] == cluster.api.get(f"{accounts}/ci")["metadata"]["uid"]


@pytest.mark.nightly(reason="waits for a namespace's deletion")
def test_namespace_returns_twice_even_if_its_environment_is_pruned_with_it(cluster, shop, run):
    create_retained_volume(cluster, shop)
    for with_environment in (False, True):
        wait_until_recording(cluster, shop)
        cluster.delete_namespace("admin", shop).passed()
        if with_environment:
            cluster.delete("admin", path("protectedenvironments", shop)).passed()
        waiting.until(
            lambda: f" {shop} " in run("countersign undo --list-all"), "it was to be listed"
        )
        run(f"countersign undo {shop} --yes")
        assert read_secret(cluster, shop)["data"] == _versions.OLD
        claim = cluster.api.get(path("persistentvolumeclaims", "data", namespace=shop))
        assert (claim["spec"]["volumeName"], claim["status"]["phase"]) == (shop, "Bound")
    assert "Nothing was changed" in run(f"countersign undo {shop} --yes")


@pytest.mark.nightly(reason="waits for a namespace's deletion")
def test_approved_deletion_is_listed_once_and_restored_as_without_the_setting(cluster, shop, run):
    cluster.approve(request := cluster.delete_namespace("kiro", shop).held())
    cluster.wait_for(request, "Approved")
    cluster.delete_namespace("kiro", shop).passed()
    cluster.api.wait_gone(path("namespaces", shop), timeout=120)
    listed = run("countersign undo")
    assert listed.count(shop) == 2, "its one row names it, and ends with its command"
    assert f"kubectl countersign undo {shop}" in listed
    assert f"Namespace {shop} is restored" in run(f"countersign undo {shop} --yes")
    assert read_secret(cluster, shop)["data"] == _versions.OLD


@pytest.mark.nightly(reason="stops the webhook")
@pytest.mark.parametrize("outage", [webhook_dead, webhook_frozen])
def test_namespace_goes_while_the_webhook_is_down_and_its_disk_survives(cluster, shop, run, outage):
    create_retained_volume(cluster, shop)
    with outage(cluster):
        cluster.delete_namespace("admin", shop).passed()
        cluster.api.wait_gone(path("namespaces", shop), timeout=120)
    waiting.until(lambda: f"{shop}/data" in run("countersign undo"), "the disk was to be listed")
    assert "may have no copy" in run(f"countersign undo {shop} --yes", code=1)
    claim = cluster.api.get(path("persistentvolumeclaims", "data", namespace=shop))
    assert claim["spec"]["volumeName"] == shop


@pytest.mark.nightly(reason="waits for a namespace's deletion")
def test_disk_returns_even_if_the_history_lacks_its_pvc(cluster, shop, run):
    create_retained_volume(cluster, shop)
    run(f"delete namespace {shop}")
    for entry in map(parse_history_entry, _versions.list_entries(cluster, shop)):
        if entry.place.name == "data":
            run(f"countersign discard {entry.name} --yes")
    assert "only a part" in run(f"countersign undo {shop} --yes", code=1)
    claim = cluster.api.get(path("persistentvolumeclaims", "data", namespace=shop))
    assert claim["spec"]["volumeName"] == shop
