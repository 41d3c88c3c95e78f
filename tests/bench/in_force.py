"""`python -m tests.bench in-force` measures how soon a new AgentIdentity or ProtectedEnvironment
takes effect, and what that costs the API server and the operator.
"""

import itertools
import os
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from statistics import median
from typing import Any

from tests.bench.bystanders import BenchControlPlane, start_control_plane
from tests.bench.measuring import cpu_seconds, report_figure
from tests.controlplane import kubeconfig, people, waiting
from tests.controlplane.api import Api, ApiResponse, path
from tests.controlplane.objects import find_condition, manifest
from tests.controlplane.paths import ROOT, Layout
from tests.controlplane.progress import Progress

ROUNDS = int(os.environ.get("BENCH_ROUNDS", "20"))
MANY = int(os.environ.get("BENCH_IDENTITIES", "1000"))
REFUSALS = int(os.environ.get("BENCH_REFUSALS", "1000"))
GOAL = 1.5  # seconds
_REQUESTERS, _AT_ONCE = 10, 16  # One requester may have at most 100 open change requests.
_IDLE = 4.0
_NUMBERS = itertools.count()
_LAYOUT = Layout(ROOT / ".cluster-bench-countersign")


@dataclass
class PropagationResult:
    seconds: list[float] = field(default_factory=list)
    server: float = 0.0
    operator: float = 0.0


class PropagationBenchmark:
    def __init__(self, on: BenchControlPlane, admin: Api) -> None:
        self.admin = admin
        self.processes = (on.process, int((_LAYOUT.run / "operator").read_text().split()[0]))

    def delete_namespace_as(
        self, username: str, namespace: str, *, dry_run: bool = True
    ) -> ApiResponse:
        """Deletes a namespace as this user. The user is in system:masters, so RBAC never denies the
        request.
        """
        headers = {"Impersonate-User": username, "Impersonate-Group": "system:masters"}
        return self.admin.request(
            "DELETE",
            path("namespaces", namespace),
            params={"dryRun": "All"} if dry_run else None,
            headers=headers,
        )

    def register_agent(self) -> Callable[[], ApiResponse]:
        """Registers an agent in the same way as `add agent`."""
        name = f"new-{next(_NUMBERS)}"
        self.admin.create(path("agentidentities"), people.identity(name))
        return lambda: self.delete_namespace_as(f"system:serviceaccount:agents:{name}", "probe")

    def register_agent_by_username(self) -> Callable[[], ApiResponse]:
        name = f"new-{next(_NUMBERS)}"
        self.admin.create(
            path("agentidentities"),
            people.identity(name, [{"kind": "User", "name": f"{name}@example.com"}]),
        )
        return lambda: self.delete_namespace_as(f"{name}@example.com", "probe")

    def create_environment(self) -> Callable[[], ApiResponse]:
        """Creates an environment that requires approval from humans."""
        name = f"held-{next(_NUMBERS)}"
        self.admin.create(path("namespaces"), manifest("Namespace", name, labels={name: "yes"}))
        spec = {
            "namespaces": {"selector": {"matchLabels": {name: "yes"}}},
            "protectFrom": "People",
            "approvals": {"required": 1},
        }
        self.admin.create(
            path("protectedenvironments"), manifest("ProtectedEnvironment", name, spec)
        )
        return lambda: self.delete_namespace_as("carol@example.com", name)

    def all_are_in_force(self) -> bool:
        identities = self.admin.list(path("agentidentities"), limit=MANY * 2)
        return all(
            find_condition(each.get("status", {}), "InForce")["status"] == "True"
            for each in identities
        )

    def measure(
        self, make: Callable[[], Callable[[], ApiResponse]], go_on: Callable[[int], bool]
    ) -> PropagationResult:
        found = PropagationResult()
        idle = self._measure_cpu_usage(lambda: time.sleep(_IDLE))
        began = time.perf_counter()

        def run() -> None:
            while go_on(len(found.seconds)):
                start = time.perf_counter()
                ask = make()
                while ask().ok:
                    time.sleep(0.01)
                found.seconds.append(time.perf_counter() - start)
                time.sleep(0.3)

        used = self._measure_cpu_usage(run)
        share = (time.perf_counter() - began) / _IDLE
        found.server, found.operator = (
            (now - share * before) / len(found.seconds)
            for now, before in zip(used, idle, strict=True)
        )
        return found

    def _measure_cpu_usage(self, run: Callable[[], Any]) -> tuple[float, ...]:
        before = [cpu_seconds(process) for process in self.processes]
        run()
        return tuple(
            cpu_seconds(process) - old for process, old in zip(self.processes, before, strict=True)
        )

    @contextmanager
    def flood_with_denials(self) -> Iterator[Callable[[], bool]]:
        """Triggers as many first denials as agents' request limits allow.

        Yields a function that returns whether some denials are still to be sent, or some change
        requests still lack their status.
        """
        names = [f"flood-{number}" for number in range(REFUSALS)]
        with ThreadPoolExecutor(_AT_ONCE) as pool:
            list(
                pool.map(
                    lambda name: self.admin.create(path("namespaces"), manifest("Namespace", name)),
                    names,
                )
            )
            asked = [
                pool.submit(
                    self.delete_namespace_as,
                    f"system:serviceaccount:agents:agent-{index % _REQUESTERS}",
                    name,
                    dry_run=False,
                )
                for index, name in enumerate(names)
            ]
            yield (
                lambda: (
                    not all(each.done() for each in asked) or self._has_requests_without_status()
                )
            )
            assert all(not each.result().ok for each in asked)

    def _has_requests_without_status(self) -> bool:
        return any(
            "losses" not in each.get("status", {})
            for each in self.admin.list(path("changerequests"), limit=2000)
        )


def main() -> int:
    progress = Progress(sys.stderr)
    worst = 0.0
    with (
        start_control_plane("countersign", progress) as on,
        Api(kubeconfig.load(_LAYOUT.kubeconfig)) as admin,
    ):
        bench = PropagationBenchmark(on, admin)
        admin.create(path("namespaces"), manifest("Namespace", "probe"))
        kinds = {
            "an agent of `add agent`": bench.register_agent,
            "an agent known as a user": bench.register_agent_by_username,
            "an environment that holds people": bench.create_environment,
        }
        print(
            "\n  in force                            when                        p50 s   worst   CPU s: API server   operator"
        )

        def print_result(what: str, when: str, found: PropagationResult) -> None:
            nonlocal worst
            worst = max(worst, *found.seconds)
            print(
                f"  {what:<35} {when:<25} {median(found.seconds):>7.2f} {max(found.seconds):>7.2f} {found.server:>19.2f} {found.operator:>10.2f}",
                flush=True,
            )

        for what, make in kinds.items():
            print_result(what, "otherwise quiet", bench.measure(make, lambda done: done < ROUNDS))
        if REFUSALS:
            with bench.flood_with_denials() as goes_on:
                for what, make in kinds.items():
                    print_result(
                        what,
                        f"during {REFUSALS} refusals",
                        bench.measure(make, lambda done: done < ROUNDS and goes_on()),
                    )
        if MANY:
            with progress.step(f"{MANY} identities"):
                for number in range(MANY):
                    admin.create(path("agentidentities"), people.identity(f"many-{number}"))
                waiting.until(bench.all_are_in_force, "all were to be in force", timeout=300)
            for what, make in kinds.items():
                print_result(
                    what,
                    f"with {MANY} identities",
                    bench.measure(make, lambda done: done < max(3, ROUNDS // 3)),
                )
    print()
    report_figure("worst", worst, GOAL, "s")
    return 0


if __name__ == "__main__":
    sys.exit(main())
