"""The clients, caches and outputs that the parts of the operator share."""

import asyncio
from functools import partial

from countersign.api.protected_kinds import SETTINGS
from countersign.cache.informer import Informer, WatchedState, path_of
from countersign.cache.live_read import ApiLiveLook
from countersign.cache.store import ClusterStore
from countersign.config.client import VERSION
from countersign.config.settings import Settings
from countersign.decision_log.writer import StreamDecisionLog
from countersign.kube.api import Clock
from countersign.kube.client import KubernetesApi
from countersign.kube.clock import ServerClock
from countersign.kube.owner import ChartRole
from countersign.operator.events import ApiNotices
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.status import StatusBoard
from countersign.policies.objects import RECORDS
from countersign.rbac.cache import RightsBook


class OperatorContext:
    """What most reconcilers need, those of features too.

    `urgent` wakes the loop that writes the guards. `woken` wakes the loop that informs people.
    """

    def __init__(self, settings: Settings, api: KubernetesApi, clock: Clock) -> None:
        self.settings = settings
        self.api = api
        # With the node's own clock, a wrong time would end requests early, and delete kept data.
        self.clock = ServerClock(clock, lambda: self.api.clock_ahead)
        self.metrics = OperatorMetrics(version=VERSION)
        self.owner = ChartRole(self.api)
        self.statuses = StatusBoard(self.api, self.clock)
        self.notices = ApiNotices(self.api, self.clock)
        self.records = StreamDecisionLog(
            replica=settings.replica, version=VERSION, clock=self.clock
        )
        ours = [path_of(plural) for plural in ClusterStore.plurals() if plural != "namespaces"]
        # kopf watches our settings. For guards it would be too slow, and of tens of thousands of
        # change requests it would keep each one whole.
        by_kopf = [path_of(kind.resource) for kind in SETTINGS]
        self.watches = Informer(
            self.api, self.clock, stale_after=settings.stale_after.total_seconds(), brought=by_kopf
        )
        self.state = WatchedState(
            self.watches, ClusterStore(settings.cluster_name, settings.page), whole=True
        )
        self.live = ApiLiveLook(self.api, self.state.snapshot)
        self.rbac = RightsBook(self.watches)
        self.urgent, self.woken = asyncio.Event(), asyncio.Event()
        for path in ours:
            self.watches.follow(path, partial(self.statuses.observe, path.rpartition("/")[2]))
        for plural in ClusterStore.plurals():
            self.watches.follow(path_of(plural), lambda *_: self.woken.set())
            if plural not in RECORDS:
                self.watches.follow(path_of(plural), lambda *_: self.urgent.set())
