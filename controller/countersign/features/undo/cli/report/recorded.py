"""Lists the deletions that `recordDeletions: Always` has recorded, one row for each prune."""

import shlex
from collections import defaultdict
from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import Final

from countersign.cli.kubectl import KubectlClient
from countersign.cli.program_name import get_program_name
from countersign.cli.terminal import Terminal
from countersign.features.undo.cli.read.history import HistoryStore
from countersign.features.undo.cli.read.recorded import (
    list_deleted_just_before,
    read_cascades,
    select_executed_entries,
)
from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.features.undo.history.cascades import Cascades
from countersign.features.undo.history.entry import HistoryEntry
from countersign.features.undo.history.kinds import would_creation_start_backup_or_job
from countersign.kube.times import render_time
from countersign.presentation.change_requests import format_short_duration

_MAX_ROWS: Final = 30


def print_recorded_deletions(
    cluster: KubectlClient, terminal: Terminal, records: Sequence[DeletionRecord], now: datetime
) -> bool:
    """Returns whether there are any. Raises KubectlError."""
    history = HistoryStore(cluster)
    if not history.has_always_recorded():
        return False
    cascades = read_cascades(cluster, history)
    undone = history.read_undone()

    def can_restore(entry: HistoryEntry) -> bool:
        is_open = entry.always and entry.name not in undone
        return is_open and not would_creation_start_backup_or_job(entry.place)

    roots = [each for each in cascades.roots if any(map(can_restore, cascades.expand([each])))]
    roots = [each for each in roots if not any(record.includes(each) for record in records)]
    prunes = list(_group_into_prunes(select_executed_entries(cluster, roots)))
    if not prunes:
        return False
    # Namespaces come first, so that routine deletions do not push them off the list.
    prunes.sort(key=lambda each: (not each[0].place.namespace, each[0].at), reverse=True)
    rows = [
        (
            _format_arguments(prune, cascades),
            str(len(cascades.expand(prune))),
            f"{format_short_duration(now - prune[0].at)} ago",
            prune[0].username,
            format_short_duration(min(each.until for each in prune) - now),
        )
        for prune in prunes[:_MAX_ROWS]
    ]
    terminal.print_table(("DELETION", "OBJECTS", "DELETED", "BY", "TIME LEFT"), rows)
    if older := prunes[_MAX_ROWS:]:
        terminal.print_line(f"{len(older)} more are not shown, but can be restored too.")
    terminal.print_line(
        f"\nThese needed no approval. To restore one with its retained disks, run: {get_program_name()} undo DELETION\n"
    )
    return True


def _group_into_prunes(roots: Sequence[HistoryEntry]) -> Iterator[list[HistoryEntry]]:
    """Each group begins with its latest deletion."""
    by_user: defaultdict[tuple[str, str], set[HistoryEntry]] = defaultdict(set)
    for root in roots:
        by_user[root.username, root.place.effective_namespace].add(root)
    for left in by_user.values():
        while left:
            prune = list_deleted_just_before(max(left, key=lambda each: each.at), left)
            left.difference_update(prune)
            yield prune


def _format_arguments(prune: Sequence[HistoryEntry], cascades: Cascades) -> str:
    last = prune[0]
    if last.place.namespace and len(prune) > 1:
        since = render_time(min(each.at for each in prune))
        return shlex.join(["-n", last.place.namespace, "--by", last.username, "--since", since])
    name = last.place.namespaced_name
    later = (each for each in cascades.deletions.values() if each.at > last.at)
    if any(each.place.namespaced_name == name for each in later):
        return last.name
    return shlex.quote(name)
