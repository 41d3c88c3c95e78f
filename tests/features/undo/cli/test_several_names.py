"""An object's name means the same beside other names, and beside `-n`."""

import pytest

from countersign.features.undo.cli import changes, undo
from countersign.kube.errors import CountersignError
from tests.features.undo.cli._deletions import create, delete, delete_namespace, list_names
from tests.features.undo.cli._history import build
from tests.features.undo.cli._operators import CRD, OperatorCluster, build_definition
from tests.support.objects import HOUR, KIRO


@pytest.fixture
def cluster(monkeypatch):
    cluster = OperatorCluster(monkeypatch)
    for module in (undo, changes):
        monkeypatch.setattr(module, "build_kubectl", lambda _, **__: cluster)
        monkeypatch.setattr(module, "SystemClock", lambda: cluster)
    return cluster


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


@pytest.mark.parametrize(
    ("words", "meant"),
    [
        ("docs.example.com cm/flags", ["docs.example.com", "flags"]),
        ("Admin Viewer", ["Admin", "Viewer"]),
        ("Admin flags Viewer", ["Admin", "Viewer", "flags"]),
        ("Admin ConfigMap shop/flags", ["Admin", "flags"]),
        (
            "ConfigMap shop/flags docs.example.com shop/Admin",
            ["Admin", "docs.example.com", "flags"],
        ),
    ],
)
def test_words_are_one_name_only_if_the_history_has_it(cluster, capsys, words, meant):
    for name in ("docs.example.com", "flags", "Admin", "Viewer", "ConfigMap"):
        cluster.delete(create(cluster, name, "ConfigMap"))
    changes.changes_command(["-n", "shop", *words.split()])
    assert capsys.readouterr().out.count("Can undo: yes") == len(meant)
    assert undo.undo_command(["-n", "shop", "--yes", *words.split()]) == 0
    assert list_names(cluster) == meant


def test_mistyped_printed_name_is_reported_whole(cluster):
    cluster.delete(create(cluster, "db", "ConfigMap"))
    with pytest.raises(CountersignError, match="matches 'Secret shop/db'"):
        undo.undo_command(["Secret", "shop/db", "--yes"])


@pytest.mark.parametrize("excepted", ["Admin", "ClusterRole Admin"])
def test_name_may_follow_the_value_of_except(cluster, excepted):
    role = cluster.create(build("ClusterRole", "Admin", ""))
    cluster.delete(role)
    cluster.delete(create(cluster, "key"))
    assert undo.undo_command(f"--except {excepted} shop/key Admin --yes".split()) == 0
    assert (list_names(cluster), cluster.read(role)) == (["key"], {})


@pytest.mark.parametrize(("names", "replace"), [("a", False), ("ab", False), ("ab", True)])
def test_created_means_what_the_agent_created_after_a_persons_deletion(cluster, names, replace):
    for name in names:
        delete(cluster, create(cluster, name), "erin")
        create(cluster, name, by=KIRO, value="bmV3")
    for _ in range(2):
        assert cluster.undo(*names, namespace="shop", created=True, replace=replace) == 0
        assert list_names(cluster) == []


def test_one_name_with_replace_means_the_deletion_also_with_created(cluster):
    old = create(cluster, "a")
    delete(cluster, old, "erin")
    create(cluster, "a", by=KIRO, value="bmV3")
    assert cluster.undo("shop/a", created=True, replace=True) == 0
    assert cluster.read(old)["data"] == old["data"]


def test_creation_that_was_denied_does_not_hide_the_deletion(cluster):
    for name in "ab":
        delete(cluster, create(cluster, name), "erin")
        cluster.delete(create(cluster, name, by=KIRO), by="")
    assert cluster.undo("shop/a", "shop/b", created=True) == 0
    assert list_names(cluster) == ["a", "b"]
