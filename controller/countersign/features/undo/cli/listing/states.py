"""Marks rows of `undo`'s list as "still terminating", or as "state unknown" if a read fails."""

from collections.abc import Sequence

from countersign.features.undo.cli.listing.open_deletions import is_open
from countersign.features.undo.cli.read.cascades import is_housekeeping
from countersign.features.undo.cli.read.history import History
from countersign.features.undo.cli.read.history_reader import TolerantHistoryReader
from countersign.features.undo.cli.read.live import try_reading_live_objects
from countersign.features.undo.cli.read.presence import LiveObjects, Unreadable, select_present
from countersign.features.undo.cli.report.deletions import DeletionRow, Unknown
from countersign.features.undo.history.entry import HistoryEntry
from countersign.kube.document import get_uid, is_terminating


def add_states(
    reader: TolerantHistoryReader, history: History, rows: Sequence[DeletionRow]
) -> list[DeletionRow]:
    """Returns the rows with `is_terminating` and `unknown` set. Reads all their objects at once."""
    places = []
    for row in rows:
        places += [entry.place for entry in _list_outermost(row.deletions)]
    live = try_reading_live_objects(reader.cluster, places)
    documents = select_present(live).values()
    terminating_uids = {get_uid(document) for document in documents if is_terminating(document)}
    marked = []
    for row in rows:
        unknown = row.unknown or _find_unreadable(history, row, live)
        if not unknown and any(entry.name in reader.unread for entry in row.deletions):
            unknown = Unknown("its copies", is_denied=False)
        has_terminating = any(entry.uid in terminating_uids for entry in row.deletions)
        marked.append(row._replace(is_terminating=has_terminating, unknown=unknown))
    return marked


def _list_outermost(deletions: Sequence[HistoryEntry]) -> list[HistoryEntry]:
    """Returns the deletions, except those inside a namespace whose own deletion is among them.

    A namespace terminates as long as any object in it, so reading the namespace is enough.
    """
    uids = {entry.uid for entry in deletions}
    return [
        entry for entry in deletions if not (entry.place.namespace and entry.namespace_uid in uids)
    ]


def _find_unreadable(history: History, row: DeletionRow, live: LiveObjects) -> Unknown | None:
    """Returns an unreadable object that is left to restore, preferably the row's subject."""
    unknown = None
    for entry in _list_outermost(row.deletions):
        presence = live[entry.place]
        is_left_to_restore = is_open(history, entry) and not is_housekeeping(entry)
        if isinstance(presence, Unreadable) and is_left_to_restore:
            if entry.place.key == row.place.key:
                return Unknown("", presence.is_denied)
            unknown = unknown or Unknown(entry.place.display_name, presence.is_denied)
    return unknown
