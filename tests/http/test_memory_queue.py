"""Large reviews take turns for memory, but neither for ever nor in any number."""

import asyncio

from countersign.http import memory_queue
from countersign.http.memory_queue import MemoryQueue

MIB = 2**20


def reserve_at_once(*lengths, seconds=0):
    """Returns the bytes that each got, and the most that were in use."""
    queue = MemoryQueue()
    in_use = [0]

    async def use(length):
        async with queue.reserve(length) as size:
            in_use.append(in_use[-1] + size)
            await asyncio.sleep(seconds)
            in_use.append(in_use[-1] - size)
            return size

    async def use_all():
        return await asyncio.gather(*map(use, lengths))

    return asyncio.run(use_all()), max(in_use)


def test_each_large_review_gets_its_turn():
    sizes, peak = reserve_at_once(*[400_000] * 40, 7 * MIB)
    assert all(sizes)
    assert peak == 24 * MIB


def test_small_review_does_not_wait():
    assert reserve_at_once(7 * MIB, 1000)[0] == [24 * MIB, 0]


def test_only_so_many_wait():
    sizes, _ = reserve_at_once(*[MIB] * 100)
    assert sum(map(bool, sizes)) == 4 + 32


def test_waiting_ends(monkeypatch):
    monkeypatch.setattr(memory_queue, "_MAX_WAIT", 0)
    assert reserve_at_once(7 * MIB, MIB, seconds=0.01)[0] == [24 * MIB, 0]
