"""What the operator writes into the status of our objects."""

import asyncio

import pytest

from countersign.api.types import Meta
from countersign.kube.api import ApiError
from countersign.operator.reports import Condition, Report
from countersign.operator.status import StatusBoard
from countersign.operator.truncate import fitted
from tests.support.world import HandClock, MemoryApi, World, path_of


class Slow(MemoryApi):
    """Others have their turn before it writes."""

    async def patch(self, path, body, *, content_type="application/merge-patch+json", timeout=10):
        await asyncio.sleep(0)
        return await super().patch(path, body, content_type=content_type, timeout=timeout)


def kiro(world):
    made = world.create("agentidentities", "kiro", spec={})
    return Meta("kiro", uid=made["metadata"]["uid"])


def report(meta, kind):
    return Report(
        "agentidentities",
        meta,
        (Condition(kind, holds=True, reason="Because", message="It is so."),),
    )


async def test_services_that_report_at_once_lose_nothing():
    world = World()
    meta, board = kiro(world), StatusBoard(Slow(world=world), HandClock())
    await asyncio.gather(board.report(report(meta, "InForce")), board.report(report(meta, "Held")))
    written = (world.get("agentidentities", "kiro") or {})["status"]["conditions"]
    assert {each["type"] for each in written} == {"InForce", "Held"}


async def test_what_could_not_be_written_is_written_again():
    world = World()
    api = MemoryApi(world=world)
    meta, board = kiro(world), StatusBoard(api, HandClock())
    api.failing["PATCH", path_of("agentidentities", "kiro/status")] = ApiError(500, "no")
    with pytest.raises(ApiError):
        await board.report(report(meta, "Held"))
    api.failing.clear()
    assert await board.report(report(meta, "Held"))
    assert not await board.report(report(meta, "Held"))


def test_one_field_that_is_too_long_does_not_keep_the_others_from_being_written():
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
    fitting = fitted("changerequests", status)
    assert (fitting["outcome"], fitting["impact"]) == ("Approved", {"pods": 3})
    assert [
        len(fitting[key])
        for key in ("message", "signed", "losses", "eligibleReviewers", "approvals")
    ] == [4096, 1024, 64, 1024, 64]
    assert fitting["signed"].endswith("x…")
    assert fitting["eligibleReviewers"][-2:] == ["r1022", "and 7 more"]
    assert len(fitting["approvals"][-1]["key"]) == 63
    assert len(fitting["conditions"][0]["message"]) == 4096
