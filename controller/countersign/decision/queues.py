"""Change requests for each requester, in the order in which they expire.

So counting the open ones is fast.
"""

from bisect import bisect_left, bisect_right, insort
from collections import defaultdict
from collections.abc import Iterable
from datetime import datetime
from operator import attrgetter
from typing import Final, TypeAlias

from countersign.api.types import ChangeRequest, Requester

Queue: TypeAlias = tuple[str, ...]

EVERYBODY: Final[Queue] = ()

_EXPIRY: Final = attrgetter("expires_at")


def of_requester(key: str) -> Queue:
    return (key,)


def of_identity(name: str) -> Queue:
    return ("agent", name)


def queues_of(requester: Requester) -> tuple[Queue, ...]:
    return (EVERYBODY, of_requester(requester.key), *map(of_identity, requester.agents))


class Queues:
    def __init__(self, requests: Iterable[ChangeRequest] = ()) -> None:
        self._queues: defaultdict[Queue, list[ChangeRequest]] = defaultdict(list)
        for request in requests:
            self.add(request)

    def add(self, request: ChangeRequest) -> None:
        for queue in queues_of(request.requester):
            insort(self._queues[queue], request, key=_EXPIRY)

    def remove(self, request: ChangeRequest) -> None:
        """Remove a request that was added before."""
        for queue in queues_of(request.requester):
            entries = self._queues[queue]
            place = bisect_left(entries, request.expires_at, key=_EXPIRY)
            while entries[place] is not request:
                place += 1
            del entries[place]
            if not entries:
                del self._queues[queue]

    def open(self, queue: Queue, now: datetime) -> list[ChangeRequest]:
        """Those that have not expired."""
        entries = self._queues.get(queue, [])
        return entries[bisect_right(entries, now, key=_EXPIRY) :]
