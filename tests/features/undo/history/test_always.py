"""`recordDeletions: Always`: what the webhook records, and what the operator evicts."""

from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace

import pytest

from countersign.api.types import Cluster, Meta, Namespace, RecordDeletions, Selector
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.history import always
from countersign.features.undo.history.always_scope import AlwaysScope, NamespaceSet
from countersign.features.undo.history.approved_deletions import ApprovedDeletionScope
from countersign.features.undo.history.cascades import Cascades
from countersign.features.undo.history.entry import (
    HistoryEntry,
    ObjectLocation,
)
from countersign.features.undo.history.eviction import (
    HistoryLimits,
    select_always_recorded_to_evict,
)
from countersign.features.undo.history.webhook_configuration import (
    adapt_to_bursts,
    build_always_webhook,
)
from countersign.kube.api import ApiError
from countersign.kube.document import parse_json
from tests.features.undo.history._always import build_deletion, list_entries, record
from tests.features.undo.history._recorded import (
    COLLECTOR,
    STORE,
    HistoryHarness,
    prune,
)
from tests.policies._hardened import DEFAULT, SITE, build_request
from tests.support.admission import list_called_webhooks
from tests.support.objects import HOUR, KIRO, MINUTE, NOW
from tests.support.world import build_api_path

MIB = 2**20
SMALL = HistoryLimits(MIB, 20_000)
DEFAULT_LIMITS = HistoryLimits(128 * MIB, 20_000)


@pytest.mark.parametrize("by", ["alice@example.com", COLLECTOR])
def test_deletion_is_stored_under_the_label_always(harness, by):
    record(harness, build_deletion(by=by))
    [entry] = list_entries(harness)
    assert (entry.username, entry.place.name, entry.sealed) == (by, "key", True)
    for plural in ("configmaps", "secrets"):
        [stored] = harness.world.list_objects(plural, namespace=STORE)
        assert stored["metadata"]["labels"]["kube-countersign.dev/history"] == "always"


@pytest.mark.parametrize(
    "changes",
    [
        {"dry_run": True},
        {"by": KIRO},
        {"namespace": "kube-system"},
        {"namespace": STORE},
        {"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}},
        {"resource": "configmaps", "name": "kube-root-ca.crt"},
    ],
    ids=str,
)
def test_deletion_is_left_out(harness, changes):
    assert record(harness, build_deletion(**changes)) == 0
    assert list_entries(harness) == []


def test_contents_of_secrets_can_be_left_out():
    harness = HistoryHarness(history_secrets=False)
    record(harness, build_deletion())
    assert [(each.size, bool(each.lost)) for each in list_entries(harness)] == [(0, True)]
    assert not harness.world.list_objects("secrets", namespace=STORE)


def test_failures_are_counted_and_never_raised(harness):
    harness.api.failing["POST", build_api_path("configmaps", namespace=STORE)] = ApiError(
        403, "quota"
    )
    malformed = build_deletion(group="batch", resource="jobs", metadata={"ownerReferences": [1]})
    assert record(harness, build_deletion(), malformed) == 2


def test_queue_is_bounded(harness, monkeypatch):
    monkeypatch.setattr(always, "_MAX_QUEUED_BYTES", 100_000)
    assert record(harness, *(build_deletion(f"key-{number}") for number in range(20))) == 8
    assert len(list_entries(harness)) == 12


def test_flood_evicts_only_the_entries_of_its_user_and_the_rest_expires(harness):
    harness.create(by=KIRO)
    harness.delete()
    record(harness, build_deletion(by="alice"))
    record(harness, *(build_deletion(f"junk-{number}") for number in range(500)))
    prune(harness)
    users = [each.username for each in list_entries(harness)]
    assert (users.count(KIRO), users.count("alice")) == (2, 1)
    assert 400 < users.count("argo") < 450
    reach = read_reach(harness)
    assert {pool: list(times) for pool, times in reach.items()} == {"always": ["payments/argo"]}
    prune(harness, timedelta(days=8))
    prune(harness)  # One pass deletes at most 300.
    assert list_entries(harness) == []
    assert not harness.world.list_objects("secrets", namespace=STORE)


def build_entry(name, by=COLLECTOR, second=0, **header):
    place = ObjectLocation("", "v1", "configmaps", "shop", name)
    at = NOW + timedelta(seconds=second)
    entry = HistoryEntry(name, at, at + HOUR, "DELETE", place, name, username=by, always=True)
    return entry._replace(**header)


def evict_without_free_space(entries, limits):
    others = build_entry("others", operation="UPDATE", always=False, size=2 * limits.max_bytes)
    return select_always_recorded_to_evict([others, *entries], limits)


@pytest.mark.parametrize(("taken_mib", "left"), [(0, 166), (100, 66), (134, 32), (150, 31)])
def test_pool_uses_the_space_that_the_others_leave_free(taken_mib, left):
    others = build_entry("others", operation="UPDATE", always=False, size=taken_mib * MIB)
    pool = [build_entry(str(number), "alice", size=MIB) for number in range(200)]
    evictions = list(select_always_recorded_to_evict([others, *pool], DEFAULT_LIMITS))
    assert all(entry.always for entry, _ in evictions)
    assert len(pool) - len(evictions) == left


def test_entries_that_are_being_evicted_take_no_space_from_the_pool(harness):
    flood = build_entry("flood", KIRO, always=False, size=2 * MIB)
    store(harness, [flood, build_entry("accident", "alice", size=MIB)])
    prune(harness)
    assert [entry.name for entry in list_entries(harness)] == ["accident"]


@pytest.mark.parametrize("link", [{"owners": ("root",)}, {"namespace_uid": "root"}], ids=str)
@pytest.mark.parametrize("is_by_agent", [False, True])
def test_cascade_is_charged_to_whoever_began_it(link, is_by_agent):
    entries = [
        build_entry("modest", "alice"),
        build_entry("key", second=1, owners=("modest",), size=100_000),
        build_entry("root", "flooder", 2, always=not is_by_agent),
        build_entry("small", second=3, size=80_000, **link),
        build_entry("large", second=4, size=90_000, **link),
    ]
    evicted = evict_without_free_space(entries, SMALL)
    assert [(each.name, root.name) for each, root in evicted] == [("large", "root")]


def build_deletion_in(namespace, number, by="argo", size=50_000):
    name = f"{namespace}-{number}"
    place = ObjectLocation("", "v1", "configmaps", namespace, name)
    return build_entry(name, by, number, place=place, size=size)


@pytest.mark.parametrize("busy", [["b"], ["b", "c", "d"]], ids=str)
def test_tenants_of_one_account_do_not_evict_each_other(busy):
    entries = [build_deletion_in("a", 0, size=10), build_deletion_in("b", 0, "alice", 100_000)]
    entries += [build_deletion_in(name, number) for name in busy for number in range(1, 9)]
    evicted = [entry for entry, _ in evict_without_free_space(entries, SMALL)]
    assert {(each.username, each.place.namespace) for each in evicted} == {
        ("argo", name) for name in busy
    }
    assert evicted[0].name.endswith("-1")


def build_prune(namespace, count, second, **header):
    entries = []
    for number in range(count):
        name = f"{namespace}-{second}-{number}"
        place = ObjectLocation("", "v1", "configmaps", namespace, name)
        entries.append(build_entry(name, "argo", second, place=place, size=500, **header))
    return entries


def build_previews(first_second=0):
    """They nearly fill the pool."""
    entries = []
    for number in range(98):
        entries += build_prune(f"preview-{number}", 50, first_second + number)
    return entries


@pytest.mark.parametrize(
    "prune",
    [
        pytest.param(build_prune("prod", 300, 100), id="a namespace"),
        pytest.param(build_prune("prod", 620, 100), id="an eighth of the pool"),
        pytest.param(build_prune("", 300, 100, is_cluster_copy=True), id="cluster-scoped"),
        pytest.param(build_prune("preview-0", 300, 100), id="a name that was used before"),
        pytest.param(
            [*build_prune("prod", 500, 100), *build_prune("bank", 500, 100)], id="two namespaces"
        ),
    ],
)
def test_new_prune_evicts_the_oldest_previews_of_its_account(prune):
    previews = build_previews()
    evictions = evict_without_free_space([*prune, *previews], DEFAULT_LIMITS)
    evicted = [entry for entry, _ in evictions]
    assert len(evicted) > 200
    assert [entry.at for entry in evicted] == [entry.at for entry in previews[: len(evicted)]]


def test_large_prune_evicts_other_namespaces_only_for_an_eighth_of_the_pool():
    entries = [*build_previews(), *build_prune("flood", 5000, 100)]
    evicted = {entry for entry, _ in evict_without_free_space(entries, DEFAULT_LIMITS)}
    left = [entry.place.namespace for entry in entries if entry not in evicted]
    assert (left.count("flood"), len(left)) == (624, 4999)


def build_deleted_crd(namespaces, count, second):
    place = ObjectLocation("apiextensions.k8s.io", "v1", "customresourcedefinitions", "", "crd")
    objects = []
    for namespace in namespaces:
        objects += build_prune(namespace, count, second, is_cluster_copy=True, owners=("crd",))
    header = {"size": 5000, "is_cluster_copy": True, "object_count": len(objects)}
    return [build_entry("crd", "argo", second, place=place, **header), *objects]


def test_objects_of_a_new_crd_deletion_count_in_their_own_namespaces():
    accident = build_deleted_crd("abcdefghij", 100, 100)
    evictions = evict_without_free_space([*accident, *build_previews()], DEFAULT_LIMITS)
    assert {entry.place.namespace.partition("-")[0] for entry, _ in evictions} == {"preview"}


def test_crd_is_evicted_after_its_objects():
    accident = build_deleted_crd("abcdefghij", 20, 0)
    evictions = evict_without_free_space([*accident, *build_previews(1)], DEFAULT_LIMITS)
    assert {entry.owners for entry, _ in evictions} == {("crd",)}


def test_eviction_of_a_crds_object_is_noted_for_its_namespace_and_for_the_crd(harness):
    _, entry = build_deleted_crd(["shop"], 1, 0)
    store(harness, [entry._replace(size=2 * MIB)])
    prune(harness)
    assert set(read_reach(harness)["always"]) == {"/argo", "shop/argo"}


def store(harness, entries):
    now = harness.replica.clock.now()
    for entry in entries:
        created = entry.created and now - (entry.at - entry.created)
        metadata = entry._replace(at=now, until=now + HOUR, created=created).metadata()
        harness.world.create("configmaps", metadata.pop("name"), namespace=STORE, **metadata)


def read_reach(harness):
    return parse_json(harness.world.get("configmaps", "reach", namespace=STORE)["data"]["reach"])


@pytest.mark.parametrize(("ordinary", "always_recorded"), [(500, 0), (0, 1300), (300, 1300)])
def test_pass_notes_only_the_evictions_that_it_carries_out_and_the_next_follows_at_once(
    harness, ordinary, always_recorded
):
    """Each entry has its own namespace, so each planned eviction would be noted."""
    entries = [build_deletion_in(f"a-{number}", 0, size=0) for number in range(always_recorded)]
    others = [build_deletion_in(f"o-{number}", 0, size=0) for number in range(ordinary)]
    entries += [entry._replace(always=False) for entry in others]
    store(harness, entries)
    operator = prune(harness)
    left = {entry.name for entry in list_entries(harness)}
    gone = {f"{entry.place.namespace}/argo" for entry in entries if entry.name not in left}
    reach = read_reach(harness)
    assert len(gone) == 300
    assert {*reach.get("namespaces", ()), *reach.get("always", ())} == gone
    operator.reconcile_once(operator.pruner)
    assert len(list_entries(harness)) < len(left)


@pytest.mark.parametrize(
    ("days", "is_effect", "section"),
    [(29, False, "routine"), (30, False, "always"), (1, True, "always")],
)
def test_eviction_is_noted_as_routine_only_for_a_short_lived_object_without_a_cause(
    harness, days, is_effect, section
):
    created = NOW - timedelta(days=days)
    if is_effect:
        effect = build_entry("effect", created=created, size=2 * MIB, owners=("root",))
        store(harness, [build_entry("root", "argo", created=created), effect])
    else:
        store(harness, [build_entry("root", "argo", created=created, size=2 * MIB)])
    prune(harness)
    assert {name: list(times) for name, times in read_reach(harness).items()} == {
        section: ["shop/argo"]
    }


def test_of_equal_namespaces_the_oldest_is_evicted():
    entries = [build_deletion_in(f"preview-{number}", number) for number in range(6)]
    assert [each for each, _ in evict_without_free_space(entries, SMALL)] == entries[:1]


@pytest.mark.parametrize(
    ("by", "second", "link", "is_effect"),
    [
        (COLLECTOR, -1, {"owners": ("root",)}, True),
        ("alice", -1, {"owners": ("root",)}, False),
        ("operator", 1, {"owners": ("root",)}, True),
        (COLLECTOR, 7200, {"owners": ("root",)}, False),
        (COLLECTOR, 7200, {"namespace_uid": "root"}, True),
        (COLLECTOR, -60, {"namespace_uid": "root"}, False),
    ],
)
def test_effect_follows_its_cause(by, second, link, is_effect):
    root = build_entry("root", "argo")
    other = build_entry("other", by, second, **link)
    assert (other in Cascades([root, other]).expand([root])) == is_effect


def test_objects_that_own_each_other_are_expanded_and_evicted():
    entries = [build_entry(name, owners=(owner,), size=MIB) for name, owner in ("ab", "ba")]
    assert Cascades(entries).expand(entries[:1]) == entries
    assert len(list(evict_without_free_space(entries, SMALL))) == 2


def test_entry_takes_no_space_from_an_approved_deletion():
    scope = ApprovedDeletionScope(frozenset({"root"}), KIRO, NOW, NOW + HOUR, unused=False)
    entry = build_entry("key", namespace_uid="root")
    assert scope.includes_history_entry(entry._replace(always=False))
    assert not scope.includes_history_entry(entry)


def build_snapshot(*, deleting="", **spec):
    environment = replace(DEFAULT, **{"record_deletions": RecordDeletions.ALWAYS, **spec})
    tiers = {"shop": "a", "bank": "a", "kube-system": "a", "countersign": "a", "other": "b"}
    namespaces = {
        name: Namespace(Meta(name, deleting=name == deleting), {"tier": tier}, {}, "")
        for name, tier in tiers.items()
    }
    return Snapshot(Cluster("test", "uid"), environments={"a": environment}, namespaces=namespaces)


def test_namespace_that_is_being_deleted_outlasts_its_environment():
    scope = AlwaysScope()
    selected = build_snapshot(selector=Selector({"tier": "a"}))
    assert scope.update(selected, "countersign", NOW) == ({"shop", "bank"}, False)
    off = build_snapshot(record_deletions=RecordDeletions.ON_APPROVAL, deleting="shop")
    assert scope.update(off, "countersign", NOW + MINUTE) == ({"shop"}, False)
    assert not AlwaysScope().update(off, "countersign", NOW).names


def test_environment_without_a_selector_covers_future_namespaces():
    found = AlwaysScope().update(build_snapshot(exclude=("other",)), "countersign", NOW)
    assert found == ({"other", "kube-system", "countersign", STORE}, True)


def test_webhook_entry_gets_only_deletions_of_lasting_objects_in_its_namespaces():
    entry = build_always_webhook(SITE, ["apps"], NamespaceSet(frozenset({"shop"})), "/")
    entry = adapt_to_bursts(entry, is_webhook_away=False)
    labels = {"kubernetes.io/metadata.name": "shop"}
    owned = {"metadata": {"labels": labels, "ownerReferences": [{"controller": True}]}}

    def list_called(resource, operation="DELETE", **more):
        request = build_request(operation, resource, None, owned, user=COLLECTOR, **more)
        return list_called_webhooks(SimpleNamespace(body={"webhooks": [entry]}), request)

    assert list_called("secrets") == list_called("deployments", group="apps") == ["always"]
    assert list_called("namespaces") == ["always"]
    assert list_called("secrets", "UPDATE") == list_called("secrets", place="other") == []
    assert list_called("pods") == list_called("replicasets", group="apps") == []
