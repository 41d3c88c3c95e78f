"""`python -m tests.bench.bystanders` measures the overhead for users who have nothing to do with
agents, compared with a control plane without Countersign.

Each installation runs beside a new bare control plane. Each request goes to the two in turn, so
that load on the machine affects both equally. 20 agents are registered, none is active, and no
environment requires approval from humans.

`on-approval` records and retains only approved deletions. `always` has the chart's defaults.
`bare-policy` has the minimum that can distinguish agents' writes from humans' writes: one policy
that would label Deployments, and one webhook that would receive everything else. Latency is
measured at the client. CPU is the API server's usage per request, minus its idle usage, which is
shown separately.
"""

import os
import statistics
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass
from itertools import permutations
from pathlib import Path

from tests.bench.measuring import misses_ratio
from tests.controlplane import kubeconfig, people, up
from tests.controlplane.api import Api, ApiResponse, Json, path
from tests.controlplane.chart import ON_APPROVAL
from tests.controlplane.cluster import Cluster
from tests.controlplane.objects import DEFAULT, MERGE, deployment, manifest
from tests.controlplane.paths import ROOT, Layout
from tests.controlplane.progress import Progress
from tests.controlplane.sentinel import serves_mutating_policies
from tests.e2e._recording import wait_until_recording

# The number of requests of each kind to each control plane.
REQUESTS = int(os.environ.get("BENCH_REQUESTS", "1080"))
AGENTS = 20
# The highest allowed ratio to the latency without Countersign, averaged over all kinds of request.
# It applies to `on-approval`. The goals for recorded deletions are in deletions.py.
GOAL = 1.20
_SPACE = "bystanders"
_IDLE = 5.0  # seconds
_FLOOR = "bare-policy"
_ON_APPROVAL = "on-approval"
_ALWAYS = "always"
_RULE = {
    "apiGroups": ["apps"],
    "apiVersions": ["*"],
    "resources": ["deployments"],
    "operations": ["CREATE", "UPDATE"],
}
_POLICY = {
    "failurePolicy": "Fail",
    "reinvocationPolicy": "IfNeeded",
    "matchConstraints": {"resourceRules": [_RULE]},
    "matchConditions": [
        {"name": "somebody-else", "expression": 'request.userInfo.username == "nobody"'}
    ],
    "mutations": [
        {
            "patchType": "JSONPatch",
            "jsonPatch": {"expression": '[JSONPatch{op: "remove", path: "/metadata/labels"}]'},
        }
    ],
}
_WEBHOOK = {
    "name": "floor.example.com",
    "clientConfig": {"url": "https://127.0.0.1:1/"},
    "rules": [
        {**_RULE, "operations": ["DELETE"]},
        {**_RULE, "apiGroups": [""], "resources": ["configmaps"], "operations": ["*"]},
    ],
    "matchConditions": _POLICY["matchConditions"],
    "failurePolicy": "Ignore",
    "sideEffects": "None",
    "admissionReviewVersions": ["v1"],
}


@dataclass(frozen=True, slots=True)
class BenchControlPlane:
    name: str
    person: Api
    process: int


@dataclass(frozen=True, slots=True)
class RequestCost:
    """The median latency and CPU time of one kind of request on one control plane."""

    milliseconds: float
    cpu: float


Step = Callable[[Api, int], ApiResponse]


def main() -> int:
    progress = Progress(sys.stderr)
    return max(_compare_with_bare(name, progress) for name in (_ON_APPROVAL, _ALWAYS, _FLOOR))


def _compare_with_bare(name: str, progress: Progress) -> int:
    with start_control_plane("bare", progress) as bare, start_control_plane(name, progress) as ours:
        planes = [bare, ours]
        _measure_requests(planes, build_request_steps(), 20)  # Warm up connections and caches.
        with progress.step(f"{REQUESTS} requests of each kind"):
            paid = _measure_requests(planes, build_request_steps(), REQUESTS)
    return print_report(name, paid)


@contextmanager
def start_control_plane(
    name: str, progress: Progress, agents: int = AGENTS
) -> Iterator[BenchControlPlane]:
    """Starts a separate control plane. Countersign is installed unless the name begins with `bare`."""
    layout = Layout(ROOT / f".cluster-bench-{name}")
    try:
        up.up(layout, "local", progress, bare=name.startswith("bare"), values=ON_APPROVAL)
        with (
            Api(kubeconfig.load(layout.kubeconfig)) as admin,
            Api(kubeconfig.load(layout.user("alice"))) as person,
        ):
            if not name.startswith("bare"):
                for number in range(agents):
                    admin.create(path("agentidentities"), people.identity(f"agent-{number}"))
            if name == _ALWAYS:
                set_always_values(layout)
            if name == _FLOOR and serves_mutating_policies(admin):
                admin.create(
                    path("mutatingadmissionpolicies"),
                    manifest("MutatingAdmissionPolicy", "floor", _POLICY),
                )
                admin.create(
                    path("mutatingadmissionpolicybindings"),
                    manifest("MutatingAdmissionPolicyBinding", "floor", {"policyName": "floor"}),
                )
            if name == _FLOOR:
                admin.create(
                    path("validatingwebhookconfigurations"),
                    manifest("ValidatingWebhookConfiguration", "floor", webhooks=[_WEBHOOK]),
                )
            admin.create(path("namespaces"), manifest("Namespace", _SPACE))
            time.sleep(5)  # The API server reloads admission policies about once a second.
            yield BenchControlPlane(
                name, person, int((layout.run / "kube-apiserver").read_text().split()[0])
            )
    finally:
        up.down(layout, progress)


def set_always_values(layout: Layout) -> None:
    with closing(Cluster.current(layout)) as cluster:
        spec = {"recordDeletions": "Always", "retainVolumes": "Always"}
        cluster.api.patch(DEFAULT, {"spec": spec})
        wait_until_recording(cluster, "default")


def build_request_steps() -> Mapping[str, Step]:
    """Returns a human's typical requests, ordered so that the objects that each one needs already
    exist.
    """
    configs, deployments = (
        path("configmaps", namespace=_SPACE),
        path("deployments", namespace=_SPACE),
    )

    def build_config_map(number: int, text: str = "value") -> Json:
        return manifest(
            "ConfigMap", f"c-{number}", data={f"key-{index}": text for index in range(5)}
        )

    def build_paused_deployment(number: int) -> Json:
        body = deployment(f"d-{number}")
        # Otherwise the Deployment controller's work would be measured too.
        body["spec"] |= {"paused": True, "replicas": 0}
        return body

    change = {"metadata": {"annotations": {"example.com/a": "b"}}}
    return {
        "configmaps create": lambda api, number: api.request(
            "POST", configs, build_config_map(number)
        ),
        "configmaps patch": lambda api, number: api.request(
            "PATCH", f"{configs}/c-{number}", change, None, MERGE
        ),
        "configmaps delete": lambda api, number: api.request("DELETE", f"{configs}/c-{number}"),
        "deployments create": lambda api, number: api.request(
            "POST", deployments, build_paused_deployment(number)
        ),
        "deployments patch": lambda api, number: api.request(
            "PATCH", f"{deployments}/d-{number}", change, None, MERGE
        ),
        "deployments delete": lambda api, number: api.request(
            "DELETE", f"{deployments}/d-{number}"
        ),
    }


def _measure_requests(
    planes: Sequence[BenchControlPlane], kinds: Mapping[str, Step], count: int
) -> dict[tuple[str, str], RequestCost]:
    idle = _measure_idle_cpu(planes)
    paid = {}
    # Use every order, because a control plane's latency differs when it is called twice in a row,
    # or after a busy one.
    orders = list(permutations(planes))
    for kind, step in kinds.items():
        times: dict[str, list[float]] = {each.name: [] for each in planes}
        before, start = (
            {each.name: _read_cpu_seconds(each.process) for each in planes},
            time.perf_counter(),
        )
        for number in range(count):
            for each in orders[number % len(orders)]:
                began = time.perf_counter()
                answer = step(each.person, number)
                times[each.name].append((time.perf_counter() - began) * 1000)
                assert answer.ok, f"{kind} on {each.name}: {answer}"
                if kind.endswith("delete"):
                    time.sleep(0.02)  # The write of a copy must not slow the baseline down.
        for each in planes:
            used = (
                _read_cpu_seconds(each.process)
                - before[each.name]
                - idle[each.name] * (time.perf_counter() - start)
            )
            paid[kind, each.name] = RequestCost(
                statistics.median(times[each.name]), used * 1000 / count
            )
    return paid


def _measure_idle_cpu(planes: Sequence[BenchControlPlane]) -> dict[str, float]:
    """Returns the CPU seconds that each API server uses per second while idle."""
    before = {each.name: _read_cpu_seconds(each.process) for each in planes}
    time.sleep(_IDLE)
    return {
        each.name: (_read_cpu_seconds(each.process) - before[each.name]) / _IDLE for each in planes
    }


def _read_cpu_seconds(process: int) -> float:
    """Returns the CPU seconds that a process has used, summed over its threads."""
    used = 0
    for thread in Path(f"/proc/{process}/task").iterdir():
        try:
            used += int((thread / "schedstat").read_text().split()[0])
        except OSError:  # The thread has exited.
            continue
    return used / 1e9


def print_report(name: str, paid: Mapping[tuple[str, str], RequestCost]) -> int:
    """Prints the table of one installation, and returns 1 if it misses its goal."""
    print(
        f"\n  a person's request      bare: ms    CPU ms {name:>10}: ms    CPU ms    latency    CPU"
    )
    kinds = [kind for kind, plane in paid if plane == name]
    latency = {}
    cpu = {}
    for kind in kinds:
        bare, ours = paid[kind, "bare"], paid[kind, name]
        latency[kind] = ours.milliseconds / bare.milliseconds
        cpu[kind] = ours.cpu / bare.cpu
        print(
            f"  {kind:<20} {bare.milliseconds:>11.2f} {bare.cpu:>9.2f} {ours.milliseconds:>14.2f} {ours.cpu:>9.2f} {latency[kind]:>10.2f} {cpu[kind]:>6.2f}"
        )
    deletions = [kind for kind in kinds if kind.endswith("delete")]
    others = [kind for kind in kinds if kind not in deletions]
    for title, group in (("creations and updates", others), ("deletions", deletions)):
        mean_latency = statistics.mean(latency[kind] for kind in group)
        mean_cpu = statistics.mean(cpu[kind] for kind in group)
        print(f"  {title}, on average: latency {mean_latency:.3f}, CPU {mean_cpu:.3f}", flush=True)
    if name != _ON_APPROVAL:
        return 0
    overall = statistics.mean(latency.values())
    return int(misses_ratio("latency", overall, GOAL, "that without Countersign"))


if __name__ == "__main__":
    sys.exit(main())
