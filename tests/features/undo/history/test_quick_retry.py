"""An agent repeats an approved deletion before the operator has written its deletion record."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from countersign.decision.response import Reason
from tests.features.undo.history._recorded import APPROVED, HistoryHarness
from tests.features.undo.volumes._retaining import reconcile_with_retention
from tests.support.objects import KIRO, build_user_info
from tests.support.operator import OperatorHarness
from tests.webhook._reviews import request_and_approve_deletion


@pytest.fixture
def approved(harness: HistoryHarness):
    harness.create("web", "deployments", spec={"replicas": 3})
    deletion = harness.world.build_deletion_request(
        build_user_info(KIRO), "deployments", "web", namespace="payments"
    )
    deadline = harness.replica.clock.monotonic() + 8
    answer = asyncio.run(
        harness.replica.review.answer_admission_request(deletion, deadline=deadline)
    )
    assert not answer.allowed
    [request] = harness.world.list_change_requests()
    assert harness.story.sign(request.meta.name, "bob").allowed
    return deletion, request


def test_deletion_waits_until_the_operator_has_written_its_record(harness, approved):
    assert asyncio.run(harness.recorder.wait_until_deletion_can_be_recorded(*approved, 0.01))
    reconcile_with_retention(OperatorHarness(harness.world))
    assert harness.world.get("configmaps", approved[1].meta.name, namespace="countersign")
    assert not asyncio.run(harness.recorder.wait_until_deletion_can_be_recorded(*approved, 0.01))


def test_deletion_without_the_operator_is_recorded_as_approved(harness, approved):
    assert asyncio.run(harness.recorder.record_approved_deletion(*approved, APPROVED))
    assert [change.entry.is_approved for change in harness.changes()] == [True]


@pytest.mark.parametrize(
    ("read_seconds", "reason"),
    [(0.5, Reason.APPROVED), (1.5, Reason.NOT_KEPT), (6, Reason.UNABLE)],
    ids=["both reads succeed", "the second is too slow", "the first is too slow"],
)
def test_slow_read_after_the_wait_asks_for_a_retry(
    harness, approved, read_seconds, reason, monkeypatch
):
    async def wait_to_the_end(_request, _approved_request, max_seconds):
        harness.replica.clock.waited += max_seconds
        return True

    monkeypatch.setattr(harness.recorder, "wait_until_deletion_can_be_recorded", wait_to_the_end)
    harness.replica.live.seconds = read_seconds
    answer = harness.replica.ask(approved[0])
    assert answer.reason is reason
    assert bool(harness.changes()) is answer.allowed


@pytest.mark.parametrize(
    ("keep_deleted", "reason"), [("1h", Reason.NOT_KEPT), ("0s", Reason.APPROVED)]
)
def test_namespace_deletion_waits_for_the_operator_only_if_something_is_to_be_kept(
    harness, keep_deleted, reason, monkeypatch
):
    wait = AsyncMock(return_value=True)
    monkeypatch.setattr(harness.recorder, "wait_until_deletion_can_be_recorded", wait)
    harness.story.update_spec("protectedenvironments", "default", keepDeleted=keep_deleted)
    request_and_approve_deletion(harness.story)
    assert harness.story.delete(at=harness.replica).reason is reason
    assert wait.called is (reason is Reason.NOT_KEPT)
    assert not harness.changes()
