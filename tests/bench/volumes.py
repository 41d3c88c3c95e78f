"""`python -m tests.bench volumes` measures the operator with thousands of volumes under
`retainVolumes: Always`: its memory, and its writes while nothing changes.

The controller manager is stopped, so the volumes are created as bound.
"""

import os
import re
import sys
import time
from collections.abc import Iterator

from tests.bench.large import (
    MEMORY_LIMIT,
    Creation,
    create_objects,
    read_pid,
    start_cluster,
)
from tests.bench.measuring import BenchError, cpu_seconds, peak_megabytes, report_figure
from tests.controlplane import waiting
from tests.controlplane.api import OURS, Json, path
from tests.controlplane.objects import DEFAULT, claim, manifest, volume
from tests.controlplane.progress import Progress
from tests.controlplane.running import RunningCluster

VOLUMES = int(os.environ.get("BENCH_VOLUMES", "5000"))
_PER_NAMESPACE = 10
_IDLE_SECONDS = 30
_LABELS = {f"app.kubernetes.io/{key}": "a-typical-value" for key in ("name", "instance", "part-of")}
_WRITES = re.compile(
    r'^apiserver_request_total\{.*dry_run="",.*resource="(?:persistentvolumes|configmaps|protectedenvironments)"'
    r'.*verb="(?:POST|PUT|PATCH|APPLY|DELETE)".*\} (\S+)$',
    re.MULTILINE,
)


def _build_claims() -> Iterator[Creation]:
    for number in range(VOLUMES):
        namespace = f"team-{number // _PER_NAMESPACE}"
        body = claim(f"data-{number}", labels=_LABELS)
        body["spec"]["volumeName"] = f"data-{number}"
        yield path("persistentvolumeclaims", namespace=namespace), body


def _build_volume(bound_claim: Json) -> Creation:
    reference = {key: bound_claim["metadata"][key] for key in ("namespace", "name", "uid")}
    body = volume(reference["name"], policy="Delete", remote=True, claimRef=reference)
    return path("persistentvolumes"), body


def _fill(cluster: RunningCluster) -> None:
    namespaces = range((VOLUMES - 1) // _PER_NAMESPACE + 1)
    create_objects(
        (path("namespaces"), manifest("Namespace", f"team-{each}")) for each in namespaces
    )
    create_objects(_build_claims())
    create_objects(map(_build_volume, cluster.api.list(path("persistentvolumeclaims"))))


def _is_retained(cluster: RunningCluster) -> bool:
    conditions = cluster.api.get(DEFAULT).get("status", {}).get("conditions", [])
    return any(
        each["type"] == "VolumesRetained" and each["status"] == "True" for each in conditions
    )


def _count_writes(cluster: RunningCluster) -> float:
    """Anybody's writes to the kinds that retention touches, as the API server counts them."""
    return sum(map(float, _WRITES.findall(cluster.api.request("GET", "/metrics").message)))


def main() -> int:
    progress = Progress(sys.stderr)
    with start_cluster(progress) as cluster:
        with progress.step(f"{VOLUMES} volumes"):
            _fill(cluster)
        peak_without = peak_megabytes(read_pid("operator"))
        before = _count_writes(cluster)
        began = time.monotonic()
        cluster.api.patch(DEFAULT, {"spec": {"retainVolumes": "Always"}})
        waiting.until(
            lambda: _is_retained(cluster), "the volumes were to be retained", timeout=900, pause=1
        )
        seconds = time.monotonic() - began
        retained = cluster.api.list(path("persistentvolumes"), labelSelector=f"{OURS}/kept=always")
        settled = _count_writes(cluster)
        if len(retained) != VOLUMES or settled - before < VOLUMES:
            raise BenchError(f"{len(retained)} volumes are retained, by {settled - before} writes")
        peak = peak_megabytes(read_pid("operator"))
        cpu = cpu_seconds(read_pid("operator"))
        time.sleep(_IDLE_SECONDS)
        cpu = cpu_seconds(read_pid("operator")) - cpu
        idle = _count_writes(cluster) - settled
        volume_versions = _read_versions(retained)
        cluster.restart_operator()
        time.sleep(_IDLE_SECONDS)
        peak = max(peak, peak_megabytes(read_pid("operator")))
        rewritten = volume_versions - _read_versions(cluster.api.list(path("persistentvolumes")))
    print(f"\n{VOLUMES} bound volumes with retainVolumes: Always\n")
    print(f"  all retained after {seconds:.0f} s, by {settled - before:.0f} writes")
    print(
        f"  in {_IDLE_SECONDS} idle seconds: {idle:.0f} writes, {cpu:.1f} s of the operator's CPU"
    )
    print(f"  volumes written again after a restart: {len(rewritten)}")
    print(f"  the operator's peak memory before the setting: {peak_without:.0f} MiB")
    report_figure("the operator's peak memory", peak, MEMORY_LIMIT, "MiB")
    return int(bool(idle or rewritten))


def _read_versions(volumes: list[Json]) -> set[str]:
    return {each["metadata"]["resourceVersion"] for each in volumes}
