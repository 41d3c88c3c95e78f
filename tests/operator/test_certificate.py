"""From one certificate of the webhook to the next, whoever makes it, without a request that
fails.
"""

from collections import deque
from datetime import timedelta

import pytest

from countersign.certificates.authority import LIFE, new_authority, new_certificate
from countersign.certificates.serving import ServingCertificate
from countersign.certificates.validity import Pair
from countersign.kube.api import ApiError
from countersign.operator.certificate import FORMER
from tests.support.operator import ROLE
from tests.support.rotation import AUTHORITY, NAME, ROUND, SERVED, Rotation

DAY = timedelta(days=1)
MINUTE = timedelta(minutes=1)


class Other:
    """cert-manager, or a person: every 20 days a certificate, in turn for our name and for
    another's; often by a new authority.
    """

    def __init__(self, world):
        self._world = world
        self._authority = new_authority(world.clock.now())
        self._made = -1

    def fill(self, start):
        now = self._world.clock.now()
        due = (now - start) // (20 * DAY)
        if due > self._made:
            self._made = due
            if due % 4 == 3:
                self._authority = new_authority(now)
            self._world.put(
                new_certificate(self._authority, "shop.example.com" if due % 2 else NAME, now)
            )


async def simulated(world, days):
    """What failed, and how many authorities there were.

    Replicas start at each moment of a change.
    """
    other, start = Other(world), world.clock.now()
    steady, new = [world.replica(), world.replica()], deque[ServingCertificate](maxlen=8)
    failures, authorities = list[str](), set[int]()
    changed, before = start, None
    while world.clock.now() < start + days * DAY:
        if not world.own:
            other.fill(start)
        await world.round()
        for replica in (*steady, *new):
            await replica.refresh()
        assert [replica.ready() for replica in steady] == ["", ""]
        failures += world.failures([replica for replica in (*steady, *new) if not replica.ready()])
        authorities |= {each.serial_number for each in world.trusted()}
        now = (world.trusted(), world.api.objects[SERVED]["data"])
        changed, before = changed if now == before else world.clock.now(), now
        age = world.clock.now() - changed
        if age < MINUTE:  # step by step until all have heard of it
            new.append(world.replica())
            world.clock.forward(ROUND)
        else:
            new.clear()
            world.clock.forward(FORMER / 2 if age < 2 * FORMER else DAY)
    return failures, len(authorities)


@pytest.mark.parametrize(
    ("own", "days", "least"),
    [(True, 170, 3), (False, 120, 2)],
    ids=["by the operator", "by others"],
)
async def test_months_of_rotations_fail_no_request(own, days, least):
    failures, authorities = await simulated(Rotation(own=own, life=150 * DAY), days)
    assert failures == []
    assert authorities >= least


@pytest.fixture
async def world():
    return Rotation()


async def served(world):
    """By a replica that serves for a day."""
    await world.round()
    replica = world.replica()
    await replica.refresh()
    assert replica.ready() == "", "at once: nobody trusts another one"
    world.clock.forward(DAY)
    return replica


async def test_each_replica_tells_when_what_it_serves_ends(world):
    certificate = await served(world)
    assert certificate.ends()["serving"] > world.clock.now().timestamp()


async def test_it_is_said_until_when_it_is_good(world):
    assert world.condition().holds is None
    await world.round()
    assert (world.condition().holds, world.condition().message) == (
        True,
        "The webhook's certificate is valid until 2027-02-20.",
    )
    assert world.ends == (world.clock.now() + LIFE).timestamp()


async def test_an_api_server_that_is_away_is_no_bad_certificate(world):
    await world.round()
    world.api.failing["GET", SERVED] = ApiError(0, "out of reach")
    with pytest.raises(ApiError, match="out of reach"):
        await world.round()
    assert (world.condition().holds, world.ends > 0) == (True, True)


async def test_nothing_is_written_twice_and_nothing_while_countersign_is_uninstalled(world):
    world.api.world.drop(ROLE)
    await world.round()
    assert world.api.writes() == []
    world.api.world.put(ROLE, {"metadata": {"uid": "role"}})
    for _ in range(3):
        await world.round()
        world.restart_operator()
    assert len(world.api.writes()) == 2
    assert {
        world.api.objects[path]["metadata"]["ownerReferences"][0]["uid"]
        for path in (SERVED, AUTHORITY)
    } == {"role"}


async def test_the_webhook_reads_no_key_that_signs(world):
    await world.round()
    served, authority = (Pair.of(world.api.objects[path]) for path in (SERVED, AUTHORITY))
    assert served.authorities == authority.certificates
    assert served.key_pem != authority.key_pem


def a_strangers(world):
    world.put(new_certificate(new_authority(world.clock.now()), NAME, world.clock.now()))


def lose(*paths):
    def spoil(world):
        for path in paths:
            del world.api.objects[path]

    return spoil


def garble(path, part):
    def spoil(world):
        world.api.objects[path]["data"][part] = "bm90IFBFTQ=="

    return spoil


@pytest.mark.parametrize(
    ("spoil", "has_new_authority"),
    [
        pytest.param(lose(SERVED), False, id="lost"),
        pytest.param(garble(SERVED, "tls.crt"), False, id="garbled"),
        pytest.param(garble(SERVED, "tls.key"), False, id="its key garbled"),
        pytest.param(a_strangers, False, id="a stranger's"),
        pytest.param(lose(AUTHORITY), True, id="the authority lost"),
        pytest.param(lose(SERVED, AUTHORITY), True, id="both lost"),
        pytest.param(garble(AUTHORITY, "tls.key"), True, id="the authority's key garbled"),
    ],
)
async def test_the_operator_heals_its_own(world, spoil, has_new_authority):
    replica, before = await served(world), world.trusted()
    spoil(world)
    await replica.refresh()
    assert await world.passing([replica]) == []
    assert (world.trusted() != before) is has_new_authority
    assert len(world.trusted()) == 1, "an authority whose key was stolen is worth nothing any more"
    assert world.api.objects[SERVED]["metadata"]["ownerReferences"], "it is to go with the chart"
    assert world.condition().holds


async def test_the_operator_was_down_until_the_certificate_ended(world):
    replica = await served(world)
    world.clock.forward(LIFE)
    await replica.refresh()
    assert "has expired" in replica.ready()
    await world.round()
    await replica.refresh()
    assert world.failures([replica]) == []


@pytest.mark.parametrize("step", [-400 * DAY, 4000 * DAY])
async def test_the_api_servers_clock_is_set_and_set_right_again(world, step):
    replica = await served(world)
    for move in (step, -step):
        world.clock.forward(move)
        await world.passing([replica])
        assert world.failures([replica]) == []


async def test_a_clock_may_be_a_day_behind(world):
    await world.round()
    world.clock.forward(timedelta(hours=-20))
    replica = world.replica()
    await replica.refresh()
    assert world.failures([replica]) == []


async def test_what_cannot_be_written_changes_nothing(world):
    replica, before = await served(world), world.trusted()
    world.api.failing["PUT", SERVED] = ApiError(403, "exceeded quota")
    world.clock.forward(LIFE - 20 * DAY)
    assert await world.passing([replica]) == []
    assert (world.condition().holds, world.trusted()) == (False, before)
    assert world.condition().message.endswith("exceeded quota")


async def test_what_others_bring_and_nobody_would_accept_is_told_and_not_served():
    world = Rotation(own=False)
    now = world.clock.now()
    world.put(new_certificate(new_authority(now), NAME, now))
    replica, before = await served(world), world.trusted()
    world.put(new_certificate(new_authority(now), "shop.example.com", now))
    assert await world.passing([replica]) == []
    assert (world.condition().holds, world.ends, world.trusted()) == (False, 0, before)
    assert (
        f"{NAME}: validation failed: leaf certificate has no matching subjectAltName"
        in world.condition().message
    )
    fresh = world.replica()
    await fresh.refresh()
    assert "no matching subjectAltName" in fresh.ready()
    world.put(new_certificate(new_authority(now), NAME, now))
    assert await world.passing([replica]) == []
    assert world.condition().holds
    assert world.trusted() != before


async def test_the_former_authority_stays_until_the_configuration_has_the_new_one(world):
    """Somebody's policy refuses the operator's write for an hour."""
    replica = await served(world)
    lose(AUTHORITY)(world)
    for _ in range(60):
        assert (await world.rollover.ensure()).count(b"BEGIN") == 2
        await replica.refresh()
        assert world.failures([replica]) == []
        world.clock.forward(MINUTE)
    assert await world.passing([replica]) == []
    assert len(world.trusted()) == 1


async def test_an_authority_that_changes_all_the_time_fills_no_configuration():
    world = Rotation(own=False)
    now = world.clock.now()
    world.put(new_certificate(new_authority(now), NAME, now))
    replica = await served(world)
    for _ in range(12):
        world.put(new_certificate(new_authority(now), NAME, now))
        assert await world.passing([replica]) == []
    assert len(world.trusted()) <= 10
