"""Which entries belong to a deletion that people signed for."""

from datetime import datetime
from typing import NamedTuple

from countersign.features.undo.history.entry import DELETE, Entry
from countersign.kube.document import JsonObject, items, mapping, text
from countersign.kube.times import parse_time


class Signed(NamedTuple):
    """The member `history` of a record. `uids`: of the target, and of the namespaces that it owns.

    `since`: when somebody asked. `usable`: when the last deletion that the signatures allow has
    begun. `unused`: the target was still there then. `promised`: reviewers were told that its
    objects can be restored.
    """

    uids: frozenset[str]
    requester: str
    since: datetime
    usable: datetime
    unused: bool
    promised: bool = True

    def touches(self, entry: Entry) -> bool:
        return not self.uids.isdisjoint((entry.uid, entry.namespace_uid, *entry.owners))

    def has(self, entry: Entry) -> bool:
        if entry.operation != DELETE or entry.at < self.since or not self.touches(entry):
            return False
        if not entry.by or entry.terminating:  # controllers may take days
            return entry.at <= self.usable or not self.unused
        return entry.at <= self.usable and (
            entry.username == self.requester or entry.uid in self.uids
        )


def signed_in(told: JsonObject, *, unused: bool) -> Signed | None:
    """None for own work, and for a record of an earlier version, which has copies instead."""
    if "history" not in told:
        return None
    since, usable = (parse_time(text(told, "history", member)) for member in ("since", "usable"))
    return Signed(
        frozenset(items(told, "history", "uids")),
        text(told, "requester"),
        since,
        usable,
        unused,
        promised=mapping(told, "history").get("promised") is not False,
    )
