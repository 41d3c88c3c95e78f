"""A request that we deny is never recorded as a change, and one that we allow is recorded once."""

from dataclasses import replace

import pytest

from countersign.decision.request import Operation
from countersign.features.undo.history.shares import SHARES, build_shares_config_map
from tests.features.undo.history._recorded import STORE, list_history_entries
from tests.support.objects import KIRO, build_user_info
from tests.support.replicas import run_sync
from tests.support.world import build_api_path


def scale(harness, replicas):
    old = harness.world.get("deployments", "web", namespace="payments")
    return harness.send_review(
        "UPDATE", "deployments", old, {**old, "spec": {**old["spec"], "replicas": replicas}}
    )


def scale_subresource(harness, replicas):
    old = harness.world.get("deployments", "web", namespace="payments")
    new = {**old, "spec": {"replicas": replicas} if replicas else {}}
    return harness.send_review("UPDATE", "deployments", old, new, subResource="scale", name="web")


@pytest.mark.parametrize("write", [scale, scale_subresource])
def test_denied_scale_to_zero_is_not_recorded_but_other_scaling_is(harness, write):
    harness.create("web", "deployments", spec={"replicas": 3})
    assert not write(harness, 0)["allowed"]
    assert list_history_entries(harness) == []
    write(harness, 2)
    assert len(list_history_entries(harness)) == 1
    assert harness.replica.log.lines[1:] == [], "/validate logs the denial"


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
    assert not harness.send_review("CREATE", "pods", None, pod)["allowed"]
    assert list_history_entries(harness) == []


def test_repeating_a_denied_request_causes_no_api_calls(harness):
    harness.create("web", "deployments", spec={})
    harness.delete("web", "deployments", stored=False)
    assert (harness.api.calls, harness.replica.live.asked) == ([], [])


def test_history_and_validate_give_a_protected_update_one_answer(harness):
    harness.create("web", "deployments", spec={"replicas": 3})
    deletion = harness.world.build_deletion_request(
        build_user_info(KIRO), "deployments", "web", namespace="payments"
    )
    old = deletion.old_object
    stop = replace(deletion, operation=Operation.UPDATE, object={**old, "spec": {"replicas": 0}})

    assert scale(harness, 0)["status"]["message"] == harness.replica.ask(stop).message
    [request] = harness.world.list_change_requests()
    harness.story.sign(request.meta.name, "bob")
    assert harness.replica.ask(stop).allowed
    run_sync(harness.drain())
    assert list_history_entries(harness) == []
    assert scale(harness, 0)["allowed"]
    assert len(list_history_entries(harness)) == 1


def test_full_share_does_not_deny_an_approved_update(harness):
    address = {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}
    harness.create("web", "services", spec={"type": "LoadBalancer"}, status=address)
    harness.create(data={"a": "1"})
    shares = build_api_path("configmaps", SHARES, namespace=STORE)
    harness.world.put(shares, build_shares_config_map(["kiro"]))
    assert "share of the history is full" in harness.change(a="2")["status"]["message"]

    old = harness.world.get("services", "web", namespace="payments")
    update = ("UPDATE", "services", old, {**old, "spec": {"type": "ClusterIP"}})
    assert not harness.send_review(*update)["allowed"]
    harness.story.sign(harness.world.list_change_requests()[0].meta.name, "bob")
    assert harness.send_review(*update)["allowed"]
    assert [change.entry.place.name for change in harness.changes()] == ["web"]


def test_validating_webhook_records_a_namespace_deletion_needing_no_approval(harness):
    """The history's own webhook is not called for this deletion."""
    harness.story.main = harness.replica
    assert (harness.story.delete().allowed, list_history_entries(harness)) == (False, [])
    harness.story.update_spec("protectedenvironments", "default", mode="Audit")
    assert (harness.story.delete().allowed, len(list_history_entries(harness))) == (True, 1)
