"""Selects the first copies, and measures each agent's share of the history for them.

An entry's header says what the write destroyed of an object that the agent did not create: the
whole object, or a set of its fields (destruction.py). Of the entries with the same agent, object
and destroyed part, one is the first copy, and is never evicted (docs/reference/change-history.md,
First copies). An agent whose first copies fill its share may destroy nothing more. The operator
adds them up, and lists those agents in a ConfigMap that the webhook reads.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from typing import Final

from countersign.api.names import GROUP
from countersign.features.undo.history.entry import CREATE, WHOLE_OBJECT, HistoryEntry
from countersign.features.undo.history.eviction import (
    AGENT_SHARE,
    HistoryLimits,
    compute_entry_storage_cost,
)
from countersign.kube.api import Api, ApiError, Clock, NotFoundError
from countersign.kube.document import Json, JsonObject, get_string

SHARES: Final = "shares"
"""The name of the ConfigMap that lists the agents whose share is full."""
_FULL_KEY: Final = f"{GROUP}/full-shares"

# The part of the history's size that the first copies of all agents together may fill. It is small
# enough for them to fit into the pool of deletions (eviction.py).
_ALL_AGENTS: Final = 1 / 4
_CACHE_SECONDS: Final = 2.0
_READ_TIMEOUT: Final = 0.5


def select_first_copies(entries: Iterable[HistoryEntry]) -> list[HistoryEntry]:
    """Return the oldest entry for each agent, object and destroyed part.

    For deletions it is the newest entry instead, since the earlier attempts must have failed.
    """
    oldest_first = sorted(entries, key=lambda entry: entry.at)
    # The webhook may have looked for the entry of a creation just before it was written.
    created = {(entry.author, entry.uid) for entry in oldest_first if entry.operation == CREATE}
    found: dict[tuple[str, str, str], HistoryEntry] = {}
    for entry in oldest_first:
        if not entry.destroys or (entry.author, entry.uid) in created:
            continue
        key = (entry.author, entry.uid, entry.destroys)
        if key not in found or entry.destroys == WHOLE_OBJECT:
            found[key] = entry
    return list(found.values())


def measure_shares(first_copies: Iterable[HistoryEntry], limits: HistoryLimits) -> dict[str, float]:
    """Return how full each agent's share is; 1 is full.

    If all agents together need too much space, it is divided equally. So no agent can use up the
    part that is due to another.
    """
    used = Counter[str]()
    for entry in first_copies:
        used[entry.author] += compute_entry_storage_cost(entry, limits)
    total = limits.max_bytes * _ALL_AGENTS
    shares = {}
    for agent, size in used.items():
        of_own_limit = size / (limits.max_bytes * AGENT_SHARE)
        # This reaches 1 only if both hold: all agents together have filled `total`, and this agent
        # has used at least its equal part of that.
        of_equal_part = min(size * len(used), used.total()) / total
        shares[agent] = max(of_own_limit, of_equal_part)
    return shares


def list_full_shares(shares: Mapping[str, float]) -> frozenset[str]:
    return frozenset(agent for agent, used in shares.items() if used >= 1)


def build_shares_config_map(full: Collection[str]) -> Json:
    """Build `SHARES`. An annotation lists the agents, as the operator watches only metadata."""
    metadata = {"name": SHARES, "annotations": {_FULL_KEY: ",".join(sorted(full))}}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}


def parse_full_shares(config_map: JsonObject) -> frozenset[str]:
    listed = get_string(config_map, "metadata", "annotations", _FULL_KEY)
    return frozenset(listed.split(",")) - {""}


class FullShares:
    """The webhook's view of the ConfigMap `SHARES` in the namespace `store`."""

    def __init__(self, api: Api, clock: Clock, *, store: str) -> None:
        self._api = api
        self._clock = clock
        self._path = f"/api/v1/namespaces/{store}/configmaps/{SHARES}"
        self._full: frozenset[str] = frozenset()
        self._read_at: float | None = None

    async def is_full(self, agent: str) -> bool:
        """Whether the agent's share is full, according to the last list that could be read."""
        now = self._clock.monotonic()
        if self._read_at is None or now >= self._read_at + _CACHE_SECONDS:
            self._read_at = now
            with suppress(ApiError):
                self._full = await self._read()
        return agent in self._full

    async def _read(self) -> frozenset[str]:
        try:
            return parse_full_shares(await self._api.get(self._path, timeout=_READ_TIMEOUT))
        except NotFoundError:
            return frozenset()
