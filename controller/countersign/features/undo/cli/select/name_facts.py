"""Reads what the history, the deletion records and the cluster say about the NAMEs of `undo`.

`shop/db` may mean a deleted object, a retained disk or a change. `NameFacts` collects all that
`decide_name` (names.py) needs to choose among these, so that it sends no request itself.
The functions raise KubectlError.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import NamedTuple

from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.features.undo.cli.read.cascades import list_namesakes
from countersign.features.undo.cli.read.change_requests import read_requested_deletion
from countersign.features.undo.cli.read.entries_by_name import EntriesByName
from countersign.features.undo.cli.read.history import History, build_scope
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.read.live import try_reading_live_objects
from countersign.features.undo.cli.read.presence import LiveObjects, is_alive, is_server_error
from countersign.features.undo.cli.read.records import DeletionRecord, FailedRead, read_volumes_of
from countersign.features.undo.cli.select.disks import Disk, is_name_of_disks, list_disks
from countersign.features.undo.history.cascades import Cascades
from countersign.features.undo.history.entry import DELETE, UPDATE, HistoryEntry, ObjectLocation
from countersign.kube.document import JsonObject, get_uid


class NameFacts(NamedTuple):
    entries: Mapping[str, Sequence[HistoryEntry]]
    """For each name, the history entries that it matches, the oldest first."""
    cascades: Cascades
    undone: Mapping[str, Sequence[str]]
    """The entries that earlier runs have undone, by name (`History.undone`)."""
    live: LiveObjects
    """The objects that now have the names of the deleted ones in `entries`."""
    records: Sequence[DeletionRecord]
    """All deletion records, the newest first."""
    records_by_name: Mapping[str, Sequence[DeletionRecord]]
    """The records by their own names, and by those of their targets, namespaces and volumes."""
    executed_record_names: frozenset[str]
    """The names of the records whose deletions took place. An approval may never have been used.

    Records that have nothing to do with the NAMEs may be missing.
    """
    disks: Mapping[str, Sequence[Disk]]
    """The retained disks by the names of their volumes, PVCs, namespaces and records."""
    deletions_by_request: Mapping[str, HistoryEntry]
    """For the name of a change request that has no record, the deletion that it has allowed."""
    failed_reads: Mapping[str, FailedRead] = MappingProxyType({})
    """The failed reads by record name. The deletions of these records count as executed."""


def read_name_facts(
    cluster: KubectlClient,
    history: History,
    history_filter: HistoryFilter,
    *,
    cascades: Cascades,
    records: Sequence[DeletionRecord],
    executed_records: Sequence[DeletionRecord],
    deletions_by_request: Mapping[str, HistoryEntry],
    failed_reads: Mapping[str, FailedRead] = MappingProxyType({}),
    volumes: Mapping[str, JsonObject] | None = None,
) -> NameFacts:
    """Returns the facts about the filter's names. It reads live objects, and volumes if needed.

    An object that cannot be read counts as deleted. So act on a name only after `check_reads`.
    """
    entries = _match_names(history, records, history_filter)
    deleted: set[ObjectLocation] = set()
    for matching in entries.values():
        deleted.update(entry.place for entry in matching if entry.operation == DELETE)
    live = try_reading_live_objects(cluster, deleted)
    records_by_name = _index_records(records)
    qualified_names = [history_filter.qualify(name) for name in history_filter.names]
    disks = []
    if any(is_name_of_disks(records_by_name.get(name, ()), name) for name in qualified_names):
        if volumes is None:
            volumes = read_volumes_of(cluster, records)
        disks = list_disks(records, volumes)
    return NameFacts(
        entries=entries,
        cascades=cascades,
        undone=history.undone,
        live=live,
        records=records,
        records_by_name=records_by_name,
        executed_record_names=frozenset(record.name for record in executed_records),
        disks=_index_disks(disks),
        deletions_by_request=deletions_by_request,
        failed_reads=failed_reads,
    )


def list_executed_deletions(facts: NameFacts, name: str) -> list[HistoryEntry]:
    """Returns the deletions of objects with this name, the oldest first.

    It leaves out the requests that deleted nothing, as when another webhook denied them.
    """
    deletions = []
    for entry in facts.entries[name]:
        last_attempt_to_delete = facts.cascades.deletions.get(entry.uid)
        if entry != last_attempt_to_delete:
            continue
        live = facts.live[entry.place]
        has_survived = is_alive(live) and get_uid(live.document) == entry.uid
        if not has_survived:
            deletions.append(entry)
    return deletions


def check_reads(facts: NameFacts, name: str) -> None:
    """Raises KubectlError if a server error hides whether the name's latest deletion took place.

    Only the live object shows whether a request to delete `shop/db` succeeded. If it did not,
    `undo shop/db` means something else. Earlier deletions are not checked, since a name selects
    only the latest. If `shop/db` was updated afterwards, it selects none, so nothing is checked.
    """
    deletions = list_executed_deletions(facts, name)
    if not deletions or is_updated_after(facts, name, deletions[-1]):
        return
    deleted_together = list_namesakes(deletions[-1], deletions)
    for entry in deleted_together:
        live = facts.live[entry.place]
        if is_server_error(live):
            raise KubectlError(f"Cannot read {entry.place.display_name}: {live.error}")


def is_updated_after(facts: NameFacts, name: str, deletion: HistoryEntry) -> bool:
    """Whether a namespaced object with this name was updated later, other than by `undo`."""
    later = [entry for entry in facts.entries[name] if entry.at > deletion.at]
    updates = [entry for entry in later if entry.operation == UPDATE and not entry.undo_run]
    return any(update.place.namespace for update in updates)


def _index_records(records: Sequence[DeletionRecord]) -> dict[str, list[DeletionRecord]]:
    index: dict[str, list[DeletionRecord]] = {}
    for record in records:
        for name in {record.name, record.display_name, *record.namespaces, *record.volume_names}:
            index.setdefault(name, []).append(record)
    return index


def _index_disks(disks: Sequence[Disk]) -> dict[str, list[Disk]]:
    index: dict[str, list[Disk]] = {}
    for disk in disks:
        for name in {disk.name, disk.claim, disk.claim.partition("/")[0], disk.record.name}:
            index.setdefault(name, []).append(disk)
    return index


def _match_names(
    history: History, records: Sequence[DeletionRecord], history_filter: HistoryFilter
) -> dict[str, list[HistoryEntry]]:
    """Returns the entries that each of the filter's names matches, the oldest first.

    A name is first taken as a namespace or as NAMESPACE/NAME, and only then as anything else, such
    as KIND/NAME. So if a namespace `secrets` has a recorded object `db`, `secrets/db` means that
    object, and never a Secret `db` elsewhere.
    """
    oldest_first = sorted(history.list_entries(history.scope), key=lambda entry: entry.at)
    by_object: defaultdict[str, list[HistoryEntry]] = defaultdict(list)
    for entry in oldest_first:
        if entry.place.effective_namespace:
            by_object[entry.place.namespaced_name].append(entry)
    targets = {record.display_name for record in records if record.target.effective_namespace}
    namespaces = {entry.place.namespace for entry in oldest_first}
    for record in records:
        namespaces.update(record.namespaces)
    by_name = EntriesByName(oldest_first)
    entries = {}
    for name in history_filter.names:
        qualified = history_filter.qualify(name)
        if qualified in by_object or qualified in targets:
            entries[name] = by_object.get(qualified, [])
        else:
            name_filter = history_filter._replace(names=[name])
            matching = filter(name_filter.matches_entry, by_name.list_candidates(name))
            # `shop` means the namespace, even if a chart has also named its ClusterRole `shop`.
            entries[name] = [
                entry for entry in matching if not (entry.is_cluster_copy and name in namespaces)
            ]
    return entries


class RequestedDeletions(NamedTuple):
    widened_history: History
    by_request_name: dict[str, HistoryEntry]


def find_deletions_of_requests(
    cluster: KubectlClient,
    reader: HistoryReader,
    history: History,
    records: Sequence[DeletionRecord],
    names: Sequence[str],
) -> RequestedDeletions:
    """Finds the deletions that change requests with these names allowed, if they have no record.

    A change request asks reviewers for an approval. Usually the operator then writes a record with
    the request's name, but not if the object is deleted before the operator sees the approval.
    """
    deletions = {}
    for name in set(names).difference(record.name for record in records):
        requested = read_requested_deletion(cluster, name)
        if requested is None:
            continue
        scope = build_scope([requested.namespace])
        history = reader.widen(history, scope)
        attempts = [
            entry
            for entry in history.list_ordinary_entries(scope)
            if entry.operation == DELETE and entry.is_approved and entry.uid == requested.uid
        ]
        if attempts:
            deletions[name] = max(attempts, key=lambda entry: entry.at)
    return RequestedDeletions(history, deletions)
