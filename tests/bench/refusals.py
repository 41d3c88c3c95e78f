"""`python -m tests.bench refusals` measures the latency of a denial, compared with an admission
policy and with a webhook that denies everything.

As in bystanders.py, the same requests go to three control planes in turn: one has only a
ValidatingAdmissionPolicy, one has that webhook, and one has Countersign. The first denial costs
more, because it creates a change request. Each first denial targets its own namespace, created in
advance.
"""

import asyncio
import base64
import ssl
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from statistics import median, quantiles
from tempfile import TemporaryDirectory
from uuid import UUID

import aiohttp
import uvloop

from tests.bench.bystanders import BenchControlPlane, start_control_plane
from tests.bench.measuring import (
    Server,
    cpu_seconds,
    misses_ratio,
    report_figure,
    resident_megabytes,
    start_server,
)
from tests.bench.reviews import build_sample_reviews
from tests.bench.world import NAMESPACE, NAMESPACE_UID, SIZES
from tests.controlplane import kubeconfig, waiting
from tests.controlplane.api import Api, path
from tests.controlplane.objects import manifest
from tests.controlplane.paths import ROOT, Layout
from tests.controlplane.progress import Progress

ROUNDS = 6
AGAIN, FIRST = 100, 15  # Requests per round with a single client.
CROWD = 16  # The number of concurrent clients, and below it their requests per round.
OFTEN = 400
GROWN = 100  # First denials per round, measured without an API server.
_RULE = {
    "apiGroups": [""],
    "apiVersions": ["v1"],
    "resources": ["namespaces"],
    "operations": ["DELETE"],
}
_POLICY = {
    "matchConstraints": {"resourceRules": [_RULE]},
    "validations": [{"expression": "false", "message": "WAITING"}],
}
_WEBHOOK = {
    "name": "refuses.example.com",
    "rules": [_RULE],
    "sideEffects": "None",
    "admissionReviewVersions": ["v1"],
}
_REFUSED_BY = {"bare": "a policy", "bare-webhook": "a webhook", "countersign": "Countersign"}
_BINDING = {"policyName": "refuses", "validationActions": ["Deny"]}

Round = Callable[[Mapping[str, Api], int], Mapping[str, list[float]]]
"""Runs the round with the given number, and returns each request's latency in milliseconds for each
control plane.
"""


@dataclass(frozen=True, slots=True)
class DenialLatencies:
    """The milliseconds of each request, by round, and the CPU milliseconds per request, by process."""

    rounds: Sequence[Sequence[float]]
    cpu: Mapping[str, float]

    @property
    def all_latencies(self) -> list[float]:
        return [each for times in self.rounds for each in times]

    @property
    def p50(self) -> float:
        return median(self.all_latencies)


def main() -> int:
    progress = Progress(sys.stderr)
    with ExitStack() as stack:
        folder = Path(stack.enter_context(TemporaryDirectory()))
        floor = stack.enter_context(start_server("null", folder))
        trusted = base64.b64encode((folder / "tls.crt").read_bytes()).decode()
        client = {"url": str(floor.client.base_url.join("/validate")), "caBundle": trusted}
        planes = [stack.enter_context(start_control_plane(name, progress)) for name in _REFUSED_BY]
        agents = {
            each.name: stack.enter_context(_set_up_denied_agent(each, client)) for each in planes
        }
        with progress.step("refusals"):
            again, crowd = (
                _measure_rounds(agents, each)
                for each in (_time_repeated_denials, _time_concurrent_denials)
            )
            first, later = (
                _measure_rounds(agents, each) for each in (_time_first_denials, _time_first_denials)
            )
        sizes = [
            resident_megabytes(_read_pid("countersign", process))
            for process in ("webhook", "operator")
        ]
    print(
        "\nA namespace's deletion, refused to an agent (rounds: the lowest and the highest p50 of one)\n"
    )
    print(
        "                        refused by    p50 ms  rounds            p95 ms   times   CPU ms: API server   webhook"
    )
    for what, row in (
        ("again", again),
        (f"again, {CROWD} clients", crowd),
        ("for the first time", first),
        ("the same, later", later),
    ):
        _print_latencies(what, row)
    print(f"\n  again, {CROWD} clients: {_compute_ratio_to_policy(crowd):.2f} times the policy")
    missed = misses_ratio("again", _compute_ratio_to_policy(again), 2.3, "the policy")
    report_figure("for the first time", first["countersign"].p50, 40, "ms")
    print(f"\n  The webhook holds {sizes[0]:.0f} MB, the operator {sizes[1]:.0f} MB.")
    _benchmark_cluster_growth()
    return int(missed)


def _benchmark_cluster_growth() -> None:
    """Measures the webhook's CPU time for a first denial as the cluster grows, excluding its calls
    to the API server.
    """
    with TemporaryDirectory() as folder, ExitStack() as stack:
        asked = {
            name: stack.enter_context(start_server(name, Path(folder)))
            for name in ("small", "large")
        }
        before = {name: resident_megabytes(each.process) for name, each in asked.items()}
        rounds = [
            {
                name: _measure_first_denials(asked[name], number)
                for name in sorted(asked, reverse=bool(number % 2))
            }
            for number in range(ROUNDS)
        ]
        print("\nThe first refusal of a namespace's deletion, by what the webhook has in memory\n")
        print(
            f"  identities  environments  change requests: waiting   ended    CPU ms      MB   MB after {ROUNDS * GROWN} refusals"
        )
        for name, each in asked.items():
            size, cpu = SIZES[name], median(found[name] for found in rounds)
            print(
                f"  {size.identities:>10} {size.environments:>13} {size.waiting:>25} {size.ended:>7} {cpu:>9.2f} {before[name]:>7.0f}"
                f" {resident_megabytes(each.process):>10.0f}"
            )


def _measure_first_denials(asked: Server, number: int) -> float:
    """Returns the CPU milliseconds per first denial. Each request targets a different namespace."""
    body, before = build_sample_reviews()[0].body, cpu_seconds(asked.process)
    for other in range(number * GROWN, (number + 1) * GROWN):
        review = body.replace(NAMESPACE.encode(), f"new-{other}".encode()).replace(
            NAMESPACE_UID.encode(), str(UUID(int=1 << 64 | other)).encode()
        )
        answer = asked.client.post(
            "/validate", content=review, headers={"content-type": "application/json"}
        ).text
        assert f"delete-namespace-new-{other}-" in answer, answer
    return (cpu_seconds(asked.process) - before) * 1000 / GROWN


def _set_up_denied_agent(on: BenchControlPlane, client: Mapping[str, str]) -> Api:
    """Returns a client for `rogue`, whose role may delete any namespace, and makes admission deny
    it.

    `client` is the clientConfig of the webhook that denies everything.
    """
    with Api(kubeconfig.load(_get_layout(on.name).kubeconfig)) as admin:
        for name in ("refused", *_build_namespace_names(0, ROUNDS * FIRST)):
            admin.create(path("namespaces"), manifest("Namespace", name))
        if on.name == "bare":
            admin.create(
                path("validatingadmissionpolicies"),
                manifest("ValidatingAdmissionPolicy", "refuses", _POLICY),
            )
            admin.create(
                path("validatingadmissionpolicybindings"),
                manifest("ValidatingAdmissionPolicyBinding", "refuses", _BINDING),
            )
        if on.name == "bare-webhook":
            hooks = [{**_WEBHOOK, "clientConfig": client}]
            admin.create(
                path("validatingwebhookconfigurations"),
                manifest("ValidatingWebhookConfiguration", "refuses", webhooks=hooks),
            )
    agent = Api(kubeconfig.load(_get_layout(on.name).user("rogue")))
    waiting.until_denied(
        lambda: agent.request("DELETE", path("namespaces", "refused"), params={"dryRun": "All"}),
        "the deletion",
    )
    return agent


def _build_namespace_names(first: int, end: int) -> list[str]:
    return [f"refused-{number}" for number in range(first, end)]


def _measure_rounds(agents: Mapping[str, Api], ask: Round) -> dict[str, DenialLatencies]:
    before = {name: _read_cpu_seconds(name) for name in agents}
    rounds = [ask(agents, number) for number in range(ROUNDS)]
    row = {}
    for name in agents:
        times = [each[name] for each in rounds]
        used = {
            process: (seconds - before[name][process]) * 1000
            for process, seconds in _read_cpu_seconds(name).items()
        }
        row[name] = DenialLatencies(
            times, {process: cpu / sum(map(len, times)) for process, cpu in used.items()}
        )
    return row


def _time_sequential_denials(
    agents: Mapping[str, Api], namespaces: Sequence[str]
) -> Mapping[str, list[float]]:
    times: dict[str, list[float]] = {name: [] for name in agents}
    for number, namespace in enumerate(namespaces):
        for name in sorted(agents, reverse=bool(number % 2)):
            began = time.perf_counter()
            answer = agents[name].request("DELETE", path("namespaces", namespace))
            times[name].append((time.perf_counter() - began) * 1000)
            assert "WAITING" in answer.message, str(answer)
    return times


def _time_repeated_denials(agents: Mapping[str, Api], _: int) -> Mapping[str, list[float]]:
    return _time_sequential_denials(agents, ["refused"] * AGAIN)


def _time_first_denials(agents: Mapping[str, Api], number: int) -> Mapping[str, list[float]]:
    return _time_sequential_denials(
        agents, _build_namespace_names(number * FIRST, (number + 1) * FIRST)
    )


def _time_concurrent_denials(agents: Mapping[str, Api], number: int) -> Mapping[str, list[float]]:
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        return {
            name: runner.run(_run_concurrent_clients(name))
            for name in sorted(agents, reverse=bool(number % 2))
        }


async def _run_concurrent_clients(name: str) -> list[float]:
    """Each client has its own connection, and sends its next request as soon as it gets a response.

    All run in one thread, because threads would delay each other and distort the measurement.
    """
    times: list[float] = []
    agent = kubeconfig.load(_get_layout(name).user("rogue"))
    connections = aiohttp.TCPConnector(
        limit=CROWD, ssl=ssl.create_default_context(cadata=agent.server.authority.decode())
    )

    async def client(left: Iterator[int]) -> None:
        for _ in left:
            began = time.perf_counter()
            async with session.delete(path("namespaces", "refused")) as answer:
                said = await answer.text()
            times.append((time.perf_counter() - began) * 1000)
            assert "WAITING" in said, said

    async with aiohttp.ClientSession(
        agent.server.url, connector=connections, headers={"Authorization": f"Bearer {agent.token}"}
    ) as session:
        # Open the connections.
        await asyncio.gather(*(session.get("/version") for _ in range(CROWD)))
        left = iter(range(OFTEN))
        await asyncio.gather(*(client(left) for _ in range(CROWD)))
    return times


def _print_latencies(what: str, row: Mapping[str, DenialLatencies]) -> None:
    for name, waited in row.items():
        rounds = [median(times) for times in waited.rounds]
        spread, times = f"{min(rounds):.2f} to {max(rounds):.2f}", waited.p50 / row["bare"].p50
        print(
            f"  {what:<21} {_REFUSED_BY[name]:<11} {waited.p50:>8.2f}  {spread:<16} {quantiles(waited.all_latencies, n=20)[-1]:>7.2f}"
            f" {times:>7.2f} {waited.cpu['kube-apiserver']:>20.2f} {waited.cpu.get('webhook', 0):>9.2f}"
        )


def _compute_ratio_to_policy(row: Mapping[str, DenialLatencies]) -> float:
    return row["countersign"].p50 / row["bare"].p50


def _read_cpu_seconds(name: str) -> dict[str, float]:
    return {
        process: cpu_seconds(_read_pid(name, process))
        for process in ("kube-apiserver", *(("webhook",) if name == "countersign" else ()))
    }


def _read_pid(name: str, process: str) -> int:
    return int((_get_layout(name).run / process).read_text().split()[0])


def _get_layout(name: str) -> Layout:
    return Layout(ROOT / f".cluster-bench-{name}")
