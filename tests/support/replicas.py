"""Runs complete admission reviews on an in-memory cluster, with a webhook replica and a standard
set of users.
"""

import asyncio
from collections.abc import Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from copy import deepcopy
from datetime import timedelta
from functools import cached_property, partial
from typing import Any

from countersign.api.names import ANNOTATION_WITHDRAWN
from countersign.app.webhook_wiring import WebhookAdapters, build_webhook_services
from countersign.cache.live_read import ApiLiveReader
from countersign.decision.request import Operation, Request, UserInfo
from countersign.decision.response import AdmissionAnswer
from countersign.features.authorizer.authorize import AuthorizationService
from countersign.features.authorizer.metrics import AuthorizerMetrics
from countersign.features.authorizer.webhook_wiring import build_authorizer
from countersign.kube.errors import CannotDecideError
from countersign.rbac.cache import RbacCache
from countersign.rbac.evaluate import Rbac, RbacRequest
from countersign.signatures.ssh_signature import APPROVE, CONFIRM, REJECT
from countersign.webhook.change_request_client import ApiChangeRequestStore
from countersign.webhook.metrics import PrometheusMetrics
from tests.support.memory_log import MemoryDecisionLog
from tests.support.objects import KIRO, build_user_info, get_software_key
from tests.support.permissions import is_allowed_by_rbac
from tests.support.settings import make_settings
from tests.support.signing import Key
from tests.support.world import FreezableCache, InMemoryCluster, Json, ManualClock, MemoryApi

_LOOP = asyncio.Runner()


def run_sync[T](coroutine: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine and returns its result, even if another coroutine is already running."""
    if asyncio._get_running_loop() is None:
        return _LOOP.run(coroutine)
    with ThreadPoolExecutor(1) as another:
        return another.submit(asyncio.run, coroutine).result()


class FaultInjectingProxy:
    """Wraps an adapter and records its calls.

    Tests can make a call fail, or run a callback before it returns.
    """

    def __init__(self, port: object, clock: ManualClock) -> None:
        self._port, self._clock = port, clock
        self.broken, self.lost = "", ""
        """The name of the method that fails before it runs (`broken`), or after it has run
        (`lost`).
        """
        self.seconds = 0.0
        self.meanwhile: Callable[[str], object] = lambda _: None
        self.asked: list[tuple[str, Any]] = []

    def __getattr__(self, name: str) -> Any:
        real = getattr(self._port, name)

        async def call_with_faults(*about: object, timeout: float) -> Any:
            self.asked.append((name, next(iter(about), None)))
            self.meanwhile(name)
            self._clock.waited += min(self.seconds, timeout)
            if name == self.broken or self.seconds > timeout:
                raise CannotDecideError(f"told to fail at {name}")
            answer = await real(*about, timeout=timeout)
            if name == self.lost:
                raise CannotDecideError(f"told to lose the answer of {name}")
            return answer

        return call_with_faults


class ListingWatches:
    """The `Watches` port over a world. Instead of watching, it lists whenever it is checked."""

    def __init__(self, world: InMemoryCluster) -> None:
        self.world = world
        self.fault = ""
        self._listeners: dict[str, Any] = {}
        self._listed: dict[str, list[Json]] = {}

    @property
    def watch_errors_by_path(self) -> dict[str, str]:
        return dict.fromkeys(self._listeners, self.fault) if self.fault else {}

    def add_listener(self, path: str, listener: Any, **_: object) -> None:
        self._listeners[path] = listener

    def check(self, paths: Any) -> None:
        if self.fault:
            raise CannotDecideError(self.fault)
        for path in paths:
            before, now = (
                self._listed.get(path, []),
                deepcopy(list(self.world.list_collection(path))),
            )
            self._listed[path] = now
            for event, documents, but in (("DELETED", before, now), ("ADDED", now, before)):
                for document in documents:
                    if document not in but:
                        self._listeners[path](event, document)


def answer_access_review(world: InMemoryCluster, review: Json) -> Json:
    """What RBAC answers to a SubjectAccessReview."""
    spec = review["spec"]
    asked = spec["resourceAttributes"]
    resource = "/".join(asked[part] for part in ("resource", "subresource") if part in asked)
    rbac = Rbac(*RbacCache(ListingWatches(world)).get_roles_and_bindings())
    request = RbacRequest(
        asked["verb"],
        asked.get("group", ""),
        resource,
        asked.get("namespace", ""),
        asked.get("name", ""),
    )
    return {
        "status": {
            "allowed": is_allowed_by_rbac(rbac.list_grants([spec["user"]], spec["groups"]), request)
        }
    }


class WebhookReplica:
    """One process of the webhook, connected by app/webhook_wiring.py to a world in memory.

    `settings` change the product's defaults. The history is off unless they turn it on: with it, an
    approved deletion waits for an operator.
    """

    def __init__(self, world: InMemoryCluster, **settings: Any) -> None:
        self.api = api = MemoryApi(world=world)
        api.answers["subjectaccessreviews"] = partial(answer_access_review, world)
        self.state, self.clock = FreezableCache(world), ManualClock(world)
        self.metrics = PrometheusMetrics(version="0")
        self.live = FaultInjectingProxy(ApiLiveReader(api, self.state.snapshot), self.clock)
        self.log = MemoryDecisionLog(replica="a", clock=self.clock)
        self.requests = FaultInjectingProxy(
            ApiChangeRequestStore(api, lambda: self.log.position), self.clock
        )
        self.rbac_watches = ListingWatches(world)
        self.services = build_webhook_services(
            make_settings(**{"history": False, "max_open_requests": 20, **settings}),
            WebhookAdapters(
                api=api,
                clock=self.clock,
                watches=self.rbac_watches,
                state=self.state,
                live=self.live,
                requests=self.requests,
                log=self.log,
                metrics=self.metrics,
            ),
        )
        self.review = self.services.review

    @cached_property
    def authorizing(self) -> AuthorizationService:
        """The service behind /authorize."""
        return build_authorizer(self.services.context, AuthorizerMetrics(self.metrics.registry))

    def ask(
        self, request: Request, *, seconds: float = 8.0, rules: bool = False
    ) -> AdmissionAnswer:
        """Returns the webhook's answer to an admission request. The request is not carried out.

        `seconds` is the time until the deadline. With `rules`, the request arrives at the endpoint
        of the agent rules.
        """
        return run_sync(
            self.review.answer_admission_request(
                request, deadline=self.clock.monotonic() + seconds, rules=rules
            )
        )


class WebhookScenario:
    """The standard scenario: the agent kiro, sponsored by alice, wants to delete something, and bob
    and carol can approve.

    It has one webhook replica, and `add_replica()` adds more.
    """

    def __init__(self) -> None:
        self.world = InMemoryCluster()
        self.main = self.add_replica()
        self.world.create(
            "protectedenvironments",
            "default",
            spec={"protectFrom": "Agents", "namespaces": {"exclude": ["kube-system"]}},
        )
        self.add_agent("kiro")
        for name in ("alice", "bob", "carol"):
            self.add_reviewer(name)
        self.add_namespace("payments")

    def add_replica(self, **settings: Any) -> WebhookReplica:
        return WebhookReplica(self.world, **settings)

    # ── cluster objects ──

    def add_agent(
        self,
        name: str,
        *,
        sponsors: tuple[str, ...] = ("alice",),
        subjects: list[Json] | None = None,
    ) -> UserInfo:
        """Creates an AgentIdentity, and returns the user of the ServiceAccount agents/NAME."""
        named = [{"kind": "ServiceAccount", "namespace": "agents", "name": name}]
        self.world.create(
            "agentidentities",
            name,
            spec={"sponsors": list(sponsors), "subjects": subjects or named},
        )
        return build_user_info(
            f"system:serviceaccount:agents:{name}", "system:serviceaccounts", "system:authenticated"
        )

    def add_reviewer(self, name: str, **spec: Any) -> None:
        self.world.create("reviewers", name, spec=build_reviewer_spec(name, **spec))

    def add_environment(self, name: str, **spec: Any) -> None:
        self.world.create("protectedenvironments", name, spec={"protectFrom": "Agents", **spec})

    def add_namespace(
        self, name: str, *, claims: int = 0, balancers: int = 0, **marks: Any
    ) -> None:
        """Creates a namespace with `claims` PVCs and `balancers` LoadBalancer Services.

        `marks` are its `labels` and `annotations`.
        """
        self.world.create("namespaces", name, **marks)
        for index in range(claims):
            self.world.create("persistentvolumeclaims", f"data-{index}", namespace=name, spec={})
        for index in range(balancers):
            self.world.create(
                "services", f"lb-{index}", namespace=name, spec={"type": "LoadBalancer"}
            )

    def update_spec(self, plural: str, name: str, **spec: Any) -> None:
        """Updates spec fields of one of our custom resources directly, bypassing the webhook."""
        self.world.update(plural, name, lambda document: document["spec"].update(spec))

    # ── requests by people and agents ──

    def delete(
        self,
        name: str = "payments",
        *,
        by: UserInfo | None = None,
        at: WebhookReplica | None = None,
        dry_run: bool = False,
    ) -> AdmissionAnswer:
        """Asks the webhook whether `by`, by default kiro, may delete the namespace.

        The namespace stays in the world even if the answer is yes. `at` is the replica to ask.
        """
        return (at or self.main).ask(
            self.world.build_deletion_request(by or KIRO_USER, "namespaces", name, dry_run=dry_run)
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
        at: WebhookReplica | None = None,
        comment: str = "",
        dry_run: bool = False,
    ) -> AdmissionAnswer:
        """Submits an Approval, which is stored if the webhook allows it."""
        stored = self.world.get("changerequests", request)
        statement = text
        if statement is None:
            statement = stored["spec"]["statement"] if stored else ""
        signature = (key or get_software_key(by)).sign(
            statement.encode(), {"Approve": APPROVE, "Confirm": CONFIRM}.get(verdict, REJECT)
        )
        name = f"{request}-{by}-{len(self.world.list_objects('approvals'))}"[-253:]
        spec = {
            "changeRequest": request,
            "reviewer": by,
            "decision": verdict,
            "comment": comment,
            "signature": signature,
        }
        new = {"metadata": {"name": name}, "spec": spec}
        creator = creator or build_user_info(f"{by}@example.com")
        asked = self.world.build_admission_request(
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
        at: WebhookReplica | None = None,
        generate: bool = False,
    ) -> AdmissionAnswer:
        """Sends a write of one of our custom resources, and applies it if the webhook allows it. A
        spec creates the resource, a function on the document updates it, and None deletes it.
        """
        replica = at or self.main
        if change is None:
            answer = replica.ask(self.world.build_deletion_request(by, plural, name))
            if answer.allowed:
                self.world.delete(plural, name)
        elif isinstance(change, dict):
            metadata = {"name": name, **({"generateName": name[:-2]} if generate else {})}
            new = {"metadata": metadata, "spec": change}
            answer = replica.ask(
                self.world.build_admission_request(
                    by, Operation.CREATE, plural, "" if generate else name, new=new
                )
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
                self.world.build_admission_request(
                    by, Operation.UPDATE, plural, name, old=old, new=new_document
                )
            )
            if answer.allowed:
                self.world.update(plural, name, change)
        return answer

    def withdraw(self, request: str, by: str) -> None:
        """Notes a withdrawal by this username. No admission policy checks it."""

        def annotate(document: Json) -> None:
            document["metadata"].setdefault("annotations", {})[ANNOTATION_WITHDRAWN] = by

        self.world.update("changerequests", request, annotate)

    def wait(self, span: timedelta) -> None:
        """Advances the world's clock. No real time passes."""
        self.world.now += span


KIRO_USER = build_user_info(KIRO, "system:serviceaccounts", "system:authenticated")


def build_reviewer_spec(name: str, *, keys: list[Json] | None = None, **spec: Any) -> Json:
    own = [{"name": "main", "publicKey": get_software_key(name).public_key}]
    return {"usernames": [f"{name}@example.com"], "keys": own if keys is None else keys, **spec}


def get_status_cause(answer: AdmissionAnswer, name: str) -> str:
    return dict(answer.causes).get(name, "")


def get_change_request_name(answer: AdmissionAnswer) -> str:
    """Asserts that the answer refers to a change request, and returns that request's name."""
    kind, _, name = get_status_cause(answer, "changeRequest").partition("/")
    assert kind == "changerequests.kube-countersign.dev", f"{answer.reason}: {answer.message}"
    return name
