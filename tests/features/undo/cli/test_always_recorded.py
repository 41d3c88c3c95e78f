"""`undo`, `changes` and `discard` with the entries of `recordDeletions: Always`."""

import base64
import gzip
import json

import pytest

from countersign.kube.document import get_owner_uids, get_uid
from countersign.kube.errors import CountersignError
from countersign.kube.times import render_time_microseconds
from tests.features.undo.cli._deletions import (
    PRUNE,
    SHOP,
    attempt,
    create,
    delete,
    delete_namespace,
    list_deletions,
    list_names,
    list_rows,
)
from tests.features.undo.cli._history import (
    STORE,
    HistoryCluster,
    build,
    build_binding,
    build_helm_revision,
)
from tests.features.undo.history._recorded import COLLECTOR
from tests.support.objects import HOUR, KIRO, NOW


@pytest.fixture
def cluster(monkeypatch):
    return HistoryCluster(monkeypatch)


def test_namespace_returns_with_only_what_the_same_user_pruned_just_before(cluster):
    delete(cluster, create(cluster, "obsolete"))
    cluster.time += HOUR
    delete(cluster, create(cluster, "leaked"), "erin")
    delete(cluster, create(cluster, "pruned"))
    create(cluster, "key")
    delete_namespace(cluster)
    assert list_rows(cluster) == ["shop", "shop/leaked", "shop/obsolete"]
    assert "namespace shop with 3 other objects" in cluster.shown
    assert cluster.undo("shop") == 0
    assert "revert the commit" in cluster.shown
    assert "only what was recorded" in cluster.shown
    assert list_names(cluster) == ["key", "pruned"]
    assert " shop " not in list_deletions(cluster)
    delete(cluster, build("Secret", "key"), "erin")
    assert (cluster.undo("shop"), "was deleted again" in cluster.shown) == (1, True)
    assert list_names(cluster) == ["pruned"]


def test_namespace_whose_contents_were_missed_is_a_known_gap(cluster):
    delete(cluster, SHOP)
    assert cluster.undo("shop") == 1
    assert "only a part" in cluster.shown


def test_earlier_deletion_of_a_namespace_is_named_and_can_be_restored(cluster):
    key = create(cluster, "key")
    first = delete_namespace(cluster)
    cluster.add_namespace("shop")
    create(cluster, "key", value="bmV3")
    delete_namespace(cluster)
    assert first in list_deletions(cluster)
    assert cluster.undo("shop") == 0
    assert f"undo {first}" in cluster.shown
    assert cluster.read(key)["data"] == {"a": "bmV3"}
    assert cluster.undo(first, replace=True) == 0
    assert cluster.read(key)["data"] == key["data"]


@pytest.mark.parametrize("manager", ["argo", "countersign-undo"])
def test_recreated_namespace_needs_consent(cluster, manager):
    create(cluster, "key")
    delete_namespace(cluster)
    cluster.create(
        build("Namespace", "shop", "", metadata={"managedFields": [{"manager": manager}]})
    )
    for _ in range(2):
        assert (cluster.undo("shop"), list_names(cluster)) == (1, [])
    assert (cluster.undo("shop", into_existing=True), list_names(cluster)) == (0, ["key"])


def test_privileged_object_can_be_reviewed_and_restored_in_a_second_run(cluster):
    cluster.create(build_binding())
    delete_namespace(cluster)
    assert (cluster.undo("shop"), list_names(cluster)) == (1, [])
    assert "view" in cluster.changes("rolebinding/readers", namespace="shop")
    assert (cluster.undo("shop", privileged=True), list_names(cluster)) == (0, ["readers"])


@pytest.mark.parametrize("name", ["shop/db", "configmap/db"])
def test_object_returns_with_its_tree_but_without_an_old_namesake(cluster, name):
    delete(cluster, create(cluster, "db"))
    cluster.time += HOUR
    owner = create(cluster, "db", "ConfigMap")
    child = create(cluster, "child", owner=owner)
    grandchild = create(cluster, "grandchild", owner=child)
    delete(cluster, create(cluster, "unrelated"))
    delete(cluster, owner)
    delete(cluster, child, COLLECTOR)
    delete(cluster, grandchild, COLLECTOR)
    assert cluster.undo(name) == 0
    assert list_names(cluster) == ["child", "db", "grandchild"]
    assert get_owner_uids(cluster.read(child)) == {get_uid(cluster.read(owner))}


@pytest.mark.parametrize("missing", ["by", "since"])
def test_prune_needs_user_and_time(cluster, missing):
    for name in "ab":
        delete(cluster, create(cluster, name))
    delete(cluster, create(cluster, "other"), "erin")
    assert "-n shop --by argo --since" in list_deletions(cluster)
    fewer = {key: value for key, value in PRUNE.items() if key != missing}
    assert (cluster.undo(**fewer), list_names(cluster)) == (0, [])
    assert "No recorded change" in cluster.changes(**fewer)
    assert (cluster.undo(**PRUNE), list_names(cluster)) == (0, ["a", "b"])


@pytest.mark.parametrize(("creator", "restored"), [("", ["key", "owner"]), (KIRO, [])])
def test_consequences_of_an_agents_deletion_return_only_with_their_cause(
    cluster, creator, restored
):
    owner = create(cluster, "owner", by=creator)
    key = create(cluster, "key", owner=owner)
    cluster.delete(owner)
    delete(cluster, key, COLLECTOR)
    delete(cluster, create(cluster, "unrelated"), COLLECTOR)
    assert (cluster.undo(), list_names(cluster)) == (0, restored)


def test_denied_attempt_is_no_deletion_and_causes_none(cluster):
    attempt(cluster, SHOP)
    delete(cluster, create(cluster, "key"), "erin")
    assert "argo" not in list_deletions(cluster)
    assert "shop/key" in list_deletions(cluster)
    with pytest.raises(CountersignError):
        cluster.undo("shop")
    assert (cluster.undo(**PRUNE), list_names(cluster)) == (0, [])


def test_name_means_an_agents_later_update(cluster):
    delete(cluster, create(cluster, "key"))
    newer = create(cluster, "key", value="bmV3")
    cluster.update(newer, data={"a": ""})
    assert cluster.undo("shop/key") == 0
    assert cluster.read(newer)["data"] == newer["data"]


@pytest.mark.parametrize(("evicted_at", "code"), [(NOW - HOUR, 0), (NOW, 1)])
@pytest.mark.parametrize("by_name", [False, True])
def test_partly_evicted_deletion_says_so(cluster, evicted_at, code, by_name):
    create(cluster, "key")
    delete_namespace(cluster)
    reach = json.dumps({"always": {"shop/argo": render_time_microseconds(evicted_at)}})
    cluster.create(build("ConfigMap", "reach", STORE, data={"reach": reach}))
    assert (cluster.undo("shop") if by_name else cluster.undo(**PRUNE)) == code
    assert ("evicted" in cluster.shown, list_names(cluster)) == (bool(code), ["key"])


@pytest.mark.parametrize(
    ("earlier", "status"), [("superseded", "deployed"), ("deployed", "failed")]
)
def test_uninstalled_release_gets_its_status_back(cluster, earlier, status):
    last = cluster.create(build_helm_revision(2, "uninstalling"))
    delete(cluster, cluster.create(build_helm_revision(1, earlier)))
    delete(cluster, last)
    assert cluster.undo(**PRUNE) == 0
    restored = cluster.read(last)
    packed = base64.b64decode(base64.b64decode(restored["data"]["release"]))
    assert json.loads(gzip.decompress(packed))["info"]["status"] == status
    assert restored["metadata"]["labels"]["status"] == status


@pytest.mark.parametrize("name", ["shop", "shop/key"])
def test_discard_erases_both_copies_of_a_deletion(cluster, name):
    key = create(cluster, "key")
    attempt(cluster, key, "erin")
    cluster.delete(key, "erin")
    assert "shop/key" not in list_deletions(cluster)
    assert (cluster.discard(name), cluster.list_entries()) == (0, [])


def test_restore_reads_the_copies_and_the_marks_once(cluster, monkeypatch):
    create(cluster, "key")
    delete_namespace(cluster)
    paths = []
    send = cluster.send_raw_request
    monkeypatch.setattr(
        cluster, "send_raw_request", lambda *sent: paths.append(sent[1]) or send(*sent)
    )
    assert cluster.undo("shop") == 0
    for part in (f"{STORE}/secrets?", "undo-finished", "countersign-operator"):
        assert sum(part in path for path in paths) == 1, part
