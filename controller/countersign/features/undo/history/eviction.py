"""Selects the history entries to evict when the store reaches its size limit.

The store has several pools, each with its own limit. In a full pool, entries are evicted from the
agent or the approved deletion that uses the most space. First copies take up space in their pool,
but are never evicted (shares.py). Only the pool ALWAYS may also use what the others leave free.
"""

from collections import Counter, defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import Final, NamedTuple

from countersign.features.undo.history.cascades import Cascades
from countersign.features.undo.history.entry import (
    ALWAYS,
    CONNECT,
    DELETE,
    UNKNOWN_USER,
    HistoryEntry,
)
from countersign.kube.document import JsonObject, get_string_map

# The names of the pools. SIGNED has the entries of approved deletions, and UPDATES also has
# creations. The entries of `recordDeletions: Always` have the pool ALWAYS.
SIGNED, DELETIONS, UPDATES = "signed", "deletions", "updates"
CONNECTIONS: Final = "connections"
BY_NAMESPACE: Final = "namespaces"
"""The key in `REACH` for the times of DELETIONS and UPDATES by namespace. It names no pool."""
ROUTINE: Final = "routine"
"""The key in `REACH` for the times of those entries of ALWAYS that began a cascade, and whose
object was short-lived. Evicting one takes nothing from a cascade whose first entry is still there.
"""
UNKNOWN_DELETER: Final = "an unknown user"
"""The `Eviction.user` of a deletion that admission never saw."""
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
_SMALL_NAMESPACE: Final = 1 / 8
"""Up to this part of the pool ALWAYS, a namespace is evicted by its age, and not by its size.

Otherwise, in a pool full of old preview namespaces, a new prune would be cut to the size of one.
"""
# Larger than that, or a tenant with some usernames could make the crowd the largest user, and still
# have only a small namespace in it.
_SMALL_USER: Final = 2 * _SMALL_NAMESPACE
LONG_LIFETIME: Final = timedelta(days=30)
"""An object is *short-lived* if it was deleted before it reached this age."""
# the size in bytes of a history ConfigMap or Secret without its payload
_OBJECT_OVERHEAD: Final = 1500
# A header up to this size in bytes is part of that overhead. Most have about 500.
_ORDINARY_HEADER: Final = 1200
_LARGE_ENTRY_BYTES: Final = 16 * 1024


class HistoryLimits(NamedTuple):
    """The size of the store.

    The number of entries is limited too, since each one costs memory in the operator, and in every
    controller that caches all ConfigMaps or Secrets of the cluster.
    """

    max_bytes: int
    max_entries: int


class Eviction(NamedTuple):
    """The time of a user's newest evicted entry in one pool, as the ConfigMap `REACH` has it.

    `namespace` is "" for cluster-scoped objects, and in the pools that do not distinguish
    namespaces. There, `user` is "" for the built-in controllers.
    """

    pool: str
    namespace: str
    user: str
    newest: datetime
    is_routine: bool = False
    """Whether this time of the pool ALWAYS is stored under ROUTINE."""


def compute_entry_storage_cost(entry: HistoryEntry, limits: HistoryLimits) -> int:
    """Return the number of bytes that an entry counts for.

    However small it is, it counts for at least the store's size divided by `max_entries`. Headers
    cost memory, so a large one counts for as many entries as ordinary ones would fit into it.
    """
    header = max(entry.header_size, _ORDINARY_HEADER)
    smallest = -(-limits.max_bytes // limits.max_entries)  # a division that rounds up
    return max(
        entry.size + header - _ORDINARY_HEADER + _OBJECT_OVERHEAD * (2 if entry.sealed else 1),
        smallest * header // _ORDINARY_HEADER,
    )


def choose_eviction_pool(entry: HistoryEntry, deletion_record_name: str) -> str:
    if deletion_record_name:
        return SIGNED
    return {DELETE: DELETIONS, CONNECT: CONNECTIONS}.get(entry.operation, UPDATES)


def select_history_entries_to_evict(
    entries: Iterable[tuple[HistoryEntry, str]],
    limits: HistoryLimits,
    first_copies: Container[str] = (),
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
            whose: _count_used_bytes(share, limits, first_copies) for whose, share in shares.items()
        }
        over = sum(taken.values()) - limits.max_bytes * _POOL_SHARES[pool]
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
            taken[whose] -= compute_entry_storage_cost(entry, limits)
            over -= compute_entry_storage_cost(entry, limits)
            yield entry, pool


def _count_used_bytes(
    entries: Iterable[HistoryEntry], limits: HistoryLimits, first_copies: Container[str]
) -> int:
    """Add up the bytes of these entries, counting first copies only up to one agent's share.

    An agent can exceed its share for some seconds, and that must not evict the entries of others.
    """
    first = 0
    others = 0
    for entry in entries:
        if entry.name in first_copies:
            first += compute_entry_storage_cost(entry, limits)
        else:
            others += compute_entry_storage_cost(entry, limits)
    return others + min(first, int(limits.max_bytes * AGENT_SHARE))


def _order_for_eviction(
    entries: Iterable[HistoryEntry], first_copies: Container[str]
) -> list[HistoryEntry]:
    """Return the entries that may be evicted, sorted so that the next to go comes last."""
    return sorted(
        (each for each in entries if each.name not in first_copies),
        key=lambda each: (
            max(each.size, each.header_size) < _LARGE_ENTRY_BYTES,
            bool(each.lost),
            each.at,
        ),
        reverse=True,
    )


def measure_lifetime(entry: HistoryEntry) -> timedelta:
    """Return how long the deleted object had existed, but at most LONG_LIFETIME.

    So no tenant can outrank an old object with older ones. An unknown lifetime counts as long.
    """
    if entry.created is None:
        return LONG_LIFETIME
    return min(max(entry.at - entry.created, timedelta()), LONG_LIFETIME)


def select_always_recorded_to_evict(
    entries: Sequence[HistoryEntry], limits: HistoryLimits
) -> Iterator[tuple[HistoryEntry, HistoryEntry]]:
    """Yield the entries of `recordDeletions: Always` to evict, each with the root of its cascade.

    A cascade counts for the user who began it. Entries are evicted from the user who takes the most
    space, in the namespace where that user takes most, since the tenants of a GitOps tool share its
    account. All cluster-scoped objects count as the namespace "".

    The oldest cascade there goes first. But it counts as later by the longest lifetime among its
    objects, so that routine deletions go before an accident. The short-lived cascades of all small
    users count for one user, the *crowd*, since each CI run may have its own username.

    Ordinary `entries` are not evicted here, but the space that they take limits the pool's size.
    """
    pool = [each for each in entries if each.always]
    costs = {each.name: compute_entry_storage_cost(each, limits) for each in pool}
    taken = sum(compute_entry_storage_cost(entry, limits) for entry in entries if not entry.always)
    total = limits.max_bytes * sum(_POOL_SHARES.values())
    size = max(limits.max_bytes * _POOL_SHARES[ALWAYS], total - taken)
    over = sum(costs.values()) - size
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
    lifetimes = {root.name: measure_lifetime(root) for root in roots.values()}
    used_by_author = Counter[str]()
    for entry in pool:
        root = roots[entry.name]
        lifetimes[root.name] = max(lifetimes[root.name], measure_lifetime(entry))
        used_by_author[root.author] += costs[entry.name]
    # Within a cascade, its causes go last, since they connect the rest. So does a CRD, which has
    # the same time as its objects.
    pool.sort(
        key=lambda each: (
            roots[each.name].at.timestamp() + lifetimes[roots[each.name].name].total_seconds(),
            bool(each.object_count),
            roots[each.name] is each,
            cascades.has_effects(each),
            -each.size,
        )
    )
    # For each user and namespace, the positions in `pool`. The entry to evict next comes last.
    # The crowd is the user None.
    queues: defaultdict[str | None, dict[str, list[int]]] = defaultdict(dict)
    by_user = Counter[str | None]()
    by_namespace: defaultdict[str | None, Counter[str]] = defaultdict(Counter)
    for position, entry in reversed(list(enumerate(pool))):
        root = roots[entry.name]
        is_small = used_by_author[root.author] <= size * _SMALL_USER
        user = None if is_small and lifetimes[root.name] < LONG_LIFETIME else root.author
        namespace = entry.place.effective_namespace
        queues[user].setdefault(namespace, []).append(position)
        by_user[user] += costs[entry.name]
        by_namespace[user][namespace] += costs[entry.name]
    while over > 0:
        user = max(by_user, key=by_user.__getitem__)
        namespace = _choose_namespace(queues[user], by_namespace[user], size * _SMALL_NAMESPACE)
        entry = pool[queues[user][namespace].pop()]
        if not queues[user][namespace]:
            del queues[user][namespace]
        by_user[user] -= costs[entry.name]
        by_namespace[user][namespace] -= costs[entry.name]
        over -= costs[entry.name]
        yield entry, roots[entry.name]


def _choose_namespace(
    queues: Mapping[str, Sequence[int]], used_bytes: Mapping[str, int], small_bytes: float
) -> str:
    """Return the namespace to evict from next, which is the one that uses the most bytes.

    All up to `small_bytes` count as equal. Of equal ones, that with the first position is chosen.
    """
    return max(queues, key=lambda name: (max(used_bytes[name], small_bytes), -queues[name][-1]))


def build_eviction_key(namespace: str, username: str) -> str:
    """Return the key in `REACH` for the time of the newest change or cascade to lose an entry."""
    return f"{namespace}/{username.casefold()}"


def parse_evictions(reach: JsonObject) -> list[Eviction]:
    evictions = []
    for section in (SIGNED, DELETIONS, UPDATES, BY_NAMESPACE, ALWAYS, ROUTINE):
        pool = ALWAYS if section == ROUTINE else section
        for key, time in get_string_map(reach, section).items():
            namespace = ""
            user = key
            if pool in (BY_NAMESPACE, ALWAYS):
                namespace, _, user = key.partition("/")
            if pool == ALWAYS and user == UNKNOWN_USER:
                user = UNKNOWN_DELETER
            with suppress(ValueError, OverflowError):
                newest = datetime.fromisoformat(time).astimezone(UTC)
                evictions.append(Eviction(pool, namespace, user, newest, section == ROUTINE))
    return evictions
