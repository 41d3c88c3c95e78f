"""Tests for finding the PVCs that are deleted with an object: cache/owners.py."""

import pytest

from countersign.api.dependents import Dependents
from countersign.api.types import Losses, Target
from countersign.cache.owners import OwnerResolver, find_owned_pvcs
from tests.cache._owner_chain import OwnershipGraph


async def test_pvcs_are_found_through_a_chain_of_owner_references():
    family = OwnershipGraph(
        claim1="StatefulSet/db",
        claim2="StatefulSet/db",
        claim3="StatefulSet/other",
        claim4="",
        StatefulSet_db="Database/db",
    )
    for uid in ("StatefulSet/db", "Database/db"):
        found = await family.count_losses(uid)
        assert (found.volumes, found.pvcs) == (2, ("claim1", "claim2"))
    assert await family.count_losses("Database/none") == Losses(volumes=0, dependents=Dependents())


@pytest.mark.parametrize("kind", ["Queue", "queue"])
async def test_kind_that_joins_a_known_group_is_found(kind):
    """The operator keeps its resolver for ten minutes."""
    family = OwnershipGraph(claim1="Database/db", claim2=f"{kind}/jobs")
    resolver = OwnerResolver(family.api, family.read)
    await resolver.find_owners(family.object("claim1"))
    queues = {"kind": "Queue", "name": "queues", "namespaced": True}
    family.api.world.put("/apis/example.com/v1", {"resources": [queues]})
    chain = await resolver.find_owners(family.object("claim2"))
    assert ([owner.resource for owner in chain.owners], chain.unreadable) == (["queues"], ())


async def test_openshift_project_is_treated_as_the_namespace_of_the_same_name():
    """OpenShift also serves each namespace as a Project, with the same UID."""
    project = Target("project.openshift.io", "v1", "projects", "shop", "", "the-uid")
    home = {"metadata": {"name": "shop", "uid": "the-uid"}}
    claim = {"metadata": {"name": "data", "namespace": "shop", "uid": "another"}}
    family = OwnershipGraph()
    losses = await find_owned_pvcs(project, [home], [claim], OwnerResolver(family.api, family.read))
    assert (losses.volumes, losses.pvcs, losses.namespaces) == (1, ("shop/data",), ("shop",))


async def test_each_owner_is_read_once():
    family = OwnershipGraph(
        claim1="StatefulSet/db",
        claim2="StatefulSet/db",
        StatefulSet_db="Database/db",
        Database_db="StatefulSet/db",
    )
    assert (await family.count_losses("Database/db")).volumes == 2
    assert sorted(family.reads) == ["Database/db", "StatefulSet/db"]


async def test_pvc_owned_by_a_pod_does_not_count_as_data_lost_in_a_deletion():
    family = OwnershipGraph(claim1="Pod/run", Pod_run="StatefulSet/db")
    assert await family.count_losses("StatefulSet/db") == Losses(volumes=0, dependents=Dependents())


@pytest.mark.parametrize("owner", ["Database/db", "Unserved/x"])
async def test_pvc_whose_owner_cannot_be_read_is_assumed_to_be_lost_in_the_deletion(owner):
    family = OwnershipGraph(claim1=owner)
    family.secret = {"databases"}
    assert (await family.count_losses("StatefulSet/other")).volumes == 1


@pytest.mark.parametrize(
    "version", ["v1%2Fconfigmaps", "v1?limit=1", "../v1", "apps/v1/deployments", ""]
)
async def test_owner_api_version_cannot_inject_a_request_path(version):
    """Anybody can write an ownerReference, and a path in it would make the operator read a whole
    collection into memory.
    """
    family = OwnershipGraph()
    reference = {"apiVersion": version, "kind": "ConfigMap", "name": "x", "uid": "u"}
    above = await OwnerResolver(family.api, family.read).find_owners(
        {"metadata": {"ownerReferences": [reference]}}
    )
    assert above.unreadable == (f"ConfigMap of {version} (not an API version)",)


@pytest.mark.parametrize(
    ("version", "kind", "resources"),
    [
        ("example.com/v1", "database", ["databases"]),
        ("/v1", "ConfigMap", ["configmaps"]),
        ("v1", "pod", []),
    ],
)
async def test_owner_is_read_as_the_garbage_collector_reads_it(version, kind, resources):
    family = OwnershipGraph()
    reference = {"apiVersion": version, "kind": kind, "name": "x", "uid": "u"}
    above = await OwnerResolver(family.api, family.read).find_owners(
        {"metadata": {"ownerReferences": [reference]}}
    )
    assert [owner.resource for owner in above.owners] == resources
    assert not above.unreadable


async def test_owner_reference_to_a_deleted_object_is_ignored():
    family = OwnershipGraph(claim1="Database/db")
    family.object = lambda *_, **__: {"metadata": {"uid": "another of that name"}}
    above = await OwnerResolver(family.api, family.read).find_owners(
        OwnershipGraph(claim1="Database/db").object("claim1")
    )
    assert (above.owners, above.unreadable) == ((), ())


async def test_long_owner_chain_is_followed_for_at_most_20_steps():
    line = {f"ConfigMap_{number}": f"ConfigMap/{number + 1}" for number in range(100)}
    family = OwnershipGraph(claim1="ConfigMap/0", **line)
    assert (await family.count_losses("Database/other")).volumes == 1
    assert len(family.reads) == 20


async def test_deleting_a_cluster_scoped_owner_counts_the_pvcs_in_the_namespaces_it_owns():
    family = OwnershipGraph(shop="Team/a", claim1="", other="")
    found = await family.count_losses(
        "Team/a", kind="teams.example.com", namespaces=("shop", "other")
    )
    assert (found.volumes, found.pvcs) == (1, ("shop/claim1",))
    del family.owned_by["claim1"]
    assert (
        await family.count_losses("Team/a", kind="teams.example.com", namespaces=("shop",))
    ).volumes is None, "but no claim: held all the same"
    assert (
        await family.count_losses("Team/b", kind="teams.example.com", namespaces=("shop",))
    ).volumes == 0


async def test_deleting_a_database_counts_the_pvcs_that_its_operator_links_to_it_by_label():
    family = OwnershipGraph(claim1="", claim2="")
    target = Target("acid.zalan.do", "v1", "postgresqls", "db", "shop", "u")
    claims = [
        family.object("claim1", labels={"cluster-name": "db"}),
        family.object("claim2", labels={"cluster-name": "other"}),
    ]
    found = await find_owned_pvcs(target, (), claims, OwnerResolver(family.api, family.read))
    assert (found.volumes, found.pvcs) == (1, ("claim1",))
    assert (
        await find_owned_pvcs(target, (), claims[1:], OwnerResolver(family.api, family.read))
    ).volumes is None, "there may be others"


@pytest.mark.parametrize("owner", ["Team/b", "Unserved/x"])
@pytest.mark.parametrize("owned", ["claim1", "shop"])
async def test_unreadable_owner_protects_a_cluster_scoped_target_but_gives_it_no_pvc(owned, owner):
    family = OwnershipGraph(**{"claim1": "", owned: owner})
    family.secret = {"teams"}
    found = await family.count_losses("Team/a", kind="teams.example.com", namespaces=("shop",))
    assert (found.volumes, found.pvcs, found.namespaces) == (None, (), ("shop",))


@pytest.mark.parametrize(
    "owners",
    [
        "Team/a",
        "ConfigMap/between Team/b",
        "Database/slow",
        " ".join([*(f"Team/{number}" for number in range(20)), "Team/a"]),
    ],
)
async def test_cluster_scoped_target_has_the_pvcs_that_are_or_may_yet_be_proven_its_own(owners):
    family = OwnershipGraph(claim1=owners, ConfigMap_between="Team/a")
    family.secret = {"teams"}
    family.busy = {"databases"}
    found = await family.count_losses("Team/a", kind="teams.example.com", namespaces=("shop",))
    assert found.pvcs == ("shop/claim1",)


async def test_owned_namespace_is_a_dependent_so_that_reviewers_see_it():
    graph = OwnershipGraph(shop="Team/a", billing="Team/a", other="Team/b")
    one, both = [
        await graph.count_losses("Team/a", kind="teams.example.com", namespaces=names)
        for names in (["shop", "other"], ["shop", "billing"])
    ]
    assert [(each.resource, each.name) for each in one.dependents.listed] == [
        ("namespaces", "shop")
    ]
    assert both.exceed(one)
