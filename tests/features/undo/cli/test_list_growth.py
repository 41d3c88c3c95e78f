"""The list and `changes` do not read or scan more for each row as the history grows."""

from collections import Counter

import pytest

from countersign.features.undo.cli.read.cache import CachingClient
from countersign.features.undo.cli.read.entries_by_name import EntriesByName
from countersign.features.undo.cli.read.history import EVERYTHING
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.read.live import try_reading_live_objects
from countersign.features.undo.cli.read.presence import Absent, Present, Unreadable
from countersign.features.undo.history.cascades import Cascades
from tests.features.undo.cli._deletions import attempt, delete, list_rows, spy_on_reads
from tests.features.undo.cli._history import STORE, build, locate
from tests.features.undo.history._recorded import COLLECTOR


def add_secrets(cluster, namespaces, count, prefix="key", value="MQ=="):
    return [
        cluster.create(build("Secret", f"{prefix}-{number}", f"team-{team}", data={"a": value}))
        for team in range(namespaces)
        for number in range(count)
    ]


def delete_preview(cluster, name):
    namespace = cluster.add_namespace(name)
    account = cluster.create(build("ServiceAccount", "web", name))
    subjects = [{"kind": "ServiceAccount", "namespace": name, "name": "web"}]
    role = {"kind": "ClusterRole", "name": name}
    outside = [
        build("ClusterRoleBinding", name, "", roleRef=role, subjects=subjects),
        build("ClusterRole", name, ""),
    ]
    attempt(cluster, namespace)
    delete(cluster, account, COLLECTOR)
    cluster.delete(namespace, by="")
    for document in outside:
        delete(cluster, cluster.create(document), is_cluster_copy=True)


def test_previews_of_one_cleanup_cost_the_same_each(shop, monkeypatch):
    work = Counter()
    find_cause = Cascades._find_cause
    load_bodies = HistoryReader.load_bodies
    matches_name = HistoryFilter.matches_name

    def count(name, amount, result):
        work[name] += amount
        return result

    monkeypatch.setattr(Cascades, "_find_cause", lambda *a: count("links", 1, find_cause(*a)))
    monkeypatch.setattr(
        HistoryReader, "load_bodies", lambda *a: count("bodies", len(a[2]), load_bodies(*a))
    )
    monkeypatch.setattr(
        HistoryFilter, "matches_name", lambda *a: count("names", 1, matches_name(*a))
    )
    reads = spy_on_reads(shop)
    costs = []
    for numbers in (range(3), range(3, 12)):
        for number in numbers:
            delete_preview(shop, f"preview-{number}")
            unrelated = shop.create(build("ClusterRole", f"other-{number}", ""))
            delete(shop, unrelated, f"user-{number}", is_cluster_copy=True)
        work.clear()
        reads.clear()
        rows = [f"preview-{number}" for number in range(numbers.stop)]
        rows += [f"clusterroles/other-{number}" for number in range(numbers.stop)]
        assert sorted(list_rows(shop, list_all=True)) == sorted(rows)
        costs.append((len(reads), dict(work)))
    assert costs[1][0] <= costs[0][0]
    assert costs[1][1] == {name: 4 * amount for name, amount in costs[0][1].items()}


def test_redeployed_secrets_are_listed_and_not_read_one_by_one(shop):
    for secret in add_secrets(shop, 60, 4):
        delete(shop, secret)
    add_secrets(shop, 60, 4)
    delete(shop, shop.create(build("Secret", "lost")))
    reads = spy_on_reads(shop)
    assert list_rows(shop) == ["shop/lost"]
    assert len(reads) < 25


def test_changes_lists_edited_secrets_but_not_the_history_with_them(shop):
    for secret in add_secrets(shop, 40, 3):
        shop.update(secret, data={"a": "Mg=="})
    reads = spy_on_reads(shop)
    assert shop.changes().count(" yes ") == 120
    assert len(reads) < 15
    listed = [item for path, items in reads if path.startswith("/api/v1/secrets") for item in items]
    assert STORE not in {item["metadata"]["namespace"] for item in listed}


@pytest.mark.parametrize(("namespaces", "count"), [(1, 5), (20, 5)])
def test_list_ends_early_among_other_secrets_and_proves_no_absence(shop, namespaces, count):
    add_secrets(shop, 1, 1000, "a-theirs", "AAAA" * 12_500)
    places = list(map(locate, add_secrets(shop, namespaces, count)))
    absent = places[0]._replace(name="absent")
    reads = spy_on_reads(shop)
    live = try_reading_live_objects(CachingClient(shop), [*places, absent])
    assert {type(live[place]) for place in places} == {Present}
    assert isinstance(live[absent], Absent)
    assert max(len(items) for _, items in reads) <= 20
    assert sum(len(items) for _, items in reads) < 5 * len(live)


@pytest.mark.parametrize("kind", ["Secret", "Service"])
@pytest.mark.parametrize(
    "is_denied",
    [
        lambda path: "?" in path,
        lambda path: "?" not in path and "/team-" in path,
        lambda path: path.startswith(("/api/v1/secrets", "/api/v1/services")),
    ],
    ids=["only get", "only list", "only in namespaces"],
)
def test_cache_reads_all_that_the_user_can_read_without_it(shop, kind, is_denied):
    add_secrets(shop, 1, 200, "a-theirs")
    places = [
        locate(shop.create(build(kind, f"key-{number}", f"team-{team}")))
        for team in range(7)
        for number in range(27)
    ]
    spy_on_reads(shop, is_denied)
    cached = CachingClient(shop)
    readable = 0
    for wanted in (places[:1], places[1:27], places[:27], places, places[30:31], places[60:66]):
        live = try_reading_live_objects(cached, wanted)
        for place, found in try_reading_live_objects(shop, wanted).items():
            if not isinstance(found, Unreadable):
                readable += 1
                assert isinstance(live[place], Present)
    assert readable


def test_index_has_every_entry_that_a_name_matches(shop):
    for document in (build("Secret", "db"), build("ClusterRole", "a b", ""), build("Role", "db")):
        change = shop.delete(shop.create(document))
    assert shop.undo("secret/db") == 0
    entries = HistoryReader(shop).read(EVERYTHING).list_entries(EVERYTHING)
    run = max(entry.undo_run for entry in entries)
    names = ["shop/db", "secret/db", "Role shop/db", "a b", "ClusterRole a b", "clusterrole/a b"]
    for name in (*names, change, change.removeprefix("change-"), run):
        matches = HistoryFilter(names=[name]).matches_entry
        found = list(filter(matches, EntriesByName(entries).list_candidates(name)))
        assert found == list(filter(matches, entries)) != []
