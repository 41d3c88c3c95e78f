"""Finds the *open* deletion records: those of which something is left to restore.

A record keeps its row in `undo`'s list until each of its copies is restored. The record itself
cannot show that: the operator marks it as undone once its volumes are bound again, which is before
the other objects return. So this module checks which entries `undo` has marked as undone.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from itertools import chain
from typing import NamedTuple

from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.features.undo.cli.listing.open_deletions import is_open, select_unrestored
from countersign.features.undo.cli.listing.search import FoundAccidents
from countersign.features.undo.cli.read.cascades import is_housekeeping
from countersign.features.undo.cli.read.claims import is_bound
from countersign.features.undo.cli.read.history import History, build_scope
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.read.live import list_retained_volumes
from countersign.features.undo.cli.read.records import (
    DeletionRecord,
    FailedRead,
    RecordedVolume,
    RecordKind,
)
from countersign.features.undo.cli.report.deletions import Unknown, find_deleting_request
from countersign.features.undo.cli.select.deletions import list_entries_of_record
from countersign.features.undo.history.cascades import Cascades
from countersign.features.undo.history.entry import UNKNOWN_USER, HistoryEntry
from countersign.features.undo.history.kinds import is_custom_resource_group
from countersign.kube.document import JsonObject


class RetainedVolumes(NamedTuple):
    """The retained PersistentVolumes, or the error that prevented listing them."""

    by_name: Mapping[str, JsonObject]
    error: KubectlError | None = None


class OpenRecord(NamedTuple):
    """A deletion record, with what its row in the list needs."""

    record: DeletionRecord
    target: HistoryEntry | None
    """The deletion of the record's target, if the history has it."""
    deleter: str
    deletions: Sequence[HistoryEntry]
    """The entries of all deletions that the row covers."""
    volumes: Sequence[RecordedVolume]
    is_partly_restored: bool
    unknown: Unknown | None
    """What could not be read for the row, if anything."""

    # reactions.py sets the following fields.
    reactions: Sequence[HistoryEntry] = ()
    """What an application's operator deleted because of this deletion, the oldest first."""
    restores_reactions: bool = True
    """Whether selecting the record also restores all its reactions."""


def try_listing_volumes(cluster: KubectlClient) -> RetainedVolumes:
    try:
        return RetainedVolumes(list_retained_volumes(cluster))
    except KubectlError as error:
        return RetainedVolumes({}, error)


def list_open_records(
    reader: HistoryReader,
    search: FoundAccidents,
    records: Sequence[DeletionRecord],
    volumes: RetainedVolumes,
    failed: Mapping[str, FailedRead],
) -> list[OpenRecord]:
    """Returns the records that are neither discarded nor restored. `records` has the newest first.

    Once its undo has begun, a record stays open while one of its copies is not restored. It also
    stays open if one of its volumes is released, and no newer record lists that volume.
    """
    latest_uids = {entry.place.key: entry.uid for entry in search.cascades.deletions.values()}
    candidates = []
    seen_volumes: set[str] = set()
    unmarked: dict[str, list[HistoryEntry]] = {}
    deletions = _read_last_attempts(reader, search.history, records)
    for stored in records:
        record = stored
        request = find_deleting_request(record, deletions, volumes.by_name)
        # If the target went another way, that deletion has the row, and this record only its disks.
        is_bypassed = record.scope and request and not record.includes(request)
        if is_bypassed:
            record = record._replace(scope=None, signers=())
        volume_names = [name for name in record.volume_names if name not in seen_volumes]
        seen_volumes.update(volume_names)
        retained = {name: volumes.by_name[name] for name in volume_names if name in volumes.by_name}
        may_have_disk = record.has_released_volume(retained) or (volume_names and volumes.error)
        if record.is_discarded or (is_bypassed and not may_have_disk):
            continue
        listed = _build_open_record(search, record, request, volumes, failed.get(record.name))
        candidates.append(listed)
        if _has_undo_begun(search.history, record, listed.target) and not may_have_disk:
            unmarked[record.name] = _list_unmarked(search.history, listed, latest_uids)
    # An object may be back without a mark. Check each one, as if it were a cascade of its own.
    copies = {entry: [entry] for entry in chain.from_iterable(unmarked.values())}
    unrestored = set(select_unrestored(reader, search.history, copies))
    open_records = []
    for listed in _drop_repeats(candidates):
        if listed.record.name not in unmarked:  # No undo has begun, or a disk may be left.
            open_records.append(listed)
        elif any(entry in unrestored for entry in unmarked[listed.record.name]):
            open_records.append(listed._replace(is_partly_restored=True))
    return open_records


def _read_last_attempts(
    reader: HistoryReader, history: History, records: Sequence[DeletionRecord]
) -> Mapping[str, HistoryEntry]:
    """Returns the last attempt to delete each object, also in the namespaces of own work."""
    own_work = [record for record in records if record.kind is RecordKind.OWN_WORK]
    if own_work:
        history = reader.widen(history, build_scope(record.target.namespace for record in own_work))
    return Cascades(history.list_entries(history.scope)).deletions


def _build_open_record(
    search: FoundAccidents,
    record: DeletionRecord,
    request: HistoryEntry | None,
    volumes: RetainedVolumes,
    failure: FailedRead | None,
) -> OpenRecord:
    entries = [] if search.history.denial else list_entries_of_record(search.history, record)
    attempts = [entry for entry in entries if entry.uid == record.target_uid]
    target = max(attempts, key=lambda entry: entry.at, default=None)
    effects = [entry for entry in search.cascades.expand(entries) if entry.always]
    if record.volumes and volumes.error:
        failure = failure or FailedRead("its volumes", volumes.error)
    unknown = Unknown(failure.subject, failure.error.is_forbidden) if failure else None
    shown = () if record.is_unused else record.volumes
    # Hide bound volumes. Either an undo has restored them, or the target is a custom resource,
    # whose record also lists the PVCs that its operator may never delete.
    if record.is_undone or is_custom_resource_group(record.target.group):
        shown = [volume for volume in shown if not is_bound(volumes.by_name.get(volume.name))]
    return OpenRecord(
        record=record,
        target=target,
        deleter=request.username if request else UNKNOWN_USER,
        deletions=[*entries, *effects],
        volumes=shown,
        is_partly_restored=False,
        unknown=unknown,
    )


def _drop_repeats(records: Sequence[OpenRecord]) -> list[OpenRecord]:
    """Leaves one record for a deletion that several change requests have approved.

    That is the deleter's own, or else the newest. Another record of the same target stays only if
    it has other objects or volumes, as when a namespace was emptied twice.
    """
    shown_by_target: defaultdict[str, set[str]] = defaultdict(set)
    repeats = set()
    approved = [listed for listed in records if listed.record.kind is RecordKind.APPROVED]
    for listed in sorted(approved, key=lambda listed: listed.record.requester != listed.deleter):
        record = listed.record
        shown = shown_by_target[record.target_uid]
        uids = {record.target_uid}
        uids.update(entry.uid for entry in listed.deletions)
        uids.update(volume.uid for volume in record.volumes)
        if uids <= shown:
            repeats.add(record.name)
        shown |= uids
    return [listed for listed in records if listed.record.name not in repeats]


def _has_undo_begun(history: History, record: DeletionRecord, target: HistoryEntry | None) -> bool:
    return record.is_undone or (target is not None and target.name in history.undone)


def _list_unmarked(
    history: History, listed: OpenRecord, latest_uids: Mapping[str, str]
) -> list[HistoryEntry]:
    """Returns the last restorable copy of each object that no run has marked as restored.

    `latest_uids` has the UID of the last deleted object of each name. If the record's target is
    restored, and one of its objects was deleted again, that object is left to the later deletion.
    """
    restored = {entry.place.key for entry in listed.deletions if entry.name in history.undone}
    copies = {}
    for entry in sorted(listed.deletions, key=lambda entry: entry.at):
        key = entry.place.key
        if key in restored or entry.lost or is_housekeeping(entry) or not is_open(history, entry):
            continue
        is_target_back = listed.record.target.key in restored
        is_deleted_again = latest_uids.get(key, entry.uid) != entry.uid
        if not (is_target_back and is_deleted_again):
            copies[key] = entry
    return list(copies.values())
