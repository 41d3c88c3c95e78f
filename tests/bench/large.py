"""`python -m tests.bench large-cluster` and `large-namespace`: what grows with the cluster.

One control plane is filled with teams, and measured at each size. Its controller manager is stopped:
Countersign reads nothing that it would add, and it would take most of the time.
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

from tests.bench.bystanders import plane
from tests.bench.measuring import BenchError, cpu_seconds, misses, peak_megabytes
from tests.controlplane import kubeconfig, people, processes
from tests.controlplane.api import Api, Json, path
from tests.controlplane.objects import claim, deployment, manifest, pod
from tests.controlplane.paths import ROOT, Layout
from tests.controlplane.progress import Progress
from tests.controlplane.running import Running

SIZES = [int(each) for each in os.environ.get("BENCH_NAMESPACES", "100 1000 3000 10000").split()]
WRITES = int(os.environ.get("BENCH_ROUNDS", "15"))
DEPLOYMENTS, PODS = 2000, 3000
MEMORY_LIMIT = 256  # MiB, as in the chart
GROWTH = 2.0  # "as with 100 namespaces", with room for the noise in a few milliseconds
FIRST_DENIAL = 1.0  # seconds
LAYOUT = Layout(ROOT / ".cluster-bench-countersign")
_PROCESSES = ("webhook", "operator")
_PRIVILEGED_EVERY = 10  # each tenth team binds its ServiceAccount to `edit`
_CLIENTS = 16
_RBAC = "rbac.authorization.k8s.io"
_NUMBERS = itertools.count(time.time_ns())

Creation = tuple[str, Json]
"""A collection's path, and the object."""


@dataclass(frozen=True, slots=True)
class Cost:
    """Of each RoleBinding. CPU seconds include what a process uses in that second anyway."""

    webhook: Sequence[float]
    operator: Sequence[float]
    exec_ms: Sequence[float]


def _binding(namespace: str, name: str, role: str, subject: Json) -> Creation:
    kind, _, role_name = role.partition("/")
    body = manifest(
        "RoleBinding",
        name,
        roleRef={"apiGroup": _RBAC, "kind": kind, "name": role_name},
        subjects=[subject],
    )
    return path("rolebindings", namespace=namespace), body


def _team(number: int) -> Iterator[Creation]:
    name = f"team-{number}"
    rules = [
        {"apiGroups": ["apps"], "resources": ["deployments"], "verbs": ["get", "update", "patch"]},
        {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get"], "resourceNames": [name]},
    ]
    role = "Role/deployer" if number % _PRIVILEGED_EVERY else "ClusterRole/edit"
    yield path("roles", namespace=name), manifest("Role", "deployer", rules=rules)
    yield _binding(name, "deployer", role, people.service_account(name, "deployer"))
    yield _binding(name, "owners", "ClusterRole/admin", {"kind": "Group", "name": name})
    yield _binding(name, "lead", "ClusterRole/view", {"kind": "User", "name": f"lead@{name}.test"})
    yield path("persistentvolumeclaims", namespace=name), claim()
    yield path("deployments", namespace=name), deployment("web")
    # Headless, since the test cluster has too few addresses.
    service = manifest("Service", "web", {"clusterIP": "None", "ports": [{"port": 80}]})
    yield path("services", namespace=name), service


def _create(objects: Iterable[Creation]) -> None:
    """As an administrator, with several clients at once. What exists already stays."""
    with Api(kubeconfig.load(LAYOUT.kubeconfig)) as api:
        people.create_if_absent(
            api, path("serviceaccounts", namespace="default"), manifest("ServiceAccount", "filler")
        )
        people.bind(api, "cluster-admin", people.service_account("default", "filler"), "filler")
        token = people.token(api, "default", "filler")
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
    _create((path("namespaces"), manifest("Namespace", f"team-{each}")) for each in numbers)
    _create(each for number in numbers for each in _team(number))


def _namespace_with_pods(name: str, pods: int) -> None:
    _create([(path("namespaces"), manifest("Namespace", name))])
    _create([(path("serviceaccounts", namespace=name), manifest("ServiceAccount", "default"))])
    _create((path("pods", namespace=name), pod(f"pod-{each}")) for each in range(pods))


def _pid(process: str) -> int:
    return int((LAYOUT.run / process).read_text().split()[0])


def for_a_person(name: str) -> Creation:
    return _binding("team-1", name, "ClusterRole/edit", {"kind": "User", "name": name})


def for_an_account(name: str) -> Creation:
    """It makes a ServiceAccount privileged, so the operator compiles the admission policies."""
    return _binding("team-0", name, "ClusterRole/edit", people.service_account("team-0", name))


def cost(cluster: Running, binding: Callable[[str], Creation]) -> Cost:
    """An agent's `exec` follows each write, so that the webhook must use what has changed."""
    _namespace_with_pods("shell", 1)
    agent, waited = cluster.api_as("rogue"), []

    def enter() -> float:
        began = time.perf_counter()
        answer = agent.request(
            "POST", f"{path('pods', 'pod-0', namespace='shell')}/exec", params={"command": "true"}
        )
        if "does not have a host" not in answer.message:  # what follows admission without a node
            raise BenchError(f"the exec was to pass admission: {answer}")
        return (time.perf_counter() - began) * 1000

    enter()
    used = {each: [cpu_seconds(_pid(each))] for each in _PROCESSES}
    for _ in range(WRITES):
        due = time.monotonic() + 1
        cluster.api.create(*binding(f"new-{next(_NUMBERS)}"))
        time.sleep(0.05)  # the watch event arrives first
        waited.append(enter())
        time.sleep(max(0, due - time.monotonic()))
        for process, readings in used.items():
            readings.append(cpu_seconds(_pid(process)))
    webhook, operator = (
        [after - before for before, after in itertools.pairwise(used[each])] for each in _PROCESSES
    )
    return Cost(webhook, operator, waited)


def measure(cluster: Running, size: int) -> tuple[Cost, float]:
    """Prints one row, of processes that started at this size. Also returns the larger peak."""
    cluster.restart_webhook()
    cluster.restart_operator()
    time.sleep(10)  # the operator's first rounds
    person, account = cost(cluster, for_a_person), cost(cluster, for_an_account)
    peaks = [peak_megabytes(_pid(each)) for each in _PROCESSES]
    costs = "".join(
        f" {mean(each.webhook):>10.3f} {mean(each.operator):>8.3f} {median(each.exec_ms):>7.0f}"
        for each in (person, account)
    )
    print(f"  {size:>10}{costs} {peaks[0]:>10.0f} {peaks[1]:>8.0f}", flush=True)
    return person, max(peaks)


@contextmanager
def _cluster(progress: Progress) -> Iterator[Running]:
    with plane("countersign", progress):
        processes.stop(LAYOUT.run / "kube-controller-manager")
        cluster = Running.current(LAYOUT)
        try:
            yield cluster
        finally:
            cluster.close()


def cluster_main() -> int:
    progress, rows = Progress(sys.stderr), []
    with _cluster(progress) as cluster:
        print(
            "\nOne RoleBinding a second, each followed by an agent's exec (mean CPU seconds; p50)\n\n"
            "                for a person                for a privileged account    peak MiB\n"
            "  namespaces    webhook operator exec ms    webhook operator exec ms    webhook operator"
        )
        for before, size in itertools.pairwise([0, *SIZES]):
            with progress.step(f"{size} namespaces"):
                add_teams(range(before, size))
            rows.append(measure(cluster, size))
    (first, _), (last, peak) = rows[0], rows[-1]
    print()
    times = f"times as much as with {SIZES[0]}"
    # Medians, since the operator asks the authorizers once a minute, which may fall into any row.
    missed = [
        misses("the webhook's CPU", median(last.webhook) / median(first.webhook), GROWTH, times),
        misses("the operator's CPU", median(last.operator) / median(first.operator), GROWTH, times),
        misses("exec", median(last.exec_ms) / median(first.exec_ms), GROWTH, times),
        misses("memory", peak, MEMORY_LIMIT, "MiB"),
    ]
    return int(any(missed))


def first_denials(cluster: Running) -> list[float]:
    """Seconds for each of three agents, since each gets a change request of its own."""
    _namespace_with_pods("large", PODS)
    _create(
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
    with _cluster(Progress(sys.stderr)) as cluster:
        waited = first_denials(cluster)
    print(f"\nA namespace with {DEPLOYMENTS} Deployments and {PODS} pods\n")
    return int(misses("its first denial, the worst of three", max(waited), FIRST_DENIAL, "s"))
