"""The Lease: one holder at a time, whoever dies and however the clocks of two machines differ."""

import asyncio
from datetime import timedelta

import pytest

from countersign.kube.api import ApiError, ConflictError
from countersign.kube.document import text
from countersign.kube.owner import ChartRole
from countersign.operator.leader_election import DURATION, RENEW_DEADLINE, Lease, LeaseLost
from tests.support.background import running
from tests.support.operator import ROLE
from tests.support.world import HandClock, MemoryApi

COLLECTION = "/apis/coordination.k8s.io/v1/namespaces/countersign/leases"
PATH = f"{COLLECTION}/countersign-operator"


@pytest.fixture(autouse=True)
def time(monkeypatch):
    """Sleeping moves the clock, and lets the others run."""
    clock, real = HandClock(), asyncio.sleep

    async def sleep(seconds):
        clock.forward(timedelta(seconds=seconds))
        await real(0)

    monkeypatch.setattr("countersign.operator.leader_election.asyncio.sleep", sleep)
    return clock


@pytest.fixture
def api(time):
    """Of a cluster with Countersign."""
    time.world.put(ROLE, {"metadata": {"uid": "role"}})
    return MemoryApi(world=time.world)


def lease(api, clock, identity):
    return Lease(
        api,
        clock,
        ChartRole(api),
        namespace="countersign",
        name="countersign-operator",
        identity=identity,
    )


@pytest.fixture
async def one(api, time):
    """The first, which has it."""
    one = lease(api, time, "one")
    await one.acquire()
    return one


def holder(api):
    return text(api.objects[PATH], "spec", "holderIdentity")


async def test_the_first_takes_it(api, one):
    assert one.leads
    assert api.objects[PATH]["spec"] == {
        "holderIdentity": "one",
        "leaseDurationSeconds": 15,
        "acquireTime": "2026-11-22T12:00:00.000000Z",
        "renewTime": "2026-11-22T12:00:00.000000Z",
        "leaseTransitions": 0,
    }


@pytest.mark.usefixtures("one")
async def test_the_second_waits_for_the_duration_of_its_own_time(time, api):
    # A holder whose clock is years behind.
    api.objects[PATH]["spec"]["renewTime"] = "2019-01-01T00:00:00.000000Z"
    before = time.now()
    await lease(api, time, "two").acquire()
    assert (time.now() - before).total_seconds() > DURATION
    assert holder(api) == "two"
    assert api.objects[PATH]["spec"]["leaseTransitions"] == 1


async def test_a_holder_that_renews_keeps_it(time, api, one):
    two = lease(api, time, "two")
    async with running(one.hold()), running(two.acquire()):
        for _ in range(100):
            await asyncio.sleep(0.1)
        assert holder(api) == "one"
        assert not two.leads


async def test_released_it_is_free_at_once(time, api, one):
    await one.release()
    before = time.now()
    await lease(api, time, "two").acquire()
    assert time.now() == before
    assert not one.leads


async def test_a_pod_that_starts_again_waits_for_nobody(time, api):
    """Its process crashed, or could not renew while the API server was restarted."""
    await lease(api, time, "pod-a_1").acquire()
    before = time.now()
    await lease(api, time, "pod-a_2").acquire()
    assert (holder(api), time.now()) == ("pod-a_2", before)
    await lease(api, time, "pod-b_1").acquire()
    assert (time.now() - before).total_seconds() > DURATION


async def test_who_lost_it_releases_nobody_elses(api, one):
    api.objects[PATH]["spec"]["holderIdentity"] = "two"
    await one.release()
    assert holder(api) == "two"


async def test_the_process_must_end_when_it_cannot_renew(time, api, one):
    api.failing["GET", PATH] = ApiError(0, "no answer")
    before = time.now()
    with pytest.raises(LeaseLost, match="could not be renewed for 10 s"):
        await one.hold()
    assert RENEW_DEADLINE <= (time.now() - before).total_seconds() < DURATION
    assert not one.leads


async def test_a_slow_api_server_does_not_lose_its_operator(api, one):
    api.seconds = 3.5
    async with running(one.hold()):
        for _ in range(100):
            await asyncio.sleep(0)
        assert one.leads


async def test_who_renews_too_slowly_ends_before_another_may_take_it(time, api, one):
    before = time.now()
    api.seconds = 6.0
    with pytest.raises(LeaseLost):
        await one.hold()
    assert (time.now() - before).total_seconds() < DURATION


async def test_the_process_must_end_when_another_holds_it(api, one):
    api.objects[PATH]["spec"] |= {"holderIdentity": "two"}
    with pytest.raises(LeaseLost, match="held by two now"):
        await one.hold()


class TestUnderSomebodysPolicy:
    """It may refuse or rewrite every write of the Lease.

    Without a holder, nobody would restore the guards.
    """

    REFUSED = ApiError(
        403,
        "ValidatingAdmissionPolicy 'silence' with binding 'silence' denied request: failed expression: false",
    )

    @staticmethod
    async def stays(one, other):
        async with running(one.hold()) as holding, running(other.acquire()):
            for _ in range(200):
                await asyncio.sleep(0.1)
            assert not holding.done()
            assert (one.leads, other.leads) == (True, False)

    async def test_the_holder_goes_on_alone_when_it_is_refused(self, time, api, one):
        api.failing["PUT", PATH] = self.REFUSED
        await self.stays(one, lease(api, time, "two"))

    async def test_also_after_its_process_has_started_again(self, time, api):
        await lease(api, time, "pod-a_1").acquire()
        api.failing["PUT", PATH] = self.REFUSED
        again = lease(api, time, "pod-a_2")
        await again.acquire()
        await self.stays(again, lease(api, time, "pod-b_1"))

    async def test_the_holder_goes_on_alone_when_it_is_rewritten(self, time, api, one):
        api.policy = lambda path, document: (
            path == PATH and document["spec"].update(holderIdentity="nobody")
        )
        await self.stays(one, lease(api, time, "two"))

    async def test_another_error_ends_it(self, api, one):
        api.failing["PUT", PATH] = ApiError(
            403, 'leases.coordination.k8s.io is forbidden: User "x" cannot update resource'
        )
        with pytest.raises(LeaseLost, match="could not be renewed"):
            await one.hold()


async def test_of_two_that_write_at_once_one_wins(time, api):
    api.failing["POST", COLLECTION] = ConflictError(409, "exists already")
    async with running(lease(api, time, "two").acquire()) as two:
        await asyncio.sleep(0.1)
        assert not two.done()


async def test_it_goes_with_the_charts_role(api, one):
    owner = ["ClusterRole", "countersign-operator", "role"]
    for _ in range(2):
        assert [
            api.objects[PATH]["metadata"]["ownerReferences"][0][key]
            for key in ("kind", "name", "uid")
        ] == owner
        await one.release()


async def test_none_is_made_while_the_chart_is_uninstalled(time):
    api = MemoryApi(world=time.world)
    async with running(lease(api, time, "one").acquire()) as waiting:
        for _ in range(5):
            await asyncio.sleep(1)
        assert not waiting.done()
        assert api.writes() == []
