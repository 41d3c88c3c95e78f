"""Tests what the webhook writes to the history store, and what the operator evicts from it."""

import asyncio
import base64
import json
import os
from datetime import timedelta

import httpx
import pytest
from starlette.responses import Response

from countersign.api.names import ANNOTATION_CREATED_BY, LABEL_AGENT
from countersign.decision.response import Reason
from countersign.features.undo.cli.doctor import check_agents_reading_secret_history
from countersign.features.undo.cli.plan.step import UndoAction
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.history.entry import (
    HistoryEntry,
    ObjectLocation,
    parse_history_entry,
)
from countersign.policies.objects import ClusterConfig, get_collection_path
from countersign.webhook.app import _require_secret_path
from tests.features.undo.history._recorded import APPROVED, COLLECTOR, STORE, HistoryHarness
from tests.features.undo.volumes._retaining import (
    DAY,
    annotate_retention_record,
    reconcile_with_retention,
)
from tests.support.metrics import read_metric_samples
from tests.support.objects import HOUR, KIRO, MINUTE, NOW
from tests.support.operator import OperatorHarness
from tests.support.replicas import KIRO_USER
from tests.webhook._reviews import request_and_approve_deletion


def generate_random_text(size):
    return base64.b64encode(os.urandom(size)).decode()


def prune_history(harness, after=MINUTE):
    """Prunes with a newly started operator, whose store is limited to 1 MiB."""
    operator = OperatorHarness(harness.world)
    reconcile_with_retention(operator, after=after)
    operator.reconcile_once(operator.pruner)
    return {each.entry.place.name: each.entry.lost for each in harness.changes()}


def test_stored_history_format_is_stable():
    """The format must never change. Fields that later versions add are ignored."""
    head = {
        "agents": ["kiro"],
        "at": "2026-11-22T12:00:00.000000Z",
        "lost": "",
        "namespaceUid": "n",
        "object": {
            "group": "",
            "name": "key",
            "namespace": "shop",
            "resource": "secrets",
            "resourceVersion": "7",
            "uid": "u",
            "version": "v1",
        },
        "operation": "DELETE",
        "owners": ["o"],
        "sealed": True,
        "size": 9,
        "until": "2026-11-23T12:00:00.000000Z",
        "username": KIRO,
    }
    labels = {
        f"kube-countersign.dev/{key}": value
        for key, value in {"history": "1", "namespace": "shop", "second": "1795348800"}.items()
    }
    entry = HistoryEntry(
        "change-1",
        NOW,
        NOW + DAY,
        "DELETE",
        ObjectLocation("", "v1", "secrets", "shop", "key"),
        "u",
        ("kiro",),
        KIRO,
        "7",
        "n",
        ("o",),
        9,
        sealed=True,
    )
    assert (entry.render_header_annotation(), entry.metadata()["labels"]) == (head, labels)
    for written, read in ((json.dumps(head | {"later": 1}), entry), ("[", None), ("{}", None)):
        assert (
            parse_history_entry(
                {
                    "metadata": {
                        "name": "change-1",
                        "labels": labels,
                        "annotations": {"kube-countersign.dev/change": written},
                    }
                }
            )
            == read
        )


def test_old_secret_values_are_stored_only_in_secrets_and_new_ones_never(harness):
    harness.create("key", "secrets", data={"a": "old"})
    harness.change("key", "secrets", a="new")
    assert [
        each["binaryData"] for each in harness.world.list_objects("configmaps", namespace=STORE)
    ] == [{}]
    assert [(each["old"], "new" in each) for each in harness.changes()[0].body["fields"]] == [
        ("old", False)
    ]


def test_recording_of_secret_contents_can_be_disabled():
    harness = HistoryHarness(history_secrets=False)
    # Its own Secret: an agent rule denies the deletion of anybody else's.
    own = {"labels": {LABEL_AGENT: "kiro"}, "annotations": {ANNOTATION_CREATED_BY: KIRO}}
    harness.create("key", "secrets", data={"a": "old"}, **own)
    assert harness.delete("key", "secrets")["warnings"] == [
        "countersign: this change cannot be undone: the contents of Secrets are not kept"
    ]
    assert (harness.world.list_objects("secrets"), harness.step().action) == ([], UndoAction.CANNOT)


def test_old_value_is_recorded_even_if_the_new_one_is_too_large(harness):
    harness.create(data={"a": "old"})
    harness.change(a=generate_random_text(1_100_000))
    assert harness.step().wanted["data"] == {"a": "old"}
    assert "too large" in harness.delete(by="erin")["warnings"][0]


def test_no_ops_dry_runs_and_denied_requests_are_not_recorded(harness):
    harness.create(data={"a": "1"})
    harness.change(a="1")
    harness.delete(dryRun=True, stored=False)
    harness.create("web", "deployments", spec={})
    harness.delete("web", "deployments")  # /validate denies this.
    harness.send_review(
        "DELETE",
        "pods",
        {"metadata": {"name": "web", "ownerReferences": [{"controller": True}]}},
        None,
    )
    harness.story.update_spec("protectedenvironments", "default", keepDeleted="0s")
    harness.delete()
    assert harness.changes() == []


@pytest.mark.parametrize("flood", ["updates", "deletions"])
def test_flood_of_large_changes_evicts_no_secret_and_no_other_users_entry(harness, flood):
    harness.create("key", "secrets", data={"a": "the only copy"})
    harness.delete("key", "secrets")
    harness.create("theirs", data={"a": generate_random_text(30_000)})
    harness.change("theirs", a="", by="erin")
    for number in range(70):
        harness.create(str(number), data={"a": generate_random_text(30_000)}, by=KIRO)
        if flood == "updates":
            harness.change(str(number), a="")
        else:
            harness.delete(str(number))
    prune_history(harness)
    left = {each.entry.place.name for each in harness.changes() if each.entry.operation != "CREATE"}
    assert left & {"key", "theirs", "0", "69"} == {"key", "theirs", "69"}
    evicted = HistoryReader(harness).read_eviction_times()
    assert {pool: list(agents) for pool, agents in evicted.items()} == {
        flood: ["kiro"],
        "namespaces": ["payments/kiro"],
    }
    assert prune_history(harness, 7 * DAY) == {}


@pytest.mark.parametrize(
    ("flood", "max_entries", "after", "is_reported"),
    [
        ("deletions", 16, MINUTE, True),
        ("deletions", 1000, MINUTE, False),
        ("deletions", 16, 8 * DAY, False),
        ("updates", 16, MINUTE, False),
    ],
)
def test_metric_reports_a_deletion_that_is_evicted_before_it_expires(
    harness, flood, max_entries, after, is_reported
):
    for number in range(6):
        harness.create(str(number), by=KIRO)
        if flood == "updates":
            harness.change(str(number), a="")
        else:
            harness.delete(str(number))
    operator = OperatorHarness(harness.world, history_max_entries=max_entries)
    reconcile_with_retention(operator, after=after)
    operator.reconcile_once(operator.pruner)
    samples = read_metric_samples(operator.metrics)
    assert samples["countersign_history_deletion_evicted_timestamp_seconds"] == (
        operator.clock.now().timestamp() if is_reported else 0
    )


@pytest.mark.parametrize("end", ["time", "discard"])
def test_history_of_an_approved_deletion_is_stored_until_its_retention_ends(harness, end):
    request = request_and_approve_deletion(harness.story)
    prune_history(harness)
    for name, size in (("small", 10), ("large", 300_000)):
        harness.create(name, "secrets", data={"a": generate_random_text(size)})
        harness.delete(name, "secrets", by=COLLECTOR)
    harness.world.delete("namespaces", "payments")
    assert prune_history(harness, 7 * DAY + MINUTE if end == "time" else MINUTE) == {
        "small": "",
        "large": "the history had no room for it",
    }
    assert len(harness.world.list_objects("secrets")) == 1
    if end == "discard":
        annotate_retention_record(harness.world, request, discard="true")
    assert prune_history(harness, HOUR) == {}


def test_approved_deletion_waits_until_the_history_webhook_is_configured_to_record_it(harness):
    world, operator = harness.world, OperatorHarness(harness.world)
    world.put(f"/apis/rbac.authorization.k8s.io/v1/clusterroles/{STORE}", {})
    shown = operator.history_webhook
    shown._get_cluster_config = lambda: ClusterConfig("u", "countersign", "", b"", mutating=True)
    operator.covers_deletion = shown.will_webhook_record_deletion

    def list_webhook_entries():
        operator.reconcile_once(shown)
        return world.objects[f"{get_collection_path('ValidatingWebhookConfiguration')}/{STORE}"][
            "webhooks"
        ]

    def list_covered_namespaces():
        return [
            each["namespaceSelector"]["matchExpressions"][0]["values"]
            for each in list_webhook_entries()
            if each["failurePolicy"] == "Fail" and each["name"].startswith("namespaces.")
        ]

    def is_deletion_allowed():
        deletion = world.build_deletion_request(KIRO_USER, "namespaces", "payments")
        request = world.list_change_requests()[0]
        answer = asyncio.run(harness.recorder.record_approved_deletion(deletion, request, APPROVED))
        return answer is not None

    assert list_covered_namespaces() == []
    request_and_approve_deletion(harness.story)
    reconcile_with_retention(operator)
    assert list_covered_namespaces() == [["payments"]]
    reconcile_with_retention(operator, after=timedelta(seconds=1))
    assert (is_deletion_allowed(), harness.changes()) == (False, [])
    reconcile_with_retention(operator, after=timedelta(seconds=1))
    assert (is_deletion_allowed(), len(harness.changes())) == (True, 1)
    world.update(
        "namespaces",
        "payments",
        lambda each: each["metadata"].update(deletionTimestamp="2026-11-22T12:00:02Z"),
    )
    reconcile_with_retention(operator, after=59 * MINUTE)
    assert list_covered_namespaces() == [["payments"]]
    reconcile_with_retention(operator, after=2 * MINUTE)
    assert list_covered_namespaces() == []
    [overdue] = [
        each for each in list_webhook_entries() if each["name"].startswith("namespaces-overdue.")
    ]
    assert (overdue["failurePolicy"], "username" in str(overdue)) == ("Ignore", False)
    world.delete("namespaces", "payments")
    world.create("namespaces", "payments")
    assert not [each for each in list_webhook_entries() if each["name"].startswith("namespaces")]


async def test_history_endpoint_answers_only_at_its_exact_path(harness):
    app = _require_secret_path(Response(status_code=200), "/history", harness.endpoint.get_path)
    async with httpx.AsyncClient(
        transport=httpx.ASGITransport(app), base_url="http://webhook"
    ) as client:
        answers = [
            (await client.post(path)).status_code
            for path in ("/history", "/history/ü", harness.endpoint.get_path(), "/validate")
        ]
    assert answers == [404, 404, 200, 200]


def test_doctor_names_agents_that_can_read_the_history_store():
    places = {"all": "everywhere", "two": f"in {STORE}, shop", "one": "in shop"}
    agents = [
        {"metadata": {"name": name}, "status": {"bypasses": [f"CanReadSecrets {where}: it may"]}}
        for name, where in places.items()
    ]
    assert [bool(list(check_agents_reading_secret_history([each], STORE))) for each in agents] == [
        True,
        True,
        False,
    ]


@pytest.mark.parametrize(
    ("meanwhile", "reason"),
    [(None, Reason.APPROVED), ("the key is revoked", Reason.PENDING)],
)
def test_deletion_is_rechecked_against_the_api_server_after_waiting_for_the_operator(
    harness, meanwhile, reason
):
    story, name = harness.story, request_and_approve_deletion(harness.story)
    story.main = harness.replica
    read, reads = harness.api.get, []

    async def get(path, **options):
        reads.append(path)
        if len(reads) == 2:
            story.world.update(
                "changerequests", name, lambda each: each.update(status={"outcome": "Approved"})
            )
            if meanwhile:
                story.world.delete("reviewers", "bob")
        return await read(path, **options)

    harness.api.get = get
    assert story.delete().reason is reason
    assert len(harness.changes()) == (meanwhile is None)
