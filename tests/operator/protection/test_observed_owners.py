"""What the operator sees to own data, and what of it is compiled."""

import pytest

from countersign.api.data_owners import Observed
from countersign.api.types import GroupResource, Target
from countersign.cache.owners import Ancestry
from countersign.operator.protection import observed_owners
from countersign.operator.protection.observed_owners import MOST, DataOwners, compiled
from tests.cache._owner_chain import Family
from tests.support.background import running
from tests.support.objects import environment
from tests.support.simulated_api import until

DATABASES, CONFIG_MAPS, SETS = (
    GroupResource("example.com", "databases"),
    GroupResource("", "configmaps"),
    GroupResource("apps", "statefulsets"),
)


class Operator:
    def __init__(self, **owned_by):
        self.family = Family(**owned_by)
        self.woken = 0
        self.owners = DataOwners(lambda: Ancestry(self.family.api, self.family.read), self._wake)

    def _wake(self):
        self.woken += 1

    async def hears(self, *claims, event="ADDED"):
        for claim in claims:
            self.owners.hear(event, self.family.object(claim))
        await self.owners.look()
        return self.owners.observed


async def test_custom_kinds_as_a_whole_and_single_objects_of_everyday_ones():
    operator = Operator(
        claim1="StatefulSet/db",
        StatefulSet_db="Database/db",
        claim2="ConfigMap/owner",
        claim3="Pod/run",
        claim4="",
    )
    found = await operator.hears("claim1", "claim2", "claim3", "claim4")
    assert found == Observed(
        frozenset({DATABASES}),
        frozenset({(SETS, "StatefulSet/db"), (CONFIG_MAPS, "ConfigMap/owner")}),
    )
    assert operator.woken == 1


async def test_only_news_is_read_and_compiled():
    operator = Operator(claim1="Database/db", claim2="Database/db", claim3="Database/other")
    await operator.hears("claim1")
    await operator.hears("claim1", "claim2", "claim3")
    await operator.hears("claim1", event="DELETED")
    assert (operator.woken, operator.family.reads) == (1, ["Database/db", "Database/other"])


async def test_a_kind_stays_when_its_last_object_is_gone_and_objects_go(monkeypatch):
    operator = Operator(claim1="Database/db", claim2="ConfigMap/owner")
    await operator.hears("claim1", "claim2")
    await operator.hears("claim1", "claim2", event="DELETED")
    monkeypatch.setattr(observed_owners, "_AFRESH", 0.01)
    async with running(operator.owners.run()):
        await until(lambda: operator.owners.observed == Observed(frozenset({DATABASES})))


async def test_an_owner_that_came_later_is_found_by_looking_afresh(monkeypatch):
    operator = Operator(claim1="ConfigMap/owner")
    await operator.hears("claim1")
    operator.family.owned_by["ConfigMap/owner"] = "Database/db"
    monkeypatch.setattr(observed_owners, "_AFRESH", 0.01)
    async with running(operator.owners.run()):
        await until(lambda: DATABASES in operator.owners.observed.kinds)


async def test_what_cannot_be_read_is_told():
    operator = Operator(claim1="Database/db")
    assert operator.owners.condition(environment()).holds
    operator.family.secret = {"databases"}
    assert (await operator.hears("claim1")).kinds == {DATABASES}, "itself it is held all the same"
    told = operator.owners.condition(environment())
    assert (told.holds, told.reason) == (False, "NotReadable")
    assert "databases.example.com" in told.message


@pytest.mark.parametrize(("count", "whole"), [(MOST, False), (MOST + 1, True)])
def test_past_a_bound_a_kind_is_asked_about_as_a_whole(count, whole):
    crowd = [
        Target("apps", "v1", "statefulsets", "x", "shop", f"set-{number}")
        for number in range(count)
    ]
    single = Target("", "v1", "configmaps", "x", "shop", "map-1")
    found = compiled([*crowd, single])
    assert (SETS in found.kinds, len(found.objects)) == (whole, 1 if whole else MOST + 1)
    assert (CONFIG_MAPS, "map-1") in found.objects


def test_what_is_guarded_anyhow_is_left_out():
    claim, cluster = (
        Target("", "v1", "persistentvolumeclaims", "x", "shop", "1"),
        Target("postgresql.cnpg.io", "v1", "clusters", "x", "shop", "2"),
    )
    assert compiled([claim, cluster]) == Observed()


def test_a_namespace_is_no_claim_of_that_name():
    operator = Operator(shop="Database/db")
    claim = operator.family.object("shop", namespace="")
    operator.owners.hear("ADDED", claim)
    elsewhere = {"metadata": {"name": "shop", "namespace": "other"}}
    operator.owners.hear("DELETED", elsewhere)
    assert list(operator.owners._owned) == ["/shop"]
