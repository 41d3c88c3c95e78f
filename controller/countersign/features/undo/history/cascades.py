"""Works out from the headers of entries which deletion caused which.

The webhook's replicas see the parts of one cascade separately, so no entry names its cause. The
operator derives it to evict fairly, and `undo` to restore an object with all that went with it.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from datetime import timedelta
from typing import Final

from countersign.features.undo.history.entry import DELETE, HistoryEntry

LONGEST_PRUNE: Final = timedelta(minutes=5)
"""How far apart two deletions may be, and still count as parts of one prune.

A tool may wait for each deletion before it requests the next. In this package, "in the same
minutes", "near" and "nearby" mean within this time.
"""
_CLOCK_SKEW: Final = timedelta(seconds=2)
# An application's operator deletes an object's dependents within this time. Kubernetes itself may
# wait days for an owner's finalizers.
_LONGEST_CASCADE: Final = timedelta(hours=1)
_LONGEST_REQUEST: Final = timedelta(minutes=1)


def drop_second_copies(entries: Sequence[HistoryEntry]) -> list[HistoryEntry]:
    """Return the entries without each `always` one whose deletion also has an ordinary entry.

    The API server may send one deletion to two webhook entries, such as the one for approved
    deletions and the one for `recordDeletions: Always`. Both then write a copy.
    """
    ordinary = {
        (each.uid, each.username): each
        for each in sorted(entries, key=lambda each: each.at)
        if each.operation == DELETE and not each.always
    }

    def is_second_copy(entry: HistoryEntry) -> bool:
        first = ordinary.get((entry.uid, entry.username))
        if first is None or not entry.always:
            return False
        return first.based_on == entry.based_on or abs(first.at - entry.at) < _LONGEST_REQUEST

    return [each for each in entries if not is_second_copy(each)]


def is_collected_with(dependent: HistoryEntry, owner: HistoryEntry) -> bool:
    """Whether the garbage collector, or somebody unknown, deleted an object after its owner.

    That may be days later, if finalizers held the owner.
    """
    is_later = dependent.at - owner.at > -_CLOCK_SKEW
    return is_later and owner.uid in dependent.owners and not dependent.author


def is_same_request(first: HistoryEntry, second: HistoryEntry) -> bool:
    """Whether both entries record one request, which the API server sent to two webhook entries."""
    is_simultaneous = abs(first.at - second.at) < _CLOCK_SKEW
    return is_simultaneous and (first.uid, first.username) == (second.uid, second.username)


class Cascades:
    """Links each deletion among the entries to its cause: that of an owner, or of its namespace.

    `deletions` maps each object's UID to the last attempt to delete it, since the earlier ones must
    have failed. `definitions` maps the UID of an owner that has no copy to the UID of its deleted
    CRD, whose deletion then counts as the cause.
    """

    def __init__(
        self, entries: Iterable[HistoryEntry], definitions: Mapping[str, str] | None = None
    ) -> None:
        self._definitions = definitions or {}
        oldest_first = sorted(entries, key=lambda each: each.at)
        self.deletions = {
            each.uid: each for each in oldest_first if each.operation == DELETE and each.uid
        }
        self._effects: defaultdict[str, list[HistoryEntry]] = defaultdict(list)
        self.roots: list[HistoryEntry] = []
        """The roots among `deletions`."""
        for entry in self.deletions.values():
            if cause := self._find_cause(entry):
                self._effects[cause.uid].append(entry)
            else:
                self.roots.append(entry)

    def _find_cause(self, entry: HistoryEntry) -> HistoryEntry | None:
        """Return the deletion of an owner or of the namespace that caused this one, or None."""
        is_by_kubernetes = not entry.author
        # An object that was copied with its CRD has the CRD's time, and the CRD as its last owner.
        earliest = -_CLOCK_SKEW if is_by_kubernetes or entry.is_cluster_copy else timedelta()
        owners = reversed(entry.owners) if entry.is_cluster_copy else entry.owners
        for uid in (*owners, entry.namespace_uid):
            cause = self.deletions.get(self._definitions.get(uid, uid))
            if cause is None or entry.at - cause.at <= earliest:
                continue
            # Anybody can create an object that names a deleted owner.
            was_there = entry.created is not None and entry.created <= cause.at
            may_take_days = is_by_kubernetes and (was_there or uid == entry.namespace_uid)
            if may_take_days or entry.at - cause.at <= _LONGEST_CASCADE:
                return cause
        return None

    def has_effects(self, entry: HistoryEntry) -> bool:
        return entry.uid in self._effects

    def expand(self, causes: Iterable[HistoryEntry]) -> list[HistoryEntry]:
        """Return these deletions and all their effects. A cause comes before its effects."""
        found = {each.uid: each for each in causes}
        pending = list(found)
        while pending:
            for effect in self._effects.get(pending.pop(), ()):
                if effect.uid not in found:  # Objects can own each other.
                    found[effect.uid] = effect
                    pending.append(effect.uid)
        return list(found.values())
