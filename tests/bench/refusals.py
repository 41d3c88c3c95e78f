"""`python -m tests.bench refusals`: what an agent waits for a refusal, beside a policy, and beside
a webhook that only refuses.

Three control planes, as in bystanders.py, are asked the same in turn: one has a
ValidatingAdmissionPolicy alone, one that webhook, the last Countersign. A refusal costs more the
first time, when a change request is written. Each such request is for a namespace of its own, made
before.
"""

from __future__ import annotations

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

from tests.bench.bystanders import Plane, plane
from tests.bench.measuring import Server, cpu_seconds, misses, resident_megabytes, server
from tests.bench.reviews import reviews
from tests.bench.world import NAMESPACE, NAMESPACE_UID, SIZES
from tests.controlplane import kubeconfig, waiting
from tests.controlplane.api import Api, path
from tests.controlplane.objects import manifest
from tests.controlplane.paths import ROOT, Layout
from tests.controlplane.progress import Progress

ROUNDS = 6
AGAIN, FIRST = 100, 15  # requests in a round of one client
CROWD = 16  # clients at once, and a round of theirs
OFTEN = 400
GROWN = 100  # first refusals in a round, without an API server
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
"""What the agent waited on each plane: milliseconds of each request in the round of that number."""


@dataclass(frozen=True, slots=True)
class Waited:
    """Milliseconds of each request, by round; CPU milliseconds for one, by process."""

    rounds: Sequence[Sequence[float]]
    cpu: Mapping[str, float]

    @property
    def every(self) -> list[float]:
        return [each for times in self.rounds for each in times]

    @property
    def p50(self) -> float:
        return median(self.every)


def main() -> int:
    progress = Progress(sys.stderr)
    with ExitStack() as stack:
        folder = Path(stack.enter_context(TemporaryDirectory()))
        floor = stack.enter_context(server("null", folder))
        trusted = base64.b64encode((folder / "tls.crt").read_bytes()).decode()
        client = {"url": str(floor.client.base_url.join("/validate")), "caBundle": trusted}
        planes = [stack.enter_context(plane(name, progress)) for name in _REFUSED_BY]
        agents = {each.name: stack.enter_context(_agent(each, client)) for each in planes}
        with progress.step("refusals"):
            again, crowd = (_row(agents, each) for each in (_again, _crowd))
            first, later = (_row(agents, each) for each in (_own, _own))
        sizes = [
            resident_megabytes(_pid("countersign", process)) for process in ("webhook", "operator")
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
        _show(what, row)
    print(f"\n  again, {CROWD} clients: {_times(crowd):.2f} times the policy")
    missed = [
        misses("again", _times(again), 2.0, "times the policy"),
        misses("for the first time", first["countersign"].p50, 40, "ms"),
    ]
    print(f"\n  The webhook holds {sizes[0]:.0f} MB, the operator {sizes[1]:.0f} MB.")
    _grown()
    return int(any(missed))


def _grown() -> None:
    """What a first refusal costs the webhook itself as a cluster grows: CPU time, without what it
    asks the API server.
    """
    with TemporaryDirectory() as folder, ExitStack() as stack:
        asked = {
            name: stack.enter_context(server(name, Path(folder))) for name in ("small", "large")
        }
        before = {name: resident_megabytes(each.process) for name, each in asked.items()}
        rounds = [
            {name: _firsts(asked[name], number) for name in sorted(asked, reverse=bool(number % 2))}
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


def _firsts(asked: Server, number: int) -> float:
    """CPU milliseconds for one, each of another namespace."""
    body, before = reviews()[0].body, cpu_seconds(asked.process)
    for other in range(number * GROWN, (number + 1) * GROWN):
        review = body.replace(NAMESPACE.encode(), f"new-{other}".encode()).replace(
            NAMESPACE_UID.encode(), str(UUID(int=1 << 64 | other)).encode()
        )
        answer = asked.client.post(
            "/validate", content=review, headers={"content-type": "application/json"}
        ).text
        assert f"delete-namespace-new-{other}-" in answer, answer
    return (cpu_seconds(asked.process) - before) * 1000 / GROWN


def _agent(on: Plane, client: Mapping[str, str]) -> Api:
    """`rogue`, who may delete any namespace; refused from now on.

    `client`: of the webhook that only refuses.
    """
    with Api(kubeconfig.load(_layout(on.name).kubeconfig)) as admin:
        for name in ("refused", *_names(0, ROUNDS * FIRST)):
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
    agent = Api(kubeconfig.load(_layout(on.name).user("rogue")))
    waiting.refused(
        lambda: agent.request("DELETE", path("namespaces", "refused"), params={"dryRun": "All"}),
        "the deletion",
    )
    return agent


def _names(first: int, end: int) -> list[str]:
    return [f"refused-{number}" for number in range(first, end)]


def _row(agents: Mapping[str, Api], ask: Round) -> dict[str, Waited]:
    before = {name: _cpu(name) for name in agents}
    rounds = [ask(agents, number) for number in range(ROUNDS)]
    row = {}
    for name in agents:
        times = [each[name] for each in rounds]
        used = {
            process: (seconds - before[name][process]) * 1000
            for process, seconds in _cpu(name).items()
        }
        row[name] = Waited(
            times, {process: cpu / sum(map(len, times)) for process, cpu in used.items()}
        )
    return row


def _alone(agents: Mapping[str, Api], namespaces: Sequence[str]) -> Mapping[str, list[float]]:
    times: dict[str, list[float]] = {name: [] for name in agents}
    for number, namespace in enumerate(namespaces):
        for name in sorted(agents, reverse=bool(number % 2)):
            began = time.perf_counter()
            answer = agents[name].request("DELETE", path("namespaces", namespace))
            times[name].append((time.perf_counter() - began) * 1000)
            assert "WAITING" in answer.message, str(answer)
    return times


def _again(agents: Mapping[str, Api], _: int) -> Mapping[str, list[float]]:
    return _alone(agents, ["refused"] * AGAIN)


def _own(agents: Mapping[str, Api], number: int) -> Mapping[str, list[float]]:
    return _alone(agents, _names(number * FIRST, (number + 1) * FIRST))


def _crowd(agents: Mapping[str, Api], number: int) -> Mapping[str, list[float]]:
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        return {
            name: runner.run(_at_once(name)) for name in sorted(agents, reverse=bool(number % 2))
        }


async def _at_once(name: str) -> list[float]:
    """Each client has a connection, and asks again as soon as it was answered.

    One thread, or threads would measure each other.
    """
    times: list[float] = []
    agent = kubeconfig.load(_layout(name).user("rogue"))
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
        await asyncio.gather(*(session.get("/version") for _ in range(CROWD)))  # connects
        left = iter(range(OFTEN))
        await asyncio.gather(*(client(left) for _ in range(CROWD)))
    return times


def _show(what: str, row: Mapping[str, Waited]) -> None:
    for name, waited in row.items():
        rounds = [median(times) for times in waited.rounds]
        spread, times = f"{min(rounds):.2f} to {max(rounds):.2f}", waited.p50 / row["bare"].p50
        print(
            f"  {what:<21} {_REFUSED_BY[name]:<11} {waited.p50:>8.2f}  {spread:<16} {quantiles(waited.every, n=20)[-1]:>7.2f}"
            f" {times:>7.2f} {waited.cpu['kube-apiserver']:>20.2f} {waited.cpu.get('webhook', 0):>9.2f}"
        )


def _times(row: Mapping[str, Waited]) -> float:
    return row["countersign"].p50 / row["bare"].p50


def _cpu(name: str) -> dict[str, float]:
    return {
        process: cpu_seconds(_pid(name, process))
        for process in ("kube-apiserver", *(("webhook",) if name == "countersign" else ()))
    }


def _pid(name: str, process: str) -> int:
    return int((_layout(name).run / process).read_text().split()[0])


def _layout(name: str) -> Layout:
    return Layout(ROOT / f".cluster-bench-{name}")
