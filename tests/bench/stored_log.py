"""`python -m tests.bench stored-log` measures what storing the decision log costs a denial, and
what a flood of denials costs etcd.

The same denials go in turn to two control planes, of which one stores its log. Then denials flood
that one until they have filled the share `all` twice. BENCH_LOG_MIB=16 uses the chart's default
size, whose flood takes eight times as long.
"""

import json
import os
import re
import sys
import time
from contextlib import ExitStack
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from countersign.decision_log.stored.shares import Share
from tests.bench.bystanders import start_control_plane
from tests.bench.measuring import BenchError, misses_ratio
from tests.controlplane.api import path
from tests.controlplane.cluster import Cluster
from tests.controlplane.paths import ROOT, Layout
from tests.controlplane.progress import Progress
from tests.support.person import ShellUser

MIB = int(os.environ.get("BENCH_LOG_MIB", "2"))
DENIALS = 3000
_VALUES = {"stored": {"sizeMiB": MIB}, "unstored": {"stored": False}}
_SEGMENTS = path("decisionlogsegments")
_METADATA_ONLY = {"Accept": "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"}


def main() -> int:
    progress = Progress(sys.stderr)
    with ExitStack() as stack:
        stored = _start_cluster(stack, "stored", progress)
        with ExitStack() as baseline:
            unstored = _start_cluster(baseline, "unstored", progress)
            with progress.step(f"{DENIALS} denials on each"):
                before = unstored.api.list(_SEGMENTS)
                with_log, without = _time_denials(stored, unstored)
            if unstored.api.list(_SEGMENTS) != before:
                raise BenchError("the control plane for comparison has stored its log")
        print(f"\nA repeated denial: {with_log:.2f} ms with the stored log, {without:.2f} without")
        missed = misses_ratio("with the stored log", with_log / without, 1.05, "without it")
        _flood(stored, Path(stack.enter_context(TemporaryDirectory())), progress)
    return int(missed)


def _start_cluster(stack: ExitStack, name: str, progress: Progress) -> Cluster:
    stack.enter_context(start_control_plane(name, progress, agents=0))
    cluster = Cluster.current(Layout(ROOT / f".cluster-bench-{name}"))
    stack.callback(cluster.close)
    cluster.reconfigure(decisionLog=_VALUES[name])
    return cluster


def _time_denials(*clusters: Cluster) -> list[float]:
    """Returns the median milliseconds on each cluster."""
    turns = [(each, each.namespace("denied"), []) for each in clusters]
    for _ in range(DENIALS):
        turns.reverse()
        for cluster, namespace, times in turns:
            began = time.perf_counter()
            cluster.delete_namespace("kiro", namespace).held()
            times.append((time.perf_counter() - began) * 1000)
    medians = {id(cluster): median(times) for cluster, _, times in turns}
    return [medians[id(each)] for each in clusters]


def _flood(cluster: Cluster, folder: Path, progress: Progress) -> None:
    approved, request = cluster.create_approved_deletion()
    cluster.delete_namespace("kiro", approved).passed()
    target = cluster.namespace("flooded")
    goal = _read_newest_number(cluster) + 2 * Share.ALL.count_slots(MIB)
    etcd_before = read_etcd_mib(cluster)
    began = time.monotonic()
    denials = 0
    with progress.step("flood") as step:
        while (number := _read_newest_number(cluster)) < goal:
            step.note = f"segment {number} of {goal}"
            for _ in range(500):
                cluster.delete_namespace("kiro", target).held()
            denials += 500
    minutes = (time.monotonic() - began) / 60
    segments = cluster.api.list(_SEGMENTS)
    size = sum(len(json.dumps(each)) for each in segments) / 2**20
    print(f"\n{denials} denials in {minutes:.1f} minutes have filled the share twice.")
    print(f"  The stored log has {len(segments)} segments with {size:.1f} MiB, of {MIB} MiB.")
    print(f"  etcd's database has grown by {read_etcd_mib(cluster) - etcd_before:.1f} MiB.")
    if size > MIB:
        raise BenchError("the stored log exceeds its size")
    _check_approval_is_stored(ShellUser.at(cluster.paths, "alice", folder), request)


def _check_approval_is_stored(auditor: ShellUser, request: str) -> None:
    shown = auditor.run(f"kubectl countersign log show --stored --change-request {request}")
    began = time.monotonic()
    verified = auditor.run("kubectl countersign log verify --stored")
    print(f"\n{shown.text}\n{verified.text}\n  Verifying took {time.monotonic() - began:.1f} s.")
    if verified.code or "Submitted" not in shown.text or "approved by" not in shown.text:
        raise BenchError("the approval and its use are not in a log that verifies")


def _read_newest_number(cluster: Cluster) -> int:
    listed = cluster.api.request("GET", _SEGMENTS, headers=_METADATA_ONLY).body["items"]
    return max(int(each["metadata"]["labels"]["kube-countersign.dev/segment"]) for each in listed)


def read_etcd_mib(cluster: Cluster) -> float:
    metrics = cluster.kubectl("admin", "get", "--raw", "/metrics").stdout
    [size] = re.findall(r"(?m)^apiserver_storage_size_bytes\S* (\S+)$", metrics)
    return float(size) / 2**20
