"""The history denies a write without access, and treats one with access like any other."""

import pytest

from tests.features.undo.history._recorded import list_history_entries
from tests.support.write_access import PRODUCTION, build_write, check_access, require_access


@pytest.fixture(autouse=True)
def _production(harness):
    require_access(harness.story)
    harness.world.update(
        "namespaces", "payments", lambda it: it["metadata"].update(labels=PRODUCTION)
    )
    harness.create(data={"mode": "old"})


def approve_access(harness):
    harness.change(mode="new")
    [request] = [each for each in harness.world.list_change_requests() if each.target.is_access]
    harness.story.sign(request.meta.name)


def test_write_without_access_is_denied_alike_and_not_recorded(harness):
    answers = [harness.change(mode="new"), harness.delete()]
    expected = check_access(harness.story, build_write(harness.story, namespace="payments"))
    assert {answer["status"]["message"] for answer in answers} == {expected.message}
    assert list_history_entries(harness) == []


def test_failure_to_open_the_request_is_a_denial_although_this_endpoint_fails_open(harness):
    harness.replica.requests.broken = "create"
    assert not harness.delete()["allowed"]


def test_write_with_access_is_copied_without_another_live_read(harness):
    approve_access(harness)
    assert harness.delete()["allowed"]
    assert (len(list_history_entries(harness)), harness.replica.live.asked) == (1, [])


def test_pending_access_causes_no_follow_up_denial(harness):
    harness.change(mode="new")
    assert harness.delete(dryRun=True)["allowed"]


def test_access_lifts_no_follow_up_denial(harness):
    harness.story.delete()
    approve_access(harness)
    assert "While that request is pending" in harness.delete()["status"]["message"]
