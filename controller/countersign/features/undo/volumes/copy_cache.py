"""Caches a copy of each namespace and PVC, and limits how often a changed copy is saved.

Some controllers change an annotation every few seconds. Most of these changes stay in memory. The
copy of a deleted object stays in the cache for a while, so that its last state is still saved.
"""

from collections import Counter
from collections.abc import Callable, Iterable
from datetime import datetime
from functools import partial
from typing import Final

from countersign.cache.views import Watches
from countersign.features.undo.volumes.copies import Copy, copy_claim, copy_namespace
from countersign.kube.api import Clock
from countersign.kube.document import JsonObject, get_namespaced_name, get_string, get_uid
from countersign.kube.times import parse_optional_time

_NAMESPACES_PATH: Final = "/api/v1/namespaces"
_PVCS_PATH: Final = "/api/v1/persistentvolumeclaims"
_MAX_DELETED: Final = 1000
_MAX_UPDATES_PER_PERIOD: Final = 3
_PERIOD_SECONDS: Final = 900


class CopyCache:
    """`wake` is called when an object appears or is deleted."""

    def __init__(self, clock: Clock, watches: Watches, wake: Callable[[], object]) -> None:
        self._clock = clock
        self._watches = watches
        self._wake = wake
        self._existing: dict[str, Copy] = {}  # by NAMESPACE/NAME, or /NAME
        self._deleted: dict[tuple[str, str], Copy] = {}  # by that and the UID, the oldest first
        self._deletion_times: dict[str, datetime] = {}  # by the UID
        self._updates: Counter[str] = Counter()
        self._period_began = clock.monotonic()
        watches.add_listener(_NAMESPACES_PATH, partial(self._handle_event, copy_namespace))
        watches.add_listener(_PVCS_PATH, partial(self._handle_event, copy_claim))

    def check(self) -> None:
        """Raise CannotDecideError while the watches are not synced."""
        self._watches.check((_NAMESPACES_PATH, _PVCS_PATH))

    def get_namespace(self, name: str) -> Copy | None:
        """The namespace that has this name now."""
        return self._existing.get(f"/{name}")

    def get_existing(self, namespaced_name: str, uid: str) -> Copy | None:
        """The PVC NAMESPACE/NAME, or the namespace /NAME."""
        copy = self._existing.get(namespaced_name)
        if copy is None or copy.uid != uid:
            return None
        return copy

    def get_last_seen(self, namespaced_name: str, uid: str) -> Copy | None:
        """Like `get_existing`, but it also finds an object that was recently deleted."""
        return self.get_existing(namespaced_name, uid) or self._deleted.get((namespaced_name, uid))

    def get_deletion_time(self, uid: str) -> datetime | None:
        """The `deletionTimestamp` of a PVC or a namespace, even if it is gone by now."""
        return self._deletion_times.get(uid)

    def may_update(self, uid: str, changed: Iterable[Copy] = ()) -> bool:
        """Whether the volume or record with this UID may be written for changed copies now.

        A few writes are allowed in each period. The last state of a deleted object is exempt.
        """
        if self._clock.monotonic() - self._period_began > _PERIOD_SECONDS:
            self._period_began = self._clock.monotonic()
            self._updates.clear()
        if self._updates[uid] < _MAX_UPDATES_PER_PERIOD:
            return True
        return any((f"{each.namespace}/{each.name}", each.uid) in self._deleted for each in changed)

    def count_update(self, uid: str) -> None:
        self._updates[uid] += 1

    def _handle_event(
        self, make_copy: Callable[[JsonObject], Copy], event: str, document: JsonObject
    ) -> None:
        key = get_namespaced_name(document)
        uid = get_uid(document)  # empty for a deletion that the watch has missed
        before = self._existing.get(key)
        if before is None or before.uid != uid:
            self._mark_deleted(key)
            self._wake()
        if uid:
            self._existing[key] = make_copy(document)
        if marked := parse_optional_time(get_string(document, "metadata", "deletionTimestamp")):
            self._deletion_times[uid] = marked
        if event == "DELETED":
            self._mark_deleted(key)
            self._wake()

    def _mark_deleted(self, key: str) -> None:
        copy = self._existing.pop(key, None)
        if copy:
            self._deleted[key, copy.uid] = copy
        if len(self._deleted) > _MAX_DELETED:
            oldest = self._deleted.pop(next(iter(self._deleted)))
            self._deletion_times.pop(oldest.uid, None)
