import pytest

from tests.tampering._guarded import Cluster


@pytest.fixture
async def world():
    world = Cluster()
    await world.maintain()
    world.api.calls.clear()
    return world
