"""A fake cluster with our admission objects, and helpers that tamper with them."""

import asyncio
import copy
from collections.abc import Callable
from typing import Any

from countersign.api.data_owners import ObservedOwners
from countersign.api.types import Profile, Reviewer
from countersign.kube.document import JsonObject
from countersign.operator.protection.apply import AdmissionObjectWriter
from countersign.operator.protection.compile import AdmissionCompiler
from countersign.operator.protection.diff import Repair
from countersign.rbac.privileged_accounts import BASELINE_PRIVILEGED_ACCOUNTS, PrivilegedAccounts
from tests.support.objects import build_environment, build_identity
from tests.support.operator import ROLE, ManualWatches
from tests.support.world import ManualClock, MemoryApi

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


def add_unknown_default(_: str, document: Any) -> None:
    """Simulates a future API server that adds a default value to each object that it stores."""
    if "spec" in document:
        document["spec"].setdefault("aFieldOfTheFuture", "Default")


class ProtectedCluster:
    """`pause` is how long the writer waits before it retries a write that our own admission
    policies do not allow yet.
    """

    def __init__(self, *, mutating: bool = True, pause: float = 0.0) -> None:
        served = [{"name": name} for name in (COLLECTIONS if mutating else COLLECTIONS[:3])]
        self.api = MemoryApi(
            (API, {"resources": served}),
            ("/apis", {"groups": []}),
            (ROLE, {"metadata": {"uid": "role"}}),
        )
        self.api.policy = add_unknown_default
        self.clock = ManualClock(self.api.world)
        self.reported: list[tuple[str, str]] = []
        self.repairs: list[Repair] = []
        self.pause, self.woken, self.watches = pause, 0, ManualWatches()
        self.observed = ObservedOwners()
        self.reviewers: list[Reviewer] = []
        self.compiled = self.build_compiler()

    def build_compiler(
        self, profile: Profile = Profile.STANDARD, owners: tuple[str, ...] = ()
    ) -> AdmissionCompiler:
        def record_repair(repair: Repair) -> None:
            self.repairs.append(repair)
            self.reported.append((repair.name, repair.what.value))

        self.watches = ManualWatches()  # the previous process's watches no longer deliver events
        self.writer = AdmissionObjectWriter(
            self.api,
            self.clock,
            self.watches,
            on_repair=record_repair,
            wake=self._wake,
            pause=self.pause,
        )
        return AdmissionCompiler(
            self.api,
            self.clock,
            self.writer,
            namespace="countersign",
            webhook_url="https://127.0.0.1:1/validate",
            privileged_accounts=self._get_privileged_accounts,
            profile=profile,
            owners=owners,
            observed=lambda: self.observed,
        )

    def _wake(self) -> None:
        self.woken += 1

    async def _get_privileged_accounts(self, *_: object) -> PrivilegedAccounts:
        return BASELINE_PRIVILEGED_ACCOUNTS

    async def maintain(
        self, *names: str, bundle: bytes = b"PEM", **options: Any
    ) -> tuple[str, ...]:
        return await self.compiled.apply_admission_objects(
            [build_identity(name) for name in names or ("kiro",)],
            [build_environment(**options)],
            self.reviewers,
            bundle,
        )

    def get_admission_objects(self) -> dict[str, Any]:
        return {
            path: copy.deepcopy(tree)
            for path, tree in self.api.objects.items()
            if path.startswith(f"{API}/")
        }

    def tamper(self, path: str, how: Callable[[Any], object]) -> None:
        """Changes the object as any client would, so that it gets a new resourceVersion."""
        tree = copy.deepcopy(self.api.objects[path])
        how(tree)
        self.api.world.put(path, tree)

    async def send_current_state(self, path: str, kind: str = "MODIFIED") -> None:
        await self.send_watch_event(
            kind,
            path,
            self.api.objects.get(path) or {"metadata": {"name": path.rpartition("/")[2]}},
        )

    async def send_watch_event(self, kind: str, path: str, document: JsonObject) -> None:
        self.watches.deliver_event(path.rpartition("/")[0], kind, copy.deepcopy(document))
        await asyncio.gather(*self.writer._tasks)

    async def send_initial_list(self) -> None:
        """Delivers every object, as a watch's initial list does."""
        for path in self.get_admission_objects():
            await self.send_current_state(path)


def remove_all_webhooks(tree: Any) -> None:
    tree["webhooks"] = []
