"""Tests for how the operator writes the status of our custom resources."""

import asyncio

import pytest

from countersign.api.types import Meta
from countersign.kube.api import ApiError
from countersign.operator.reports import Condition, StatusReport
from countersign.operator.status import StatusWriter
from countersign.operator.truncate import truncate_status
from tests.support.world import InMemoryCluster, ManualClock, MemoryApi, build_api_path


class SlowPatchApi(MemoryApi):
    """Yields to other tasks before each patch."""

    async def patch(self, path, body, *, content_type="application/merge-patch+json", timeout=10):
        await asyncio.sleep(0)
        return await super().patch(path, body, content_type=content_type, timeout=timeout)


def create_agent_identity(world):
    made = world.create("agentidentities", "kiro", spec={})
    return Meta("kiro", uid=made["metadata"]["uid"])


def build_report(meta, kind):
    return StatusReport(
        "agentidentities",
        meta,
        (Condition(kind, holds=True, reason="Because", message="It is so."),),
    )


async def test_concurrent_status_reports_keep_all_conditions():
    world = InMemoryCluster()
    meta, board = (
        create_agent_identity(world),
        StatusWriter(SlowPatchApi(world=world), ManualClock()),
    )
    await asyncio.gather(
        board.write_status(build_report(meta, "InForce")),
        board.write_status(build_report(meta, "Held")),
    )
    written = (world.get("agentidentities", "kiro") or {})["status"]["conditions"]
    assert {each["type"] for each in written} == {"InForce", "Held"}


async def test_failed_status_write_is_retried_on_the_next_report():
    world = InMemoryCluster()
    api = MemoryApi(world=world)
    meta, board = create_agent_identity(world), StatusWriter(api, ManualClock())
    api.failing["PATCH", build_api_path("agentidentities", "kiro/status")] = ApiError(500, "no")
    with pytest.raises(ApiError):
        await board.write_status(build_report(meta, "Held"))
    api.failing.clear()
    assert await board.write_status(build_report(meta, "Held"))
    assert not await board.write_status(build_report(meta, "Held"))


def test_oversized_status_field_is_truncated_and_other_fields_are_written():
    long = "x" * 9000
    status = {
        "outcome": "Approved",
        "message": long,
        "signed": long,
        "impact": {"pods": 3},
        "losses": [long] * 64,
        "eligibleReviewers": tuple(f"r{number}" for number in range(1030)),
        "approvals": [{"reviewer": f"r{number}", "key": long} for number in range(70)],
        "conditions": [{"type": "Approved", "message": long}],
    }
    fitting = truncate_status("changerequests", status)
    assert (fitting["outcome"], fitting["impact"]) == ("Approved", {"pods": 3})
    assert [
        len(fitting[key])
        for key in ("message", "signed", "losses", "eligibleReviewers", "approvals")
    ] == [4096, 1024, 64, 1024, 64]
    assert fitting["signed"].endswith("x…")
    assert fitting["eligibleReviewers"][-2:] == ["r1022", "and 7 more"]
    assert len(fitting["approvals"][-1]["key"]) == 63
    assert len(fitting["conditions"][0]["message"]) == 4096


async def test_status_is_written_again_after_a_write_without_an_answer():
    class LosingApi(MemoryApi):
        async def patch(self, path, body, **options):
            answer = await super().patch(path, body, **options)
            if body["status"].get("lost"):
                raise ApiError(504, "timeout")
            return answer

    world = InMemoryCluster()
    meta = create_agent_identity(world)
    writer = StatusWriter(LosingApi(world=world), ManualClock())
    await writer.write_status(StatusReport("agentidentities", meta, (), {"lost": False}))
    with pytest.raises(ApiError):
        await writer.write_status(StatusReport("agentidentities", meta, (), {"lost": True}))
    await writer.write_status(StatusReport("agentidentities", meta, (), {"lost": False}))
    assert world.get("agentidentities", "kiro")["status"]["lost"] is False
