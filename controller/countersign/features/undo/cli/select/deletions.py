"""Selects what an approved deletion, or one of own work, has removed.

The functions raise CountersignError.
"""

from collections.abc import Sequence

from countersign.api.deletion_triggers import MEMBERS
from countersign.cli.kubectl import KubectlClient
from countersign.cli.terminal import Terminal
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.dialog import wait_until
from countersign.features.undo.cli.plan.objects import plan_undo
from countersign.features.undo.cli.plan.step import UndoAction
from countersign.features.undo.cli.read.blockers import (
    explain_blocked_deletions,
    list_blocking_pods,
)
from countersign.features.undo.cli.read.claims import mounts_claim
from countersign.features.undo.cli.read.history import HistoryFilter, HistoryStore
from countersign.features.undo.cli.read.live import (
    get_existing_objects,
    read_live_objects,
    try_reading_live_objects,
)
from countersign.features.undo.cli.read.records import (
    DeletionRecord,
    RecordKind,
    read_targets,
    read_volumes_of,
)
from countersign.features.undo.cli.select.selection import Selection, Subject
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.kinds import CLAIMS
from countersign.features.undo.history.manifests import drop_status_conditions_set_since
from countersign.kube.document import (
    JsonObject,
    get_mapping,
    get_owner_uids,
    get_uid,
    is_terminating,
)
from countersign.kube.errors import CountersignError
from countersign.kube.times import format_time


def select_deletion(context: Context, record: DeletionRecord) -> Selection:
    check_not_discarded([record], record.target_description)
    if record.scope and not context.history.namespace:
        context.history.use_history_left_by_helm_rollback(record.own_namespace)
    wait_until_deleted(context, record)
    return Selection(Subject.DELETION, load_deletion(context, record), [record])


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


def wait_until_deleted(context: Context, record: DeletionRecord) -> None:
    """Waits until the deletion is complete, because only then has the history recorded all of it."""
    cluster = context.cluster
    places = [each.entry.place for each in record.unpack_claims()]
    if record.target.qualified_resource == CLAIMS and record.kind is not RecordKind.RELEASED:
        for place, claim in read_live_objects(cluster, places).items():
            if is_terminating(claim) and (pods := list_blocking_pods(cluster, place)):
                raise CountersignError(
                    f"PVC {place.namespaced_name} is terminating, but pod {pods[0]} still uses it. Its data is safe. It can be restored only after Kubernetes has finished deleting it. "
                    "At a convenient time, scale that pod's workload to zero, then run the same command again."
                )

    def list_remains() -> list[JsonObject]:
        found = read_targets(cluster, [record])
        found += get_existing_objects(cluster, "namespaces", record.namespaces)
        found += filter(None, read_live_objects(cluster, places).values())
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


def find_newest_deletion(
    cluster: KubectlClient, terminal: Terminal, records: Sequence[DeletionRecord], name: str
) -> DeletionRecord | None:
    """The record of the latest deletion of the object with this name, by approval or as own work."""
    named = [each for each in records if name in (each.name, each.display_name)]
    made = select_executed(
        cluster, [each for each in named if each.kind is not RecordKind.RELEASED]
    )
    if older := ", ".join(f"{each.name} ({format_time(each.approved)})" for each in made[1:]):
        terminal.print_line(
            f"{len(made)} deletions of {name} are retained, and the newest is selected. To select an older one, use its name instead: {older}\n"
        )
    return next(iter(made), None)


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
    changes = [
        each
        for each in load_changes(HistoryStore(cluster), record)
        if each.entry.place.qualified_resource not in ("namespaces", CLAIMS)
    ]
    live = try_reading_live_objects(cluster, (each.entry.place for each in changes))
    removed = {UndoAction.RESTORE, UndoAction.CANNOT, UndoAction.FINISH}
    if record.scope:  # Without a history, an object that differs may only have been updated.
        removed.add(UndoAction.DIFFERS)
    return any(each.action in removed for each in plan_undo(changes, *live))
