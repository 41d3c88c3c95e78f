"""Concurrent requests share a live read, but never one that began before they arrived."""

import asyncio

import pytest

from countersign.cache.shared_reads import SharedLiveReads
from countersign.cache.views import LiveReadQuery
from countersign.kube.errors import CannotDecideError

QUERY = LiveReadQuery(namespace="shop")


class SlowReader:
    """Returns the number of each read, once the test lets it."""

    def __init__(self, failing=0):
        self.count = 0
        self.failing = failing
        self.has_begun = asyncio.Event()
        self.may_end = asyncio.Event()

    async def read_live(self, _query, **_):
        number = self.count = self.count + 1
        self.has_begun.set()
        await self.may_end.wait()
        if number == self.failing:
            raise CannotDecideError("no answer")
        return number


@pytest.mark.parametrize(("failing", "expected"), [(0, "1"), (1, "no answer")])
def test_requests_that_arrive_during_a_read_share_the_next(failing, expected):
    async def play():
        reader = SlowReader(failing)
        shared = SharedLiveReads(reader, timeout=5)
        first = asyncio.create_task(shared.read_live(QUERY, timeout=60))
        await reader.has_begun.wait()
        later = [asyncio.create_task(shared.read_live(QUERY, timeout=60)) for _ in range(100)]
        # One that gives up does not end the read of the others.
        with pytest.raises(CannotDecideError, match="too long"):
            await shared.read_live(QUERY, timeout=0)
        reader.may_end.set()
        return await asyncio.gather(first, *later, return_exceptions=True)

    first, *later = asyncio.run(play())
    assert (str(first), set(later)) == (expected, {2})
