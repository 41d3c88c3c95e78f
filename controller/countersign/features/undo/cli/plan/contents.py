"""Adds to a draft plan the selected changes, and everything that the selected deletions removed.

If the user selects the deletion of a namespace, for example, the objects and disks in it must
return too. joins.py calls the `add_` functions in order. The functions raise CountersignError.

A change that an earlier run has reverted is marked `undone`, and is not reverted again. To *reopen*
a change is to clear that mark for this plan.
"""

from collections.abc import Sequence

from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.draft import Draft
from countersign.features.undo.cli.plan.notes import NoteReason
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.cascades import load_cascades
from countersign.features.undo.cli.read.claims import mounts_claim
from countersign.features.undo.cli.read.live import try_reading_live_objects
from countersign.features.undo.cli.read.presence import Present, is_alive, is_deleted
from countersign.features.undo.cli.read.records import (
    DeletionRecord,
    RecordKind,
    read_targets,
    read_volumes_of,
)
from countersign.features.undo.cli.select.changes import find_created_objects_to_keep
from countersign.features.undo.cli.select.deletions import load_changes_of_record
from countersign.features.undo.cli.select.selection import SelectionKind
from countersign.features.undo.history.cascades import LONGEST_PRUNE, Cascades
from countersign.features.undo.history.entry import DELETE, HistoryEntry
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.inventory import (
    InventoryItem,
    find_objects_missing_from_history,
    parse_inventory,
)
from countersign.features.undo.history.kinds import CLAIMS
from countersign.kube.document import get_mapping, get_uid


def add_selected_changes(_: Context, draft: Draft) -> Draft:
    return draft._replace(changes=draft.selection.changes)


def add_contents_of_records(context: Context, draft: Draft) -> Draft:
    """Adds the deletions of all objects that the selected deletion records cover."""
    selection = draft.selection
    if selection.kind is SelectionKind.DISKS:  # The user has asked only for volumes.
        return draft
    changes = list(draft.changes)
    for record in selection.records:
        contents = load_changes_of_record(context.reader, draft.history, record)
        # If a record was undone and its objects are gone again, they count as deleted on purpose.
        # They return a second time only if the user has named this record.
        if selection.kind is SelectionKind.DELETION or not record.is_undone:
            contents = _reopen_for_released_volumes(context, record, contents)
        changes += _drop_surviving_claims(context, record, contents)
    # A change may be loaded twice. Selected ones sort last, and so overwrite their duplicates.
    changes.sort(key=lambda change: change.selected)
    unique = {(change.entry.name, change.entry.place): change for change in changes}
    changes = list(unique.values())
    if not context.options.created:
        changes = _keep_created_objects(changes, selection.records)
    return draft._replace(changes=changes)


def _drop_surviving_claims(
    context: Context, record: DeletionRecord, changes: Sequence[RecordedChange]
) -> list[RecordedChange]:
    """Returns the changes without the record's copies of PVCs that were never deleted.

    The record of a deleted custom resource lists all PVCs that its workloads used, even those that
    have survived. `is_from_operator` marks a copy that comes from a record, not from the history.
    """
    if record.target.group in BUILT_IN_GROUPS:
        return list(changes)
    claim_uids = {volume.uid for volume in record.volumes}
    saved_places = [change.entry.place for change in changes if change.is_from_operator]
    surviving = set()
    for place, live in try_reading_live_objects(context.cluster, saved_places).items():
        if is_alive(live) and get_uid(live.document) in claim_uids:
            surviving.add(place)
    return [
        change
        for change in changes
        if not (change.is_from_operator and change.entry.place in surviving)
    ]


def _reopen_for_released_volumes(
    context: Context, record: DeletionRecord, changes: Sequence[RecordedChange]
) -> list[RecordedChange]:
    """Reopens the changes of PVCs and their workloads, if a record's volume is still released.

    A released volume has no PVC, and only undoing its record can bind it again. If the record is
    for a namespace, and the namespace is absent, all changes are reopened.
    """
    if not record.has_released_volume(read_volumes_of(context.cluster, [record])):
        return list(changes)
    is_namespace_gone = record.is_namespace and not read_targets(context.cluster, [record])
    claims = {change.entry.place for change in changes if change.entry.place.resource == CLAIMS}
    reopened = []
    for change in changes:
        deleted = get_mapping(change.body, "object")
        is_mounting = any(mounts_claim(deleted, claim) for claim in claims)
        reopens = is_namespace_gone or is_mounting or change.entry.place in claims
        reopened.append(change._replace(undone=change.undone and not reopens))
    return reopened


def _keep_created_objects(
    changes: Sequence[RecordedChange], records: Sequence[DeletionRecord]
) -> list[RecordedChange]:
    """Deselects the creation and the updates of each new object whose deletion is to be undone.

    For example, an agent creates a ConfigMap, and somebody else deletes it. Undoing both changes
    would leave it absent, so only the deletion stays. `find_created_objects_to_keep` has the rule.
    """
    selected = [change.entry for change in changes if change.selected]
    kept_uids = find_created_objects_to_keep(selected, records)
    result = []
    for change in changes:
        deselects = change.entry.uid in kept_uids and change.entry.operation != DELETE
        result.append(change._replace(selected=change.selected and not deselects))
    return result


def add_cascades(context: Context, draft: Draft) -> Draft:
    """Adds the selection's causes and their effects, unless the draft has selected them already.

    They are reopened if the object that the user has named is absent (`is_gone_again`).
    """
    selection = draft.selection
    changes = {(change.entry.name, change.entry.place): change for change in draft.changes}
    deletions = load_cascades(context.reader, draft.history, selection.cascades, selection.causes)
    for change in deletions:
        key = (change.entry.name, change.entry.place)
        if not (key in changes and changes[key].selected):
            changes[key] = change._replace(undone=change.undone and not selection.is_gone_again)
    return draft._replace(changes=list(changes.values()))


def reopen_named_changes(context: Context, draft: Draft) -> Draft:
    """Reopens each change that the user has named, if its object is gone."""
    undone = [change.entry for change in draft.changes if change.undone]
    named = {entry for entry in undone if entry.name in draft.selection.names}
    live = try_reading_live_objects(context.cluster, {entry.place for entry in named})
    changes = []
    for change in draft.changes:
        reopens = change.entry in named and is_deleted(live[change.entry.place])
        changes.append(change._replace(undone=False) if reopens else change)
    return draft._replace(changes=changes)


def add_disks_of_namespaces(context: Context, draft: Draft) -> Draft:
    """Adds the retained PVCs of the deleted namespaces, if the history has no entry for them."""
    changes = list(draft.changes)
    planned = {change.entry.place for change in changes if change.selected}
    for namespace in draft.selection.deleted_namespaces:
        claims = find_claims_without_entries(namespace, draft.selection.cascades, context.records)
        changes += [claim for claim in claims if claim.entry.place not in planned]
        planned.update(claim.entry.place for claim in claims)
    return draft._replace(changes=changes)


def find_claims_without_entries(
    namespace: HistoryEntry, cascades: Cascades, records: Sequence[DeletionRecord]
) -> list[RecordedChange]:
    """Returns the records' copies of the namespace's PVCs that the history missed or evicted.

    `namespace` is the namespace's deletion. Only `RELEASED` records count. Each has one volume that
    `retainVolumes: Always` has kept, and its `approved` is the time when the PVC was gone.
    """
    claims = []
    for record in records:
        if record.kind is not RecordKind.RELEASED or record.is_discarded:
            continue
        has_entry = record.target_uid in cascades.deletions
        if has_entry or record.approved < namespace.at - LONGEST_PRUNE:
            continue  # The history has the PVC, or it was gone before this accident.
        copies = record.unpack_claims()
        claims += [claim for claim in copies if claim.entry.namespace_uid == namespace.uid]
    return claims


def add_objects_without_copies(context: Context, draft: Draft) -> Draft:
    """Adds a step that only reports the loss, for each deleted object that has no copy."""
    missing = list_objects_without_copies(draft.selection.records, draft.changes)
    planned = {change.entry.place for change in draft.changes if change.selected}
    live = try_reading_live_objects(context.cluster, {item.place for item in missing} - planned)
    steps = list(draft.steps)
    for place, presence in live.items():
        if not isinstance(presence, Present):
            step = UndoStep(action=UndoAction.CANNOT, place=place, changes=(), wanted={}, live={})
            steps.append(step._replace(obstacles=[NoteReason.NO_COPY.of()]))
    return draft._replace(steps=steps)


def list_objects_without_copies(
    records: Sequence[DeletionRecord], changes: Sequence[RecordedChange]
) -> list[InventoryItem]:
    """Returns the objects that existed when a deletion was approved, and that `changes` lack."""
    inventory = []
    for record in records:
        inventory += parse_inventory(record.inventory)
    return find_objects_missing_from_history(inventory, (change.entry for change in changes))
