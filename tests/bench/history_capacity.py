"""`python -m tests.bench history-capacity` measures how many changes a week the history holds, and
what they take in etcd. `history-memory` measures the memory that a full history needs, and
`accident-memory` does so for one that `recordDeletions: Always` has filled alone.

An agent works for one simulated day on a real API server, and its entries are then multiplied.
"""

import base64
import itertools
import os
import sys
import time
import uuid
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from unittest.mock import patch

from countersign.api.names import LABEL_HISTORY
from countersign.features.undo.history.entry import (
    BODY_KEY,
    CONNECT,
    DELETE,
    REACH,
    UPDATE,
    HistoryEntry,
    parse_history_entry,
)
from countersign.features.undo.history.eviction import (
    HistoryLimits,
    select_history_entries_to_evict,
)
from countersign.features.undo.history.storage import (
    build_entry_config_map,
    build_secret_for_entry_body,
    generate_entry_name,
)
from tests.bench import history, large
from tests.bench.bystanders import set_always_values, start_control_plane
from tests.bench.etcd import put_into_etcd
from tests.bench.measuring import peak_megabytes, report_figure
from tests.bench.stored_log import read_etcd_mib
from tests.controlplane import localbackend, processes, waiting
from tests.controlplane.api import Json, path
from tests.controlplane.cluster import Cluster
from tests.controlplane.progress import Progress

_MAX_ENTRIES = (20_000, 50_000)  # the default and the maximum of the chart
_STORE = "countersign-history"
_CONFIG_MAPS = path("configmaps", namespace=_STORE)
_SECRETS = path("secrets", namespace=_STORE)
_SIZES_MIB = (128, 512, 1000)
_NAMESPACES = 200
_MOST_DAYS = 1000
_SMALL_ENTRIES = 5000
# Operations, and whether `recordDeletions: Always` recorded them, in the proportions of the pools.
_MIX = [(UPDATE, False)] * 10 + [(DELETE, False)] * 5 + [(DELETE, True)] * 5 + [(CONNECT, False)]
# All pools together, in twentieths of `history.maxEntries`. The mix lacks approved deletions.
_ALL_POOLS = len(_MIX) + 5

Copy = tuple[HistoryEntry, bytes]
"""An entry and its compressed body."""


def capacity_main() -> int:
    with _start_cluster() as (cluster, day):
        _report_capacity(day)
        _report_etcd(cluster, day)
    return 0


def memory_main() -> int:
    with _start_cluster() as (cluster, day):
        total = max(_MAX_ENTRIES) * _ALL_POOLS // 20
        _write_entries(cluster, itertools.islice(_generate_small_entries(day), total - len(day)))
        print(f"\nmaxEntries {max(_MAX_ENTRIES)} allows {total} entries.")
        _start_evicting_operator(cluster, int(0.995 * total * 20 / len(_MIX)))
        time.sleep(60)  # The peak rises over the first prunes.
        for process in ("webhook", "operator"):
            peak = peak_megabytes(large.read_pid(process))
            report_figure(f"the {process}'s peak memory", peak, large.MEMORY_LIMIT, "MiB")
    return 0


def accident_memory_main() -> int:
    max_entries = int(os.environ.get("BENCH_MAX_ENTRIES", max(_MAX_ENTRIES)))
    total = max_entries * _ALL_POOLS // 20
    written = int(1.005 * total)
    with _start_cluster() as (cluster, day):
        deletions = _generate_small_entries(day, [(DELETE, True)])
        _write_entries(cluster, itertools.islice(deletions, written))
        print(f"\nmaxEntries {max_entries} allows {total} entries. {written} deletions are stored.")
        _start_evicting_operator(cluster, max_entries)
        set_always_values(large.LAYOUT)
        time.sleep(60)  # The peak rises over the first prunes.
        remaining = history.count_config_maps(cluster)
        is_full = 0.99 * total < remaining < written
        print(f"  {remaining} remain, which {'matches' if is_full else 'MISSES'} the store's size")
        return int(large.misses_memory_limit() or not is_full)


@contextmanager
def _start_cluster() -> Iterator[tuple[Cluster, list[Copy]]]:
    with start_control_plane("countersign", Progress(sys.stderr), agents=0):
        cluster = Cluster.current(large.LAYOUT)
        try:
            day = _read_day(cluster)
            # The garbage collector would delete the Secrets, whose owners' UIDs are made up.
            processes.stop(large.LAYOUT.run / "kube-controller-manager")
            cluster.stop_operator()
            yield cluster, day
        finally:
            cluster.close()


def _read_day(cluster: Cluster) -> list[Copy]:
    day = []
    for config_map in history.record_day(cluster):
        if entry := parse_history_entry(config_map):
            data = config_map.get("binaryData", {})
            if entry.sealed:
                data = cluster.api.get(f"{_SECRETS}/{entry.name}")["data"]
            day.append((entry, base64.b64decode(data.get(BODY_KEY, ""))))
    return day


def _vary(entry: HistoryEntry, number: int) -> HistoryEntry:
    """Returns the same change to another object. The operator shares equal strings."""
    namespace = number % _NAMESPACES
    return entry._replace(
        name=generate_entry_name(),
        place=entry.place._replace(
            namespace=f"preview-{namespace}", name=f"{entry.place.name}-{number}"
        ),
        uid=str(uuid.uuid4()),
        namespace_uid=str(uuid.UUID(int=namespace)),
        agents=(f"agent-{number % history.AGENTS}",),
    )


def _count_days_that_fit(day: Sequence[Copy], limits: HistoryLimits) -> int:
    """Returns how many days of one agent the history holds before it evicts an entry."""
    entries = [(entry, "") for entry, _ in day]

    def evicts(days: int) -> bool:
        return any(select_history_entries_to_evict(entries * days, limits))

    return bisect_left(range(1, _MOST_DAYS), True, key=evicts)


def _report_capacity(day: Sequence[Copy]) -> None:
    print(f"\nA day of one agent has {len(day)} changes.\n\n  maxEntries  sizeMiB  changes  agents")
    for max_entries, mib in itertools.product(_MAX_ENTRIES, _SIZES_MIB):
        days = _count_days_that_fit(day, HistoryLimits(mib * 2**20, max_entries))
        print(f"  {max_entries:>10} {mib:>8} {days * len(day):>8} {days / 7:>7.1f}", flush=True)


def _build_objects(entry: HistoryEntry, body: bytes) -> Iterator[large.Creation]:
    config_map = build_entry_config_map(entry, body, "default", {})
    yield _CONFIG_MAPS, config_map
    if entry.sealed:
        owner = {"metadata": {"name": entry.name, "uid": str(uuid.uuid4())}}
        yield _SECRETS, build_secret_for_entry_body(owner, body, {})


def _report_etcd(cluster: Cluster, day: Sequence[Copy]) -> None:
    week = day * _count_days_that_fit(day, history.DEFAULT_LIMITS)
    mixed: list[large.Creation] = []
    for number, (entry, body) in enumerate(week):
        mixed += _build_objects(_vary(entry, number), body)
    small = itertools.islice(_generate_small_entries(day), _SMALL_ENTRIES)
    for what, objects in (
        (f"{len(week)} such changes", mixed),
        (f"{_SMALL_ENTRIES} small ones", small),
    ):
        before = read_etcd_mib(cluster)
        large.create_objects(objects)
        grown = read_etcd_mib(cluster) - before
        print(f"{what} have added {grown:.1f} MiB to etcd's database.", flush=True)


def _generate_small_entries(
    day: Sequence[Copy], mix: Sequence[tuple[str, bool]] = _MIX
) -> Iterator[large.Creation]:
    """The operator reads only the ConfigMaps' metadata, so none of these has a Secret."""
    deployments = {
        entry.operation: (entry, body)
        for entry, body in day
        if entry.place.resource == "deployments" and not entry.sealed
    }
    for number, (operation, is_always) in enumerate(itertools.cycle(mix)):
        entry, body = deployments.get(operation, (deployments[UPDATE][0], b""))
        entry = entry._replace(operation=operation, always=is_always, size=len(body), destroys="")
        yield from _build_objects(_vary(entry, number), body)


def _write_entries(cluster: Cluster, config_maps: Iterator[large.Creation]) -> None:
    """Each gets the metadata that the API server has added to a real entry."""
    [real] = cluster.api.list(_CONFIG_MAPS, labelSelector=LABEL_HISTORY, limit=1)
    del real["metadata"]["resourceVersion"]

    def complete(config_map: Json) -> Json:
        metadata = real["metadata"] | config_map["metadata"] | {"uid": str(uuid.uuid4())}
        return config_map | {"metadata": metadata}

    put_into_etcd(complete(config_map) for _, config_map in config_maps)


@patch.object(localbackend, "PROCESS_READY_WITHIN", 300.0)
def _start_evicting_operator(cluster: Cluster, limit: int) -> None:
    """`limit` is its `maxEntries`, which must be a little too low, so that it also evicts."""
    reach = f"{_CONFIG_MAPS}/{REACH}"
    began = time.monotonic()
    cluster.start_operator(
        COUNTERSIGN_HISTORY_MAX_ENTRIES=str(limit), COUNTERSIGN_HISTORY_MIB="1000"
    )
    waiting.until(lambda: cluster.api.exists(reach), "the operator was to evict", timeout=180)
    print(f"  The operator started in {time.monotonic() - began:.0f} s.", flush=True)
