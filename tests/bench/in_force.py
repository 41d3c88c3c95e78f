"""`python -m tests.bench in-force`: how soon something new is in force, and what it costs the API
server and the operator.

The floor is how soon the API server itself takes up a new ValidatingAdmissionPolicy, in the same
minutes.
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

from tests.bench.bystanders import Plane, plane
from tests.bench.measuring import cpu_seconds
from tests.controlplane import kubeconfig, people, waiting
from tests.controlplane.api import Answer, Api, path
from tests.controlplane.objects import condition, manifest
from tests.controlplane.paths import ROOT, Layout
from tests.controlplane.progress import Progress

ROUNDS = int(os.environ.get("BENCH_ROUNDS", "20"))
MANY = int(os.environ.get("BENCH_IDENTITIES", "1000"))
REFUSALS = int(os.environ.get("BENCH_REFUSALS", "1000"))
GOAL = 1.5  # seconds
_REQUESTERS, _AT_ONCE = 10, 16  # one requester may have a hundred open requests
_IDLE = 4.0
_NUMBERS = itertools.count()
_LAYOUT = Layout(ROOT / ".cluster-bench-countersign")


@dataclass
class Measured:
    seconds: list[float] = field(default_factory=list)
    server: float = 0.0
    operator: float = 0.0


class Bench:
    def __init__(self, on: Plane, admin: Api) -> None:
        self.admin = admin
        self.processes = (on.process, int((_LAYOUT.run / "operator").read_text().split()[0]))

    def delete(self, username: str, namespace: str, *, dry_run: bool = True) -> Answer:
        """As this user. In system:masters, so that no role stands in the way."""
        headers = {"Impersonate-User": username, "Impersonate-Group": "system:masters"}
        return self.admin.request(
            "DELETE",
            path("namespaces", namespace),
            params={"dryRun": "All"} if dry_run else None,
            headers=headers,
        )

    def agent(self) -> Callable[[], Answer]:
        """As `add agent` makes it."""
        name = f"new-{next(_NUMBERS)}"
        self.admin.create(path("agentidentities"), people.identity(name))
        return lambda: self.delete(f"system:serviceaccount:agents:{name}", "probe")

    def user(self) -> Callable[[], Answer]:
        name = f"new-{next(_NUMBERS)}"
        self.admin.create(
            path("agentidentities"),
            people.identity(name, [{"kind": "User", "name": f"{name}@example.com"}]),
        )
        return lambda: self.delete(f"{name}@example.com", "probe")

    def environment(self) -> Callable[[], Answer]:
        """One that holds people back."""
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
        return lambda: self.delete("carol@example.com", name)

    def all_are_in_force(self) -> bool:
        identities = self.admin.list(path("agentidentities"), limit=MANY * 2)
        return all(
            condition(each.get("status", {}), "InForce")["status"] == "True" for each in identities
        )

    def measure(
        self, make: Callable[[], Callable[[], Answer]], go_on: Callable[[int], bool]
    ) -> Measured:
        found = Measured()
        idle = self._used(lambda: time.sleep(_IDLE))
        began = time.perf_counter()

        def run() -> None:
            while go_on(len(found.seconds)):
                start = time.perf_counter()
                ask = make()
                while ask().ok:
                    time.sleep(0.01)
                found.seconds.append(time.perf_counter() - start)
                time.sleep(0.3)

        used = self._used(run)
        share = (time.perf_counter() - began) / _IDLE
        found.server, found.operator = (
            (now - share * before) / len(found.seconds)
            for now, before in zip(used, idle, strict=True)
        )
        return found

    def _used(self, run: Callable[[], Any]) -> tuple[float, ...]:
        before = [cpu_seconds(process) for process in self.processes]
        run()
        return tuple(
            cpu_seconds(process) - old for process, old in zip(self.processes, before, strict=True)
        )

    @contextmanager
    def flood(self) -> Iterator[Callable[[], bool]]:
        """First refusals, as many as agents can have.

        Yields whether some are still to be refused, or to be written up.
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
                    self.delete,
                    f"system:serviceaccount:agents:agent-{index % _REQUESTERS}",
                    name,
                    dry_run=False,
                )
                for index, name in enumerate(names)
            ]
            yield lambda: not all(each.done() for each in asked) or self._unwritten()
            assert all(not each.result().ok for each in asked)

    def _unwritten(self) -> bool:
        return any(
            "losses" not in each.get("status", {})
            for each in self.admin.list(path("changerequests"), limit=2000)
        )


def main() -> int:
    progress = Progress(sys.stderr)
    worst = 0.0
    with plane("countersign", progress) as on, Api(kubeconfig.load(_LAYOUT.kubeconfig)) as admin:
        bench = Bench(on, admin)
        admin.create(path("namespaces"), manifest("Namespace", "probe"))
        kinds = {
            "an agent of `add agent`": bench.agent,
            "an agent known as a user": bench.user,
            "an environment that holds people": bench.environment,
        }
        print(
            "\n  in force                            when                        p50 s   worst   CPU s: API server   operator"
        )

        def show(what: str, when: str, found: Measured) -> None:
            nonlocal worst
            worst = max(worst, *found.seconds)
            print(
                f"  {what:<35} {when:<25} {median(found.seconds):>7.2f} {max(found.seconds):>7.2f} {found.server:>19.2f} {found.operator:>10.2f}",
                flush=True,
            )

        for what, make in kinds.items():
            show(what, "otherwise quiet", bench.measure(make, lambda done: done < ROUNDS))
        if REFUSALS:
            with bench.flood() as goes_on:
                for what, make in kinds.items():
                    show(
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
                show(
                    what,
                    f"with {MANY} identities",
                    bench.measure(make, lambda done: done < max(3, ROUNDS // 3)),
                )
    print(
        f"\n  worst: {worst:.2f} s: {'within' if worst <= GOAL else 'MISSES'} the goal of {GOAL} s"
    )
    return int(worst > GOAL)


if __name__ == "__main__":
    sys.exit(main())
