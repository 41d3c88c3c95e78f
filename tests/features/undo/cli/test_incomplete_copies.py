"""A CRD returns with those of its objects that were copied before the listing broke off."""

from datetime import timedelta

import pytest

from countersign.features.undo.history.entry import OBJECTS_TOO_SLOW
from countersign.kube.document import get_uid
from tests.features.undo.cli._deletions import delete
from tests.features.undo.cli._operators import CRD, OperatorCluster, build_definition
from tests.features.undo.history._recorded import COLLECTOR


@pytest.fixture
def cluster(monkeypatch):
    return OperatorCluster(monkeypatch)


def record_listing(cluster, copied, at, *, always=True, lost=""):
    """Records the deletion of the CRD, which has two objects."""
    definition = cluster.read(build_definition())
    header = {"always": always, "is_cluster_copy": True, "at": at}
    cluster.record("DELETE", definition, {}, "erin", object_count=2, objects_lost=lost, **header)
    for ledger in copied:
        cluster.record("DELETE", ledger, {}, "erin", owners=(get_uid(definition),), **header)


def test_dependents_return_even_if_their_owner_was_not_copied(cluster):
    definition = cluster.create(build_definition())
    copied, _ = cluster.add_ledger("shop")
    lost, owned = cluster.add_ledger("bank")
    record_listing(cluster, [copied], cluster.now(), lost=OBJECTS_TOO_SLOW)
    for document in (copied, lost, definition):
        cluster.delete(document, by="")
    delete(cluster, owned, COLLECTOR)
    assert cluster.undo(CRD, privileged=True) == 1
    assert cluster.read(copied)
    assert cluster.read(owned)
    assert "took too long: ledgers.example.com (except 1 copied)." in cluster.shown


@pytest.mark.parametrize(("seconds_earlier", "status"), [(0.1, 0), (30, 1)])
def test_complete_listing_counts_only_for_the_same_request(cluster, seconds_earlier, status):
    definition = cluster.create(build_definition())
    ledgers = [cluster.add_ledger(namespace)[0] for namespace in ("shop", "bank")]
    at = cluster.now()
    record_listing(cluster, ledgers, at - timedelta(seconds=seconds_earlier))
    record_listing(cluster, ledgers[:1], at, always=False, lost=OBJECTS_TOO_SLOW)
    for document in (*ledgers, definition):
        cluster.delete(document, by="")
    assert cluster.undo(CRD, privileged=True) == status
    assert all(map(cluster.read, ledgers)) == (status == 0)
