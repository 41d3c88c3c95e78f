"""The operator sets up the priority levels of the webhook and of agents' deletions."""

from datetime import timedelta

import pytest

from countersign.api.types import Subject, SubjectKind
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import ApiError
from countersign.operator.webhook_priority import WebhookPriorityReconciler
from countersign.policies.hardened import policy_jail
from countersign.policies.objects import get_collection_path
from tests.support.objects import CLUSTER, build_identity
from tests.support.replicas import run_sync
from tests.support.world import ManualClock, MemoryApi

ROLE = "/apis/rbac.authorization.k8s.io/v1/clusterroles/countersign-webhook"
LEVELS, SCHEMAS = map(get_collection_path, ("PriorityLevelConfiguration", "FlowSchema"))
DELETIONS = f"{SCHEMAS}/countersign-deletions"
CREATIONS = [LEVELS, SCHEMAS, LEVELS, SCHEMAS]
KIRO = build_identity("kiro")
CLAUDE = build_identity("claude")


@pytest.fixture
def api():
    return MemoryApi((ROLE, {"metadata": {"name": "countersign-webhook"}}))


@pytest.fixture
def reconcile(api):
    """Reconciles after some seconds, and returns the paths of all writes so far."""
    clock = ManualClock(api.world)
    reconciler = WebhookPriorityReconciler(api, clock, namespace="platform")

    def reconcile_after(seconds, identities=(KIRO,)):
        clock.forward(timedelta(seconds=seconds))
        by_name = {identity.meta.name: identity for identity in identities}
        run_sync(reconciler.reconcile(Snapshot(CLUSTER, by_name)))
        return [path for _, path in api.writes()]

    return reconcile_after


def list_queued_accounts(api):
    rules = api.objects[DELETIONS]["spec"]["rules"]
    return [subject["serviceAccount"]["name"] for rule in rules for subject in rule["subjects"]]


def test_each_level_and_then_its_flow_schema_are_created_once(api, reconcile):
    assert reconcile(0) == reconcile(61) == CREATIONS
    schema = api.objects[f"{SCHEMAS}/countersign-webhook"]
    assert schema["spec"]["rules"][0]["subjects"][0]["serviceAccount"]["namespace"] == "platform"


@pytest.mark.parametrize("collection", [LEVELS, SCHEMAS])
@pytest.mark.parametrize("name", ["countersign-webhook", "countersign-deletions"])
def test_webhooks_role_is_the_owner(api, reconcile, collection, name):
    """So an uninstallation deletes them, and no operator takes them for obsolete objects."""
    reconcile(0)
    [owner] = api.objects[f"{collection}/{name}"]["metadata"]["ownerReferences"]
    role = api.objects[ROLE]["metadata"]
    assert (owner["name"], owner["uid"]) == (role["name"], role["uid"])


def test_queues_hold_a_burst_of_one_agent_and_do_not_block_others(api, reconcile):
    reconcile(0)
    limited = api.objects[f"{LEVELS}/countersign-deletions"]["spec"]["limited"]
    queuing = limited["limitResponse"]["queuing"]
    assert queuing["handSize"] * queuing["queueLengthLimit"] >= 2000
    assert queuing["queues"] > queuing["handSize"]
    assert api.objects[DELETIONS]["spec"]["distinguisherMethod"] == {"type": "ByUser"}
    assert limited["borrowingLimitPercent"] == 0


def test_policy_jail_wins_for_deletions_of_admission_policies(api, reconcile):
    reconcile(0)
    assert api.objects[DELETIONS]["spec"]["matchingPrecedence"] > policy_jail.PRECEDENCE


def test_flow_schema_follows_the_agents_at_once(api, reconcile):
    reconcile(0, [])
    assert api.objects[DELETIONS]["spec"]["rules"] == []
    reconcile(1, [KIRO, CLAUDE])
    assert list_queued_accounts(api) == ["claude", "kiro"]
    reconcile(1, [CLAUDE])
    assert list_queued_accounts(api) == ["claude"]
    reconcile(1, [])
    assert api.objects[DELETIONS]["spec"]["rules"] == []


def test_order_and_duplicates_of_subjects_cause_no_write(reconcile):
    reconcile(0, [KIRO, CLAUDE])
    assert reconcile(61, [CLAUDE, KIRO, build_identity("twin", *KIRO.subjects)]) == CREATIONS


@pytest.mark.parametrize(
    "subject",
    [
        Subject(SubjectKind.GROUP, "*"),
        Subject(SubjectKind.USER, "*", groups=("agents",)),
        Subject(SubjectKind.GROUP, "developers", extra={"agent": ("yes",)}),
        Subject(SubjectKind.SERVICE_ACCOUNT, "no..name", "agents"),
    ],
)
def test_subject_that_would_match_others_or_be_rejected_is_left_out(api, reconcile, subject):
    reconcile(0, [KIRO, build_identity("odd", subject)])
    assert list_queued_accounts(api) == ["kiro"]


def test_rejection_is_logged_and_tried_again_after_a_minute(api, reconcile, caplog):
    api.failing["POST", LEVELS] = ApiError(403, "no shares are left")
    assert reconcile(0) == reconcile(5) == [LEVELS, LEVELS]
    assert "countersign-deletions" in caplog.text
    assert "no shares are left" in caplog.text
    api.failing.clear()
    assert reconcile(60) == [LEVELS, LEVELS, *CREATIONS]


def test_rejected_update_is_tried_again_after_a_minute(api, reconcile):
    reconcile(0)
    api.failing["PATCH", DELETIONS] = ApiError(403, "flow control is managed by the provider")
    assert reconcile(1, [CLAUDE]) == reconcile(5, [CLAUDE]) == [*CREATIONS, DELETIONS]
    api.failing.clear()
    reconcile(60, [CLAUDE])
    assert list_queued_accounts(api) == ["claude"]


def test_nothing_is_created_during_an_uninstallation(api, reconcile):
    api.world.drop(ROLE)
    assert reconcile(0) == []
