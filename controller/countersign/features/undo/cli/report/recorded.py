"""Lists the deletions that `recordDeletions: Always` has recorded. The methods raise KubectlError."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Final

from countersign.cli.kubectl import KubectlClient
from countersign.cli.program_name import get_program_name
from countersign.cli.terminal import Terminal
from countersign.features.undo.cli.plan.objects import plan_undo
from countersign.features.undo.cli.plan.step import UndoAction
from countersign.features.undo.cli.read.cascades import (
    LONGEST_PRUNE,
    is_by_controller,
    is_housekeeping,
    read_cascades,
)
from countersign.features.undo.cli.read.history import LABEL_RUN, HistoryStore
from countersign.features.undo.cli.read.live import is_deleted, try_reading_live_objects
from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.features.undo.cli.report.accidents import group_into_accidents
from countersign.features.undo.history.cascades import Cascades
from countersign.features.undo.history.entry import UPDATE, HistoryEntry
from countersign.features.undo.history.kinds import CLAIMS, would_creation_start_backup_or_job
from countersign.kube.document import JsonObject, get_string, get_uid
from countersign.kube.times import parse_optional_time
from countersign.kube.words import format_truncated_list
from countersign.presentation.change_requests import format_short_duration

_MAX_ROWS: Final = 30
_MAX_USERS: Final = 2
_LONGEST_RECREATION: Final = timedelta(minutes=1)
_IRREPLACEABLE_KINDS: Final = ("namespaces", "secrets", CLAIMS)
"""A controller can make these again, but not with their old contents."""


class RecordedDeletions:
    def __init__(self, cluster: KubectlClient) -> None:
        self._cluster = cluster
        self._history = HistoryStore(cluster)
        self._cascades = Cascades(())
        if self._history.has_always_recorded():
            self._cascades = read_cascades(cluster, self._history)
        changes = list(self._cascades.deletions.values())
        for entry in self._history.listed_entries:
            is_update = entry.operation == UPDATE and entry.place.namespace
            if is_update and not self._history.get_entry_label(entry, LABEL_RUN):
                changes.append(entry)
        changes.sort(key=lambda entry: entry.at)
        self._latest = {entry.place.namespaced_name: entry for entry in changes}

    def has_taken_name_of(self, record: DeletionRecord) -> bool:
        """Whether `undo` would take the name of the record's target to mean another deletion."""
        latest = self._latest.get(record.display_name)
        if latest is None or not latest.always or latest.uid == record.target_uid:
            return False
        target = self._cascades.deletions.get(record.target_uid)
        if target is None or target.place == latest.place:
            return True
        return latest.at - target.at > LONGEST_PRUNE

    def print_table(
        self, terminal: Terminal, records: Sequence[DeletionRecord], now: datetime
    ) -> bool:
        """Leaves out what the records list. Returns whether there are any."""
        accidents = group_into_accidents(self._list_open_roots(records), self._latest)
        if not accidents:
            return False
        # Namespaces come first, so that other deletions do not push them off the list.
        accidents.sort(
            key=lambda row: (not row.roots[0].place.namespace, row.roots[0].at), reverse=True
        )
        rows = []
        for arguments, roots in accidents[:_MAX_ROWS]:
            users = list(dict.fromkeys(root.username for root in reversed(roots)))
            rows.append(
                (
                    arguments,
                    str(len(self._cascades.expand(roots))),
                    f"{format_short_duration(now - roots[0].at)} ago",
                    format_truncated_list(users, _MAX_USERS),
                    format_short_duration(min(root.until for root in roots) - now),
                )
            )
        terminal.print_table(("DELETION", "OBJECTS", "DELETED", "BY", "TIME LEFT"), rows)
        if older := accidents[_MAX_ROWS:]:
            terminal.print_line(f"{len(older)} more are not shown, but can be restored too.")
        terminal.print_line(
            f"\nThese needed no approval. To restore one with its retained disks, run: {get_program_name()} undo DELETION\n"
        )
        return True

    def _list_open_roots(self, records: Sequence[DeletionRecord]) -> list[HistoryEntry]:
        """The deletions that no other caused, and of which something is left to restore."""
        if not self._cascades.roots:
            return []
        undone = self._history.read_undone()
        open_entries = {}
        for root in self._cascades.roots:
            if is_housekeeping(root) or any(record.includes(root) for record in records):
                continue
            entries = [
                entry
                for entry in self._cascades.expand([root])
                if entry.name not in undone and not would_creation_start_backup_or_job(entry.place)
            ]
            if any(entry.always for entry in entries):
                open_entries[root] = entries
        live = try_reading_live_objects(self._cluster, (root.place for root in open_entries)).found
        roots = []
        recreated = []
        for root in open_entries:
            found = live[root.place]
            if not found or is_deleted(found):
                roots.append(root)
            elif get_uid(found) != root.uid:  # Otherwise it has survived the attempt.
                recreated.append(root)
        replaced = self._find_replaced(
            [entry for root in recreated for entry in open_entries[root]]
        )
        return roots + [root for root in recreated if not replaced.issuperset(open_entries[root])]

    def _find_replaced(self, entries: Sequence[HistoryEntry]) -> set[HistoryEntry]:
        """Those whose objects were made again, so that nobody would want the old ones."""
        live = try_reading_live_objects(self._cluster, (entry.place for entry in entries)).found
        replaced = set()
        doubtful = []
        for entry in entries:
            found = live[entry.place]
            if not found or is_deleted(found):
                continue
            if _is_routine_recreation(entry, found):
                replaced.add(entry)
            else:
                doubtful.append(entry)
        for change in self._history.load_entry_bodies(doubtful):
            if all(step.action is UndoAction.NOTHING for step in plan_undo([change], live)):
                replaced.add(change.entry)
        return replaced


def _is_routine_recreation(entry: HistoryEntry, live: JsonObject) -> bool:
    if not is_by_controller(entry) or entry.place.qualified_resource in _IRREPLACEABLE_KINDS:
        return False
    created = parse_optional_time(get_string(live, "metadata", "creationTimestamp"))
    return created is not None and created - entry.at <= _LONGEST_RECREATION
