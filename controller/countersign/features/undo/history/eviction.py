"""Selects the history entries to evict when the store reaches its size limit.

The store has several pools, each with its own limit. In a full pool, entries are evicted from the
agent or the approved deletion that uses the most space. First copies take up space in their pool,
but are never evicted (shares.py).
"""

from collections import Counter, defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from typing import Final, NamedTuple

from countersign.features.undo.history.cascades import Cascades
from countersign.features.undo.history.entry import ALWAYS, CONNECT, DELETE, HistoryEntry
from countersign.kube.document import JsonObject, get_string_map

SIGNED, DELETIONS, UPDATES = "signed", "deletions", "updates"
CONNECTIONS: Final = "connections"
BY_NAMESPACE: Final = "namespaces"
"""Not a pool. Under this name, `REACH` has the times of DELETIONS and UPDATES for each namespace."""
_POOL_SHARES: Final[Mapping[str, float]] = {
    SIGNED: 1 / 4,
    DELETIONS: 1 / 4,
    UPDATES: 1 / 2,
    # in addition to the store's size
    CONNECTIONS: 1 / 20,
    ALWAYS: 1 / 4,
}
AGENT_SHARE: Final = 1 / 16
"""The part of the store that one agent's first copies may fill."""
# the size in bytes of a history ConfigMap or Secret without its payload
_OBJECT_OVERHEAD: Final = 1500
MAX_ENTRIES: Final = 20_000
"""The number of entries is limited too.

Many controllers cache every ConfigMap or Secret of the cluster, and each one costs them memory.
"""
_LARGE_ENTRY_BYTES: Final = 16 * 1024


class Eviction(NamedTuple):
    """One time in `REACH`. `namespace` is "" in the pools that do not distinguish namespaces."""

    pool: str
    namespace: str
    user: str
    newest: datetime


def compute_entry_storage_cost(entry: HistoryEntry, history_max_bytes: int) -> int:
    """Return the number of bytes that an entry counts for.

    However small it is, it counts for at least the store's size divided by `MAX_ENTRIES`.
    """
    return max(
        entry.size + _OBJECT_OVERHEAD * (2 if entry.sealed else 1),
        -(-history_max_bytes // MAX_ENTRIES),
    )


def choose_eviction_pool(entry: HistoryEntry, deletion_record_name: str) -> str:
    if deletion_record_name:
        return SIGNED
    return {DELETE: DELETIONS, CONNECT: CONNECTIONS}.get(entry.operation, UPDATES)


def select_history_entries_to_evict(
    entries: Iterable[tuple[HistoryEntry, str]], max_bytes: int, first_copies: Container[str] = ()
) -> Iterator[tuple[HistoryEntry, str]]:
    """Yield the entries to evict, each with its pool.

    `entries` pairs each entry with the name of the record of its approved deletion, or "".
    `first_copies` are names of entries.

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
            whose: _count_used_bytes(share, max_bytes, first_copies)
            for whose, share in shares.items()
        }
        over = sum(taken.values()) - max_bytes * _POOL_SHARES[pool]
        if over <= 0:
            continue
        queues = {
            whose: queue
            for whose, share in shares.items()
            if (queue := _order_for_eviction(share, first_copies))
        }
        while over > 0 and queues:
            whose = max(queues, key=taken.__getitem__)
            entry = queues[whose].pop()
            if not queues[whose]:
                del queues[whose]
            taken[whose] -= compute_entry_storage_cost(entry, max_bytes)
            over -= compute_entry_storage_cost(entry, max_bytes)
            yield entry, pool


def _count_used_bytes(
    entries: Iterable[HistoryEntry], max_bytes: int, first_copies: Container[str]
) -> int:
    """Add up the bytes of these entries, counting first copies only up to one agent's share.

    An agent can exceed its share for some seconds, and that must not evict the entries of others.
    """
    first = 0
    others = 0
    for entry in entries:
        if entry.name in first_copies:
            first += compute_entry_storage_cost(entry, max_bytes)
        else:
            others += compute_entry_storage_cost(entry, max_bytes)
    return others + min(first, int(max_bytes * AGENT_SHARE))


def _order_for_eviction(
    entries: Iterable[HistoryEntry], first_copies: Container[str]
) -> list[HistoryEntry]:
    """The entry to evict next comes last."""
    return sorted(
        (each for each in entries if each.name not in first_copies),
        key=lambda each: (each.size < _LARGE_ENTRY_BYTES, bool(each.lost), each.at),
        reverse=True,
    )


def select_always_recorded_to_evict(
    entries: Sequence[HistoryEntry], max_bytes: int
) -> Iterator[tuple[HistoryEntry, HistoryEntry]]:
    """Yield the entries of `recordDeletions: Always` to evict, each with the root of its cascade.

    A cascade counts for whoever began it. The largest user loses first, in the namespace where it
    uses most, since the tenants of a GitOps tool share its account. The oldest cascade there goes
    first, so one time for each user and namespace says which deletions are incomplete.
    """
    pool = [each for each in entries if each.always]
    costs = {each.name: compute_entry_storage_cost(each, max_bytes) for each in pool}
    over = sum(costs.values()) - max_bytes * _POOL_SHARES[ALWAYS]
    if over <= 0:
        return
    # If both kinds of entry record one deletion, the one in this pool stands for it.
    copied = {(each.uid, each.username) for each in pool}
    cascades = Cascades(
        each for each in entries if each.always or (each.uid, each.username) not in copied
    )
    roots = {each.name: each for each in pool}
    for root in cascades.roots:
        roots |= {each.name: root for each in cascades.expand([root])}
    # Within a cascade, its causes go last, since they connect the rest.
    pool.sort(
        key=lambda each: (
            roots[each.name].at,
            roots[each.name] is each,
            cascades.has_effects(each),
            -each.size,
        )
    )
    queues: defaultdict[tuple[str, str], list[HistoryEntry]] = defaultdict(list)
    by_user = Counter[str]()
    by_namespace: defaultdict[str, Counter[str]] = defaultdict(Counter)
    for entry in reversed(pool):
        user = roots[entry.name].author
        namespace = roots[entry.name].place.effective_namespace
        queues[user, namespace].append(entry)
        by_user[user] += costs[entry.name]
        by_namespace[user][namespace] += costs[entry.name]
    while over > 0:
        user = max(by_user, key=by_user.__getitem__)
        # Of equal namespaces, `max` takes the first, which must be the one that was used longest ago.
        namespace = max(reversed(by_namespace[user]), key=by_namespace[user].__getitem__)
        entry = queues[user, namespace].pop()
        by_user[user] -= costs[entry.name]
        by_namespace[user][namespace] -= costs[entry.name]
        over -= costs[entry.name]
        yield entry, roots[entry.name]


def build_eviction_key(namespace: str, username: str) -> str:
    """Under this key, `REACH` has the time of the newest change or cascade that lost an entry."""
    return f"{namespace}/{username.casefold()}"


def parse_evictions(reach: JsonObject) -> list[Eviction]:
    """Leaves out approved deletions, since `undo` names each object that these have lost."""
    evictions = []
    for pool in (DELETIONS, UPDATES, BY_NAMESPACE, ALWAYS):
        for key, time in get_string_map(reach, pool).items():
            namespace = ""
            user = key
            if pool in (BY_NAMESPACE, ALWAYS):
                namespace, _, user = key.partition("/")
            with suppress(ValueError, OverflowError):
                newest = datetime.fromisoformat(time).astimezone(UTC)
                evictions.append(Eviction(pool, namespace, user, newest))
    return [eviction for eviction in evictions if eviction.user]
