"""Tests that the current code can fully read the records and history entries that released versions
wrote on a real API server.
"""

import json
import re

import pytest

from countersign.api.protected_kinds import CRDS
from countersign.features.undo.cli.plan.objects import plan_undo
from countersign.features.undo.cli.plan.step import UndoAction
from countersign.features.undo.cli.read.history import EVERYTHING
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.read.presence import Absent, Present
from countersign.features.undo.cli.read.records import list_deletion_records
from countersign.features.undo.cli.select.deletions import load_changes_of_record
from countersign.features.undo.history.entry import (
    LABEL_FINISHED,
    OBJECTS_UNREADABLE,
    UNKNOWN_USER,
    parse_history_entry,
)
from countersign.features.undo.history.manifests import build_restore_manifest
from tests.compatibility._stored import SAMPLED, STORED
from tests.compatibility.results import ROOT, run_script
from tests.controlplane.objects import build_crd
from tests.features.undo.cli._retained import FakeRetentionCluster

OLD = "b2xk"
NEW = "bmV3"
"""The value that the agent wrote in the samples."""


class StoredHistoryCluster(FakeRetentionCluster):
    """The fake does not support selectors, so this hides the entries of finished undos: none has
    run here.
    """

    def send_raw_request(self, verb, path, document=None):
        found = super().send_raw_request(verb, path, document)
        return {"items": []} if "undo-finished" in path else found


def load_stored_cluster(commit, monkeypatch):
    cluster = StoredHistoryCluster(monkeypatch)
    metadata = {"name": "countersign-history"}
    binding = {"kind": "ClusterRoleBinding", "metadata": metadata}
    cluster.put(binding | {"subjects": [{"namespace": "countersign"}]})
    for each in json.loads((STORED / commit / "history.json").read_text()):
        cluster.put(each)
    return cluster


@pytest.mark.parametrize("commit", ["588f86bd", "b34ebe07"])
def test_deletion_recorded_by_a_released_version_is_fully_restored(commit, monkeypatch):
    cluster = load_stored_cluster(commit, monkeypatch)
    [record] = list_deletion_records(cluster)
    reader = HistoryReader(cluster)
    changes = load_changes_of_record(reader, reader.read(EVERYTHING), record)
    steps = plan_undo(changes, {each.entry.place: Absent() for each in changes})
    assert {(each.action, *each.obstacles) for each in steps} == {(UndoAction.RESTORE,)}
    made = {each.place.name: build_restore_manifest(each.place, each.wanted) for each in steps}
    assert made[record.display_name]["kind"] == "Namespace"
    assert made["data"]["spec"]["volumeName"] == record.volumes[0].name
    assert made["api"]["spec"]["replicas"] == 0
    if commit == "b34ebe07":  # This is the first version that records these objects.
        assert (made["db"]["data"], made["settings"]["data"]) == (
            {"key": "c2FtcGxl"},
            {"currency": "EUR"},
        )


def test_undo_reverts_updates_and_creations_recorded_by_an_earlier_release(monkeypatch):
    cluster = load_stored_cluster("b34ebe07", monkeypatch)
    reader, live = HistoryReader(cluster), cluster.get_objects_by_name("configmaps")
    history = reader.read(EVERYTHING)
    entries = history.list_ordinary_entries(EVERYTHING)
    changes = reader.load_changes(
        history, [entry for entry in entries if entry.operation != "DELETE"], entries
    )
    places = {each.entry.place: Present(live[each.entry.place.name]) for each in changes}
    steps = {each.place.name: each for each in plan_undo(changes, places, created=True)}
    assert (steps["new"].action, steps["settings"].wanted["data"]) == (
        UndoAction.DELETE,
        {"pool": "5"},
    )


def run_on_samples(commit, script, folder):
    """Runs a script that must succeed, and returns the cluster's objects afterwards."""
    ran = run_script(f"set -e; export STORED={commit}; {script}", ROOT / "controller", folder)
    assert ran["code"] == 0, ran["output"]
    return json.loads((folder / "cluster.json").read_text())


def read_data(objects, namespace):
    return {
        each["metadata"]["name"]: each["data"]["value"]
        for each in objects
        if each["metadata"].get("namespace") == namespace and "data" in each
    }


@pytest.mark.parametrize("commit", SAMPLED)
def test_every_history_entry_of_a_release_opens_with_its_body(commit, monkeypatch):
    cluster = load_stored_cluster(commit, monkeypatch)
    reader = HistoryReader(cluster)
    history = reader.read(EVERYTHING)
    changes = reader.load_bodies(history, history.list_stored_entries(EVERYTHING))
    stored = {
        name
        for name, each in cluster.get_objects_by_name("configmaps").items()
        if name.startswith("change-") and LABEL_FINISHED not in each["metadata"]["labels"]
    }
    assert {each.entry.name for each in changes} == stored
    # An `exec` never has a body.
    assert {each.entry.operation for each in changes if each.entry.lost} <= {"CONNECT"}


@pytest.mark.parametrize("commit", SAMPLED)
def test_undo_by_a_release_is_reversed_and_its_changes_stay_marked_as_undone(commit, tmp_path):
    """After the undo is reversed, only its mark says that the changes must not be reverted again."""
    [run] = set(re.findall(r"undo-[0-9a-f]{12}", (STORED / commit / "history.json").read_text()))
    script = f"""countersign undo {run} --created --yes 2>&1
    cp cluster.json reversed.json
    countersign undo --by kiro -n shop-undone --yes > said 2>&1
    grep 'stays deleted: .*flags' said"""
    at_the_end = run_on_samples(commit, script, tmp_path)
    for objects in (json.loads((tmp_path / "reversed.json").read_text()), at_the_end):
        assert read_data(objects, "shop-undone") == {"settings": NEW, "db": NEW, "extra": NEW}


def test_deletion_by_a_person_that_a_release_recorded_is_restored_with_its_pvc(tmp_path):
    objects = run_on_samples("772cfd4c", "countersign undo shop-pruned --yes 2>&1", tmp_path)
    assert read_data(objects, "shop-pruned") == {"settings": OLD, "flags": OLD, "db": OLD}
    [pvc] = [
        document
        for document in objects
        if document["kind"] == "PersistentVolumeClaim"
        and document["metadata"]["namespace"] == "shop-pruned"
    ]
    assert pvc["spec"]["volumeName"] == "shop-pruned"
    assert pvc["metadata"]["annotations"]["serial"] == "1"


@pytest.mark.parametrize("user", ["rogue", "alice@example.com"])
def test_eviction_that_a_release_recorded_is_reported_only_for_its_namespace(user, tmp_path):
    """An agent's deletions and those of `recordDeletions: Always` are evicted separately."""
    undo = f"STORED=78ced0c6 countersign undo --by {user} --since 36500d --yes 2>&1"
    full = run_script(f"{undo} -n shop-full", ROOT / "controller", tmp_path / "full")
    assert (full["code"], f"evicted copies of what {user}" in full["output"]) == (1, True), full
    other = run_script(f"{undo} -n shop-bound", ROOT / "controller", tmp_path / "other")
    assert (other["code"], "evicted" in other["output"]) == (0, False), other


def test_entries_that_a_release_marked_as_approved_are_read_as_approved():
    documents = json.loads((STORED / "78ced0c6/history.json").read_text())
    entries = filter(None, map(parse_history_entry, documents))
    approved = {entry.place.name for entry in entries if entry.is_approved}
    assert approved == {"shop-deleted", "shop-unwanted"}


@pytest.fixture
def cluster_copies(monkeypatch):
    """The entry and the manifest to restore for each such copy of 47bd14f5, by kind and name."""
    reader = HistoryReader(load_stored_cluster("47bd14f5", monkeypatch))
    history = reader.read(EVERYTHING)
    entries = [entry for entry in history.list_stored_entries(EVERYTHING) if entry.is_cluster_copy]
    copies = {}
    for change in reader.load_bodies(history, entries):
        manifest = build_restore_manifest(change.entry.place, change.body["object"])
        copies[manifest["kind"], change.entry.place.name] = (change.entry, manifest)
    return copies


def test_copies_that_a_release_made_outside_namespaces_open_whole(cluster_copies):
    entry, role = cluster_copies["ClusterRole", "shop-operator"]
    assert (entry.username, role["rules"][0]["resources"]) == ("alice@example.com", ["ledgers"])
    _, binding = cluster_copies["ClusterRoleBinding", "shop-operator"]
    assert binding["subjects"][0]["namespace"] == "shop-tenant"
    entry, configuration = cluster_copies["ValidatingWebhookConfiguration", "shop-operator"]
    assert entry.username == UNKNOWN_USER
    assert configuration["webhooks"][0]["name"] == "shop.example.com"
    entry, role = cluster_copies["Role", "shop-operator"]
    assert entry.place.namespace == "kube-system"
    assert role["metadata"]["annotations"]["meta.helm.sh/release-namespace"] == "shop-tenant"


def test_crd_of_a_release_opens_with_its_objects_or_says_that_it_lacks_them(cluster_copies):
    ledgers, crd = cluster_copies["CustomResourceDefinition", "ledgers.shop.example.com"]
    assert crd["spec"]["names"]["kind"] == "Ledger"
    assert (ledgers.object_count, ledgers.objects_lost) == (2, "")
    for name in ("sales", "wages"):
        entry, ledger = cluster_copies["Ledger", name]
        assert (entry.owners, ledger["spec"]) == ((ledgers.uid,), {"of": name})
    vaults, _ = cluster_copies["CustomResourceDefinition", "vaults.shop.example.com"]
    assert vaults.objects_lost == OBJECTS_UNREADABLE


def test_incomplete_copies_of_a_release_are_restored_and_the_loss_is_reported(tmp_path):
    """9926b485 copied eight of ten Invoices, and wrote `objects: 9` beside `objectsLost`."""
    name = "invoices.shop.example.com"
    objects = json.loads((STORED / "9926b485/history.json").read_text())
    # Somebody has created the CRD again, since the fake kubectl would never establish it.
    crd = build_crd("Invoice", "shop.example.com")
    objects.append(crd | {"metadata": {"name": name, "uid": "newer"}})
    for group, plural in ((CRDS.group, CRDS.resource), ("shop.example.com", "invoices")):
        discovery = {"kind": "APIResourceList", "metadata": {"name": f"/apis/{group}/v1"}}
        objects.append(discovery | {"resources": [{"name": plural}]})
    cluster = tmp_path / "cluster.json"
    cluster.write_text(json.dumps(objects))

    undo = f"STORED=none countersign undo crd/{name} --privileged --yes 2>&1"
    ran = run_script(undo, ROOT / "controller", tmp_path)
    loss = f"listing them took too long: {name} (except 8 copied)"
    assert (ran["code"], loss in " ".join(ran["output"].split())) == (1, True), ran["output"]
    restored = {
        document["metadata"]["name"]: document["spec"]
        for document in json.loads(cluster.read_text())
        if document["kind"] == "Invoice"
    }
    assert restored == {f"invoice-{n}": {"of": f"invoice-{n}"} for n in range(8)}


def test_copy_that_a_release_made_beside_an_approval_is_restored_with_the_caveat(tmp_path):
    """The evidence of recording covers its time, but says nothing about such copies."""
    script = "countersign undo shop-database/key --yes > said 2>&1"
    objects = run_on_samples("d65a1d59", script, tmp_path)
    assert read_data(objects, "shop-database") == {"key": OLD}
    assert "down or slow" in " ".join((tmp_path / "said").read_text().split())
