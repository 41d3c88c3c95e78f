"""Selects the history entries to evict when the store reaches its size limit.

The store has three pools, each with its own limit. In a full pool, entries are evicted from the
agent or the approved deletion that uses the most space.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from countersign.features.undo.history.entry import DELETE, HistoryEntry

SIGNED, DELETIONS, UPDATES = "signed", "deletions", "updates"
_POOL_SHARES: Final[Mapping[str, float]] = {SIGNED: 0.25, DELETIONS: 0.25, UPDATES: 0.5}
# the size in bytes of a history ConfigMap or Secret without its payload
_OBJECT_OVERHEAD: Final = 1500
MAX_ENTRIES: Final = 20_000
"""The number of entries is limited too, since many controllers cache every ConfigMap or Secret of
the cluster, and each one costs them memory.
"""
_LARGE_ENTRY_BYTES: Final = 16 * 1024


def compute_entry_storage_cost(entry: HistoryEntry, history_max_bytes: int) -> int:
    """The bytes that an entry counts for. However small it is, it counts for at least one
    `MAX_ENTRIES`th of the store.
    """
    return max(
        entry.size + _OBJECT_OVERHEAD * (2 if entry.sealed else 1),
        -(-history_max_bytes // MAX_ENTRIES),
    )


def choose_eviction_pool(entry: HistoryEntry, deletion_record_name: str) -> str:
    return SIGNED if deletion_record_name else DELETIONS if entry.operation == DELETE else UPDATES


def select_history_entries_to_evict(
    entries: Iterable[tuple[HistoryEntry, str]], max_bytes: int
) -> Iterator[tuple[HistoryEntry, str]]:
    """Yield the entries to evict, each with its pool. `entries` pairs each entry with the record of
    its approved deletion, or "".

    Large entries are evicted before small ones, then the oldest first. So Helm's old releases do
    not push out a deleted key.
    """
    pools: defaultdict[str, defaultdict[str, list[HistoryEntry]]] = defaultdict(
        lambda: defaultdict(list)
    )
    for entry, record in entries:
        pools[choose_eviction_pool(entry, record)][record or entry.author].append(entry)
    for pool, shares in pools.items():
        taken = {
            whose: sum(compute_entry_storage_cost(each, max_bytes) for each in share)
            for whose, share in shares.items()
        }
        over = sum(taken.values()) - max_bytes * _POOL_SHARES[pool]
        for share in shares.values() if over > 0 else ():
            share.sort(
                key=lambda each: (each.size < _LARGE_ENTRY_BYTES, bool(each.lost), each.at),
                reverse=True,
            )
        while over > 0:
            whose = max(taken, key=taken.__getitem__)
            entry = shares[whose].pop()
            taken[whose] -= compute_entry_storage_cost(entry, max_bytes)
            over -= compute_entry_storage_cost(entry, max_bytes)
            yield entry, pool
