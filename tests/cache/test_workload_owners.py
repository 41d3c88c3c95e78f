"""Which workloads are deleted with an object, and how few owners are read to find out."""

from itertools import pairwise

import pytest

from countersign.api.types import GroupResource, Target
from countersign.cache.workload_owners import create_workload_owner_resolver, find_owned_workloads
from countersign.kube.api import ApiError
from countersign.kube.errors import CannotDecideError
from tests.cache._owner_chain import OwnershipGraph

DEPLOYMENTS = GroupResource("apps", "deployments")
TARGET = Target("example.com", "v1", "databases", "db", "shop", "Database/db")


async def list_owned(graph):
    workloads = [graph.object(name) for name in graph.owned_by if name.startswith("web")]
    found = await find_owned_workloads(graph.api, graph.read, TARGET, {DEPLOYMENTS: workloads})
    return [each.name for each in found]


async def test_direct_and_indirect_dependants_are_found_without_reading_the_target():
    graph = OwnershipGraph(
        web1="Database/db",
        web2="ConfigMap/between",
        ConfigMap_between="Database/db",
        web3="Database/other",
        web4="StatefulSet/set",
        web5="",
    )
    assert await list_owned(graph) == ["web1", "web2"]
    assert graph.reads == ["ConfigMap/between", "Database/other", "StatefulSet/set"]


@pytest.mark.parametrize(
    "between",
    [["Database/parts"], ["ConfigMap/a", "Database/parts", "ConfigMap/b"], ["StatefulSet/set"]],
)
async def test_search_passes_the_targets_own_kind_and_protected_kinds(between):
    graph = OwnershipGraph(**dict(pairwise(["web", *between, "Database/db"])))
    assert await list_owned(graph) == ["web"]


async def test_forbidden_kind_is_read_once():
    graph = OwnershipGraph(web1="ConfigMap/a", web2="ConfigMap/b", web3="Database/db")
    graph.secret.add("configmaps")
    assert await list_owned(graph) == ["web3"]
    assert graph.reads == ["ConfigMap/a"]


async def test_nothing_is_decided_while_an_owner_in_between_times_out():
    graph = OwnershipGraph(web1="ConfigMap/between", ConfigMap_between="Database/db")
    graph.busy.add("configmaps")
    with pytest.raises(CannotDecideError, match="an owner of web1 could not be read"):
        await list_owned(graph)


@pytest.mark.parametrize("status", [0, 429, 503])
async def test_nothing_is_decided_while_discovery_fails(status):
    graph = OwnershipGraph(web1="Database/db")
    graph.api.failing["GET", "/apis/example.com/v1"] = ApiError(status, "busy")
    with pytest.raises(CannotDecideError, match="an owner of web1 could not be read"):
        await list_owned(graph)


async def test_owner_of_a_kind_that_is_not_served_owns_nothing():
    graph = OwnershipGraph(web1="Uninstalled/old", web2="Database/db")
    assert await list_owned(graph) == ["web2"]


async def test_timeout_does_not_hide_the_other_owners_of_its_kind():
    graph = OwnershipGraph(web1="ConfigMap/a", web2="ConfigMap/b", ConfigMap_b="Database/db")
    resolver = create_workload_owner_resolver(graph.api, graph.read)
    graph.busy.add("configmaps")
    first = await resolver.find_owners(graph.object("web1"))
    graph.busy.clear()
    second = await resolver.find_owners(graph.object("web2"))
    assert first.unreadable == ("configmaps",)  # So the operator looks again within a minute.
    assert [owner.uid for owner in second.owners] == ["ConfigMap/b", "Database/db"]
