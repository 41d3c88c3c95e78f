"""Decides which history entries belong to an approved deletion."""

from datetime import datetime
from typing import NamedTuple

from countersign.features.undo.history.entry import DELETE, HistoryEntry
from countersign.kube.document import JsonObject, get_list, get_mapping, get_string
from countersign.kube.times import parse_time


class ApprovedDeletionScope(NamedTuple):
    """The objects and the time that one approval covers: the field `history` of its record.

    `uids` are those of the target, and of the namespaces and protected objects that it owns.
    `since` is when the deletion was requested, less a margin for clock skew. `usable` is the time
    by which the last deletion that the approval allows has begun. `unused` means that the target
    still existed then. `promised` means that reviewers were told that its objects can be restored.
    """

    uids: frozenset[str]
    requester: str
    since: datetime
    usable: datetime
    unused: bool
    promised: bool = True

    def involves_deleted_object(self, entry: HistoryEntry) -> bool:
        return not self.uids.isdisjoint((entry.uid, entry.namespace_uid, *entry.owners))

    def includes_history_entry(self, entry: HistoryEntry) -> bool:
        """Whether the entry records a deletion that was carried out under this approval."""
        if (
            entry.operation != DELETE
            or entry.always
            or entry.at < self.since
            or not self.involves_deleted_object(entry)
        ):
            return False
        if not entry.author or entry.terminating:  # controllers may take days to finish a deletion
            return entry.at <= self.usable or not self.unused
        return entry.at <= self.usable and (
            entry.username == self.requester or entry.uid in self.uids
        )


def parse_deletion_scope(
    deletion_record: JsonObject, *, is_approval_unused: bool
) -> ApprovedDeletionScope | None:
    """Read the field `history` of a deletion record.

    Return None if the record has no such field. That is so for own work, for a volume that was
    retained in advance, and for the format that saved the deleted objects in the record itself.
    """
    if "history" not in deletion_record:
        return None
    since, usable = (
        parse_time(get_string(deletion_record, "history", member)) for member in ("since", "usable")
    )
    return ApprovedDeletionScope(
        frozenset(get_list(deletion_record, "history", "uids")),
        get_string(deletion_record, "requester"),
        since,
        usable,
        is_approval_unused,
        promised=get_mapping(deletion_record, "history").get("promised") is not False,
    )
