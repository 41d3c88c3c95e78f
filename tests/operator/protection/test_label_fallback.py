"""Whether the operator stores the mutating policy or the labelling webhook, and in which order it
switches between them.
"""

from datetime import timedelta

from countersign.kube.api import ApiError
from countersign.operator.protection.label_policy import LabellingStatusReconciler
from tests.operator.protection._protected import (
    API,
    COLLECTIONS,
    ProtectedCluster,
    add_unknown_default,
)

WEBHOOK = {"mutatingwebhookconfigurations/countersign-label"}
POLICY = {f"mutatingadmission{kind}/countersign-label" for kind in ("policies", "policybindings")}


def list_mutating_objects(world):
    return {
        path.removeprefix(f"{API}/") for path in world.get_admission_objects() if "mutating" in path
    }


def reject_policy(path, document):
    if "mutatingadmissionpolicies" in path:
        raise ApiError(403, "mutating policies may not name nodes")
    add_unknown_default(path, document)


async def test_labelling_webhook_is_used_before_kubernetes_1_36():
    world = ProtectedCluster(mutating=False)
    await world.maintain()
    assert list_mutating_objects(world) == WEBHOOK


async def test_upgrade_stores_the_label_policy_first_and_removes_the_webhook_last():
    world = ProtectedCluster(mutating=False)
    await world.maintain()
    world.api.objects[API]["resources"] = [{"name": name} for name in COLLECTIONS]
    world.clock.forward(timedelta(minutes=1))
    world.api.calls.clear()
    await world.maintain()
    writes = [path for verb, path in world.api.calls if verb.lower() not in ("get", "list")]
    assert all("mutatingadmissionpolic" in path for path in writes[:2])
    assert "mutatingwebhookconfigurations" in writes[-1]
    assert list_mutating_objects(world) == POLICY


async def test_rejected_label_policy_is_replaced_by_the_labelling_webhook():
    world = ProtectedCluster()
    world.api.policy = reject_policy
    await world.maintain()
    assert list_mutating_objects(world) == WEBHOOK


async def test_outdated_label_policy_is_removed_if_its_update_is_rejected():
    world = ProtectedCluster()
    await world.maintain("kiro")
    world.api.policy = reject_policy
    await world.maintain("kiro", "rogue")
    assert list_mutating_objects(world) == WEBHOOK


async def test_rejected_label_policy_is_retried_after_a_minute():
    world = ProtectedCluster()
    world.api.policy = reject_policy
    await world.maintain()
    world.api.policy = add_unknown_default
    await world.maintain()
    assert list_mutating_objects(world) == WEBHOOK
    world.clock.forward(timedelta(seconds=61))
    await world.maintain()
    assert list_mutating_objects(world) == POLICY


def test_condition_exists_only_while_the_labelling_webhook_is_rejected(story, operator):
    def report(error):
        operator.reconcile_once(LabellingStatusReconciler(operator.statuses, lambda: error))
        return story.world.get("protectedenvironments", "default")["status"]["conditions"]

    [condition] = report(ApiError(403, "no mutating webhooks"))
    assert (condition["type"], condition["status"]) == ("LabelsSet", "False")
    assert "no mutating webhooks" in condition["message"]
    assert report(None) == []
