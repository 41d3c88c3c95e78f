"""A cluster with guards, and somebody who changes them."""

import asyncio
import copy
from collections.abc import Callable
from typing import Any

from countersign.api.data_owners import Observed
from countersign.api.types import Profile, Reviewer
from countersign.kube.document import JsonObject
from countersign.operator.protection.apply import GuardWriter
from countersign.operator.protection.compile import CompiledGuards
from countersign.operator.protection.diff import Repair
from countersign.rbac.privileged_accounts import AT_LEAST, Strength
from tests.support.objects import environment, identity
from tests.support.operator import ROLE, HandWatches
from tests.support.world import HandClock, MemoryApi

API = "/apis/admissionregistration.k8s.io/v1"
CONFIGURATION = f"{API}/validatingwebhookconfigurations/countersign"
POLICIES = f"{API}/validatingadmissionpolicies"
COLLECTIONS = (
    "validatingwebhookconfigurations",
    "validatingadmissionpolicies",
    "validatingadmissionpolicybindings",
    "mutatingadmissionpolicies",
    "mutatingadmissionpolicybindings",
)


def defaulted(_: str, document: Any) -> None:
    """The API server of some later version adds a default to what it is given."""
    if "spec" in document:
        document["spec"].setdefault("aFieldOfTheFuture", "Default")


class Cluster:
    """`pause`: of the keeper, between two tries of a write that the guards do not let through
    yet.
    """

    def __init__(self, *, mutating: bool = True, pause: float = 0.0) -> None:
        served = [{"name": name} for name in (COLLECTIONS if mutating else COLLECTIONS[:3])]
        self.api = MemoryApi(
            (API, {"resources": served}),
            ("/apis", {"groups": []}),
            (ROLE, {"metadata": {"uid": "role"}}),
        )
        self.api.policy = defaulted
        self.clock = HandClock(self.api.world)
        self.told: list[tuple[str, str]] = []
        self.repairs: list[Repair] = []
        self.pause, self.woken, self.watches = pause, 0, HandWatches()
        self.observed = Observed()
        self.reviewers: list[Reviewer] = []
        self.compiled = self.new_compiled()

    def new_compiled(
        self, profile: Profile = Profile.STANDARD, owners: tuple[str, ...] = ()
    ) -> CompiledGuards:
        def told(repair: Repair) -> None:
            self.repairs.append(repair)
            self.told.append((repair.name, repair.what.value))

        self.watches = HandWatches()  # of a process before nobody hears
        self.writer = GuardWriter(
            self.api, self.clock, self.watches, told=told, wake=self._wake, pause=self.pause
        )
        return CompiledGuards(
            self.api,
            self.clock,
            self.writer,
            namespace="countersign",
            webhook_url="https://127.0.0.1:1/validate",
            strength=self._strength,
            profile=profile,
            owners=owners,
            observed=lambda: self.observed,
        )

    def _wake(self) -> None:
        self.woken += 1

    async def _strength(self, *_: object) -> Strength:
        return AT_LEAST

    async def maintain(
        self, *names: str, bundle: bytes = b"PEM", **options: Any
    ) -> tuple[str, ...]:
        return await self.compiled.maintain(
            [identity(name) for name in names or ("kiro",)],
            [environment(**options)],
            self.reviewers,
            bundle,
        )

    def guards(self) -> dict[str, Any]:
        return {
            path: copy.deepcopy(tree)
            for path, tree in self.api.objects.items()
            if path.startswith(f"{API}/")
        }

    def tamper(self, path: str, how: Callable[[Any], object]) -> None:
        """As anybody would: the write gives the object a new version."""
        tree = copy.deepcopy(self.api.objects[path])
        how(tree)
        self.api.world.put(path, tree)

    async def event(self, path: str, kind: str = "MODIFIED") -> None:
        await self.hear(
            kind,
            path,
            self.api.objects.get(path) or {"metadata": {"name": path.rpartition("/")[2]}},
        )

    async def hear(self, kind: str, path: str, document: JsonObject) -> None:
        self.watches.tell(path.rpartition("/")[0], kind, copy.deepcopy(document))
        await asyncio.gather(*self.writer._tasks)

    async def hear_all(self) -> None:
        """As a first list tells it."""
        for path in self.guards():
            await self.event(path)


def emptied(tree: Any) -> None:
    tree["webhooks"] = []
