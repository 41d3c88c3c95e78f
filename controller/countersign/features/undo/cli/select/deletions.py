"""Finds the deletion records that the user means, and the entries and copies that belong to them.

A record may exist before its deletion is made, and an approval may never be used. A deletion that
really took place is called *executed*. A record's *target* is the deleted object. Only the record
of an approved deletion has a `scope`, which says which history entries belong to it.
The functions raise CountersignError.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from countersign.api.deletion_triggers import MEMBERS
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.features.undo.cli.read.history import History, HistoryScope, build_scope_of_effects
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.read.live import try_reading_live_objects
from countersign.features.undo.cli.read.presence import is_alive
from countersign.features.undo.cli.read.records import (
    DeletionRecord,
    FailedRead,
    RecordKind,
    read_volumes_of,
    try_reading_targets,
)
from countersign.features.undo.history.entry import CONTROLLERS, DELETE, HistoryEntry
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.kinds import CLAIMS, would_creation_start_backup_or_job
from countersign.features.undo.history.manifests import drop_status_conditions_set_since
from countersign.kube.document import JsonObject, get_mapping, get_uid, is_terminating
from countersign.kube.times import format_time


class ExecutedRecords(NamedTuple):
    records: list[DeletionRecord]
    failed_reads_by_record: dict[str, FailedRead]


def list_records_named(records: Sequence[DeletionRecord], name: str) -> list[DeletionRecord]:
    """Returns the records with this name or target, except those of `retainVolumes: Always`."""
    return [
        record
        for record in records
        if name in (record.name, record.display_name) and record.kind is not RecordKind.RELEASED
    ]


def describe_older_deletions(name: str, older: Sequence[DeletionRecord]) -> list[str]:
    """Returns one note on how to select the `older` deletions, or no note if there are none."""
    if not older:
        return []
    names = ", ".join(f"{record.name} ({format_time(record.approved)})" for record in older)
    return [
        f"{len(older) + 1} deletions of {name} are retained, and the newest is selected. "
        f"To select an older one, use its name instead: {names}"
    ]


def explain_discarded(description: str) -> str:
    return (
        f"Cannot restore {description}: "
        "somebody has discarded its retained data, which is being deleted now. "
        "Restore it from your own backups."
    )


def find_approved_deletions(
    records: Sequence[DeletionRecord], entries: Iterable[HistoryEntry]
) -> list[DeletionRecord]:
    """Returns the records whose targets the entries deleted, even if a target is back already."""
    deleted_uids = {entry.uid for entry in entries if entry.operation == DELETE}
    return [
        record
        for record in records
        if record.scope and not record.is_unused and record.target_uid in deleted_uids
    ]


def build_scope_of_records(records: Iterable[DeletionRecord]) -> HistoryScope:
    """Returns the part of the history in which the records' deletions have entries."""
    namespaces = []
    starts = []
    for record in records:
        if record.scope:
            namespaces.append(record.target.effective_namespace)
            starts.append(record.scope.since)
    return build_scope_of_effects(namespaces)._replace(since=min(starts, default=None))


def list_entries_of_record(history: History, record: DeletionRecord) -> list[HistoryEntry]:
    if not record.scope:
        return []
    history.check_readable()
    entries = history.list_ordinary_entries(build_scope_of_records([record]))
    return list(filter(record.scope.includes_history_entry, entries))


def load_changes_of_record(
    reader: HistoryReader, history: History, record: DeletionRecord
) -> list[RecordedChange]:
    """Returns the copies of a record's deleted objects: from the history, else from the record."""
    changes = []
    if scope := record.scope:
        evidence = history.list_ordinary_entries(build_scope_of_records([record]))
        loaded = reader.load_changes(history, list_entries_of_record(history, record), evidence)
        changes = [drop_status_conditions_set_since(change, scope.since) for change in loaded]
    if record.is_saved_before_trigger:
        for saved in record.unpack_claims():
            changes = [_revert_trigger(change, saved) for change in changes]
    copied = {change.entry.place for change in changes if change.body and change.selected}
    from_record = [saved for saved in record.unpack_objects() if saved.entry.place not in copied]
    return [*changes, *from_record]


def _revert_trigger(change: RecordedChange, saved: RecordedChange) -> RecordedChange:
    """Gives the copy of a PVC the labels and annotations that its record has `saved`.

    Some tools delete a PVC when a label or an annotation changes. That update is the *trigger*. The
    history's copy is from after the trigger, so the tool would delete the restored PVC again.
    """
    deleted = get_mapping(change.body, "object")
    if change.entry.place != saved.entry.place or not deleted:
        return change
    before = {member: get_mapping(saved.body, "object", "metadata", member) for member in MEMBERS}
    reverted = {**deleted, "metadata": {**get_mapping(deleted, "metadata"), **before}}
    return change._replace(body={**get_mapping(change.body), "object": reverted})


def select_executed(
    cluster: KubectlClient,
    reader: HistoryReader,
    history: History,
    records: Sequence[DeletionRecord],
) -> list[DeletionRecord]:
    """Returns the records of executed deletions. Raises the error of a failed read."""
    executed, failed = try_selecting_executed(cluster, reader, history, records)
    for record in executed:
        if record.name in failed:
            failed[record.name].check(record)
    return executed


def try_selecting_executed(
    cluster: KubectlClient,
    reader: HistoryReader,
    history: History,
    records: Sequence[DeletionRecord],
) -> ExecutedRecords:
    """Returns the records of executed deletions, and the reads that failed.

    A record is in doubt if its target is still alive, or outlived its approval (`is_unused`). It
    still counts as executed if a read fails, or if a volume that it still retains is released. An
    approval to delete a namespace also allows deleting its objects one by one, so it counts once
    one of them is gone. `history` must cover the namespaces that are targets.
    """
    # The record of a released volume needs no check: it exists because its PVC was deleted.
    to_check = [record for record in records if record.kind is not RecordKind.RELEASED]
    targets, failed = try_reading_targets(cluster, to_check)
    alive_uids = {get_uid(target) for target in targets if not is_terminating(target)}
    doubtful = [
        record for record in to_check if record.target_uid in alive_uids or record.is_unused
    ]
    volumes: Mapping[str, JsonObject] = {}
    try:
        volumes = read_volumes_of(cluster, doubtful)
    except KubectlError as error:
        for record in doubtful:
            if record.volumes:
                failed[record.name] = FailedRead("its volumes", error)
    never_made = set()
    for record in doubtful:
        if record.name in failed or (record.has_released_volume(volumes) and not record.is_unused):
            continue
        if record.is_namespace:
            try:
                changes = load_changes_of_record(reader, history, record)
            except KubectlError as error:
                failed[record.name] = FailedRead("its copies", error)
                continue
            requested = [change for change in changes if change.entry.username not in CONTROLLERS]
            if _has_removed_any_object(cluster, requested):
                continue
        never_made.add(record.name)
    return ExecutedRecords([record for record in records if record.name not in never_made], failed)


def _has_removed_any_object(cluster: KubectlClient, changes: Sequence[RecordedChange]) -> bool:
    """Whether an object with a selected deletion is gone, terminating, replaced or unreadable.

    Namespaces and PVCs are skipped: the caller has checked the target and its volumes. So are
    undone deletions, and the kinds that `undo` leaves out because they start a backup or a job.
    """
    entries = []
    for change in changes:
        place = change.entry.place
        is_namespace_or_pvc = place.qualified_resource in ("namespaces", CLAIMS)
        is_open = change.selected and not change.undone and change.entry.operation == DELETE
        if is_open and not (is_namespace_or_pvc or would_creation_start_backup_or_job(place)):
            entries.append(change.entry)
    live_objects = try_reading_live_objects(cluster, (entry.place for entry in entries))
    for entry in entries:
        live = live_objects[entry.place]
        if not is_alive(live):
            return True
        # Another UID means that the object was replaced. Copies from the record itself have no
        # UID, and records from versions without a history have only such copies.
        if entry.uid and entry.uid != get_uid(live.document):
            return True
    return False
