"""What the webhook writes into the history, and what the operator takes out."""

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
from countersign.features.undo.cli.doctor import check_secret_readers
from countersign.features.undo.cli.history_reader import Store
from countersign.features.undo.history.entry import Entry, Place, parse_entry
from countersign.policies.objects import Site, root_of
from countersign.webhook.app import _require_secret_path
from tests.features.undo.history._recorded import COLLECTOR, STORE, Kept
from tests.features.undo.volumes._retaining import DAY, annotate, see
from tests.support.objects import HOUR, KIRO, MINUTE, NOW
from tests.support.operator import Operator
from tests.support.replicas import KIRO_USER
from tests.webhook._reviews import approved


def noise(size):
    return base64.b64encode(os.urandom(size)).decode()


def tidy(kept, after=MINUTE):
    """By an operator that has just started. Its store has 1 MiB."""
    operator = Operator(kept.world)
    see(operator, after=after)
    operator.look(operator.room)
    return {each.entry.place.name: each.entry.lost for each in kept.changes()}


def test_the_stored_format():
    """It never changes. Members that later versions add do no harm."""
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
    entry = Entry(
        "change-1",
        NOW,
        NOW + DAY,
        "DELETE",
        Place("", "v1", "secrets", "shop", "key"),
        "u",
        ("kiro",),
        KIRO,
        "7",
        "n",
        ("o",),
        9,
        sealed=True,
    )
    assert (entry.head(), entry.metadata()["labels"]) == (head, labels)
    for written, read in ((json.dumps(head | {"later": 1}), entry), ("[", None), ("{}", None)):
        assert (
            parse_entry(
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


def test_old_values_of_secrets_lie_only_in_secrets_and_new_ones_nowhere(kept):
    kept.create("key", "secrets", data={"a": "old"})
    kept.change("key", "secrets", a="new")
    assert [each["binaryData"] for each in kept.world.listed("configmaps", namespace=STORE)] == [{}]
    assert [(each["old"], "new" in each) for each in kept.changes()[0].body["fields"]] == [
        ("old", False)
    ]


def test_contents_of_secrets_can_be_left_out():
    kept = Kept(history_secrets=False)
    # Its own Secret: an agent rule denies the deletion of anybody else's.
    own = {"labels": {LABEL_AGENT: "kiro"}, "annotations": {ANNOTATION_CREATED_BY: KIRO}}
    kept.create("key", "secrets", data={"a": "old"}, **own)
    assert kept.delete("key", "secrets")["warnings"] == [
        "countersign: nobody can undo this: the contents of Secrets are not kept"
    ]
    assert (kept.world.listed("secrets"), kept.step().action) == ([], "cannot")


def test_a_huge_new_value_does_not_cost_the_old_one(kept):
    kept.create(data={"a": "old"})
    kept.change(a=noise(1_100_000))
    assert kept.step().wanted["data"] == {"a": "old"}
    assert "too large" in kept.delete()["warnings"][0]


def test_what_is_not_kept(kept):
    kept.create(data={"a": "1"})
    kept.change(a="1")
    kept.delete(dryRun=True, stored=False)
    kept.create("web", "deployments", spec={})
    kept.delete("web", "deployments")  # /validate refuses it
    kept.show(
        "DELETE",
        "pods",
        {"metadata": {"name": "web", "ownerReferences": [{"controller": True}]}},
        None,
    )
    kept.story.change("protectedenvironments", "default", keepDeleted="0s")
    kept.delete()
    assert kept.changes() == []


@pytest.mark.parametrize("flood", ["updates", "deletions"])
def test_seventy_large_changes_push_out_no_key_and_nothing_of_others(kept, flood):
    kept.create("key", "secrets", data={"a": "the only copy"})
    kept.delete("key", "secrets")
    kept.create("theirs", data={"a": noise(30_000)})
    kept.change("theirs", a="", by="erin")
    for number in range(70):
        kept.create(str(number), data={"a": noise(30_000)})
        if flood == "updates":
            kept.change(str(number), a="")
        else:
            kept.delete(str(number))
    assert tidy(kept).keys() & {"key", "theirs", "0", "69"} == {"key", "theirs", "69"}
    assert {pool: list(agents) for pool, agents in Store(kept).reach().items()} == {flood: ["kiro"]}
    assert tidy(kept, 7 * DAY) == {}


@pytest.mark.parametrize("end", ["time", "discard"])
def test_what_people_signed_away_lasts_as_long_as_its_record(kept, end):
    request = approved(kept.story)
    tidy(kept)
    for name, size in (("small", 10), ("large", 300_000)):
        kept.create(name, "secrets", data={"a": noise(size)})
        kept.delete(name, "secrets", by=COLLECTOR)
    kept.world.delete("namespaces", "payments")
    assert tidy(kept, 7 * DAY + MINUTE if end == "time" else MINUTE) == {
        "small": "",
        "large": "the history had no room for it",
    }
    assert len(kept.world.listed("secrets")) == 1
    if end == "discard":
        annotate(kept.world, request, discard="true")
    assert tidy(kept, HOUR) == {}


def test_a_signed_deletion_begins_once_the_api_servers_show_it_and_they_stop_afterwards(kept):
    world, operator = kept.world, Operator(kept.world)
    world.put(f"/apis/rbac.authorization.k8s.io/v1/clusterroles/{STORE}", {})
    shown = operator.shown
    shown._site = lambda: Site("u", "countersign", "", b"", mutating=True)
    operator.follows = shown.follows

    def entries():
        operator.look(shown)
        return world.objects[f"{root_of('ValidatingWebhookConfiguration')}/{STORE}"]["webhooks"]

    def waiting():
        return [
            each["namespaceSelector"]["matchExpressions"][0]["values"]
            for each in entries()
            if each["failurePolicy"] == "Fail" and not each["objectSelector"]
        ]

    def passes():
        return asyncio.run(
            kept.recorder.keep_signed(
                world.deletion(KIRO_USER, "namespaces", "payments"), world.requests()[0]
            )
        )

    assert waiting() == []
    approved(kept.story)
    see(operator)
    assert waiting() == [["payments"]]
    see(operator, after=timedelta(seconds=1))
    assert (passes(), kept.changes()) == (False, [])
    see(operator, after=timedelta(seconds=1))
    assert (passes(), len(kept.changes())) == (True, 1)
    world.update(
        "namespaces",
        "payments",
        lambda each: each["metadata"].update(deletionTimestamp="2026-11-22T12:00:02Z"),
    )
    see(operator, after=59 * MINUTE)
    assert waiting() == [["payments"]]
    see(operator, after=2 * MINUTE)
    assert waiting() == []
    [overdue] = [each for each in entries() if each["name"].startswith("namespaces-overdue.")]
    assert (overdue["failurePolicy"], "username" in str(overdue)) == ("Ignore", False)
    world.delete("namespaces", "payments")
    world.create("namespaces", "payments")
    assert not [each for each in entries() if each["name"].startswith("namespaces")]


async def test_the_history_answers_only_at_its_whole_path(kept):
    app = _require_secret_path(Response(status_code=200), "/history", kept.recorder.path)
    async with httpx.AsyncClient(
        transport=httpx.ASGITransport(app), base_url="http://webhook"
    ) as client:
        answers = [
            (await client.post(path)).status_code
            for path in ("/history", "/history/ü", kept.recorder.path(), "/validate")
        ]
    assert answers == [404, 404, 200, 200]


def test_doctor_names_the_agents_that_can_read_it():
    places = {"all": "everywhere", "two": f"in {STORE}, shop", "one": "in shop"}
    agents = [
        {"metadata": {"name": name}, "status": {"bypasses": [f"CanReadSecrets {where}: it may"]}}
        for name, where in places.items()
    ]
    assert [bool(list(check_secret_readers([each], STORE))) for each in agents] == [
        True,
        True,
        False,
    ]


@pytest.mark.parametrize(
    ("meanwhile", "reason"),
    [(None, Reason.APPROVED), ("the key is revoked", Reason.PENDING)],
)
def test_a_deletion_that_waited_for_the_operator_gets_another_live_look(kept, meanwhile, reason):
    story, name = kept.story, approved(kept.story)
    story.main = kept.replica
    read, reads = kept.api.get, []

    async def get(path, **options):
        reads.append(path)
        if len(reads) == 2:
            story.world.update(
                "changerequests", name, lambda each: each.update(status={"outcome": "Approved"})
            )
            if meanwhile:
                story.world.delete("reviewers", "bob")
        return await read(path, **options)

    kept.api.get = get
    assert story.delete().reason is reason
    assert len(kept.changes()) == (meanwhile is None)
