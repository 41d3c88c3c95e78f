"""`python -m tests.bench.bystanders`: what people pay who have nothing to do with agents, beside a
control plane without Countersign.

Three control planes, each request sent to all, in turn: whatever else the machine does disturbs all
alike. 20 agents are registered, none is at work, and no environment holds people. `bare-policy` has
the least that can tell agents' writes from those of people: one policy that would label
Deployments, and one webhook that would be shown all else. Latency is what the person waits. CPU is
what the API server's process uses for a request, without what it uses while nobody asks, which is
shown by itself.
"""

from __future__ import annotations

import os
import statistics
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from itertools import permutations
from pathlib import Path

from tests.bench.measuring import misses
from tests.controlplane import kubeconfig, people, up
from tests.controlplane.api import Answer, Api, Json, path
from tests.controlplane.objects import MERGE, deployment, manifest
from tests.controlplane.paths import ROOT, Layout
from tests.controlplane.progress import Progress
from tests.controlplane.sentinel import serves_mutating_policies

REQUESTS = int(os.environ.get("BENCH_REQUESTS", "1080"))  # of each kind, to each control plane
AGENTS = 20
GOAL = 1.15  # times the latency without Countersign, on the mean of all kinds of request
_SPACE = "bystanders"
_IDLE = 5.0  # seconds
_FLOOR = "bare-policy"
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
class Plane:
    name: str
    person: Api
    process: int


@dataclass(frozen=True, slots=True)
class Paid:
    """Medians of one kind of request on one control plane."""

    milliseconds: float
    cpu: float


Step = Callable[[Api, int], Answer]


def main() -> int:
    progress = Progress(sys.stderr)
    with ExitStack() as stack:
        planes = [
            stack.enter_context(plane(name, progress)) for name in ("bare", _FLOOR, "countersign")
        ]
        _run(planes, steps(), 20)  # connections, caches
        with progress.step(f"{REQUESTS} requests of each kind"):
            paid = _run(planes, steps(), REQUESTS)
    return report(paid)


@contextmanager
def plane(name: str, progress: Progress, agents: int = AGENTS) -> Iterator[Plane]:
    """A control plane of its own; Countersign is in force on any whose name does not begin with
    `bare`.
    """
    layout = Layout(ROOT / f".cluster-bench-{name}")
    try:
        up.up(layout, "local", progress, bare=name.startswith("bare"))
        with (
            Api(kubeconfig.load(layout.kubeconfig)) as admin,
            Api(kubeconfig.load(layout.user("alice"))) as person,
        ):
            if not name.startswith("bare"):
                for number in range(agents):
                    admin.create(path("agentidentities"), people.identity(f"agent-{number}"))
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
            time.sleep(5)  # the API server takes up policies about once a second
            yield Plane(name, person, int((layout.run / "kube-apiserver").read_text().split()[0]))
    finally:
        up.down(layout, progress)


def steps() -> Mapping[str, Step]:
    """What a person does, in an order in which each finds what it needs."""
    configs, deployments = (
        path("configmaps", namespace=_SPACE),
        path("deployments", namespace=_SPACE),
    )

    def config(number: int, text: str = "value") -> Json:
        return manifest(
            "ConfigMap", f"c-{number}", data={f"key-{index}": text for index in range(5)}
        )

    def idle(number: int) -> Json:
        body = deployment(f"d-{number}")
        body["spec"] |= {"paused": True, "replicas": 0}  # or its controller's work would be counted
        return body

    change = {"metadata": {"annotations": {"example.com/a": "b"}}}
    return {
        "configmaps create": lambda api, number: api.request("POST", configs, config(number)),
        "configmaps patch": lambda api, number: api.request(
            "PATCH", f"{configs}/c-{number}", change, None, MERGE
        ),
        "configmaps delete": lambda api, number: api.request("DELETE", f"{configs}/c-{number}"),
        "deployments create": lambda api, number: api.request("POST", deployments, idle(number)),
        "deployments patch": lambda api, number: api.request(
            "PATCH", f"{deployments}/d-{number}", change, None, MERGE
        ),
        "deployments delete": lambda api, number: api.request(
            "DELETE", f"{deployments}/d-{number}"
        ),
    }


def _run(
    planes: Sequence[Plane], kinds: Mapping[str, Step], count: int
) -> dict[tuple[str, str], Paid]:
    idle = _idle(planes)
    paid = {}
    # In every order: a control plane that is asked twice in a row, or after a busy one, answers at
    # another speed.
    orders = list(permutations(planes))
    for kind, step in kinds.items():
        times: dict[str, list[float]] = {each.name: [] for each in planes}
        before, start = {each.name: _cpu(each.process) for each in planes}, time.perf_counter()
        for number in range(count):
            for each in orders[number % len(orders)]:
                began = time.perf_counter()
                answer = step(each.person, number)
                times[each.name].append((time.perf_counter() - began) * 1000)
                assert answer.ok, f"{kind} on {each.name}: {answer}"
        for each in planes:
            used = (
                _cpu(each.process)
                - before[each.name]
                - idle[each.name] * (time.perf_counter() - start)
            )
            paid[kind, each.name] = Paid(statistics.median(times[each.name]), used * 1000 / count)
    return paid


def _idle(planes: Sequence[Plane]) -> dict[str, float]:
    """CPU seconds that each API server uses in a second while nobody asks."""
    before = {each.name: _cpu(each.process) for each in planes}
    time.sleep(_IDLE)
    return {each.name: (_cpu(each.process) - before[each.name]) / _IDLE for each in planes}


def _cpu(process: int) -> float:
    """Seconds that a process has used, over all its threads."""
    used = 0
    for thread in Path(f"/proc/{process}/task").iterdir():
        try:
            used += int((thread / "schedstat").read_text().split()[0])
        except OSError:  # it has ended
            continue
    return used / 1e9


def report(paid: Mapping[tuple[str, str], Paid]) -> int:
    """Prints the table; 1 where a goal is missed."""
    missed = 0
    others = sorted({name for _, name in paid} - {"bare"})
    for name in others:
        print(
            f"\n  a person's request      bare: ms    CPU ms    {name}: ms    CPU ms    latency    CPU"
        )
        for kind in dict.fromkeys(kind for kind, _ in paid):
            bare, ours = paid[kind, "bare"], paid[kind, name]
            latency, cpu = ours.milliseconds / bare.milliseconds, ours.cpu / bare.cpu
            print(
                f"  {kind:<20} {bare.milliseconds:>11.2f} {bare.cpu:>9.2f} {ours.milliseconds:>14.2f} {ours.cpu:>9.2f} {latency:>10.2f} {cpu:>6.2f}"
            )
        rows = [(paid[kind, "bare"], ours) for (kind, on), ours in paid.items() if on == name]
        latency = statistics.mean(ours.milliseconds / bare.milliseconds for bare, ours in rows)
        cpu = statistics.mean(ours.cpu / bare.cpu for bare, ours in rows)
        print(f"  on the mean: latency {latency:.3f}, CPU {cpu:.3f}")
        if name != _FLOOR:
            missed += misses("latency", latency, GOAL, "times")
    return int(missed > 0)


if __name__ == "__main__":
    sys.exit(main())
