"""The webhook's replicas and the operator keep evidence of when deletions may have been missed."""

import asyncio
from datetime import timedelta
from random import Random

import pytest

from countersign.api.protected_kinds import CRDS
from countersign.features.undo.history import always
from countersign.features.undo.history.coverage import (
    FOREVER,
    MAX_ITEMS,
    Gap,
    Period,
    merge_gaps,
    overlaps,
    parse_coverage,
)
from countersign.features.undo.history.webhook_configuration import adapt_to_bursts
from countersign.kube.api import ApiError, ConflictError
from tests.features.undo.history._always import (
    build_cluster_deletion,
    build_deletion,
    build_reporter,
    create_crd,
    create_store,
    list_entries,
    record,
)
from tests.features.undo.history._recorded import STORE
from tests.policies._hardened import SITE
from tests.support.objects import NOW
from tests.support.operator import OperatorHarness
from tests.support.replicas import run_sync
from tests.support.world import build_api_path

SECOND = timedelta(seconds=1)
ENTRIES = build_api_path("configmaps", namespace=STORE)
EVIDENCE = f"{ENTRIES}/coverage"
HEARTBEAT = ("DRY", f"{build_api_path('protectedenvironments', 'default')}/status")
UNANSWERED = ApiError(500, 'failed calling webhook "heartbeat.kube-countersign.dev": timeout')
ENTRY = {"name": "always.history", "timeoutSeconds": 1, "matchConditions": []}
CURRENT = adapt_to_bursts(ENTRY, is_webhook_away=False)
DOWN = "no webhook pod was ready"
CRASH = "a webhook pod crashed or hung"
STALL = "a webhook pod stalled"
UNREACHABLE = "the API server could not reach the webhook"


class Processes:
    """An operator and some replicas, which `run` second by second."""

    def __init__(self, harness, *entries):
        self.harness = harness
        self.world = harness.world
        self.replicas = {}
        self.start_operator(*entries)

    def start_operator(self, *entries):
        self.operator = OperatorHarness(self.world)
        self.configure(*entries)

    def configure(self, *entries, event="MODIFIED"):
        document = {"metadata": {"name": STORE}, "webhooks": list(entries)}
        self.operator.coverage.handle_webhook_configuration_event(event, document)

    def start(self):
        replica = build_reporter(self.harness)
        self.replicas[replica] = {"is_ready": True, "is_draining": False}
        return replica

    def stop(self, replica):
        del self.replicas[replica]
        run_sync(replica.renew(is_last=True))

    def run(self, seconds):
        """Returns the middle of that time."""
        for second in range(1, seconds + 1):
            self.world.now += SECOND
            if self.operator:
                run_sync(self.operator.outage.probe_webhook())
                run_sync(self.operator.coverage.check())
            for replica, state in self.replicas.items():
                replica.observe(**state)
                if second % 5 == 0:
                    run_sync(replica.renew())
        return self.world.now - seconds * SECOND / 2

    def read(self):
        return parse_coverage(self.world.objects.get(EVIDENCE, {}), self.world.now)

    def list_gaps(self):
        return [*self.read().gaps, *self.read().infer_gaps(self.world.now - 6 * SECOND)]

    def find_causes(self, time):
        return {gap.cause for gap in self.list_gaps() if overlaps(gap, Period(time, time))}


@pytest.fixture
def pods(harness):
    processes = Processes(harness, CURRENT)
    processes.first = processes.start()
    processes.before = processes.run(60)
    return processes


def test_nothing_is_stored_unless_deletions_are_always_recorded(harness):
    pods = Processes(harness)
    pods.start()
    pods.run(10)
    assert EVIDENCE not in harness.world.objects


def test_gap_that_is_reported_during_a_renewal_is_stored_by_the_next(pods, monkeypatch):
    api = pods.first._store._api
    replace = api.replace

    async def report_and_replace(*arguments, **options):
        pods.first.report_gap(STALL)
        return await replace(*arguments, **options)

    during = pods.run(1) + SECOND
    with monkeypatch.context() as patch:
        patch.setattr(api, "replace", report_and_replace)
        run_sync(pods.first.renew())
    assert pods.find_causes(during) == set()
    pods.run(5)
    assert pods.find_causes(during) == {STALL}


def test_new_installation_has_no_gap_before_its_webhook_starts(harness):
    pods = Processes(harness, CURRENT)
    pods.operator.api.failing[HEARTBEAT] = UNANSWERED
    pods.run(20)
    pods.operator.api.failing.clear()
    pods.start()
    pods.run(10)
    assert pods.read().is_kept
    assert pods.list_gaps() == []


@pytest.mark.parametrize("has_successor", [True, False])
def test_drain_is_a_gap_only_if_no_other_replica_serves(pods, has_successor):
    if has_successor:
        pods.start()
    pods.replicas[pods.first]["is_draining"] = True
    draining = pods.run(10)
    pods.stop(pods.first)
    pods.start()
    after = pods.run(100)
    assert pods.find_causes(draining) == (set() if has_successor else {DOWN})
    assert bool(pods.list_gaps()) != has_successor
    assert pods.find_causes(pods.before) == pods.find_causes(after) == set()


@pytest.mark.parametrize("has_operator", [True, False])
def test_crash_is_a_gap_of_two_minutes_although_another_replica_serves(pods, has_operator):
    if not has_operator:
        pods.operator = None
    pods.start()
    del pods.replicas[pods.first]
    soon = pods.run(200)
    later = pods.run(10)
    assert (pods.find_causes(soon), pods.find_causes(later)) == ({CRASH}, set())
    assert len(pods.read().replicas) == (1 if has_operator else 2)


@pytest.mark.parametrize(("seconds", "is_gap"), [(4, False), (9, True), (40_000, True)])
def test_long_stall_or_sleep_is_a_gap(pods, seconds, is_gap):
    during = pods.world.now + 2 * SECOND
    pods.world.now += seconds * SECOND
    pods.run(5)
    assert (STALL in pods.find_causes(during)) == bool(pods.list_gaps()) == is_gap


def test_replica_that_becomes_unready_may_still_be_called_for_two_minutes(pods):
    pods.start()
    pods.replicas[pods.first]["is_ready"] = False
    soon = pods.run(200)
    assert (pods.find_causes(soon), pods.find_causes(pods.run(10))) == ({STALL}, set())


@pytest.mark.parametrize("fault", ["heartbeat", "short timeout", "no configuration"])
def test_healthy_replica_that_is_not_reached_leaves_a_gap(pods, fault):
    if fault == "heartbeat":
        pods.operator.api.failing[HEARTBEAT] = UNANSWERED
    elif fault == "short timeout":
        pods.configure(adapt_to_bursts(ENTRY, is_webhook_away=True))
    else:
        pods.configure(CURRENT, event="DELETED")
    times = [pods.world.now, pods.run(5)]
    pods.operator = None
    times.append(pods.run(100))
    pods.start_operator(CURRENT)
    assert pods.find_causes(pods.run(10)) == set()
    assert list(map(pods.find_causes, times)) == [{UNREACHABLE}] * 3


def test_outage_is_stored_later_if_the_evidence_cannot_be_written(pods):
    pods.operator.api.failing = {HEARTBEAT: UNANSWERED, ("PUT", EVIDENCE): ApiError(500, "")}
    during = pods.run(60)
    pods.operator.api.failing = {}
    pods.run(10)
    assert pods.find_causes(during) == {UNREACHABLE}


@pytest.mark.parametrize("error", [ApiError(403, "quota"), ConflictError(409, "")], ids=repr)
def test_lost_copy_is_a_gap_in_its_namespace_as_soon_as_that_can_be_stored(pods, harness, error):
    harness.api.failing = {("POST", ENTRIES): ApiError(403, "quota"), ("PUT", EVIDENCE): error}
    record(harness, build_deletion(), coverage=pods.first)
    lost = pods.world.now
    pods.run(10)
    harness.api.failing = {}
    pods.run(5)
    assert [(gap.start, gap.namespace) for gap in pods.list_gaps()] == [(lost, "payments")]


def test_lost_copy_of_a_crds_object_is_a_gap_in_that_objects_namespace(pods, harness):
    create_store(harness, "one")
    harness.api.failing = {("POST", ENTRIES): ApiError(403, "quota")}
    record(harness, build_cluster_deletion(CRDS, create_crd(harness)), coverage=pods.first)
    pods.run(5)
    assert {gap.namespace for gap in pods.list_gaps()} == {"", "payments"}


def test_copy_that_a_full_queue_drops_is_a_gap(pods, harness, monkeypatch):
    monkeypatch.setattr(always, "_MAX_QUEUED_BYTES", 0)
    record(harness, build_deletion(), coverage=pods.first)
    pods.stop(pods.first)
    assert [gap.namespace for gap in pods.read().gaps] == ["payments"]


def test_deletions_wait_for_their_copies_until_writes_have_failed_for_half_a_minute(pods, harness):
    async def drive(recorder):
        async def is_waited_for(name):
            await recorder.record(build_deletion(name))
            is_stored = name in [entry.place.name for entry in list_entries(harness)]
            await recorder.drain()
            return is_stored

        for seconds in (29, 31):
            harness.api.failing = {("POST", ENTRIES): ApiError(500, "")}
            await is_waited_for("lost")
            pods.run(seconds)
            await is_waited_for("lost")
            harness.api.failing = {}
            assert await is_waited_for(f"after-{seconds}") == (seconds < 30)
        assert await is_waited_for("mended")

    record(harness, drive=drive)


def test_gap_of_a_crash_begins_with_the_oldest_unstored_copy(pods, harness):
    async def drive(recorder):
        create = harness.api.create
        thawed = asyncio.Event()

        async def create_later(*arguments, **options):
            await thawed.wait()
            return await create(*arguments, **options)

        harness.api.create = create_later
        await recorder.record(build_deletion(), waited=5)
        deleted = pods.world.now
        pods.run(30)
        del pods.replicas[pods.first]
        pods.run(10)
        thawed.set()
        assert pods.find_causes(deleted) == {CRASH}

    record(harness, coverage=pods.first, drive=drive)


def test_time_until_a_reinstallation_is_a_gap_and_earlier_gaps_stay(pods):
    pods.first.report_gap("earlier")
    pods.run(5)
    pods.operator = None
    pods.replicas.clear()
    between = pods.run(300)
    pods.start()
    pods.run(100)
    pods.start_operator(CURRENT)
    pods.configure(CURRENT)
    pods.run(10)
    assert {gap.cause for gap in pods.list_gaps()} == {"earlier", DOWN, CRASH}
    assert pods.read().is_known(Period(between, between))
    assert pods.read().is_kept


def test_time_without_the_setting_is_no_gap_and_costs_no_writes(pods):
    pods.configure()
    pods.run(10)
    events = len(pods.world.events)
    pods.run(10)
    pods.replicas.clear()
    pods.run(100)
    assert len(pods.world.events) == events
    pods.start()
    pods.configure(CURRENT)
    pods.run(100)
    assert pods.list_gaps() == []


@pytest.mark.parametrize(
    "text", [None, "", "[]", '{"unknown": 1}', '{"unknown": [["2026-01-01", "2026-01-02"]]}']
)
def test_damaged_evidence_becomes_a_gap(pods, text):
    pods.world.objects[EVIDENCE]["data"]["coverage"] = text
    if text is None:
        pods.world.drop(EVIDENCE)
    assert pods.find_causes(pods.run(30)) == set()
    assert pods.find_causes(pods.before) == {"the evidence of recording was damaged"}
    assert pods.read().is_kept


@pytest.mark.parametrize("has_entry", [False, True])
def test_gaps_expire_with_the_history_unless_they_last(pods, harness, has_entry):
    if has_entry:
        record(harness, build_deletion())
        pods.operator.watches.deliver_pending_events()
    pods.first.report_gap("old")
    pods.stop(pods.first)
    pods.world.now += timedelta(days=8)
    pods.run(10)
    assert ("old" in [gap.cause for gap in pods.list_gaps()]) == has_entry
    assert pods.find_causes(FOREVER) == {DOWN}
    assert not pods.read().is_known(Period(pods.before, pods.before))


def test_crash_loop_without_an_operator_stays_small_and_hides_nothing(pods):
    pods.operator = None
    times = []
    for _ in range(2 * MAX_ITEMS):
        pods.replicas.clear()
        times.append(pods.run(200))
        pods.start()
        pods.run(5)
    assert len(pods.world.objects[EVIDENCE]["data"]["coverage"]) < 20_000
    assert all(map(pods.find_causes, times))


def test_merged_gaps_include_every_gap():
    random = Random(1)
    gaps = []
    for _ in range(10 * MAX_ITEMS):
        start = NOW + random.randrange(10**6) * SECOND
        gaps.append(Gap(start, start + random.randrange(900) * SECOND, "", random.choice("ab*")))
    merged = merge_gaps(gaps)
    assert len(merged) == MAX_ITEMS
    for gap in gaps:
        around = [wide for wide in merged if wide.start <= gap.start and gap.end <= wide.end]
        assert {wide.namespace for wide in around} & {gap.namespace, "*"}


def test_timeouts_are_short_once_the_webhook_has_not_answered_for_half_a_minute(pods):
    always_on = {"recordDeletions": "Always"}
    pods.world.update("protectedenvironments", "default", lambda it: it["spec"].update(always_on))

    def list_timeouts(after):
        pods.run(after)
        entries = pods.operator.history_webhook._build_always_webhooks(
            pods.world.snapshot(), SITE, [], frozenset(), pods.world.now
        )
        assert {entry["failurePolicy"] for entry in entries} == {"Ignore"}
        return [entry["timeoutSeconds"] for entry in entries]

    pods.operator.api.failing[HEARTBEAT] = UNANSWERED
    assert list_timeouts(after=29) == [10] * 4
    assert list_timeouts(after=2) == [1, 1, 5, 1]
    pods.operator.api.failing.clear()
    assert list_timeouts(after=1) == [10] * 4
