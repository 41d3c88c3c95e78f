"""The clients, caches and outputs that the parts of the operator share."""

import asyncio
from functools import partial

from countersign.cache.informer import Informer, path_of
from countersign.cache.live_read import ApiLiveLook
from countersign.cache.store import ClusterStore
from countersign.cache.views import State
from countersign.config.client import VERSION
from countersign.config.settings import Settings
from countersign.decision_log.record import DecisionLog
from countersign.kube.api import Clock
from countersign.kube.client import KubernetesApi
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

    def __init__(
        self,
        settings: Settings,
        *,
        api: KubernetesApi,
        clock: Clock,
        watches: Informer,
        state: State,
        log: DecisionLog,
    ) -> None:
        self.settings = settings
        self.api = api
        self.clock = clock
        self.watches = watches
        self.state = state
        self.records = log
        self.metrics = OperatorMetrics(version=VERSION)
        self.owner = ChartRole(self.api)
        self.statuses = StatusBoard(self.api, self.clock)
        self.notices = ApiNotices(self.api, self.clock)
        ours = [path_of(plural) for plural in ClusterStore.plurals() if plural != "namespaces"]
        self.live = ApiLiveLook(self.api, self.state.snapshot)
        self.rbac = RightsBook(self.watches)
        self.urgent, self.woken = asyncio.Event(), asyncio.Event()
        for path in ours:
            self.watches.follow(path, partial(self.statuses.observe, path.rpartition("/")[2]))
        for plural in ClusterStore.plurals():
            self.watches.follow(path_of(plural), lambda *_: self.woken.set())
            if plural not in RECORDS:
                self.watches.follow(path_of(plural), lambda *_: self.urgent.set())
