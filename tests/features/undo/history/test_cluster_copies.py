"""What `recordDeletions: Always` copies from outside namespaces, and the objects of a deleted CRD."""

import asyncio
from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace

import pytest

from countersign.api.protected_kinds import CRDS
from countersign.api.types import GroupResource
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.features.undo.history import always, crd_objects
from countersign.features.undo.history.cascades import Cascades
from countersign.features.undo.history.entry import UNKNOWN_USER, decompress_body, get_encoded_body
from countersign.features.undo.history.webhook_configuration import build_always_cluster_webhooks
from countersign.kube.api import ApiError, ListPage
from countersign.policies.objects import get_collection_path
from tests.features.undo.history._always import (
    ALICE,
    CRD_NAME,
    RBAC,
    WEBHOOKS,
    Leader,
    break_off_listings,
    build_cluster_deletion,
    create_and_delete_configuration,
    create_crd,
    create_store,
    list_entries,
    record,
)
from tests.features.undo.history._recorded import APPROVED, STORE, HistoryHarness
from tests.policies._hardened import SITE, build_request
from tests.support.admission import list_called_webhooks
from tests.support.objects import KIRO, MINUTE
from tests.support.operator import OperatorHarness
from tests.support.replicas import KIRO_USER, get_change_request_name
from tests.support.world import build_api_path

TOOL = "system:serviceaccount:tools:tool"
STORES = "/apis/example.com/v1/stores"
PART_OF_US = {"labels": {"app.kubernetes.io/part-of": "countersign"}}
TERMINATING = {"deletionTimestamp": "2026-01-01T00:00:00Z"}


def list_called(entries, resource, user, metadata, spec=None):
    plural, _, group = resource.partition(".")
    old = {"metadata": {"name": "x", "uid": "x", **metadata}, "spec": spec or {}}
    request = build_request("DELETE", plural, None, old, user=user, place="", group=group)
    return list_called_webhooks(SimpleNamespace(body={"webhooks": entries}), request)


@pytest.mark.parametrize(
    ("resource", "user", "metadata", "spec", "is_sent"),
    [
        (f"clusterroles.{RBAC}", TOOL, {}, {}, True),
        (f"clusterroles.{RBAC}", TOOL, TERMINATING, {}, False),
        (f"clusterroles.{RBAC}", TOOL, PART_OF_US, {}, True),
        (f"clusterroles.{RBAC}", TOOL, {"name": "countersign-x"}, {}, True),
        (f"clusterroles.{RBAC}", TOOL, {"name": "countersign-x", **PART_OF_US}, {}, False),
        ("storageclasses.storage.k8s.io", TOOL, {}, {}, True),
        ("volumeattachments.storage.k8s.io", ALICE, {}, {}, False),
        ("nodes", ALICE, {}, {}, False),
        ("apiservices.apiregistration.k8s.io", TOOL, {}, {"service": {"name": "a"}}, True),
        ("apiservices.apiregistration.k8s.io", TOOL, {}, {}, False),
        ("reviewers.kube-countersign.dev", ALICE, {}, {}, False),
        (CRD_NAME, ALICE, {}, {}, True),
        (CRD_NAME, TOOL, {"labels": {"a": "b"}}, {}, False),
        (CRD_NAME, TOOL, {"annotations": {"meta.helm.sh/release-name": "a"}}, {}, True),
        (CRD_NAME, TOOL, {"annotations": {"argocd.argoproj.io/tracking-id": "a"}}, {}, True),
        (CRD_NAME, TOOL, {"labels": {"kustomize.toolkit.fluxcd.io/name": "a"}}, {}, True),
        (str(CRDS), TOOL, {}, {"group": "example.com"}, True),
        (str(CRDS), TOOL, TERMINATING, {"group": "example.com"}, False),
        (str(CRDS), ALICE, {}, {"group": "kube-countersign.dev"}, False),
    ],
    ids=str,
)
def test_api_server_sends_only_what_is_copied(resource, user, metadata, spec, is_sent):
    groups = [RBAC, "storage.k8s.io", "example.com", "kube-countersign.dev", CRDS.group]
    entries = build_always_cluster_webhooks(SITE, groups, "/")
    assert {entry["failurePolicy"] for entry in entries} == {"Ignore"}
    expected = "always-crds" if resource == str(CRDS) else "always-cluster"
    assert list_called(entries, resource, user, metadata, spec) == ([expected] if is_sent else [])


@pytest.mark.parametrize(
    ("plural", "home", "is_sent"),
    [("services", "shop", True), ("services", "kube-system", False), ("secrets", "shop", False)],
)
def test_only_another_namespaces_release_is_copied_from_kube_system(plural, home, is_sent):
    metadata = {"name": "x", "labels": {"app.kubernetes.io/managed-by": "Helm"}}
    metadata["annotations"] = {"meta.helm.sh/release-namespace": home}
    request = build_request(
        "DELETE", plural, None, {"metadata": metadata}, user=TOOL, place="kube-system"
    )
    configuration = SimpleNamespace(body={"webhooks": build_always_cluster_webhooks(SITE, [], "/")})
    assert list_called_webhooks(configuration, request) == (["always-system"] if is_sent else [])


def write_webhook_entries(operator):
    operator.world.put(f"/apis/{RBAC}/v1/clusterroles/{STORE}", {})
    operator.history_webhook._get_cluster_config = lambda: SITE
    operator.reconcile_once(operator.history_webhook)
    path = f"{get_collection_path('ValidatingWebhookConfiguration')}/{STORE}"
    return operator.world.objects[path]["webhooks"]


def test_only_the_environment_default_turns_it_on(harness):
    operator = OperatorHarness(harness.world)
    harness.story.add_environment("other", recordDeletions="Always")
    assert list_called(write_webhook_entries(operator), f"clusterroles.{RBAC}", TOOL, {}) == []
    harness.story.update_spec("protectedenvironments", "default", recordDeletions="Always")
    assert list_called(write_webhook_entries(operator), f"clusterroles.{RBAC}", TOOL, {})


@pytest.mark.parametrize(
    ("kind", "by", "is_copied"),
    [
        (GroupResource(RBAC, "clusterroles"), ALICE, True),
        (GroupResource(RBAC, "clusterroles"), KIRO, False),
        (GroupResource("apiregistration.k8s.io", "apiservices"), KIRO, True),
    ],
    ids=str,
)
def test_cluster_scoped_object_is_copied_unless_the_history_has_it_anyway(
    harness, kind, by, is_copied
):
    record(harness, build_cluster_deletion(kind, {"metadata": {"name": "x", "uid": "x"}}, by))
    found = [(entry.always, entry.is_cluster_copy) for entry in list_entries(harness)]
    assert found == ([(True, True)] if is_copied else [])


# --- the objects of a CRD ---


def split_entries(harness):
    """Returns the CRD's entry, and the others."""
    entries = list_entries(harness)
    [crd] = [entry for entry in entries if entry.place.name == CRD_NAME]
    return crd, [entry for entry in entries if entry is not crd]


def read_copy(harness, entry):
    secret = harness.world.get("secrets", entry.name, namespace=STORE)
    return decompress_body(get_encoded_body(secret, "data"))["object"]


def test_objects_are_copied_as_effects_of_the_crds_deletion(harness):
    store = create_store(harness, "db", ownerReferences=[{"uid": "owner"}])
    create_store(harness, "system", "kube-system")
    create_store(harness, "ours", "countersign")
    create_store(harness, "going", **TERMINATING)
    record(harness, build_cluster_deletion(CRDS, create_crd(harness)))
    crd, [db, system] = split_entries(harness)
    assert (crd.object_count, crd.objects_lost, system.place.name) == (2, "", "system")
    assert (db.at, db.until, db.username) == (crd.at, crd.until, ALICE)
    assert (db.owners, db.always, db.is_cluster_copy) == (("owner", crd.uid), True, True)
    assert db.namespace_uid == harness.world.get("namespaces", "payments")["metadata"]["uid"]
    assert read_copy(harness, db) == store
    assert Cascades(list_entries(harness)).roots == [crd]


@pytest.mark.parametrize(
    ("unserved", "versions", "lost"),
    [((), ["v1"], ""), (("v1",), ["v2"], ""), (("v1", "v2"), [], "unreadable")],
)
def test_storage_version_is_preferred_if_it_is_served(harness, unserved, versions, lost):
    create_store(harness, "db", version="v1")
    create_store(harness, "db", version="v2")
    record(harness, build_cluster_deletion(CRDS, create_crd(harness, unserved=unserved)))
    crd, objects = split_entries(harness)
    assert ([entry.place.version for entry in objects], crd.objects_lost) == (versions, lost)


def test_crd_without_objects_says_so(harness):
    record(harness, build_cluster_deletion(CRDS, create_crd(harness)))
    assert split_entries(harness)[0].object_count == 0


@pytest.mark.parametrize(
    ("fault", "lost"),
    [
        ("forbidden", "unreadable"),
        ("too deep", "unreadable"),
        ("MAX_CRD_OBJECTS", "too-many"),
        ("MAX_CRD_BYTES", "too-many"),
        ("hangs", "too-slow"),
    ],
)
def test_crds_entry_says_why_its_objects_are_lost(harness, monkeypatch, fault, lost):
    async def hang(*_, **__):
        await asyncio.Event().wait()

    create_store(harness, "first")
    create_store(harness, "second")
    if fault == "forbidden":
        harness.api.failing["GET", STORES] = ApiError(403, "forbidden")
    if fault == "too deep":
        harness.api.failing["GET", STORES] = RecursionError()
    if fault.startswith("MAX"):
        monkeypatch.setattr(crd_objects, fault, 1)
    if fault == "hangs":
        monkeypatch.setattr(always, "_MAX_WAIT_FOR_CRD_OBJECTS", 0.01)
        monkeypatch.setattr(harness.api, "get", hang)
    record(harness, build_cluster_deletion(CRDS, create_crd(harness)))
    crd, objects = split_entries(harness)
    assert (crd.object_count, crd.objects_lost, objects) == (None, lost, [])


@pytest.mark.parametrize(
    ("error", "lost"), [(TimeoutError(), "too-slow"), (ApiError(410, "expired"), "unreadable")]
)
def test_finished_copies_are_kept_if_the_listing_breaks_off(harness, error, lost):
    store = create_store(harness, "db")
    break_off_listings(harness, [store], error)
    record(harness, build_cluster_deletion(CRDS, create_crd(harness)))
    crd, [db] = split_entries(harness)
    assert (crd.object_count, crd.objects_lost, read_copy(harness, db)) == (2, lost, store)


def test_large_crd_is_cut_short_while_the_memory_is_full(harness, monkeypatch):
    monkeypatch.setattr(crd_objects, "_MAX_UNWRITTEN_BYTES", 0)
    for number in range(70):
        create_store(harness, f"db-{number}")
    record(harness, build_cluster_deletion(CRDS, create_crd(harness)))
    crd, objects = split_entries(harness)
    assert (crd.object_count, crd.objects_lost) == (len(objects) + 1, "too-slow")


def test_small_crd_does_not_wait_until_the_large_ones_are_listed(harness):
    page_counts = [5, 5, 5, 1]
    finished = []

    async def list_pages(*_, **__):
        count = page_counts.pop(0)
        try:
            for number in range(1, count + 1):
                await asyncio.sleep(0)
                yield ListPage([], "1", has_more=number < count)
        finally:
            finished.append(count)

    harness.api.list_pages = list_pages
    crd = create_crd(harness)
    record(harness, *(build_cluster_deletion(CRDS, crd, user) for user in "abcd"))
    assert finished == [1, 5, 5, 5]


def test_full_queues_drop_no_object_that_was_counted(harness, monkeypatch):
    monkeypatch.setattr(always, "_MAX_QUEUED_BYTES", 0)
    monkeypatch.setattr(crd_objects, "_MAX_UNWRITTEN_BYTES", 0)
    for number in range(20):
        create_store(harness, f"db-{number}")
    crd = create_crd(harness)
    assert record(harness, *(build_cluster_deletion(CRDS, crd, user) for user in "abcde")) == 0
    assert len(list_entries(harness)) == 5 * 21


@pytest.mark.parametrize("has_changed", [False, True], ids=["reported twice", "retried"])
def test_overlapping_attempts_each_get_the_copies_that_they_count(
    harness, monkeypatch, has_changed
):
    """`undo` finds the copies of a CRD's objects by the time of the CRD's entry."""
    get = harness.api.get

    async def get_slowly(*arguments, **options):
        harness.world.now += timedelta(seconds=1)
        return await get(*arguments, **options)

    monkeypatch.setattr(harness.api, "get", get_slowly)
    create_store(harness, "db")
    first = second = create_crd(harness)
    if has_changed:
        second = {**first, "metadata": first["metadata"] | {"resourceVersion": "9999"}}
    record(harness, build_cluster_deletion(CRDS, first), build_cluster_deletion(CRDS, second))
    entries = list_entries(harness)
    attempts = {entry.at for entry in entries if entry.object_count == 1}
    assert len(attempts) == 2
    assert {entry.at for entry in entries if entry.place.name == "db"} == attempts


def record_allowed_write(harness, request, reason):
    async def send():
        allow = AdmissionAnswer(allowed=True, reason=reason)
        answer = await harness.recorder.record_or_deny(request, allow)
        await harness.drain()
        return answer

    return asyncio.run(send())


@pytest.mark.parametrize("reason", [Reason.OWN_WORK, Reason.GLASS_BROKEN], ids=str)
def test_agents_deletion_copies_the_objects_but_not_as_a_dry_run_or_a_second_time(harness, reason):
    create_store(harness, "db")
    crd = create_crd(harness)
    request = build_cluster_deletion(CRDS, crd, KIRO)
    again = replace(request, old_object={**crd, "metadata": crd["metadata"] | TERMINATING})
    for attempt in (replace(request, dry_run=True), request, again):
        assert record_allowed_write(harness, attempt, reason).allowed
    entry, [db] = split_entries(harness)
    assert (entry.object_count, entry.is_cluster_copy) == (1, False)
    assert (db.agents, db.always, db.is_cluster_copy, db.destroys) == (("kiro",), False, True, "")


def test_approved_deletion_copies_the_objects_without_the_setting(harness):
    create_store(harness, "db")
    create_crd(harness)
    request = harness.world.build_deletion_request(KIRO_USER, CRDS.resource, CRD_NAME)
    assert harness.story.sign(get_change_request_name(harness.story.main.ask(request))).allowed

    async def send():
        [approved] = harness.world.list_change_requests()
        assert await harness.recorder.record_approved_deletion(request, approved, APPROVED)
        await harness.drain()

    asyncio.run(send())
    crd, [db] = split_entries(harness)
    assert (crd.is_approved, crd.object_count, db.is_approved) == (True, 1, False)
    assert (db.always, db.is_cluster_copy, db.owners) == (False, True, (crd.uid,))


# --- what admission never sees ---


@pytest.fixture
def recording():
    harness = HistoryHarness()
    harness.story.update_spec("protectedenvironments", "default", recordDeletions="Always")
    return harness


@pytest.mark.parametrize("is_missed", [False, True])
def test_last_version_is_copied_once_even_if_the_watch_missed_the_deletion(recording, is_missed):
    recording.story.add_agent("everybody", subjects=[{"kind": "User", "name": "*"}])
    leader = Leader(recording)
    first = recording.world.put(f"{WEBHOOKS}/gate", {"webhooks": []})
    recording.world.put(f"{WEBHOOKS}/gate", {**first, "webhooks": [{"name": "a"}]})
    leader.catch_up()
    if is_missed:
        leader.watches.deliver_event(WEBHOOKS, "DELETED", {"metadata": {"name": "gate"}})
    else:
        recording.world.drop(f"{WEBHOOKS}/gate")
    leader.catch_up()
    leader.catch_up()
    [entry] = list_entries(recording)
    assert (entry.username, entry.agents) == (UNKNOWN_USER, ())
    assert (entry.always, entry.is_cluster_copy, entry.uid) == (
        True,
        True,
        first["metadata"]["uid"],
    )
    copy = read_copy(recording, entry)
    assert (copy["kind"], copy["webhooks"]) == ("MutatingWebhookConfiguration", [{"name": "a"}])


@pytest.mark.parametrize(
    ("kind", "name", "copies"),
    [
        ("Namespace", "knative", 1),
        ("ClusterRole", "kyverno", 1),
        ("ClusterRole", "countersign-operator", 0),
        ("ClusterRole", "countersign-history", 0),
    ],
)
def test_owned_configuration_is_copied_unless_it_is_ours(recording, kind, name, copies):
    owner = {"kind": kind, "name": name, "uid": "owner"}
    create_and_delete_configuration(recording, ownerReferences=[owner])
    Leader(recording).catch_up()
    assert len(list_entries(recording)) == copies


@pytest.mark.parametrize("why", ["not recording", "no history", "returned"])
def test_configuration_is_not_copied(recording, why):
    create_and_delete_configuration(recording)
    if why == "not recording":
        recording.story.update_spec("protectedenvironments", "default", recordDeletions=None)
    if why == "returned":
        recording.world.put(f"{WEBHOOKS}/gate", {})
    Leader(recording, history=why != "no history").catch_up()
    assert list_entries(recording) == []


@pytest.mark.parametrize(("after", "copies"), [(MINUTE, 0), (MINUTE + timedelta(seconds=1), 1)])
def test_next_leader_erases_the_copy_of_what_returned_within_a_minute(recording, after, copies):
    create_and_delete_configuration(recording)
    Leader(recording).catch_up()
    # The next leader's watches begin here.
    recording.world.events[:] = [event for event in recording.world.events if event[0] != "DELETED"]
    recording.world.now += after
    recording.world.put(f"{WEBHOOKS}/gate", {})
    recording.world.now += 10 * MINUTE
    Leader(recording).catch_up()
    assert len(list_entries(recording)) == copies


@pytest.mark.parametrize("plural", ["configmaps", "secrets"])
def test_write_is_repeated_while_the_api_server_is_busy(recording, plural):
    leader = Leader(recording)
    create_and_delete_configuration(recording)
    leader.api.failing["POST", build_api_path(plural, namespace=STORE)] = ApiError(503, "busy")
    with pytest.raises(ApiError):
        leader.catch_up()
    leader.api.failing.clear()
    leader.catch_up()
    [entry] = list_entries(recording)
    assert read_copy(recording, entry)["metadata"]["name"] == "gate"
