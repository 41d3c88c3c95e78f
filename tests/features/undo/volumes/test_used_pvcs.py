"""An approved deletion of a custom resource retains the disks that its workloads use."""

from datetime import timedelta

import pytest

from countersign.api.types import Target
from countersign.decision.response import Reason
from countersign.kube.api import ApiError
from countersign.kube.document import ALTERED
from countersign.presentation.facts import describe_deletion
from countersign.presentation.request_view import parse_change_request_view
from tests.features.undo.volumes._retaining import (
    CLAIMS,
    DAY,
    FREED,
    OWN_WORK,
    RETAINED,
    annotate_retention_record,
    create_bound_pvc,
    delete_pvc,
    get_retention_record,
    get_retention_state,
    read_record,
    reconcile_with_retention,
    retain_always,
    settle,
)
from tests.support.kinds import VERSIONS
from tests.support.objects import HOUR, MINUTE
from tests.support.replicas import KIRO_USER, get_change_request_name, run_sync
from tests.support.world import build_api_path, let_countersign_list

QUEUES = "rabbitmqclusters"
POD = {"volumes": [{"persistentVolumeClaim": {"claimName": "ledger"}}]}
TEMPLATE = {"template": {"spec": POD}}
CLAIM_TEMPLATE = {"volumeClaimTemplates": [{"metadata": {"name": "data"}}]}


def refer_to(owner):
    names = {key: owner["metadata"][key] for key in ("name", "uid")}
    return {"apiVersion": owner["apiVersion"], "kind": owner["kind"], **names}


def create(world, plural, name, owner=None, spec=None, namespace="payments", **metadata):
    made = world.create(plural, name, namespace=namespace, spec=spec or {})
    if owner:
        metadata["ownerReferences"] = [refer_to(owner)]
    made["metadata"] |= metadata
    return world.put(build_api_path(plural, name, namespace=namespace), made)


def create_queue(world, name="db"):
    """Its StatefulSet mounts the PVC `ledger`."""
    queue = create(world, QUEUES, name)
    create(world, "statefulsets", name, queue, TEMPLATE | CLAIM_TEMPLATE)
    return queue


def ask(story, name="db", plural=QUEUES):
    request = story.world.build_deletion_request(KIRO_USER, plural, name, namespace="payments")
    return story.main.ask(request)


def approve(story, operator, name="db", plural=QUEUES):
    request = get_change_request_name(ask(story, name, plural))
    story.sign(request)
    settle(operator, MINUTE)
    return request


def delete(story, operator, name="db", plural=QUEUES):
    request = approve(story, operator, name, plural)
    assert ask(story, name, plural).allowed
    story.world.delete(plural, name, namespace="payments")
    settle(operator, MINUTE)
    return request


def discard(story, operator, record):
    annotate_retention_record(story.world, record, discard="true")
    settle(operator, MINUTE)
    assert get_retention_record(story.world, record) is None


def find_used(story, owner, plural=QUEUES):
    group, version = owner["apiVersion"].split("/")
    meta = owner["metadata"]
    target = Target(group, version, plural, meta["name"], meta.get("namespace", ""), meta["uid"])
    return sorted(run_sync(story.main.live.find_pvcs_at_risk(target, timeout=5)).used)


def read_review(story):
    view = parse_change_request_view(story.world.list_objects("changerequests")[-1])
    return ["".join(line) for line in describe_deletion(view, story.world.now).lines]


# --- the lookup ---


@pytest.mark.parametrize(
    ("plural", "spec"),
    [
        *((plural, TEMPLATE) for plural in ("deployments", "daemonsets", "statefulsets", "jobs")),
        ("replicasets", TEMPLATE),
        ("replicationcontrollers", TEMPLATE),
        ("cronjobs", {"jobTemplate": {"spec": TEMPLATE}}),
        ("pods", POD),
    ],
)
@pytest.mark.parametrize("is_direct", [True, False])
def test_every_kind_of_workload_counts_if_the_target_owns_it(story, plural, spec, is_direct):
    world = story.world
    create_bound_pvc(world)
    queue = create(world, QUEUES, "db")
    owner = queue if is_direct else create(world, "things", "between", queue)
    create(world, plural, "worker", owner, spec)
    assert find_used(story, queue) == ["payments/ledger"]
    assert find_used(story, create(world, QUEUES, "other")) == []


def test_claim_template_covers_every_ordinal_but_no_other_stateful_set(story):
    queue = create(story.world, QUEUES, "db")
    spec = CLAIM_TEMPLATE | {"replicas": 1, "ordinals": {"start": 5}}
    create(story.world, "statefulsets", "db", queue, spec)
    create(story.world, "statefulsets", "db-1", None, CLAIM_TEMPLATE)
    for name in ("data-db-1", "data-db-5", "data-db-1-0", "data-db-x", "logs-db-5"):
        create_bound_pvc(story.world, name)
    assert find_used(story, queue) == ["payments/data-db-1", "payments/data-db-5"]


@pytest.mark.parametrize("false", [{"name": "other"}, {"kind": "Nothing"}, {"apiVersion": "v9"}])
def test_false_reference_to_an_owner_does_not_hide_it_from_its_workloads(story, false):
    create_bound_pvc(story.world)
    create_bound_pvc(story.world, "data-db-0")
    queue = create(story.world, QUEUES, "db")
    between = create(story.world, "things", "between", queue)
    create(story.world, "statefulsets", "db", between, CLAIM_TEMPLATE)
    create(
        story.world, "deployments", "a", None, TEMPLATE, ownerReferences=[refer_to(between) | false]
    )
    assert "payments/data-db-0" in find_used(story, queue)


def test_generic_ephemeral_volume_is_left_out(story):
    queue = create(story.world, QUEUES, "db")
    pod = create(story.world, "pods", "db", queue, {"volumes": [{"name": "tmp", "ephemeral": {}}]})
    create_bound_pvc(story.world, "db-tmp", ownerReferences=[refer_to(pod) | {"kind": "Pod"}])
    assert find_used(story, queue) == []


def test_cluster_scoped_target_reaches_only_the_namespaces_of_its_workloads(story):
    thing = create(story.world, "things", "fleet", namespace="")
    create_bound_pvc(story.world)
    story.add_namespace("shop")
    create(story.world, CLAIMS, "ledger", namespace="shop")
    create(story.world, "deployments", "web", thing, TEMPLATE, namespace="shop")
    assert find_used(story, thing, "things") == ["shop/ledger"]


@pytest.mark.parametrize(("status", "used"), [(403, []), (503, ["payments/ledger"])])
def test_unreadable_owner_counts_as_a_cluster_scoped_target_only_during_a_failure(
    story, status, used
):
    create_bound_pvc(story.world)
    create(story.world, "pods", "metrics", create(story.world, QUEUES, "other"), POD)
    owner = build_api_path(QUEUES, "other", namespace="payments")
    story.main.api.failing["GET", owner] = ApiError(status, "no")
    bucket = create(story.world, "things", "bucket", namespace="")
    assert find_used(story, bucket, "things") == used


def test_owner_that_only_the_operator_could_read_counts_as_the_target(story):
    """Otherwise the webhook would wait for a volume that the operator never retains."""
    create_bound_pvc(story.world)
    settings = create(story.world, "configmaps", "settings")
    story.main.api.answers["v1"] = lambda _: {
        "resources": [{"name": "configmaps", "kind": "Thing", "namespaced": True}]
    }
    create(story.world, "pods", "odd", settings, POD)
    assert find_used(story, create(story.world, QUEUES, "db")) == ["payments/ledger"]


def test_workload_that_cannot_be_decoded_concerns_only_its_owner(story):
    create_bound_pvc(story.world)
    queue = create(story.world, QUEUES, "db")
    create(story.world, "pods", "huge", queue, **{ALTERED: "it has too many values"})
    assert find_used(story, queue) == ["payments/ledger"]
    assert find_used(story, create(story.world, QUEUES, "other")) == []


# --- the hold, the record and the review ---


def test_deletion_waits_for_used_disks_which_the_review_names_and_nobody_signs(story, operator):
    volume = create_bound_pvc(story.world, "data-db-0")
    other = create_bound_pvc(story.world, "other")
    create_queue(story.world)
    request = get_change_request_name(ask(story))
    reconcile_with_retention(operator)
    assert "volumes" not in story.world.get("changerequests", request)["spec"]["losses"]
    assert read_review(story)[:4] == [
        "Up to 50 GiB on 1 volume. Restorable until 2026-11-29, then lost.",
        "A disk returns as its operator left it, which may be empty.",
        "Permanently lost: anything unrecorded that goes with it, such as cloud resources.",
        "Retained as a precaution, in case its operator deletes them: payments/data-db-0.",
    ]
    story.sign(request)
    assert ask(story).reason is Reason.NOT_KEPT
    settle(operator)
    assert ask(story).allowed
    assert get_retention_state(story.world, volume) == RETAINED
    assert get_retention_state(story.world, other) == FREED

    late = create_bound_pvc(story.world, "data-db-1")
    assert ask(story).reason is Reason.NOT_KEPT
    settle(operator, timedelta(seconds=10))
    assert ask(story).allowed
    assert get_retention_state(story.world, late) == RETAINED


def test_mounted_pvc_is_saved_even_if_a_job_owns_it(story, operator):
    job = {"apiVersion": "batch/v1", "kind": "Job", "name": "setup", "uid": "1"}
    create_bound_pvc(story.world, ownerReferences=[job])
    create_queue(story.world)
    approve(story, operator)
    assert [claim["metadata"]["name"] for claim in read_record(story.world)[1]] == ["ledger"]


def test_failed_lookup_allows_nothing(story, operator):
    create_bound_pvc(story.world)
    create_queue(story.world)
    story.sign(get_change_request_name(ask(story)))
    pods = ("GET", build_api_path("pods", namespace="payments"))
    operator.api.failing[pods] = story.main.api.failing[pods] = ApiError(500, "no")
    assert reconcile_with_retention(operator)["cause"] == "RetentionFailed"
    assert not ask(story).allowed


def test_slow_lookup_is_not_repeated_at_once(story, operator):
    create_bound_pvc(story.world)
    create_queue(story.world)
    approve(story, operator)
    pods = ("GET", build_api_path("pods", namespace="payments"))
    operator.api.failing[pods] = ApiError(0, "no answer in time")
    operator.api.seconds = 0.1
    settle(operator, MINUTE)
    operator.api.seconds = 0
    operator.api.calls.clear()
    settle(operator, timedelta(seconds=1))
    assert pods not in operator.api.calls
    settle(operator, MINUTE)
    assert pods in operator.api.calls


def test_own_work_does_not_wait_for_disks_that_only_an_approval_retains(story):
    story.update_spec("protectedenvironments", "default", ownWork="24h")
    create_bound_pvc(story.world)
    queue = create(story.world, QUEUES, "db", **OWN_WORK)
    create_bound_pvc(story.world, "own", ownerReferences=[refer_to(queue)], **OWN_WORK)
    story.world.update(
        "persistentvolumes",
        "pv-own",
        lambda volume: volume["spec"].update(persistentVolumeReclaimPolicy="Retain"),
    )
    create(story.world, "pods", "db", queue, POD)
    assert ask(story).reason is Reason.OWN_WORK


# --- the end of the record ---


@pytest.mark.parametrize("how", ["discard", "deadline"])
def test_surviving_pvc_stays_retained_until_the_record_ends(story, operator, how):
    volume = create_bound_pvc(story.world)
    create_queue(story.world)
    request = delete(story, operator)
    settle(operator, 6 * DAY)
    assert get_retention_state(story.world, volume) == RETAINED
    if how == "discard":
        discard(story, operator, request)
    else:
        settle(operator, 2 * DAY)
    assert get_retention_state(story.world, volume) == FREED


@pytest.mark.parametrize("is_always", [False, True])
@pytest.mark.parametrize("first", [0, 1])
@pytest.mark.parametrize("second_target", [("other", QUEUES), ("ledger", CLAIMS)])
def test_discard_frees_a_disk_only_with_the_last_record_that_lists_it(
    story, operator, second_target, first, is_always
):
    if is_always:
        retain_always(story)
    volume = create_bound_pvc(story.world)
    create_queue(story.world)
    create_queue(story.world, "other")
    records = [delete(story, operator), approve(story, operator, *second_target)]
    if second_target[1] == QUEUES:
        story.world.delete(QUEUES, "other", namespace="payments")
    delete_pvc(story.world, volume)
    settle(operator, MINUTE)
    discard(story, operator, records.pop(first))
    assert get_retention_state(story.world, volume) == RETAINED
    discard(story, operator, records.pop())
    assert get_retention_state(story.world, volume) == FREED


@pytest.mark.parametrize("is_executed_first", [True, False])
@pytest.mark.parametrize("how", ["rejected", "unused"])
def test_approval_that_ends_leaves_the_disk_to_the_executed_deletion(
    story, operator, how, is_executed_first
):
    volume = create_bound_pvc(story.world)
    create_queue(story.world)
    create_queue(story.world, "other")
    if is_executed_first:
        delete(story, operator)
    unused = approve(story, operator, "other")
    if not is_executed_first:
        delete(story, operator)
    if how == "rejected":
        story.sign(unused, "carol", verdict="Reject")
    for pause in (MINUTE if how == "rejected" else 2 * HOUR, 2 * MINUTE, MINUTE):
        settle(operator, pause)
    assert get_retention_record(story.world, unused) is None
    assert get_retention_state(story.world, volume) == RETAINED


@pytest.mark.parametrize("periods", [("1d", "7d"), ("7d", "1d")])
def test_shared_disk_stays_until_the_later_deadline(story, operator, periods):
    volume = create_bound_pvc(story.world)
    for name, period in zip(("db", "other"), periods, strict=True):
        story.update_spec("protectedenvironments", "default", keepDeleted=period)
        create_queue(story.world, name)
        delete(story, operator, name)
    delete_pvc(story.world, volume)
    settle(operator, 2 * DAY)
    assert get_retention_state(story.world, volume) == RETAINED
    settle(operator, 6 * DAY)
    assert get_retention_state(story.world, volume) == FREED


@pytest.mark.parametrize(("plural", "state"), [(QUEUES, RETAINED), ("namespaces", FREED)])
def test_own_work_outlasts_a_discard_unless_that_is_of_the_same_deletion(
    story, operator, plural, state
):
    story.update_spec("protectedenvironments", "default", ownWork="24h")
    volume = create_bound_pvc(story.world, **OWN_WORK)
    create_queue(story.world)
    settle(operator)
    assert get_retention_state(story.world, volume) == RETAINED
    request = get_change_request_name(ask(story) if plural == QUEUES else story.delete())
    story.sign(request)
    settle(operator, MINUTE)
    delete_pvc(story.world, volume)
    discard(story, operator, request)
    assert get_retention_state(story.world, volume) == state


# --- objects that `undo` never restores ---


def test_review_of_a_namespace_does_not_call_its_bare_pod_restorable(story, operator):
    story.world.create("pods", "licenses", namespace="payments")
    story.delete()
    reconcile_with_retention(operator)
    assert read_review(story)[:2] == [
        "Permanently lost: Pod licenses, which has no controller.",
        "Objects other than Pods. Restorable until 2026-11-29.",
    ]


@pytest.mark.parametrize(
    ("plural", "group"),
    [
        ("pods", ""),
        ("backups", "postgresql.cnpg.io"),
        ("certificaterequests", "cert-manager.io"),
    ],
)
def test_review_does_not_call_restorable_what_would_run_again(
    story, operator, monkeypatch, plural, group
):
    if group:
        monkeypatch.setitem(VERSIONS, plural, f"{group}/v1")
    resources = [{"group": group, "resource": plural}]
    story.update_spec("protectedenvironments", "default", resources=resources)
    create(story.world, plural, "once")
    approve(story, operator, "once", plural)
    lost, count = read_review(story)
    kind = f"{plural}.{group}" if group else "Pod"
    assert lost == f"Permanently lost: the {kind} manifest."
    assert count == ("1 object." if group else "1 Pod.")


# --- what a custom resource stands for ---

FINALIZER = "example.com/delete-instance"


@pytest.mark.parametrize(
    ("plural", "group", "promise"),
    [
        ("things", "example.com", " Its manifest is restorable until 2026-11-29."),
        ("volumesnapshots", "snapshot.storage.k8s.io", ""),
        ("backups", "example.com", ""),
    ],
)
def test_review_names_the_finalizer_and_promises_only_a_manifest_that_returns(
    story, operator, monkeypatch, plural, group, promise
):
    monkeypatch.setitem(VERSIONS, plural, f"{group}/v1")
    create(story.world, plural, "db", finalizers=["orphan", FINALIZER])
    approve(story, operator, "db", plural)
    lost, count = read_review(story)
    assert lost.startswith(
        "Permanently lost: the data behind this object, such as a cloud database"
    )
    assert f"(finalizer {FINALIZER})" in lost
    assert count == f"1 object.{promise}"


@pytest.mark.parametrize(("is_listed", "names"), [(False, "orders"), (True, "orders, plain")])
def test_review_of_a_namespace_names_what_may_stand_for_data(story, operator, is_listed, names):
    let_countersign_list(story.world, apiGroups=["*"], resources=["things", "rollouts"])
    if is_listed:
        kinds = [{"group": "example.com", "resource": "things"}]
        story.update_spec("protectedenvironments", "default", resources=kinds)
    create(story.world, "things", "orders", finalizers=[FINALIZER])
    create(story.world, "things", "plain", finalizers=["orphan"])
    rollouts = build_api_path("rollouts", namespace="payments")
    operator.api.failing["GET", rollouts] = ApiError(500, "conversion failed")
    story.delete()
    reconcile_with_retention(operator)
    assert (
        f"things.example.com ({names}), if their controllers delete that; "
        "the data of any rollouts.argoproj.io in it (Countersign could not list them)"
    ) in " ".join(read_review(story))
    [stored] = story.world.list_change_requests()
    assert stored.change.lines == ()


def test_review_of_a_namespace_warns_of_its_custom_resources(story, operator):
    story.delete()
    reconcile_with_retention(operator)
    assert "Deleting custom resources, listed or not," in " ".join(read_review(story))


@pytest.mark.parametrize(
    ("plural", "state"), [("httproutes", FREED), ("kafkatopics", RETAINED), ("things", RETAINED)]
)
def test_target_is_not_credited_with_a_disk_behind_an_unreadable_owner(
    story, operator, plural, state
):
    volume = create_bound_pvc(story.world)
    create(story.world, "pods", "metrics", create(story.world, "things", "prometheus"), POD)
    owner = ("GET", build_api_path("things", "prometheus", namespace="payments"))
    operator.api.failing[owner] = story.main.api.failing[owner] = ApiError(403, "no")
    create(story.world, plural, "db", finalizers=[FINALIZER])
    ask(story, "db", plural)
    assert "metrics" not in str(reconcile_with_retention(operator)["review"])
    assert "GiB" not in str(read_review(story))
    delete(story, operator, "db", plural)
    assert "GiB" not in str(read_review(story))
    assert ("as a precaution" in str(read_review(story))) == (state == RETAINED)
    assert get_retention_state(story.world, volume) == state
