"""Contract tests for CachedState, LiveReader and ChangeRequestStore. `AdapterContractTests` runs
against the real adapters, both on a simulated API server and on a real cluster.
"""

import asyncio
import secrets
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager
from dataclasses import replace
from datetime import timedelta
from typing import Any, Self

from countersign.api.dependents import Dependents
from countersign.api.types import Change, ChangeRequest, Losses, Meta, Target
from countersign.cache.informer import Informer, WatchedState
from countersign.cache.live_read import ApiLiveReader
from countersign.cache.store import ClusterCache
from countersign.cache.views import LiveReadQuery
from countersign.decision.snapshot import Snapshot
from countersign.kube.client import KubernetesApi
from countersign.kube.clock import SystemClock
from countersign.signatures.statement import (
    compute_act_digest,
    list_request_names,
    render_text_to_sign,
)
from countersign.webhook.change_request_client import ApiChangeRequestStore
from tests.support.objects import NOW, build_change_request
from tests.support.simulated_api import wait_until
from tests.support.world import InMemoryCluster, Json

Changing = Callable[[Json], None]


class AdaptersUnderTest:
    """The real adapters on top of an API client, with methods that change the cluster directly."""

    def __init__(
        self,
        api: KubernetesApi,
        *,
        world: InMemoryCluster,
        stale_after: float = 30.0,
        name: str = "prod-eu-1",
    ) -> None:
        self.world = world
        self.watches = Informer(api, SystemClock(), stale_after=stale_after)
        self.state = WatchedState(self.watches, ClusterCache(name))
        self.live = ApiLiveReader(api, self.state.snapshot)
        self.requests = ApiChangeRequestStore(api, lambda: "webhook-a/p1:0:0")

    async def create_object(
        self, plural: str, name: str, *, namespace: str = "", **parts: Any
    ) -> None:
        self.world.create(plural, name, namespace=namespace, **parts)

    async def update_object(
        self, plural: str, name: str, change: Changing, *, namespace: str = ""
    ) -> None:
        self.world.update(plural, name, change, namespace=namespace)

    async def remove(self, plural: str, name: str, *, namespace: str = "") -> None:
        self.world.delete(plural, name, namespace=namespace)

    async def sign(self, request: str) -> None:
        """Stores an Approval for that change request."""
        spec = {
            "changeRequest": request,
            "reviewer": "bob",
            "decision": "Approve",
            "signature": "any",
        }
        await self.create_object("approvals", f"{request}-{secrets.token_hex(3)}"[-253:], spec=spec)

    async def wait_for_snapshot(self, predicate: Callable[[Snapshot], bool]) -> Snapshot:
        """Returns the cache's snapshot as soon as it satisfies the predicate. Raises TimeoutError."""
        await wait_until(lambda: predicate(self.state.snapshot()))
        return self.state.snapshot()

    @asynccontextmanager
    async def running(self) -> AsyncIterator[Self]:
        """Runs the watches during the block. They are synced before the block begins."""
        following = asyncio.create_task(self.watches.run())
        try:
            await wait_until(
                lambda: len(self.watches.synced_paths) == len(ClusterCache.list_cached_resources())
            )
            yield self
        finally:
            following.cancel()
            await asyncio.gather(following, return_exceptions=True)


ENVIRONMENT: Mapping[str, Any] = {
    "protectFrom": "Agents",
    "namespaces": {"selector": {"matchLabels": {"contract": "none"}}},
}
IDENTITY: Mapping[str, Any] = {
    "sponsors": ["alice"],
    "subjects": [{"kind": "User", "name": "contract-agent"}],
}


def build_unique_name(prefix: str) -> str:
    return f"{prefix}-{secrets.token_hex(4)}"


async def create_change_request(site: AdaptersUnderTest, **fields: Any) -> ChangeRequest:
    """Creates a change request that is unique to this test, through the ChangeRequestStore.

    It is for a new namespace, because nobody can approve the deletion of one that does not exist.
    """
    name = build_unique_name("contract")
    await site.create_object("namespaces", name)
    snapshot = await site.wait_for_snapshot(lambda seen: name in seen.namespaces)
    namespace = snapshot.namespaces[name]
    draft = build_change_request(
        cluster=snapshot.cluster,
        target=Target("", "v1", "namespaces", name, "", namespace.meta.uid),
        change=Change(old=namespace.digest),
        expires_at=NOW + timedelta(days=36500),
        **fields,
    )
    request = replace(draft, meta=Meta(next(list_request_names(draft))))
    assert await site.requests.create(request, timeout=5)
    return request


async def wait_for_value[T](read: Callable[[], Awaitable[T]], wanted: T) -> None:
    """Waits until `read` returns the wanted value, because the API server's cache sees a write only
    a moment later. Raises TimeoutError.
    """
    async with asyncio.timeout(60):
        while await read() != wanted:  # noqa: ASYNC110  # there is no local event to wait for, so we poll
            await asyncio.sleep(0.01)


def is_same_request(stored: ChangeRequest | None, written: ChangeRequest) -> bool:
    """Compares two requests, ignoring what the API server and the operator add. For example, an
    approved request whose target is gone becomes Executed.
    """
    return (
        stored is not None
        and replace(stored, meta=written.meta, executed=False, expiry_reason="", expired_at=None)
        == written
    )


class AdapterContractTests:
    """The contract tests. Subclasses provide the `site` fixture."""

    # ── ChangeRequestStore ──

    async def test_creating_the_same_change_request_twice_stores_it_once(
        self, site: AdaptersUnderTest
    ) -> None:
        request = await create_change_request(site)
        assert await site.requests.create(request, timeout=5) is False
        found = await site.requests.get(request.meta.name, timeout=5)
        assert is_same_request(found, request)
        assert found is not None
        assert found.meta.created is not None
        assert render_text_to_sign(found) == request.statement

    async def test_second_change_request_with_the_same_name_does_not_overwrite_the_first(
        self, site: AdaptersUnderTest
    ) -> None:
        request = await create_change_request(site)
        other = replace(request, round=7)
        assert (
            await site.requests.create(
                replace(other, statement=render_text_to_sign(other)), timeout=5
            )
            is False
        )
        assert is_same_request(await site.requests.get(request.meta.name, timeout=5), request)

    async def test_reading_a_missing_change_request_returns_none(
        self, site: AdaptersUnderTest
    ) -> None:
        assert (
            await site.requests.get(build_unique_name("delete-namespace-none"), timeout=5) is None
        )

    # ── CachedState ──

    async def test_cache_reflects_created_updated_and_deleted_objects(
        self, site: AdaptersUnderTest
    ) -> None:
        name = build_unique_name("contract")
        await site.create_object("protectedenvironments", name, spec=ENVIRONMENT)
        snapshot = await site.wait_for_snapshot(lambda seen: name in seen.environments)
        assert snapshot.environments[name].approvals.required == 1
        await site.update_object(
            "protectedenvironments", name, lambda doc: doc["spec"].update(approvals={"required": 2})
        )
        changed = await site.wait_for_snapshot(
            lambda seen: seen.environments[name].approvals.required == 2
        )
        assert (
            changed.environments[name].meta.generation
            > snapshot.environments[name].meta.generation - 1
        )
        await site.remove("protectedenvironments", name)
        await site.wait_for_snapshot(lambda seen: name not in seen.environments)

    async def test_agent_is_recognised_as_soon_as_its_agent_identity_is_cached(
        self, site: AdaptersUnderTest
    ) -> None:
        name = build_unique_name("contract")
        spec = {**IDENTITY, "subjects": [{"kind": "User", "name": name}]}
        await site.create_object("agentidentities", name, spec=spec)
        snapshot = await site.wait_for_snapshot(lambda seen: name in seen.identities)
        assert type(snapshot.directory.identify_username(name)).__name__ == "Agent"
        await site.remove("agentidentities", name)
        snapshot = await site.wait_for_snapshot(lambda seen: name not in seen.identities)
        assert type(snapshot.directory.identify_username(name)).__name__ == "Human"

    async def test_cached_namespaces_have_the_labels_that_environments_select_by(
        self, site: AdaptersUnderTest
    ) -> None:
        name, key = build_unique_name("contract"), build_unique_name("team")
        await site.create_object(
            "namespaces", name, labels={key: "a", "other": "x"}, annotations={"other": "x"}
        )
        await site.wait_for_snapshot(lambda seen: name in seen.namespaces)
        await site.create_object(
            "protectedenvironments",
            name,
            spec={**ENVIRONMENT, "namespaces": {"selector": {"matchLabels": {key: "a"}}}},
        )
        await site.wait_for_snapshot(lambda seen: seen.namespaces[name].labels.get(key) == "a")
        await site.update_object(
            "namespaces", name, lambda doc: doc["metadata"]["labels"].update({key: "b"})
        )
        snapshot = await site.wait_for_snapshot(
            lambda seen: seen.namespaces[name].labels.get(key) == "b"
        )
        assert snapshot.namespaces[name].meta.uid
        assert "other" not in {
            **snapshot.namespaces[name].labels,
            **snapshot.namespaces[name].annotations,
        }
        await site.remove("protectedenvironments", name)
        await site.remove("namespaces", name)

    async def test_cache_indexes_change_requests_by_change_digest_and_approvals_by_request_name(
        self, site: AdaptersUnderTest
    ) -> None:
        first = await create_change_request(site)
        second = replace(first, round=2)
        second = replace(
            second,
            statement=render_text_to_sign(second),
            meta=Meta(next(list_request_names(second))),
        )
        assert await site.requests.create(second, timeout=5)
        await site.sign(second.meta.name)
        act = compute_act_digest(first)
        snapshot = await site.wait_for_snapshot(
            lambda seen: (
                len(seen.rounds.get(act, ())) == 2
                and len(seen.approvals.get(second.meta.name, ())) == 1
            )
        )
        assert {each.round for each in snapshot.rounds[act]} == {1, 2}
        assert is_same_request(
            replace(snapshot.requests[second.meta.name], statement=second.statement), second
        )
        assert tuple(snapshot.approvals.get(first.meta.name, ())) == ()

    # ── LiveReader ──

    async def test_live_read_returns_the_requested_objects(self, site: AdaptersUnderTest) -> None:
        request, space = await create_change_request(site), build_unique_name("contract")
        await site.sign(request.meta.name)
        await site.create_object("namespaces", space, labels={"team": "a"})
        missing = build_unique_name("delete-namespace-none")
        look = await site.live.read_live(
            LiveReadQuery((request.meta.name, missing), namespace=space), timeout=5
        )
        assert is_same_request(look.snapshot.requests[request.meta.name], request)
        assert missing not in look.snapshot.requests
        assert [
            is_same_request(each, request)
            for each in look.snapshot.rounds[compute_act_digest(request)]
        ] == [True]
        assert len(look.snapshot.approvals[request.meta.name]) == 1
        assert tuple(look.snapshot.approvals.get(missing, ())) == ()
        assert look.snapshot.namespaces[space].labels.get("team") == "a"
        assert look.losses == {}
        await site.remove("namespaces", space)

    async def test_live_read_sees_custom_resources_that_were_just_written(
        self, site: AdaptersUnderTest
    ) -> None:
        name = build_unique_name("contract")
        await site.create_object("protectedenvironments", name, spec=ENVIRONMENT)
        assert name in (await site.live.read_live(LiveReadQuery(), timeout=5)).snapshot.environments
        await site.update_object(
            "protectedenvironments", name, lambda doc: doc["spec"].update(approvals={"required": 2})
        )
        assert (await site.live.read_live(LiveReadQuery(), timeout=5)).snapshot.environments[
            name
        ].approvals.required == 2
        await site.remove("protectedenvironments", name)
        assert (
            name
            not in (await site.live.read_live(LiveReadQuery(), timeout=5)).snapshot.environments
        )

    async def test_live_read_of_a_deleted_namespace_finds_nothing(
        self, site: AdaptersUnderTest
    ) -> None:
        name = build_unique_name("none")
        look = await site.live.read_live(LiveReadQuery(namespace=name), timeout=5)
        assert name not in look.snapshot.namespaces

    async def test_full_live_read_includes_every_change_request(
        self, site: AdaptersUnderTest
    ) -> None:
        requests = [await create_change_request(site) for _ in range(2)]
        await site.sign(requests[1].meta.name)
        snapshot = (await site.live.read_live(LiveReadQuery(all_requests=True), timeout=5)).snapshot
        for request in requests:
            assert is_same_request(snapshot.requests[request.meta.name], request)
            assert len(snapshot.rounds[compute_act_digest(request)]) == 1
        assert len(snapshot.approvals[requests[1].meta.name]) == 1

    async def test_live_read_counts_what_a_deletion_would_destroy(
        self, site: AdaptersUnderTest
    ) -> None:
        space = build_unique_name("contract")
        await site.create_object("namespaces", space)
        target = Target("", "v1", "namespaces", space)
        assert await site.live.count_losses(target, timeout=5) == Losses(
            0, 0, dependents=Dependents()
        )
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
        await site.create_object("persistentvolumeclaims", "data", namespace=space, spec=claim)
        await site.create_object(
            "services",
            "lb",
            namespace=space,
            spec={"type": "LoadBalancer", "ports": [{"port": 80}]},
        )
        for name in ("inner", "other"):
            await site.create_object(
                "services",
                name,
                namespace=space,
                spec={"type": "ClusterIP", "ports": [{"port": 80}]},
            )

        async def count_and_list() -> tuple[object, ...]:
            losses = await site.live.count_losses(target, timeout=5)
            names = [each.name for each in (losses.dependents or Dependents()).listed]
            return losses.volumes, losses.load_balancers, names

        await wait_for_value(count_and_list, (1, 1, ["data"]))
        counted = await site.live.count_losses(target, timeout=5)
        assert (
            await site.live.read_live(LiveReadQuery(namespace=space, losses=(target,)), timeout=5)
        ).losses == {target: counted}
        assert await site.live.count_losses(
            Target("", "v1", "persistentvolumes", "any"), timeout=5
        ) == Losses(volumes=1)
        assert await site.live.count_losses(
            Target("x.io", "v1", "things", "any", space), timeout=5
        ) == Losses(volumes=0, dependents=Dependents())
        await site.remove("namespaces", space)

    async def test_live_read_names_the_pvcs_of_a_deletion(self, site: AdaptersUnderTest) -> None:
        space = build_unique_name("contract")
        await site.create_object("namespaces", space)
        assert await site.live.list_pvc_names(space, timeout=5) == ()
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
        for name in ("data-db-0", "data-db-1"):
            await site.create_object("persistentvolumeclaims", name, namespace=space, spec=claim)
        assert sorted(await site.live.list_pvc_names(space, timeout=5)) == [
            "data-db-0",
            "data-db-1",
        ]
        await site.remove("namespaces", space)

    async def test_targets_are_found_by_their_resource_and_name(
        self, site: AdaptersUnderTest
    ) -> None:
        space = build_unique_name("contract")
        await site.create_object("namespaces", space)
        found = await site.live.read_target(Target("", "v1", "namespaces", space), timeout=5)
        assert found is not None
        assert found["metadata"]["name"] == space
        assert (
            await site.live.read_target(
                Target("", "v1", "persistentvolumeclaims", "none", space), timeout=5
            )
            is None
        )
        assert (
            await site.live.read_target(
                Target("", "v1", "namespaces", f"{space}/status"), timeout=5
            )
            is None
        )
        await site.remove("namespaces", space)
