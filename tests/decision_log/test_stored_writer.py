"""What the cluster stores of the decision log, and what that costs."""

import asyncio
import json
import random
from datetime import timedelta

import pytest

from countersign.api.log_segment import COLLECTION, SEGMENT_BYTES
from countersign.decision_log.stored import writer
from countersign.decision_log.stored.segment import MAX_RECORD_LENGTH, parse_segment
from countersign.kube.api import ApiError, NotFoundError
from tests.support.stored_log import (
    LoggingProcess,
    list_segments,
    open_stored_log,
    read_stored_lines,
)
from tests.support.world import InMemoryCluster


@pytest.fixture
def world():
    return InMemoryCluster()


@pytest.fixture
def webhook(world):
    return LoggingProcess(world)


def read_share(world, share):
    return list(getattr(open_stored_log(world), share).read_lines())


def count_dropped(world):
    log = open_stored_log(world)
    list(log.read_lines())
    return log.all.dropped


async def test_replicas_append_to_one_segment_and_are_read_in_order_of_time(world, webhook):
    other = LoggingProcess(world, "webhook-b")
    written = [each.log(n=n) for n in range(3) for each in (webhook, other)]
    await other.writer.flush()
    await webhook.writer.flush()
    assert read_stored_lines(world) == written
    assert [each["metadata"]["name"] for each in list_segments(world)] == ["all-0"]


async def test_replicas_that_write_at_the_same_moment_lose_nothing(world):
    replicas = [LoggingProcess(world, f"webhook-{n}") for n in range(3)]
    for _ in range(12):
        for each in replicas:
            each.deny(60)
        await asyncio.gather(*(each.writer.flush() for each in replicas))
        world.now += timedelta(seconds=10)
    assert len(list_segments(world)) > 3
    assert sorted(read_stored_lines(world)) == sorted(
        line for each in replicas for line in each.lines
    )


async def test_idle_process_makes_no_call(webhook):
    webhook.deny()
    await webhook.writer.flush()
    webhook.api.calls.clear()
    await webhook.writer.flush()
    assert webhook.api.calls == []


async def test_disabled_log_makes_no_call(world):
    webhook = LoggingProcess(world, size_mib=0)
    webhook.accept_approval()
    await webhook.writer.flush()
    await webhook.writer.stop()
    assert webhook.api.calls == []


async def test_flood_stays_within_the_size_and_leaves_the_approvals(world, webhook):
    approval = webhook.accept_approval()
    await webhook.fill_segments(50)
    sizes = [len(json.dumps(each)) for each in list_segments(world)]
    assert len(sizes) == 24
    assert max(sizes) < SEGMENT_BYTES
    assert sum(sizes) > 0.8 * 24 * SEGMENT_BYTES
    assert "DELETE" not in {verb for verb, _ in webhook.api.calls}
    first, *rest = read_stored_lines(world)
    assert first == approval
    assert rest == webhook.lines[-len(rest) :]


async def test_bytes_written_in_a_minute_are_capped_and_the_dropped_are_counted(world):
    webhook = LoggingProcess(world, size_mib=4)
    written = []
    webhook.api.policy = lambda _, document: written.append(len(json.dumps(document)))
    for _ in range(20):
        webhook.deny(2000)
        await webhook.writer.flush()
        world.now += timedelta(seconds=1)
    approval = webhook.accept_approval()
    await webhook.writer.flush()
    assert sum(written) <= 2 * writer.BYTES_PER_MINUTE  # a full bucket, and a minute's refill
    assert read_share(world, "reserved") == [approval]
    world.now += timedelta(seconds=3)
    await webhook.writer.flush()
    stored = read_share(world, "all")
    assert 0 < webhook.dropped == count_dropped(world) == len(webhook.lines) - len(stored)
    assert set(stored) <= set(read_stored_lines(world))


async def test_overlong_record_is_dropped_alone_and_uses_up_no_slot(world, webhook):
    noise = random.Random(1).randbytes(MAX_RECORD_LENGTH)
    kept = [webhook.log(n=1)]
    webhook.log(user=noise.hex())
    kept.append(webhook.log(n=2))
    webhook.log(user=noise.hex())
    await webhook.writer.flush()
    assert read_stored_lines(world) == kept
    assert count_dropped(world) == 2
    assert len(list_segments(world)) == 1


async def test_longest_record_is_stored_however_badly_it_compresses(world, webhook):
    characters = [chr(code) for code in range(32, 127) if chr(code) not in '"\\']
    for seed in range(3):
        webhook.log(
            user="".join(random.Random(seed).choices(characters, k=MAX_RECORD_LENGTH - 300))
        )
    await webhook.writer.flush()
    assert read_stored_lines(world) == webhook.lines


async def test_records_that_compress_well_stay_readable(world, webhook):
    webhook.deny(100, user="a" * 15_000)
    await webhook.writer.flush()
    assert read_stored_lines(world) == webhook.lines


async def test_records_wait_for_a_missing_crd_and_the_failure_is_reported_late(world, webhook):
    webhook.api.failing["GET", COLLECTION] = NotFoundError(404, "no such resource")
    webhook.deny(3)
    await webhook.writer.flush()
    assert webhook.writer.get_failure() == ""
    world.now += timedelta(seconds=writer.FAILURE_SECONDS)
    await webhook.writer.flush()
    assert webhook.writer.get_failure() == "no such resource"
    webhook.api.failing.clear()
    await webhook.writer.flush()
    assert webhook.writer.get_failure() == ""
    assert read_stored_lines(world) == webhook.lines


async def test_long_outage_drops_the_oldest_records_and_counts_them(world, webhook, monkeypatch):
    monkeypatch.setattr(writer, "MAX_QUEUE_BYTES", 10_000)
    webhook.deny(100)
    await webhook.writer.flush()
    stored = read_stored_lines(world)
    assert stored == webhook.lines[-len(stored) :]
    assert 0 < count_dropped(world) == 100 - len(stored)


async def test_write_that_is_stored_without_an_answer_is_not_read_twice(world, webhook):
    def store_and_time_out(path, document):
        webhook.api.policy = lambda *_: None
        world.put(path, document)
        raise ApiError(0, "no answer")

    webhook.api.policy = store_and_time_out
    for _ in range(2):
        webhook.deny(2)
        await webhook.writer.flush()
    assert read_stored_lines(world) == webhook.lines
    assert count_dropped(world) == 0


async def test_stop_stores_the_rest_whatever_the_budget_and_through_a_busy_moment(
    world, webhook, monkeypatch
):
    def fail_once(*_):
        webhook.api.policy = lambda *_: None
        raise ApiError(429, "busy")

    monkeypatch.setattr(writer, "BYTES_PER_MINUTE", 0)
    monkeypatch.setattr(writer, "_STOP_RETRY_SECONDS", 0)
    webhook.api.policy = fail_once
    webhook.deny(500)
    await webhook.writer.stop()
    log = open_stored_log(world)
    assert list(log.read_lines()) == webhook.lines
    assert [each.stopped for each in log.all.processes.values()] == [True]


async def test_stop_is_marked_once_although_the_open_segment_is_too_old(world, webhook):
    webhook.deny()
    await webhook.writer.flush()
    world.now += timedelta(days=2)
    await webhook.writer.stop()
    log = open_stored_log(world)
    assert list(log.read_lines()) == webhook.lines
    assert [each.stopped for each in log.all.processes.values()] == [True]
    assert parse_segment(list_segments(world)[-1]).read_text().count("\n") == 1


async def test_stop_gives_up_at_once_without_permission(webhook, caplog):
    webhook.api.failing["GET", COLLECTION] = ApiError(403, "forbidden")
    webhook.deny()
    await webhook.writer.stop()
    assert len(webhook.api.calls) == 1
    assert "the end of the decision log was not stored" in caplog.text


async def test_new_process_goes_on_after_the_first_segments_have_expired(world, webhook):
    await webhook.fill_segments(3)
    del world.objects[f"{COLLECTION}/all-0"]
    successor = LoggingProcess(world, "webhook-b")
    successor.deny()
    await successor.writer.flush()
    assert [each["metadata"]["name"] for each in list_segments(world)] == ["all-1", "all-2"]
    assert list(open_stored_log(world).read_lines())[-1] == successor.lines[0]


async def test_segment_spans_at_most_a_day(world, webhook):
    for _ in range(3):
        webhook.deny()
        await webhook.writer.flush()
        world.now += timedelta(hours=13)
    assert len(list_segments(world)) == 2
    assert read_stored_lines(world) == webhook.lines


@pytest.mark.parametrize(("before", "after"), [(1, 2), (2, 1)])
@pytest.mark.parametrize("segments", [10, 40, 60])
async def test_log_verifies_while_replicas_of_two_sizes_write(world, before, after, segments):
    old = LoggingProcess(world, "old", size_mib=before)
    new = LoggingProcess(world, "new", size_mib=after)
    await old.fill_segments(segments)
    for each in (new, old, new):
        await each.fill_segments(9)
        assert read_stored_lines(world)[-1] == each.lines[-1]


_USE = {"decision": "Allow", "reason": "Approved", "changeRequest": "r", "approvals": ["r-bob"]}
_VOTE = {**_USE, "reason": "Accepted", "verdict": "Approve", "reviewers": ["bob"]}
_REMOVAL = {
    "decision": "Allow",
    "reason": "NotHeld",
    "operation": "DELETE",
    "target": {"group": "kube-countersign.dev", "resource": "agentidentities"},
}


@pytest.mark.parametrize(
    ("record", "reserved"),
    [
        (_USE, 1),
        (_VOTE, 1),
        ({**_VOTE, "verdict": "Reject"}, 1),
        ({**_USE, "reason": "CoveredByNamespace"}, 1),
        ({**_USE, "reason": "Confirmed"}, 1),
        ({"decision": "Allow", "reason": "GlassBroken"}, 200),
        (_REMOVAL, 200),
        ({**_REMOVAL, "reason": "Excepted"}, 200),
        ({**_REMOVAL, "decision": "Refuse"}, 0),
        ({**_REMOVAL, "operation": "CREATE"}, 0),
        ({**_REMOVAL, "target": {"group": "", "resource": "namespaces"}}, 0),
        ({"reason": "Counted", "verdict": "Reject"}, 201),
        ({"glass": {"state": "Broken"}}, 201),
        ({"suspension": {"agent": "kiro"}}, 201),
        ({**_USE, "dryRun": True}, 0),
        ({**_VOTE, "dryRun": True}, 0),
        ({**_VOTE, "decision": "Refuse", "reason": "Invalid"}, 0),
        ({"decision": "Allow", "reason": "Accepted"}, 0),
        ({"decision": "Allow", "reason": "OwnWork"}, 0),
        ({"attempted": True}, 0),
    ],
)
async def test_replayed_reviews_cannot_flood_the_reserved_share(world, webhook, record, reserved):
    for number in range(201):
        webhook.log(**record, user=f"forged-{number}")
    await webhook.writer.flush()
    assert read_share(world, "reserved") == webhook.lines[:reserved]
    assert read_stored_lines(world) == webhook.lines


async def test_long_removals_are_not_reserved_and_displace_no_short_one(world, webhook):
    for _ in range(200):
        webhook.log(**_REMOVAL, pod="x" * 1800)
    short = webhook.log(**_REMOVAL, pod="x" * 1400)
    await webhook.writer.flush()
    assert read_share(world, "reserved") == [short]


async def test_other_reviewers_requests_and_days_are_reserved_too(world, webhook):
    webhook.log(**_VOTE)
    webhook.log(**{**_VOTE, "reviewers": ["carol"]})
    webhook.log(**_USE)
    webhook.log(**{**_USE, "changeRequest": "other"})
    world.now += timedelta(days=8)
    webhook.log(**_USE)
    await webhook.writer.flush()
    assert read_share(world, "reserved") == webhook.lines
