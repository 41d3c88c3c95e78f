"""The operator's rounds: when they run, and what one failure does to the rest."""

import asyncio
from dataclasses import dataclass, field
from datetime import datetime, timedelta

import pytest

from countersign.kube.api import ApiError
from countersign.kube.errors import UnableError
from countersign.operator.manager import PERIOD, Upkeep
from countersign.operator.metrics import OperatorMetrics
from tests.support.background import running
from tests.support.metrics import shown
from tests.support.world import HandClock, Memory


@dataclass
class Step:
    """A part of a round that does as it is told."""

    error: Exception | None = None
    due: datetime | None = None
    rounds: int = 0
    ran: asyncio.Event = field(default_factory=asyncio.Event)

    async def reconcile(self, _):
        return await self.ensure()

    async def ensure(self):
        self.rounds += 1
        self.ran.set()
        if self.error is not None:
            raise self.error
        return self.due


class Rounds(Upkeep):
    """Of three steps: our definitions, the guards, and the change requests."""

    def __init__(self):
        self.clock, self.metrics, self.woken = (
            HandClock(),
            OperatorMetrics(version="0"),
            asyncio.Event(),
        )
        self.memory = Memory(self.clock.world)
        self.steps = self.definitions, self.guards, self.requests = Step(), Step(), Step()
        super().__init__(
            "all",
            self.memory,
            (self.guards, self.requests),
            self.clock,
            self.metrics,
            self.woken,
            definitions=self.definitions,
        )

    def done(self):
        """How many rounds went through, and how many failed."""
        metrics = shown(self.metrics)
        return tuple(
            metrics[f'countersign_operator_reconciles_total{{result="{result}"}}']
            for result in ("done", "failed")
        )


@pytest.fixture
def rounds():
    return Rounds()


async def test_a_round_without_anything_to_come(rounds):
    assert await rounds.round() == PERIOD
    assert ([step.rounds for step in rounds.steps], rounds.done()) == ([1, 1, 1], (1, 0))
    assert rounds.done_once


@pytest.mark.parametrize(("ahead", "pause"), [(2.0, 2.0), (100.0, PERIOD), (0.0, 0.1), (-5.0, 0.1)])
async def test_the_next_round_is_when_a_request_ends(rounds, ahead, pause):
    rounds.requests.due = rounds.clock.now() + timedelta(seconds=ahead)
    assert await rounds.round() == pytest.approx(pause)


async def test_a_clock_that_is_set_back_in_a_round_makes_no_long_pause(rounds, monkeypatch):
    async def corrected():
        rounds.clock.skew -= timedelta(hours=3)

    monkeypatch.setattr(rounds.guards, "ensure", corrected)
    assert await rounds.round() == PERIOD


@pytest.mark.parametrize("error", [ApiError(500, "no"), UnableError("no"), ValueError("a bug")])
async def test_guards_that_fail_do_not_keep_status_back(rounds, error):
    rounds.guards.error = error
    await rounds.round()
    assert ([step.rounds for step in rounds.steps], rounds.done()) == ([1, 1, 1], (0, 1))
    assert not rounds.done_once


async def test_nothing_is_done_from_a_view_that_cannot_be_trusted(rounds, caplog):
    """But for our definitions: without them there is nothing to see."""
    rounds.memory.unable = "agentidentities are not synced yet."
    await rounds.round()
    assert ([step.rounds for step in rounds.steps], rounds.done()) == ([1, 0, 0], (0, 1))
    assert caplog.text.count("not synced") == 1


async def test_failures_slow_it_down_and_one_success_ends_that(rounds):
    rounds.requests.error = ApiError(500, "no")
    assert [await rounds.round() for _ in range(7)] == [0.2, 0.4, 0.8, 1.6, 3.2, PERIOD, PERIOD]
    rounds.requests.error = None
    assert await rounds.round() == PERIOD
    rounds.requests.error = ApiError(500, "no")
    assert await rounds.round() == 0.2


async def test_an_event_wakes_it_at_once_and_many_are_one_round(rounds):
    async with running(rounds.run()):
        await rounds.requests.ran.wait()
        rounds.requests.ran.clear()
        for _ in range(10):
            rounds.woken.set()
        await asyncio.wait_for(rounds.requests.ran.wait(), PERIOD / 2)
        await asyncio.sleep(0.1)
        assert rounds.requests.rounds == 2
