"""`python -m tests.bench large-cluster` and `large-namespace` measure the costs that grow with the
cluster.

One control plane is filled with teams, and measured at each size. Its controller manager is
stopped, because Countersign reads nothing that it would add, and it would use most of the time.
"""

import asyncio
import itertools
import os
import ssl
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from statistics import mean, median

import aiohttp

from tests.bench.bystanders import start_control_plane
from tests.bench.measuring import (
    BenchError,
    cpu_seconds,
    misses_ratio,
    peak_megabytes,
    report_figure,
)
from tests.controlplane import kubeconfig, people, processes
from tests.controlplane.api import Api, Json, path
from tests.controlplane.objects import claim, deployment, manifest, pod
from tests.controlplane.paths import ROOT, Layout
from tests.controlplane.progress import Progress
from tests.controlplane.running import RunningCluster

SIZES = [int(each) for each in os.environ.get("BENCH_NAMESPACES", "100 1000 3000 10000").split()]
WRITES = int(os.environ.get("BENCH_ROUNDS", "15"))
DEPLOYMENTS, PODS = 2000, 3000
MEMORY_LIMIT = 256  # MiB, as in the chart
# The goal is the same cost as with 100 namespaces. This factor allows for noise in values of a few
# milliseconds.
GROWTH = 2.0
FIRST_DENIAL = 1.0  # seconds
LAYOUT = Layout(ROOT / ".cluster-bench-countersign")
_PROCESSES = ("webhook", "operator")
_PRIVILEGED_EVERY = 10  # Every tenth team binds its ServiceAccount to `edit`.
_CLIENTS = 16
_RBAC = "rbac.authorization.k8s.io"
_NUMBERS = itertools.count(time.time_ns())

Creation = tuple[str, Json]
"""The API path of a collection, and the object to create in it."""


@dataclass(frozen=True, slots=True)
class RoleBindingCost:
    """The cost of each RoleBinding write. CPU seconds include the process's idle usage in that
    second.
    """

    webhook: Sequence[float]
    operator: Sequence[float]
    exec_ms: Sequence[float]


def _build_role_binding(namespace: str, name: str, role: str, subject: Json) -> Creation:
    kind, _, role_name = role.partition("/")
    body = manifest(
        "RoleBinding",
        name,
        roleRef={"apiGroup": _RBAC, "kind": kind, "name": role_name},
        subjects=[subject],
    )
    return path("rolebindings", namespace=namespace), body


def _build_team_objects(number: int) -> Iterator[Creation]:
    name = f"team-{number}"
    rules = [
        {"apiGroups": ["apps"], "resources": ["deployments"], "verbs": ["get", "update", "patch"]},
        {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get"], "resourceNames": [name]},
    ]
    role = "Role/deployer" if number % _PRIVILEGED_EVERY else "ClusterRole/edit"
    yield path("roles", namespace=name), manifest("Role", "deployer", rules=rules)
    yield _build_role_binding(name, "deployer", role, people.service_account(name, "deployer"))
    yield _build_role_binding(name, "owners", "ClusterRole/admin", {"kind": "Group", "name": name})
    yield _build_role_binding(
        name, "lead", "ClusterRole/view", {"kind": "User", "name": f"lead@{name}.test"}
    )
    yield path("persistentvolumeclaims", namespace=name), claim()
    yield path("deployments", namespace=name), deployment("web")
    # Headless, since the test cluster has too few addresses.
    service = manifest("Service", "web", {"clusterIP": "None", "ports": [{"port": 80}]})
    yield path("services", namespace=name), service


def create_objects(objects: Iterable[Creation]) -> None:
    """Creates the objects as an administrator, with several concurrent clients. Existing objects
    are left unchanged.
    """
    with Api(kubeconfig.load(LAYOUT.kubeconfig)) as api:
        people.create_if_absent(
            api, path("serviceaccounts", namespace="default"), manifest("ServiceAccount", "filler")
        )
        people.bind(api, "cluster-admin", people.service_account("default", "filler"), "filler")
        token = people.request_token(api, "default", "filler")
    admin, left = kubeconfig.load(LAYOUT.kubeconfig), iter(objects)

    async def client(session: aiohttp.ClientSession) -> None:
        for collection, body in left:
            async with session.post(collection, json=body) as answer:
                if not answer.ok and answer.status != 409:
                    raise BenchError(f"POST {collection}: {await answer.text()}")
                await answer.read()

    async def run() -> None:
        trust = ssl.create_default_context(cadata=admin.server.authority.decode())
        async with aiohttp.ClientSession(
            admin.server.url,
            connector=aiohttp.TCPConnector(ssl=trust),
            headers={"Authorization": f"Bearer {token}"},
        ) as session:
            await asyncio.gather(*(client(session) for _ in range(_CLIENTS)))

    asyncio.run(run())


def add_teams(numbers: range) -> None:
    create_objects((path("namespaces"), manifest("Namespace", f"team-{each}")) for each in numbers)
    create_objects(each for number in numbers for each in _build_team_objects(number))


def _create_namespace_with_pods(name: str, pods: int) -> None:
    create_objects([(path("namespaces"), manifest("Namespace", name))])
    create_objects(
        [(path("serviceaccounts", namespace=name), manifest("ServiceAccount", "default"))]
    )
    create_objects((path("pods", namespace=name), pod(f"pod-{each}")) for each in range(pods))


def read_pid(process: str) -> int:
    return int((LAYOUT.run / process).read_text().split()[0])


def misses_memory_limit() -> bool:
    """Prints each process's peak since its start, and returns True if one is too high."""
    peaks = {process: peak_megabytes(read_pid(process)) for process in _PROCESSES}
    for process, peak in peaks.items():
        verdict = "MISSES" if peak > MEMORY_LIMIT else "within"
        print(f"  the {process}'s peak: {peak:.0f} MiB, {verdict} the limit of {MEMORY_LIMIT}")
    return max(peaks.values()) > MEMORY_LIMIT


def build_user_binding(name: str) -> Creation:
    return _build_role_binding("team-1", name, "ClusterRole/edit", {"kind": "User", "name": name})


def build_service_account_binding(name: str) -> Creation:
    """The binding makes a ServiceAccount privileged, so the operator recompiles the admission
    policies.
    """
    return _build_role_binding(
        "team-0", name, "ClusterRole/edit", people.service_account("team-0", name)
    )


def measure_binding_cost(
    cluster: RunningCluster, binding: Callable[[str], Creation]
) -> RoleBindingCost:
    """An agent's `exec` follows each write, so that the webhook must evaluate the changed RBAC."""
    _create_namespace_with_pods("shell", 1)
    agent, waited = cluster.api_as("rogue"), []

    def time_pod_exec() -> float:
        began = time.perf_counter()
        answer = agent.request(
            "POST", f"{path('pods', 'pod-0', namespace='shell')}/exec", params={"command": "true"}
        )
        # Without a node, this error means that admission allowed the request.
        if "does not have a host" not in answer.message:
            raise BenchError(f"the exec was to pass admission: {answer}")
        return (time.perf_counter() - began) * 1000

    time_pod_exec()
    used = {each: [cpu_seconds(read_pid(each))] for each in _PROCESSES}
    for _ in range(WRITES):
        due = time.monotonic() + 1
        cluster.api.create(*binding(f"new-{next(_NUMBERS)}"))
        time.sleep(0.05)  # Let the watch event arrive first.
        waited.append(time_pod_exec())
        time.sleep(max(0, due - time.monotonic()))
        for process, readings in used.items():
            readings.append(cpu_seconds(read_pid(process)))
    webhook, operator = (
        [after - before for before, after in itertools.pairwise(used[each])] for each in _PROCESSES
    )
    return RoleBindingCost(webhook, operator, waited)


def measure_cluster_size(cluster: RunningCluster, size: int) -> tuple[RoleBindingCost, float]:
    """Restarts the processes at this cluster size, and prints one row. Also returns the larger peak
    memory usage.
    """
    cluster.restart_webhook()
    cluster.restart_operator()
    time.sleep(10)  # Wait for the operator's first reconciles.
    person, account = (
        measure_binding_cost(cluster, build_user_binding),
        measure_binding_cost(cluster, build_service_account_binding),
    )
    peaks = [peak_megabytes(read_pid(each)) for each in _PROCESSES]
    costs = "".join(
        f" {mean(each.webhook):>10.3f} {mean(each.operator):>8.3f} {median(each.exec_ms):>7.0f}"
        for each in (person, account)
    )
    print(f"  {size:>10}{costs} {peaks[0]:>10.0f} {peaks[1]:>8.0f}", flush=True)
    return person, max(peaks)


@contextmanager
def start_cluster(progress: Progress) -> Iterator[RunningCluster]:
    with start_control_plane("countersign", progress):
        processes.stop(LAYOUT.run / "kube-controller-manager")
        cluster = RunningCluster.current(LAYOUT)
        try:
            yield cluster
        finally:
            cluster.close()


def cluster_main() -> int:
    progress, rows = Progress(sys.stderr), []
    with start_cluster(progress) as cluster:
        print(
            "\nOne RoleBinding a second, each followed by an agent's exec (mean CPU seconds; p50)\n\n"
            "                for a person                for a privileged account    peak MiB\n"
            "  namespaces    webhook operator exec ms    webhook operator exec ms    webhook operator"
        )
        for before, size in itertools.pairwise([0, *SIZES]):
            with progress.step(f"{size} namespaces"):
                add_teams(range(before, size))
            rows.append(measure_cluster_size(cluster, size))
    (first, _), (last, peak) = rows[0], rows[-1]
    print()
    baseline = f"that with {SIZES[0]} namespaces"
    # Use medians, since the operator queries the authorizers once a minute, which can affect any
    # row.
    growth = {
        "the webhook's CPU": median(last.webhook) / median(first.webhook),
        "the operator's CPU": median(last.operator) / median(first.operator),
        "exec": median(last.exec_ms) / median(first.exec_ms),
    }
    missed = [misses_ratio(what, ratio, GROWTH, baseline) for what, ratio in growth.items()]
    report_figure("memory", peak, MEMORY_LIMIT, "MiB")
    return int(any(missed))


def time_first_denials(cluster: RunningCluster) -> list[float]:
    """Returns the seconds until the first denial for each of three agents, since each gets its own
    change request.
    """
    _create_namespace_with_pods("large", PODS)
    create_objects(
        (path("deployments", namespace="large"), deployment(f"web-{each}"))
        for each in range(DEPLOYMENTS)
    )
    waited = []
    for number in range(3):
        headers = {
            "Impersonate-User": f"system:serviceaccount:agents:agent-{number}",
            "Impersonate-Group": "system:masters",
        }
        began = time.perf_counter()
        answer = cluster.api.request("DELETE", path("namespaces", "large"), headers=headers)
        waited.append(time.perf_counter() - began)
        answer.held()
    return waited


def namespace_main() -> int:
    with start_cluster(Progress(sys.stderr)) as cluster:
        waited = time_first_denials(cluster)
    print(f"\nA namespace with {DEPLOYMENTS} Deployments and {PODS} pods\n")
    report_figure("its first denial, the worst of three", max(waited), FIRST_DENIAL, "s")
    return 0
