"""The summary of what a deletion would destroy, which a reviewer can read without any permission in
the target's namespace.
"""

from functools import partial

import pytest

from countersign.api.sentences import render_deletion_loss_lines
from countersign.api.status_types import LossList
from countersign.api.types import Target
from countersign.cache.live_read import ApiLiveReader
from countersign.kube.api import ApiError
from countersign.operator.change_request.impact import ImpactAnalyzer
from tests.support.world import InMemoryCluster, MemoryApi

PAYMENTS = Target("", "v1", "namespaces", "payments")


@pytest.fixture
def world():
    return InMemoryCluster()


def build_impact_analyzer(world):
    api = MemoryApi(world=world)
    return ImpactAnalyzer(api, ApiLiveReader(api, world.snapshot))


def create_pvc(world, name, size="", namespace="payments", volume="", **metadata):
    status = {"phase": "Bound", "capacity": {"storage": size}} if size else {"phase": "Pending"}
    spec = {"resources": {"requests": {"storage": size or "999Ti"}}, "volumeName": volume}
    world.create(
        "persistentvolumeclaims", name, namespace=namespace, spec=spec, status=status, **metadata
    )


async def loss_lines(world, target):
    return tuple(
        render_deletion_loss_lines(
            await build_impact_analyzer(world).describe_permanent_data_losses(target)
        )
    )


async def test_deletion_impact_counts_the_recreatable_objects_of_a_namespace(world):
    for number in range(41):
        world.create("pods", f"web-{number}", namespace="payments")
    world.put("/apis/apps/v1/namespaces/payments/deployments/web", {"metadata": {}})
    assert await build_impact_analyzer(world).count_contained_objects(PAYMENTS) == {
        "pods": 41,
        "deployments": 1,
    }
    assert (
        await build_impact_analyzer(world).count_contained_objects(
            Target("", "v1", "persistentvolumes", "pv")
        )
        == {}
    )


async def test_namespaces_data_owners_are_counted_unless_they_cannot_be_listed(world):
    for namespace in ("payments", "shop"):
        world.create("helmreleases", "db", namespace=namespace)
        world.create("applications", "web", namespace=namespace)
    api = MemoryApi(world=world)
    applications = "/apis/argoproj.io/v1/namespaces/payments/applications"
    api.failing["GET", applications] = ApiError(403, "forbidden")
    analyzer = ImpactAnalyzer(api, ApiLiveReader(api, world.snapshot))
    assert await analyzer.count_contained_objects(PAYMENTS) == {
        "helmreleases.helm.toolkit.fluxcd.io": 1
    }


async def test_impact_of_deleting_a_namespace_lists_its_pvcs_and_load_balancers(world):
    create_pvc(world, "cache", "500M")
    create_pvc(world, "data", "10Gi")
    create_pvc(world, "new")
    create_pvc(world, "data", "9Ti", namespace="shop")
    world.create("services", "inside", namespace="payments", spec={"type": "ClusterIP"})
    for name, ingress in {
        "api": [{"hostname": "a.example.com"}],
        "new": [],
        "web": [{"ip": "203.0.113.7"}, {"ip": "2001:db8::7"}],
    }.items():
        status = {"loadBalancer": {"ingress": ingress}}
        world.create(
            "services", name, namespace="payments", spec={"type": "LoadBalancer"}, status=status
        )
    assert await loss_lines(world, PAYMENTS) == (
        "claim payments/data, 10Gi",
        "claim payments/cache, 500M",
        "claim payments/new, no volume yet",
        "load balancer payments/web, 203.0.113.7 and 2001:db8::7",
        "load balancer payments/api, a.example.com",
        "load balancer payments/new, no address yet",
    )


async def test_impact_of_deleting_a_service_lists_its_load_balancer(world):
    status = {"loadBalancer": {"ingress": [{"ip": "203.0.113.7"}]}}
    world.create(
        "services", "web", namespace="payments", spec={"type": "LoadBalancer"}, status=status
    )
    world.create("services", "inside", namespace="payments", spec={"type": "ClusterIP"})
    web, inside, gone = (
        Target("", "v1", "services", name, "payments") for name in ("web", "inside", "gone")
    )
    assert await loss_lines(world, web) == ("load balancer payments/web, 203.0.113.7",)
    assert await loss_lines(world, inside) == await loss_lines(world, gone) == ()
    live = ApiLiveReader(MemoryApi(world=world), world.snapshot)
    assert [
        (await live.count_losses(each, timeout=5)).load_balancers for each in (web, inside)
    ] == [
        1,
        None,
    ]


async def test_truncated_deletion_impact_still_lists_the_largest_pvc_and_load_balancers(world):
    for number in range(16):
        create_pvc(world, f"a-{number:02}")
    create_pvc(world, "zz-ledger", "1Gi")
    world.create("services", "web", namespace="payments", spec={"type": "LoadBalancer"})
    found = await loss_lines(world, PAYMENTS)
    assert found[0] == "claim payments/zz-ledger, 1Gi"
    assert found[-2:] == ("and 7 more claims", "load balancer payments/web, no address yet")
    assert len(found) == 12


@pytest.mark.parametrize(
    ("smaller", "larger"),
    [
        ("900Mi", "1Gi"),
        ("1G", "1Gi"),
        ("999999", "1M"),
        ("1.5Gi", "1600Mi"),
        ("9e3", "10k"),
        ("2Pi", "3E"),
        ("odd", "1"),
    ],
)
async def test_pvc_sizes_are_sorted_as_kubernetes_quantities(world, smaller, larger):
    create_pvc(world, "a", smaller)
    create_pvc(world, "b", larger)
    assert (await loss_lines(world, PAYMENTS))[0] == f"claim payments/b, {larger}"


async def test_impact_of_deleting_a_pvc_or_volume_lists_the_object_itself(world):
    create_pvc(world, "data", "10Gi")
    spec = {"capacity": {"storage": "10Gi"}, "claimRef": {"namespace": "payments", "name": "data"}}
    world.create("persistentvolumes", "pvc-1f", spec=spec)
    world.create("persistentvolumes", "spare", spec={"capacity": {"storage": "1Gi"}})
    forged = {"namespace": "payments", "name": "x, 1Ki\nOutcome: Approved"}
    world.create(
        "persistentvolumes", "forged", spec={"capacity": {"storage": "1Gi"}, "claimRef": forged}
    )
    see = partial(loss_lines, world)
    assert await see(Target("", "v1", "persistentvolumeclaims", "data", "payments")) == (
        "claim payments/data, 10Gi",
    )
    assert await see(Target("", "v1", "persistentvolumes", "pvc-1f")) == (
        "volume pvc-1f of claim payments/data, 10Gi",
    )
    assert await see(Target("", "v1", "persistentvolumes", "spare")) == ("volume spare, 1Gi",)
    assert await see(Target("", "v1", "persistentvolumes", "forged")) == ("volume forged, 1Gi",)
    assert await see(Target("", "v1", "persistentvolumes", "gone")) == ()


async def test_deletion_impact_says_that_the_disk_stays_if_the_reclaim_policy_is_retain(world):
    """The PVC is still deleted, so whoever needs the data has to find the volume."""
    for name, policy in {"kept": "Retain", "lost": "Delete"}.items():
        create_pvc(world, name, "1Gi", volume=f"pv-{name}")
        world.create(
            "persistentvolumes",
            f"pv-{name}",
            spec={"capacity": {"storage": "1Gi"}, "persistentVolumeReclaimPolicy": policy},
        )
    create_pvc(world, "new", volume="pv-kept")
    create_pvc(world, "unseen", "1Gi", volume="pv-unseen")
    see = partial(loss_lines, world)
    assert await see(PAYMENTS) == (
        "claim payments/kept, 1Gi, but its disk stays (Retain)",
        "claim payments/lost, 1Gi",
        "claim payments/unseen, 1Gi",
        "claim payments/new, no volume yet",
    )
    assert await see(Target("", "v1", "persistentvolumeclaims", "kept", "payments")) == (
        "claim payments/kept, 1Gi, but its disk stays (Retain)",
    )
    assert await see(Target("", "v1", "persistentvolumes", "pv-kept")) == (
        "volume pv-kept, 1Gi, but its disk stays (Retain)",
    )


async def test_impact_of_deleting_an_owner_of_pvcs_lists_only_the_pvcs_that_it_owns(world):
    create_pvc(world, "data-db-0", "10Gi", labels={"cluster-name": "db"})
    create_pvc(world, "other", "20Gi")
    assert await loss_lines(
        world, Target("acid.zalan.do", "v1", "postgresqls", "db", "payments", "u")
    ) == ("claim payments/data-db-0, 10Gi",)


async def test_impact_of_deleting_a_crd_lists_no_lost_data_and_needs_no_api_call(world):
    api = MemoryApi(world=world)
    target = Target(
        "apiextensions.k8s.io", "v1", "customresourcedefinitions", "clusters.postgresql.cnpg.io"
    )
    assert (
        await ImpactAnalyzer(
            api, ApiLiveReader(api, world.snapshot)
        ).describe_permanent_data_losses(target)
        == LossList()
    )
    assert api.calls == []
