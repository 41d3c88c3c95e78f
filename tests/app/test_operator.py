"""The operator's entrypoint: who leads, how it ends, and what the kubelet is told."""

import asyncio
from types import SimpleNamespace
from typing import cast

import httpx
import pytest

from countersign.app import operator as module
from countersign.app.operator import Operator
from countersign.operator.extension import OperatorExtension
from countersign.operator.leader_election import LeaseLost
from countersign.operator.metrics import OperatorMetrics


class Lease:
    def __init__(self):
        self.leads = False
        self.free = asyncio.Event()
        self.lost = asyncio.Event()

    async def acquire(self):
        await self.free.wait()
        self.leads = True

    async def hold(self):
        await self.lost.wait()
        self.leads = False
        raise LeaseLost("lost")


class Part:
    """Runs, and nothing else."""

    def __init__(self):
        self.running = asyncio.Event()
        self.done_once = False

    async def tried(self): ...

    async def look(self): ...

    async def run(self):
        self.running.set()
        await asyncio.Event().wait()


class Process:
    """The entrypoint, with parts that do nothing but run."""

    def __init__(self):
        self.lease, self.upkeep = Lease(), Part()
        self.told = list[str]()
        self.parts = cast(
            "Operator",
            SimpleNamespace(
                settings=SimpleNamespace(listen_host="127.0.0.1", listen_port=0),
                lease=self.lease,
                guards=SimpleNamespace(let_go=lambda: self.told.append("let go")),
                metrics=OperatorMetrics(version="1"),
                watches=Part(),
                events=Part(),
                owners=Part(),
                loops=(self.upkeep,),
                extensions=(OperatorExtension(task=Part().run),),
                outage=Part(),
                farewell=Part(),
            ),
        )
        self.stop = asyncio.Event()

    def begin(self):
        return asyncio.create_task(module._until(self.stop, self.parts))


@pytest.fixture
async def process():
    return Process()


class TestLeading:
    async def test_nothing_is_done_without_the_lease(self, process):
        running = process.begin()
        await asyncio.sleep(0.05)
        assert not process.upkeep.running.is_set()
        process.stop.set()
        assert await running == 0

    async def test_told_to_end_it_writes_no_more_guards(self, process):
        process.lease.free.set()
        running = process.begin()
        await process.upkeep.running.wait()
        process.stop.set()
        assert await asyncio.wait_for(running, 5) == 0
        assert process.told == ["let go"]

    async def test_without_the_lease_the_process_ends_as_a_failure(self, process, caplog):
        process.lease.free.set()
        running = process.begin()
        await process.upkeep.running.wait()
        process.lease.lost.set()
        assert await asyncio.wait_for(running, 5) == 1
        assert process.told == ["let go"]
        assert "lease ended: stopping the operator" in caplog.text


class TestHealth:
    async def test_what_the_kubelet_and_prometheus_are_told(self, process):
        runner = await module._listen(process.parts)
        port = runner.addresses[0][1]
        try:
            async with httpx.AsyncClient(base_url=f"http://127.0.0.1:{port}") as client:
                standing_by = await client.get("/readyz")
                process.lease.leads = True
                not_yet = await client.get("/readyz")
                process.upkeep.done_once = True
                leading = await client.get("/readyz")
                alive, metrics = await client.get("/livez"), await client.get("/metrics")
        finally:
            await runner.cleanup()
        assert [
            (answer.status_code, answer.text.split(",")[0].strip())
            for answer in (standing_by, not_yet, leading, alive)
        ] == [
            (200, "standing by"),
            (503, "leading"),
            (200, "leading"),
            (200, "ok"),
        ]
        assert 'countersign_operator_reconciles_total{result="failed"} 0.0' in metrics.text
        assert metrics.headers["content-type"].startswith("text/plain")
