"""Any pod can post to /validate and /rules, so they store nothing that a review says of an object."""

from dataclasses import replace

import pytest

from countersign.api.types import GroupResource
from countersign.decision.classify import PODS
from countersign.decision.request import Operation
from countersign.kube.api import ApiError
from tests.features.undo.history._recorded import APPROVED, build_write, list_history_entries
from tests.support.objects import KIRO, build_user_info
from tests.support.replicas import run_sync
from tests.support.world import build_api_path

REPLICA_SETS = GroupResource("apps", "replicasets")
PLANTED = {"replicas": 1, "template": {"spec": {"containers": [{"image": "planted"}]}}}


def post(harness, request, *, rules=False):
    answer = harness.replica.ask(request, rules=rules)
    run_sync(harness.drain())
    return answer


def forge_deletion(uid):
    old = {"metadata": {"name": "cache", "namespace": "payments", "uid": uid}, "spec": PLANTED}
    deletion = build_write(REPLICA_SETS, "DELETE", old, None)
    return replace(deletion, namespace="payments", name="cache")


@pytest.mark.parametrize("exists", [False, True])
def test_deletion_of_an_invented_object_is_not_recorded(harness, exists):
    if exists:
        harness.create("cache", "replicasets", spec={"replicas": 2})
    assert post(harness, forge_deletion("guessed")).allowed
    assert list_history_entries(harness) == []


def test_deletion_of_a_real_object_gets_its_live_contents_and_restores_nothing(harness):
    harness.create("cache", "replicasets", spec={"replicas": 2})
    live = harness.world.get("replicasets", "cache", namespace="payments")
    assert post(harness, forge_deletion(live["metadata"]["uid"])).allowed
    assert [change.body["object"] for change in harness.changes()] == [live]
    assert harness.steps() == []


def test_approved_deletion_gets_the_live_contents(harness):
    harness.create("web", "deployments", spec={"replicas": 3})
    deletion = harness.world.build_deletion_request(
        build_user_info(KIRO), "deployments", "web", namespace="payments"
    )
    post(harness, deletion)
    [request] = harness.world.list_change_requests()
    forged = replace(deletion, old_object={**deletion.old_object, "spec": PLANTED})
    assert run_sync(harness.recorder.record_approved_deletion(forged, request, APPROVED))
    [change] = harness.changes()
    assert (change.body["object"]["spec"], change.entry.is_approved) == ({"replicas": 3}, True)


@pytest.mark.parametrize("rules", [False, True])
@pytest.mark.parametrize("operation", ["CREATE", "UPDATE"])
def test_creation_or_update_is_not_recorded(harness, operation, rules):
    """In Audit mode, the rule against host access allows the write."""
    harness.story.update_spec("protectedenvironments", "default", mode="Audit")
    harness.create("web", "deployments", spec={"replicas": 3})
    live = harness.world.get("deployments", "web", namespace="payments")
    old = {**live, "spec": PLANTED} if operation == "UPDATE" else None
    new = {**live, "spec": {"replicas": 0, "template": {"spec": {"hostPID": True}}}}
    write = build_write(GroupResource("apps", "deployments"), operation, old, new)
    post(harness, replace(write, namespace="payments", name="web"), rules=rules)
    assert list_history_entries(harness) == []


def test_exec_is_recorded_without_the_objects_of_its_review(harness):
    harness.create("db", "pods", spec={})
    planted = {"metadata": {"uid": "planted", "ownerReferences": [{"uid": "planted"}]}}
    request = build_write(PODS, Operation.CONNECT, planted, planted)
    request = replace(request, namespace="payments", name="db", subresource="exec")
    assert post(harness, request, rules=True).allowed
    [entry] = list_history_entries(harness)
    assert "planted" not in str(entry)


@pytest.mark.parametrize("is_readable", [True, False])
def test_history_records_a_protected_deletion_that_validate_could_not_read(harness, is_readable):
    listed = [{"group": "", "resource": "secrets"}]
    harness.story.update_spec("protectedenvironments", "default", resources=listed)
    harness.report_in_force()
    harness.create("key", "secrets", data={"a": "1"})
    if not is_readable:
        path = build_api_path("secrets", "key", namespace="payments")
        harness.api.failing["GET", path] = ApiError(403, "forbidden")
    harness.delete("key", "secrets")
    assert len(list_history_entries(harness)) == (0 if is_readable else 1)
