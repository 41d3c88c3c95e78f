"""Tests how large headers count toward the history's limits, and what the operator caches."""

import asyncio

import pytest

from countersign.features.undo.history.entry import (
    DELETE,
    UPDATE,
    HistoryEntry,
    ObjectLocation,
    parse_history_entry,
)
from countersign.features.undo.history.eviction import (
    HistoryLimits,
    compute_entry_storage_cost,
    select_history_entries_to_evict,
)
from countersign.features.undo.history.pruner import parse_entry_for_cache
from countersign.features.undo.history.shares import measure_shares
from countersign.features.undo.history.storage import build_entry_config_map
from tests.features.undo.history._recorded import STORE
from tests.features.undo.volumes._retaining import DAY, reconcile_with_retention
from tests.support.objects import KIRO, MINUTE, NOW
from tests.support.operator import OperatorHarness

LIMITS = HistoryLimits(128 * 2**20, 20_000)
UID = "0" * 36
PADDED = {
    "long UID": {"owners": ("x" * 200_000,)},
    "many owners": {"owners": tuple(f"{number:036}" for number in range(5200))},
    "escaped name": {"name": "é" * 34_000},
}


def build_entry(number=0, name="reader", **fields):
    place = ObjectLocation("rbac.authorization.k8s.io", "v1", "roles", "payments", name)
    at = NOW + number * MINUTE / 1000
    entry = HistoryEntry(f"change-{number}", at, NOW + DAY, DELETE, place, UID, ("kiro",), KIRO)
    return entry._replace(**{"size": 100, "namespace_uid": UID, **fields})


def cache(entry):
    return parse_entry_for_cache({"metadata": entry.metadata()})


def start_operator(harness, entries):
    for entry in entries:
        stored = build_entry_config_map(entry, b"body", "default", {})
        asyncio.run(harness.api.create(f"/api/v1/namespaces/{STORE}/configmaps", stored))
    return OperatorHarness(harness.world)


@pytest.mark.parametrize("padding", PADDED.values(), ids=PADDED)
def test_huge_header_counts_toward_the_size_and_the_share_but_is_not_cached(padding):
    entry = cache(build_entry(**padding))
    assert compute_entry_storage_cost(entry, HistoryLimits(2**20, 50_000)) > 200_000
    assert measure_shares([entry] * 42, LIMITS)["kiro"] > 1
    assert len(repr(entry)) < 1500


@pytest.mark.parametrize("size", [100, 50_000])
def test_header_of_an_ordinary_entry_adds_nothing_to_its_cost(size):
    entry = build_entry(name="n" * 253, owners=(UID,) * 5, size=size, destroys="object")
    assert cache(entry)._replace(header_size=0) == entry
    assert compute_entry_storage_cost(cache(entry), LIMITS) == max(size + 1500, 6711)


def test_large_headers_count_toward_the_number_of_entries():
    entries = [cache(build_entry(number, owners=(UID,) * 100)) for number in range(10)]
    limits = HistoryLimits(2**30, max_entries=40)
    assert len(list(select_history_entries_to_evict([(e, "") for e in entries], limits))) >= 7


def test_cut_entry_still_has_the_last_owner_which_may_be_its_crd():
    assert cache(build_entry(owners=(*[UID] * 100, "crd"))).owners[-1] == "crd"


def test_rewritten_header_keeps_the_whole_name_and_all_owners(harness):
    first = build_entry(0, "n" * 300, operation=UPDATE, owners=(UID,) * 20, destroys="rules")
    operator = start_operator(harness, [first, build_entry(1, operation=UPDATE, size=900_000)])
    reconcile_with_retention(operator, after=MINUTE)
    operator.reconcile_once(operator.pruner)
    stored = map(parse_history_entry, harness.world.list_objects("configmaps", namespace=STORE))
    assert list(filter(None, stored)) == [first._replace(has_gap=True)]


def test_live_read_of_a_namespaces_entries_returns_all_of_them_cut(harness):
    operator = start_operator(harness, [build_entry(number, "n" * 300) for number in range(120)])
    found = asyncio.run(operator.pruner.fetch_namespace_history_entries("payments"))
    assert [len(entry.place.name) for entry in found] == [253] * 120
