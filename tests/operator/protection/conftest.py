import pytest

from tests.operator.protection._protected import ProtectedCluster


@pytest.fixture
async def world():
    world = ProtectedCluster()
    await world.maintain()
    world.api.calls.clear()
    return world
