"""The operator over a world in memory: the real services and adapters, put together as
countersign/app/operator_wiring.py does, each asked by itself.

Made up are the guards, the webhook's certificate and what watches tell.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field
from datetime import timedelta
from itertools import count
from typing import Any

from countersign.api.protected_kinds import SETTINGS
from countersign.api.types import AgentIdentity, ProtectedEnvironment, Reviewer
from countersign.cache.live_read import ApiLiveLook
from countersign.decision.snapshot import Snapshot
from countersign.features.posture.reconciler import Postures, Told
from countersign.features.undo.history.health import StoreHealth
from countersign.features.undo.history.pruner import Room
from countersign.features.undo.volumes.inventory import LossReporter
from countersign.features.undo.volumes.reconciler import History, KeptDeletions
from countersign.features.undo.volumes.store import KeptObjects
from countersign.kube.api import ApiError
from countersign.kube.document import JsonObject
from countersign.kube.errors import UnableError
from countersign.operator.break_glass import GlassWatch
from countersign.operator.change_request.impact import ApiImpact
from countersign.operator.change_request.reconciler import Cleanup, Lifecycle
from countersign.operator.events import ApiNotices
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.protection.drift import Drift
from countersign.operator.protection.lockdown import Tampering
from countersign.operator.protection.reconciler import Protection
from countersign.operator.reports import News
from countersign.operator.status import StatusBoard
from countersign.operator.webhook_probe import Outage
from countersign.rbac.access_review import ApiAccess
from countersign.rbac.assess import PostureTerms
from countersign.rbac.cache import RightsBook
from tests.support.memory_log import MemoryDecisionLog
from tests.support.objects import HOUR
from tests.support.replicas import at_once
from tests.support.world import OURS, HandClock, Json, Memory, MemoryApi, World, path_of

ROLE = "/apis/rbac.authorization.k8s.io/v1/clusterroles/countersign-operator"
"""While it is there, Countersign is installed."""


@dataclass
class HandWatches:
    """Tells what has happened in the world when it is told to.

    `check` fails while `unheard` says why.
    """

    world: World = field(default_factory=World)
    unheard: str = ""
    faults: dict[str, str] = field(default_factory=dict)
    listeners: defaultdict[str, list[Callable[[str, JsonObject], None]]] = field(
        default_factory=lambda: defaultdict(list)
    )
    _heard: int = 0

    def follow(self, path: str, listener: Callable[[str, JsonObject], None], **_: object) -> None:
        self.listeners[path].append(listener)

    def check(self, paths: Collection[str]) -> None:  # noqa: ARG002  # as the port says
        if self.unheard:
            raise UnableError(self.unheard)

    def tell(self, path: str, event: str, document: JsonObject) -> None:
        for listener in self.listeners[path]:
            listener(event, document)

    def tell_all(self) -> None:
        since, self._heard = self._heard, len(self.world.events)
        for event, plural, document in self.world.events[since:]:
            for path in [path for path in self.listeners if path.rpartition("/")[2] == plural]:
                self.tell(path, event, document)


@dataclass
class Kept:
    """The guards, the certificate and the authorizer's files at once.

    `broken` names what fails; a `bundle` of None: Countersign is being uninstalled.
    """

    bundle: bytes | None = b"BUNDLE"
    broken: str = ""
    seconds: float = 0.0
    left_out: tuple[str, ...] = ()
    guards: list[
        tuple[Sequence[AgentIdentity], Sequence[ProtectedEnvironment], Sequence[Reviewer], bytes]
    ] = field(default_factory=list)
    files: list[tuple[Sequence[AgentIdentity], bytes]] = field(default_factory=list)

    async def ensure(self) -> bytes | None:
        if self.broken == "certificate":
            raise ApiError(500, "no certificate")
        return self.bundle

    def loading(self) -> float:
        return self.seconds

    async def maintain(self, identities: Sequence[AgentIdentity], *rest: Any) -> Any:
        if len(rest) == 1:
            if self.broken == "files":
                raise ApiError(500, "no files")
            self.files.append((identities, *rest))
            return None
        self.guards.append((identities, *rest))
        return self.left_out


class Operator:
    """One process. Another one over the same world is the same after a restart."""

    def __init__(self, world: World, *, lockdown: bool = False) -> None:
        self.world, self.api, self.clock = world, MemoryApi(world=world), HandClock(world)
        self.metrics, self.log = (
            OperatorMetrics(version="0"),
            MemoryDecisionLog(replica="operator", clock=self.clock),
        )
        self.statuses, self.notices, self.kept = (
            StatusBoard(self.api, self.clock),
            ApiNotices(self.api, self.clock),
            Kept(),
        )
        self._told = len(world.events)
        for plural in OURS:
            for document in world.listed(plural):
                self.statuses.observe(plural, "ADDED", document)
        self.drift = Drift(self.api, self.notices, self.metrics)
        self.news: list[News] = []
        self.glass = GlassWatch(self.clock, self.log, self.notices, self.metrics, self.news.append)
        live = ApiLiveLook(self.api, world.snapshot)
        self.watches = HandWatches(world)
        self.records = KeptObjects(
            self.api, self.watches, namespace="countersign", wake=lambda: None
        )
        self.room = Room(
            self.api, self.clock, self.watches, self.records, namespace="countersign", size=2**20
        )
        self.watches.follow(self.room.path, self.room.hear)
        self.follows: Callable[[str], bool] = lambda _: True
        self.health = StoreHealth(
            self.api,
            self.clock,
            self.statuses,
            self.metrics.history_unwritable,
            namespace="countersign",
        )
        self.losses = LossReporter(
            self.clock,
            self.statuses,
            self.records,
            entries=self.room.entries_in,
            failed_at=lambda: self.health.failed_at,
        )
        history = History(
            keeps=True,
            secrets=True,
            follows=lambda name: self.follows(name),  # noqa: PLW0108  # tests replace it
            erase=self.room.erase,
            fault=self.health.fault,
        )
        self.keeping = KeptDeletions(
            self.api, self.clock, live, self.statuses, self.records, history
        )
        self.lifecycle = Lifecycle(
            self.api,
            self.clock,
            live,
            statuses=self.statuses,
            impact=ApiImpact(self.api, live),
            kept=self.keeping,
            notices=self.notices,
            cleanup=Cleanup(cool_off=HOUR, keep_ended=timedelta(days=7)),
        )
        for kind in SETTINGS:
            self.watches.follow(path_of(kind.resource), self.lifecycle.observe)
        self.watches.follow(path_of("namespaces"), self.lifecycle.observe_namespace)
        self.memory, self.rights = Memory(world), RightsBook(self.watches)
        self.postures = Postures(
            self.memory,
            self.rights,
            ApiAccess(self.api),
            Told(self.statuses, self.notices, self.metrics),
            self.clock,
            lambda _: PostureTerms("countersign", enforced=False),
        )
        self.outage = Outage(
            self.api,
            self.clock,
            self.notices,
            self.metrics,
            namespace="countersign",
            wake=lambda: None,
        )
        self.protection = Protection(
            self.api,
            self.clock,
            certificates=self.kept,
            guards=self.kept,
            statuses=self.statuses,
            notices=self.notices,
            meter=self.metrics,
            in_force=lambda: self.outage.condition,
            authorizer=self.kept,
        )
        numbers = count()
        self.tampering = Tampering(
            self.api,
            self.clock,
            log=self.log,
            notices=self.notices,
            meter=self.metrics,
            number=lambda: f"incident-{next(numbers)}",
            lockdown=lockdown,
        )

    def look(self, service: Any, snapshot: Snapshot | None = None) -> Any:
        """One round of one service. `snapshot`: where its memory is not what there is."""
        return at_once(service.reconcile(snapshot or self.world.snapshot()))

    def told(self) -> list[Json]:
        """The Events since the last time that one asked."""
        since, self._told = self._told, len(self.world.events)
        return [
            document
            for event, plural, document in self.world.events[since:]
            if (event, plural) == ("ADDED", "events")
        ]
