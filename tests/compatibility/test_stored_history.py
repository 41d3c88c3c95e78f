"""Tests that the current code can fully read the records and history entries that released versions
wrote on a real API server.
"""

import json
from pathlib import Path

import pytest

from countersign.features.undo.cli.history_reader import HistoryFilter, HistoryStore
from countersign.features.undo.cli.retained_records import list_deletion_records
from countersign.features.undo.history.manifests import build_restore_manifest
from countersign.features.undo.history.plan import UndoAction, plan_undo
from tests.features.undo.cli._retained import FakeRetentionCluster

STORED = Path(__file__).with_name("stored")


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
    changes = record.load_changes(HistoryStore(cluster))
    steps = plan_undo(changes, {each.entry.place: {} for each in changes})
    assert {(each.action, each.left) for each in steps} == {(UndoAction.RESTORE, "")}
    made = {each.place.name: build_restore_manifest(each.place, each.wanted) for each in steps}
    assert made[record.display_name]["kind"] == "Namespace"
    assert made["data"]["spec"]["volumeName"] == record.details["volumes"][0]["name"]
    assert made["api"]["spec"]["replicas"] == 0
    if commit == "b34ebe07":  # This is the first version that records these objects.
        assert (made["db"]["data"], made["settings"]["data"]) == (
            {"key": "c2FtcGxl"},
            {"currency": "EUR"},
        )


def test_undo_reverts_updates_and_creations_recorded_by_an_earlier_release(monkeypatch):
    cluster = load_stored_cluster("b34ebe07", monkeypatch)
    store, live = HistoryStore(cluster), cluster.get_objects_by_name("configmaps")
    changes = store.load_all_changes_of_same_objects(
        [each for each in store.list_entries(HistoryFilter()) if each.operation != "DELETE"]
    )
    places = {each.entry.place: live[each.entry.place.name] for each in changes}
    steps = {each.place.name: each for each in plan_undo(changes, places, created=True)}
    assert (steps["new"].action, steps["settings"].wanted["data"]) == (
        UndoAction.DELETE,
        {"pool": "5"},
    )
