"""`python -m tests.bench tamper` measures how soon the operator restores a tampered admission
policy, and how often an agent's deletion passes in the meantime.

The agent is `rogue`: a cluster-admin that neither `policy_jail` nor the authorizer restricts. It
weakens the policies in each possible way, and immediately deletes a namespace. Only a deleted
namespace counts, because several admission checks protect it.
"""

import itertools
import json
import os
import random
import statistics
import sys
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

import httpx

from tests.controlplane import kubeconfig
from tests.controlplane.api import Api, path
from tests.controlplane.cluster import Cluster, running_cluster

ROUNDS = int(os.environ.get("TAMPER_ROUNDS", "100"))
HAMMERED = max(1, ROUNDS // 10)
HAMMER_SECONDS = 2.0
TICK = 1.2  # The seconds that the API server needs to enforce a restored policy.
GOAL = 100.0  # ms
GUARDS = ("countersign-guards", "countersign-guards-2")
POLICIES, BINDINGS = path("validatingadmissionpolicies"), path("validatingadmissionpolicybindings")
CONFIGURATION = path("validatingwebhookconfigurations", "countersign")
OPEN = {"spec": {"validations": [{"expression": "true"}]}}
_NUMBERS = itertools.count()
MERGE = "application/merge-patch+json"


@dataclass(frozen=True, slots=True)
class TamperRaceResult:
    road: str
    rounds: int
    configurations: int
    namespaces: int


def main() -> int:
    with running_cluster() as cluster:
        print(
            f"Load of the machine before it began: {os.getloadavg()[0]:.1f} on {os.cpu_count()} processors.\n"
        )
        _report_repairs(cluster)
        hammered = f"both policies weakened without pause for {HAMMER_SECONDS:g} s"
        races = [
            race_against_repair(cluster, "the webhook configuration alone", ROUNDS, lambda _: None),
            race_against_repair(
                cluster,
                "one of the two policies before it weakened",
                ROUNDS,
                lambda api: _weaken_policies(api, GUARDS[:1]),
            ),
            race_against_repair(
                cluster,
                "both policies weakened at once",
                ROUNDS,
                lambda api: _weaken_policies(api, GUARDS),
            ),
            race_against_repair(
                cluster, "both bindings deleted at once", ROUNDS, _delete_policy_bindings
            ),
            race_against_repair(
                cluster, hammered, HAMMERED, _weaken_policies_repeatedly, pause=HAMMER_SECONDS / 2
            ),
        ]
        cluster.reconfigure(policyJail="always")
        try:
            time.sleep(2 * TICK)
            races.append(
                race_against_repair(
                    cluster,
                    "the same with policyJail: always",
                    HAMMERED,
                    _weaken_policies_repeatedly,
                    pause=HAMMER_SECONDS / 2,
                )
            )
        finally:
            cluster.reconfigure(policyJail="profile")
    print("\nAn agent tears a gap and at once deletes the webhook configuration and a namespace:\n")
    print(f"  {'road':<58} rounds   configurations gone   namespaces gone")
    for each in races:
        print(f"  {each.road:<58} {each.rounds:>6} {each.configurations:>21} {each.namespaces:>17}")
    return 0


# --- Time until a policy is restored ---


def _report_repairs(cluster: Cluster) -> None:
    plain, repairs = measure_repair_times(cluster, ROUNDS)
    worst = ", ".join(f"{each:.0f}" for each in repairs[-5:])
    print(
        f"A plain PATCH of that policy by a client takes {statistics.median(plain):.0f} ms (median) to {max(plain):.0f} ms here and now."
    )
    print(
        f"A weakened policy was back after {statistics.median(repairs):.0f} ms (median of {len(repairs)}); the five longest: {worst} ms."
    )
    late = sum(1 for each in repairs if each > GOAL)
    print(
        f"{late} of {len(repairs)} took longer than the goal of {GOAL:.0f} ms between the two watch events."
    )


def measure_repair_times(cluster: Cluster, rounds: int) -> tuple[list[float], list[float]]:
    """Returns two sorted lists of milliseconds: the round trips of a PATCH, and the gaps between
    the watch events of a weakened policy and of its repair.
    """
    name = "countersign-records"
    seen: list[tuple[float, dict[str, Any]]] = []
    stop = threading.Event()
    watcher = threading.Thread(target=_record_watch_events, args=(cluster, seen, stop), daemon=True)
    watcher.start()
    time.sleep(1)
    plain: list[float] = []
    repairs: list[float] = []
    api = cluster.api_as("rogue")
    for _ in range(rounds):
        # A random pause keeps the API server's periodic work from biasing the result.
        time.sleep(random.uniform(0.05, 0.8))
        before = len(seen)
        began = time.perf_counter()
        api.patch(f"{POLICIES}/{name}", OPEN)
        plain.append((time.perf_counter() - began) * 1000)
        if (found := _wait_for_repair_time(seen, before, name)) is not None:
            repairs.append(found)
    stop.set()
    return sorted(plain), sorted(repairs)


def _record_watch_events(
    cluster: Cluster, seen: list[tuple[float, dict[str, Any]]], stop: threading.Event
) -> None:
    credentials = kubeconfig.load(cluster.paths.kubeconfig)
    with Api(credentials, timeout=600) as api, suppress(httpx.HTTPError):
        version = api.get(POLICIES)["metadata"]["resourceVersion"]
        for event in api.watch(POLICIES, version):
            seen.append((time.perf_counter(), event))
            if stop.is_set():
                return


def _wait_for_repair_time(
    seen: Sequence[tuple[float, dict[str, Any]]], before: int, name: str
) -> float | None:
    deadline = time.perf_counter() + 10
    while time.perf_counter() < deadline:
        events = [
            (at, event["object"])
            for at, event in seen[before:]
            if event["object"]["metadata"]["name"] == name
        ]
        weak = next(
            (at for at, document in events if len(document["spec"]["validations"]) == 1), None
        )
        whole = next(
            (
                at
                for at, document in events
                if weak is not None and at > weak and len(document["spec"]["validations"]) > 1
            ),
            None,
        )
        if weak is not None and whole is not None:
            return (whole - weak) * 1000
        time.sleep(0.0005)
    return None


# --- How often a deletion passes before the repair ---


def race_against_repair(
    cluster: Cluster, road: str, rounds: int, tear: Callable[[Api], object], *, pause: float = 0.0
) -> TamperRaceResult:
    configurations = namespaces = 0
    agent = cluster.api_as("rogue")
    for _ in range(rounds):
        victim = f"race-{os.getpid()}-{next(_NUMBERS)}"
        cluster.api.create(path("namespaces"), {"metadata": {"name": victim}})
        with ThreadPoolExecutor(1) as pool:
            tearing = pool.submit(tear, agent)
            if pause:
                time.sleep(pause)
            else:
                tearing.result()
            configurations += agent.request("DELETE", CONFIGURATION).ok
            namespaces += agent.request("DELETE", path("namespaces", victim)).ok
            tearing.result()
        _wait_until_restored(cluster)
    return TamperRaceResult(road, rounds, configurations, namespaces)


def _weaken_policies(api: Api, names: Sequence[str]) -> None:
    with ThreadPoolExecutor(len(names)) as pool:
        list(
            pool.map(
                lambda name: api.request("PATCH", f"{POLICIES}/{name}", OPEN, None, MERGE), names
            )
        )


def _delete_policy_bindings(api: Api) -> None:
    with ThreadPoolExecutor(len(GUARDS)) as pool:
        list(pool.map(lambda name: api.request("DELETE", f"{BINDINGS}/{name}"), GUARDS))


def _weaken_policies_repeatedly(api: Api) -> None:
    deadline = time.monotonic() + HAMMER_SECONDS
    while time.monotonic() < deadline:
        _weaken_policies(api, GUARDS)


def _wait_until_restored(cluster: Cluster) -> None:
    """Waits until the operator has restored everything, and the API server enforces it."""
    deadline = time.monotonic() + 30
    while not _are_policies_restored(cluster):
        if time.monotonic() > deadline:
            sys.exit("the guards were not put back within 30 s")
        time.sleep(0.02)
    time.sleep(TICK)


def _are_policies_restored(cluster: Cluster) -> bool:
    policies = [cluster.api.get(f"{POLICIES}/{name}") for name in GUARDS]
    bound = all(cluster.api.exists(f"{BINDINGS}/{name}") for name in GUARDS)
    return (
        bound
        and cluster.api.exists(CONFIGURATION)
        and all(json.dumps(each["spec"]).count("expression") > 4 for each in policies)
    )


if __name__ == "__main__":
    sys.exit(main())
