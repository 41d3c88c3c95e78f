"""A request that we deny is never recorded as a change, and one that we allow is recorded once."""

from dataclasses import replace

import pytest

from countersign.decision.request import Operation
from tests.features.undo.history._recorded import list_history_entries
from tests.support.objects import KIRO, build_user_info
from tests.support.replicas import run_sync


def scale(harness, replicas):
    old = harness.world.get("deployments", "web", namespace="payments")
    harness.send_review(
        "UPDATE", "deployments", old, {**old, "spec": {**old["spec"], "replicas": replicas}}
    )


def scale_subresource(harness, replicas):
    old = harness.world.get("deployments", "web", namespace="payments")
    new = {**old, "spec": {"replicas": replicas} if replicas else {}}
    harness.send_review("UPDATE", "deployments", old, new, subResource="scale", name="web")


@pytest.mark.parametrize("write", [scale, scale_subresource])
def test_denied_scale_to_zero_is_not_recorded_but_other_scaling_is(harness, write):
    harness.create("web", "deployments", spec={"replicas": 3})
    write(harness, 0)
    assert list_history_entries(harness) == []
    write(harness, 2)
    assert len(list_history_entries(harness)) == 1
    assert (harness.world.list_change_requests(), harness.story.main.log.lines[1:]) == ([], [])


def test_update_of_a_deployment_already_at_zero_replicas_is_recorded(harness):
    harness.create("web", "deployments", spec={"replicas": 0})
    old = harness.world.get("deployments", "web", namespace="payments")
    harness.send_review(
        "UPDATE", "deployments", old, {**old, "spec": {"replicas": 0, "paused": True}}
    )
    assert len(list_history_entries(harness)) == 1


def test_a_write_that_an_agent_rule_denies_is_not_recorded(harness):
    pod = {
        "metadata": {"name": "shell", "uid": "u"},
        "spec": {"containers": [{"name": "a", "securityContext": {"privileged": True}}]},
    }
    harness.send_review("CREATE", "pods", None, pod)
    assert list_history_entries(harness) == []


def test_repeating_a_denied_request_causes_no_api_calls(harness):
    harness.create("web", "deployments", spec={})
    harness.delete("web", "deployments", stored=False)
    assert (harness.api.calls, harness.replica.live.asked) == ([], [])


def test_validating_webhook_records_an_approved_write_in_the_history(harness):
    harness.create("web", "deployments", spec={"replicas": 3})
    main = harness.story.main = harness.replica
    deletion = harness.world.build_deletion_request(
        build_user_info(KIRO), "deployments", "web", namespace="payments"
    )
    old = deletion.old_object
    stop = replace(deletion, operation=Operation.UPDATE, object={**old, "spec": {"replicas": 0}})

    async def send():
        answer = await main.review.answer_admission_request(
            stop, deadline=main.clock.monotonic() + 8
        )
        await harness.drain()
        return answer.allowed

    assert (run_sync(send()), list_history_entries(harness)) == (False, [])
    harness.story.sign(harness.world.list_change_requests()[0].meta.name, "bob")
    scale(harness, 0)
    assert (run_sync(send()), len(list_history_entries(harness))) == (True, 1)


def test_validating_webhook_records_a_namespace_deletion_needing_no_approval(harness):
    """The history's own webhook is not called for this deletion."""
    harness.story.main = harness.replica
    assert (harness.story.delete().allowed, list_history_entries(harness)) == (False, [])
    harness.story.update_spec("protectedenvironments", "default", mode="Audit")
    assert (harness.story.delete().allowed, len(list_history_entries(harness))) == (True, 1)
