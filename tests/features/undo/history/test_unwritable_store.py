"""Promising an undo needs a writable history store. Tests the probe write, deletions that wait for
the store, and what is reported as lost.
"""

from datetime import timedelta

import pytest

from countersign.api.history import INSIDE_POLICY, METADATA_DROPPED
from countersign.api.sentences import parse_data_retention_message
from countersign.cli.commands.doctor.setup import FindingState
from countersign.features.undo.cli.history_health import check_history_writable
from countersign.features.undo.history.approved_deletions import ApprovedDeletionScope
from countersign.features.undo.history.entry import HistoryEntry, ObjectLocation
from countersign.features.undo.history.eviction import (
    HistoryLimits,
    select_history_entries_to_evict,
)
from countersign.features.undo.history.inventory import (
    is_object_listed_in_inventory,
    parse_inventory,
)
from countersign.http.admission_review import InvalidReviewError
from countersign.kube.api import ApiError
from countersign.kube.document import parse_json
from tests.features.undo.history._recorded import COLLECTOR, STORE
from tests.features.undo.volumes._retaining import (
    DAY,
    create_bound_pvc,
    get_retention_record,
    reconcile_with_retention,
)
from tests.policies._cluster import SITE
from tests.support.objects import KIRO, MINUTE, NOW
from tests.support.operator import OperatorHarness
from tests.support.policy_denials import build_policy_denial
from tests.support.replicas import KIRO_USER
from tests.support.world import build_api_path

FLUX = "system:serviceaccount:flux-system:kustomize-controller"
POLICY = ApiError(422, "the label cost-centre is required")
SOON = timedelta(seconds=4)


def build_write_call(plural):
    return "POST", build_api_path(plural, namespace=STORE)


@pytest.fixture
def operator(harness):
    harness.story.main = harness.replica
    return OperatorHarness(harness.world)


def block_store(harness, operator, plural="secrets"):
    harness.api.failing[build_write_call(plural)] = operator.api.failing[
        build_write_call(plural)
    ] = POLICY


def unblock_store(harness, operator):
    harness.api.failing.clear()
    operator.api.failing.clear()


def request_deletion(harness):
    harness.story.delete()
    return harness.world.list_change_requests()[0].meta.name


def mark_namespace_terminating(harness):
    harness.world.update(
        "namespaces",
        "payments",
        lambda each: each["metadata"].update(deletionTimestamp="2026-11-22T12:00:02Z"),
    )


@pytest.mark.parametrize("plural", ["configmaps", "secrets"])
def test_change_request_says_restorable_only_while_a_test_write_to_the_history_succeeds(
    harness, operator, plural
):
    request_deletion(harness)
    promise = reconcile_with_retention(operator)["kept"]
    assert parse_data_retention_message(promise).objects
    block_store(harness, operator, plural)
    assert reconcile_with_retention(operator, after=SOON)["kept"] == (
        "Lost for good: every object in it, including Secrets, because the history cannot be written."
    )
    unblock_store(harness, operator)
    assert reconcile_with_retention(operator, after=SOON)["kept"] == promise
    assert harness.world.list_objects("configmaps", namespace=STORE) == []


@pytest.mark.parametrize(
    ("error", "at_once"),
    [(ApiError(429, "busy"), False), (ApiError(500, "mvcc: database space exceeded"), True)],
)
def test_busy_api_server_counts_as_an_unwritable_history_after_a_minute(
    harness, operator, error, at_once
):
    operator.api.failing[build_write_call("configmaps")] = error
    operator.reconcile_once(operator.health)
    assert bool(operator.health.failed_at) is at_once
    harness.story.wait(MINUTE)
    operator.reconcile_once(operator.health)
    assert operator.health.failed_at


def test_rejected_webhook_configuration_is_reported_and_does_not_keep_the_operator_unready(
    harness, operator
):
    def list_findings():
        operator.reconcile_once(operator.health)
        return list(
            check_history_writable(harness.world.list_objects("protectedenvironments"), STORE)
        )

    url = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"
    operator.api.failing["PATCH", f"{url}/countersign-history"] = ApiError(403, "no webhooks")
    harness.world.put(f"/apis/rbac.authorization.k8s.io/v1/clusterroles/{STORE}", {})
    operator.history_webhook._get_cluster_config = lambda: SITE
    with pytest.raises(ApiError, match="no webhooks"):
        operator.reconcile_once(operator.history_webhook)
    assert list_findings() == []
    harness.story.wait(MINUTE)
    operator.reconcile_once(operator.history_webhook)
    assert "no webhooks" in str(list_findings())
    operator.api.failing.clear()
    operator.reconcile_once(operator.history_webhook)
    assert list_findings() == []


def test_doctor_warns_if_the_operator_may_not_write_the_history(harness, operator):
    operator.api.failing[build_write_call("secrets")] = ApiError(
        403, 'secrets is forbidden: User "countersign-operator" cannot create resource "secrets"'
    )
    operator.reconcile_once(operator.health)
    [finding] = check_history_writable(harness.world.list_objects("protectedenvironments"), STORE)
    assert "cannot create resource" in finding.message


def test_status_condition_and_doctor_command_quote_the_history_write_error(harness, operator):
    def findings():
        operator.clock.forward(SOON)
        operator.reconcile_once(operator.health)
        return [
            each.message
            for each in check_history_writable(
                harness.world.list_objects("protectedenvironments"), STORE
            )
        ]

    assert findings() == []
    block_store(harness, operator)
    assert ["cost-centre" in each for each in findings()] == [True]
    unblock_store(harness, operator)
    assert findings() == []


@pytest.mark.parametrize(
    ("error", "state"),
    [
        (POLICY, FindingState.CHECK),
        (ApiError(422, METADATA_DROPPED), FindingState.CHECK),
        (build_policy_denial(INSIDE_POLICY), FindingState.FAILED),
    ],
)
def test_doctor_fails_only_if_another_webhook_rewrites_the_entries(harness, operator, error, state):
    operator.api.failing[build_write_call("configmaps")] = error
    operator.reconcile_once(operator.health)
    [finding] = check_history_writable(harness.world.list_objects("protectedenvironments"), STORE)
    assert finding.state is state


@pytest.mark.parametrize("is_noticed", [True, False])
def test_deletion_approved_as_restorable_is_denied_while_the_history_cannot_be_written(
    harness, operator, is_noticed
):
    request = request_deletion(harness)
    reconcile_with_retention(operator)
    harness.story.sign(request, "bob")
    reconcile_with_retention(operator)
    block_store(harness, operator)
    if is_noticed:
        reconcile_with_retention(operator, after=SOON)
    denied = harness.story.delete()
    assert (denied.allowed, "cost-centre" in denied.message) == (False, True)
    unblock_store(harness, operator)
    assert harness.story.delete().allowed


def test_deletion_approved_as_unrecoverable_does_not_wait_for_a_writable_history(harness, operator):
    block_store(harness, operator, "configmaps")
    request = request_deletion(harness)
    reconcile_with_retention(operator)
    harness.story.sign(request, "bob")
    assert not parse_data_retention_message(
        reconcile_with_retention(operator, after=SOON)["kept"]
    ).objects
    answer = harness.story.delete()
    assert (answer.allowed, "cannot be undone" in str(answer.warnings)) == (True, True)
    assert (
        parse_json(get_retention_record(harness.world, request)["data"]["record"])["history"][
            "promised"
        ]
        is False
    )


def test_pvc_deletion_does_not_need_the_history_store(harness, operator):
    """The deletion's record contains the PVC, and the volume is retained."""
    create_bound_pvc(harness.world)
    deletion = harness.world.build_deletion_request(
        KIRO_USER, "persistentvolumeclaims", "ledger", namespace="payments"
    )
    harness.story.main.ask(deletion)
    reconcile_with_retention(operator)
    block_store(harness, operator, "configmaps")
    harness.story.sign(harness.world.list_change_requests()[0].meta.name, "bob")
    reconcile_with_retention(operator, after=SOON)
    answer = harness.story.main.ask(deletion)
    assert (answer.allowed, answer.warnings) == (True, ())


@pytest.mark.parametrize("by", [COLLECTOR, FLUX])
@pytest.mark.parametrize(
    ("error", "waits"),
    [
        (ApiError(429, "busy"), True),
        (ApiError(500, "etcdserver: leader changed"), True),
        (ApiError(502, "bad gateway"), True),
        (ApiError(403, "exceeded quota"), True),
        (POLICY, True),
        (ApiError(500, "etcdserver: mvcc: database space exceeded"), False),
        (ApiError(500, "etcdserver: request is too large"), False),
        (ApiError(413, "Request entity too large"), False),
    ],
)
def test_deletion_in_a_terminating_namespace_waits_for_the_history_only_if_a_retry_can_help(
    harness, by, error, waits
):
    harness.create()
    harness.api.failing[build_write_call("configmaps")] = error
    assert harness.delete(by=FLUX, stored=False)["allowed"]  # Ordinary work does not wait.
    mark_namespace_terminating(harness)
    if waits:
        with pytest.raises(InvalidReviewError):
            harness.delete(by=by)
    else:
        assert "this change cannot be undone" in harness.delete(by=by)["warnings"][0]


def test_retries_after_denied_secret_writes_leave_one_complete_history_entry(harness):
    harness.create("key", "secrets", data={"a": "b"})
    harness.api.failing[build_write_call("secrets")] = POLICY
    for _ in range(3):
        with pytest.raises(InvalidReviewError):
            harness.delete("key", "secrets", by=COLLECTOR)
    harness.api.failing.clear()
    harness.delete("key", "secrets", by=COLLECTOR)
    assert [each.body["object"]["data"] for each in harness.changes()] == [{"a": "b"}]


def test_objects_deleted_in_a_terminating_namespace_count_as_part_of_the_namespace_deletion(
    harness,
):
    uid = harness.world.get("namespaces", "payments")["metadata"]["uid"]
    signed = ApprovedDeletionScope(frozenset({uid}), KIRO, NOW, NOW + DAY, unused=False)
    for name in ("before", "during"):
        harness.create(name)
        harness.delete(name, by=FLUX)
        mark_namespace_terminating(harness)
    assert [
        each.entry.place.name
        for each in harness.changes()
        if signed.includes_history_entry(each.entry)
    ] == ["during"]


def test_deletion_record_lists_the_namespaces_objects_and_those_missing_from_the_history(
    harness, operator
):
    for name in ("recorded", "missed"):
        harness.create(name, data={"a": "1"})
    harness.create("key", "secrets", data={"a": "b"})
    request = request_deletion(harness)
    reconcile_with_retention(operator)
    harness.story.sign(request, "bob")
    reconcile_with_retention(operator)
    inventory = parse_inventory(get_retention_record(harness.world, request)["data"]["inventory"])
    assert {each.place.name for each in inventory} == {"payments", "recorded", "missed"}
    place = ObjectLocation("", "v1", "configmaps", "payments", "missed")
    real = harness.world.get("configmaps", "missed", namespace="payments")
    assert is_object_listed_in_inventory(inventory, place, real)
    assert not is_object_listed_in_inventory(inventory, place, {**real, "data": {"a": "forged"}})

    assert harness.story.delete().allowed
    mark_namespace_terminating(harness)
    harness.delete("recorded", by=COLLECTOR)
    block_store(harness, operator)
    reconcile_with_retention(operator, after=SOON)
    operator.reconcile_once(operator.losses)
    harness.world.delete("namespaces", "payments")
    for _ in range(2):
        reconcile_with_retention(operator, after=MINUTE)
        operator.reconcile_once(operator.losses)
    lost = parse_json(get_retention_record(harness.world, request)["data"]["lost"])
    assert (lost[0], lost[1].startswith("perhaps Secrets")) == ("configmaps payments/missed", True)
    assert (
        "configmaps payments/missed"
        in parse_data_retention_message(reconcile_with_retention(operator)["kept"]).lost
    )


def test_history_entries_carry_the_backup_exclusion_and_helm_owner_labels(harness):
    harness.create("release", "secrets", data={"a": "b"}, labels={"owner": "helm"})
    harness.create("key", "secrets", data={"a": "b"})
    for name in ("release", "key"):
        harness.delete(name, "secrets")
    stored = {
        plural: [
            each["metadata"]["labels"]
            for each in harness.world.list_objects(plural, namespace=STORE)
        ]
        for plural in ("configmaps", "secrets")
    }
    assert {each["velero.io/exclude-from-backup"] for some in stored.values() for each in some} == {
        "true"
    }
    assert sorted(each.get("owner", "") for each in stored["secrets"]) == ["", "helm"]


def test_expired_secret_copy_is_deleted_even_without_its_owner_reference(harness, operator):
    harness.create("key", "secrets", data={"a": "b"})
    harness.delete("key", "secrets")
    [body] = harness.world.list_objects("secrets", namespace=STORE)
    harness.world.update(
        "secrets",
        body["metadata"]["name"],
        lambda each: each["metadata"].pop("ownerReferences"),
        namespace=STORE,
    )
    reconcile_with_retention(operator, after=8 * DAY)
    operator.reconcile_once(operator.pruner)
    assert harness.world.list_objects("secrets", namespace=STORE) == []


@pytest.mark.parametrize("max_entries", [1000, 20_000])
def test_number_of_small_history_entries_is_limited(max_entries):
    place = ObjectLocation("", "v1", "configmaps", "shop", "a")
    entries = [
        (HistoryEntry(str(n), NOW, NOW, "UPDATE", place, size=50), "") for n in range(max_entries)
    ]
    limits = HistoryLimits(1024 * 2**20, max_entries)
    left = len(entries) - len(list(select_history_entries_to_evict(entries, limits)))
    assert max_entries // 2 - 5 <= left <= max_entries // 2


@pytest.mark.parametrize("has_write_failed", [False, True])
def test_fully_recorded_deletion_reports_a_possible_loss_only_after_a_failed_write(
    harness, operator, has_write_failed
):
    harness.create(data={"a": "1"})
    request = request_deletion(harness)
    reconcile_with_retention(operator)
    harness.story.sign(request, "bob")
    reconcile_with_retention(operator)
    assert harness.story.delete().allowed
    mark_namespace_terminating(harness)
    harness.delete(by=FLUX)
    harness.world.delete("namespaces", "payments")
    reconcile_with_retention(operator)
    if has_write_failed:
        operator.health.failed_at = harness.world.now
    operator.reconcile_once(operator.losses)
    assert (
        get_retention_record(harness.world, request)["data"]["lost"] != "[]"
    ) is has_write_failed
    assert ("perhaps Secrets" in reconcile_with_retention(operator)["kept"]) is has_write_failed


@pytest.mark.parametrize(
    ("by", "part_of", "is_warned"),
    [
        ("alice@example.com", "countersign", False),
        ("alice@example.com", "shop", True),
        (KIRO, "countersign", True),
    ],
)
def test_uninstalling_does_not_warn_that_the_chart_was_not_recorded(
    harness, by, part_of, is_warned
):
    harness.create(labels={"app.kubernetes.io/part-of": part_of})
    harness.api.failing[build_write_call("configmaps")] = ApiError(403, "forbidden")
    assert ("warnings" in harness.delete(by=by)) is is_warned
