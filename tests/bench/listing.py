"""`python -m tests.bench list` measures the list of `undo` with 10,000 entries in the history.

Its peer is `kubectl get configmaps` for the same entries. A quarter of them are deletions that
`recordDeletions: Always` has recorded, and the rest are agents' updates.
"""

import sys
import uuid
from contextlib import ExitStack, closing
from datetime import UTC, datetime, timedelta
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from countersign.features.undo.history.bodies import build_history_entry_body
from countersign.features.undo.history.entry import (
    DELETE,
    UPDATE,
    HistoryEntry,
    ObjectLocation,
    compress_body,
)
from countersign.features.undo.history.storage import build_entry_config_map, generate_entry_name
from tests.bench import large
from tests.bench.bystanders import start_control_plane
from tests.bench.history_capacity import write_into_etcd
from tests.bench.measuring import BenchError, measure_command, misses_ratio
from tests.controlplane import processes
from tests.controlplane.api import path
from tests.controlplane.cluster import Cluster
from tests.controlplane.objects import deployment, manifest
from tests.controlplane.progress import Progress
from tests.support.person import ShellUser

_ENTRIES = 10_000
_NAMESPACES = 200
_SECRETS = 1000
_ROUNDS = 3
_STORE = "countersign-history"
_KINDS = (("apps", "deployments"), ("", "services"), ("", "secrets"))


def main() -> int:
    with ExitStack() as stack:
        stack.enter_context(start_control_plane("countersign", Progress(sys.stderr), agents=0))
        cluster = stack.enter_context(closing(Cluster.current(large.LAYOUT)))
        alice = ShellUser.at(
            cluster.paths, "alice", Path(stack.enter_context(TemporaryDirectory()))
        )
        processes.stop(large.LAYOUT.run / "kube-controller-manager")
        cluster.stop_operator()
        entries = map(_build_entry, range(_ENTRIES))
        cluster.api.create(*next(entries))
        write_into_etcd(cluster, entries)
        ours = []
        peers = []
        for _ in range(_ROUNDS):
            peers.append(measure_command(alice, "kubectl", "get", "configmaps", "-n", _STORE))
            ours.append(_measure_list(alice))
        _add_secrets(cluster)
        crowded = _measure_list(alice).megabytes
    seconds = median(run.cpu_seconds for run in ours)
    peer = median(run.cpu_seconds for run in peers)
    megabytes = median(run.megabytes for run in ours)
    print(f"\nThe list of undo, with {_ENTRIES} entries\n")
    print(f"  CPU: undo {seconds:.2f} s, kubectl get configmaps {peer:.2f} s")
    print(f"  Memory: {megabytes:.0f} MiB, and {crowded:.0f} beside {_SECRETS} Secrets of 50 kB")
    missed = misses_ratio("CPU", seconds / peer, 1, "kubectl get configmaps")
    missed |= misses_ratio("memory", crowded / megabytes, 1.25, "that without the Secrets")
    return int(missed)


def _measure_list(alice):
    run = measure_command(alice, "kubectl", "countersign", "undo")
    if run.output.count(" ago ") != 30:
        raise BenchError(f"undo did not list 30 accidents:\n{run.output}")
    return run


def _build_entry(number):
    """Every body is a Deployment's, since only its size matters."""
    is_always = number % 4 == 0
    namespace = number // 4 % _NAMESPACES
    group, resource = _KINDS[number % len(_KINDS)]
    place = ObjectLocation(group, "v1", resource, f"team-{namespace}", f"object-{number}")
    operation = DELETE if is_always else UPDATE
    versions = [deployment(place.name, replicas=replicas) for replicas in (1, 2)]
    body = compress_body(build_history_entry_body(operation, place, *versions))
    at = datetime.now(UTC) - timedelta(seconds=50 * number)
    entry = HistoryEntry(
        generate_entry_name(),
        at,
        at + timedelta(days=7),
        operation,
        place,
        uid=str(uuid.uuid4()),
        agents=() if is_always else ("kiro",),
        username="pipeline" if is_always else "kiro",
        namespace_uid=str(uuid.UUID(int=namespace)),
        size=len(body),
        sealed=resource == "secrets",
        always=is_always,
    )
    return path("configmaps", namespace=_STORE), build_entry_config_map(entry, body, "default", {})


def _add_secrets(cluster):
    """They are in the namespace of the newest row."""
    cluster.api.create(path("namespaces"), manifest("Namespace", "team-0"))
    for number in range(_SECRETS):
        secret = manifest("Secret", f"theirs-{number}", stringData={"key": "x" * 50_000})
        cluster.api.create(path("secrets", namespace="team-0"), secret)
