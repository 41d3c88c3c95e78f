"""Which owners of data the operator observes, and which of them it compiles into the webhook
configuration.
"""

import asyncio

import pytest

from countersign.api.data_owners import ObservedOwners
from countersign.api.types import GroupResource, Target
from countersign.cache.owners import OwnerResolver, trim_to_ownership_fields
from countersign.kube.cel import quote_string, quote_string_list
from countersign.operator.protection import observed_owners
from countersign.operator.protection.observed_owners import (
    MAX_OBJECTS_PER_KIND,
    OwnerTracker,
    group_data_owners_by_kind,
)
from tests.cache._owner_chain import OwnershipGraph
from tests.support.background import run_in_background
from tests.support.simulated_api import wait_until

DATABASES, CONFIG_MAPS, SETS = (
    GroupResource("example.com", "databases"),
    GroupResource("", "configmaps"),
    GroupResource("apps", "statefulsets"),
)


class OwnerTrackerHarness:
    def __init__(self, **owned_by):
        self.family = OwnershipGraph(**owned_by)
        self.woken = 0
        self.owners = OwnerTracker(
            lambda: OwnerResolver(self.family.api, self.family.read), self._wake
        )

    def _wake(self):
        self.woken += 1

    def get_condition(self):
        return self.owners.build_data_owners_known_condition(OwnerTrackerHarness().owners)

    async def send_pvc_events(self, *claims, event="ADDED"):
        for claim in claims:
            self.owners.handle_watch_event(event, self.family.object(claim))
        await self.owners.resolve_new_owners()
        return self.owners.observed


async def test_pvc_owners_are_tracked_by_kind_if_custom_resources_and_by_name_if_built_in():
    operator = OwnerTrackerHarness(
        claim1="StatefulSet/db",
        StatefulSet_db="Database/db",
        claim2="ConfigMap/owner",
        claim3="Pod/run",
        claim4="",
    )
    found = await operator.send_pvc_events("claim1", "claim2", "claim3", "claim4")
    assert found == ObservedOwners(
        frozenset({DATABASES}),
        frozenset({(SETS, "StatefulSet/db"), (CONFIG_MAPS, "ConfigMap/owner")}),
    )
    assert operator.woken == 1


async def test_known_pvc_owners_are_not_read_or_added_to_the_webhook_again():
    operator = OwnerTrackerHarness(
        claim1="Database/db", claim2="Database/db", claim3="Database/other"
    )
    await operator.send_pvc_events("claim1")
    await operator.send_pvc_events("claim1", "claim2", "claim3")
    await operator.send_pvc_events("claim1", event="DELETED")
    assert (operator.woken, operator.family.reads) == (1, ["Database/db", "Database/other"])


async def test_resync_keeps_owner_kinds_but_drops_objects_whose_pvcs_are_gone(monkeypatch):
    operator = OwnerTrackerHarness(claim1="Database/db", claim2="ConfigMap/owner")
    await operator.send_pvc_events("claim1", "claim2")
    await operator.send_pvc_events("claim1", "claim2", event="DELETED")
    monkeypatch.setattr(observed_owners, "_RESCAN_INTERVAL", 0.01)
    async with run_in_background(operator.owners.run()):
        await wait_until(lambda: operator.owners.observed == ObservedOwners(frozenset({DATABASES})))


async def test_resync_finds_an_owner_that_was_added_later(monkeypatch):
    operator = OwnerTrackerHarness(claim1="ConfigMap/owner")
    await operator.send_pvc_events("claim1")
    operator.family.owned_by["ConfigMap/owner"] = "Database/db"
    monkeypatch.setattr(observed_owners, "_RESCAN_INTERVAL", 0.01)
    async with run_in_background(operator.owners.run()):
        await wait_until(lambda: DATABASES in operator.owners.observed.kinds)


async def test_events_do_not_postpone_the_resync(monkeypatch):
    operator = OwnerTrackerHarness(claim1="ConfigMap/owner", busy="Pod/run")
    await operator.send_pvc_events("claim1")
    operator.family.owned_by["ConfigMap/owner"] = "Database/db"
    monkeypatch.setattr(observed_owners, "_RESCAN_INTERVAL", 0.5)
    async with run_in_background(operator.owners.run()), asyncio.timeout(30):
        while DATABASES not in operator.owners.observed.kinds:
            operator.owners.handle_watch_event("DELETED", operator.family.object("busy"))
            operator.owners.handle_watch_event("ADDED", operator.family.object("busy"))
            await asyncio.sleep(0)


@pytest.mark.parametrize(("length", "reason"), [(20, "Seen"), (21, "TooManyOwners")])
async def test_condition_names_a_pvc_or_workload_whose_chain_is_too_long(length, reason):
    chain = {f"ConfigMap_{number}": f"ConfigMap/{number + 1}" for number in range(1, length)}
    long = OwnerTrackerHarness(web="ConfigMap/1", **chain)
    await long.send_pvc_events("web")
    of_workloads = OwnerTrackerHarness().owners.build_data_owners_known_condition(long.owners)
    assert of_workloads == long.get_condition()
    assert (of_workloads.reason, "shop/web" in of_workloads.message) == (reason, length > 20)


async def test_resync_keeps_the_owners_above_one_that_times_out(monkeypatch):
    operator = OwnerTrackerHarness(claim1="Database/db", Database_db="ConfigMap/owner")
    before = await operator.send_pvc_events("claim1")
    assert (CONFIG_MAPS, "ConfigMap/owner") in before.objects
    operator.family.busy.add("databases")
    monkeypatch.setattr(observed_owners, "_RESCAN_INTERVAL", 0.01)
    monkeypatch.setattr(observed_owners, "_RESCAN_INTERVAL_AFTER_ERROR", 0.01)
    async with run_in_background(operator.owners.run()):
        await wait_until(
            lambda: operator.family.reads.count("Database/db") > 3 or operator.woken > 1
        )
        assert operator.owners.observed == before

        del operator.family.owned_by["Database/db"]
        operator.family.busy.clear()
        await wait_until(lambda: not operator.owners.observed.objects)


async def test_unreadable_owner_kind_is_reported_in_a_condition():
    operator = OwnerTrackerHarness(claim1="Database/db")
    assert operator.get_condition().holds
    operator.family.secret = {"databases"}
    assert (await operator.send_pvc_events("claim1")).kinds == {DATABASES}, (
        "itself it is held all the same"
    )
    told = operator.get_condition()
    assert (told.holds, told.reason) == (False, "NotReadable")
    assert "databases.example.com" in told.message


@pytest.mark.parametrize(
    ("count", "whole"), [(MAX_OBJECTS_PER_KIND, False), (MAX_OBJECTS_PER_KIND + 1, True)]
)
def test_too_many_pvc_owners_of_one_kind_make_the_webhook_match_the_whole_kind(count, whole):
    crowd = [
        Target("apps", "v1", "statefulsets", "x", "shop", f"set-{number}")
        for number in range(count)
    ]
    single = Target("", "v1", "configmaps", "x", "shop", "map-1")
    found = group_data_owners_by_kind([*crowd, single])
    assert (SETS in found.kinds, len(found.objects)) == (
        whole,
        1 if whole else MAX_OBJECTS_PER_KIND + 1,
    )
    assert (CONFIG_MAPS, "map-1") in found.objects


async def test_pvc_owners_of_already_protected_kinds_get_no_extra_webhook_rule():
    operator = OwnerTrackerHarness(claim="Database/db")
    operator.owners = OwnerTracker(
        lambda: OwnerResolver(operator.family.api, operator.family.read), list, {DATABASES}
    )
    assert await operator.send_pvc_events("claim") == ObservedOwners()


def test_kinds_that_own_only_workloads_are_marked():
    apps = GroupResource("example.com", "apps")
    of_data = ObservedOwners(frozenset({DATABASES}), frozenset({(CONFIG_MAPS, "1")}))
    of_workloads = ObservedOwners(frozenset({DATABASES, apps}), frozenset({(CONFIG_MAPS, "2")}))
    assert of_data.add_workload_owners(of_workloads) == ObservedOwners(
        frozenset({DATABASES, apps}),
        frozenset({(CONFIG_MAPS, "1"), (CONFIG_MAPS, "2")}),
        kinds_without_data=frozenset({apps}),
    )


def test_namespace_and_pvc_with_the_same_name_are_tracked_separately():
    operator = OwnerTrackerHarness(shop="Database/db")
    claim = operator.family.object("shop", namespace="")
    operator.owners.handle_watch_event("ADDED", claim)
    elsewhere = {"metadata": {"name": "shop", "namespace": "other", "uid": "another"}}
    operator.owners.handle_watch_event("DELETED", elsewhere)
    assert list(operator.owners._owned.values()) == [trim_to_ownership_fields(claim)]


@pytest.mark.parametrize(
    "padding",
    [
        " ".join(f"ConfigMap/{number}" for number in range(5000)),
        f"ConfigMap/{'x' * 200_000}",
    ],
    ids=["many", "long"],
)
@pytest.mark.parametrize("padded", ["claim1", "Database_db"])
async def test_padded_owner_references_are_reported_and_not_cached(padded, padding):
    owned_by = {"claim1": "Database/db", "Database_db": ""}
    owned_by[padded] += f" {padding}"
    operator = OwnerTrackerHarness(**owned_by)
    assert DATABASES in (await operator.send_pvc_events("claim1")).kinds
    assert len(repr((operator.owners._owned, operator.owners._ancestry._known))) < 20_000
    assert not operator.get_condition().holds


@pytest.mark.parametrize("is_false_first", [True, False])
async def test_false_owner_with_the_same_uid_does_not_hide_the_real_one(is_false_first):
    operator = OwnerTrackerHarness(real="ConfigMap/owner", false="Database/any")
    operator.family.secret = {"databases"}  # so that the claim cannot be checked
    claims = [operator.family.object("real"), operator.family.object("false")]
    claims[1]["metadata"]["ownerReferences"][0]["uid"] = "ConfigMap/owner"
    for claim in reversed(claims) if is_false_first else claims:
        operator.owners.handle_watch_event("ADDED", claim)
        await operator.owners.resolve_new_owners()
    assert (CONFIG_MAPS, "ConfigMap/owner") in operator.owners.observed.objects


@pytest.mark.parametrize("falsehood", [{"kind": "Secret"}, {"kind": "Pod"}, {"apiVersion": "v0"}])
@pytest.mark.parametrize("dependent", ["claim", "Database/db"])
async def test_false_reference_does_not_hide_the_next_one_of_the_same_object(dependent, falsehood):
    operator = OwnerTrackerHarness(claim="Database/db", Database_db="ConfigMap/owner")
    build_honest_object = operator.family.object

    def build_object(uid, **fields):
        document = build_honest_object(uid, **fields)
        references = document["metadata"]["ownerReferences"]
        if uid == dependent:
            references.insert(0, references[0] | falsehood)
        return document

    operator.family.object = build_object
    assert (CONFIG_MAPS, "ConfigMap/owner") in (await operator.send_pvc_events("claim")).objects


@pytest.mark.parametrize("letter", ["a", "😀"])
def test_long_uids_make_the_webhook_match_only_their_own_kind_as_a_whole(letter):
    count = 20_000 // len(quote_string(letter * 200))
    false = [
        Target("", "v1", "secrets", "x", "tenant", f"{number}{letter * 200}")
        for number in range(count)
    ]
    real = Target("", "v1", "configmaps", "x", "shop", "map-1")
    assert group_data_owners_by_kind([*false, real]) == ObservedOwners(
        frozenset({false[0].kind}), frozenset({(CONFIG_MAPS, "map-1")})
    )


def test_uids_of_all_kinds_together_are_limited():
    owners = [
        Target("example.k8s.io", "v1", f"kind{number % 20}", "x", "tenant", f"{number:036}")
        for number in range(20 * MAX_OBJECTS_PER_KIND)
    ]
    found = group_data_owners_by_kind(owners)
    assert 0 < len(quote_string_list(uid for _, uid in found.objects)) < 20_000
    assert all(
        each.kind in found.kinds or (each.kind, each.uid) in found.objects for each in owners
    )
