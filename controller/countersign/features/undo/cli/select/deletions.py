"""Selects what an approved deletion, or one of own work, has removed.

The functions raise CountersignError.
"""

from collections.abc import Iterable, Sequence

from countersign.api.deletion_triggers import MEMBERS
from countersign.cli.kubectl import KubectlClient
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.read.claims import mounts_claim
from countersign.features.undo.cli.read.history import HistoryFilter, HistoryStore
from countersign.features.undo.cli.read.live import (
    try_reading_live_objects,
)
from countersign.features.undo.cli.read.records import (
    DeletionRecord,
    RecordKind,
    read_targets,
    read_volumes_of,
)
from countersign.features.undo.cli.select.selection import Selection, SelectionKind
from countersign.features.undo.history.entry import DELETE, HistoryEntry
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.kinds import CLAIMS, would_creation_start_backup_or_job
from countersign.features.undo.history.manifests import drop_status_conditions_set_since
from countersign.kube.document import (
    get_mapping,
    get_uid,
    is_terminating,
)
from countersign.kube.errors import CountersignError
from countersign.kube.times import format_time


def select_deletion(context: Context, record: DeletionRecord) -> Selection:
    check_not_discarded([record], record.target_description)
    if record.scope and not context.history.namespace:
        context.history.use_history_left_by_helm_rollback(record.own_namespace)
    return Selection(SelectionKind.DELETION, (), [record])


def check_not_discarded(records: Sequence[DeletionRecord], description: str) -> None:
    if records and all(each.is_discarded for each in records):
        raise CountersignError(
            f"Cannot restore {description}: somebody has discarded its retained data, which is being deleted now. Restore it from your own backups."
        )


def load_deletion(context: Context, record: DeletionRecord) -> list[RecordedChange]:
    """While a volume of the deletion has no PVC, only this record can rebind it.

    The PVCs and their workloads then do not count as undone, nor does anything else if the whole
    namespace was deleted again.
    """
    changes = load_changes(context.history, record)
    if not record.has_released_volume(read_volumes_of(context.cluster, [record])):
        return changes
    is_gone = record.is_namespace and not read_targets(context.cluster, [record])
    claims = {each.entry.place for each in changes if each.entry.place.resource == CLAIMS}
    for index, change in enumerate(changes):
        is_user = any(mounts_claim(get_mapping(change.body, "object"), each) for each in claims)
        if is_gone or is_user or change.entry.place in claims:
            changes[index] = change._replace(undone=False)
    return changes


def load_changes(history: HistoryStore, record: DeletionRecord) -> list[RecordedChange]:
    """The history's copies, and the record's own where the history has none."""
    found = []
    if scope := record.scope:
        wanted = HistoryFilter(since=scope.since, namespace=record.target.effective_namespace)
        entries = list(filter(scope.includes_history_entry, history.list_entries(wanted)))
        changes = history.load_all_changes_of_same_objects(entries)
        found = [drop_status_conditions_set_since(each, scope.since) for each in changes]
    if record.is_saved_before_trigger:
        for saved in record.unpack_claims():
            found = [_revert_trigger(each, saved) for each in found]
    copied = {each.entry.place for each in found if each.body and each.selected}
    return [*found, *(each for each in record.unpack_objects() if each.entry.place not in copied)]


def _revert_trigger(change: RecordedChange, saved: RecordedChange) -> RecordedChange:
    """With the labels and annotations that it had at its deletion, the PVC would be deleted again."""
    deleted = get_mapping(change.body, "object")
    if change.entry.place != saved.entry.place or not deleted:
        return change
    before = {each: get_mapping(saved.body, "object", "metadata", each) for each in MEMBERS}
    reverted = {**deleted, "metadata": {**get_mapping(deleted, "metadata"), **before}}
    return change._replace(body={**get_mapping(change.body), "object": reverted})


def find_newest_deletion(
    cluster: KubectlClient, records: Sequence[DeletionRecord], name: str
) -> tuple[DeletionRecord | None, list[str]]:
    """The record of the latest deletion of the object with this name, by approval or as own work.

    Also returns a note if there are older ones.
    """
    named = [each for each in records if name in (each.name, each.display_name)]
    made = select_executed(
        cluster, [each for each in named if each.kind is not RecordKind.RELEASED]
    )
    notes = []
    if older := ", ".join(f"{each.name} ({format_time(each.approved)})" for each in made[1:]):
        notes.append(
            f"{len(made)} deletions of {name} are retained, and the newest is selected. To select an older one, use its name instead: {older}\n"
        )
    return next(iter(made), None), notes


def find_approved_deletions(
    records: Sequence[DeletionRecord], entries: Iterable[HistoryEntry]
) -> list[DeletionRecord]:
    """Those whose targets the entries deleted. An earlier undo may have restored only the target."""
    gone = {entry.uid for entry in entries if entry.operation == DELETE}
    return [
        each for each in records if each.scope and not each.is_unused and each.target_uid in gone
    ]


def select_executed(
    cluster: KubectlClient, records: Sequence[DeletionRecord]
) -> list[DeletionRecord]:
    """Leaves out the records of deletions that were allowed, but never made.

    An approved deletion of a namespace also allows deleting its objects one by one, so it counts as
    executed once one of them is gone.
    """
    allowed = [each for each in records if each.kind is not RecordKind.RELEASED]
    alive = {get_uid(each) for each in read_targets(cluster, allowed) if not is_terminating(each)}
    doubtful = {each.name: each for each in allowed if each.target_uid in alive or each.is_unused}
    volumes = read_volumes_of(cluster, doubtful.values())
    return [
        each
        for each in records
        if each.name not in doubtful
        or each.has_released_volume(volumes)
        or (each.is_namespace and _has_removed_any_object(cluster, each))
    ]


def _has_removed_any_object(cluster: KubectlClient, record: DeletionRecord) -> bool:
    entries = []
    for change in load_changes(HistoryStore(cluster), record):
        place = change.entry.place
        is_holder = place.qualified_resource in ("namespaces", CLAIMS)
        is_open = change.selected and not change.undone and change.entry.operation == DELETE
        if is_open and not (is_holder or would_creation_start_backup_or_job(place)):
            entries.append(change.entry)
    found = try_reading_live_objects(cluster, (entry.place for entry in entries)).found
    for entry in entries:
        live = found[entry.place]
        if not live or is_terminating(live):
            return True
        # The copies in the record of an earlier version have no UID.
        if entry.uid and entry.uid != get_uid(live):
            return True
    return False
