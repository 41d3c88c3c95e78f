"""`python -m tests.bench list` measures the list of `undo`, and how it grows with the history.

Its floor is `kubectl get configmaps` for the same entries. list_shapes.py has the histories.
"""

import re
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import NamedTuple

from tests.bench import large, list_shapes
from tests.bench.bystanders import start_control_plane
from tests.bench.etcd import delete_from_etcd, put_into_etcd
from tests.bench.list_shapes import STORE
from tests.bench.measuring import BenchError, MeasuredCommand, measure_command, misses_ratio
from tests.controlplane import processes
from tests.controlplane.api import Json
from tests.controlplane.cluster import Cluster
from tests.controlplane.progress import Progress
from tests.support.person import ShellUser

_SMALL = 1000
_LARGE = 10_000
_MAX_GROWTH = 12
_SECRETS = 1000
_ROUNDS = 3
_FLOOR = ("kubectl", "get", "configmaps", "-n", STORE)
# It leaves out discovery, and what the API server reads for itself.
_READS = re.compile(
    r'^apiserver_request_total\{.*resource="(?!leases|endpoint)\w+".*verb="(?:GET|LIST)".*\} (\S+)$',
    re.MULTILINE,
)


class _Shape(NamedTuple):
    name: str
    build: Callable[[range], Iterator[Json]]
    command: str
    count_rows: Callable[[int], int]
    """From the number of entries."""


_SHAPES = (
    _Shape("Previews", list_shapes.build_previews, "undo --list-all", lambda size: size // 10),
    _Shape("Redeployed", list_shapes.build_redeployed, "undo", lambda _: 1),
)


def main() -> int:
    with ExitStack() as stack:
        stack.enter_context(start_control_plane("countersign", Progress(sys.stderr), agents=0))
        cluster = stack.enter_context(closing(Cluster.current(large.LAYOUT)))
        alice = ShellUser.at(
            cluster.paths, "alice", Path(stack.enter_context(TemporaryDirectory()))
        )
        processes.stop(large.LAYOUT.run / "kube-controller-manager")
        cluster.stop_operator()
        cluster.stop_webhook()
        missed = _measure_usual_history(alice)
        for shape in _SHAPES:
            for resource in ("configmaps", "secrets"):
                delete_from_etcd(f"{resource}/{STORE}/change-")
                delete_from_etcd(f"{resource}/team-")
            missed |= _measure_growth(cluster, alice, shape)
    return int(missed)


def _measure_usual_history(alice: ShellUser) -> bool:
    put_into_etcd(list_shapes.build_mixed(range(_LARGE)))
    ours = []
    floors = []
    for _ in range(_ROUNDS):
        floors.append(measure_command(alice, *_FLOOR))
        ours.append(_measure_plugin(alice, "undo", 30))
    put_into_etcd(list_shapes.build_large_secrets(range(_SECRETS)))
    crowded = _measure_plugin(alice, "undo", 30).megabytes
    seconds = median(run.cpu_seconds for run in ours)
    floor = median(run.cpu_seconds for run in floors)
    megabytes = median(run.megabytes for run in ours)
    print(f"\nThe list of undo, with {_LARGE} entries\n")
    print(f"  CPU: undo {seconds:.2f} s, kubectl get configmaps {floor:.2f} s")
    print(f"  Memory: {megabytes:.0f} MiB, and {crowded:.0f} beside {_SECRETS} Secrets of 50 kB")
    missed = misses_ratio("CPU", seconds / floor, 1, "kubectl get configmaps")
    return missed | misses_ratio("memory", crowded / megabytes, 1.25, "that without the Secrets")


def _measure_growth(cluster: Cluster, alice: ShellUser, shape: _Shape) -> bool:
    print(f"\n{shape.name}: {shape.command}\n")
    seconds = []
    for numbers in (range(_SMALL), range(_SMALL, _LARGE)):
        put_into_etcd(shape.build(numbers))
        at_start = count_reads(cluster)
        floor = measure_command(alice, *_FLOOR)
        after_floor = count_reads(cluster)
        ours = _measure_plugin(alice, shape.command, shape.count_rows(numbers.stop))
        reads = count_reads(cluster) - after_floor
        print(
            f"  {numbers.stop} entries: CPU {ours.cpu_seconds:.2f} s, {reads} requests, {ours.megabytes:.0f} MiB;"
            f" floor {floor.cpu_seconds:.2f} s, {after_floor - at_start} requests",
            flush=True,
        )
        seconds.append(ours.cpu_seconds)
    return misses_ratio("CPU", seconds[1] / seconds[0], _MAX_GROWTH, f"that of {_SMALL} entries")


def _measure_plugin(alice: ShellUser, command: str, rows: int) -> MeasuredCommand:
    run = measure_command(alice, "kubectl", "countersign", *command.split())
    if run.output.count(" ago ") != rows:
        raise BenchError(f"{command} did not print {rows} rows:\n{run.output[:3000]}")
    return run


def count_reads(cluster: Cluster) -> int:
    metrics = cluster.api.request("GET", "/metrics").message
    return round(sum(map(float, _READS.findall(metrics))))
