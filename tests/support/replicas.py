"""Whole reviews against the world: a replica of the webhook's service, and the people of the
story.
"""

import asyncio
from collections.abc import Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from copy import deepcopy
from datetime import timedelta
from functools import cached_property, partial
from typing import Any, TypeVar

from countersign.app.webhook_wiring import WebhookAdapters, build_webhook_services
from countersign.cache.live_read import ApiLiveLook
from countersign.decision.request import Operation, Request, UserInfo
from countersign.decision.response import Answer
from countersign.features.authorizer.authorize import Authorizing
from countersign.features.authorizer.metrics import AccessCounters
from countersign.features.authorizer.webhook_wiring import build_authorizer
from countersign.kube.errors import UnableError
from countersign.rbac.cache import RightsBook
from countersign.rbac.evaluate import Rbac, RbacRequest
from countersign.signatures.ssh_signature import APPROVE, CONFIRM, REJECT
from countersign.webhook.change_request_client import ApiRequests
from countersign.webhook.metrics import PrometheusMetrics
from tests.support.memory_log import MemoryDecisionLog
from tests.support.objects import KIRO, key_of, user
from tests.support.permissions import allows
from tests.support.settings import make_settings
from tests.support.signing import Key
from tests.support.world import HandClock, Json, Memory, MemoryApi, World

T = TypeVar("T")
_LOOP = asyncio.Runner()


def at_once(steps: Coroutine[Any, Any, T]) -> T:
    """The result of a coroutine; also of one that is asked for while another runs."""
    if asyncio._get_running_loop() is None:
        return _LOOP.run(steps)
    with ThreadPoolExecutor(1) as another:
        return another.submit(asyncio.run, steps).result()


class Told:
    """A port as it is, which says what was asked of it.

    It fails where it is told to, and lets something happen before it answers.
    """

    def __init__(self, port: object, clock: HandClock) -> None:
        self._port, self._clock = port, clock
        self.broken, self.lost = "", ""
        """What fails: at once, or after it was done."""
        self.seconds = 0.0
        self.meanwhile: Callable[[str], object] = lambda _: None
        self.asked: list[tuple[str, Any]] = []

    def __getattr__(self, name: str) -> Any:
        real = getattr(self._port, name)

        async def told(about: object, *, timeout: float) -> Any:
            self.asked.append((name, about))
            self.meanwhile(name)
            self._clock.waited += min(self.seconds, timeout)
            if name == self.broken or self.seconds > timeout:
                raise UnableError(f"told to fail at {name}")
            answer = await real(about, timeout=timeout)
            if name == self.lost:
                raise UnableError(f"told to lose the answer of {name}")
            return answer

        return told


class ListingWatches:
    """The `Watches` port over a world. Instead of watching, it lists whenever it is checked."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.fault = ""
        self._listeners: dict[str, Any] = {}
        self._listed: dict[str, list[Json]] = {}

    @property
    def faults(self) -> dict[str, str]:
        return dict.fromkeys(self._listeners, self.fault) if self.fault else {}

    def follow(self, path: str, listener: Any) -> None:
        self._listeners[path] = listener

    def check(self, paths: Any) -> None:
        if self.fault:
            raise UnableError(self.fault)
        for path in paths:
            before, now = self._listed.get(path, []), deepcopy(list(self.world.within(path)))
            self._listed[path] = now
            for event, documents, but in (("DELETED", before, now), ("ADDED", now, before)):
                for document in documents:
                    if document not in but:
                        self._listeners[path](event, document)


def answer_access_review(world: World, review: Json) -> Json:
    """What RBAC answers to a SubjectAccessReview."""
    spec = review["spec"]
    asked = spec["resourceAttributes"]
    resource = "/".join(asked[part] for part in ("resource", "subresource") if part in asked)
    rbac = Rbac(*RightsBook(ListingWatches(world)).known())
    request = RbacRequest(
        asked["verb"], asked.get("group", ""), resource, asked.get("namespace", "")
    )
    return {"status": {"allowed": allows(rbac.grants([spec["user"]], spec["groups"]), request)}}


class Replica:
    """One process of the webhook, connected by app/webhook_wiring.py to a world in memory.

    `settings` change the product's defaults. The history is off unless they turn it on: with it, an
    approved deletion waits for an operator.
    """

    def __init__(self, world: World, **settings: Any) -> None:
        self.api = api = MemoryApi(world=world)
        api.answers["subjectaccessreviews"] = partial(answer_access_review, world)
        self.state, self.clock = Memory(world), HandClock(world)
        self.metrics = PrometheusMetrics(version="0")
        self.live = Told(ApiLiveLook(api, self.state.snapshot), self.clock)
        self.log = MemoryDecisionLog(replica="a", clock=self.clock)
        self.requests = Told(ApiRequests(api, lambda: self.log.position), self.clock)
        self.rights = ListingWatches(world)
        self.services = build_webhook_services(
            make_settings(**{"history": False, "max_open_requests": 20, **settings}),
            WebhookAdapters(
                api=api,
                clock=self.clock,
                watches=self.rights,
                state=self.state,
                live=self.live,
                requests=self.requests,
                log=self.log,
                metrics=self.metrics,
            ),
        )
        self.review = self.services.review

    @cached_property
    def authorizing(self) -> Authorizing:
        """The service behind /authorize."""
        return build_authorizer(self.services.context, AccessCounters(self.metrics.registry))

    def ask(self, request: Request, *, seconds: float = 8.0, rules: bool = False) -> Answer:
        return at_once(
            self.review.review(request, deadline=self.clock.monotonic() + seconds, rules=rules)
        )


class Story:
    """kiro, run by alice, wants to delete; bob and carol can sign.

    One replica, and more by `replica()`.
    """

    def __init__(self) -> None:
        self.world = World()
        self.main = self.replica()
        self.world.create(
            "protectedenvironments",
            "default",
            spec={"protectFrom": "Agents", "namespaces": {"exclude": ["kube-system"]}},
        )
        self.agent("kiro")
        for name in ("alice", "bob", "carol"):
            self.reviewer(name)
        self.namespace("payments")

    def replica(self, **settings: Any) -> Replica:
        return Replica(self.world, **settings)

    # ── what there is ──

    def agent(
        self,
        name: str,
        *,
        sponsors: tuple[str, ...] = ("alice",),
        subjects: list[Json] | None = None,
    ) -> UserInfo:
        named = [{"kind": "ServiceAccount", "namespace": "agents", "name": name}]
        self.world.create(
            "agentidentities",
            name,
            spec={"sponsors": list(sponsors), "subjects": subjects or named},
        )
        return user(
            f"system:serviceaccount:agents:{name}", "system:serviceaccounts", "system:authenticated"
        )

    def reviewer(self, name: str, **spec: Any) -> None:
        self.world.create("reviewers", name, spec=reviewer_spec(name, **spec))

    def environment(self, name: str, **spec: Any) -> None:
        self.world.create("protectedenvironments", name, spec={"protectFrom": "Agents", **spec})

    def namespace(self, name: str, *, claims: int = 0, balancers: int = 0, **marks: Any) -> None:
        self.world.create("namespaces", name, **marks)
        for index in range(claims):
            self.world.create("persistentvolumeclaims", f"data-{index}", namespace=name, spec={})
        for index in range(balancers):
            self.world.create(
                "services", f"lb-{index}", namespace=name, spec={"type": "LoadBalancer"}
            )

    def change(self, plural: str, name: str, **spec: Any) -> None:
        """Write members of a setting's spec behind the webhook's back."""
        self.world.update(plural, name, lambda document: document["spec"].update(spec))

    # ── what people and agents do ──

    def delete(
        self,
        name: str = "payments",
        *,
        by: UserInfo | None = None,
        at: Replica | None = None,
        dry_run: bool = False,
    ) -> Answer:
        return (at or self.main).ask(
            self.world.deletion(by or KIRO_USER, "namespaces", name, dry_run=dry_run)
        )

    def sign(
        self,
        request: str,
        by: str = "bob",
        *,
        verdict: str = "Approve",
        creator: UserInfo | None = None,
        key: Key | None = None,
        text: str | None = None,
        at: Replica | None = None,
        comment: str = "",
        dry_run: bool = False,
    ) -> Answer:
        """Bring an Approval; it is stored if the webhook lets it."""
        stored = self.world.get("changerequests", request)
        statement = text if text is not None else (stored["spec"]["statement"] if stored else "")
        signature = (key or key_of(by)).sign(
            statement.encode(), {"Approve": APPROVE, "Confirm": CONFIRM}.get(verdict, REJECT)
        )
        name = f"{request}-{by}-{len(self.world.listed('approvals'))}"[-253:]
        spec = {
            "changeRequest": request,
            "reviewer": by,
            "decision": verdict,
            "comment": comment,
            "signature": signature,
        }
        new = {"metadata": {"name": name}, "spec": spec}
        creator = creator or user(f"{by}@example.com")
        asked = self.world.review(
            creator, Operation.CREATE, "approvals", name, new=new, dry_run=dry_run
        )
        answer = (at or self.main).ask(asked)
        if answer.allowed and not dry_run:
            self.world.create("approvals", name, spec=spec)
        return answer

    def write(
        self,
        plural: str,
        name: str,
        change: Callable[[Json], None] | Json | None,
        *,
        by: UserInfo,
        at: Replica | None = None,
        generate: bool = False,
    ) -> Answer:
        """Create (a spec), update (a function on the document) or delete (None) a setting; it is
        done if the webhook lets it.
        """
        replica = at or self.main
        if change is None:
            answer = replica.ask(self.world.deletion(by, plural, name))
            if answer.allowed:
                self.world.delete(plural, name)
        elif isinstance(change, dict):
            metadata = {"name": name, **({"generateName": name[:-2]} if generate else {})}
            new = {"metadata": metadata, "spec": change}
            answer = replica.ask(
                self.world.review(by, Operation.CREATE, plural, "" if generate else name, new=new)
            )
            if answer.allowed:
                self.world.create(plural, name, spec=change)
        else:
            old = self.world.get(plural, name)
            new_document = self.world.get(plural, name)
            assert old is not None
            assert new_document is not None
            change(new_document)
            answer = replica.ask(
                self.world.review(by, Operation.UPDATE, plural, name, old=old, new=new_document)
            )
            if answer.allowed:
                self.world.update(plural, name, change)
        return answer

    def wait(self, span: timedelta) -> None:
        self.world.now += span


KIRO_USER = user(KIRO, "system:serviceaccounts", "system:authenticated")


def reviewer_spec(name: str, *, keys: list[Json] | None = None, **spec: Any) -> Json:
    own = [{"name": "main", "publicKey": key_of(name).public_key}]
    return {"usernames": [f"{name}@example.com"], "keys": own if keys is None else keys, **spec}


def cause(answer: Answer, name: str) -> str:
    return dict(answer.causes).get(name, "")


def request_in(answer: Answer) -> str:
    """The name of the change request that a refusal tells."""
    kind, _, name = cause(answer, "changeRequest").partition("/")
    assert kind == "changerequests.kube-countersign.dev", f"{answer.reason}: {answer.message}"
    return name
