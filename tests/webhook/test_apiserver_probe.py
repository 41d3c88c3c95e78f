"""A replica is not ready while the API server does not answer it. An error response such as 403
still counts as an answer.
"""

from datetime import timedelta

from countersign.kube.api import ApiError
from countersign.webhook.apiserver_probe import MAX_SILENCE, ApiServerProbe
from tests.support.world import ManualClock, MemoryApi

PROBE_CALL = ("GET", "/version")
NO_ANSWER = ApiError(0, "no answer")


def advance_clock(clock, seconds):
    clock.forward(timedelta(seconds=seconds))


async def test_replica_is_ready_before_its_first_api_server_probe():
    assert ApiServerProbe(MemoryApi(), ManualClock()).ready() == ""


async def test_replica_is_not_ready_after_the_api_server_is_silent_too_long():
    api, clock = MemoryApi(("/version", {})), ManualClock()
    reach = ApiServerProbe(api, clock)
    await reach.probe_once()
    api.failing[PROBE_CALL] = NO_ANSWER
    for _ in range(int(MAX_SILENCE)):
        advance_clock(clock, 1)
        await reach.probe_once()
    assert reach.ready() == ""
    advance_clock(clock, 1)
    await reach.probe_once()
    assert reach.ready() == "the API server has not answered this replica for 16 s."


async def test_replica_becomes_ready_again_when_the_api_server_answers():
    api, clock = MemoryApi(("/version", {})), ManualClock()
    reach = ApiServerProbe(api, clock)
    advance_clock(clock, MAX_SILENCE + 1)
    assert reach.ready()
    await reach.probe_once()
    assert reach.ready() == ""


async def test_forbidden_response_counts_as_a_reachable_api_server():
    api, clock = MemoryApi(), ManualClock()
    api.failing[PROBE_CALL] = ApiError(403, "forbidden")
    reach = ApiServerProbe(api, clock)
    advance_clock(clock, MAX_SILENCE + 1)
    await reach.probe_once()
    assert reach.ready() == ""
