"""The clients, caches and outputs that the parts of the operator share."""

import asyncio
from functools import partial

from countersign.cache.informer import Informer, get_collection_path
from countersign.cache.live_read import ApiLiveReader
from countersign.cache.store import ClusterCache
from countersign.cache.views import CachedState
from countersign.config.client import VERSION
from countersign.config.settings import Settings
from countersign.decision_log.record import DecisionLog
from countersign.decision_log.stored.writer import StoredLogWriter
from countersign.kube.api import Clock
from countersign.kube.client import KubernetesApi
from countersign.kube.owner import ChartRole
from countersign.operator.events import ApiEventRecorder
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.status import StatusWriter
from countersign.operator.webhook_probe import WebhookHealthReconciler
from countersign.policies.objects import RECORDS
from countersign.rbac.cache import RbacCache


class OperatorContext:
    """What most reconcilers need, those of features too.

    `urgent` wakes the loop that writes the admission policies and webhook configurations.
    `woken` wakes the loop that writes statuses and sends notifications.
    """

    def __init__(
        self,
        settings: Settings,
        *,
        api: KubernetesApi,
        clock: Clock,
        node_clock: Clock,
        watches: Informer,
        state: CachedState,
        log: DecisionLog,
        stored_log: StoredLogWriter,
    ) -> None:
        self.settings = settings
        self.api = api
        self.clock = clock
        self.node_clock = node_clock
        self.watches = watches
        self.state = state
        self.records = log
        self.stored_log = stored_log
        self.metrics = OperatorMetrics(version=VERSION)
        self.owner = ChartRole(self.api)
        self.statuses = StatusWriter(self.api, self.clock)
        self.event_recorder = ApiEventRecorder(self.api, self.clock)
        ours = [
            get_collection_path(plural)
            for plural in ClusterCache.list_cached_resources()
            if plural != "namespaces"
        ]
        self.live = ApiLiveReader(self.api, self.state.snapshot, with_dependents=False)
        self.rbac = RbacCache(self.watches)
        self.urgent, self.woken = asyncio.Event(), asyncio.Event()
        self.webhook_health = WebhookHealthReconciler(
            api,
            clock,
            self.event_recorder,
            self.metrics,
            namespace=settings.namespace,
            wake=self.urgent.set,
        )
        for path in ours:
            self.watches.add_listener(
                path, partial(self.statuses.handle_watch_event, path.rpartition("/")[2])
            )
        for plural in ClusterCache.list_cached_resources():
            self.watches.add_listener(get_collection_path(plural), lambda *_: self.woken.set())
            if plural not in RECORDS:
                self.watches.add_listener(get_collection_path(plural), lambda *_: self.urgent.set())
