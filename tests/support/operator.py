"""The operator, connected by app/operator_wiring.py to a world in memory. Tests run its reconcilers
one by one.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field, replace
from itertools import count
from typing import Any

from countersign.api.types import AgentIdentity, ProtectedEnvironment, Reviewer
from countersign.app import operator_wiring
from countersign.app.features import list_hooks
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.history.health import StoreHealth
from countersign.features.undo.history.pruner import Room
from countersign.features.undo.history.webhook_reconciler import Shown
from countersign.features.undo.volumes.inventory import LossReporter
from countersign.features.undo.volumes.reconciler import KeptDeletions
from countersign.kube.api import ApiError
from countersign.kube.document import JsonObject
from countersign.kube.errors import UnableError
from countersign.operator.break_glass import GlassWatch
from countersign.operator.change_request.reconciler import Lifecycle
from countersign.operator.context import OperatorContext
from countersign.operator.extension import OperatorExtension
from countersign.operator.protection.drift import Drift
from countersign.operator.protection.lockdown import Tampering
from countersign.operator.reports import News
from tests.support.memory_log import MemoryDecisionLog
from tests.support.replicas import at_once
from tests.support.settings import make_settings
from tests.support.world import OURS, HandClock, Json, Memory, MemoryApi, World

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
    """One process. Another one over the same world is the same after a restart.

    `settings` change the product's defaults. Faked are the watches, the incident numbers, the
    admission policies and the certificate (`kept`), and whether the API servers have loaded the
    history's webhook (`follows`).
    """

    def __init__(self, world: World, **settings: Any) -> None:
        self.world, self.api, self.clock = world, MemoryApi(world=world), HandClock(world)
        self.watches, self.memory = HandWatches(world), Memory(world)
        self.log = MemoryDecisionLog(replica="operator", clock=self.clock)
        self.context = context = OperatorContext(
            make_settings(**{"history_mib": 1, **settings}),
            api=self.api,
            clock=self.clock,
            watches=self.watches,
            state=self.memory,
            log=self.log,
        )
        self.metrics, self.statuses = context.metrics, context.statuses
        self.notices, self.rights = context.notices, context.rbac
        self._told = len(world.events)
        for plural in OURS:
            for document in world.listed(plural):
                self.statuses.observe(plural, "ADDED", document)
        self.news: list[News] = []
        self.kept = Kept()
        self.follows: Callable[[str], bool] = lambda _: True
        self.wire(context)

    def wire(self, context: OperatorContext) -> None:
        """Build the reconcilers as the product does, and name those that tests run."""
        collector = OperatorExtension(notify=lambda _, news: self.news.append(news))
        parts = operator_wiring.build_operator(
            context, [*list_hooks("operator"), lambda *_: collector]
        )
        by_type = {type(each): each for loop in parts.loops for each in loop._reconcilers}
        self.drift, self.glass = by_type[Drift], by_type[GlassWatch]
        self.lifecycle, self.keeping = by_type[Lifecycle], by_type[KeptDeletions]
        self.room, self.health = by_type[Room], by_type[StoreHealth]
        self.losses, self.shown = by_type[LossReporter], by_type[Shown]
        self.tampering, self.outage = by_type[Tampering], parts.outage
        incidents = count()
        self.tampering._number = lambda: f"incident-{next(incidents)}"
        [self.postures] = [each.task.__self__ for each in parts.extensions if each.task]
        self.protection = operator_wiring._protection(
            context, self.kept, self.kept, self.outage, self.kept
        )
        self.keeping._history = replace(
            self.keeping._history,
            follows=lambda name: self.follows(name),  # noqa: PLW0108  # tests replace it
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
