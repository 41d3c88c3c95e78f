"""Which entries make room when the store is full.

The store has three pools, and none takes room from another. In a full pool, the agent or the signed
deletion that takes the most gives way.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from countersign.features.undo.history.entry import DELETE, Entry

SIGNED, DELETIONS, UPDATES = "signed", "deletions", "updates"
_PARTS: Final[Mapping[str, float]] = {SIGNED: 0.25, DELETIONS: 0.25, UPDATES: 0.5}
_FRAME: Final = 1500  # bytes of an object without its body
MOST_ENTRIES: Final = 20_000
"""Many controllers cache every ConfigMap or Secret of the cluster, and pay for each of them."""
_LARGE: Final = 16 * 1024


def weight(entry: Entry, size: int) -> int:
    """However small it is, an entry takes its share of a store with `MOST_ENTRIES`."""
    return max(entry.size + _FRAME * (2 if entry.sealed else 1), -(-size // MOST_ENTRIES))


def pool_of(entry: Entry, record: str) -> str:
    return SIGNED if record else DELETIONS if entry.operation == DELETE else UPDATES


def giving_way(entries: Iterable[tuple[Entry, str]], size: int) -> Iterator[tuple[Entry, str]]:
    """`entries`: each with the record of its signed deletion, or "". Yields entries with their
    pools.

    Large entries go before small ones, then the oldest first. So Helm's old releases do not push
    out a deleted key.
    """
    pools: defaultdict[str, defaultdict[str, list[Entry]]] = defaultdict(lambda: defaultdict(list))
    for entry, record in entries:
        pools[pool_of(entry, record)][record or entry.by].append(entry)
    for pool, shares in pools.items():
        taken = {
            whose: sum(weight(each, size) for each in share) for whose, share in shares.items()
        }
        over = sum(taken.values()) - size * _PARTS[pool]
        for share in shares.values() if over > 0 else ():
            share.sort(
                key=lambda each: (each.size < _LARGE, bool(each.lost), each.at), reverse=True
            )
        while over > 0:
            whose = max(taken, key=taken.__getitem__)
            entry = shares[whose].pop()
            taken[whose] -= weight(entry, size)
            over -= weight(entry, size)
            yield entry, pool
