"""Which of the mutating policy and the labelling webhook the operator stores, and in which order."""

from datetime import timedelta

from countersign.api.names import LABEL_AGENT
from countersign.kube.api import ApiError
from tests.operator.protection._protected import API, COLLECTIONS, Cluster, defaulted

WEBHOOK = {"mutatingwebhookconfigurations/countersign-label"}
POLICY = {f"mutatingadmission{kind}/countersign-label" for kind in ("policies", "policybindings")}


def mutating(world):
    return {path.removeprefix(f"{API}/") for path in world.guards() if "mutating" in path}


def selects_by_label(world):
    return f"'key': '{LABEL_AGENT}'" in str(world.guards())


def reject_policy(path, document):
    if "mutatingadmissionpolicies" in path:
        raise ApiError(403, "mutating policies may not name nodes")
    defaulted(path, document)


async def test_webhook_sets_the_labels_below_1_36():
    world = Cluster(mutating=False)
    await world.maintain()
    assert mutating(world) == WEBHOOK
    assert not selects_by_label(world)


async def test_upgrade_stores_the_policy_first_and_removes_the_webhook_last():
    world = Cluster(mutating=False)
    await world.maintain()
    world.api.objects[API]["resources"] = [{"name": name} for name in COLLECTIONS]
    world.api.calls.clear()
    await world.maintain()
    writes = [path for verb, path in world.api.calls if verb.lower() not in ("get", "list")]
    assert all("mutatingadmissionpolic" in path for path in writes[:2])
    assert "mutatingwebhookconfigurations" in writes[-1]
    assert mutating(world) == POLICY
    assert selects_by_label(world)


async def test_rejected_policy_is_replaced_by_the_webhook():
    world = Cluster()
    world.api.policy = reject_policy
    await world.maintain()
    assert mutating(world) == WEBHOOK
    assert not selects_by_label(world)


async def test_outdated_policy_is_removed_if_its_update_is_rejected():
    world = Cluster()
    await world.maintain("kiro")
    world.api.policy = reject_policy
    await world.maintain("kiro", "rogue")
    assert mutating(world) == WEBHOOK
    assert not selects_by_label(world)


async def test_rejected_policy_is_sent_again_after_a_minute():
    world = Cluster()
    world.api.policy = reject_policy
    await world.maintain()
    world.api.policy = defaulted
    await world.maintain()
    assert mutating(world) == WEBHOOK
    world.clock.forward(timedelta(seconds=61))
    await world.maintain()
    assert mutating(world) == POLICY
