"""Which workloads are deleted with an object, and how few owners are read to find out."""

from countersign.api.types import GroupResource, Target
from countersign.cache.workload_owners import create_workload_owner_resolver, find_owned_workloads
from tests.cache._owner_chain import OwnershipGraph

DEPLOYMENTS = GroupResource("apps", "deployments")
TARGET = Target("example.com", "v1", "databases", "db", "shop", "Database/db")


async def list_owned(graph):
    workloads = [graph.object(name) for name in graph.owned_by if name.startswith("web")]
    resolver = create_workload_owner_resolver(graph.api, graph.read, [TARGET.kind])
    found = await find_owned_workloads(TARGET, {DEPLOYMENTS: workloads}, resolver)
    return [each.name for each in found]


async def test_direct_and_indirect_dependants_are_found_without_reading_the_targets_kind():
    graph = OwnershipGraph(
        web1="Database/db",
        web2="ConfigMap/between",
        ConfigMap_between="Database/db",
        web3="Database/other",
        web4="StatefulSet/set",
        web5="",
    )
    assert await list_owned(graph) == ["web1", "web2"]
    assert graph.reads == ["ConfigMap/between"]


async def test_unreadable_kind_is_read_once():
    graph = OwnershipGraph(web1="ConfigMap/a", web2="ConfigMap/b", web3="Database/db")
    graph.secret.add("configmaps")
    assert await list_owned(graph) == ["web3"]
    assert graph.reads == ["ConfigMap/a"]
