import pytest

from tests.operator.protection._protected import Cluster


@pytest.fixture
async def world():
    world = Cluster()
    await world.maintain()
    world.api.calls.clear()
    return world
