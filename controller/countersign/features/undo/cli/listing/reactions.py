"""Moves what an operator has deleted because of an approved deletion into that deletion's row.

For example, reviewers approve deleting a database's custom resource, and the database's operator
then deletes its PVC and a Secret. The list that `undo` prints shows all three in one row.

Such a *reaction* has no ownerReferences that lead to the approved deletion. For a PVC, the deletion
record or a deleted workload shows that it belongs there. Other objects are matched by the times of
their deletions, as in accidents.py. A record's *target* is the object whose deletion was approved.
A record of the kind RELEASED stands only for one disk, which `retainVolumes: Always` has retained.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from countersign.features.undo.cli.listing.accidents import Roots
from countersign.features.undo.cli.listing.open_records import OpenRecord
from countersign.features.undo.cli.listing.search import FoundAccidents
from countersign.features.undo.cli.plan.objects import plan_undo
from countersign.features.undo.cli.plan.volumes import find_claims_deleted_with
from countersign.features.undo.cli.read.cascades import is_by_controller
from countersign.features.undo.cli.read.claims import may_use_claim
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.read.presence import Absent
from countersign.features.undo.cli.read.records import DeletionRecord, RecordedVolume, RecordKind
from countersign.features.undo.history.cascades import LONGEST_PRUNE
from countersign.features.undo.history.entry import HistoryEntry
from countersign.features.undo.history.kinds import is_custom_resource_group
from countersign.kube.document import JsonObject


class AccidentsAndRecords(NamedTuple):
    search: FoundAccidents
    records: list[OpenRecord]


def fold_reactions(
    reader: HistoryReader,
    search: FoundAccidents,
    records: Sequence[OpenRecord],
    volumes: Mapping[str, JsonObject],
) -> AccidentsAndRecords:
    """Moves reactions from the accidents to the records. `records` has the newest first."""
    targets_by_namespace: defaultdict[str, dict[HistoryEntry, str]] = defaultdict(dict)
    for listed in records:
        record = listed.record
        if record.kind is not RecordKind.RELEASED and listed.target and record.target.namespace:
            targets_by_namespace[record.target.namespace][listed.target] = record.name
    record_by_uid = _map_uids_to_records(reader, search, records, volumes)
    reactions: defaultdict[str, list[HistoryEntry]] = defaultdict(list)
    accidents = []
    for roots in search.accidents:
        record_by_target = targets_by_namespace[roots[0].place.namespace]
        record_by_root = _match_reactions(roots, record_by_target, record_by_uid)
        for root, name in record_by_root.items():
            reactions[name].append(root)
        if unmatched := [root for root in roots if root not in record_by_root]:
            accidents.append(unmatched)
    extended = _add_to_records(search, records, reactions, record_by_uid)
    return AccidentsAndRecords(search._replace(accidents=accidents), extended)


def _map_uids_to_records(
    reader: HistoryReader,
    search: FoundAccidents,
    records: Sequence[OpenRecord],
    volumes: Mapping[str, JsonObject],
) -> dict[str, str]:
    """Maps the UID of an object to the name of the newest approved record that restores it.

    A record restores its own deletions, and its PVCs unless the history shows that they were
    deleted for another reason.
    """
    released: defaultdict[str, list[DeletionRecord]] = defaultdict(list)
    for listed in records:
        if listed.record.kind is RecordKind.RELEASED:
            released[listed.record.target.namespace].append(listed.record)
    all_roots = set(search.cascades.roots)
    record_by_uid = {}
    for listed in reversed(records):  # The newest comes last, and overwrites the others.
        if listed.record.scope:  # Only approved deletions have a scope.
            disks = []
            for namespace in listed.record.namespaces:
                disks += released[namespace]
            for uid in _list_claims(reader, search, listed, disks, volumes):
                entry = search.cascades.deletions.get(uid)
                if entry is None or (entry in all_roots and _may_be_reaction(entry, listed.record)):
                    record_by_uid[uid] = listed.record.name
            record_by_uid.update((entry.uid, listed.record.name) for entry in listed.deletions)
    return record_by_uid


def _list_claims(
    reader: HistoryReader,
    search: FoundAccidents,
    listed: OpenRecord,
    disks: Sequence[DeletionRecord],
    volumes: Mapping[str, JsonObject],
) -> set[str]:
    """Returns the UIDs of the record's PVCs, and of those `disks` that its plan would restore."""
    uids = {volume.uid for volume in listed.record.volumes}
    # Plan the restore of the deleted workloads, to see which disks they used. This sends no
    # request, since the copies of workloads were read with the history.
    workloads = [entry for entry in listed.deletions if disks and entry.place.group == "apps"]
    changes = reader.load_changes(search.history, workloads, workloads)
    steps = plan_undo(changes, {entry.place: Absent() for entry in workloads})
    used = [
        disk for disk in disks if any(may_use_claim(step.wanted, disk.target) for step in steps)
    ]
    names = {claim.entry.name for claim in find_claims_deleted_with(steps, used, volumes)}
    return uids.union(disk.target_uid for disk in used if disk.name in names)


def _may_be_reaction(claim: HistoryEntry, record: DeletionRecord) -> bool:
    """Whether a controller deleted the PVC, and did so before any undo of the record.

    An operator may be days late, but what it deletes after an undo has another cause.
    """
    return is_by_controller(claim) and (record.undone_at is None or claim.at < record.undone_at)


def _match_reactions(
    roots: Roots, record_by_target: Mapping[HistoryEntry, str], record_by_uid: Mapping[str, str]
) -> dict[HistoryEntry, str]:
    """Returns those roots of one accident that are reactions, each with the name of its record.

    `record_by_target` maps the deletion of each target in that namespace to its record's name.
    A root reacts to a target if another user deleted it soon after that target, or soon after the
    previous reaction to that target. A match in `record_by_uid` takes precedence over times.
    """
    record_by_root = {}
    last_event = {target: target.at for target in record_by_target}
    for root in reversed(roots):  # The oldest first.
        candidates = []
        for target, last_at in last_event.items():
            is_soon_after = target.at <= root.at <= last_at + LONGEST_PRUNE
            if is_soon_after and root.username != target.username and _may_follow(root, target):
                candidates.append(target)
        if root.uid in record_by_uid:
            record_by_root[root] = record_by_uid[root.uid]
        elif candidates:
            # Operators name parts after their object, so a matching name beats the latest target.
            cause = max(candidates, key=lambda target: (_is_named_after(root, target), target.at))
            record_by_root[root] = record_by_target[cause]
            last_event[cause] = root.at
        elif not is_by_controller(root):
            # A person or an agent deleted this. Later roots react to it, not to earlier targets.
            last_event = {target: at for target, at in last_event.items() if target.at > root.at}
    return record_by_root


def _may_follow(entry: HistoryEntry, target: HistoryEntry) -> bool:
    """Whether the entry may be a reaction to the target's deletion, whatever their times.

    What a controller deletes counts if the target is a custom resource, which may have an operator.
    An object with the target's name always counts, since `undo NAME` selects it anyway.
    """
    has_operator = is_custom_resource_group(target.place.group)
    return entry.place.name == target.place.name or (has_operator and is_by_controller(entry))


def _is_named_after(entry: HistoryEntry, target: HistoryEntry) -> bool:
    """Whether the object's name contains the target's, as `data-db-0` contains `db`."""
    return f"-{target.place.name}-" in f"-{entry.place.name}-"


def _add_to_records(
    search: FoundAccidents,
    records: Sequence[OpenRecord],
    reactions: Mapping[str, Sequence[HistoryEntry]],
    record_by_uid: Mapping[str, str],
) -> list[OpenRecord]:
    """Adds reactions and released disks to the records, and drops those disks' own records."""
    restored_by = dict(record_by_uid)
    for name, roots in reactions.items():
        restored_by.update((entry.uid, name) for entry in search.cascades.expand(roots))
    released: defaultdict[str, list[RecordedVolume]] = defaultdict(list)
    with_rows = []
    for listed in records:
        record = listed.record
        if record.kind is RecordKind.RELEASED and record.target_uid in restored_by:
            released[restored_by[record.target_uid]] += record.volumes
        else:
            with_rows.append(listed)
    extended = []
    for listed in with_rows:
        name = listed.record.name
        roots = sorted(reactions.get(name, ()), key=lambda root: root.at)
        volumes = {volume.name: volume for volume in (*released[name], *listed.volumes)}
        extended.append(
            listed._replace(
                deletions=[*listed.deletions, *search.cascades.expand(roots)],
                volumes=list(volumes.values()),
                reactions=roots,
                restores_reactions=all(root.uid in record_by_uid for root in roots),
            )
        )
    return extended
