"""A promise needs a store that works: the trial write, the waiting, and what is named as lost."""

from datetime import timedelta

import pytest

from countersign.api.sentences import parse_retention
from countersign.features.undo.cli.history_health import check_store
from countersign.features.undo.history.approved_deletions import Signed
from countersign.features.undo.history.entry import Entry, Place
from countersign.features.undo.history.eviction import MOST_ENTRIES, giving_way
from countersign.features.undo.history.inventory import is_vouched, parse_inventory
from countersign.http.admission_review import ReviewRefused
from countersign.kube.api import ApiError
from countersign.kube.document import parse
from tests.features.undo.history._recorded import COLLECTOR, STORE
from tests.features.undo.volumes._retaining import DAY, disk, record, see
from tests.support.objects import KIRO, MINUTE, NOW
from tests.support.operator import Operator
from tests.support.replicas import KIRO_USER
from tests.support.world import path_of

FLUX = "system:serviceaccount:flux-system:kustomize-controller"
POLICY = ApiError(422, "the label cost-centre is required")
SOON = timedelta(seconds=4)


def write_of(plural):
    return "POST", path_of(plural, namespace=STORE)


@pytest.fixture
def operator(kept):
    kept.story.main = kept.replica
    return Operator(kept.world)


def block(kept, operator, plural="secrets"):
    kept.api.failing[write_of(plural)] = operator.api.failing[write_of(plural)] = POLICY


def repair(kept, operator):
    kept.api.failing.clear()
    operator.api.failing.clear()


def ask(kept):
    kept.story.delete()
    return kept.world.requests()[0].meta.name


def terminate(kept):
    kept.world.update(
        "namespaces",
        "payments",
        lambda each: each["metadata"].update(deletionTimestamp="2026-11-22T12:00:02Z"),
    )


@pytest.mark.parametrize("plural", ["configmaps", "secrets"])
def test_reviewers_are_promised_objects_only_while_a_trial_write_passes(kept, operator, plural):
    ask(kept)
    promise = see(operator)["kept"]
    assert parse_retention(promise).objects
    block(kept, operator, plural)
    assert see(operator, after=SOON)["kept"] == (
        "Lost for good: every object in it, including Secrets, because the history cannot be written."
    )
    repair(kept, operator)
    assert see(operator, after=SOON)["kept"] == promise
    assert kept.world.listed("configmaps", namespace=STORE) == []


def test_the_condition_and_doctor_quote_the_fault(kept, operator):
    def findings():
        operator.clock.forward(SOON)
        operator.look(operator.health)
        return [
            each.message for each in check_store(kept.world.listed("protectedenvironments"), STORE)
        ]

    assert findings() == []
    block(kept, operator)
    assert ["cost-centre" in each for each in findings()] == [True]
    repair(kept, operator)
    assert findings() == []


@pytest.mark.parametrize("is_noticed", [True, False])
def test_a_promised_deletion_does_not_begin_while_the_trial_fails(kept, operator, is_noticed):
    request = ask(kept)
    see(operator)
    kept.story.sign(request, "bob")
    see(operator)
    block(kept, operator)
    if is_noticed:
        see(operator, after=SOON)
    denied = kept.story.delete()
    assert (denied.allowed, "cost-centre" in denied.message) == (False, True)
    repair(kept, operator)
    assert kept.story.delete().allowed


def test_a_deletion_that_was_approved_as_a_loss_begins_and_waits_for_nothing(kept, operator):
    block(kept, operator, "configmaps")
    request = ask(kept)
    see(operator)
    kept.story.sign(request, "bob")
    assert not parse_retention(see(operator, after=SOON)["kept"]).objects
    assert kept.story.delete().allowed
    assert parse(record(kept.world, request)["data"]["record"])["history"]["promised"] is False


def test_the_deletion_of_a_claim_needs_no_history(kept, operator):
    """Its record has the claim, and the volume is retained."""
    disk(kept.world)
    deletion = kept.world.deletion(
        KIRO_USER, "persistentvolumeclaims", "ledger", namespace="payments"
    )
    kept.story.main.ask(deletion)
    see(operator)
    block(kept, operator, "configmaps")
    kept.story.sign(kept.world.requests()[0].meta.name, "bob")
    see(operator, after=SOON)
    assert kept.story.main.ask(deletion).allowed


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
def test_a_deletion_that_has_begun_waits_unless_waiting_cannot_help(kept, by, error, waits):
    kept.create()
    kept.api.failing[write_of("configmaps")] = error
    assert kept.delete(stored=False)["allowed"]  # ordinary work never waits
    terminate(kept)
    if waits:
        with pytest.raises(ReviewRefused):
            kept.delete(by=by)
    else:
        assert "nobody can undo this" in kept.delete(by=by)["warnings"][0]


def test_retries_while_secrets_are_denied_leave_one_whole_entry(kept):
    kept.create("key", "secrets", data={"a": "b"})
    kept.api.failing[write_of("secrets")] = POLICY
    for _ in range(3):
        with pytest.raises(ReviewRefused):
            kept.delete("key", "secrets", by=COLLECTOR)
    kept.api.failing.clear()
    kept.delete("key", "secrets", by=COLLECTOR)
    assert [each.body["object"]["data"] for each in kept.changes()] == [{"a": "b"}]


def test_what_anybody_deletes_in_a_terminating_namespace_belongs_to_its_deletion(kept):
    uid = kept.world.get("namespaces", "payments")["metadata"]["uid"]
    signed = Signed(frozenset({uid}), KIRO, NOW, NOW + DAY, unused=False)
    for name in ("before", "during"):
        kept.create(name)
        kept.delete(name, by=FLUX)
        terminate(kept)
    assert [each.entry.place.name for each in kept.changes() if signed.has(each.entry)] == [
        "during"
    ]


def test_the_record_lists_what_was_there_and_names_what_the_history_lacks(kept, operator):
    for name in ("recorded", "missed"):
        kept.create(name, data={"a": "1"})
    kept.create("key", "secrets", data={"a": "b"})
    request = ask(kept)
    see(operator)
    kept.story.sign(request, "bob")
    see(operator)
    inventory = parse_inventory(record(kept.world, request)["data"]["inventory"])
    assert {each.place.name for each in inventory} == {"payments", "recorded", "missed"}
    place = Place("", "v1", "configmaps", "payments", "missed")
    real = kept.world.get("configmaps", "missed", namespace="payments")
    assert is_vouched(inventory, place, real)
    assert not is_vouched(inventory, place, {**real, "data": {"a": "forged"}})

    assert kept.story.delete().allowed
    terminate(kept)
    kept.delete("recorded", by=COLLECTOR)
    block(kept, operator)
    see(operator, after=SOON)
    operator.look(operator.losses)
    kept.world.delete("namespaces", "payments")
    for _ in range(2):
        see(operator, after=MINUTE)
        operator.look(operator.losses)
    lost = parse(record(kept.world, request)["data"]["lost"])
    assert (lost[0], lost[1].startswith("perhaps Secrets")) == ("configmaps payments/missed", True)
    assert "configmaps payments/missed" in parse_retention(see(operator)["kept"]).lost


def test_backups_skip_entries_and_caches_can_skip_copies_of_helms_records(kept):
    kept.create("release", "secrets", data={"a": "b"}, labels={"owner": "helm"})
    kept.create("key", "secrets", data={"a": "b"})
    for name in ("release", "key"):
        kept.delete(name, "secrets")
    stored = {
        plural: [each["metadata"]["labels"] for each in kept.world.listed(plural, namespace=STORE)]
        for plural in ("configmaps", "secrets")
    }
    assert {each["velero.io/exclude-from-backup"] for some in stored.values() for each in some} == {
        "true"
    }
    assert sorted(each.get("owner", "") for each in stored["secrets"]) == ["", "helm"]


def test_an_expired_body_is_deleted_although_it_has_lost_its_owner(kept, operator):
    kept.create("key", "secrets", data={"a": "b"})
    kept.delete("key", "secrets")
    [body] = kept.world.listed("secrets", namespace=STORE)
    kept.world.update(
        "secrets",
        body["metadata"]["name"],
        lambda each: each["metadata"].pop("ownerReferences"),
        namespace=STORE,
    )
    see(operator, after=8 * DAY)
    operator.look(operator.room)
    assert kept.world.listed("secrets", namespace=STORE) == []


def test_small_entries_are_limited_in_number():
    place = Place("", "v1", "configmaps", "shop", "a")
    entries = [(Entry(str(n), NOW, NOW, "UPDATE", place, size=50), "") for n in range(MOST_ENTRIES)]
    left = len(entries) - len(list(giving_way(entries, 1024 * 2**20)))
    assert MOST_ENTRIES // 2 - 5 <= left <= MOST_ENTRIES // 2


def test_a_deletion_that_was_recorded_whole_names_no_loss(kept, operator):
    kept.create(data={"a": "1"})
    request = ask(kept)
    see(operator)
    kept.story.sign(request, "bob")
    see(operator)
    assert kept.story.delete().allowed
    terminate(kept)
    kept.delete(by=FLUX)
    kept.world.delete("namespaces", "payments")
    see(operator)
    operator.look(operator.losses)
    assert record(kept.world, request)["data"]["lost"] == "[]"
