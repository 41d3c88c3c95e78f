"""Caches a copy of each namespace and PVC, and limits how often a changed copy is saved.

Some controllers change an annotation every few seconds. Most of these changes stay in memory. The
copy of a deleted object stays in the cache for a while, so that its last state is still saved.
"""

from collections import Counter
from collections.abc import Callable, Iterable
from datetime import datetime
from functools import partial
from typing import Final

from countersign.cache.owners import is_ephemeral_pvc
from countersign.cache.views import Watches
from countersign.features.undo.volumes.copies import Copy, copy_claim, copy_namespace
from countersign.kube.api import Clock
from countersign.kube.document import JsonObject, get_namespaced_name, get_string, get_uid
from countersign.kube.times import parse_optional_time

_NAMESPACES_PATH: Final = "/api/v1/namespaces"
_PVCS_PATH: Final = "/api/v1/persistentvolumeclaims"
_STATEFUL_SETS_PATH: Final = "/apis/apps/v1/statefulsets"
_MAX_DELETED: Final = 1000
_MAX_UPDATES_PER_PERIOD: Final = 3
_PERIOD_SECONDS: Final = 900


class CopyCache:
    """Holds the latest copies. It calls `wake` when a namespace or PVC appears or is deleted."""

    def __init__(self, clock: Clock, watches: Watches, wake: Callable[[], object]) -> None:
        self._clock = clock
        self._watches = watches
        self._wake = wake
        self._existing: dict[str, Copy] = {}  # by NAMESPACE/NAME, or /NAME
        self._deleted: dict[tuple[str, str], Copy] = {}  # by that and the UID, the oldest first
        self._deletion_times: dict[str, datetime] = {}  # by the UID
        self._stateful_sets: set[str] = set()  # as NAMESPACE/NAME
        self._updates: Counter[str] = Counter()
        self._period_began = clock.monotonic()
        watches.add_listener(_NAMESPACES_PATH, partial(self._handle_event, copy_namespace))
        watches.add_listener(_PVCS_PATH, partial(self._handle_event, copy_claim))
        watches.add_listener(_STATEFUL_SETS_PATH, self._handle_stateful_set_event, metadata=True)

    def check(self) -> None:
        """Raise CannotDecideError while the watches are not synced."""
        self._watches.check((_NAMESPACES_PATH, _PVCS_PATH))

    def get_namespace(self, name: str) -> Copy | None:
        """Returns the copy of the namespace that has this name now, or None."""
        return self._existing.get(f"/{name}")

    def get_existing(self, namespaced_name: str, uid: str) -> Copy | None:
        """Returns the copy of the PVC NAMESPACE/NAME or namespace /NAME, if it has this UID."""
        copy = self._existing.get(namespaced_name)
        if copy is None or copy.uid != uid:
            return None
        return copy

    def get_last_seen(self, namespaced_name: str, uid: str) -> Copy | None:
        """Like `get_existing`, but it also finds an object that was recently deleted."""
        return self.get_existing(namespaced_name, uid) or self._deleted.get((namespaced_name, uid))

    def is_temporary(self, claim: Copy) -> bool:
        """Whether a PVC belongs to a Pod, a Job, a run or a backup, and no StatefulSet may use it.

        A StatefulSet uses any PVC with the name TEMPLATE-SET-ORDINAL, whoever owns that.
        """
        if not claim.is_ephemeral:
            return False
        *words, ordinal = claim.name.split("-")
        names = ("-".join(words[start:]) for start in range(1, len(words)))
        is_used = any(f"{claim.namespace}/{name}" in self._stateful_sets for name in names)
        return not (ordinal.isdecimal() and is_used)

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

    def _handle_stateful_set_event(self, event: str, document: JsonObject) -> None:
        # Tekton creates a StatefulSet for the PVCs of each run, and both are as temporary as that.
        if event == "DELETED" or is_ephemeral_pvc(document):
            self._stateful_sets.discard(get_namespaced_name(document))
        else:
            self._stateful_sets.add(get_namespaced_name(document))

    def _mark_deleted(self, key: str) -> None:
        copy = self._existing.pop(key, None)
        if copy:
            self._deleted[key, copy.uid] = copy
        if len(self._deleted) > _MAX_DELETED:
            oldest = self._deleted.pop(next(iter(self._deleted)))
            self._deletion_times.pop(oldest.uid, None)
