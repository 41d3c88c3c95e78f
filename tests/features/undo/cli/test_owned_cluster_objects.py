"""A cluster-scoped object that Kubernetes deleted with its owner returns with that owner."""

import pytest

from countersign.kube.document import get_owner_uids, get_uid
from tests.features.undo.cli._deletions import SHOP, delete_namespace
from tests.features.undo.cli._history import build, refer_to
from tests.features.undo.cli._operators import OperatorCluster, build_webhook
from tests.features.undo.history._recorded import COLLECTOR
from tests.support.objects import HOUR, MINUTE


@pytest.fixture
def cluster(monkeypatch):
    return OperatorCluster(monkeypatch)


def create_owned(cluster, document):
    document["metadata"]["ownerReferences"] = [refer_to(cluster.read(SHOP))]
    return cluster.create(document)


@pytest.mark.parametrize("delay", [MINUTE, 3 * HOUR], ids=str)
@pytest.mark.parametrize("client", ["service", "url"])
def test_configuration_returns_with_its_namespace_and_with_consent(cluster, client, delay):
    cluster.create(build("Service", "operator"))
    webhook = build_webhook()
    if client == "url":
        webhook["webhooks"][0]["clientConfig"] = {"url": "https://example.com"}
    webhook = create_owned(cluster, webhook)
    delete_namespace(cluster)
    cluster.time += delay
    cluster.delete_cluster_object(webhook)
    assert (cluster.undo("shop"), cluster.read(webhook)) == (1, {})
    assert cluster.undo("shop", privileged=True) == 0
    assert get_owner_uids(cluster.read(webhook)) == {get_uid(cluster.read(SHOP))}


@pytest.mark.parametrize(("by", "returns"), [(COLLECTOR, True), ("erin", False)])
def test_role_returns_only_if_kubernetes_has_deleted_it(cluster, by, returns):
    role = create_owned(cluster, build("ClusterRole", "reader", ""))
    delete_namespace(cluster)
    cluster.delete_cluster_object(role, by)
    assert (cluster.undo("shop", privileged=True), bool(cluster.read(role))) == (0, returns)


def test_configuration_that_was_deleted_before_its_owner_stays_deleted(cluster):
    webhook = create_owned(cluster, build_webhook())
    cluster.delete_cluster_object(webhook)
    cluster.time += HOUR
    delete_namespace(cluster)
    assert (cluster.undo("shop", privileged=True), cluster.read(webhook)) == (0, {})
    assert "In the same minutes" not in cluster.shown
