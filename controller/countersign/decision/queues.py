"""Indexes change requests, so that finding the unexpired ones is fast.

Each change request is in several queues: the whole cluster's, its requester's, and one for each of
its AgentIdentities. The requests of one Helm uninstallation have a queue too. A queue is sorted by
expiry.
"""

from bisect import bisect_left, bisect_right, insort
from collections import defaultdict
from collections.abc import Iterable
from datetime import datetime
from operator import attrgetter
from typing import Final

from countersign.api.helm import Uninstallation
from countersign.api.types import ChangeRequest, Requester

type QueueKey = tuple[str, ...]

CLUSTER_QUEUE_KEY: Final[QueueKey] = ()

_EXPIRY: Final = attrgetter("expires_at")


def build_requester_queue_key(requester_key: str) -> QueueKey:
    return (requester_key,)


def build_identity_queue_key(identity_name: str) -> QueueKey:
    return ("agent", identity_name)


def list_queue_keys(requester: Requester) -> tuple[QueueKey, ...]:
    return (
        CLUSTER_QUEUE_KEY,
        build_requester_queue_key(requester.key),
        *map(build_identity_queue_key, requester.agents),
    )


def _list_queues_of(request: ChangeRequest) -> tuple[QueueKey, ...]:
    queues = list_queue_keys(request.requester)
    if request.uninstallation:
        return (*queues, _build_uninstallation_queue_key(request.uninstallation))
    return queues


def _build_uninstallation_queue_key(uninstallation: Uninstallation) -> QueueKey:
    return ("uninstallation", uninstallation.release, uninstallation.attempt)


class RequestQueues:
    def __init__(self, requests: Iterable[ChangeRequest] = ()) -> None:
        self._queues: defaultdict[QueueKey, list[ChangeRequest]] = defaultdict(list)
        for request in requests:
            self.add(request)

    def add(self, request: ChangeRequest) -> None:
        for queue in _list_queues_of(request):
            insort(self._queues[queue], request, key=_EXPIRY)

    def remove(self, request: ChangeRequest) -> None:
        """Remove a request. It must be the very object that was added, not an equal one."""
        for queue in _list_queues_of(request):
            entries = self._queues[queue]
            place = bisect_left(entries, request.expires_at, key=_EXPIRY)
            while entries[place] is not request:
                place += 1
            del entries[place]
            if not entries:
                del self._queues[queue]

    def list_unexpired(self, queue: QueueKey, now: datetime) -> list[ChangeRequest]:
        """The queue's change requests that expire after `now`, even if they have ended early."""
        entries = self._queues.get(queue, [])
        return entries[bisect_right(entries, now, key=_EXPIRY) :]

    def list_uninstallation(self, uninstallation: Uninstallation) -> list[ChangeRequest]:
        return list(self._queues.get(_build_uninstallation_queue_key(uninstallation), ()))

    def list_job(self, request: ChangeRequest) -> list[ChangeRequest]:
        """The request, followed by the others of its Helm uninstallation. A job ends as a whole."""
        if request.uninstallation is None:
            return [request]
        entries = self.list_uninstallation(request.uninstallation)
        return [request, *(each for each in entries if each.meta.name != request.meta.name)]
