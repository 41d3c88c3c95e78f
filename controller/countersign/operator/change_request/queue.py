"""Reports in metrics how many change requests are waiting for reviewers, and for how long."""

from countersign.api.outcomes import Outcome
from countersign.api.status import read_change_request_progress
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import Clock
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.status import StatusWriter


class QueueReporter:
    def __init__(self, statuses: StatusWriter, metrics: OperatorMetrics, clock: Clock) -> None:
        self._statuses = statuses
        self._metrics = metrics
        self._clock = clock

    async def reconcile(self, snapshot: Snapshot) -> None:
        now = self._clock.now()
        ages = []
        for request in snapshot.requests.values():
            meta = request.meta
            status = self._statuses.get_cached_status("changerequests", meta.name, meta.uid)
            if read_change_request_progress(status).outcome in (None, Outcome.PENDING):
                ages.append((now - (meta.created or now)).total_seconds())
        self._metrics.set_pending_requests(len(ages), max(ages, default=0))
