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
from countersign.app.features import list_feature_hook_functions
from countersign.decision.snapshot import Snapshot
from countersign.decision_log.stored.writer import StoredLogWriter
from countersign.features.undo.history.coverage_monitor import CoverageMonitor
from countersign.features.undo.history.health import HistoryHealthReconciler
from countersign.features.undo.history.pruner import HistoryPruneReconciler
from countersign.features.undo.history.webhook_reconciler import HistoryWebhookReconciler
from countersign.features.undo.volumes.inventory import LossReportReconciler
from countersign.features.undo.volumes.reconciler import RetentionReconciler
from countersign.kube.api import ApiError
from countersign.kube.document import JsonObject
from countersign.kube.errors import CannotDecideError
from countersign.operator.break_glass import BreakGlassReconciler
from countersign.operator.change_request.orphans import OrphanedApprovalReconciler
from countersign.operator.change_request.queue import QueueReporter
from countersign.operator.change_request.reconciler import ChangeRequestReconciler
from countersign.operator.context import OperatorContext
from countersign.operator.extension import OperatorExtension
from countersign.operator.protection.drift import ProtectionDriftReconciler
from countersign.operator.protection.lockdown import LockdownReconciler
from countersign.operator.reports import Notification
from tests.support.memory_log import MemoryDecisionLog
from tests.support.replicas import run_sync
from tests.support.settings import make_settings
from tests.support.world import OURS, FreezableCache, InMemoryCluster, Json, ManualClock, MemoryApi

ROLE = "/apis/rbac.authorization.k8s.io/v1/clusterroles/countersign-operator"
"""Countersign counts as installed while this ClusterRole exists."""


@dataclass
class ManualWatches:
    """Fake watches that deliver the cluster's events only when the test asks.

    While `unheard` is set, `check` fails with it as the reason.
    """

    world: InMemoryCluster = field(default_factory=InMemoryCluster)
    unheard: str = ""
    watch_errors_by_path: dict[str, str] = field(default_factory=dict)
    listeners: defaultdict[str, list[Callable[[str, JsonObject], None]]] = field(
        default_factory=lambda: defaultdict(list)
    )
    stopped: list[str] = field(default_factory=list)
    unreadable: list[str] = field(default_factory=list)
    _heard: int = 0

    def list_stopped_watches(self) -> list[str]:
        return self.stopped

    def list_unreadable_objects(self) -> list[str]:
        return self.unreadable

    def add_listener(
        self, path: str, listener: Callable[[str, JsonObject], None], **_: object
    ) -> None:
        self.listeners[path].append(listener)

    def check(self, paths: Collection[str]) -> None:  # noqa: ARG002  # the Protocol requires this parameter
        if self.unheard:
            raise CannotDecideError(self.unheard)

    def deliver_event(self, path: str, event: str, document: JsonObject) -> None:
        for listener in self.listeners[path]:
            listener(event, document)

    def deliver_pending_events(self) -> None:
        since, self._heard = self._heard, len(self.world.events)
        for event, plural, document in self.world.events[since:]:
            for path in [path for path in self.listeners if path.rpartition("/")[2] == plural]:
                self.deliver_event(path, event, document)


@dataclass
class FakeProtectionWriters:
    """One fake for the writers of the admission objects, the certificate and the authorizer's
    files.

    `broken` names the part that fails. A `bundle` of None means that Countersign is being
    uninstalled. `applied` has the arguments of each call of `apply_admission_objects`.
    """

    bundle: bytes | None = b"BUNDLE"
    broken: str = ""
    seconds: float = 0.0
    left_out: tuple[str, ...] = ()
    applied: list[
        tuple[Sequence[AgentIdentity], Sequence[ProtectedEnvironment], Sequence[Reviewer], bytes]
    ] = field(default_factory=list)
    files: list[tuple[Sequence[AgentIdentity], bytes]] = field(default_factory=list)

    async def ensure_ca_bundle(self) -> bytes | None:
        if self.broken == "certificate":
            raise ApiError(500, "no certificate")
        return self.bundle

    def get_seconds_until_policies_loaded(self) -> float:
        return self.seconds

    async def update_authorizer_files(
        self, identities: Sequence[AgentIdentity], bundle: bytes
    ) -> None:
        if self.broken == "files":
            raise ApiError(500, "no files")
        self.files.append((identities, bundle))

    async def apply_admission_objects(self, identities: Sequence[AgentIdentity], *rest: Any) -> Any:
        self.applied.append((identities, *rest))
        return self.left_out


class OperatorHarness:
    """One operator process. A second instance on the same fake cluster simulates a restart.

    `settings` change the product's defaults. The harness fakes the watches, the incident numbers,
    the writers of the admission policies and the certificate (`writers`), and whether the API
    servers have loaded the history's webhook (`covers_deletion`).
    """

    def __init__(self, world: InMemoryCluster, **settings: Any) -> None:
        self.world, self.api, self.clock = world, MemoryApi(world=world), ManualClock(world)
        self.watches, self.memory = ManualWatches(world), FreezableCache(world)
        self.log = MemoryDecisionLog(replica="operator", clock=self.clock)
        self.context = context = OperatorContext(
            make_settings(**{"history_mib": 1, **settings}),
            api=self.api,
            clock=self.clock,
            node_clock=self.clock,
            watches=self.watches,
            state=self.memory,
            log=self.log,
            stored_log=StoredLogWriter(self.api, self.clock, size_mib=0),
        )
        self.metrics, self.statuses = context.metrics, context.statuses
        self.event_recorder, self.rbac = context.event_recorder, context.rbac
        self._events_taken = len(world.events)
        for plural in OURS:
            for document in world.list_objects(plural):
                self.statuses.handle_watch_event(plural, "ADDED", document)
        self.notifications: list[Notification] = []
        self.writers = FakeProtectionWriters()
        self.covers_deletion: Callable[[str], bool] = lambda _: True
        self.wire(context)

    def wire(self, context: OperatorContext) -> None:
        """Build the reconcilers as the product does, and name those that tests run."""
        collector = OperatorExtension(
            notify=lambda _, notification: self.notifications.append(notification)
        )
        parts = operator_wiring.build_operator(
            context, [*list_feature_hook_functions("operator"), lambda *_: collector]
        )
        by_type = {type(each): each for loop in parts.loops for each in loop._reconcilers}
        self.drift = by_type[ProtectionDriftReconciler]
        self.break_glass = by_type[BreakGlassReconciler]
        self.orphans = by_type[OrphanedApprovalReconciler]
        self.queue = by_type[QueueReporter]
        self.lifecycle = by_type[ChangeRequestReconciler]
        self.retention = by_type[RetentionReconciler]
        self.pruner = by_type[HistoryPruneReconciler]
        self.health = by_type[HistoryHealthReconciler]
        self.losses = by_type[LossReportReconciler]
        self.history_webhook = by_type[HistoryWebhookReconciler]
        self.tampering = by_type[LockdownReconciler]
        self.outage = parts.outage
        self.watch_health = parts.watch_health
        incidents = count()
        self.tampering._new_incident_id = lambda: f"incident-{next(incidents)}"
        tasks = {type(it.task.__self__): it.task.__self__ for it in parts.extensions if it.task}
        self.coverage = tasks.pop(CoverageMonitor)
        [self.postures] = tasks.values()
        [self.accidents] = filter(None, (extension.accidents for extension in parts.extensions))
        self.protection = operator_wiring._build_protection_reconciler(
            context, self.writers, self.writers, self.outage, self.writers
        )
        self.retention._history = replace(
            self.retention._history,
            covers_deletion=lambda name: self.covers_deletion(name),  # noqa: PLW0108  # tests replace it
        )

    def reconcile_once(self, reconciler: Any, snapshot: Snapshot | None = None) -> Any:
        """Runs one reconciler once. Pass `snapshot` to simulate a cache that differs from the
        cluster.
        """
        return run_sync(reconciler.reconcile(snapshot or self.world.snapshot()))

    def take_new_events(self) -> list[Json]:
        """Returns the Events that were created since the last call."""
        since, self._events_taken = self._events_taken, len(self.world.events)
        return [
            document
            for event, plural, document in self.world.events[since:]
            if (event, plural) == ("ADDED", "events")
        ]
