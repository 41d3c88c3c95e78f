"""An object's name means the same beside other names, and beside `-n`."""

import pytest

from countersign.kube.errors import CountersignError
from tests.features.undo.cli._deletions import create, delete, delete_namespace, list_names
from tests.features.undo.cli._history import build
from tests.features.undo.cli._operators import CRD, OperatorCluster, build_definition
from tests.support.objects import HOUR


@pytest.fixture
def cluster(monkeypatch):
    return OperatorCluster(monkeypatch)


@pytest.mark.parametrize(
    ("prefix", "namespace"), [("shop/", ""), ("secret/", ""), ("secret/", "shop"), ("", "shop")]
)
def test_each_name_selects_its_latest_deletion_whoever_made_it(cluster, prefix, namespace):
    delete(cluster, create(cluster, "a"))
    cluster.time += HOUR
    latest = create(cluster, "a", value="bmV3")
    delete(cluster, latest)
    delete(cluster, create(cluster, "b"), "erin")
    cluster.delete(create(cluster, "c"))
    delete(cluster, create(cluster, "unnamed"))
    for _ in range(2):
        assert cluster.undo(*(prefix + name for name in "abc"), namespace=namespace) == 0
        assert list_names(cluster) == ["a", "b", "c"]
    assert cluster.read(latest)["data"] == latest["data"]


def test_persons_deletion_of_a_namesake_does_not_hide_an_agents(cluster):
    for name in "ab":
        cluster.delete(create(cluster, name))
    cluster.time += HOUR
    namesake = create(cluster, "a", "ConfigMap")
    delete(cluster, namesake, "erin")
    assert cluster.undo("shop/a", "shop/b") == 0
    assert (list_names(cluster), cluster.read(namesake)) == (["a", "b"], {})


def test_namespace_and_definition_return_with_their_contents(cluster):
    cluster.create(build_definition())
    lost = [create(cluster, "key"), *cluster.add_ledger("bank")]
    cluster.delete_definition()
    delete_namespace(cluster)
    assert cluster.undo("shop", CRD, privileged=True) == 0
    assert all(map(cluster.read, lost))


@pytest.mark.parametrize(
    ("name", "error"), [("secret/b", "several namespaces"), ("shop/typo", "matches 'shop/typo'")]
)
def test_one_unusable_name_stops_all(cluster, name, error):
    delete(cluster, create(cluster, "a"))
    for namespace in ("shop", "bank"):
        delete(cluster, cluster.create(build("Secret", "b", namespace)))
    with pytest.raises(CountersignError, match=error):
        cluster.undo("shop/a", name)
    assert cluster.calls == []


@pytest.mark.parametrize("others", [(), ("secret/key",)])
def test_namespace_flag_does_not_apply_to_a_cluster_scoped_kind(cluster, others):
    cluster.create(build_definition())
    ledger, _ = cluster.add_ledger("bank")
    cluster.delete_definition()
    delete(cluster, create(cluster, "key"))
    assert "ledgers.example.com" in cluster.changes(CRD, namespace="shop")
    assert cluster.undo(CRD, *others, namespace="shop", privileged=True) == 0
    assert cluster.read(ledger)
    assert len(list_names(cluster)) == len(others)


def test_name_without_a_kind_stays_in_the_namespace(cluster):
    role = cluster.create(build("ClusterRole", "a", ""))
    cluster.delete_cluster_object(role)
    delete(cluster, create(cluster, "key"))
    with pytest.raises(CountersignError, match="matches 'a'"):
        cluster.undo("a", "secret/key", namespace="shop", privileged=True)
