"""Finds the deletions of `recordDeletions: Always` of which something is left to restore.

Such a deletion is called *open*. The list that `undo` prints leaves out routine deletions: finished
hooks, temporary objects such as cert-manager's keys, old Helm revisions, and objects that exist
again with the same contents. The user can still restore these by name.
The functions raise KubectlError.
"""

from collections.abc import Sequence
from datetime import timedelta
from typing import Final

from countersign.features.undo.cli.listing.releases import find_outdated_revisions
from countersign.features.undo.cli.plan.objects import plan_undo
from countersign.features.undo.cli.plan.step import UndoAction
from countersign.features.undo.cli.read.cascades import is_by_controller, is_housekeeping
from countersign.features.undo.cli.read.history import History
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.read.hooks import find_cleanups
from countersign.features.undo.cli.read.live import try_reading_live_objects
from countersign.features.undo.cli.read.presence import is_alive
from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.features.undo.history.cascades import Cascades
from countersign.features.undo.history.entry import HistoryEntry
from countersign.features.undo.history.kinds import CLAIMS, would_creation_start_backup_or_job
from countersign.kube.document import JsonObject, get_string, get_uid
from countersign.kube.times import parse_optional_time

_LONGEST_RECREATION: Final = timedelta(minutes=1)
_IRREPLACEABLE_KINDS: Final = ("namespaces", "secrets", CLAIMS)
"""The kinds that a controller can create again, but not with their old contents."""


def list_open_roots(
    reader: HistoryReader,
    history: History,
    cascades: Cascades,
    records: Sequence[DeletionRecord],
) -> list[HistoryEntry]:
    """Returns the roots that the list offers to restore, besides the deletions of the `records`."""
    return select_unrestored(reader, history, find_open_cascades(history, cascades, records))


def select_unrestored(
    reader: HistoryReader, history: History, open_entries: dict[HistoryEntry, list[HistoryEntry]]
) -> list[HistoryEntry]:
    """Returns the roots that need a restore. `open_entries` maps roots to their open deletions.

    A root is returned if its object is absent, terminating or unreadable. If a newer object has its
    name, it is returned unless every object of its cascade has been replaced (`_find_replaced`).
    Finished hooks, temporary objects and outdated Helm revisions are removed from `open_entries`.
    """
    for cleanup in find_cleanups(reader, history, list(open_entries)):
        del open_entries[cleanup]
    for revision in find_outdated_revisions(reader.cluster, open_entries):
        del open_entries[revision]
    live = try_reading_live_objects(reader.cluster, (root.place for root in open_entries))
    absent = []
    recreated = []
    maybe_replaced = []
    for root, entries in open_entries.items():
        presence = live[root.place]
        if not is_alive(presence):
            absent.append(root)
        elif get_uid(presence.document) != root.uid:  # Otherwise the deletion never took place.
            recreated.append(root)
            maybe_replaced += entries
    replaced = _find_replaced(reader, history, maybe_replaced)
    not_replaced = [root for root in recreated if not replaced.issuperset(open_entries[root])]
    return absent + not_replaced


def find_open_cascades(
    history: History, cascades: Cascades, records: Sequence[DeletionRecord]
) -> dict[HistoryEntry, list[HistoryEntry]]:
    """Returns the open deletions of each cascade, by its root.

    A cascade counts only if `recordDeletions: Always` has recorded one of its open deletions.
    Left out are housekeeping, as when Kubernetes replaces a pod, and the roots of the `records`.
    """
    latest = {entry.place: entry for entry in cascades.deletions.values()}
    open_entries = {}
    for root in cascades.roots:
        entries = [entry for entry in cascades.expand([root]) if is_open(history, entry)]
        if root.name in history.undone:  # An object deleted again is listed with that deletion.
            entries = [entry for entry in entries if entry == latest[entry.place]]
        if is_housekeeping(root) or not any(entry.always for entry in entries):
            continue
        if not any(record.includes(root) for record in records):
            open_entries[root] = entries
    return open_entries


def is_open(history: History, entry: HistoryEntry) -> bool:
    """Whether the deletion is not undone yet, and is of a kind that `undo` restores.

    It does not check whether the object exists again.
    """
    return not (entry.name in history.undone or would_creation_start_backup_or_job(entry.place))


def _find_replaced(
    reader: HistoryReader, history: History, entries: Sequence[HistoryEntry]
) -> set[HistoryEntry]:
    """Returns the deletions whose objects were created again, so that nobody wants the old ones.

    Either Helm or a controller has replaced the object as a routine, or `undo` would find nothing
    to do to the newer one.
    """
    live = try_reading_live_objects(reader.cluster, (entry.place for entry in entries))
    replaced = find_outdated_revisions(reader.cluster, entries)
    doubtful = []
    for entry in entries:
        presence = live[entry.place]
        if not is_alive(presence):
            continue
        if _is_routine_recreation(entry, presence.document):
            replaced.add(entry)
        else:
            doubtful.append(entry)
    for change in reader.load_bodies(history, doubtful):
        if all(step.action is UndoAction.NOTHING for step in plan_undo([change], live)):
            replaced.add(change.entry)
    return replaced


def _is_routine_recreation(entry: HistoryEntry, live: JsonObject) -> bool:
    """Whether a controller deleted a replaceable object, and it was back within a minute."""
    if not is_by_controller(entry) or entry.place.qualified_resource in _IRREPLACEABLE_KINDS:
        return False
    created = parse_optional_time(get_string(live, "metadata", "creationTimestamp"))
    return created is not None and created - entry.at <= _LONGEST_RECREATION
