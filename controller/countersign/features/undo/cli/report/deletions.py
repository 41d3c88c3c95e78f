"""Prints the table of `undo` without arguments: one row for each accident, with its command.

The folder `listing` builds the rows. plan.py shares the phrases for a deletion's age and volumes.
"""

import shlex
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from typing import Final, NamedTuple

from countersign.api.helm_storage import parse_revision_name
from countersign.api.quantity import parse_quantity_bytes
from countersign.cli.console.layout import print_table
from countersign.cli.console.printed_commands import format_command
from countersign.cli.console.terminal import Terminal
from countersign.features.undo.cli.read.claims import get_release_time
from countersign.features.undo.cli.read.records import DeletionRecord, RecordedVolume
from countersign.features.undo.history.entry import HistoryEntry, ObjectLocation
from countersign.features.undo.history.kinds import CLAIMS, DEFINITIONS
from countersign.features.undo.volumes.record import UNKNOWN_REQUESTER
from countersign.kube.document import JsonObject, get_string
from countersign.kube.words import format_count, format_truncated_list
from countersign.presentation.change_requests import format_short_duration
from countersign.presentation.recoverability import format_size

_MAX_USERS: Final = 2


class Unknown(NamedTuple):
    """What could not be read for a row, whose deletion may therefore need no undo."""

    subject: str
    """The name of what is unreadable, or "" if that is the row's own subject."""
    is_denied: bool


class DeletionRow(NamedTuple):
    """One accident, as the table shows it."""

    at: datetime
    is_time_exact: bool
    """Whether `at` is the deletion's time. Otherwise it is the approval's, perhaps much earlier."""
    users: Sequence[str]
    subject: str
    """The name of the accident's main object, such as its namespace."""
    other_objects: int
    volumes: Sequence[RecordedVolume]
    until: datetime
    arguments: str
    """The arguments with which `undo` selects the accident, quoted for a shell."""
    deletions: Sequence[HistoryEntry]
    place: ObjectLocation
    """The location of the main object."""
    approvers: Sequence[str] = ()
    is_terminating: bool = False
    is_partly_restored: bool = False
    unknown: Unknown | None = None


def print_deletion_list(
    terminal: Terminal, rows: Sequence[DeletionRow], now: datetime, *, has_more: bool
) -> None:
    if not rows:
        terminal.print_line(
            "There is no deletion to restore. "
            "To list the changes that agents made without approval, "
            f"run: {format_command('changes')}"
        )
        return
    cells = [
        (
            _describe_age(row.at, now, is_exact=row.is_time_exact),
            _describe_users(row),
            _describe_loss(row),
            format_short_duration(row.until - now),
            format_command("undo", *shlex.split(row.arguments)),
        )
        for row in rows
    ]
    print_table(terminal, ("DELETED", "BY", "WHAT", "TIME LEFT", "COMMAND"), cells)
    if has_more:
        terminal.print_line(
            "This list is incomplete. "
            f"To list all deletions, run: {format_command('undo', '--list-all')}"
        )


def _describe_users(row: DeletionRow) -> str:
    users = format_truncated_list([user or UNKNOWN_REQUESTER for user in row.users], _MAX_USERS)
    if row.approvers:
        return f"{users} (approved by {', '.join(row.approvers)})"
    return users


def _describe_loss(row: DeletionRow) -> str:
    """Returns the column WHAT: the subject, what was deleted with it, and its state."""
    parts = []
    if row.other_objects:
        parts.append(format_count(row.other_objects, "other object"))
    if row.volumes:
        parts.append(format_volume_count_and_size(row.volumes))
    loss = row.subject
    if parts:
        loss += f" with {' and '.join(parts)}"
    if row.is_terminating:
        loss += " (still terminating)"
    if row.is_partly_restored:
        loss += " (partly restored)"
    if row.unknown:
        reader = "you may not" if row.unknown.is_denied else "undo cannot"
        loss += f" (state unknown: {reader} read {row.unknown.subject or 'it'})"
    return loss


def describe_object(place: ObjectLocation) -> str:
    release, revision = parse_revision_name(place)
    if release:
        return f"revision {revision} of Helm release {release}"
    kinds = {"namespaces": "namespace", CLAIMS: "PVC", DEFINITIONS: "CRD"}
    if place.qualified_resource not in kinds:
        return place.display_name
    return f"{kinds[place.qualified_resource]} {place.namespaced_name}"


def describe_approvers(record: DeletionRecord) -> str:
    if record.signers:
        return ", ".join(record.signers)
    return "no approval was needed"


def find_deleting_request(
    record: DeletionRecord, deletions: Mapping[str, HistoryEntry], volumes: Mapping[str, JsonObject]
) -> HistoryEntry | None:
    """Returns the request that deleted the record's target, or None if the history lacks it.

    A record's requester may only have asked, or have created the target. So `deletions` decide: the
    last attempt for each UID, since earlier ones were denied. If Kubernetes removed the target, the
    deletion of its owner or namespace counts. If a namespace was only emptied, its objects' does.
    """
    causes = [record.target_uid, *record.owners, get_string(record.namespace_metadata, "uid")]
    gone_at = find_deletion_time(record, (), volumes)
    if target := deletions.get(record.target_uid):
        causes += [*target.owners, target.namespace_uid]
        gone_at = target.at
    requests = [deletions[uid] for uid in causes if uid in deletions]
    if gone_at:  # A later request cannot be the cause. A volume's time has only whole seconds.
        requests = [entry for entry in requests if entry.at.replace(microsecond=0) <= gone_at]
    if record.is_namespace and not any(map(record.includes, requests)):
        contents = filter(record.includes, reversed(list(deletions.values())))
        requests = [entry for entry in contents if not entry.terminating] + requests
    return next((entry for entry in requests if entry.author), None)


def find_deletion_time(
    record: DeletionRecord, entries: Iterable[HistoryEntry], volumes: Mapping[str, JsonObject]
) -> datetime | None:
    """Returns when the record's target was deleted, or None if nothing shows that.

    Without the target's history entry, the release of its volumes is the best evidence.
    """
    target_entries = (entry for entry in entries if entry.uid == record.target_uid)
    recorded = [entry.at for entry in target_entries if record.includes(entry)]
    if recorded:
        return max(recorded)  # The latest entry counts, since earlier attempts were denied.
    release_times = [get_release_time(volumes.get(name)) for name in record.volume_names]
    return max((time for time in release_times if time), default=None)


def describe_time_since_deletion(
    record: DeletionRecord,
    entries: Iterable[HistoryEntry],
    volumes: Mapping[str, JsonObject],
    now: datetime,
) -> str:
    deleted_at = find_deletion_time(record, entries, volumes)
    return _describe_age(deleted_at or record.approved, now, is_exact=deleted_at is not None)


def _describe_age(time: datetime, now: datetime, *, is_exact: bool) -> str:
    age = f"{format_short_duration(now - time)} ago"
    return age if is_exact else f"at most {age}"


def format_volume_count_and_size(volumes: Sequence[RecordedVolume]) -> str:
    if not volumes:
        return "no volumes"
    count = format_count(len(volumes), "volume")
    size = sum(parse_quantity_bytes(volume.size) for volume in volumes)
    return f"{count}, {format_size(size)}"


def format_volume_lines(volumes: Sequence[RecordedVolume]) -> list[str]:
    return [f"PVC {volume.claim}, {volume.size}" for volume in volumes]
