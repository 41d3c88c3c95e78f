"""Waits until a deletion is complete, because only then has all of it been recorded.

A deletion can get stuck on a *held* object: a deleted custom resource that only a finalizer keeps.
A *doomed* object counts as held too: its namespace is terminating, but Kubernetes has yet to delete
the object itself (read/terminating.py).

If a wait fails, `wait_for_blockers` and `wait_for_entries` return, so that the rest of the plan can
go on. The other functions raise CountersignError.
"""

from collections.abc import Callable, Mapping, Sequence
from itertools import count
from typing import Final, override

from countersign.api.advance_retention import AdvanceRetention, read_advance_retention
from countersign.cli.cluster.kubectl import KubectlError
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.dialog import WaitTimeoutError, wait_until
from countersign.features.undo.cli.plan.notes import NoteReason
from countersign.features.undo.cli.plan.planner import Plan
from countersign.features.undo.cli.read.blockers import (
    explain_awaited_pods,
    explain_blocked_deletions,
    list_blocking_pods,
)
from countersign.features.undo.cli.read.history import History, build_scope
from countersign.features.undo.cli.read.history_filter import HistoryFilter, is_name_of_object
from countersign.features.undo.cli.read.live import (
    get_existing_objects,
    list_retained_volumes,
    read_live_objects,
    try_reading_live_objects,
)
from countersign.features.undo.cli.read.operators import Operators
from countersign.features.undo.cli.read.presence import (
    Unreadable,
    get_document,
    is_server_error,
    select_present,
)
from countersign.features.undo.cli.read.records import (
    DeletionRecord,
    RecordKind,
    list_deletion_records,
    read_targets,
)
from countersign.features.undo.cli.read.terminating import (
    HeldObject,
    HeldObjectReader,
    name_held_objects,
)
from countersign.features.undo.history.entry import HistoryEntry, ObjectLocation
from countersign.features.undo.history.kinds import CLAIMS
from countersign.kube.document import JsonObject, get_owner_uids, get_uid, is_terminating
from countersign.kube.errors import CountersignError
from countersign.kube.words import format_truncated_list

_POLLS_BETWEEN_CHECKS: Final = 20  # ten seconds


class DeletionStuckError(CountersignError):
    """A deletion does not end, because the `held` objects remain."""

    def __init__(self, held: Sequence[HeldObject]) -> None:
        super().__init__()
        self.held = held

    @override
    def __str__(self) -> str:
        if all(held.is_doomed for held in self.held):
            return "Its namespace is still terminating."
        return "It is part of a deletion that finalizers hold."


def _wait_for_deletion(
    context: Context, list_remains: Callable[[], list[JsonObject]], what: str = "the deletion"
) -> None:
    """Waits up to two minutes until `list_remains` returns no object.

    Gives up sooner if two checks in a row find the same held objects, and for one of these objects
    there is no pod that could be the operator which removes its finalizer.
    """
    cluster = context.cluster
    reader = HeldObjectReader(cluster)
    polls = count()
    remains: list[JsonObject] = []
    held: list[HeldObject] = []

    def is_complete() -> bool:
        nonlocal remains, held
        remains = list_remains()
        if remains and next(polls) % _POLLS_BETWEEN_CHECKS == 0:
            earlier_names = name_held_objects(held)
            held = reader.list_awaited(remains)
            is_unchanged = held and name_held_objects(held) == earlier_names
            if is_unchanged and not Operators(cluster, {}).may_all_be_finalized(held, context.now):
                raise DeletionStuckError(held)
        return not remains

    try:
        wait_until(
            context.terminal,
            is_complete,
            f"{what} is complete",
            "Run the same command again once it is.",
            lambda: explain_blocked_deletions(cluster, remains),
        )
    except WaitTimeoutError:
        if held:
            raise DeletionStuckError(held) from None
        if pods := " ".join(explain_awaited_pods(cluster, remains)):
            raise WaitTimeoutError(
                f"{pods} Run the same command again once they are gone."
            ) from None
        raise


def wait_for_blockers(context: Context, plan: Plan) -> bool:
    """Waits for the held objects that block the plan. Returns whether the plan must be rebuilt.

    The plan is outdated once the held objects are gone, or a doomed object has begun to terminate.
    """
    cluster = context.cluster
    places = {held.place for held in plan.blockers.held if held.unreadable is None}
    if not places:
        return False
    places.update(
        step.place for step in plan.steps if NoteReason.AWAITS_FINALIZERS in step.note_reasons
    )
    doomed = {held.place for held in plan.blockers.held if held.is_doomed}

    def list_remains() -> list[JsonObject]:
        live = select_present(read_live_objects(cluster, places))
        # A doomed object is not terminating yet, so wait for its namespace.
        namespaces = {place.namespace for place in doomed & live.keys()}
        documents = [*live.values(), *get_existing_objects(cluster, "namespaces", namespaces)]
        return [document for document in documents if is_terminating(document)]

    try:
        _wait_for_deletion(context, list_remains)
    except DeletionStuckError as error:
        # The deletion is stuck, so the plan is outdated only if a doomed object is now terminating.
        return any(held.place in doomed and not held.is_doomed for held in error.held)
    except CountersignError:
        return False
    return True


def wait_for_record(context: Context, record: DeletionRecord) -> None:
    """Waits until the record's deleted object, namespaces and PVCs have finished terminating."""
    cluster = context.cluster
    places = [claim.entry.place for claim in record.unpack_claims()]
    # Do not wait for a PVC that a pod still uses. The PVC of a RELEASED record is already gone.
    if record.target.qualified_resource == CLAIMS and record.kind is not RecordKind.RELEASED:
        for place, claim in select_present(read_live_objects(cluster, places)).items():
            if is_terminating(claim) and (pods := list_blocking_pods(cluster, place)):
                raise CountersignError(
                    f"PVC {place.namespaced_name} is terminating, "
                    f"but pod {pods[0]} still uses it. "
                    "Its data is safe. "
                    "It can be restored only after Kubernetes has finished deleting it. "
                    "At a convenient time, scale that pod's workload to zero, "
                    "then run the same command again."
                )

    def list_remains() -> list[JsonObject]:
        existing = read_targets(cluster, [record])
        existing += get_existing_objects(cluster, "namespaces", record.namespaces)
        existing += select_present(read_live_objects(cluster, places)).values()
        # The garbage collector is about to delete a PVC whose owner is gone.
        gone = {record.target_uid} - {get_uid(live) for live in existing}
        return [live for live in existing if is_terminating(live) or gone & get_owner_uids(live)]

    _wait_for_deletion(context, list_remains, f"the deletion of {record.target_description}")


def wait_for_entries(
    context: Context, history: History, entries: Sequence[HistoryEntry]
) -> Mapping[ObjectLocation, str]:
    """Waits until the entries' objects have finished terminating.

    Returns the reason for each object whose wait failed. A namespace fails with all its contents.
    """
    awaited_uids = {entry.uid for entry in entries}
    errors: dict[str, str] = {}

    def list_remains() -> list[JsonObject]:
        awaited = [entry for entry in entries if entry.uid in awaited_uids]
        live = try_reading_live_objects(context.cluster, (entry.place for entry in awaited))
        for entry in awaited:
            presence = live[entry.place]
            if is_server_error(presence):
                errors[entry.uid] = f"it cannot be read: {presence.error}"
        present = select_present(live).values()
        terminating = [document for document in present if is_terminating(document)]
        remains = [document for document in terminating if get_uid(document) in awaited_uids]
        awaited_uids.intersection_update(get_uid(document) for document in remains)
        return remains

    try:
        _wait_for_deletion(context, list_remains)
    except CountersignError as error:
        errors |= dict.fromkeys(awaited_uids, str(error))
    if not errors:
        return {}
    scope = build_scope(entry.place.effective_namespace for entry in entries)
    unfinished = {}
    for entry in (*entries, *history.list_entries(scope)):
        if reason := errors.get(entry.uid) or errors.get(entry.namespace_uid):
            unfinished[entry.place] = reason
    return unfinished


def wait_for_volume_records(context: Context, gone: Sequence[HistoryEntry]) -> None:
    """Waits until each retained volume of the deleted PVCs and namespaces in `gone` has a record."""
    uids = {entry.uid for entry in gone}
    unrecorded = _list_volumes_without_record(context) if gone else {}
    held = {
        name: retention
        for name, retention in unrecorded.items()
        if uids & {retention.uid, retention.namespace_uid}
    }
    _wait_until_recorded(context, held)


def wait_for_named_volumes(context: Context, history_filter: HistoryFilter) -> bool:
    """Waits until the held volumes that the names mean have records. Returns whether it had to.

    Without its record, such a name would match nothing, or only an older disk of the same PVC.
    """
    try:
        unrecorded = _list_volumes_without_record(context) if history_filter.names else {}
    except KubectlError:
        return False  # Most names mean no volume, and a step that needs one reports the error.
    names = {*history_filter.names, *map(history_filter.qualify, history_filter.names)}
    claims = {}
    for volume, retention in unrecorded.items():
        claim = ObjectLocation("", "v1", CLAIMS, retention.namespace, retention.claim)
        is_named = any(is_name_of_object(name, claim) for name in names)
        if history_filter.namespace in ("", claim.namespace) and (
            is_named or names & {volume, claim.namespace}
        ):
            claims[volume] = claim
    live = try_reading_live_objects(context.cluster, claims.values())
    held = {
        volume: unrecorded[volume]
        for volume, claim in claims.items()
        if not isinstance(state := live[claim], Unreadable)
        and get_uid(get_document(state)) != unrecorded[volume].uid
    }
    _wait_until_recorded(context, held)
    return bool(held)


def _list_volumes_without_record(context: Context) -> dict[str, AdvanceRetention]:
    """Returns the volumes of `retainVolumes: Always` whose PVC no record lists, in use or not."""
    recorded = {volume.uid for record in context.records for volume in record.volumes}
    unrecorded = {}
    for name, volume in list_retained_volumes(context.cluster).items():
        retention = read_advance_retention(volume)
        if retention and retention.uid not in recorded:
            unrecorded[name] = retention
    return unrecorded


def _wait_until_recorded(context: Context, held: Mapping[str, AdvanceRetention]) -> None:
    """Countersign's operator writes a volume's record some seconds after its PVC is gone."""

    def have_records() -> bool:
        current = context._replace(records=list_deletion_records(context.cluster))
        unrecorded = _list_volumes_without_record(current)
        return not any(
            name in held and held[name].uid == unrecorded[name].uid for name in unrecorded
        )

    if held:
        names = [f"{name} (PVC {saved.namespace}/{saved.claim})" for name, saved in held.items()]
        what = f"the operator has recorded these held volumes: {format_truncated_list(names)}"
        remedy = "Check that Countersign's operator is running. Then run the same command again."
        wait_until(context.terminal, have_records, what, remedy)
