"""What State, LiveLook and Requests promise: `Ports` is run against the real adapters on a
simulated API server, and on a real cluster.
"""

import asyncio
import secrets
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager
from dataclasses import replace
from datetime import timedelta
from typing import Any, Self, TypeVar

from countersign.api.types import Change, ChangeRequest, Losses, Meta, Target
from countersign.cache.informer import Informer, WatchedState
from countersign.cache.live_read import ApiLiveLook
from countersign.cache.store import ClusterStore
from countersign.cache.views import Question
from countersign.decision.snapshot import Snapshot
from countersign.kube.client import KubernetesApi
from countersign.kube.clock import SystemClock
from countersign.signatures.statement import act_of, names_of, render
from countersign.webhook.change_request_client import ApiRequests
from tests.support.objects import NOW, change_request
from tests.support.simulated_api import until
from tests.support.world import Json, World

Changing = Callable[[Json], None]
T = TypeVar("T")


class Site:
    """The real adapters over an `Api`, and a hand that changes the world behind it."""

    def __init__(
        self,
        api: KubernetesApi,
        *,
        world: World,
        stale_after: float = 30.0,
        name: str = "prod-eu-1",
    ) -> None:
        self.world = world
        self.watches = Informer(api, SystemClock(), stale_after=stale_after)
        self.state = WatchedState(self.watches, ClusterStore(name))
        self.live = ApiLiveLook(api, self.state.snapshot)
        self.requests = ApiRequests(api, lambda: "webhook-a/p1:0:0")

    async def make(self, plural: str, name: str, *, namespace: str = "", **parts: Any) -> None:
        self.world.create(plural, name, namespace=namespace, **parts)

    async def change(
        self, plural: str, name: str, change: Changing, *, namespace: str = ""
    ) -> None:
        self.world.update(plural, name, change, namespace=namespace)

    async def remove(self, plural: str, name: str, *, namespace: str = "") -> None:
        self.world.delete(plural, name, namespace=namespace)

    async def sign(self, request: str) -> None:
        """Have an Approval of that change request stored."""
        spec = {
            "changeRequest": request,
            "reviewer": "bob",
            "decision": "Approve",
            "signature": "any",
        }
        await self.make("approvals", f"{request}-{secrets.token_hex(3)}"[-253:], spec=spec)

    async def seen(self, holds: Callable[[Snapshot], bool]) -> Snapshot:
        """The state, as soon as it shows what was done. Raises TimeoutError."""
        await until(lambda: holds(self.state.snapshot()))
        return self.state.snapshot()

    @asynccontextmanager
    async def running(self) -> AsyncIterator[Self]:
        """The watches follow the cluster; synced before the block begins."""
        following = asyncio.create_task(self.watches.run())
        try:
            await until(lambda: len(self.watches.ages()) == len(ClusterStore.plurals()))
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


def unique(word: str) -> str:
    return f"{word}-{secrets.token_hex(4)}"


async def new_request(site: Site, **fields: Any) -> ChangeRequest:
    """A change request of this test's own, written through the port."""
    snapshot = await site.seen(lambda _: True)
    uid = secrets.token_hex(8)
    draft = change_request(
        cluster=snapshot.cluster,
        target=Target("", "v1", "namespaces", "contract", "", uid),
        change=Change(old=f"sha256:{secrets.token_hex(32)}"),
        expires_at=NOW + timedelta(days=36500),
        **fields,
    )
    request = replace(draft, meta=Meta(next(names_of(draft))))
    assert await site.requests.create(request, timeout=5)
    return request


async def shown(read: Callable[[], Awaitable[T]], wanted: T) -> None:
    """By the API server's cache, which hears of a write a moment later. Raises TimeoutError."""
    async with asyncio.timeout(5):
        while await read() != wanted:  # noqa: ASYNC110  # what is waited for is far from any event of ours
            await asyncio.sleep(0.01)


def same(found: ChangeRequest | None, written: ChangeRequest) -> bool:
    """But for what the API server adds, and the operator: once signed, a request whose target is
    gone counts as executed.
    """
    return (
        found is not None
        and replace(found, meta=written.meta, executed=False, expired_as="", expired_at=None)
        == written
    )


class Ports:
    """The suite; `site` is a fixture."""

    # ── Requests ──

    async def test_a_request_is_written_once(self, site: Site) -> None:
        request = await new_request(site)
        assert await site.requests.create(request, timeout=5) is False
        found = await site.requests.get(request.meta.name, timeout=5)
        assert same(found, request)
        assert found is not None
        assert found.meta.created is not None
        assert render(found) == request.statement

    async def test_the_first_of_two_contents_stays(self, site: Site) -> None:
        request = await new_request(site)
        other = replace(request, round=7)
        assert (
            await site.requests.create(replace(other, statement=render(other)), timeout=5) is False
        )
        assert same(await site.requests.get(request.meta.name, timeout=5), request)

    async def test_a_request_that_is_not_there(self, site: Site) -> None:
        assert await site.requests.get(unique("delete-namespace-none"), timeout=5) is None

    # ── State ──

    async def test_the_state_hears_of_what_is_made_changed_and_removed(self, site: Site) -> None:
        name = unique("contract")
        await site.make("protectedenvironments", name, spec=ENVIRONMENT)
        snapshot = await site.seen(lambda seen: name in seen.environments)
        assert snapshot.environments[name].approvals.required == 1
        await site.change(
            "protectedenvironments", name, lambda doc: doc["spec"].update(approvals={"required": 2})
        )
        changed = await site.seen(lambda seen: seen.environments[name].approvals.required == 2)
        assert (
            changed.environments[name].meta.generation
            > snapshot.environments[name].meta.generation - 1
        )
        await site.remove("protectedenvironments", name)
        await site.seen(lambda seen: name not in seen.environments)

    async def test_an_agent_is_recognised_as_soon_as_it_is_seen(self, site: Site) -> None:
        name = unique("contract")
        spec = {**IDENTITY, "subjects": [{"kind": "User", "name": name}]}
        await site.make("agentidentities", name, spec=spec)
        snapshot = await site.seen(lambda seen: name in seen.identities)
        assert type(snapshot.directory.named(name)).__name__ == "Agent"
        await site.remove("agentidentities", name)
        snapshot = await site.seen(lambda seen: name not in seen.identities)
        assert type(snapshot.directory.named(name)).__name__ == "Human"

    async def test_namespaces_with_the_labels_that_environments_select_by(self, site: Site) -> None:
        name, key = unique("contract"), unique("team")
        await site.make(
            "namespaces", name, labels={key: "a", "other": "x"}, annotations={"other": "x"}
        )
        await site.seen(lambda seen: name in seen.namespaces)
        await site.make(
            "protectedenvironments",
            name,
            spec={**ENVIRONMENT, "namespaces": {"selector": {"matchLabels": {key: "a"}}}},
        )
        await site.seen(lambda seen: seen.namespaces[name].labels.get(key) == "a")
        await site.change(
            "namespaces", name, lambda doc: doc["metadata"]["labels"].update({key: "b"})
        )
        snapshot = await site.seen(lambda seen: seen.namespaces[name].labels.get(key) == "b")
        assert snapshot.namespaces[name].meta.uid
        assert "other" not in {
            **snapshot.namespaces[name].labels,
            **snapshot.namespaces[name].annotations,
        }
        await site.remove("protectedenvironments", name)
        await site.remove("namespaces", name)

    async def test_rounds_and_approvals_are_found_by_act_and_request(self, site: Site) -> None:
        first = await new_request(site)
        second = replace(first, round=2)
        second = replace(second, statement=render(second), meta=Meta(next(names_of(second))))
        assert await site.requests.create(second, timeout=5)
        await site.sign(second.meta.name)
        act = act_of(first)
        snapshot = await site.seen(
            lambda seen: (
                len(seen.rounds.get(act, ())) == 2
                and len(seen.approvals.get(second.meta.name, ())) == 1
            )
        )
        assert {each.round for each in snapshot.rounds[act]} == {1, 2}
        assert same(
            replace(snapshot.requests[second.meta.name], statement=second.statement), second
        )
        assert tuple(snapshot.approvals.get(first.meta.name, ())) == ()

    # ── LiveLook ──

    async def test_a_look_reads_what_was_asked_for(self, site: Site) -> None:
        request, space = await new_request(site), unique("contract")
        await site.sign(request.meta.name)
        await site.make("namespaces", space, labels={"team": "a"})
        missing = unique("delete-namespace-none")
        look = await site.live.look(Question((request.meta.name, missing), space), timeout=5)
        assert same(look.snapshot.requests[request.meta.name], request)
        assert missing not in look.snapshot.requests
        assert [same(each, request) for each in look.snapshot.rounds[act_of(request)]] == [True]
        assert len(look.snapshot.approvals[request.meta.name]) == 1
        assert tuple(look.snapshot.approvals.get(missing, ())) == ()
        assert look.namespace is not None
        assert look.namespace.labels.get("team") == "a"
        assert look.snapshot.namespaces[space] == look.namespace
        assert look.losses == {}
        await site.remove("namespaces", space)

    async def test_a_look_sees_settings_that_were_written_just_before(self, site: Site) -> None:
        name = unique("contract")
        await site.make("protectedenvironments", name, spec=ENVIRONMENT)
        assert name in (await site.live.look(Question(), timeout=5)).snapshot.environments
        await site.change(
            "protectedenvironments", name, lambda doc: doc["spec"].update(approvals={"required": 2})
        )
        assert (await site.live.look(Question(), timeout=5)).snapshot.environments[
            name
        ].approvals.required == 2
        await site.remove("protectedenvironments", name)
        assert name not in (await site.live.look(Question(), timeout=5)).snapshot.environments

    async def test_a_look_at_a_namespace_that_is_gone(self, site: Site) -> None:
        look = await site.live.look(Question(namespace=unique("none")), timeout=5)
        assert look.namespace is None

    async def test_a_look_at_everything_has_every_request(self, site: Site) -> None:
        requests = [await new_request(site) for _ in range(2)]
        await site.sign(requests[1].meta.name)
        snapshot = (await site.live.look(Question(all_requests=True), timeout=5)).snapshot
        for request in requests:
            assert same(snapshot.requests[request.meta.name], request)
            assert len(snapshot.rounds[act_of(request)]) == 1
        assert len(snapshot.approvals[requests[1].meta.name]) == 1

    async def test_losses_are_counted(self, site: Site) -> None:
        space = unique("contract")
        await site.make("namespaces", space)
        target = Target("", "v1", "namespaces", space)
        assert await site.live.losses(target, timeout=5) == Losses(0, 0)
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
        await site.make("persistentvolumeclaims", "data", namespace=space, spec=claim)
        await site.make(
            "services",
            "lb",
            namespace=space,
            spec={"type": "LoadBalancer", "ports": [{"port": 80}]},
        )
        for name in ("inner", "other"):
            await site.make(
                "services",
                name,
                namespace=space,
                spec={"type": "ClusterIP", "ports": [{"port": 80}]},
            )
        await shown(lambda: site.live.losses(target, timeout=5), Losses(1, 1))
        assert (
            await site.live.look(Question(namespace=space, losses=(target,)), timeout=5)
        ).losses == {target: Losses(1, 1)}
        assert await site.live.losses(
            Target("", "v1", "persistentvolumes", "any"), timeout=5
        ) == Losses(volumes=1)
        assert await site.live.losses(
            Target("x.io", "v1", "things", "any", space), timeout=5
        ) == Losses(volumes=0)
        await site.remove("namespaces", space)

    async def test_claims_are_named(self, site: Site) -> None:
        space = unique("contract")
        await site.make("namespaces", space)
        assert await site.live.claims(space, timeout=5) == ()
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
        for name in ("data-db-0", "data-db-1"):
            await site.make("persistentvolumeclaims", name, namespace=space, spec=claim)
        assert sorted(await site.live.claims(space, timeout=5)) == ["data-db-0", "data-db-1"]
        await site.remove("namespaces", space)

    async def test_targets_are_found_by_what_they_are(self, site: Site) -> None:
        space = unique("contract")
        await site.make("namespaces", space)
        found = await site.live.target(Target("", "v1", "namespaces", space), timeout=5)
        assert found is not None
        assert found["metadata"]["name"] == space
        assert (
            await site.live.target(
                Target("", "v1", "persistentvolumeclaims", "none", space), timeout=5
            )
            is None
        )
        assert (
            await site.live.target(Target("", "v1", "namespaces", f"{space}/status"), timeout=5)
            is None
        )
        await site.remove("namespaces", space)
