"""`python -m tests.bench write-access` measures writes in a namespace with `agentWrites`.

The baseline is the same write in a namespace without the field, on the same cluster.
"""

import os
import sys
import time
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from tests.bench.measuring import BenchError
from tests.controlplane import people, waiting
from tests.controlplane.api import path
from tests.controlplane.cluster import Cluster, running_cluster
from tests.controlplane.objects import find_condition, manifest
from tests.controlplane.progress import Progress
from tests.e2e._write_access import grant_access, requiring_access, write, write_chart

MANY = int(os.environ.get("BENCH_IDENTITIES", "1000"))
WRITES, OBJECTS = 100, 100
AGENT = "rogue"


def _time_write(cluster: Cluster, user: str, namespace: str) -> float:
    began = time.perf_counter()
    write(cluster.api_as(user), namespace).passed()
    seconds = time.perf_counter() - began
    time.sleep(0.02)  # The history stores its entry in the background.
    return seconds


def _time_helm(cluster: Cluster, namespace: str, *arguments: str | Path) -> float:
    began = time.perf_counter()
    done = cluster.helm(AGENT, *arguments, "--namespace", namespace)
    if done.returncode:
        raise BenchError(f"Helm has failed:\n{done.stderr[-2000:]}")
    return time.perf_counter() - began


def _count_failed_calls(cluster: Cluster) -> float:
    """The API server hides a timeout of a webhook that fails open."""
    lines = cluster.api.text("/metrics").splitlines()
    metric = "apiserver_admission_webhook_fail_open_count"
    return sum(float(line.split()[-1]) for line in lines if line.startswith(metric))


def _measure(cluster: Cluster, environment: str, chart: Path) -> None:
    namespaces = (cluster.namespace(), cluster.inside(environment))
    grant_access(cluster, cluster.api_as(AGENT), namespaces[1])
    title = f"{len(cluster.api.list(path('agentidentities')))} AgentIdentities"
    print(f"\n  {title:<44}  without     with")

    def report(what: str, figures: list[float]) -> None:
        print(f"  {what:<44} {figures[0]:>8.1f} {figures[1]:>8.1f}", flush=True)

    for who, user in {"a person": "alice", "an agent": AGENT}.items():
        rounds = [[_time_write(cluster, user, each) for each in namespaces] for _ in range(WRITES)]
        medians = [1000 * median(seconds) for seconds in zip(*rounds, strict=True)]
        report(f"{who} creates a ConfigMap, median ms", medians)
    for arguments in (("install", "web", chart), ("uninstall", "web")):
        seconds, failed = [], []
        for namespace in namespaces:
            before = _count_failed_calls(cluster)
            seconds.append(_time_helm(cluster, namespace, *arguments))
            failed.append(_count_failed_calls(cluster) - before)
        report(f"helm {arguments[0]} of {OBJECTS} objects, s", seconds)
        report("  webhook calls that timed out", failed)


def _register_agents(cluster: Cluster) -> None:
    for number in range(MANY):
        cluster.api.create(path("agentidentities"), people.identity(f"many-{number}"))

    def are_in_force() -> bool:
        statuses = [each.get("status", {}) for each in cluster.api.list(path("agentidentities"))]
        return all(find_condition(each, "InForce")["status"] == "True" for each in statuses)

    waiting.until(are_in_force, "all were to be in force", timeout=600, pause=5)


def main() -> int:
    with running_cluster() as cluster, TemporaryDirectory() as folder:
        objects = [manifest("ConfigMap", f"part-{number}") for number in range(OBJECTS)]
        chart = write_chart(Path(folder), *objects)
        with requiring_access(cluster) as environment:
            _measure(cluster, environment, chart)
            if MANY:
                with Progress(sys.stderr).step(f"{MANY} identities"):
                    _register_agents(cluster)
                _measure(cluster, environment, chart)
    return 0
