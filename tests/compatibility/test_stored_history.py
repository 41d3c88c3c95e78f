"""Records and history entries that released versions wrote on a real API server open whole."""

import json
from pathlib import Path

import pytest

from countersign.features.undo.cli.history_reader import Choice, Store
from countersign.features.undo.cli.retained_records import records
from countersign.features.undo.history.manifests import manifest
from countersign.features.undo.history.plan import Action, plan
from tests.features.undo.cli._retained import KeepingCluster

STORED = Path(__file__).with_name("stored")


class Sample(KeepingCluster):
    """The fake knows no selectors, and no undo has run here."""

    def raw(self, verb, path, document=None):
        found = super().raw(verb, path, document)
        return {"items": []} if "undo-finished" in path else found


def sample(commit, monkeypatch):
    cluster = Sample(monkeypatch)
    metadata = {"name": "countersign-history"}
    binding = {"kind": "ClusterRoleBinding", "metadata": metadata}
    cluster.put(binding | {"subjects": [{"namespace": "countersign"}]})
    for each in json.loads((STORED / commit / "history.json").read_text()):
        cluster.put(each)
    return cluster


@pytest.mark.parametrize("commit", ["588f86bd", "b34ebe07"])
def test_an_approved_deletion_is_restored_whole(commit, monkeypatch):
    cluster = sample(commit, monkeypatch)
    [record] = records(cluster)
    changes = record.changes(Store(cluster))
    steps = plan(changes, {each.entry.place: {} for each in changes})
    assert {(each.action, each.left) for each in steps} == {(Action.BRING_BACK, "")}
    made = {each.place.name: manifest(each.place, each.wanted) for each in steps}
    assert made[record.called]["kind"] == "Namespace"
    assert made["data"]["spec"]["volumeName"] == record.told["volumes"][0]["name"]
    assert made["api"]["spec"]["replicas"] == 0
    if commit == "b34ebe07":  # the first to record these
        assert (made["db"]["data"], made["settings"]["data"]) == (
            {"key": "c2FtcGxl"},
            {"currency": "EUR"},
        )


def test_updates_and_creations_of_b34ebe07_are_reverted(monkeypatch):
    cluster = sample("b34ebe07", monkeypatch)
    store, live = Store(cluster), cluster.named("configmaps")
    changes = store.timeline(
        [each for each in store.entries(Choice()) if each.operation != "DELETE"]
    )
    places = {each.entry.place: live[each.entry.place.name] for each in changes}
    steps = {each.place.name: each for each in plan(changes, places, created=True)}
    assert (steps["new"].action, steps["settings"].wanted["data"]) == (Action.DELETE, {"pool": "5"})
