"""A malformed deletion record is skipped and named, and affects no other deletion."""

import json

import pytest

from countersign.features.undo.cli.discard import discard_retained_data
from countersign.features.undo.cli.listing.restorable import print_restorable_deletions
from countersign.features.undo.history.entry import HEADER_KEY
from countersign.kube.errors import CountersignError
from tests.features.undo.cli._retained import DISCARD, LATER, UNDONE, FakeRetentionCluster, run_undo


def set_field(**fields):
    def change(record):
        record["data"]["record"] = json.dumps(json.loads(record["data"]["record"]) | fields)

    return change


DAMAGES = {
    "no JSON": lambda record: record["data"].update(record="{"),
    "no object": lambda record: record["data"].update(record="[]"),
    "no data": lambda record: record.pop("data"),
    "deadline": set_field(until="next week"),
    "signers": set_field(signers=[1]),
    "volumes": set_field(volumes="pv"),
    "history": set_field(history={"uids": [{}]}),
    "lost": lambda record: record["data"].update(lost="7"),
    "manifests": lambda record: record["binaryData"].update({"objects.json.gz": "AAAA"}),
    "annotation": lambda record: record["metadata"]["annotations"].update({UNDONE: "yes"}),
}


@pytest.fixture
def cluster(monkeypatch):
    return FakeRetentionCluster(monkeypatch)


@pytest.mark.parametrize("damage", DAMAGES)
def test_other_deletions_can_be_listed_restored_and_discarded(cluster, damage):
    name = cluster.add_retained_deletion("damaged")
    DAMAGES[damage](cluster.get_objects_by_name("configmaps")[name])
    cluster.add_retained_deletion("payments")
    cluster.add_retained_deletion("shop")
    warning = f"skipped the malformed retention record countersign/{name}: "

    print_restorable_deletions(cluster, cluster.build_interactive_terminal(), LATER)
    assert cluster.shown.count(warning) == 1
    assert "payments" in cluster.shown
    run_undo(cluster, cluster.build_interactive_terminal(), "payments", LATER, yes=True)
    assert cluster.shown.count(warning) == 2
    assert len(cluster.get_bound_pvcs()) == 2
    assert discard_retained_data(cluster, cluster.build_interactive_terminal("shop"), "shop") == 0
    assert cluster.shown.count(warning) == 3


def test_only_the_value_true_discards_a_record(cluster):
    name = cluster.add_retained_deletion()
    cluster.get_objects_by_name("configmaps")[name]["metadata"]["annotations"][DISCARD] = "false"
    print_restorable_deletions(cluster, cluster.build_interactive_terminal(), LATER)
    assert "payments" in cluster.shown


@pytest.mark.parametrize("damage", DAMAGES)
def test_printed_command_erases_only_the_malformed_record(shop, damage):
    name = shop.add_retained_deletion("damaged")
    other = shop.add_retained_deletion("payments")
    DAMAGES[damage](shop.get_objects_by_name("configmaps")[name])
    with pytest.raises(CountersignError, match="Cancelled"):
        shop.discard(name, answers=["no"])
    assert f"countersign discard {name}" in " ".join(shop.shown.split())
    assert shop.discard(name, answers=[name]) == 0
    assert list(shop.get_objects_by_name("configmaps")) == [other]


def test_discard_erases_an_invalid_entry(shop):
    shop.add_deleted_configmap()
    [(name, entry)] = shop.get_objects_by_name("configmaps").items()
    entry["metadata"]["annotations"][HEADER_KEY] = "{"
    assert (shop.discard(name), shop.list_entries()) == (0, [])
