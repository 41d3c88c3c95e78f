"""Waits until a deletion is complete, because only then has all of it been recorded.

The functions raise CountersignError.
"""

from collections.abc import Mapping, Sequence

from countersign.api.advance_retention import read_advance_retention
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.dialog import wait_until
from countersign.features.undo.cli.read.blockers import (
    explain_blocked_deletions,
    list_blocking_pods,
)
from countersign.features.undo.cli.read.history import History, build_scope
from countersign.features.undo.cli.read.live import (
    get_existing_objects,
    list_retained_volumes,
    read_live_objects,
    select_present,
    try_reading_live_objects,
)
from countersign.features.undo.cli.read.records import (
    DeletionRecord,
    RecordKind,
    list_deletion_records,
    read_targets,
)
from countersign.features.undo.history.entry import HistoryEntry, ObjectLocation
from countersign.features.undo.history.kinds import CLAIMS
from countersign.kube.document import JsonObject, get_owner_uids, get_uid, is_terminating
from countersign.kube.errors import CountersignError


def wait_for_record(context: Context, record: DeletionRecord) -> None:
    cluster = context.cluster
    places = [each.entry.place for each in record.unpack_claims()]
    if record.target.qualified_resource == CLAIMS and record.kind is not RecordKind.RELEASED:
        for place, claim in select_present(read_live_objects(cluster, places)).items():
            if is_terminating(claim) and (pods := list_blocking_pods(cluster, place)):
                raise CountersignError(
                    f"PVC {place.namespaced_name} is terminating, but pod {pods[0]} still uses it. Its data is safe. It can be restored only after Kubernetes has finished deleting it. "
                    "At a convenient time, scale that pod's workload to zero, then run the same command again."
                )

    def list_remains() -> list[JsonObject]:
        found = read_targets(cluster, [record])
        found += get_existing_objects(cluster, "namespaces", record.namespaces)
        found += select_present(read_live_objects(cluster, places)).values()
        # The garbage collector is about to delete a PVC whose owner is gone.
        gone = {record.target_uid} - set(map(get_uid, found))
        return [each for each in found if is_terminating(each) or gone & get_owner_uids(each)]

    wait_until(
        context.terminal,
        lambda: not list_remains(),
        f"the deletion of {record.target_description} is complete",
        "Remove what blocks the deletion, such as a finalizer. Then run the same command again.",
        lambda: explain_blocked_deletions(cluster, list_remains()),
    )


def wait_for_entries(
    context: Context, history: History, entries: Sequence[HistoryEntry]
) -> Mapping[ObjectLocation, str]:
    """Returns the objects that stay terminating, or whose namespace does, each with the error."""
    remains: dict[str, JsonObject] = {entry.uid: {} for entry in entries}

    def is_complete() -> bool:
        places = [entry.place for entry in entries if entry.uid in remains]
        live = select_present(try_reading_live_objects(context.cluster, places)).values()
        ending = [found for found in live if is_terminating(found) and get_uid(found) in remains]
        remains.clear()
        remains.update({get_uid(found): found for found in ending})
        return not remains

    try:
        wait_until(
            context.terminal,
            is_complete,
            "the deletion is complete",
            "Remove what blocks it, such as a finalizer. Then run the same command again.",
            lambda: explain_blocked_deletions(context.cluster, remains.values()),
        )
    except CountersignError as error:
        scope = build_scope(entry.place.effective_namespace for entry in entries)
        stuck = {}
        for entry in (*entries, *history.list_entries(scope)):
            if entry.uid in remains or entry.namespace_uid in remains:
                stuck[entry.place] = str(error)
        return stuck
    return {}


def wait_for_volume_records(context: Context, gone: Sequence[HistoryEntry]) -> None:
    """The operator writes a volume's record some seconds after its PVC is gone."""
    uids = {entry.uid for entry in gone}

    def have_records() -> bool:
        awaited = set()
        for volume in list_retained_volumes(context.cluster).values():
            retention = read_advance_retention(volume)
            if retention and uids & {retention.uid, retention.namespace_uid}:
                awaited.add(retention.uid)
        for record in list_deletion_records(context.cluster):
            awaited -= {volume.uid for volume in record.volumes}
        return not awaited

    if gone:
        what = "the operator has seen the released volumes"
        remedy = "Check that Countersign's operator is running. Then run the same command again."
        wait_until(context.terminal, have_records, what, remedy)
