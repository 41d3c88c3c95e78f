"""Lists and describes the deletions that can be undone."""

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime

from countersign.api.quantity import parse_quantity_bytes
from countersign.cli.kubectl import KubectlClient, KubectlError, run_concurrently
from countersign.cli.program_name import get_program_name
from countersign.cli.terminal import Terminal
from countersign.features.undo.cli.read.claims import get_release_time
from countersign.features.undo.cli.read.history import HistoryFilter, HistoryStore
from countersign.features.undo.cli.read.live import list_retained_volumes
from countersign.features.undo.cli.read.records import (
    DeletionRecord,
    RecordedVolume,
    RecordKind,
    list_deletion_records,
)
from countersign.features.undo.cli.report.recorded import RecordedDeletions
from countersign.features.undo.cli.select.deletions import select_executed
from countersign.features.undo.history.entry import HistoryEntry
from countersign.kube.document import JsonObject
from countersign.presentation.change_requests import format_short_duration
from countersign.presentation.text import format_count


def print_restorable_deletions(cluster: KubectlClient, terminal: Terminal, now: datetime) -> None:
    """Raises CountersignError."""
    stored, volumes = run_concurrently(
        lambda: list_deletion_records(cluster, terminal), lambda: list_retained_volumes(cluster)
    )
    records = select_executed(cluster, stored)
    entries = _read_history_since(cluster, records)
    newest = {each.display_name: each for each in reversed(records)}
    recorded = RecordedDeletions(cluster)

    def name_record(record: DeletionRecord) -> str:
        if newest[record.display_name] is not record or recorded.has_taken_name_of(record):
            return record.name
        return record.display_name

    rows = [
        (
            name_record(each),
            format_volume_count_and_size(each.volumes),
            describe_time_since_deletion(each, entries, volumes, now),
            each.requester,
            describe_approvers(each),
            format_short_duration(each.until - now),
        )
        for each in records
        if not each.is_discarded and (not each.is_undone or each.has_released_volume(volumes))
    ]
    program = get_program_name()
    if recorded.print_table(terminal, stored, now) and not rows:
        return
    if not rows:
        terminal.print_line(
            f"There is no approved deletion to restore. To list the changes that agents made without approval, run: {program} changes"
        )
        return
    terminal.print_table(("NAME", "RETAINED", "DELETED", "BY", "APPROVED BY", "TIME LEFT"), rows)
    terminal.print_line(f"\nTo restore one, run: {program} undo NAME")
    if any(each.kind is RecordKind.RELEASED for each in records):
        terminal.print_line(
            f"To restore the retained disks of a namespace, run: {program} undo NAMESPACE"
        )


def _read_history_since(
    cluster: KubectlClient, records: Sequence[DeletionRecord]
) -> Sequence[HistoryEntry]:
    """Empty for somebody who may not read it."""
    since = min((each.scope.since for each in records if each.scope), default=None)
    try:
        return HistoryStore(cluster).list_entries(HistoryFilter(since=since)) if since else ()
    except KubectlError as error:
        if error.is_forbidden:
            return ()
        raise


def describe_approvers(record: DeletionRecord) -> str:
    if record.kind is RecordKind.RELEASED:
        return "nobody (always retained)"
    return ", ".join(record.signers) or "nobody (own work)"


def describe_time_since_deletion(
    record: DeletionRecord,
    entries: Iterable[HistoryEntry],
    volumes: Mapping[str, JsonObject],
    now: datetime,
) -> str:
    """Without the target's history entry, the release of its volumes is the best evidence.

    Without that, only the time of the approval is known, which may be much earlier.
    """
    own = (each for each in entries if each.uid == record.target_uid)
    recorded = [each.at for each in own if record.includes(each)]
    released = filter(None, (get_release_time(volumes.get(each)) for each in record.volume_names))
    if deleted_at := min(recorded, default=None) or max(released, default=None):
        return f"{format_short_duration(now - deleted_at)} ago"
    return f"at most {format_short_duration(now - record.approved)} ago"


def format_volume_count_and_size(volumes: Sequence[RecordedVolume]) -> str:
    if not volumes:
        return "no volumes"
    count = format_count(len(volumes), "volume")
    size = sum(parse_quantity_bytes(each.size) for each in volumes) / 2**30
    return f"{count}, {size:.4g}Gi" if size >= 1 else f"{count}, {size * 1024:.4g}Mi"


def format_volume_lines(volumes: Sequence[RecordedVolume]) -> list[str]:
    return [f"PVC {each.claim}, {each.size}" for each in volumes]
