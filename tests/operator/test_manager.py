"""The operator's reconcile loop: when it runs, and how one failing step affects the others."""

import asyncio
from dataclasses import dataclass, field
from datetime import datetime, timedelta

import pytest

from countersign.kube.api import ApiError
from countersign.kube.errors import CannotDecideError
from countersign.operator.manager import PERIOD, ReconcileLoop
from countersign.operator.metrics import OperatorMetrics
from tests.support.background import run_in_background
from tests.support.metrics import read_metric_samples
from tests.support.world import FreezableCache, ManualClock


@dataclass
class FakeReconciler:
    """A step of the reconcile loop whose error and requeue time the test sets."""

    error: Exception | None = None
    due: datetime | None = None
    rounds: int = 0
    ran: asyncio.Event = field(default_factory=asyncio.Event)

    async def reconcile(self, _):
        return await self.ensure_crds()

    async def ensure_crds(self):
        self.rounds += 1
        self.ran.set()
        if self.error is not None:
            raise self.error
        return self.due


class LoopWithFakeReconcilers(ReconcileLoop):
    """A reconcile loop with three steps: our CRDs, the admission policies, and the change requests."""

    def __init__(self):
        self.clock, self.metrics, self.woken = (
            ManualClock(),
            OperatorMetrics(version="0"),
            asyncio.Event(),
        )
        self.memory = FreezableCache(self.clock.world)
        self.steps = self.definitions, self.guards, self.requests = (
            FakeReconciler(),
            FakeReconciler(),
            FakeReconciler(),
        )
        super().__init__(
            "all",
            self.memory,
            (self.guards, self.requests),
            self.clock,
            self.metrics,
            self.woken,
            definitions=self.definitions,
        )

    def count_results(self):
        """Returns how many reconciles succeeded, and how many failed."""
        metrics = read_metric_samples(self.metrics)
        return tuple(
            metrics[f'countersign_operator_reconciles_total{{result="{result}"}}']
            for result in ("done", "failed")
        )


@pytest.fixture
def rounds():
    return LoopWithFakeReconcilers()


async def test_idle_loop_runs_every_step_and_waits_the_full_period(rounds):
    assert await rounds.run_once() == PERIOD
    assert ([step.rounds for step in rounds.steps], rounds.count_results()) == ([1, 1, 1], (1, 0))
    assert rounds.done_once


@pytest.mark.parametrize(("ahead", "pause"), [(2.0, 2.0), (100.0, PERIOD), (0.0, 0.1), (-5.0, 0.1)])
async def test_next_reconcile_is_scheduled_for_the_next_request_expiry(rounds, ahead, pause):
    rounds.requests.due = rounds.clock.now() + timedelta(seconds=ahead)
    assert await rounds.run_once() == pytest.approx(pause)


async def test_clock_set_back_during_a_reconcile_does_not_lengthen_the_pause(rounds, monkeypatch):
    async def set_clock_back():
        rounds.clock.skew -= timedelta(hours=3)

    monkeypatch.setattr(rounds.guards, "ensure_crds", set_clock_back)
    assert await rounds.run_once() == PERIOD


@pytest.mark.parametrize(
    "error", [ApiError(500, "no"), CannotDecideError("no"), ValueError("a bug")]
)
async def test_failing_policy_step_does_not_block_status_updates(rounds, error):
    rounds.guards.error = error
    await rounds.run_once()
    assert ([step.rounds for step in rounds.steps], rounds.count_results()) == ([1, 1, 1], (0, 1))
    assert not rounds.done_once


async def test_only_crds_are_reconciled_while_the_cache_is_not_synced(rounds, caplog):
    """Our CRDs are the exception, because the cache cannot sync without them."""
    rounds.memory.unable = "agentidentities are not synced yet."
    await rounds.run_once()
    assert ([step.rounds for step in rounds.steps], rounds.count_results()) == ([1, 0, 0], (0, 1))
    assert caplog.text.count("not synced") == 1


async def test_failures_back_off_exponentially_and_one_success_resets_the_backoff(rounds):
    rounds.requests.error = ApiError(500, "no")
    assert [await rounds.run_once() for _ in range(7)] == [0.2, 0.4, 0.8, 1.6, 3.2, PERIOD, PERIOD]
    rounds.requests.error = None
    assert await rounds.run_once() == PERIOD
    rounds.requests.error = ApiError(500, "no")
    assert await rounds.run_once() == 0.2


async def test_watch_events_wake_the_loop_and_are_coalesced_into_one_reconcile(rounds, monkeypatch):
    monkeypatch.setattr("countersign.operator.manager.PERIOD", 3600)
    async with run_in_background(rounds.run()):
        await rounds.requests.ran.wait()
        rounds.requests.ran.clear()
        for _ in range(10):
            rounds.woken.set()
        await asyncio.wait_for(rounds.requests.ran.wait(), 60)
        await asyncio.sleep(0.1)
        assert rounds.requests.rounds == 2
