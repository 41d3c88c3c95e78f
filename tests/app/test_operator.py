"""The operator's entry point: leader election, shutdown, and the health probes."""

import asyncio
from types import SimpleNamespace
from typing import cast

import httpx
import pytest

from countersign.app import operator as module
from countersign.app.operator import OperatorComponents
from countersign.operator.extension import OperatorExtension
from countersign.operator.leader_election import LeaseLostError
from countersign.operator.metrics import OperatorMetrics


class FakeLeaderElector:
    def __init__(self):
        self.is_leader = False
        self.free = asyncio.Event()
        self.lost = asyncio.Event()

    async def acquire(self):
        await self.free.wait()
        self.is_leader = True

    async def keep_renewing(self):
        await self.lost.wait()
        self.is_leader = False
        raise LeaseLostError("lost")


class IdleComponent:
    """A component that runs forever and does nothing."""

    def __init__(self):
        self.running = asyncio.Event()
        self.done_once = False

    async def wait_for_first_sync(self): ...

    async def probe_webhook(self): ...

    async def resolve_new_owners(self): ...

    async def run(self):
        self.running.set()
        await asyncio.Event().wait()


class OperatorProcessHarness:
    """Runs the entry point with components that do nothing."""

    def __init__(self):
        self.lease, self.reconcile_loop = FakeLeaderElector(), IdleComponent()
        self.told = list[str]()
        self.parts = cast(
            "OperatorComponents",
            SimpleNamespace(
                settings=SimpleNamespace(listen_host="127.0.0.1", listen_port=0),
                lease=self.lease,
                admission_writer=SimpleNamespace(stop_restoring=lambda: self.told.append("let go")),
                metrics=OperatorMetrics(version="1"),
                watches=IdleComponent(),
                events=IdleComponent(),
                owners=[IdleComponent()],
                loops=(self.reconcile_loop,),
                extensions=(OperatorExtension(task=IdleComponent().run),),
                outage=IdleComponent(),
                watch_health=IdleComponent(),
                uninstall_handler=IdleComponent(),
            ),
        )
        self.stop = asyncio.Event()

    def start_task(self):
        return asyncio.create_task(module._run_as_leader_until_stopped(self.stop, self.parts))


@pytest.fixture
async def process():
    return OperatorProcessHarness()


class TestLeaderElection:
    async def test_operator_does_not_reconcile_until_it_holds_the_lease(self, process):
        running = process.start_task()
        await asyncio.sleep(0.05)
        assert not process.reconcile_loop.running.is_set()
        process.stop.set()
        assert await running == 0

    async def test_shutdown_signal_stops_reconciling_and_exits_with_zero(self, process):
        process.lease.free.set()
        running = process.start_task()
        await process.reconcile_loop.running.wait()
        process.stop.set()
        assert await asyncio.wait_for(running, 60) == 0
        assert process.told == ["let go"]

    async def test_operator_exits_with_an_error_when_it_loses_the_lease(self, process, caplog):
        process.lease.free.set()
        running = process.start_task()
        await process.reconcile_loop.running.wait()
        process.lease.lost.set()
        assert await asyncio.wait_for(running, 60) == 1
        assert process.told == ["let go"]
        assert "lease ended: stopping the operator" in caplog.text


class TestHealth:
    async def test_operator_serves_health_probes_and_metrics(self, process):
        runner = await module._start_probe_server(process.parts)
        port = runner.addresses[0][1]
        try:
            async with httpx.AsyncClient(base_url=f"http://127.0.0.1:{port}") as client:
                standing_by = await client.get("/readyz")
                process.lease.is_leader = True
                not_yet = await client.get("/readyz")
                process.reconcile_loop.done_once = True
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
