"""Finds out which recorded deletions belong together, so that `undo` restores them together.

Owners and namespaces link the deletions of a cascade. Only their user and their times link those of
a prune: *near* means at most `LONGEST_PRUNE` apart. The functions that read raise KubectlError.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import Final

from countersign.api.ephemeral import RECREATED_BY_CONTROLLERS
from countersign.cli.cluster.kubectl import KubectlClient
from countersign.features.undo.cli.read.history import (
    CLUSTER_SCOPE,
    History,
    HistoryScope,
    build_scope,
)
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.read.live import try_reading_live_objects
from countersign.features.undo.cli.read.presence import is_alive
from countersign.features.undo.history.cascades import LONGEST_PRUNE, Cascades, is_collected_with
from countersign.features.undo.history.entry import HistoryEntry
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.kinds import DEFINITIONS
from countersign.features.undo.history.manifests import drop_status_conditions_set_since
from countersign.kube.document import get_mapping, get_string, get_uid
from countersign.kube.owner_references import list_owners
from countersign.kube.times import render_time

_BUILT_IN_ACCOUNTS: Final = "system:serviceaccount:kube-system:"


def read_cascades(reader: HistoryReader, history: History, scope: HistoryScope) -> Cascades:
    """Returns the cascades in the scope, except those that `undo` has made or caused.

    A cause is left out too if its object is still alive, since the request must have been denied.
    """
    cascades = Cascades(history.list_entries(scope))
    definition_by_owner = _find_definitions_of_lost_owners(reader, history, cascades)
    if definition_by_owner:
        cascades = Cascades(cascades.deletions.values(), definition_by_owner)
    causes = [entry for entry in cascades.deletions.values() if cascades.has_effects(entry)]
    denied = set(causes).difference(select_executed_entries(reader.cluster, causes))
    deletions = [entry for entry in list_deletions_not_by_undo(cascades) if entry not in denied]
    return Cascades(deletions, definition_by_owner)


def _find_definitions_of_lost_owners(
    reader: HistoryReader, history: History, cascades: Cascades
) -> dict[str, str]:
    """Maps the UID of each owner that was deleted with its CRD, and has no entry, to the CRD's UID.

    For example, deleting a CRD deletes a database, and then the database's PVC. If the database has
    no entry, the PVC's deletion looks like a root. But the ownerReference in the PVC's copy names
    the database's kind, which leads to the CRD.
    """
    definitions = [root for root in cascades.roots if _is_definition_with_uncopied_objects(root)]
    orphans = [root for root in cascades.roots if root.owners and root.is_by_kubernetes]
    orphans = _select_near(orphans, definitions)
    if not orphans:
        return {}
    definitions_by_kind: defaultdict[str, list[HistoryEntry]] = defaultdict(list)
    for change in reader.load_bodies(history, definitions):
        spec = get_mapping(change.body, "object", "spec")
        kind = f"{get_string(spec, 'names', 'kind')}.{get_string(spec, 'group')}"
        definitions_by_kind[kind].append(change.entry)
    definition_by_owner = {}
    for change in reader.load_bodies(history, orphans):
        for owner in list_owners(get_mapping(change.body, "object")):
            nearby = _select_near(definitions_by_kind[owner.qualified_kind], [change.entry])
            if nearby and owner.uid not in cascades.deletions:
                nearest = min(nearby, key=lambda entry: abs(entry.at - change.entry.at))
                definition_by_owner[owner.uid] = nearest.uid
    return definition_by_owner


def _is_definition_with_uncopied_objects(entry: HistoryEntry) -> bool:
    """Whether the entry deletes a CRD, of whose custom resources some may have no copy."""
    was_copying_skipped = entry.object_count is None
    may_lack_copies = was_copying_skipped or bool(entry.objects_lost)
    return entry.place.qualified_resource == DEFINITIONS and may_lack_copies


def list_cluster_deletions_near(
    history: History, others: Sequence[HistoryEntry]
) -> list[HistoryEntry]:
    """Returns the deletions of cluster-scoped objects near one of the `others`, the oldest first.

    A garbage-collected dependent of one of the `others` counts too, however late it was deleted.
    """
    cascades = Cascades(history.list_entries(build_scope([CLUSTER_SCOPE])))
    times = sorted(other.at for other in others)
    by_uid = {other.uid: other for other in others}
    nearby = []
    for entry in list_deletions_not_by_undo(cascades):
        owners = [by_uid[uid] for uid in entry.owners if uid in by_uid]
        if is_near_any(entry.at, times) or any(is_collected_with(entry, owner) for owner in owners):
            nearby.append(entry)
    return sorted(nearby, key=lambda entry: entry.at)


def _select_near(
    entries: Iterable[HistoryEntry], others: Iterable[HistoryEntry]
) -> list[HistoryEntry]:
    times = sorted(other.at for other in others)
    return [entry for entry in entries if is_near_any(entry.at, times)]


def is_near_any(time: datetime, sorted_times: Sequence[datetime]) -> bool:
    """Whether one of the times is at most `LONGEST_PRUNE` away."""
    index = bisect_left(sorted_times, time - LONGEST_PRUNE)
    return index < len(sorted_times) and sorted_times[index] <= time + LONGEST_PRUNE


def list_deletions_not_by_undo(cascades: Cascades) -> list[HistoryEntry]:
    deletions = cascades.deletions.values()
    by_undo = set(cascades.expand(entry for entry in deletions if entry.undo_run))
    return [entry for entry in deletions if entry not in by_undo]


def load_cascades(
    reader: HistoryReader, history: History, cascades: Cascades, causes: Sequence[HistoryEntry]
) -> list[RecordedChange]:
    """Loads the `causes` and all their effects as selected changes.

    Each copy loses the status conditions set since its earliest cause, since controllers set them
    in reaction to the deletion.
    """
    cause_times = {}
    for cause in sorted(causes, key=lambda entry: entry.at, reverse=True):
        for entry in cascades.expand([cause]):
            cause_times[entry.name] = cause.at  # The earliest cause comes last, and wins.
    entries = cascades.expand(causes)
    scope = build_scope(entry.place.effective_namespace for entry in entries)
    in_history = [entry for entry in history.list_entries(scope) if entry.name in cause_times]
    return [
        drop_status_conditions_set_since(change, cause_times[change.entry.name])
        for change in reader.load_changes(history, entries, in_history)
    ]


def select_executed_entries(
    cluster: KubectlClient, entries: Sequence[HistoryEntry]
) -> list[HistoryEntry]:
    """Returns the deletions, except failed attempts: those whose objects are found alive."""
    live = try_reading_live_objects(cluster, (entry.place for entry in entries)).values()
    alive_uids = {get_uid(state.document) for state in live if is_alive(state)}
    return [entry for entry in entries if entry.uid not in alive_uids]


def list_deleted_just_before(
    last: HistoryEntry, entries: Iterable[HistoryEntry]
) -> list[HistoryEntry]:
    """Returns a Namespace's deletion (`last`), and what its user deleted in it just before."""
    namespace_uid = last.namespace_uid or last.uid  # Both mean the Namespace. The first may be "".
    earlier = [
        entry
        for entry in entries
        if (entry.username, entry.namespace_uid) == (last.username, namespace_uid)
        and _is_just_before(entry, last)
    ]
    return [last, *earlier]


def list_namesakes(last: HistoryEntry, named: Iterable[HistoryEntry]) -> list[HistoryEntry]:
    """Returns `last`, and the deletions of the same name just before it in its namespace.

    `named` has the deletions of that name. For the same kind, the user must be the same. For other
    kinds any user counts: when a person deletes the database `db`, an operator may delete the
    Service `db` under its own username.
    """
    earlier = [
        entry
        for entry in named
        if entry.namespace_uid == last.namespace_uid
        and (entry.username == last.username or entry.place != last.place)
        and _is_just_before(entry, last)
    ]
    return [last, *earlier]


def _is_just_before(entry: HistoryEntry, last: HistoryEntry) -> bool:
    return entry.uid != last.uid and last.at - LONGEST_PRUNE <= entry.at <= last.at


def name_requester(entry: HistoryEntry) -> str:
    """Returns the username for a message. It is unknown for the kinds that admission never sees."""
    return entry.username or "somebody unknown"


def is_by_controller(entry: HistoryEntry) -> bool:
    """Whether a built-in controller made the change, or a ServiceAccount that is no agent."""
    is_account = entry.username.startswith("system:serviceaccount:")
    return entry.is_by_kubernetes or (is_account and not entry.agents)


def is_housekeeping(entry: HistoryEntry) -> bool:
    """Whether Kubernetes deleted an object of a kind that it recreates, such as a ReplicaSet."""
    is_by_system = entry.is_by_kubernetes or entry.username.startswith(_BUILT_IN_ACCOUNTS)
    return is_by_system and entry.place.qualified_resource in RECREATED_BY_CONTROLLERS


def format_all_deletions_flags(entries: Sequence[HistoryEntry]) -> str:
    """Returns the arguments that select these deletions in one namespace, and all later ones."""
    since = render_time(min(entry.at for entry in entries))
    return f"-n {entries[0].place.effective_namespace} --all-deletions --since {since}"
