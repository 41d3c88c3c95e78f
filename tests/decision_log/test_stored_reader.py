"""Verification of the stored log finds changes and deletions, and accepts expiry."""

import base64
import gzip
import json
from dataclasses import replace
from datetime import timedelta

import pytest

from countersign.api.log_segment import COLLECTION
from countersign.decision_log.stored.segment import parse_segment
from countersign.decision_log.witnesses import Witness
from countersign.kube.api import ApiError
from countersign.operator.stored_log import LogExpiryReconciler
from tests.support.stored_log import (
    LoggingProcess,
    list_faults,
    list_segments,
    open_stored_log,
    read_stored_lines,
)
from tests.support.world import InMemoryCluster, ManualClock, MemoryApi


@pytest.fixture
def world():
    return InMemoryCluster()


@pytest.fixture
async def webhook(world):
    """It has filled the segments all-0 to all-2, and has begun all-3."""
    process = LoggingProcess(world)
    await process.fill_segments(4)
    return process


def rewrite(world, name, change_text, *, rehash):
    document = world.objects[f"{COLLECTION}/{name}"]
    segment = parse_segment(document)
    data = base64.b64encode(gzip.compress(change_text(segment.read_text()).encode())).decode()
    changed = replace(segment, data=data).render()
    if not rehash:
        changed["spec"]["hash"] = segment.hash
    world.put(f"{COLLECTION}/{name}", changed)


def drop_last_line(text):
    return "".join(text.splitlines(keepends=True)[:-1])


async def expire(world, api=None):
    await LogExpiryReconciler(api or MemoryApi(world=world), ManualClock(world)).reconcile(None)


@pytest.mark.parametrize(
    ("name", "fault"),
    [
        ("all-0", "The segment before all-1 was deleted"),
        ("all-1", "The segment before all-2 was deleted"),
    ],
)
async def test_deleted_segment_is_a_fault(world, webhook, name, fault):
    world.drop(f"{COLLECTION}/{name}")
    assert list_faults(world)[0].startswith(fault)


async def test_oldest_segment_of_a_ring_that_has_wrapped_may_not_be_deleted(world, webhook):
    await webhook.fill_segments(30)
    oldest, second, *_ = [each["metadata"]["name"] for each in list_segments(world)]
    assert list_faults(world) == []
    world.drop(f"{COLLECTION}/{oldest}")
    assert list_faults(world) == [f"The segment before {second} was deleted before it expired."]


async def test_newest_segment_cannot_hide_the_others_by_calling_them_overwritten(world, webhook):
    newest = list_segments(world)[-1]
    spec = {**newest["spec"], "overwritten": newest["spec"]["number"]}
    world.put(f"{COLLECTION}/all-3", {**newest, "spec": spec})
    assert list_faults(world)[0].startswith("Segment all-3 was changed")


@pytest.mark.parametrize("slots", [[3], [2, 3], [0, 1, 2, 3]])
async def test_deleted_end_is_a_fault_once_its_process_writes_again(world, webhook, slots):
    for slot in slots:
        world.drop(f"{COLLECTION}/all-{slot}")
    webhook.deny()
    await webhook.writer.flush()
    [fault] = list_faults(world)
    assert fault.startswith("Records that webhook-a stored before ")


@pytest.mark.parametrize(
    ("rehash", "fault"),
    [(False, "Segment all-1 was changed"), (True, "Segment all-2 does not follow all-1")],
)
async def test_removed_record_is_a_fault(world, webhook, rehash, fault):
    rewrite(world, "all-1", drop_last_line, rehash=rehash)
    assert list_faults(world)[0].startswith(fault)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("Refuse", "Allow"),
        ('"hash":', '"hush":'),
        ('"seq":', '"sec":'),
        pytest.param('"Refuse"', '{"a":' * 700 + "1" + "}" * 700, id="nested"),
    ],
)
async def test_changed_record_is_a_fault_although_the_segment_has_a_new_hash(
    world, webhook, old, new
):
    rewrite(world, "all-3", lambda text: text.replace(old, new, 1), rehash=True)
    [fault] = list_faults(world)
    assert fault.startswith("A record was changed.")


@pytest.mark.parametrize(
    "spec",
    [
        {"data": "not base64!"},
        {"data": base64.b64encode(gzip.compress(b"no header\n")).decode()},
        {"data": base64.b64encode(gzip.compress(b"\n" * 20_000_000)).decode()},
        {"data": base64.b64encode(gzip.compress("ä".encode())).decode()},
        {"since": "yesterday"},
        {"hash": "0" * 64},
    ],
    ids=["encoding", "header", "bomb", "text", "time", "hash"],
)
async def test_writer_goes_on_after_a_damaged_segment_and_does_not_hide_it(world, webhook, spec):
    newest = list_segments(world)[-1]
    world.put(f"{COLLECTION}/all-3", {**newest, "spec": {**newest["spec"], **spec}})
    assert "all-3" in list_faults(world)[0]
    line = webhook.log(n=1)
    await webhook.writer.flush()
    lines = list(open_stored_log(world).read_lines())
    assert (lines[0], lines[-1]) == (webhook.lines[0], line)
    assert list_faults(world)


async def test_segment_is_not_decompressed_beyond_its_limit(world, webhook):
    rewrite(world, "all-3", lambda text: text + "\n" * 20_000_000, rehash=True)
    assert list_faults(world) == [
        "Segment all-3 cannot be read: its data is truncated or too long."
    ]


async def test_witness_contradicts_a_rewritten_record_but_not_a_missing_one(world, webhook):
    chain = "webhook-a/webhook-a-1"
    true = Witness(chain, 5, json.loads(webhook.lines[5])["hash"])
    assert list_faults(world, [true, Witness("gone/1", 0, "a"), Witness(chain, 10**6, "a")]) == []
    [fault] = list_faults(world, [true._replace(hash="0" * 64)])
    assert fault.endswith("the log was rewritten.")


async def test_expiry_deletes_only_old_segments_and_is_no_fault(world, webhook):
    world.now += timedelta(days=29)
    recent = webhook.log(n=1)
    await webhook.writer.flush()
    await expire(world)
    assert read_stored_lines(world) == webhook.lines
    world.now += timedelta(days=1)
    await expire(world)
    assert read_stored_lines(world) == [recent]


async def test_log_begins_anew_after_all_of_it_has_expired(world, webhook):
    world.now += timedelta(days=30)
    await expire(world)
    assert open_stored_log(world).is_empty
    line = webhook.log(n=1)
    await webhook.writer.flush()
    assert read_stored_lines(world) == [line]


async def test_expiry_spares_a_slot_that_was_reused_after_it_was_read(world, webhook):
    class ReusingApi(MemoryApi):
        async def delete(self, path, **options):
            world.put(path, self.objects[path])
            await super().delete(path, **options)

    world.now += timedelta(days=30)
    await expire(world, ReusingApi(world=world))
    assert len(list_segments(world)) == 4


async def test_expiry_removes_the_slots_beyond_a_ring_that_has_shrunk(world):
    await LoggingProcess(world, "old", size_mib=2).fill_segments(40)
    await LoggingProcess(world, "new", size_mib=1).fill_segments(26)
    before = read_stored_lines(world)
    await expire(world)
    assert len(list_segments(world)) == 24
    assert read_stored_lines(world) == before


async def test_expiry_before_the_crd_is_served_is_no_failure(world):
    api = MemoryApi(world=world)
    api.failing["GET", COLLECTION] = ApiError(404, "404 page not found")
    await expire(world, api)
    api.failing["GET", COLLECTION] = ApiError(403, "forbidden")
    with pytest.raises(ApiError, match="forbidden"):
        await expire(world, api)


async def test_expiry_looks_once_an_hour_unless_it_has_more_to_delete(world):
    await LoggingProcess(world, size_mib=4).fill_segments(60)
    world.now += timedelta(days=30)
    api = MemoryApi(world=world)
    reconciler = LogExpiryReconciler(api, ManualClock(world))
    for left in (10, 0):
        await reconciler.reconcile(None)
        assert len(list_segments(world)) == left
    api.calls.clear()
    await reconciler.reconcile(None)
    assert api.calls == []
