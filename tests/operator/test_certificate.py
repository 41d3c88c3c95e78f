"""Tests that rotating the webhook's certificate fails no request, whoever issues the certificate."""

from collections import deque
from datetime import timedelta

import pytest

from countersign.certificates.authority import (
    CERTIFICATE_LIFETIME,
    generate_ca,
    issue_server_certificate,
)
from countersign.certificates.serving import ServingCertificate
from countersign.certificates.validity import TlsKeyPair
from countersign.kube.api import ApiError
from countersign.operator.certificate import PREVIOUS_CA_OVERLAP
from tests.support.operator import ROLE
from tests.support.rotation import AUTHORITY, LAG, NAME, ROUND, SERVED, RotationSimulation

DAY = timedelta(days=1)
MINUTE = timedelta(minutes=1)


class ExternalIssuer:
    """Simulates cert-manager or a human. Every 20 days it issues a certificate, alternately for our
    DNS name and for another one, often from a new CA.
    """

    def __init__(self, world):
        self._world = world
        self._authority = generate_ca(world.clock.now())
        self._made = -1

    def issue_if_due(self, start):
        now = self._world.clock.now()
        due = (now - start) // (20 * DAY)
        if due > self._made:
            self._made = due
            if due % 4 == 3:
                self._authority = generate_ca(now)
            self._world.write_tls_secret(
                issue_server_certificate(
                    self._authority, "shop.example.com" if due % 2 else NAME, now
                )
            )


async def simulate_rotations(world, days):
    """Returns the failed requests, and the number of CAs used.

    A new replica starts at each step of a rotation.
    """
    other, start = ExternalIssuer(world), world.clock.now()
    steady, new = (
        [world.start_replica(), world.start_replica()],
        deque[ServingCertificate](maxlen=8),
    )
    failures, authorities = list[str](), set[int]()
    changed, before = start, None
    while world.clock.now() < start + days * DAY:
        if not world.own:
            other.issue_if_due(start)
        await world.reconcile_certificate()
        for replica in (*steady, *new):
            await replica.reload_certificate()
        assert [replica.check_readiness() for replica in steady] == ["", ""]
        failures += world.collect_handshake_failures(
            [replica for replica in (*steady, *new) if not replica.check_readiness()]
        )
        authorities |= {each.serial_number for each in world.list_trusted_authorities()}
        now = (world.list_trusted_authorities(), world.api.objects[SERVED]["data"])
        changed, before = changed if now == before else world.clock.now(), now
        age = world.clock.now() - changed
        if age < MINUTE:  # Advance in small steps until every component has seen the change.
            new.append(world.start_replica())
            world.clock.forward(ROUND)
        else:
            new.clear()
            world.clock.forward(PREVIOUS_CA_OVERLAP / 2 if age < 2 * PREVIOUS_CA_OVERLAP else DAY)
    return failures, len(authorities)


@pytest.mark.parametrize(
    ("own", "days", "least"),
    [(True, 170, 3), (False, 120, 2)],
    ids=["by the operator", "by others"],
)
async def test_months_of_certificate_rotations_fail_no_request(own, days, least):
    failures, authorities = await simulate_rotations(
        RotationSimulation(own=own, life=150 * DAY), days
    )
    assert failures == []
    assert authorities >= least


@pytest.fixture
async def world():
    return RotationSimulation()


async def start_serving_replica(world):
    """Returns a replica that has been serving for a day."""
    await world.reconcile_certificate()
    replica = world.start_replica()
    await replica.reload_certificate()
    assert replica.check_readiness() == "", "at once: nobody trusts another one"
    world.clock.forward(DAY)
    return replica


async def test_replica_reports_expiry_of_its_serving_certificate(world):
    certificate = await start_serving_replica(world)
    assert certificate.get_expiry_timestamps()["serving"] > world.clock.now().timestamp()


async def test_condition_and_metric_report_certificate_expiry(world):
    assert world.get_certificate_condition().holds is None
    await world.reconcile_certificate()
    assert (world.get_certificate_condition().holds, world.get_certificate_condition().message) == (
        True,
        "The webhook's certificate is valid until 2027-02-20.",
    )
    assert world.ends == (world.clock.now() + CERTIFICATE_LIFETIME).timestamp()


async def test_api_server_outage_does_not_mark_certificate_invalid(world):
    await world.reconcile_certificate()
    world.clock.forward(MINUTE)
    world.api.failing["GET", SERVED] = ApiError(0, "out of reach")
    with pytest.raises(ApiError, match="out of reach"):
        await world.reconcile_certificate()
    assert (world.get_certificate_condition().holds, world.ends > 0) == (True, True)


async def test_certificate_secrets_are_written_once_and_never_during_uninstall(world):
    world.api.world.drop(ROLE)
    await world.reconcile_certificate()
    assert world.api.writes() == []
    world.api.world.put(ROLE, {"metadata": {"uid": "role"}})
    for _ in range(3):
        await world.reconcile_certificate()
        world.restart_operator()
    assert len(world.api.writes()) == 2
    assert {
        world.api.objects[path]["metadata"]["ownerReferences"][0]["uid"]
        for path in (SERVED, AUTHORITY)
    } == {"role"}


async def test_good_certificate_is_read_twice_a_minute(world):
    for _ in range(MINUTE // ROUND):
        await world.reconcile_certificate()
        world.clock.forward(ROUND)
    assert world.api.calls.count(("GET", SERVED)) == 2


async def test_uninstalling_is_noticed_between_checks_of_the_certificate(world):
    await world.reconcile_certificate()
    world.api.world.drop(ROLE)
    assert await world.rollover.ensure_ca_bundle() is None


async def test_leaked_ca_is_distrusted_within_twelve_minutes(world):
    await world.reconcile_certificate()
    [leaked] = world.list_trusted_authorities()
    world.api.world.drop(AUTHORITY)
    for _ in range(12 * MINUTE // ROUND):
        world.clock.forward(ROUND)
        await world.reconcile_certificate()
    assert leaked not in world.list_trusted_authorities(LAG)


async def test_serving_secret_does_not_contain_the_ca_key(world):
    await world.reconcile_certificate()
    served, authority = (
        TlsKeyPair.from_secret(world.api.objects[path]) for path in (SERVED, AUTHORITY)
    )
    assert served.authorities == authority.certificates
    assert served.key_pem != authority.key_pem


def replace_with_foreign_certificate(world):
    world.write_tls_secret(
        issue_server_certificate(generate_ca(world.clock.now()), NAME, world.clock.now())
    )


def delete_secrets(*paths):
    def spoil(world):
        for path in paths:
            del world.api.objects[path]

    return spoil


def corrupt_secret(path, part):
    def spoil(world):
        world.api.objects[path]["data"][part] = "bm90IFBFTQ=="

    return spoil


@pytest.mark.parametrize(
    ("spoil", "has_new_authority"),
    [
        pytest.param(delete_secrets(SERVED), False, id="lost"),
        pytest.param(corrupt_secret(SERVED, "tls.crt"), False, id="garbled"),
        pytest.param(corrupt_secret(SERVED, "tls.key"), False, id="its key garbled"),
        pytest.param(replace_with_foreign_certificate, False, id="a stranger's"),
        pytest.param(delete_secrets(AUTHORITY), True, id="the authority lost"),
        pytest.param(delete_secrets(SERVED, AUTHORITY), True, id="both lost"),
        pytest.param(corrupt_secret(AUTHORITY, "tls.key"), True, id="the authority's key garbled"),
    ],
)
async def test_operator_repairs_its_deleted_or_corrupted_certificate_secrets(
    world, spoil, has_new_authority
):
    replica, before = await start_serving_replica(world), world.list_trusted_authorities()
    spoil(world)
    await replica.reload_certificate()
    assert await world.collect_failures_over_time([replica]) == []
    assert (world.list_trusted_authorities() != before) is has_new_authority
    assert len(world.list_trusted_authorities()) == 1, (
        "an authority whose key was stolen is worth nothing any more"
    )
    assert world.api.objects[SERVED]["metadata"]["ownerReferences"], "it is to go with the chart"
    assert world.get_certificate_condition().holds


async def test_certificate_that_expired_during_operator_outage_is_renewed(world):
    replica = await start_serving_replica(world)
    world.clock.forward(CERTIFICATE_LIFETIME)
    await replica.reload_certificate()
    assert "has expired" in replica.check_readiness()
    await world.reconcile_certificate()
    await replica.reload_certificate()
    assert world.collect_handshake_failures([replica]) == []


@pytest.mark.parametrize("step", [-400 * DAY, 4000 * DAY])
async def test_requests_recover_after_the_clock_jumps_and_jumps_back(world, step):
    replica = await start_serving_replica(world)
    for move in (step, -step):
        world.clock.forward(move)
        await world.collect_failures_over_time([replica])
        assert world.collect_handshake_failures([replica]) == []


async def test_new_certificate_is_valid_for_a_clock_20_hours_behind(world):
    await world.reconcile_certificate()
    world.clock.forward(timedelta(hours=-20))
    replica = world.start_replica()
    await replica.reload_certificate()
    assert world.collect_handshake_failures([replica]) == []


async def test_failed_secret_write_keeps_old_certificate_and_is_reported(world):
    replica, before = await start_serving_replica(world), world.list_trusted_authorities()
    world.api.failing["PUT", SERVED] = ApiError(403, "exceeded quota")
    world.clock.forward(CERTIFICATE_LIFETIME - 20 * DAY)
    assert await world.collect_failures_over_time([replica]) == []
    assert (world.get_certificate_condition().holds, world.list_trusted_authorities()) == (
        False,
        before,
    )
    assert world.get_certificate_condition().message.endswith("exceeded quota")


async def test_invalid_external_certificate_is_reported_and_not_served():
    world = RotationSimulation(own=False)
    now = world.clock.now()
    world.write_tls_secret(issue_server_certificate(generate_ca(now), NAME, now))
    replica, before = await start_serving_replica(world), world.list_trusted_authorities()
    world.write_tls_secret(issue_server_certificate(generate_ca(now), "shop.example.com", now))
    assert await world.collect_failures_over_time([replica]) == []
    assert (
        world.get_certificate_condition().holds,
        world.ends,
        world.list_trusted_authorities(),
    ) == (False, 0, before)
    assert (
        f"{NAME}: validation failed: leaf certificate has no matching subjectAltName"
        in world.get_certificate_condition().message
    )
    fresh = world.start_replica()
    await fresh.reload_certificate()
    assert "no matching subjectAltName" in fresh.check_readiness()
    world.write_tls_secret(issue_server_certificate(generate_ca(now), NAME, now))
    assert await world.collect_failures_over_time([replica]) == []
    assert world.get_certificate_condition().holds
    assert world.list_trusted_authorities() != before


async def test_old_ca_stays_trusted_until_webhook_configuration_has_the_new_one(world):
    """A third-party admission policy denies the operator's write for an hour."""
    replica = await start_serving_replica(world)
    delete_secrets(AUTHORITY)(world)
    for _ in range(60):
        assert (await world.rollover.ensure_ca_bundle()).count(b"BEGIN") == 2
        await replica.reload_certificate()
        assert world.collect_handshake_failures([replica]) == []
        world.clock.forward(MINUTE)
    assert await world.collect_failures_over_time([replica]) == []
    assert len(world.list_trusted_authorities()) == 1


async def test_ca_bundle_stays_bounded_when_the_ca_changes_constantly():
    world = RotationSimulation(own=False)
    now = world.clock.now()
    world.write_tls_secret(issue_server_certificate(generate_ca(now), NAME, now))
    replica = await start_serving_replica(world)
    for _ in range(12):
        world.write_tls_secret(issue_server_certificate(generate_ca(now), NAME, now))
        assert await world.collect_failures_over_time([replica]) == []
    assert len(world.list_trusted_authorities()) <= 10
