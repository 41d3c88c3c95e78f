"""An agent creates nothing that cannot be copied, and no odd object escapes the history."""

import asyncio
import json
from http import HTTPStatus

import pytest

from countersign.features.undo.cli.plan.notes import NoteReason
from countersign.features.undo.history.entry import HEADER_KEY
from countersign.http.admission_review import decode_review_header
from tests.features.undo.history._recorded import COLLECTOR, STORE
from tests.support.objects import KIRO
from tests.support.oddities import MANAGED_FIELDS, ODDITIES, nest, plant, spread
from tests.support.world import build_api_path

THING = {"metadata": {"name": "odd", "uid": "1", "resourceVersion": "5"}, "spec": {"a": "b"}}
CONTENTS = ("spec", "raw")
UNREADABLE = ODDITIES | {"many": spread(8000)}


def render(**metadata):
    return json.dumps({**THING, "metadata": THING["metadata"] | metadata}).encode()


def build_owner(uid):
    return {"apiVersion": "v1", "kind": "ConfigMap", "name": "a", "uid": uid}


EXCESSES = [
    ("valid Unicode", plant(THING, MANAGED_FIELDS, ODDITIES["byte"])),
    ("valid Unicode", plant(THING, CONTENTS, ODDITIES["surrogate"])),
    ("100 levels", plant(THING, CONTENTS, nest(98))),
    ("100 levels", plant(THING, MANAGED_FIELDS, nest(96))),
    ("100 levels", plant(THING, MANAGED_FIELDS, nest(3000))),
    ("100 levels", plant(THING, CONTENTS, nest(3000))),
    ("80,000 values", plant(THING, CONTENTS, b"[%s0]" % (b"0.1," * 80_000))),
    ("80,000 values", plant(THING, CONTENTS, b"[%s0]" % (b"0.1," * 700_000))),
    ("1,024 characters", render(name="n" * 1025)),
    ("1,024 characters", render(name="n" * 5000)),
    ("64 characters", render(ownerReferences=[build_owner("u" * 65)])),
]
each_excess = pytest.mark.parametrize(("limit", "raw"), EXCESSES, ids=range(len(EXCESSES)))


@each_excess
def test_agents_write_past_a_limit_is_denied_and_logged(harness, limit, raw):
    for operation, old in (("CREATE", None), ("UPDATE", THING)):
        answer = harness.send_review(operation, "things", old, raw)
        assert limit in answer["status"]["message"]
        record = json.loads(harness.replica.log.lines[-1])
        assert (record["reason"], record["operation"]) == ("NoCopy", operation)


@each_excess
def test_people_and_audit_mode_are_not_limited(harness, limit, raw):
    assert harness.send_review("CREATE", "things", None, raw, "erin")["allowed"], limit
    harness.story.update_spec("protectedenvironments", "default", mode="Audit")
    assert harness.send_review("CREATE", "things", None, raw)["allowed"]


def test_object_at_the_limits_is_allowed(harness):
    metadata = THING["metadata"] | {"name": "n" * 1024, "ownerReferences": [build_owner("u" * 64)]}
    thing = {"metadata": metadata, "spec": {"list": [0] * 79_000}}
    assert harness.send_review("CREATE", "things", None, plant(thing, CONTENTS, nest(97)))[
        "allowed"
    ]


def test_object_that_takes_the_most_memory_within_the_limits_can_be_updated(harness):
    old = plant(THING, CONTENTS, spread(79_900 // 31))
    assert harness.send_review("UPDATE", "things", old, old.replace(b'"b"', b'"c"'))["allowed"]


@pytest.mark.parametrize("member", ["rules", "subjects"])
@pytest.mark.parametrize(("length", "allowed", "denied"), [(100, 1100, 1200), (1, 2400, 2500)])
def test_large_role_or_binding_is_denied(harness, member, length, allowed, denied):
    def create(items):
        role = {**THING, member: [{"name": "n" * length}] * items}
        return harness.send_review("CREATE", "roles", None, role)

    assert create(allowed)["allowed"]
    assert "5,000 values and 128 KiB" in create(denied)["status"]["message"]


@pytest.mark.parametrize("oddity", ["byte", "deep"])
def test_update_may_keep_an_oddity_but_not_spread_it(harness, oddity):
    old = plant(THING, MANAGED_FIELDS, ODDITIES[oddity])
    assert harness.send_review("UPDATE", "things", old, old.replace(b'"b"', b'"c"'))["allowed"]
    assert harness.changes()[0].body["fields"][0]["old"] == "b"
    spoiled = old.replace(b'"b"', ODDITIES[oddity])
    denial = harness.send_review("UPDATE", "things", old, spoiled)["status"]["message"]
    assert "An agent's object may" in denial


@pytest.mark.parametrize("by", [KIRO, COLLECTOR])
@pytest.mark.parametrize("oddity", UNREADABLE)
def test_object_is_copied_without_its_odd_managed_fields(harness, oddity, by):
    old = plant(THING, MANAGED_FIELDS, UNREADABLE[oddity])
    assert harness.send_review("DELETE", "things", old, None, by)["allowed"]
    assert harness.step().wanted["spec"] == THING["spec"]


@pytest.mark.parametrize("oddity", UNREADABLE)
def test_odd_contents_stop_an_agent_and_are_a_recorded_loss_for_a_controller(harness, oddity):
    old = plant(THING, CONTENTS, UNREADABLE[oddity])
    assert not harness.send_review("DELETE", "things", old, None)["allowed"]
    assert not harness.send_review("UPDATE", "things", old, THING)["allowed"]
    assert harness.changes() == []
    assert harness.send_review("DELETE", "things", old, None, COLLECTOR)["allowed"]
    assert NoteReason.COPY_LOST in harness.step().note_reasons


@pytest.mark.parametrize("operation", ["UPDATE", "DELETE"])
def test_review_that_is_too_large_to_receive_is_a_recorded_loss(harness, operation):
    new = render() if operation == "UPDATE" else None
    start = harness.render_review(operation, "things", render(), new, "erin")[:-10]
    header = decode_review_header(start)
    status = HTTPStatus.REQUEST_ENTITY_TOO_LARGE

    async def post():
        reply = await harness.endpoint.answer_unreadable_review(header, status)
        await harness.drain()
        return reply

    reply = asyncio.run(post())
    assert json.loads(reply.body)["response"]["allowed"]
    assert [change.entry.lost for change in harness.changes()] == ["it was too large to read"]


def test_creation_whose_name_the_entry_lacks_is_reported_and_not_taken_for_gone(harness):
    harness.send_review("CREATE", "things", None, render(name="n" * 5000), "erin")
    assert NoteReason.COPY_LOST in harness.step(created=True).note_reasons


def test_header_stays_small_whatever_the_names_and_owners(harness):
    owners = [build_owner("u" * 300_000), *(build_owner(f"{uid:036}") for uid in range(5000))]
    old = render(name="n" * 300_000, ownerReferences=owners)
    assert harness.send_review("DELETE", "things", old, None, COLLECTOR)["allowed"]
    [entry] = harness.world.list_collection(build_api_path("configmaps", namespace=STORE))
    assert len(entry["metadata"]["annotations"][HEADER_KEY]) < 10_000
    assert NoteReason.COPY_LOST in harness.step().note_reasons


def test_update_whose_diff_would_fill_the_memory_counts_as_too_large(harness):
    """Each of the 20,000 fields would repeat the long key: 2 GB."""
    old, new = (
        {**THING, "spec": {"k" * 100_000: dict.fromkeys(map(str, range(20_000)), value)}}
        for value in (1, 2)
    )
    assert "too large" in harness.send_review("UPDATE", "things", old, new)["status"]["message"]
    assert "too large" in harness.send_review("UPDATE", "things", old, new, "erin")["warnings"][0]
