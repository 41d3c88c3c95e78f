"""A request that we deny is never recorded as a change, and one that we allow is recorded once."""

from dataclasses import replace

import pytest

from countersign.decision.request import Operation
from tests.features.undo.history._recorded import STORE
from tests.support.objects import KIRO, build_user_info
from tests.support.replicas import run_sync


def list_history_entries(kept):
    return kept.world.list_objects("configmaps", namespace=STORE)


def scale(kept, replicas):
    old = kept.world.get("deployments", "web", namespace="payments")
    kept.show("UPDATE", "deployments", old, {**old, "spec": {**old["spec"], "replicas": replicas}})


def scale_subresource(kept, replicas):
    old = kept.world.get("deployments", "web", namespace="payments")
    new = {**old, "spec": {"replicas": replicas} if replicas else {}}
    kept.show("UPDATE", "deployments", old, new, subResource="scale", name="web")


@pytest.mark.parametrize("write", [scale, scale_subresource])
def test_denied_scale_to_zero_is_not_recorded_but_other_scaling_is(kept, write):
    kept.create("web", "deployments", spec={"replicas": 3})
    write(kept, 0)
    assert list_history_entries(kept) == []
    write(kept, 2)
    assert len(list_history_entries(kept)) == 1
    assert (kept.world.list_change_requests(), kept.story.main.log.lines[1:]) == ([], [])


def test_update_of_a_deployment_already_at_zero_replicas_is_recorded(kept):
    kept.create("web", "deployments", spec={"replicas": 0})
    old = kept.world.get("deployments", "web", namespace="payments")
    kept.show("UPDATE", "deployments", old, {**old, "spec": {"replicas": 0, "paused": True}})
    assert len(list_history_entries(kept)) == 1


def test_a_write_that_an_agent_rule_denies_is_not_recorded(kept):
    pod = {
        "metadata": {"name": "shell", "uid": "u"},
        "spec": {"containers": [{"name": "a", "securityContext": {"privileged": True}}]},
    }
    kept.show("CREATE", "pods", None, pod)
    assert list_history_entries(kept) == []


def test_repeating_a_denied_request_causes_no_api_calls(kept):
    kept.create("web", "deployments", spec={})
    kept.delete("web", "deployments", stored=False)
    assert (kept.api.calls, kept.replica.live.asked) == ([], [])


def test_validating_webhook_records_an_approved_write_in_the_history(kept):
    kept.create("web", "deployments", spec={"replicas": 3})
    main = kept.story.main = kept.replica
    deletion = kept.world.build_deletion_request(
        build_user_info(KIRO), "deployments", "web", namespace="payments"
    )
    old = deletion.old_object
    stop = replace(deletion, operation=Operation.UPDATE, object={**old, "spec": {"replicas": 0}})

    async def send():
        answer = await main.review.answer_admission_request(
            stop, deadline=main.clock.monotonic() + 8
        )
        await kept.drain()
        return answer.allowed

    assert (run_sync(send()), list_history_entries(kept)) == (False, [])
    kept.story.sign(kept.world.list_change_requests()[0].meta.name, "bob")
    scale(kept, 0)
    assert (run_sync(send()), len(list_history_entries(kept))) == (True, 1)


def test_validating_webhook_records_a_namespace_deletion_needing_no_approval(kept):
    """The history's own webhook is not called for this deletion."""
    kept.story.main = kept.replica
    assert (kept.story.delete().allowed, list_history_entries(kept)) == (False, [])
    kept.story.update_spec("protectedenvironments", "default", mode="Audit")
    assert (kept.story.delete().allowed, len(list_history_entries(kept))) == (True, 1)
