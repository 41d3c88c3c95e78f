"""Leader election: the Lease has one holder at a time, even if a process crashes or the nodes'
clocks differ.
"""

import asyncio
from datetime import timedelta

import pytest

from countersign.kube.api import ApiError, ConflictError
from countersign.kube.document import get_string
from countersign.kube.owner import ChartRole
from countersign.operator.leader_election import (
    DURATION,
    RENEW_DEADLINE,
    RETRY,
    LeaderElector,
    LeaseLostError,
)
from tests.support.background import run_in_background
from tests.support.operator import ROLE
from tests.support.world import ManualClock, MemoryApi

COLLECTION = "/apis/coordination.k8s.io/v1/namespaces/countersign/leases"
PATH = f"{COLLECTION}/countersign-operator"


@pytest.fixture(autouse=True)
def time(monkeypatch):
    """Replaces `asyncio.sleep` with one that advances the fake clock and yields to other tasks."""
    clock, real = ManualClock(), asyncio.sleep

    async def sleep(seconds):
        clock.forward(timedelta(seconds=seconds))
        await real(0)

    monkeypatch.setattr("countersign.operator.leader_election.asyncio.sleep", sleep)
    return clock


@pytest.fixture
def api(time):
    """A fake API server on which Countersign is installed."""
    time.world.put(ROLE, {"metadata": {"uid": "role"}})
    return MemoryApi(world=time.world)


def build_elector(api, clock, identity):
    return LeaderElector(
        api,
        clock,
        ChartRole(api),
        namespace="countersign",
        name="countersign-operator",
        identity=identity,
    )


@pytest.fixture
async def one(api, time):
    """The first candidate, which already holds the Lease."""
    one = build_elector(api, time, "one")
    await one.acquire()
    return one


def get_lease_holder(api):
    return get_string(api.objects[PATH], "spec", "holderIdentity")


async def test_first_candidate_acquires_the_lease(api, one):
    assert one.is_leader
    assert api.objects[PATH]["spec"] == {
        "holderIdentity": "one",
        "leaseDurationSeconds": 15,
        "acquireTime": "2026-11-22T12:00:00.000000Z",
        "renewTime": "2026-11-22T12:00:00.000000Z",
        "leaseTransitions": 0,
    }


@pytest.mark.usefixtures("one")
async def test_second_replica_waits_out_the_lease_duration_by_its_own_clock(time, api):
    # The holder's clock is years behind.
    api.objects[PATH]["spec"]["renewTime"] = "2019-01-01T00:00:00.000000Z"
    before = time.now()
    await build_elector(api, time, "two").acquire()
    assert (time.now() - before).total_seconds() > DURATION
    assert get_lease_holder(api) == "two"
    assert api.objects[PATH]["spec"]["leaseTransitions"] == 1


async def test_leader_that_renews_keeps_the_lease(time, api, one):
    two = build_elector(api, time, "two")
    async with run_in_background(one.keep_renewing()), run_in_background(two.acquire()):
        for _ in range(100):
            await asyncio.sleep(0.1)
        assert get_lease_holder(api) == "one"
        assert not two.is_leader


async def test_released_lease_can_be_acquired_immediately(time, api, one):
    await one.release()
    before = time.now()
    await build_elector(api, time, "two").acquire()
    assert time.now() == before
    assert not one.is_leader


async def test_restarted_pod_reacquires_its_own_lease_without_waiting(time, api):
    """The pod's process crashed, or could not renew the Lease while the API server restarted."""
    await build_elector(api, time, "pod-a_1").acquire()
    before = time.now()
    await build_elector(api, time, "pod-a_2").acquire()
    assert (get_lease_holder(api), time.now()) == ("pod-a_2", before)
    await build_elector(api, time, "pod-b_1").acquire()
    assert (time.now() - before).total_seconds() > DURATION


async def test_former_leader_does_not_release_the_new_leaders_lease(api, one):
    api.objects[PATH]["spec"]["holderIdentity"] = "two"
    await one.release()
    assert get_lease_holder(api) == "two"


async def test_leadership_is_lost_when_the_lease_cannot_be_renewed(time, api, one):
    api.failing["GET", PATH] = ApiError(0, "no answer")
    before = time.now()
    with pytest.raises(LeaseLostError, match="could not be renewed for 10 s"):
        await one.keep_renewing()
    assert RENEW_DEADLINE <= (time.now() - before).total_seconds() < DURATION
    assert not one.is_leader


async def test_leader_keeps_the_lease_when_the_api_server_is_slow(api, one):
    api.seconds = 3.5
    async with run_in_background(one.keep_renewing()):
        for _ in range(100):
            await asyncio.sleep(0)
        assert one.is_leader


async def test_slowly_renewing_leader_steps_down_before_the_lease_expires(time, api, one):
    before = time.now()
    api.seconds = 6.0
    with pytest.raises(LeaseLostError):
        await one.keep_renewing()
    assert (time.now() - before).total_seconds() < DURATION


async def test_leadership_is_lost_when_another_candidate_holds_the_lease(api, one):
    api.objects[PATH]["spec"] |= {"holderIdentity": "two"}
    with pytest.raises(LeaseLostError, match="held by two now"):
        await one.keep_renewing()


class TestRenewingWithoutARead:
    @pytest.fixture
    async def leader(self, time, api, one):
        """A leader that has taken the Lease over from another."""
        assert one.is_leader
        leader = build_elector(api, time, "leader")
        await leader.acquire()
        api.calls.clear()
        return leader

    async def test_leader_only_writes(self, api, leader):
        async with run_in_background(leader.keep_renewing()):
            for _ in range(10):
                await asyncio.sleep(0)
        assert set(api.calls) == {("PUT", PATH)}

    async def test_renewal_names_the_uid_so_that_it_recreates_no_deleted_lease(self, api, one):
        api.objects[PATH]["metadata"]["uid"] = "lease"
        assert one._build_lease(api.objects[PATH])["metadata"]["uid"] == "lease"

    async def test_leader_reads_after_a_timeout_and_tries_until_the_deadline(self, api, leader):
        api.failing["PUT", PATH] = api.failing["GET", PATH] = ApiError(0, "no answer")
        with pytest.raises(LeaseLostError, match="could not be renewed"):
            await leader.keep_renewing()
        assert api.calls[:2] == [("PUT", PATH), ("GET", PATH)]

    @pytest.mark.parametrize("is_denied", [False, True], ids=["conflict", "policy"])
    async def test_next_renewal_notices_a_new_holder(self, time, api, leader, is_denied):
        api.world.put(PATH, {"spec": {"holderIdentity": "two"}})
        if is_denied:
            api.failing["PUT", PATH] = TestLeaseUnderThirdPartyPolicy.REFUSED
        before = time.now()
        with pytest.raises(LeaseLostError, match="held by two now"):
            await leader.keep_renewing()
        assert (time.now() - before).total_seconds() == RETRY


class TestLeaseUnderThirdPartyPolicy:
    """A third party's admission policy may deny or mutate every write to the Lease.

    Without a leader, nobody would restore our admission policies and webhook configuration.
    """

    REFUSED = ApiError(
        403,
        "ValidatingAdmissionPolicy 'silence' with binding 'silence' denied request: failed expression: false",
    )

    @staticmethod
    async def assert_leader_stays(one, other):
        async with (
            run_in_background(one.keep_renewing()) as holding,
            run_in_background(other.acquire()),
        ):
            for _ in range(200):
                await asyncio.sleep(0.1)
            assert not holding.done()
            assert (one.is_leader, other.is_leader) == (True, False)

    async def test_leader_stays_sole_leader_when_a_policy_denies_renewals(self, time, api, one):
        api.failing["PUT", PATH] = self.REFUSED
        await self.assert_leader_stays(one, build_elector(api, time, "two"))

    async def test_restarted_leader_resumes_when_a_policy_denies_renewals(self, time, api):
        await build_elector(api, time, "pod-a_1").acquire()
        api.failing["PUT", PATH] = self.REFUSED
        again = build_elector(api, time, "pod-a_2")
        await again.acquire()
        await self.assert_leader_stays(again, build_elector(api, time, "pod-b_1"))

    async def test_leader_stays_sole_leader_when_a_policy_mutates_the_lease(self, time, api, one):
        api.policy = lambda path, document: (
            path == PATH and document["spec"].update(holderIdentity="nobody")
        )
        await self.assert_leader_stays(one, build_elector(api, time, "two"))

    async def test_leadership_is_lost_when_rbac_denies_the_renewal(self, api, one):
        api.failing["PUT", PATH] = ApiError(
            403, 'leases.coordination.k8s.io is forbidden: User "x" cannot update resource'
        )
        with pytest.raises(LeaseLostError, match="could not be renewed"):
            await one.keep_renewing()


async def test_candidate_that_loses_the_race_to_create_the_lease_keeps_waiting(time, api):
    api.failing["POST", COLLECTION] = ConflictError(409, "exists already")
    async with run_in_background(build_elector(api, time, "two").acquire()) as two:
        await asyncio.sleep(0.1)
        assert not two.done()


async def test_lease_is_owned_by_the_operators_cluster_role(api, one):
    owner = ["ClusterRole", "countersign-operator", "role"]
    for _ in range(2):
        assert [
            api.objects[PATH]["metadata"]["ownerReferences"][0][key]
            for key in ("kind", "name", "uid")
        ] == owner
        await one.release()


async def test_no_lease_is_created_while_the_chart_is_being_uninstalled(time):
    api = MemoryApi(world=time.world)
    async with run_in_background(build_elector(api, time, "one").acquire()) as waiting:
        for _ in range(5):
            await asyncio.sleep(1)
        assert not waiting.done()
        assert api.writes() == []
