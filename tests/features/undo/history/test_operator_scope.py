"""ServiceAccounts' deletions are recorded beside the approved deletion of a database."""

from datetime import timedelta

import pytest

from countersign.features.undo.history.operator_scope import OperatorScope
from countersign.kube.api import ApiError
from countersign.kube.times import render_time
from countersign.policies.objects import AdmissionObject, get_collection_path
from tests.features.undo.history._recorded import STORE
from tests.features.undo.volumes._retaining import create_bound_pvc, settle
from tests.policies._cluster import ALICE, DEPLOYER, SITE, build_object
from tests.policies._hardened import build_request
from tests.support.admission import list_called_webhooks
from tests.support.objects import HOUR, MINUTE
from tests.support.operator import ROLE, OperatorHarness
from tests.support.replicas import KIRO_USER, get_change_request_name
from tests.support.world import build_api_path


class Database:
    def __init__(self, harness, plural="things", *, has_disk=True):
        self.story, self.world, self.plural = harness.story, harness.world, plural
        self.world.put(ROLE, {})
        self.world.put(f"/apis/rbac.authorization.k8s.io/v1/clusterroles/{STORE}", {})
        self.story.update_spec("protectedenvironments", "default", approvals={"useWithin": "3h"})
        self.object = self.world.create(
            plural, "db", namespace="payments", finalizers=["example.com/delete"]
        )
        if has_disk:
            owner = {key: self.object[key] for key in ("apiVersion", "kind")}
            owner |= {"name": "db", "uid": self.object["metadata"]["uid"]}
            create_bound_pvc(self.world, ownerReferences=[owner])
        self.start_operator()

    def start_operator(self):
        self.operator = OperatorHarness(self.world)
        self.operator.history_webhook._get_cluster_config = lambda: SITE

    def approve(self):
        request = self.world.build_deletion_request(
            KIRO_USER, self.plural, "db", namespace="payments"
        )
        self.story.sign(get_change_request_name(self.story.main.ask(request)))
        return self

    def begin_deletion(self):
        self.object["metadata"]["deletionTimestamp"] = render_time(self.world.now)
        self.world.put(build_api_path(self.plural, "db", namespace="payments"), self.object)

    def list_recorders(self, after=timedelta(), user=DEPLOYER, place="payments"):
        settle(self.operator, after)
        self.operator.reconcile_once(self.operator.history_webhook)
        stored = self.world.objects[
            f"{get_collection_path('ValidatingWebhookConfiguration')}/{STORE}"
        ]
        deletion = build_request(
            "DELETE", "secrets", old=build_object(uid="key"), user=user, place=place
        )
        return list_called_webhooks(AdmissionObject(stored), deletion)


def test_recording_lasts_from_the_approval_until_ten_minutes_after_the_object_has_gone(harness):
    database = Database(harness)
    assert not database.list_recorders()
    assert database.approve().list_recorders() == ["operators"]
    assert not database.list_recorders(user=ALICE)
    assert not database.list_recorders(place="shop")
    assert database.list_recorders(2 * HOUR)
    database.begin_deletion()
    assert database.list_recorders(30 * MINUTE)
    harness.world.delete("things", "db", namespace="payments")
    assert database.list_recorders(MINUTE)
    assert database.list_recorders(9 * MINUTE)
    assert not database.list_recorders(MINUTE)


def test_recording_of_a_stuck_deletion_ends_after_an_hour_even_across_a_restart(harness):
    database = Database(harness).approve()
    assert database.list_recorders()
    database.begin_deletion()
    assert database.list_recorders(59 * MINUTE)
    database.start_operator()
    assert not database.list_recorders(MINUTE)


def test_recording_ends_with_an_unused_approval(harness):
    database = Database(harness).approve()
    assert database.list_recorders()
    assert not database.list_recorders(3 * HOUR + 2 * MINUTE)


def test_unreadable_target_is_timed_by_its_entry_but_not_by_a_denied_attempt(harness):
    database = Database(harness)
    harness.send_review("DELETE", "things", database.object, None)
    assert not database.list_recorders(2 * HOUR)
    assert database.approve().list_recorders()
    url = build_api_path("things", "db", namespace="payments")
    database.operator.api.failing["GET", url] = ApiError(403, "no")
    assert database.list_recorders(MINUTE)
    harness.send_review("DELETE", "things", database.object, None)
    assert database.list_recorders(59 * MINUTE)
    assert not database.list_recorders(2 * MINUTE)


@pytest.mark.parametrize(("plural", "has_disk"), [("things", False), ("statefulsets", True)])
def test_nothing_is_recorded_without_both_a_custom_resource_and_a_disk(harness, plural, has_disk):
    assert not Database(harness, plural, has_disk=has_disk).approve().list_recorders()


def test_namespace_that_is_always_recorded_gets_no_second_copies(harness):
    harness.story.update_spec("protectedenvironments", "default", recordDeletions="Always")
    assert Database(harness).approve().list_recorders() == ["always"]


@pytest.mark.parametrize("spec", [{"namespaces": {"exclude": ["payments"]}}, {"keepDeleted": "0s"}])
def test_nothing_is_recorded_beside_a_disk_where_no_environment_asks_for_copies(harness, spec):
    database = Database(harness).approve()
    assert database.list_recorders()
    harness.story.update_spec("protectedenvironments", "default", **spec)
    assert not database.list_recorders()


@pytest.mark.parametrize("place", ["kube-system", SITE.namespace, STORE])
def test_nothing_is_recorded_beside_a_disk_in_a_system_namespace(harness, monkeypatch, place):
    async def find_namespaces(*_):
        return frozenset({"payments", place})

    monkeypatch.setattr(OperatorScope, "update", find_namespaces)
    database = Database(harness)
    assert database.list_recorders() == ["operators"]
    assert not database.list_recorders(place=place)
